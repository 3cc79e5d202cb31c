"""What one process does through a new mount: a scan of a source tree, and an epoch of a data loader."""
import os
import random
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from on_playground import lib, timed
from parallel import Counters, Rows, costs, sync, verify_file, write_file
from source_tree import sizes_like_sources

SAMPLE_BYTES = 32 << 10


def write_all(files: dict[str, bytes]) -> None:
    directories = sorted({os.path.dirname(path) for path in files})
    for directory in directories:
        os.makedirs(directory)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(write_file, files, files.values()))
    for directory in directories:
        sync(directory)


def wait_for_rest(counters: Counters) -> None:
    """Until the background work after the writes has nearly ended, or for ten seconds."""
    before = counters()
    for _ in range(10 if before else 0):
        time.sleep(1)
        after = counters()
        if all(after[name] - before[name] < 20 for name in before):
            return
        before = after


def rows(mount: str, count: int, remount: Callable[[], None], counters: Counters) -> Rows:
    tree = {f"{mount}/sources/d{i // 200}/e{i // 15}/file{i}.c": os.urandom(size)
            for i, size in enumerate(sizes_like_sources(count))}
    samples = {f"{mount}/samples/{i}": os.urandom(SAMPLE_BYTES) for i in range(count)}
    write_all(tree | samples)
    shuffled = random.Random(1).sample(list(samples), count)

    def scan() -> None:
        sizes = lib.must(["find", f"{mount}/sources", "-type", "f", "-printf", "%s "], 600).out.split()
        if sorted(map(int, sizes)) != sorted(map(len, tree.values())):
            raise OSError(f"{mount}/sources: wrong sizes")

    def load() -> None:
        for path in shuffled:
            verify_file(path, samples[path])

    out: Rows = {}
    for row, work in (("cold find with stat, files/s", scan), ("cold 32 KiB files in random order, files/s", load)):
        remount()
        wait_for_rest(counters)
        before = counters()
        out[row] = count / timed(work)
        out |= costs(row, before, counters(), count)
    return out
