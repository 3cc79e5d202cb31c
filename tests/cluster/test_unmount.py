"""An unmount succeeds only when all writes are durable, and a mount process outlasts an outage to commit them."""
import contextlib
import ctypes
import itertools
import os
import shutil
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from unittest import mock

from bad_cluster import one_line
from lib import (IS_ROOT, Failure, Playground, Skip, call, check, claudefs, kill_mount, living, must, noise, release,
                 wait_for)
from test_enrolment import Client

SCENARIO = {"area": "client", "limit": 400, "gate": ["killed_afterwards", "helper", "bind_mount", "timeout_zero",
                                                     "older_conflict", "forced_status"]}
CLONE_NEWNS = 0x20000
FILES = 10


def run(context):
    if not IS_ROOT:
        raise Skip("needs root, for umount(8)")
    pg = Playground(context.work, nodes=1).up()
    for step in (killed_afterwards, idle, helper, bind_mount, timeout_zero, previous_release, long_outage,
                 conflict, older_conflict, forced_status, revoked_and_killed, playground_down):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, pg, limit=150)
    return f"{len(context.steps.results)} steps"


class Job:
    """A mount of its own, with a directory whose lease lets it write without the server."""

    def __init__(self, pg, name, options=None, mount=None):
        self.pg, self.name, self.files = pg, name, {}
        self.mount = mount or pg.mount_again(name, options=options)
        self.directory = Path(self.mount, name)
        self.directory.mkdir()
        for number in range(20):
            (self.directory / f"warm-{number}").write_text("x")
        must(["sync", self.directory])

    def pid(self):
        return living(os.path.join(self.pg.directory, self.name + ".pid"))

    def write(self, size=300_000):
        for _ in range(FILES):
            name = str(len(self.files))
            self.files[name] = noise((self.name, name), size)
            (self.directory / name).write_bytes(self.files[name])

    def kill(self):
        if pid := self.pid():
            with contextlib.suppress(ProcessLookupError):
                kill_mount(pid)

    def verify(self):
        for name, content in self.files.items():
            path = Path(self.pg.mount, self.name, name)
            check(path.exists() and path.read_bytes() == content, f"{self.name}: file {name} is lost")


@contextlib.contextmanager
def outage(pg, jobs):
    """The jobs write after it has begun. If one lacks a lease for that, it gets it, and the outage begins again."""
    server = pg.node_pid(1)
    with ThreadPoolExecutor() as writers:
        for _ in range(5):
            for job in jobs:
                job.write(1000)
            os.kill(server, signal.SIGSTOP)
            try:
                writes = [writers.submit(job.write, 1000) for job in jobs]
                if not wait(writes, 3).not_done:
                    yield
                    return
            finally:
                os.kill(server, signal.SIGCONT)
            wait(writes)
    raise Failure("no mount writes without the server")


def private_mounts():
    check(ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0, "no mount namespace")
    must(["mount", "--make-rprivate", "/"])


def killed_afterwards(pg):
    """From another network namespace, the command cannot reach the socket of the mount process."""
    commands = {"umount8": ["umount"], "own": [claudefs(), "umount"], "netns": ["unshare", "-n", claudefs(), "umount"]}
    jobs = [Job(pg, name) for name in commands]
    for job in jobs:
        job.write()
        must([*commands[job.name], job.mount])
        job.kill()
    for job in jobs:
        job.verify()


def idle(pg):
    """With nothing to commit, umount(8) needs no server."""
    where, server = pg.mount_again("idle"), pg.node_pid(1)
    os.kill(server, signal.SIGSTOP)
    try:
        time.sleep(9)  # until the kernel's attributes of the mount point have expired
        must(["umount", where], 30)
    finally:
        os.kill(server, signal.SIGCONT)


