"""The kernel's caches on two mounts: a contested rename has one winner, pages stay while content is unchanged, and a
remote chmod applies at once."""
import os
import random
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib import IS_ROOT, Playground, Skip, check, must, noise, wait_for
from sandbox import own_cgroups

SCENARIO = {"area": "client", "limit": 200, "gate": True}
FOLLOW = """
import os
fd = os.open("growing", os.O_RDONLY)
print(flush=True)
while True:
    os.pread(fd, 4096, 0)
"""
FAULT_THEN_WRITE = """
import mmap, os, signal, sys, time
fd = os.open("stalled", os.O_RDWR)
mapping = mmap.mmap(fd, 4096)
mapping.madvise(mmap.MADV_RANDOM)  # makes the read synchronous
os.pwrite(fd, b".", 0)  # only the first write asks for capabilities before it locks its page
print(flush=True)
sys.stdin.readline()
if (reader := os.fork()) == 0:
    os._exit(mapping[0])
time.sleep(0.3)
os.kill(reader, signal.SIGKILL)
os.waitpid(reader, 0)
print(flush=True)
os.pwrite(fd, b"hello", 10)
print(os.pread(fd, 16, 0).decode())
"""
TRY_TO_OPEN = """
import os, sys
os.setgroups([]), os.setgid(65534), os.setuid(65534)
for line in sys.stdin:
    try:
        os.close(os.open("growing", os.O_RDONLY))
        print("opened", flush=True)
    except PermissionError:
        print("denied", flush=True)
"""


def run(context):
    pg = Playground(context.work, nodes=1).up()
    mounts = [Path(pg.mount), Path(pg.mount_again("second"))]
    context.steps.run("one_winner", one_winner, mounts, context.pick(40, 300, 1000), limit=150)
    context.steps.run("published", published, *mounts)
    context.steps.run("pages", pages, *mounts)
    context.steps.run("permissions", permissions, *mounts, context.pick(200, 500, 2000))
    context.steps.run("closed_meanwhile", closed_meanwhile, *mounts, context.pick(100, 300, 1000))
    context.steps.run("killed_reader", killed_reader, *mounts, int(Path(pg.directory, "second.pid").read_text()))
    context.steps.run("without_threads", without_threads, pg)
    return f"{len(context.steps.results)} steps"


def claim(mount, source, target):
    time.sleep(random.uniform(0, 0.004))
    try:
        os.rename(mount / source, mount / target)
    except FileNotFoundError:
        return 0
    return 1


def one_winner(mounts, rounds):
    first = mounts[0]
    for name in ("queue", "claimed"):
        (first / name).mkdir()
    (first / "queue/token-0").touch()
    with ThreadPoolExecutor(4) as workers:
        for n in range(rounds):
            for name in (f"file-{n}", f"next-{n}", f"linked-{n}"):
                (first / "queue" / name).touch()
            os.link(first / f"queue/linked-{n}", first / f"queue/link-{n}")
            (first / f"queue/directory-{n}").mkdir()
            for source, target in ((f"file-{n}", f"claimed/{n}"), (f"next-{n}", "queue/latest"),
                                   (f"linked-{n}", f"claimed/linked-{n}"), (f"directory-{n}", f"queue/done-{n}"),
                                   (f"token-{n % 2}", f"queue/token-{1 - n % 2}")):
                claims = [workers.submit(claim, mount, "queue/" + source, target) for mount in mounts * 2]
                winners = sum(each.result() for each in claims)
                check(winners == 1, f"{winners} renames of {source} succeeded")


def published(producer, consumer):
    """A name that was cached in a private directory does not stay cached in a shared one."""
    (producer / "private").mkdir()
    (consumer / "shared").mkdir()
    for n in range(30):
        (producer / "private/result").write_text("x")
        result = producer / "private/result"
        if n % 2:  # the second rename may overtake the first one's invalidation
            result = result.rename(producer / "shared/staged")
        result.rename(producer / f"shared/{n}")
        (consumer / f"shared/{n}").rename(consumer / f"shared/consumed-{n}")
        check(not (producer / f"shared/{n}").exists(), "the producer still sees a consumed file")


