"""Eight faults are caused on purpose: `claudefs why`, a Prometheus alert and the web UI each name the cause."""
import contextlib
import os
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from gateway import Gateway, browse, need_browser, repeating
from lib import HERE, IS_ROOT, Playground, Skip, check, free_ports, must, noise, note, wait_for
from stores import Store
from test_prometheus import Prometheus
from test_several_disks import Node

SCENARIO = {"area": "admin", "limit": 1500, "gate": False}
Fault = Iterator[tuple[str, str]]  # causes it; yields its kind and the words that name it; ends it


class SlowLink:
    """Forwards TCP connections, and delays what goes to the server."""

    def __init__(self, port: int, server_port: int) -> None:
        self.delay, self.server_port = 0.0, server_port
        self.listener = socket.create_server(("127.0.0.1", port))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            client, _ = self.listener.accept()
            try:
                server = socket.create_connection(("127.0.0.1", self.server_port))
            except OSError:
                client.close()
                continue
            for arguments in ((client, server, True), (server, client, False)):
                threading.Thread(target=self.forward, args=arguments, daemon=True).start()

    def forward(self, source: socket.socket, target: socket.socket, delayed: bool) -> None:
        with contextlib.suppress(OSError), source:
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 20):
                time.sleep(self.delay * delayed)
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


class Lab:
    """A playground whose node 1 has three disks, one on a loop device, and sits behind a link that can be slowed."""

    def __init__(self, work: str) -> None:
        self.work = work
        self.pg = Playground(work, size="1GiB").up()
        self.web = Gateway(self.pg).sign_in()
        self.pg.wait_level()
        self.pg.kill(1)
        self.node = Node(self.pg)
        self.loop_disk = Path(self.node.disks[1])
        self.loop_disk.mkdir()
        image = Path(work, "disk.img")
        must(["truncate", "-s", "1200M", image])
        must(["mkfs.ext4", "-q", "-m0", image])
        must(["mount", "-o", "loop", image, self.loop_disk])
        Path(self.loop_disk, "lost+found").rmdir()
        (port,) = free_ports(1)
        with open(self.node.file, "a") as file:
            file.write(f'listen = "127.0.0.1:{port}"\n')
        self.link = SlowLink(int(self.pg.address(1).split(":")[1]), port)
        self.node.start()
        self.pg.wait_whole(120)
        self.prometheus = Prometheus(work, [self.web.metrics_address])

    def expect(self, kind: str, words: str) -> None:
        wait_for(lambda: words in self.web.command("why").out, 240, f"'{words}' in `claudefs why`", 1)
        self.prometheus.wait_for_data(f'ALERTS{{alertname="ClaudeFSProblem",kind="{kind}"}}')
        browse(self.web, "diagnosis", problem=words, kind=kind)


@contextlib.contextmanager
def throttled(pid: int, disk: Path, name: str) -> Iterator[None]:
    """Limits a process to two writes a second on the device."""
    device = "{}:{}".format(os.major(disk.stat().st_dev), os.minor(disk.stat().st_dev))
    root, file, limit = Path("/sys/fs/cgroup/blkio"), "blkio.throttle.write_iops_device", "2"
    if not root.exists():
        root, file, limit = root.parent, "io.max", "wiops=2"
    group = root / name
    group.mkdir()
    try:
        Path(group, file).write_text(f"{device} {limit}")
        Path(group, "cgroup.procs").write_text(str(pid))
        yield
    finally:
        Path(root, "cgroup.procs").write_text(str(pid))
        group.rmdir()


def large_writes(lab: Lab) -> contextlib.AbstractContextManager[None]:
    return repeating(lambda turn: Path(lab.pg.mount, f"large-{turn % 4}").write_bytes(noise(time.time(), 4 << 20)), 0.5)


def contention(lab: Lab) -> Fault:
    with lab.pg.fresh_mount(node=2) as other:
        mounts = (lab.pg.mount, other)
        Path(other, "jobs/output").mkdir(parents=True)

        def change_and_list(turn: int) -> None:
            """Changes alone would share the directory's lease."""
            path = Path(mounts[turn % 2], "jobs/output/file")
            path.touch()
            path.unlink()
            os.listdir(f"{mounts[1 - turn % 2]}/jobs/output")

        with repeating(change_and_list, 0.001):
            yield "contention", "Clients compete for the directory /jobs/output in the volume default"


def slow_link(lab: Lab) -> Fault:
    lab.link.delay = 0.1
    yield "slow_node", "Node 1 responds slowly"
    lab.link.delay = 0


def slow_disk(lab: Lab) -> Fault:
    with large_writes(lab), throttled(lab.node.process.pid, lab.loop_disk, os.path.basename(lab.work)):
        yield "slow_disk", f"write on {lab.loop_disk}"


def slow_store(lab: Lab) -> Fault:
    store = Store(lab.work).start()
    (store.port,) = free_ports(1)
    relay = subprocess.Popen([sys.executable, f"{HERE}/relay.py", str(store.port), str(store.own_port), "1.5", "0"],
                             stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    relay.stdout.readline()
    lab.web.api("PUT", "/tier", endpoint=store.options()[1], bucket="cold", access_key=store.key,
                secret_key=store.secret)
    yield "slow_store", "The object store is slow"
    lab.web.api("DELETE", "/tier")
    relay.communicate(timeout=20)
    store.stop()


def full_disk(lab: Lab) -> Fault:
    filler = Path(lab.loop_disk, "filler")
    must(["fallocate", "-l", str(shutil.disk_usage(lab.loop_disk).free - (80 << 20)), filler])
    yield "disk_full", "A disk of node 1 is nearly full"
    filler.unlink()


def failed_disk(lab: Lab) -> Fault:
    with large_writes(lab):
        shutil.rmtree(lab.node.disks[2], ignore_errors=True)
        yield "disk_failed", "A disk of node 1 has failed"


def dead_node(lab: Lab) -> Fault:
    lab.pg.umount(lab.pg.mount)
    lab.pg.kill(3)
    yield "node_down", "Node 3 is down"


def lost_quorum(lab: Lab) -> Fault:
    lab.pg.kill(2)
    yield "no_quorum", "Metadata operations are blocked"


def run(context: Any) -> str:
    need_browser()
    if not IS_ROOT or not os.path.exists("/dev/loop-control"):
        raise Skip("needs root and loop devices")
    lab = Lab(context.work)
    wait_for(lambda: lab.web.command("why").code == 0, 120, "no problem before the first fault", 1)
    named: list[str] = []
    for fault in (contention, slow_link, slow_disk, slow_store, full_disk, failed_disk, dead_node, lost_quorum):
        before = lab.web.command("why").out
        with contextlib.contextmanager(fault)(lab) as (kind, words):
            check(words not in before, f"{kind} was named before it was caused:\n{before}")
            lab.expect(kind, words)
        note(f"{kind} is named")
        named.append(kind)
    lab.prometheus.process.kill()
    lab.node.kill()
    must(["umount", lab.loop_disk])
    lab.pg.destroy()
    return ", ".join(named)
