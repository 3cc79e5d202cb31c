"""File calls for which there is no standard command. It is a program, so that a transcript can be repeated by hand.

    hold PATH open|flock|fcntl shared|exclusive START LENGTH    prints `held` and waits for its end, or prints `busy`
    store PATH OFFSET TEXT [COMMAND...]                         stores to a shared mapping, runs the command, and syncs
    reread PATH r|r+ read|fstat COMMAND...                      reads, runs the command, and prints what it reads then
"""
import fcntl
import hashlib
import mmap
import os
import signal
import subprocess
import sys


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


def reread(path, mode, first_call, *command):
    with open(path, mode + "b", buffering=0) as file:
        size = len(file.read())
        subprocess.run(command, check=True)
        if first_call == "fstat":
            os.fstat(file.fileno())
        print(hashlib.md5(os.pread(file.fileno(), size, 0)).hexdigest())


if __name__ == "__main__":
    {"hold": hold, "store": store, "reread": reread}[sys.argv[1]](*sys.argv[2:])
