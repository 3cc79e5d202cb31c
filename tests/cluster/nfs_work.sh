#!/bin/sh
# The programs of the scenario nfs_work. They run in a guest, in a directory of an NFS mount.
# usage: nfs_work.sh MARKS KIND...
# Each kind repeats its round until MARKS/enough-KIND is there. MARKS/rounds-KIND has the number of rounds that are done.
set -eu
marks=$1
shift
export HOME=/tmp GIT_AUTHOR_NAME=test GIT_AUTHOR_EMAIL=test@localhost GIT_COMMITTER_NAME=test GIT_COMMITTER_EMAIL=test@localhost

git_round() {
  [ "$1" != 1 ] || git init -q -b main .
  for file in 1 2 3 4 5; do head -c $((file * 7000)) /dev/urandom > "file$(((5 * $1 + file) % 12))"; done
  git add .
  git commit -q -m "round $1"
}
git_end() { git fsck --strict && [ -z "$(git status --porcelain)" ]; }

sqlite_round() {
  [ "$1" != 1 ] || sqlite3 data.db "create table t(round, content)"
  for _ in 1 2 3 4 5; do echo "insert into t values($1, randomblob(3000));"; done | sqlite3 -bail data.db
}
sqlite_end() { [ "$(sqlite3 data.db 'pragma integrity_check')" = ok ]; }

build_round() {
  [ "$1" != 1 ] || printf 'program: main.o part.o\n\tcc -o $@ $^\n' > Makefile
  [ "$1" != 1 ] || echo 'int part(void); int printf(const char*, ...); int main(void) { printf("%d", part()); }' > main.c
  rm -f part.o program
  echo "int part(void) { return $1; }" > part.c
  make -s
  [ "$(./program)" = "$1" ]
}
build_end() { true; }

fio_round() {
  fio --name=data --size=2M --bs=16k --rw=randwrite --randseed="$1" --verify=crc32c --verify_fatal=1 --fsync=32 --invalidate=1 \
    --verify_state_save=0 --output=/tmp/fio.txt
}
fio_end() { true; }

# A mount of ClaudeFS counts in the same file. Linux makes a lock of the whole file out of flock.
locks_round() {
  flock counter sh -ec 'now=$(cat counter); printf "%09d" $(expr "$now" + 1) | dd of=counter conv=notrunc,fsync status=none'
}
locks_end() { true; }

for kind in "$@"; do
  cd "$kind"
  round=0
  until [ -e "$marks/enough-$kind" ]; do
    round=$((round + 1))
    "${kind}_round" $round
    echo $round > "$marks/new" && mv "$marks/new" "$marks/rounds-$kind"
  done
  "${kind}_end"
  cd ..
done
