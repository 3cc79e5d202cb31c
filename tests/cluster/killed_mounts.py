"""Mounts whose processes are killed one at a time, for `survival` and bench/restart."""
import collections
import contextlib
import os
import random
import re
import signal
import subprocess
import time
from pathlib import Path

from lib import Playground, check, children_of, claudefs, living, processes_of, state_of, supervisors_of, wait_for

PATIENCE = 90  # seconds
CAN_RESEND = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) >= (6, 9)


def has_ended(pid: int) -> bool:
    return state_of(pid) in ("Z", "X", "gone")


class Mount:
    def __init__(self, pg: Playground, name: str, options: str = "uring=off") -> None:
        self.pg = pg
        self.path = Path(pg.mount_again(name, options=options))
        self.log, self.pid_file = (Path(pg.directory, f"{name}.{end}") for end in ("log", "pid"))

    def pid(self) -> int:
        return int(wait_for(lambda: living(self.pid_file), PATIENCE, "a living process in the pid file", 0.002))

    def supervisor(self, other_than: int = 0) -> int:
        def find() -> list[int]:
            return [each for each in supervisors_of(self.pid()) if each != other_than]

        return int(wait_for(find, PATIENCE, "a supervisor", 0.002)[0])

    def kill(self, number: int = signal.SIGKILL) -> int:
        """Returns the successor, which may still be recovering."""
        self.supervisor()
        old = self.pid()
        os.kill(old, number)
        return self.successor_of(old)

    def successor_of(self, old: int) -> int:
        return int(wait_for(lambda: (new := living(self.pid_file)) != old and new, PATIENCE, "a successor", 0.002))

    def ask(self) -> None:
        """Returns when the mount has answered a request. The kernel does not cache this one."""
        os.statvfs(self.path)

    def restart(self, number: int = signal.SIGKILL) -> None:
        self.kill(number)
        self.ask()

    def kill_supervisor(self) -> None:
        old = self.supervisor()
        os.kill(old, signal.SIGKILL)
        self.supervisor(other_than=old)

    def restart_twice(self, delay: float) -> None:
        """Kills the successor too, `delay` seconds after it has appeared."""
        supervisor, old = self.supervisor(), self.pid()
        os.kill(old, signal.SIGKILL)

        def starting() -> list[int]:
            return [each for each in (*children_of(supervisor), living(self.pid_file)) if each not in (None, old)]

        new = wait_for(starting, PATIENCE, "the start of a successor", 0.001)[0]
        time.sleep(delay)
        os.kill(new, signal.SIGKILL)
        wait_for(lambda: living(self.pid_file) not in (None, old, new), PATIENCE, "the second successor", 0.002)
        self.ask()

    def processes(self) -> dict[int, str]:
        """Each living process of this mount, with its role."""
        found, names = {}, ("claudefs", "fuse-watchdog", Path(claudefs()).name[:15])
        for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
            with contextlib.suppress(OSError):
                if Path(f"/proc/{pid}/comm").read_text().strip() not in names:
                    continue
                words = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
                if words[0] == "fuse-watchdog":
                    if f"MOUNT_POINT={self.path}" in Path(f"/proc/{pid}/environ").read_text().split("\0"):
                        found[pid] = "supervisor"
                elif str(self.path) in words and words[1] == "mount":
                    found[pid] = "command" if "--replace" in words else "server"
        return found

    def await_calm(self) -> None:
        """Returns when one process serves the mount, with one supervisor."""
        def is_calm() -> bool:
            self.ask()
            pid = self.pid()
            return self.processes() == {pid: "server", **dict.fromkeys(supervisors_of(pid) or [0], "supervisor")}

        wait_for(is_calm, PATIENCE, "one process and its supervisor", 0.02)

    def await_end(self, *processes: int) -> None:
        wait_for(lambda: all(map(has_ended, processes)) and not processes_of(str(self.path)), PATIENCE,
                 "the end of the mount's processes", 0.02)

    def unmount(self) -> None:
        processes = [self.pid(), *supervisors_of(self.pid())]
        self.pg.umount(str(self.path))
        self.await_end(*processes)
        check(not self.path.is_mount(), "umount leaves the mount")


class Killer:
    """Each call waits a random time, and makes the next kind of kill. Fault signals are far apart, because a request
    that is in flight during several of them gets an error."""

    KINDS = ("kill", "twice", "supervisor", "kill", "SIGSEGV", *["kill"] * 6, "twice", *["kill"] * 6, "SIGABRT", "kill")

    def __init__(self, mounts: list[Mount], seed: int) -> None:
        self.mounts, self.random = mounts, random.Random(seed)
        self.counts: collections.Counter[str] = collections.Counter()
        self.last_rest = time.monotonic()

    def __call__(self) -> None:
        # A successor returns no directory's lease in its first second, and a session that never does is fenced.
        if time.monotonic() - self.last_rest > 6:
            time.sleep(2)
            self.last_rest = time.monotonic()
        time.sleep(self.random.uniform(0.02, 0.8))
        mount, kind = self.random.choice(self.mounts), self.KINDS[self.counts.total() % len(self.KINDS)]
        if kind == "supervisor":
            mount.kill_supervisor()
        elif kind == "twice":
            mount.restart_twice(self.random.uniform(0, 0.3) * self.random.random())
        else:
            mount.restart(getattr(signal, kind, signal.SIGKILL))
        self.counts[kind] += 1

    def __str__(self) -> str:
        return f"{self.counts.total()} kills ({', '.join(f'{kind}: {n}' for kind, n in self.counts.items())})"


class UpgradeKiller(Killer):
    """Each call runs `mount --replace`, and kills any one process of the mount at a random moment of it."""

    def __init__(self, mounts: list[Mount], seed: int) -> None:
        super().__init__(mounts, seed)
        self.seconds, self.upgrades = 0.5, 0

    def __call__(self) -> None:
        time.sleep(self.random.uniform(1, 1.5))  # as Killer rests
        mount = self.random.choice(self.mounts)
        old, began = mount.pid(), time.monotonic()
        command = subprocess.Popen([claudefs(), "mount", "--replace", mount.path], stderr=subprocess.DEVNULL)
        with contextlib.suppress(subprocess.TimeoutExpired):
            if command.wait(self.random.uniform(0, 1.2 * self.seconds)) == 0:
                self.seconds = time.monotonic() - began
        victim, role = self.random.choice(sorted(mount.processes().items()))
        with contextlib.suppress(ProcessLookupError):
            os.kill(victim, signal.SIGKILL)
            self.counts["new process" if role == "server" and victim != old else role] += 1
        if command.wait(PATIENCE) == 0:
            self.seconds, self.upgrades = time.monotonic() - began, self.upgrades + 1
        mount.await_calm()

    def __str__(self) -> str:
        return f"{super().__str__()}, {self.upgrades} completed upgrades"
