"""What the processes of a playground use, as the kernel and the metrics pages count it."""
import contextlib
import os
import re
import time
from collections import Counter

from on_playground import lib

SERVERS = ["server 1", "server 2", "server 3"]
Counts = Counter[str]


def text_of(path: str) -> str:
    with open(path) as f:
        return f.read()


def counts_of(pid: int) -> Counts:
    """What a process has used since its start. A thread that ended meanwhile takes its switches along."""
    fields = text_of(f"/proc/{pid}/stat").rsplit(")", 1)[1].split()
    tick = 1e6 / os.sysconf("SC_CLK_TCK")
    out = Counter(user_us=round(int(fields[11]) * tick), system_us=round(int(fields[12]) * tick))
    for thread in os.listdir(f"/proc/{pid}/task"):
        with contextlib.suppress(OSError):
            status = text_of(f"/proc/{pid}/task/{thread}/status")
            out["switches"] += sum(map(int, re.findall(r"ctxt_switches:\s*(\d+)", status)))
    moved = dict(line.split(": ") for line in text_of(f"/proc/{pid}/io").splitlines())
    out.update(read_bytes=int(moved["read_bytes"]), written_bytes=int(moved["write_bytes"]))
    return out


def counts_of_machine(directory: str) -> Counts:
    """TCP packets that carry data, and flushes of the disk below the directory where it is one."""
    names, values = [line.split() for line in text_of("/proc/net/netstat").splitlines() if line.startswith("TcpExt:")]
    out = Counter(packets=int(values[names.index("TCPOrigDataSent")]))
    out["wire_bytes"] = int(text_of("/sys/class/net/lo/statistics/tx_bytes"))
    device = os.stat(directory).st_dev
    disk = os.path.realpath(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}")
    if os.path.exists(disk + "/partition"):
        disk = os.path.dirname(disk)
    if os.path.exists(disk + "/stat"):
        out["flushes"] = int(text_of(disk + "/stat").split()[15])
    return out


def counts_of_cluster(pg: lib.Playground) -> Counts:
    client = pg.client_metrics()
    return Counter(requests=client["claudefs_fuse_requests_total"], calls=client["claudefs_rpc_calls_total"],
                   entries=pg.raft_entries())


class Meter:
    """What everybody used while it was open."""

    def __init__(self, pg: lib.Playground):
        self.pg = pg
        self.pids = {"client": pg.client_pid(), **{who: pg.node_pid(n) for n, who in enumerate(SERVERS, 1)}}

    def busy_us(self) -> float:
        return sum(counts["user_us"] + counts["system_us"] for counts in map(counts_of, self.pids.values()))

    def wait_for_rest(self) -> None:
        """What was begun in the background ends, at best: less than a tenth of a core is taken."""
        for _ in range(40):
            before = self.busy_us()
            time.sleep(0.4)
            if self.busy_us() - before <= 40_000:
                return

    def look(self) -> dict[str, Counts]:
        processes = {who: counts_of(pid) for who, pid in {**self.pids, "program": os.getpid()}.items()}
        return {**processes, "machine": counts_of_machine(self.pg.directory)}

    def __enter__(self) -> "Meter":
        cluster = counts_of_cluster(self.pg)
        self.before = {**self.look(), "cluster": cluster}
        return self

    def __exit__(self, *_: object) -> None:
        after = self.look()
        after["cluster"] = counts_of_cluster(self.pg)
        self.used = {who: {what: value - self.before[who][what] for what, value in counts.items()}
                     for who, counts in after.items()}
