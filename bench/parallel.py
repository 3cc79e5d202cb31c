"""A parallel job with one process per mount, in the four access patterns of IO500's IOR and mdtest runs.

Data is random, so that it cannot be reduced. Each process reads and verifies what another wrote. As with `mdtest -N 1`,
four different mounts create, stat, read and delete a file. A phase ends with its work or after PHASE_SECONDS; its time
includes the final fsync.
"""
import multiprocessing
import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, field

PHASE_SECONDS = 2
Rows = dict[str, float]
Counters = Callable[[], dict[str, float]]  # what the file system has done so far, by name


@dataclass
class Job:
    directories: list[str]  # the same directory, through each mount
    shared: bool  # one file or directory for all processes
    size: int  # of a record or file
    counts: list[int]  # of each process: first how many to write, then how many it wrote
    data: list[bytes] = field(init=False)

    def __post_init__(self) -> None:
        self.data = [os.urandom(self.size * count) for count in self.counts]

    def path(self, rank: int, owner: int) -> str:
        return f"{self.directories[rank]}/{'all' if self.shared else owner}"

    def file(self, rank: int, owner: int, n: int) -> str:
        return f"{self.path(rank, owner)}/{owner}.{n}"

    def record(self, owner: int, n: int) -> bytes:
        return self.data[owner][n * self.size:(n + 1) * self.size]

    def offset(self, owner: int, n: int) -> int:
        return self.size * (n * len(self.counts) + owner if self.shared else n)

    def neighbour(self, rank: int, distance: int = 1) -> int:
        return (rank + distance) % len(self.counts)

    def numbers(self, owner: int) -> Iterator[int]:
        deadline = time.monotonic() + PHASE_SECONDS
        for n in range(self.counts[owner]):
            yield n
            if time.monotonic() > deadline:
                return


Phase = Callable[[Job, int], Iterator[None]]  # yields after each operation
current: Job  # the processes inherit it, which spares sending them the data


def sync(path: str) -> None:
    fd = os.open(path, os.O_RDONLY)
    os.fsync(fd)
    os.close(fd)


def write_file(path: str, content: bytes) -> None:
    """Only the system calls of mdtest. Python's open() would add fstat and ioctl."""
    fd = os.open(path, os.O_CREAT | os.O_RDWR, 0o664)
    try:
        if content and os.write(fd, content) != len(content):
            raise OSError(f"{path}: short write")
    finally:
        os.close(fd)


def verify_file(path: str, content: bytes) -> None:
    fd = os.open(path, os.O_RDONLY)
    try:
        if content and os.read(fd, len(content)) != content:
            raise OSError(f"{path}: wrong data")
    finally:
        os.close(fd)


def write(job: Job, rank: int) -> Iterator[None]:
    with open(os.open(job.path(rank, rank), os.O_CREAT | os.O_WRONLY), "wb") as file:
        for n in job.numbers(rank):
            if os.pwrite(file.fileno(), job.record(rank, n), job.offset(rank, n)) != job.size:
                raise OSError(f"{job.path(rank, rank)}: short write")
            yield None
        os.fsync(file)


def read(job: Job, rank: int) -> Iterator[None]:
    owner = job.neighbour(rank)
    with open(job.path(rank, owner), "rb") as file:
        for n in job.numbers(owner):
            if os.pread(file.fileno(), job.size, job.offset(owner, n)) != job.record(owner, n):
                raise OSError(f"{file.name}: wrong data at {job.offset(owner, n)}")
            yield None


def create(job: Job, rank: int) -> Iterator[None]:
    os.makedirs(job.path(rank, rank), exist_ok=True)
    for n in job.numbers(rank):
        write_file(job.file(rank, rank, n), job.record(rank, n))
        yield None
    sync(job.path(rank, rank))


def stat(job: Job, rank: int) -> Iterator[None]:
    owner = job.neighbour(rank)
    for n in job.numbers(owner):
        if os.stat(job.file(rank, owner, n)).st_size != job.size:
            raise OSError(f"{job.file(rank, owner, n)}: wrong size")
        yield None


def read_files(job: Job, rank: int) -> Iterator[None]:
    owner = job.neighbour(rank, 2)
    for n in job.numbers(owner):
        verify_file(job.file(rank, owner, n), job.record(owner, n))
        yield None


def delete(job: Job, rank: int) -> Iterator[None]:
    owner = job.neighbour(rank, 3)
    for n in job.numbers(owner):
        os.unlink(job.file(rank, owner, n))
        yield None
    sync(job.path(rank, owner))


def run_rank(phase: Phase, rank: int) -> tuple[float, int, float]:
    return time.monotonic(), sum(1 for _ in phase(current, rank)), time.monotonic()


def costs(row: str, before: dict[str, float], after: dict[str, float], operations: int) -> Rows:
    return {f"{row}: {name}": (after[name] - before[name]) / operations for name in before}


def run_job(job: Job, phases: dict[str, Phase], scale: float, counters: Counters) -> Rows:
    """For each phase, `scale` times the operations per second of all processes together, and an operation's costs."""
    global current
    current, ranks = job, len(job.counts)
    os.mkdir(job.directories[0])
    if job.shared and write in phases.values():
        open(job.path(0, 0), "x").close()
    out: Rows = {}
    before = counters()
    for row, phase in phases.items():
        with ProcessPoolExecutor(ranks, multiprocessing.get_context("fork")) as pool:
            starts, counts, ends = zip(*pool.map(run_rank, [phase] * ranks, range(ranks)), strict=True)
        if phase in (write, create):
            job.counts = list(counts)
        after = counters()
        out |= {row: scale * sum(counts) / (max(ends) - min(starts))} | costs(row, before, after, sum(counts))
        before = after
    return out


def rows(mounts: list[str], mebibytes: int, files: int, counters: Counters = dict) -> Rows:
    """`mebibytes` and `files` limit the work of each process."""
    out: Rows = {}
    for kind, shared, record, content in (("easy", False, 1 << 20, 0), ("hard", True, 47008, 3901)):
        job = Job([f"{m}/data-{kind}" for m in mounts], shared, record, [(mebibytes << 20) // record] * len(mounts))
        phases: dict[str, Phase] = {"write": write, "read": read}
        out |= run_job(job, {f"parallel {kind} {name}, MB/s": phases[name] for name in phases}, record / 1e6, counters)
        job = Job([f"{m}/files-{kind}" for m in mounts], shared, content, [files] * len(mounts))
        phases = {"create": create, "stat": stat, "read": read_files, "delete": delete}
        out |= run_job(job, {f"parallel {kind} {name}, files/s": phases[name] for name in phases}, 1, counters)
    return out