def helper(pg):
    """systemd runs `umount DIRECTORY -c`, which runs the helper."""
    private_mounts()
    helpers = Path(pg.work, "helpers")
    helpers.mkdir()
    (helpers / "umount.fuse.claudefs").symlink_to(os.path.abspath(claudefs()))
    must(["mount", "--bind", helpers, os.path.realpath("/sbin")])
    job = Job(pg, "helper")
    with outage(pg, [job]):
        unmount = subprocess.Popen(["umount", job.mount, "-c"])
        one_line(call([claudefs(), "umount", "--timeout", "1", job.mount]), "still mounted", "--force", code=1)
        check(unmount.poll() is None, "umount(8) returned during the outage")
    check(unmount.wait(60) == 0 and not os.path.ismount(job.mount), "umount(8) failed after the outage")
    job.verify()


def bind_mount(pg):
    private_mounts()
    bound = Path(pg.work, "bound")
    bound.mkdir()
    for flags in ([], ["--lazy"]):
        must(["mount", "--bind", pg.mount, bound])
        must([claudefs(), "umount", *flags, bound])
        check(not os.path.ismount(bound), "the bind mount is still there")
        Path(pg.mount, "still-served").write_text("x")


def timeout_zero(pg):
    where = Path(pg.work, "at-once")
    where.mkdir()
    must([claudefs(), "mount", pg.address(1), where, "--cluster", pg.cluster_file, "--timeout", "0"])
    pg.umount(where)


def previous_release(pg):
    """Its mounts are synced too. It cannot take over a mount of this release."""
    previous = release("CLAUDEFS_PREVIOUS")
    with mock.patch.dict(os.environ, CLAUDEFS_BIN=release("CLAUDEFS_0_4_0")):  # its nodes serve both mounts
        pg = Playground(pg.work, "admitting", nodes=1, size="1GiB").up().admit_older_clients()
    where = pg.mount_again("mapped", options="uring=off")
    one_line(call([previous, "mount", "--replace", where]), "older release", code=1)
    Path(where, "private").touch(0o600)
    Path(where, "private").unlink()
    with mock.patch.dict(os.environ, CLAUDEFS_BIN=previous):
        job = Job(pg, "previous", "uring=off")
    job.write()
    pg.umount(job.mount)
    job.kill()
    job.verify()
    pg.destroy()


def lose_write(pg, pid, mine, theirs):
    """The mount of `pid` writes `mine`, and stands still while another one writes that file as `theirs`."""
    file = open(mine, "wb", buffering=0)
    os.fsync(file.fileno())
    file.write(b"mine")
    os.kill(pid, signal.SIGSTOP)
    try:
        theirs.write_text("theirs")
    finally:
        os.kill(pid, signal.SIGCONT)
    wait_for(lambda: list(Path(pg.mount).glob("lost+found-*/changes.txt")), 60, "the replay")
    with contextlib.suppress(OSError):
        file.close()


def older_conflict(pg):
    """A mount of an earlier release reports a conflict to `mount --replace`, and then to nobody."""
    releases = {name: release(name) for name in ("CLAUDEFS_LATEST", "CLAUDEFS_0_4_0")}
    pg = Playground(pg.work, "older", nodes=1, size="1GiB").up().admit_older_clients()
    for (variable, older), (flags, code) in itertools.product(releases.items(), [([], 1), (["--detailed-status"], 3)]):
        name = f"{variable}-{code}"
        with mock.patch.dict(os.environ, CLAUDEFS_BIN=older):
            job = Job(pg, name, "uring=off")
        lose_write(pg, job.pid(), job.directory / "contested", Path(pg.mount, name, "contested"))
        refused = call([claudefs(), "mount", "--replace", job.mount, *flags])
        one_line(refused, "may be lost", "changes conflicted", code=code)
        must([claudefs(), "mount", "--replace", job.mount])
        pg.umount(job.mount)
        for recovery in Path(pg.mount).glob("lost+found-*"):
            shutil.rmtree(recovery)
    pg.destroy()


