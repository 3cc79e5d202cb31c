#!/bin/bash
# What the guests of test_rdma_verbs.py run: rdma_guest.sh server|client MEBIBYTES
set -eu
role=$1
mebibytes=$2
log=/shared/$role.log
export CLAUDEFS_CLUSTER=/shared/cluster.toml
trap '[ $? = 0 ] || tail -n 8 "$log" >&2' EXIT
mount --bind /dev/null /proc/kallsyms  # libfabric scans it, which is slow to emulate

die() { echo "$*" >&2; exit 1; }
exec 9<> <(:)
pause() { read -rt "$1" -u 9 || true; }  # an emulated fork would take CPU time from the transfers

await() {
  local end=$((SECONDS + 300))
  until "$@"; do
    if [ -e /shared/end ] || ((SECONDS > end)); then die "gave up on: $*"; fi
    pause 2
  done
}

start_server() {
  claudefs server --node 1 --data /tmp/data --size 600MiB --log-file "$log" "$@" &
  pid=$!
}

server() {
  ip address add fd77::1/64 dev eth0 nodad
  start_server
  until [ -e /shared/end ]; do
    if [ -e /shared/kill ]; then
      kill -9 "$pid"
      wait "$pid" || true
      start_server --rdma-address fd77::1  # from now on, an IPv6 GID at another index
      rm /shared/kill
    fi
    pause 0.5
  done
}

figure() { wget -qO- http://127.0.0.1:9821/metrics | awk -v n="claudefs_rdma_$1" '$1 == n { printf "%d", $2 }'; }
exceeds() { (($(figure "$1") > $2)); }
packets() { cat "/sys/class/infiniband/rxe0/ports/1/hw_counters/$1_pkts"; }
attach() { "$@" claudefs mount 10.77.0.1:7700/default /mnt --timeout 300 --log-file "$log" --cache 2MiB; }
linked() {
  exceeds links 0 && return
  dd if=/dev/urandom of=/mnt/warm bs=1M count=3 conv=fsync status=none || die "a write failed"
  exceeds links 0
}
connected() {  # an emulated TLS handshake can outlast the command's connect timeout
  code=0
  said=$(claudefs "$@" 2>&1) || code=$?
  [[ $said != *"no node gave the cluster map"* ]]
}
status_has() { await connected status && grep "$1" <<<"$said"; }
stream() {
  fio --name="$1" --size="$2"M --directory=/mnt --rw=write --bs=1M --fsync=2 --end_fsync=1 --verify=crc32c --thread \
    --randseed="${#1}" --verify_state_save=0 --max-jobs=2 --clocksource=clock_gettime --output=/dev/null "${@:3}"
}

client() {
  ip address add fd77::2/64 dev eth0 nodad
  attach env
  await linked
  local before job
  before=$(figure sent_bytes_total)
  stream killed "$mebibytes" --do_verify=0 --rate=1M &
  job=$!
  await exceeds sent_bytes_total $((before + 1000000))
  touch /shared/kill
  wait "$job"
  await test ! -e /shared/kill
  await linked

  # The device counts packets of 4 KiB.
  local sent received
  sent=$(packets sent)
  received=$(packets rcvd)
  stream counted "$mebibytes" --do_verify=0
  stream killed "$mebibytes" --verify_only
  sent=$((($(packets sent) - sent) / 256))
  received=$((($(packets rcvd) - received) / 256))
  echo "of $mebibytes MiB each way, rxe0 sent $sent and received $received"
  ((sent > mebibytes / 2 && received > mebibytes / 2)) || die "the device did not carry the data"

  # Drop incoming RoCE packets. A blackhole route also ends later connects of soft RoCE, and a wrong neighbour entry
  # closes the link before any transfer.
  ip -6 rule add pref 10 lookup local
  ip -6 rule delete pref 0
  await linked
  before=$(figure fallbacks_total)
  ip -6 rule add pref 5 iif eth0 ipproto udp blackhole
  stream cut 4
  exceeds fallbacks_total "$before" || die "no call fell back to TCP"
  status_has "fell back to TCP" || die "status does not name the fallback"
  ip -6 rule delete pref 5
  await linked
  stream counted "$mebibytes" --verify_only
  claudefs umount /mnt

  ulimit -l 8192
  attach /lab/bin/setpriv --bounding-set=-ipc_lock
  stream cut 4 --verify_only
  [ "$(grep -c "memlock limit is 8192 KiB" "$log")" = 1 ] || die "not exactly one line names the memlock limit"
  status_has "a mount on 10.77.0.2 .* memlock" || die "status does not name the memlock limit"
  claudefs umount /mnt
  await connected fsck 10.77.0.1:7700
  ((code == 0)) || die "$said"
}

if [ "$role" = server ]; then server; else client; fi
