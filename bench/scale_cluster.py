"""A cluster of real processes whose nodes have many drives and reactors, and counters around a piece of work."""
import contextlib
import json
import os
import re
import signal
import subprocess
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from pathlib import Path

from on_playground import lib

MIB = 1 << 20
Counts = defaultdict[str, float]


def write_noise(path: str, mebibytes: int, mode: str = "wb") -> None:
    with open(path, mode, buffering=0) as file:
        for _ in range(mebibytes):
            file.write(os.urandom(MIB))
        os.fsync(file.fileno())


class Cluster:
    def __init__(self, work: str, nodes: int, reactors: int = 2, drives: int = 1, shards: int = 256,
                 options: Sequence[str] = ()) -> None:
        self.work = work
        self.file = f"{work}/cluster.toml"
        self.options = ["--reactors", str(reactors), "--size", "4GiB", *options]
        self.drives = dict.fromkeys(range(1, nodes + 1), drives)
        self.ports = dict(zip(self.drives, lib.free_ports(nodes), strict=True))
        self.servers: dict[int, subprocess.Popen[bytes]] = {}
        self.mounts: list[str] = []
        members = [f"--node={node}=127.0.0.1:{port}" for node, port in self.ports.items()]
        self.run("cluster", "init", *members, "--shards", str(shards), "--out", self.file)
        for node in self.drives:
            self.start(node)
        self.wait_healthy()
        lib.wait_for(lambda: lib.is_at_newest_level(self.run("status", "--cluster", self.file)), 120, "the level", 1)

    def run(self, *words: str) -> str:
        done = lib.must([lib.claudefs(), *words], 120, env=lib.clean_environment(self.work))
        return str(done.out)

    def start(self, node: int) -> None:
        drives = [f"{self.work}/node-{node}/{drive}" for drive in range(self.drives[node])]
        for drive in drives:
            os.makedirs(drive, exist_ok=True)
        self.servers[node] = subprocess.Popen(
            [lib.claudefs(), "server", "--cluster", self.file, "--node", str(node), *self.options,
             *(f"--data={drive}" for drive in drives), "--metrics", f"127.0.0.1:{self.ports[node] + 1000}",
             "--log-file", f"{self.work}/node-{node}.log"], env=lib.clean_environment(self.work))

    def stop(self, node: int, how: signal.Signals = signal.SIGTERM) -> None:
        server = self.servers.pop(node)
        server.send_signal(how)
        server.wait()

    def wait_healthy(self) -> None:
        def is_healthy() -> bool:
            status = json.loads(self.run("status", "--cluster", self.file, "--json"))
            return bool(status["cluster"]["state"] == "healthy")
        lib.wait_for(is_healthy, 600, "a healthy cluster", 1)

    def stored_when_reduced(self) -> int:
        """Waits until recompression has examined everything, and the figure stands still."""
        seen: list[int] = []

        def is_reduced() -> bool:
            space = json.loads(self.run("status", "--cluster", self.file, "--json"))["space"]
            seen.append(space["stored"])
            return bool(space["second_tier_waiting"] == 0 and seen[-4:] == 4 * seen[-1:])
        lib.wait_for(is_reduced, 1200, "the end of recompression", 5)
        return seen[-1]

    def mount(self, volume: str = "default", *options: str) -> str:
        """Returns a directory on a new mount. It is not the root, whose shard is the main reactor's."""
        path = f"{self.work}/mount-{len(self.mounts)}"
        os.mkdir(path)
        self.run("mount", f"127.0.0.1:{self.ports[1]}/{volume}", path, "--cluster", self.file, "--no-trash",
                 "-o", "dirty=256MiB", "--log-file", f"{path}.log", "--pid-file", f"{path}.pid", *options)
        self.mounts.append(path)
        os.makedirs(f"{path}/job", exist_ok=True)
        return f"{path}/job"

    def remount(self, *options: str) -> str:
        """Replaces the last mount by one that has nothing cached."""
        self.run("umount", self.mounts[-1])
        return self.mount("default", *options)

    def metrics(self, node: int) -> dict[str, float]:
        page = lib.metrics(f"127.0.0.1:{self.ports[node] + 1000}")
        return {name.removeprefix("claudefs_"): value for name, value in page.items()}

    def counts(self) -> Counts:
        """The running nodes' metrics, summed; and their Raft entries, and their reactors' wakeups and seconds.

        The last mount's metrics begin with "mount ".
        """
        out: Counts = defaultdict(float, seconds=time.monotonic())
        entries: Counts = defaultdict(float)
        for node, server in self.servers.items():
            for name, value in self.metrics(node).items():
                if name.startswith("raft_commit_index_total"):
                    entries[name] = max(entries[name], value)
                out[name] += value
            for thread in Path(f"/proc/{server.pid}/task").iterdir():
                with contextlib.suppress(OSError):  # a kernel worker has ended
                    is_main = thread.name == str(server.pid)
                    kind = "main" if is_main else "other"
                    out[f"{kind} seconds"] += int((thread / "schedstat").read_text().split()[0]) / 1e9
                    out[f"{kind} wakeups"] += int(re.findall(r"\nvoluntary_ctxt_switches:\s*(\d+)",
                                                             (thread / "status").read_text())[0])
        out["entries"] = sum(entries.values())
        out["loopback bytes"] = int(re.findall(r"\blo:\s*(\d+)", Path("/proc/net/dev").read_text())[0])
        for path in filter(os.path.ismount, self.mounts[-1:]):
            for name, value in lib.mount_metrics(f"{path}.log").items():
                out[f"mount {name.removeprefix('claudefs_')}"] = value
        return out

    @contextlib.contextmanager
    def meter(self) -> Iterator[Counts]:
        used: Counts = defaultdict(float)
        before = self.counts()
        yield used
        used.update(difference(self.counts(), before))

    def while_it_grows(self, name: str, quiet_seconds: int = 10) -> Counts:
        """The counts from the first growth of this one to its last."""
        first = last = self.counts()
        give_up = time.monotonic() + 300
        while last is first or time.monotonic() - last["seconds"] < quiet_seconds:
            lib.check(time.monotonic() < give_up, f"{name} has not come to rest")
            time.sleep(1)
            now = self.counts()
            if now[name] > last[name]:
                last = now
            elif last is first:
                first = last = now
        return difference(last, first)


def difference(after: Counts, before: Counts) -> Counts:
    return defaultdict(float, {name: value - before[name] for name, value in after.items()})
