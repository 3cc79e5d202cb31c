"""File calls for which there is no standard command. It is a program, so that a transcript can be repeated by hand.

    hold PATH open|flock|fcntl shared|exclusive START LENGTH    prints `held` and waits for its end, or prints `busy`
    store PATH OFFSET TEXT [COMMAND...]                         stores to a shared mapping, runs the command, and syncs
    overwrite PATH SOURCE                                       copies a file into a shared mapping, and syncs
    reread PATH r|r+ read|fstat COMMAND...                      reads, runs the command, and prints what it reads then
    append a|a+ SIZE COUNT PATH...                              appends records through all paths at once
    turns flock|fcntl close|unlock ROUNDS PATH...               locks each path in turn, and prints the refusals
    make DIRECTORY name|target|value|attributes SIZE            makes an entry with a part of this size, and removes it
    crowd DIRECTORY ROUNDS UID:GID[:GID]...,... NAME...         a process per user reads all, and prints what it saw
"""
import errno
import fcntl
import hashlib
import mmap
import multiprocessing
import os
import random
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor


def hold(path, kind, mode, start, length):
    operation = fcntl.LOCK_NB | (fcntl.LOCK_EX if mode == "exclusive" else fcntl.LOCK_SH)
    with open(path, "r+b" if mode == "exclusive" else "rb") as file:
        try:
            if kind == "flock":
                fcntl.flock(file, operation)
            elif kind == "fcntl":
                fcntl.lockf(file, operation, int(length), int(start))
        except BlockingIOError:
            print("busy")
            return
        print("held", flush=True)
        signal.pause()


def store(path, offset, text, *command):
    with open(path, "r+b") as file, mmap.mmap(file.fileno(), 0) as mapping:
        mapping.seek(int(offset))
        mapping.write(text.encode())
        if command:
            subprocess.run(command, check=True)
        mapping.flush()


def overwrite(path, source):
    with open(source, "rb") as new, open(path, "r+b") as file, mmap.mmap(file.fileno(), 0) as mapping:
        mapping.write(new.read())
        mapping.flush()


def reread(path, mode, first_call, *command):
    with open(path, mode + "b", buffering=0) as file:
        size = len(file.read())
        subprocess.run(command, check=True)
        if first_call == "fstat":
            os.fstat(file.fileno())
        print(hashlib.md5(os.pread(file.fileno(), size, 0)).hexdigest())


def append(mode, size, count, *paths):
    def write(writer, path):
        with open(path, mode + "b", buffering=0) as file:
            for _ in range(int(count)):
                file.write(str(writer).encode() * int(size))

    with ThreadPoolExecutor(len(paths)) as pool:
        list(pool.map(write, range(len(paths)), paths))


def turns(kind, ending, rounds, *paths):
    lock, refusals = fcntl.flock if kind == "flock" else fcntl.lockf, 0
    for path in paths * int(rounds):
        with open(path, "r+b") as file:
            try:
                lock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                refusals += 1
            if ending == "unlock":
                lock(file, fcntl.LOCK_UN)
    print(refusals)


def make(directory, what, size):
    size = int(size)
    path = os.path.join(directory, "n" * (size if what == "name" else 1))
    if what == "target":
        os.symlink("t" * size, path)
    else:
        os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY))
    try:
        for number, length in enumerate({"value": [size], "attributes": [4096] * (size // 4096)}.get(what, ())):
            os.setxattr(path, f"user.{number}", bytes(length))
    finally:
        os.unlink(path)


def excerpt(size, read):
    """A digest of a small file, or of scattered pieces of a large one. `read` takes a length and an offset."""
    pieces = [(size + 1, 0)] if size < 2 << 20 else [(50_000, (size - 40_000) * part // 7) for part in range(8)]
    return hashlib.md5(b"".join(read(*piece) for piece in pieces)).hexdigest()[:8]


def look_at(path, drops_pages):
    seen = []
    try:
        status = os.stat(path)
        seen += [f"{status.st_uid}:{status.st_gid}", f"{status.st_mode & 0o7777:o}", str(status.st_size)]
        descriptor = os.open(path, os.O_RDONLY)
        try:
            if drops_pages:
                os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
            seen.append(excerpt(status.st_size, lambda length, offset: os.pread(descriptor, length, offset)))
        finally:
            os.close(descriptor)
    except OSError as error:
        seen.append(errno.errorcode[error.errno])
    return " ".join(seen)


def crowd(directory, rounds, users, *names):
    def read(number, uid, gid, *groups):
        os.setgroups(groups)
        os.setgid(gid)
        os.setuid(uid)
        draw = random.Random(number)
        start.wait()
        for line in {f"{uid} {name} {look_at(f'{directory}/{name}', draw.random() < 0.2)}\n"
                     for _ in range(int(rounds)) for name in draw.sample(names, len(names))}:
            os.write(1, line.encode())

    fork = multiprocessing.get_context("fork")
    readers = [fork.Process(target=read, args=(number, *map(int, user.split(":"))))
               for number, user in enumerate(users.split(","))]
    start = fork.Barrier(len(readers))
    for reader in readers:
        reader.start()
    for reader in readers:
        reader.join()
    sys.exit(any(reader.exitcode for reader in readers))


if __name__ == "__main__":
    CALLS = (hold, store, overwrite, reread, append, turns, make, crowd)
    {call.__name__: call for call in CALLS}[sys.argv[1]](*sys.argv[2:])
