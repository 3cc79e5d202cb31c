"""Many processes on each of several mounts, each with files of its own. For `reactors` and `serial-part`."""
import argparse
import contextlib
import multiprocessing
import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from multiprocessing.synchronize import Barrier
from pathlib import Path

import parallel
import streams
from on_playground import lib, stop
from source_tree import make

SMALL_BYTES = 32 << 10
UNITS = {"write": "GB", "read": "GB", "create": "files", "small files": "files"}
Observer = Callable[[str, list[int]], contextlib.AbstractContextManager[None]]  # gets the workload and the mounts' pids
ready: Barrier  # the processes inherit it


def add_options(parser: argparse.ArgumentParser, mebibytes: int, files: int, small_files: int) -> None:
    parser.add_argument("--executable", default=lib.claudefs())
    parser.add_argument("--json", action="store_true")
    for name, default, text in (("mounts", 3, "on this machine"), ("processes", 16, "on each mount"),
                                ("mebibytes", mebibytes, "that each process writes and reads, and holds in memory"),
                                ("files", files, "that each process creates"),
                                ("small-files", small_files, "of 32 KiB that each process reads")):
        parser.add_argument(f"--{name}", type=int, default=default, help=f"{text} (default: %(default)s)")


def parse(parser: argparse.ArgumentParser) -> argparse.Namespace:
    options = parser.parse_args()
    if options.mounts < 2:
        stop("--mounts is at least 2, because each reads what another wrote")
    if min(options.processes, options.mebibytes, options.files, options.small_files) < 1:
        stop("counts and sizes must be positive")
    if not all(1 <= count <= 256 for count in options.reactors):
        stop("--reactors is from 1 to 256")
    if not os.path.isfile(options.executable):
        stop(f"{options.executable} is no program; name one with --executable")
    os.environ["CLAUDEFS_BIN"] = os.path.abspath(options.executable)
    return options


def amounts(options: argparse.Namespace) -> dict[str, float]:
    """Of all processes together, in UNITS."""
    gigabytes = options.mebibytes * streams.BLOCK / 1e9
    each = {"write": gigabytes, "read": gigabytes, "create": options.files, "small files": options.small_files}
    return {name: amount * options.mounts * options.processes for name, amount in each.items()}


def playground(work: str, reactors: int, options: argparse.Namespace) -> lib.Playground:
    mebibytes = 2 * options.mounts * options.processes * (options.mebibytes + options.small_files // 4)
    pg = lib.Playground(work, mount=False, size=f"{4096 + mebibytes}MiB")
    pg.variables["CLAUDEFS_REACTORS"] = str(reactors)
    pg.up().wait_level()
    return pg


def perform(workload: str, place: str, neighbour: str, options: argparse.Namespace) -> tuple[float, float]:
    """One process's part. It reads the stream that another mount wrote. Returns when it began and ended."""
    content = os.urandom(options.mebibytes * streams.BLOCK if workload == "write" else 0)
    small_files = [f"{place}/fill/{number}" for number in range(options.small_files)]
    if workload in ("create", "fill"):
        os.makedirs(f"{place}/{workload}")
    ready.wait(600)
    began = time.monotonic()
    if workload == "write":
        streams.write(f"{place}/stream", content)
    elif workload == "read":
        with open(f"{neighbour}/stream", "rb", buffering=0) as file:
            block, size = bytearray(streams.BLOCK), 0
            while got := file.readinto(block):
                size += got
        lib.check(size == options.mebibytes * streams.BLOCK, f"{neighbour}/stream has {size} bytes")
    elif workload == "create":
        for number in range(options.files):
            os.mknod(f"{place}/create/{number}")
        parallel.sync(f"{place}/create")
    elif workload == "fill":
        for path in small_files:
            make(path, os.urandom(SMALL_BYTES))
    else:
        for path in sorted(small_files, key=hash):
            lib.check(len(Path(path).read_bytes()) == SMALL_BYTES, f"{path} has the wrong size")
    return began, time.monotonic()


@dataclass
class Crowd:
    work: str
    source: str  # HOST:PORT[/VOLUME]
    cluster_file: str
    reactors: int  # of each mount
    options: argparse.Namespace

    @contextlib.contextmanager
    def mounted(self) -> Iterator[list[str]]:
        """New mounts, so their caches are cold."""
        environment = lib.clean_environment(self.work)
        with contextlib.ExitStack() as stack:
            mounts = [f"{self.work}/mount{number}" for number in range(self.options.mounts)]
            for where in mounts:
                os.makedirs(where, exist_ok=True)
                lib.must([lib.claudefs(), "mount", self.source, where, "--cluster", self.cluster_file, "--no-trash",
                          "--reactors", self.reactors, "--log-file", f"{where}.log", "--pid-file", f"{where}.pid"],
                         env=environment)
                stack.callback(lib.must, [lib.claudefs(), "umount", where], 600, env=environment)
            yield mounts

    def places(self, mounts: list[str], turn: str, shift: int = 0) -> list[str]:
        """Each process's directory, or that of its neighbour `shift` mounts further, as seen from its own mount."""
        return [f"{where}/{Path(self.work).name}/{turn}/{(n + shift) % len(mounts)}.{process}"
                for n, where in enumerate(mounts) for process in range(self.options.processes)]

    def seconds(self, workload: str, mounts: list[str], turn: str) -> float:
        global ready
        places, neighbours = self.places(mounts, turn), self.places(mounts, turn, 1)
        count = len(places)
        fork = multiprocessing.get_context("fork")
        ready = fork.Barrier(count)
        with ProcessPoolExecutor(count, fork) as pool:
            times = list(pool.map(perform, [workload] * count, places, neighbours, [self.options] * count))
        return max(end for _, end in times) - min(began for began, _ in times)

    def rates(self, observe: Observer = lambda *_: contextlib.nullcontext()) -> dict[str, float]:
        """UNITS per second. The files stay, in a directory with the name of `work`.

        Each workload runs on other files first, so that the mounts have opened their connections and mapped their
        memory, as those of a long job have. No mount reads what it has written or read before."""
        with self.mounted() as mounts:
            for turn in ("warm-up", "measured"):
                self.seconds("fill", mounts, turn)
        rates = {}
        with self.mounted() as mounts:
            pids = [lib.living(f"{where}.pid") for where in mounts]
            for workload, amount in amounts(self.options).items():
                self.seconds(workload, mounts, "warm-up")
                with observe(workload, pids):
                    rates[workload] = amount / self.seconds(workload, mounts, "measured")
        return rates

    def remove_files(self) -> None:
        with self.mounted() as mounts:
            lib.must(["rm", "-rf", f"{mounts[0]}/{Path(self.work).name}"], 3600)
