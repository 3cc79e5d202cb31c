"""Streams and cold small reads with their CPU time, for `compare --streams` and `cost`."""
import os
import random
import time
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

BLOCK = 1 << 20
SMALL_READS = 4000
DEFERRED_SECONDS = 5  # a write's cost includes what the servers do in this time after it
Rows = dict[str, float]
Stream = Callable[[str, bytes], None]


class Target(Protocol):
    directory: str

    def processes(self) -> dict[str, int]: ...

    def remount(self) -> None: ...


def make_contents(mebibytes: int) -> dict[str, bytes]:
    """The text has four letters, so it compresses without repeating."""
    return {"random": os.urandom(mebibytes * BLOCK),
            "text": os.urandom(max(1, mebibytes // 4) * BLOCK).translate(b"ACGT" * 64)}


def write(path: str, content: bytes) -> None:
    with open(path, "wb", buffering=0) as file:
        for at in range(0, len(content), BLOCK):
            file.write(memoryview(content)[at:at + BLOCK])
        os.fsync(file.fileno())


def read(path: str, content: bytes) -> None:
    block = bytearray(BLOCK)
    with open(path, "rb", buffering=0) as file:
        for at in range(0, len(content), BLOCK):
            if file.readinto(block) != BLOCK or not content.startswith(block, at):
                raise OSError(f"{path} differs at byte {at}")


def read_small(path: str, content: bytes) -> float:
    """Returns reads per second. No place is read twice."""
    pages = range(0, len(content), 4096)
    places = random.Random(1).sample(pages, min(SMALL_READS, len(pages) // 32))
    with open(path, "rb", buffering=0) as file:
        began = time.monotonic()
        for at in places:
            if os.pread(file.fileno(), 4096, at) != content[at:at + 4096]:
                raise OSError(f"{path} differs at byte {at}")
        return len(places) / (time.monotonic() - began)


def cpu_seconds(pid: int) -> float:
    user, system = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def measure(target: Target, label: str, work: Stream, path: str, content: bytes) -> Rows:
    target.remount()
    pids = target.processes()
    before = {name: cpu_seconds(pid) for name, pid in pids.items()}
    began = time.monotonic()
    work(path, content)
    gb = len(content) / 1e9
    out = {f"{label}, MB/s": 1000 * gb / (time.monotonic() - began)}
    if pids:
        time.sleep(DEFERRED_SECONDS if work is write else 0)
        used = {name: (cpu_seconds(pid) - before[name]) / gb for name, pid in pids.items()}
        out[f"{label}, CPU seconds per GB of the mount"] = used.pop("client")
        out[f"{label}, CPU seconds per GB of the servers"] = sum(used.values())
    return out


def rows(target: Target, contents: dict[str, bytes]) -> Rows:
    out: Rows = {}
    for kind, content in contents.items():
        path = os.path.join(target.directory, kind)
        out |= measure(target, f"{kind}: write", write, path, content)
        out |= measure(target, f"{kind}: cold read", read, path, content)
        target.remount()
        out[f"{kind}: cold 4 KiB reads/s"] = read_small(path, content)
    return out
