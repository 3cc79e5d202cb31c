"""A parallel job with one process per mount, in the four access patterns of IO500's IOR and mdtest runs.

Data is random, so that it cannot be reduced. Each process reads and verifies what its neighbour wrote. A phase ends
with its work or after PHASE_SECONDS; its time includes the final fsync.
"""
import multiprocessing
import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, field

PHASE_SECONDS = 2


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

    def neighbour(self, rank: int) -> int:
        return (rank + 1) % len(self.counts)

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
        with open(job.file(rank, rank, n), "xb") as file:
            file.write(job.record(rank, n))
        yield None
    sync(job.path(rank, rank))


def stat(job: Job, rank: int) -> Iterator[None]:
    owner = job.neighbour(rank)
    for n in job.numbers(owner):
        if os.stat(job.file(rank, owner, n)).st_size != job.size:
            raise OSError(f"{job.file(rank, owner, n)}: wrong size")
        yield None


def delete(job: Job, rank: int) -> Iterator[None]:
    owner = job.neighbour(rank)
    for n in job.numbers(owner):
        os.unlink(job.file(rank, owner, n))
        yield None
    sync(job.path(rank, owner))


def run_rank(phase: Phase, rank: int) -> tuple[float, int, float]:
    return time.monotonic(), sum(1 for _ in phase(current, rank)), time.monotonic()


def rates(job: Job, phases: list[Phase]) -> Iterator[tuple[str, float]]:
    """Operations per second of all processes together, for each phase."""
    global current
    current, ranks = job, len(job.counts)
    os.mkdir(job.directories[0])
    if job.shared and phases[0] is write:
        open(job.path(0, 0), "x").close()
    for phase in phases:
        with ProcessPoolExecutor(ranks, multiprocessing.get_context("fork")) as pool:
            starts, counts, ends = zip(*pool.map(run_rank, [phase] * ranks, range(ranks)), strict=True)
        if phase is phases[0]:
            job.counts = list(counts)
        yield phase.__name__, sum(counts) / (max(ends) - min(starts))


def rows(mounts: list[str], mebibytes: int, files: int) -> dict[str, float]:
    """`mebibytes` and `files` limit the work of each process."""
    out = {}
    for kind, shared, record, content in (("easy", False, 1 << 20, 0), ("hard", True, 47008, 3901)):
        job = Job([f"{m}/data-{kind}" for m in mounts], shared, record, [(mebibytes << 20) // record] * len(mounts))
        for name, rate in rates(job, [write, read]):
            out[f"parallel {kind} {name}, MB/s"] = rate * record / 1e6
        job = Job([f"{m}/files-{kind}" for m in mounts], shared, content, [files] * len(mounts))
        for name, rate in rates(job, [create, stat, delete]):
            out[f"parallel {kind} {name}, files/s"] = rate
    return out
