"""Work that several benches time. Each function gives seconds."""
import json
import os
import socket
import subprocess

from on_playground import lib, timed
from source_tree import make


def create(place: str, count: int) -> float:
    """create empty files in a new directory"""
    return timed(lambda: [make(f"{place}/f{i}") for i in range(count)])


def unlink(place: str, count: int) -> float:
    """unlink files that were just made"""
    for i in range(count):
        make(f"{place}/f{i}")
    return timed(lambda: [os.unlink(f"{place}/f{i}") for i in range(count)])


def flush_and_round_trips(place: str, count: int) -> float:
    """Seconds for one flush and two round trips to another process, so many times."""
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()) as line:
        with listener.accept()[0] as other:
            echo = subprocess.Popen(["cat"], stdin=other, stdout=other)
        line.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        make(f"{place}/log", bytes(4096 * count))
        fd = os.open(f"{place}/log", os.O_WRONLY)
        os.fsync(fd)

        def commit(number: int) -> None:
            for _ in range(2):
                line.send(b"x")
                line.recv(1)
            os.pwrite(fd, b"x" * 4096, 4096 * number)
            os.fdatasync(fd)
        took = timed(lambda: [commit(i) for i in range(count)])
        os.close(fd)
    echo.wait()
    return took


def fio_4k(path: str, jobs: int, *how: str) -> float:
    """Seconds for one read."""
    done = lib.must(["fio", "--name=read", f"--filename={path}", "--bs=4k", "--direct=1", "--norandommap", "--randrepeat=0",
                     f"--numjobs={jobs}", "--group_reporting", "--output-format=json", *how], 600)
    return 1 / json.loads(done.out)["jobs"][0]["read"]["iops"]


def random_read(path: str, jobs: int) -> float:
    return fio_4k(path, jobs, "--rw=randread", "--time_based", "--runtime=2")
