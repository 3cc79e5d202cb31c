"""What data loaders cost the one reactor of a mount that keeps its leases."""
import multiprocessing
import os
import random
import time
from pathlib import Path

from on_playground import lib
from scale_cluster import Cluster
from scale_nodes import Figures

REACTORS = PROCESSES = 16
SAMPLE_BYTES = 32 << 10


def read_sample(path: str) -> None:
    lib.check(len(Path(path).read_bytes()) == SAMPLE_BYTES, f"{path} has the wrong size")


def make_data_set(root: str, directories: int, samples: int, others: int) -> list[str]:
    """The other files are empty, because nobody reads them."""
    names = []
    for directory in range(directories):
        os.makedirs(f"{root}/{directory}")
        for number in range(others):
            os.mknod(f"{root}/{directory}/other-{number}")
        for number in range(samples):
            names.append(f"{directory}/{number}")
            Path(root, names[-1]).write_bytes(os.urandom(SAMPLE_BYTES))
    random.Random(1).shuffle(names)
    return names


def thread_seconds(pid: int) -> dict[int, float]:
    return {int(thread.name): int((thread / "schedstat").read_text().split()[0]) / 1e9
            for thread in Path(f"/proc/{pid}/task").iterdir()}


def load(cluster: Cluster, title: str, names: list[str]) -> Figures:
    """The first quarter opens the new mount's connections, and is not counted."""
    root = f"{cluster.remount('--reactors', str(REACTORS))}/{title}"
    paths, pid = [f"{root}/{name}" for name in names], lib.living(f"{cluster.mounts[-1]}.pid")
    first, counted = paths[:len(paths) // 4], paths[len(paths) // 4:]
    with multiprocessing.get_context("fork").Pool(PROCESSES) as pool:
        pool.map(read_sample, first)
        with cluster.meter() as used:
            before = thread_seconds(pid)
            pool.map(read_sample, counted)
            seconds = [now - before.get(thread, 0) for thread, now in thread_seconds(pid).items()]
    return {f"busiest thread's share of a mount, {title} sample": max(seconds) / sum(seconds),
            f"its microseconds per file, {title} sample": 1e6 * max(seconds) / len(counted),
            f"requests per file that the main reactor serves, {title} sample":
                (used["mount fuse_requests_total"] - used["mount fuse_lent_requests_total"]) / len(counted),
            f"RPCs per file, {title} sample": used["mount rpc_calls_total"] / len(counted)}


def loaders(work: str) -> Figures:
    """Cold files in random order: all of their directories, or one in forty, as each rank of a large job reads."""
    cluster = Cluster(work, nodes=3)
    job = cluster.mount()
    data_sets = {"dense": make_data_set(f"{job}/dense", 32, 250, 0),
                 "sparse": make_data_set(f"{job}/sparse", 64, 100, 3900)}
    time.sleep(3)  # files that were changed just now are read past the page cache
    figures: Figures = {}
    for title, names in data_sets.items():
        figures |= load(cluster, title, names)
    return figures
