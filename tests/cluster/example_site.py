"""The site that the manual speaks of, in namespaces: its nodes, /etc/claudefs, users, and further machines."""
import contextlib
import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from lib import (Done, call, check, claudefs, clean_environment, enter_own_mounts, enter_own_network,
                 is_at_newest_level, must, tail, wait_for)

HOSTS = {f"host{number}": f"10.1.0.{number}" for number in (1, 2, 3)}
HOST1 = HOSTS["host1"]
USERS = {"alice": 61001, "bob": 61002}


def claudefs_mounts(pid: int) -> list[str]:
    table = [line.split() for line in Path(f"/proc/{pid}/mounts").read_text().splitlines()]
    return [fields[1] for fields in reversed(table) if fields[2] == "fuse.claudefs"]


def overlay(path: str) -> None:
    upper = "/run/" + Path(path).name
    for directory in (upper, upper + ".work"):
        os.mkdir(directory)
    must(["mount", "-t", "overlay", "-o", f"lowerdir={path},upperdir={upper},workdir={upper}.work", "own", path])


def connect(one: list[str], its_address: str, other: list[str], other_address: str, link: str) -> None:
    """Lays a cable between two machines, each given by the words that run a command on it."""
    must([*one, "ip", "link", "add", link, "type", "veth", "peer", "name", link, "netns", other[other.index("-t") + 1]])
    for side, own, peer in ((one, its_address, other_address), (other, other_address, its_address)):
        must([*side, "sh", "-ec", f"ip address add {own} peer {peer} dev {link}; "
                                  f"ip link set {link} up; ip link set lo up"])


class Site:
    """Moves this process to host1. Nothing outside `work` changes for the rest of the machine."""

    def __init__(self, work: str, nodes: int = 1):
        self.work = Path(work)
        enter_own_network()
        outside = os.readlink("/proc/self/ns/mnt")
        enter_own_mounts()
        check(os.readlink("/proc/self/ns/mnt") != outside, "there is no mount namespace")
        self.environment = clean_environment(work)
        self.environment["PATH"] = f"{self.install_program()}:{os.environ['PATH']}"
        self.own_directories()
        for address in list(HOSTS.values())[:max(nodes, 1)]:
            must(["ip", "address", "add", address, "dev", "lo"])
        self.nodes: list[subprocess.Popen[bytes]] = []
        if nodes:
            self.create_cluster(nodes)
            self.start_nodes(nodes)

    def install_program(self) -> Path:
        """With `work` in their command lines, its processes are found and ended after a failure."""
        directory = self.work / "bin"
        directory.mkdir()
        (directory / "claudefs").write_text(f'#!/bin/bash\nexec -a "$0" "{os.path.abspath(claudefs())}" "$@"\n')
        (directory / "claudefs").chmod(0o755)
        return directory

    def own_directories(self) -> None:
        for path in ("/mnt", "/srv", "/run"):
            must(["mount", "-t", "tmpfs", "-o", "mode=755", "own", path])
        overlay("/etc")
        must(["mount", "--mkdir", "-t", "tmpfs", "-o", "mode=755", "own", "/etc/claudefs"])
        Path("/etc/hosts").write_text("127.0.0.1 localhost\n" + "".join(f"{HOSTS[name]} {name}\n" for name in HOSTS))
        for file, rest in (("/etc/passwd", "{id}:{id}::/mnt/home/{name}:/bin/sh"), ("/etc/group", "{id}:")):
            kept = [line for line in Path(file).read_text().splitlines() if line.split(":")[0] not in USERS]
            added = [f"{name}:x:{rest.format(id=number, name=name)}" for name, number in USERS.items()]
            Path(file).write_text("\n".join(kept + added) + "\n")

    def create_cluster(self, nodes: int) -> None:
        members = [f"--node={number}=host{number}:7700" for number in range(1, nodes + 1)]
        self.command("cluster", "init", *members, "--shards", 4, "--out", "/etc/claudefs/cluster.toml")

    def start_nodes(self, nodes: int) -> None:
        self.nodes = [subprocess.Popen(["claudefs", "server", "--node", str(n), "--data", self.work / f"data{n}",
                                        "--size", "2GiB", "--log-file", self.work / f"host{n}.log"],
                                       env=self.environment) for n in range(1, nodes + 1)]
        wait_for(lambda: is_at_newest_level(self.command("status").out), 90, "the newest level", 0.5)
        self.command("status", "--wait", "healthy")

    def command(self, *words: Any, on: list[str] | None = None, code: int = 0) -> Done:
        done = call([*(on or []), "claudefs", *words], 120, env=self.environment)
        check(done.code == code, f"claudefs {words}: exit {done.code}\n{tail(done.out)}{tail(done.err)}")
        return done

    def json(self, *words: Any) -> Any:
        return json.loads(self.command(*words, "--json").out)

    def unmount_all(self, pid: int, on: list[str]) -> None:
        for where in claudefs_mounts(pid):
            self.command("umount", where, on=on)

    @contextlib.contextmanager
    def boot(self, name: str, address: str, image: str = "") -> Iterator[list[str]]:
        """A diskless machine, with the /etc/claudefs of `image`. Gives the words that run a command on it."""
        start = f"""set -e; hostname {name}; umount -il /mnt
                    for path in /mnt /run /etc/claudefs; do mount -t tmpfs -o mode=755 own $path; done
                    [ -z "$1" ] || cp -a "$1"/etc/claudefs/. /etc/claudefs
                    echo up; read -r end || true"""
        with subprocess.Popen(["unshare", "-mnu", "bash", "-c", start, self.work, image], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as machine:
            check(machine.stdout and machine.stdout.readline() == b"up\n", f"{name} does not boot")
            on, link = ["nsenter", "-t", str(machine.pid), "-m", "-n", "-u"], f"to{machine.pid}"
            connect([], HOST1, on, address, link)
            try:
                yield on
            finally:
                self.unmount_all(machine.pid, on)
                must(["ip", "link", "delete", link])

    def close(self) -> None:
        try:
            self.unmount_all(os.getpid(), [])
        finally:
            for node in self.nodes:
                node.terminate()
            for node in self.nodes:
                node.wait(60)
