"""What mounts cost the nodes: wakeups for keep-alives, connections, and the memory of both. For `bench/run scale`.

Each function takes the executable, runs a playground of its own, and returns figures by name. They need root.
"""
import contextlib
import os
import re
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import streams
from on_playground import in_scratch, lib

NODE_REACTORS = 33
MOUNT_REACTORS = 16
START_SECONDS = 40  # a new leader checks its table at once, and again after 30 s
SETTLE_SECONDS = 5  # shards become quiescent
WINDOW_SECONDS = 120  # whole periods of the background tasks, whose bursts exceed the work for the mounts
IDLE_SECONDS = 130  # an idle connection closes or frees its buffers within two minutes
Rows = dict[str, float]


def start_cluster(work: str, executable: str, nodes: int, reactors: int = NODE_REACTORS) -> lib.Playground:
    os.environ["CLAUDEFS_BIN"] = os.path.abspath(executable)
    pg = lib.Playground(work, nodes=nodes, mount=False, size="4GiB")
    pg.variables |= {"CLAUDEFS_REACTORS": str(reactors), "CLAUDEFS_PLAYGROUND_SHARDS": "256"}
    pg.up().wait_level()
    return pg


def used_by_node(pg: lib.Playground) -> Counter[str]:
    """Of all nodes: voluntary context switches, and microseconds of the main thread."""
    used: Counter[str] = Counter()
    for node in range(1, pg.nodes + 1):
        pid = pg.node_pid(node)
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with contextlib.suppress(OSError):  # a kernel worker has ended
                microseconds = int((thread / "schedstat").read_text().split()[0]) // 1000
                switches = re.findall(r"\nvoluntary_ctxt_switches:\s*(\d+)", (thread / "status").read_text())
                used.update(wakeups=int(switches[0]), main=microseconds * (thread.name == str(pid)))
    return used


def idle_rates(pg: lib.Playground) -> Rows:
    """Of one node, for a second."""
    time.sleep(SETTLE_SECONDS)
    before, began = used_by_node(pg), time.monotonic()
    time.sleep(WINDOW_SECONDS)
    after, seconds = used_by_node(pg), time.monotonic() - began
    return {name: (after[name] - before[name]) / seconds / pg.nodes for name in after}


def anonymous_kib(pg: lib.Playground) -> float:
    """Of the mean node."""
    pages = [Path(f"/proc/{pg.node_pid(node)}/status").read_text() for node in range(1, pg.nodes + 1)]
    return sum(int(re.findall(r"RssAnon:\s*(\d+)", page)[0]) for page in pages) / len(pages)


def keep_alives(executable: str, mounts: int = 32, nodes: int = 3) -> Rows:
    """What an idle mount adds to a node. In a cluster of up to three, every node hears every keep-alive."""
    def measure(work: str) -> dict[str, Rows]:
        pg = start_cluster(work, executable, nodes)
        time.sleep(START_SECONDS)
        alone, memory = idle_rates(pg), anonymous_kib(pg)
        for number in range(mounts):
            os.stat(pg.mount_again(f"idle{number}", options="reactors=1"))
        mounted = idle_rates(pg)
        more = {name: (mounted[name] - alone[name]) / mounts for name in alone}
        return {"": {"wakeups a second for an idle mount": more["wakeups"],
                     "main reactor, microseconds a second for an idle mount": more["main"],
                     "KiB of a node for an idle mount": (anonymous_kib(pg) - memory) / mounts}}
    return in_scratch(measure)[""]


def connections_by_node(pg: lib.Playground, pid: int) -> list[set[str]]:
    """The sockets that the process has to each node."""
    own = set()
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(OSError):
            own.add(os.readlink(descriptor))
    rows = [line.split() for line in Path(f"/proc/{pid}/net/tcp").read_text().splitlines()[1:]]
    ports = [int(pg.address(node).rpartition(":")[2]) for node in range(1, pg.nodes + 1)]
    return [{row[9] for row in rows if int(row[2].partition(":")[2], 16) == port and f"socket:[{row[9]}]" in own}
            for port in ports]


def keep_busy(directory: str, content: bytes, small_files: int) -> None:
    """Four jobs that write, read what another mount wrote, and work in many directories."""
    def job(number: int) -> None:
        streams.write(f"{directory}/new{number}", os.urandom(len(content)))
        for _ in range(2):
            streams.read_small(f"{directory}/old{number}", content)
        streams.read(f"{directory}/old{number}", content)
        for name in range(small_files):
            os.makedirs(f"{directory}/tree{number}/{name % 16}", exist_ok=True)
            streams.write(f"{directory}/tree{number}/{name % 16}/{name}", os.urandom(20_000))

    with ThreadPoolExecutor() as pool:
        list(pool.map(job, range(4)))


@contextlib.contextmanager
def large_mount(pg: lib.Playground, name: str) -> Iterator[tuple[str, int]]:
    """Its directory and process."""
    where = pg.mount_again(name, options=f"reactors={MOUNT_REACTORS},cache=64MiB,dirty=512MiB")
    yield where, int(Path(f"{pg.directory}/{name}.pid").read_text())
    pg.umount(where)


def connections(executable: str, mebibytes: int = 48, small_files: int = 100) -> Rows:
    """The connections of a busy mount to each of 12 nodes, and the handshakes of a checkpoint after idle minutes."""
    def measure(work: str) -> dict[str, Rows]:
        pg = start_cluster(work, executable, nodes=12, reactors=8)  # two cores cannot start more
        content = os.urandom(mebibytes * streams.BLOCK)
        with large_mount(pg, "writer") as (where, _):
            for number in range(4):
                streams.write(f"{where}/old{number}", content)
        with large_mount(pg, "busy") as (where, pid):
            keep_busy(where, content, small_files)
            busy = connections_by_node(pg, pid)
            time.sleep(IDLE_SECONDS)
            idle = connections_by_node(pg, pid)
            streams.write(f"{where}/checkpoint", os.urandom(2 * len(content)))
            new = [now - before for now, before in zip(connections_by_node(pg, pid), idle, strict=True)]
        return {"": {"connections of a busy mount to a node, most": max(map(len, busy)),
                     "connections of a busy mount to a node, mean": sum(map(len, busy)) / pg.nodes,
                     "connections after idle minutes, mean": sum(map(len, idle)) / pg.nodes,
                     "handshakes of the next checkpoint, for each node": sum(map(len, new)) / pg.nodes}}
    return in_scratch(measure)[""]