def forced_status(pg):
    """With --detailed-status, 0 always means that the writes are durable."""
    job = Job(pg, "status")
    done = call([claudefs(), "umount", "--detailed-status", "--lazy", job.mount])
    check(done.code == 2 and "--lazy" in done.err and os.path.ismount(job.mount), f"--lazy is accepted: {done.err}")
    done = call([claudefs(), "umount", "--detailed-status", "--force", job.mount])
    check(done.code == 3 and not os.path.ismount(job.mount), f"--force exits with {done.code}: {done.err}")


def revoked_and_killed(pg):
    """The successor of a revoked mount reports the revocation, and not an outage that could end."""
    client = Client(pg, "revoked", "--root")
    job = Job(pg, "revoked", mount=client.mount("default", "--pid-file", f"{pg.directory}/revoked.pid"))
    with outage(pg, [job]):
        os.kill(job.pid(), signal.SIGSTOP)
    must([claudefs(), "client", "revoke", "revoked", "--cluster", pg.cluster_file])
    os.kill(job.pid(), signal.SIGKILL)
    one_line(call([claudefs(), "umount", "--detailed-status", "--timeout", "90", job.mount], 120), "revoked", code=4)
    must([claudefs(), "umount", "--force", job.mount])
    wait_for(lambda: not job.pid(), 60, "the exit of the successor")


def conflict(pg):
    """Neither a handover nor an unmount that timed out hides a conflict."""
    job = Job(pg, "conflict", "uring=off")
    with open(job.directory / "contested", "wb", buffering=0) as file:
        os.fsync(file.fileno())
        file.write(b"mine")
        os.kill(job.pid(), signal.SIGSTOP)
        try:
            Path(pg.mount, job.name, "contested").write_text("theirs")
        finally:
            os.kill(job.pid(), signal.SIGCONT)
        wait_for(lambda: list(Path(pg.mount).glob("lost+found-*/changes.txt")), 60, "the replay")
        for _ in range(2):
            must([claudefs(), "mount", "--replace", job.mount])
        # The children above have closed their copies of the descriptor.
        with contextlib.suppress(OSError):
            os.fsync(file.fileno())
            raise Failure("fsync does not report the conflict")
    job.directory = Path(job.mount, "after-conflict")
    job.directory.mkdir()
    with outage(pg, [job]):
        one_line(call([claudefs(), "umount", "--timeout", "1", job.mount]), "still mounted", code=1)
    time.sleep(2)  # the abandoned request gets the error
    one_line(call([claudefs(), "umount", "--detailed-status", job.mount]), "changes conflicted", code=3)
    for recovery in Path(pg.mount).glob("lost+found-*"):  # the cluster is degraded while they exist
        shutil.rmtree(recovery)


def playground_down(pg):
    job = Job(pg, "down", mount=pg.mount)
    with outage(pg, [job]):
        one_line(call([claudefs(), "playground", "down", "--dir", pg.directory], 100), "nothing was stopped", code=1)
    pg.down()
    pg.up()
    job.verify()
    pg.kill(1)
    pg.down()  # nothing is pending, so it needs no server


def long_outage(pg):
    """Longer than any timeout of a client. Only --force gives up."""
    terminated, lazy, forced = jobs = [Job(pg, name) for name in ("terminated", "lazy", "forced")]
    with outage(pg, jobs):
        os.kill(terminated.pid(), signal.SIGTERM)
        must([claudefs(), "umount", "--lazy", lazy.mount])
        must([claudefs(), "umount", "--force", forced.mount])
        time.sleep(70)
        check(terminated.pid() and lazy.pid(), "a mount process exited with uncommitted writes")
        check(not forced.pid(), "the process stays after --force")
        check("not durable yet" in Path(pg.directory, "lazy.log").read_text(), "the log does not say why it stays")
    wait_for(lambda: not terminated.pid() and not lazy.pid(), 60, "the exit of the mount processes")
    terminated.verify()
    lazy.verify()