def pages(reader, writer):
    size = 1 << 20
    (writer / "model").write_bytes(noise("old", size))

    def stays_cached():
        check((reader / "model").read_bytes() == noise("old", size), "wrong content")
        must(["chmod", "640", writer / "model"])
        os.link(writer / "model", writer / "link")
        os.unlink(writer / "link")
        return int(must(["fincore", "--bytes", "--noheadings", "--output=RES", reader / "model"]).out) == size

    wait_for(stays_cached, 20, "pages that survive a chmod and a link")  # the kernel may evict them at any time
    before = (writer / "model").stat()
    with open(writer / "model", "r+b") as file:
        file.write(noise("new", size))
    os.utime(writer / "model", ns=(before.st_atime_ns, before.st_mtime_ns))
    check((reader / "model").read_bytes() == noise("new", size), "stale pages after a write that kept size and mtime")


def start(script, directory):
    return subprocess.Popen([sys.executable, "-c", script], cwd=directory, text=True, stdin=subprocess.PIPE,
                            stdout=subprocess.PIPE)


def permissions(here, there, rounds):
    """Notifications for the readers of a growing file make Linux ignore the replies that carry its new mode."""
    def stranger_opens():
        print(file=stranger.stdin, flush=True)
        return {"opened\n": True, "denied\n": False}[stranger.stdout.readline()]

    with open(there / "growing", "ab", buffering=0) as file:
        programs = stranger, *readers = [start(script, here) for script in (TRY_TO_OPEN, FOLLOW, FOLLOW)]
        try:
            for reader in readers:
                reader.stdout.readline()
            for n in range(rounds):
                os.fchmod(file.fileno(), 0o644)
                wait_for(stranger_opens, 10, "an open after chmod 644", 0.01)
                file.write(b"secret")
                os.fchmod(file.fileno(), 0o600)
                check(not stranger_opens(), f"another user has opened the file after chmod 600, in round {n}")
        finally:
            for program in programs:
                program.kill()
                program.communicate()


def closed_meanwhile(here, there, rounds):
    """The last descriptor is closed during another user's permission check."""
    (there / "closing").mkdir()
    with open(there / "closing/growing", "wb") as file, start(TRY_TO_OPEN, here / "closing") as stranger:
        (here / "closing/growing").stat()
        time.sleep(5.5)  # until the name is cached, since a lookup would bring the new mode
        for n in range(rounds):
            os.fchmod(file.fileno(), 0o644)
            with open(here / "closing/growing", "rb"):
                (here / "closing/growing").stat()
                os.fchmod(file.fileno(), 0o600)
                print(file=stranger.stdin, flush=True)
                time.sleep(random.uniform(0, 0.002))
            check(stranger.stdout.readline() == "denied\n", f"another user has opened the file, in round {n}")


def without_threads(pg):
    """A notification needs a thread. At a limit on threads, a read waits for it instead of using the old size."""
    parent = next((group for group in own_cgroups() if "pids" in group.parts), None)
    if not IS_ROOT or parent is None:
        raise Skip("this kernel has no pids cgroup of version 1" if IS_ROOT else "needs root")
    mount, group = pg.mount_again("limited"), parent / os.path.basename(pg.work)
    pid = Path(pg.directory, "limited.pid").read_text()
    with open(f"{pg.mount}/appended", "ab", buffering=0) as remote, ThreadPoolExecutor() as pool:
        remote.write(b"old")
        os.utime(remote.fileno(), (0, 0))  # so that the reader uses the page cache
        with open(f"{mount}/appended", "rb") as local:
            os.pread(local.fileno(), 100, 0)
            group.mkdir()
            try:
                (group / "cgroup.procs").write_text(pid)
                (group / "pids.max").write_text("1")
                remote.write(b"new")
                read = pool.submit(os.pread, local.fileno(), 100, 0)
                time.sleep(1)
            finally:
                (parent / "cgroup.procs").write_text(pid)
                group.rmdir()
            check(read.result(60) == b"oldnew", "a read has missed another mount's append")


def killed_reader(here, there, daemon):
    """The read of a killed program goes on, and must not make a write wait for the page that the write has locked."""
    with open(there / "stalled", "wb", buffering=0) as file:
        file.write(b"." * 4096)
        program = start(FAULT_THEN_WRITE, here)
        program.stdout.readline()
        os.pwrite(file.fileno(), b"remote", 0)
        os.kill(daemon, signal.SIGSTOP)
        try:
            print(file=program.stdin, flush=True)
            program.stdout.readline()
            time.sleep(0.3)
        finally:
            os.kill(daemon, signal.SIGCONT)
        try:
            content = program.communicate(timeout=20)[0]
        finally:
            program.kill()
        check(content == "remote....hello.\n", f"the file has {content!r}")
