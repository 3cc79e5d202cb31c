"""Caps hold for one mount and for eight, a minimum holds beside a flood, and a throttled mount is not fenced."""
import contextlib
import itertools
import json
import mmap
import os
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from lib import Playground, check, check_timing, claudefs, clean_environment, must, noise, note, wait_for

SCENARIO = {"area": "admin", "limit": 600, "gate": ["throttles", "recall"]}

MIB = 1 << 20
BLOCK = 64 << 10
NAMES = itertools.count()

Workload = Callable[[str], Iterator[int]]  # yields the amount of each completed call


def admin(pg: Playground, line: str) -> str:
    return must([claudefs(), *line.split(), "--cluster", pg.cluster_file], env=clean_environment(pg.work)).out


def writes(mount: str, size: int = BLOCK, flags: int = 0) -> Iterator[int]:
    with open(os.open(f"{mount}/{next(NAMES)}", os.O_WRONLY | os.O_CREAT | flags), "wb") as file:
        for turn in itertools.count():
            yield os.pwrite(file.fileno(), os.urandom(size), turn % 256 * size)


def synced_writes(mount: str) -> Iterator[int]:
    return writes(mount, 4096, os.O_SYNC)


def reads(mount: str) -> Iterator[int]:
    with open(os.open(f"{mount}/input", os.O_RDONLY | os.O_DIRECT), "rb") as file, mmap.mmap(-1, BLOCK) as buffer:
        while True:
            yield os.preadv(file.fileno(), [buffer], 0)


def mode_changes(mount: str) -> Iterator[int]:
    with open(f"{mount}/{next(NAMES)}", "wb") as file:
        for mode in itertools.cycle((0o600, 0o644)):
            os.fchmod(file.fileno(), mode)
            yield 1


@contextlib.contextmanager
def running(workload: Workload, mounts: list[str]) -> Iterator[list[tuple[int, float]]]:
    """The list receives the amount and the latency of each call."""
    calls: list[tuple[int, float]] = []
    stop = threading.Event()

    def work(mount: str) -> None:
        steps = workload(mount)
        while not stop.is_set():
            began = time.monotonic()
            calls.append((next(steps), time.monotonic() - began))

    with ThreadPoolExecutor(len(mounts)) as pool:
        results = pool.map(work, mounts)
        try:
            yield calls
        finally:
            stop.set()
        list(results)


def measure(workload: Workload, mounts: list[str]) -> tuple[float, float]:
    """Returns the rate and the p99 latency."""
    with running(workload, mounts) as calls:
        time.sleep(2)
        calls.clear()
        began = time.monotonic()
        time.sleep(6)
        seen, seconds = calls[:], time.monotonic() - began
    check(seen, "no call completed")
    return sum(amount for amount, _ in seen) / seconds, sorted(took for _, took in seen)[len(seen) * 99 // 100]


def check_near_cap(share: float) -> None:
    check(share < 1.1, "that is over 10 % above the cap")
    check_timing(share > 0.9, "that is over 10 % below the cap")


def throttles(pg: Playground, mounts: list[str]) -> None:
    """Checks only the upper bound, which also holds on a busy machine."""
    admin(pg, "qos set --tenant a --max-write 1MiB")
    time.sleep(3)
    share = measure(writes, mounts)[0] / MIB
    check(share < 2, f"the mounts write {share:.1f} times the cap")
    admin(pg, "qos clear --tenant a")


def caps(pg: Playground, mounts: list[str]) -> None:
    for mount in mounts[:2]:
        Path(mount, "input").write_bytes(noise("input", BLOCK))
    admin(pg, "qos set --tenant a --max-write 4MiB --max-read 6MiB --max-ops 100")
    for (workload, cap), count in itertools.product(((writes, 4 * MIB), (reads, 6 * MIB), (mode_changes, 100)), (1, 8)):
        share = measure(workload, mounts[:count])[0] / cap
        note(f"{workload.__name__} from {count} mounts: {share:.3f} of the cap")
        check_near_cap(share)
    admin(pg, "qos clear --tenant a")


def minimum(pg: Playground, flooding: list[str], mount: str) -> None:
    with running(writes, flooding):
        before = measure(synced_writes, [mount])[1]
    admin(pg, "qos set --total --max-write 8MiB")
    admin(pg, "qos set --tenant b --min-write 6MiB")
    with running(writes, flooding):
        share = measure(writes, [mount])[0] / (6 * MIB)
        after = measure(synced_writes, [mount])[1]
    note(f"{share:.3f} of the minimum; p99 {before * 1000:.0f} ms without QoS, {after * 1000:.0f} with")
    check_timing(share > 0.9, "the minimum does not hold")
    admin(pg, "qos clear --tenant b")
    admin(pg, "qos clear --total")


def missed_target(pg: Playground, flooding: str, mount: str) -> None:
    admin(pg, "qos set --volume b1 --p99 100us")
    with running(reads, [flooding]), running(synced_writes, [mount]):
        wait_for(lambda: "misses its p99 target" in json.dumps(pg.status()), 60, "the alert", 1)
        note(admin(pg, "qos list"))
        check(any(pg.node_metrics(node).get("claudefs_qos_backing_off") for node in (1, 2, 3)), "nothing is slowed")
    check(json.loads(admin(pg, "qos list --json"))[0]["attainment"] < 0.99, "the target counts as met")
    admin(pg, "qos clear --volume b1")


def recall(pg: Playground, writer: str, reader: str) -> None:
    """At the cap, these pages take longer than a recall may."""
    content = noise("mapped", 2 * MIB)
    admin(pg, "qos set --volume a1 --max-write 64KiB")
    time.sleep(1)
    with open(f"{writer}/mapped", "w+b") as file:
        file.truncate(len(content))
        with mmap.mmap(file.fileno(), len(content)) as pages:
            pages[:] = content
            began = time.monotonic()
            Path(reader, "mapped").chmod(0o600)
            note(f"a recall from the throttled mount: {time.monotonic() - began:.1f} s")
            pages.flush()
    check(Path(reader, "mapped").read_bytes() == content, "the other mount reads old data")
    check("expired" not in Path(pg.directory, "m0.log").read_text(), "the throttled mount lost its session")


def run(context: Any) -> None:
    pg = Playground(context.work, size="2GiB").up()
    pg.wait_level()
    for name in ("a", "b"):
        admin(pg, f"tenant create {name}")
    for name in ("a1", "a2", "b1"):
        admin(pg, f"volume create {name} tenant={name[0]}")
    mounts = [pg.mount_again(f"m{i}", node=1 + i % 3, volume=f"a{1 + i % 2}") for i in range(8)]
    other = pg.mount_again("other", volume="b1")
    for step, *arguments in ((throttles, mounts[:4]), (caps, mounts), (minimum, mounts, other),
                             (missed_target, mounts[0], other), (recall, mounts[0], mounts[2])):
        if not context.only or step.__name__ in context.only:
            step(pg, *arguments)
    pg.destroy()
