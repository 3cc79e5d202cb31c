"""Any one process of a mount is killed, and its programs notice only a pause.

`run --seed` chooses operations and delays, and SURVIVAL_KILLS the kills of each step under load. Timing is not
repeatable.
"""
import contextlib
import errno
import fcntl
import functools
import itertools
import mmap
import multiprocessing
import os
import random
import resource
import shutil
import signal
import subprocess
import sys
import time
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import exercisers
import wl_apps
from bad_cluster import one_line
from killed_mounts import CAN_RESEND, PATIENCE, Killer, Mount, UpgradeKiller, has_ended
from lib import (HERE, IS_ROOT, SEED, Failure, Playground, Skip, call, check, claudefs, enter_own_mounts, guest_command,
                 kill_mount, must, noise, tail, wait_for)
from snapshot_tools import snapshot
from test_consistency import Run

SCENARIO = {"area": "client", "limit": 900,
            "gate": ["open_state", "shared_file", "workloads", "lifecycle", "after_its_supervisor", "repeated_crashes",
                     "just_mounted", "after_the_claim"]}

MIB = 1 << 20
WORKLOADS = (wl_apps.git, wl_apps.sqlite, wl_apps.tar, exercisers.fsx, exercisers.exactly_once)
HISTORIES = (("kernel", ("read", "write", "append", "lock")), ("directory", ("make", "remove", "mtime")),
             ("shrinking", ("read", "write", "truncate")))
LOCKS = {"fcntl": fcntl.lockf, "flock": fcntl.flock}
# Says "waits", takes the lock, and exits with the error's number.
WAITER = """
import fcntl, os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
print("waits", flush=True)
try:
    (fcntl.flock if sys.argv[2] == "flock" else fcntl.lockf)(fd, fcntl.LOCK_EX)
except OSError as error:
    sys.exit(error.errno)
"""


def start_waiter(path, kind):
    waiter = subprocess.Popen([sys.executable, "-c", WAITER, path, kind], stdout=subprocess.PIPE)
    check(waiter.stdout.readline() == b"waits\n", "a waiter does not start")
    return waiter


def is_locked(path, kind):
    with open(path, "r+b") as file:
        try:
            LOCKS[kind](file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except (BlockingIOError, PermissionError):
            return True
    return False


def error_of(function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        return error.errno
    return 0


class Unsynced:
    """Closed files that nobody has synced, in a new directory."""

    def __init__(self, mount, name):
        self.name, self.top, self.files = name, mount.path / name, {}
        self.top.mkdir()

    def write(self, count=20):
        for _ in range(count):
            name = str(len(self.files))
            self.files[name] = noise((self.name, name), (100, 5000, 300_000)[len(self.files) % 3])
            (self.top / name).write_bytes(self.files[name])
        return self

    def verify(self, *roots):
        for root in roots:
            for name, content in self.files.items():
                path = Path(root, self.name, name)
                check(path.exists() and path.read_bytes() == content, f"{path} is lost")


# --- what programs hold -----------------------------------------------------------------------------------------------

def open_state(pg, _):
    """Descriptors, directory positions, locks, waiters, mappings and unsynced changes outlast each kind of kill."""
    mount = Mount(pg, "state")
    top, seen = mount.path / "state", Path(pg.mount, "state")
    (top / "listed").mkdir(parents=True)
    names = [f"{number:060}" for number in range(1200)]  # more than one getdents returns
    for name in names:
        (top / "listed" / name).touch()
    old = noise("old", MIB)
    (top / "changed").write_bytes(old)
    snapshot(pg, "create", "default@state")
    (top / "changed").write_bytes(b"new")
    past = os.open(top / ".snapshots/state/changed", os.O_RDONLY)
    files = {name: os.open(top / name, os.O_CREAT | os.O_RDWR | os.O_APPEND * (name == "log"))
             for name in ("log", "mapped", "unlinked", "unlinked elsewhere", *LOCKS)}
    (top / "unlinked").unlink()
    (seen / "unlinked elsewhere").unlink()
    os.ftruncate(files["mapped"], MIB)
    view = mmap.mmap(files["mapped"], MIB)
    for kind, lock in LOCKS.items():
        lock(files[kind], fcntl.LOCK_EX)
    waiters = [start_waiter(where / kind, kind) for kind in LOCKS for where in (top, seen)]
    listing, listed = os.scandir(top / "listed"), []
    os.chdir(top)
    closed, written = Unsynced(mount, "state-closed"), b""
    kills = (mount.restart, lambda: mount.restart(signal.SIGSEGV), lambda: (mount.kill_supervisor(), mount.restart()),
             lambda: mount.restart_twice(0))
    for turn, kill in enumerate(kills):
        piece = noise(turn, 5000)
        view[len(written):len(written) + len(piece)] = piece
        written += piece
        for name in ("log", "unlinked", "unlinked elsewhere"):
            os.write(files[name], piece)
        listed += [next(listing).name for _ in range(200)]
        closed.write(6)
        kill()
        for name in ("log", "mapped", "unlinked", "unlinked elsewhere"):
            check(os.pread(files[name], len(written), 0) == written, f"kill {turn}: '{name}' has other bytes")
        check(os.stat("log").st_size == len(written), f"kill {turn}: an append is repeated")
        check(view[:len(written)] == written, f"kill {turn}: the mapping has other bytes")
        check(os.pread(past, MIB, 0) == old, f"kill {turn}: the snapshot's file has other bytes")
        for kind in LOCKS:
            check(is_locked(seen / kind, kind), f"kill {turn}: the {kind} lock is lost")
        check(all(each.poll() is None for each in waiters), f"kill {turn}: a program no longer waits for its lock")
    os.chdir("/")
    check(sorted(listed + [entry.name for entry in listing]) == names, "the listing skips or repeats names")
    view.close()
    for fd in (past, *files.values()):
        os.close(fd)
    check([each.wait(PATIENCE) for each in waiters] == [0] * len(waiters), "a waiter does not get its lock")
    closed.verify(mount.path, pg.mount)
    for name in ("log", "mapped"):
        check((seen / name).read_bytes().rstrip(b"\0") == written.rstrip(b"\0"), f"another mount sees another '{name}'")
    mount.unmount()


def shared_file(pg, _):
    """Two mounts buffer their own records of one file. The successor commits them under the inherited range lease."""
    mount, content = Mount(pg, "shared"), noise("shared", 60 * 4096)
    files = [os.open(Path(root, "shared-file"), os.O_CREAT | os.O_WRONLY) for root in (pg.mount, mount.path)]
    for number, at in enumerate(range(0, len(content), 4096)):
        os.pwrite(files[number % 2], content[at:at + 4096], at)
        if number % 20 == 19:
            mount.restart()
    for fd in files:
        os.close(fd)
    check(Path(pg.mount, "shared-file").read_bytes() == content, "a record is lost")
    check("session has expired" not in mount.log.read_text(), "a recovery has lasted until the session expired")
    mount.unmount()


# --- kills under load -------------------------------------------------------------------------------------------------

def make_tree(top, count):
    dice = random.Random(0)
    for number in range(count):
        path = Path(top, "usr", f"d{number % 7}", f"f{number}")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(noise(number, int(dice.random() ** 6 * 400_000)))


def repeat_workload(function, mount, observer, scratch, setup):
    """Returns the number of rounds. After each, another mount must see the same files."""
    context = SimpleNamespace(tree=f"{scratch}/tree", pick=lambda *sizes: sizes[0] / 2, operations=setup.operations)
    for turn in range(1, sys.maxsize):
        name, context.seed = f"{Path(scratch).name}-{function.__name__}-{turn}", setup.seed + turn
        for parent in (mount, scratch):
            Path(parent, name).mkdir()
        function(f"{mount}/{name}", f"{scratch}/{name}", context)
        must(["diff", "--recursive", "--brief", f"{mount}/{name}", f"{observer}/{name}"], 600)
        if Path(scratch, "enough").exists():
            return turn
        shutil.rmtree(f"{mount}/{name}")


def workloads(pg, setup, name="workloads", options="uring=off", share=1, killer_type=Killer):
    """git, SQLite, tar and fsx get no error, and leave no difference."""
    mount, scratch = Mount(pg, name, options), Path(pg.work, f"{name}-scratch")
    make_tree(scratch / "tree", setup.files)
    killer = killer_type([mount], setup.seed)
    with ProcessPoolExecutor(len(WORKLOADS), multiprocessing.get_context("fork")) as pool:
        jobs = [pool.submit(repeat_workload, each, mount.path, pg.mount, scratch, setup) for each in WORKLOADS]
        try:
            while killer.counts.total() < setup.kills * share and not any(job.done() for job in jobs):
                killer()
        except (Failure, OSError) as error:
            pool.shutdown(wait=False)  # the programs may hang
            raise Failure(f"seed {setup.seed}, after {killer}: {error}") from error
        finally:
            (scratch / "enough").touch()
    results = {each.__name__: job.exception() for each, job in zip(WORKLOADS, jobs, strict=True)}
    errors = [f"{program}: {error!r}" for program, error in results.items() if error]
    check(not errors, f"seed {setup.seed}, after {killer}:\n" + "\n".join(errors))
    mount.unmount()
    return f"{killer}; rounds: {[job.result() for job in jobs]}"


def four_reactors(pg, setup):
    return workloads(pg, setup, "reactors", "uring=off,reactors=4", share=0.3)


def snapshot_directory(pg, _):
    """The kernel may cache nothing of `.snapshots`, but it keeps its node ID."""
    must([claudefs(), "snapshot", "create", "default@kept", "--cluster", pg.cluster_file])
    mount = Mount(pg, "snapshots")
    directory = os.open(mount.path / ".snapshots", os.O_PATH)
    mount.restart()
    error = error_of(lambda: os.stat("kept", dir_fd=directory))
    os.close(directory)
    mount.unmount()
    must([claudefs(), "snapshot", "delete", "default@kept", "--yes", "--cluster", pg.cluster_file])
    check(not error, f"a lookup fails with {error}")


def upgrades(pg, setup):
    return workloads(pg, setup, "upgrades", share=1.2, killer_type=UpgradeKiller)


def synchronous_names(pg, setup):
    """Each change of a name is a request to a node, so most kills find one in flight."""
    return workloads(pg, setup, "synchronous", "uring=off,names=sync", share=0.2)


def consistency(pg, setup):
    """The history of two mounts keeps the manual's promises, while the processes of both are killed."""
    mounts = [Mount(pg, "consistent-a"), Mount(pg, "consistent-b", "uring=off,reactors=4")]
    killer, operations = Killer(mounts, setup.seed), 0
    for worker, expected in itertools.cycle(HISTORIES):
        if killer.counts.total() >= setup.kills * 0.5:
            break
        run = Run(pg, [each.path for each in mounts], f"history-{killer.counts.total()}", setup.seconds,
                  with_library=False)
        run.run(lambda _: killer(), worker=worker, expected=expected)
        operations += len(run.history)
    for mount in mounts:
        mount.unmount()
    return f"{killer}; {operations} operations"


# --- outages ----------------------------------------------------------------------------------------------------------

def when_told(script, *arguments):
    """It begins when its input is closed."""
    return subprocess.Popen(["sh", "-c", f"read _; {script}", "sh", *arguments], stdin=subprocess.PIPE,
                            stdout=subprocess.DEVNULL)


def outage(pg, name, seconds):
    """The successors start while all nodes are down. Programs wait, and then continue."""
    mount = Mount(pg, name)
    closed = Unsynced(mount, name).write()
    # Started now, because a later child would wait for the mount when it closes its copy of the file.
    waiter = when_told('echo during > "$1" && sync "$1"', closed.top / "during")
    starter = when_told(f'for n in $(seq {pg.nodes}); do "$1" playground start $n --dir "$2" || exit; done', claudefs(),
                        pg.directory)
    with open(closed.top / "open", "w+b", buffering=0) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.write(b"before ")
        closed.write()
        for node in range(1, pg.nodes + 1):
            os.kill(pg.node_pid(node), signal.SIGKILL)
        try:
            mount.kill()
            waiter.stdin.close()
            time.sleep(seconds / 2)
            mount.kill()
            time.sleep(seconds / 2)
            check(waiter.poll() is None, "a sync has ended without the cluster")
        finally:
            starter.stdin.close()
        check(starter.wait(PATIENCE) == 0, "the nodes do not start")
        file.write(b"after")
        os.fsync(file.fileno())
        check(is_locked(Path(pg.mount, name, "open"), "flock"), "the lock is lost")
    check(waiter.wait(PATIENCE) == 0, "a program that waited for the cluster has failed")
    closed.files |= {"open": b"before after", "during": b"during\n"}
    closed.verify(mount.path, pg.mount)
    mount.unmount()


def killed_in_outage(pg, _):
    """A program can be killed while a successor waits for the cluster, and the one beside it continues."""
    mount = Mount(pg, "killed-in-outage")
    script = 'exec > "$1"; echo before; read _; echo during; exec sync "$1"'
    killed, spared = (subprocess.Popen(["sh", "-c", script, "sh", mount.path / name], stdin=subprocess.PIPE)
                      for name in ("killed", "spared"))
    paths = [mount.path / name for name in ("killed", "spared")]
    wait_for(lambda: all(path.exists() and path.read_text() for path in paths), PATIENCE, "the programs' files")
    for node in range(1, pg.nodes + 1):
        os.kill(pg.node_pid(node), signal.SIGKILL)
    try:
        killed.stdin.close()
        spared.stdin.close()
        mount.kill()
        wait_for(lambda: "waits for the cluster" in mount.log.read_text(), PATIENCE, "a successor that waits")
        killed.kill()
        wait_for(lambda: killed.poll() is not None, 20, "the end of the killed program")
    finally:
        for node in range(1, pg.nodes + 1):
            pg.start(node)
    check(spared.wait(PATIENCE) == 0, "the other program has failed")
    check(Path(pg.mount, "spared").read_text() == "before\nduring\n", "the other program's file differs")
    mount.unmount()


def short_outage(pg, _):
    outage(pg, "short-outage", 2)


def long_outage(pg, _):
    outage(pg, "long-outage", 25)


def expired_session(pg, _):
    """The successor comes after the session's end. It commits what nobody contested, and reports the rest."""
    mount = Mount(pg, "expired")
    closed = Unsynced(mount, "expired").write()
    fd = os.open(closed.top / "contested", os.O_CREAT | os.O_RDWR)
    os.fsync(fd)
    supervisor, old = mount.supervisor(), mount.pid()
    os.kill(supervisor, signal.SIGSTOP)
    closed.write()
    os.write(fd, b"mine")
    os.kill(old, signal.SIGKILL)
    Path(pg.mount, "expired/contested").write_text("theirs")  # waits for the session's end
    os.kill(supervisor, signal.SIGCONT)
    check(error_of(os.fsync, fd) == errno.EIO, "fsync does not report the conflict")
    error_of(os.close, fd)
    closed.files["contested"] = b"theirs"
    closed.verify(mount.path, pg.mount)
    (kept,) = Path(pg.mount).glob("lost+found-*")
    check([path.read_bytes() for path in (kept / "files").rglob("*") if path.is_file()] == [b"mine"],
          "the contested bytes are not kept for recovery")
    done = call([claudefs(), "umount", mount.path])
    check(done.code == 1 and "conflicted" in done.err, f"umount does not report the conflict: {done.err}")
    shutil.rmtree(kept)


# --- lack of memory ---------------------------------------------------------------------------------------------------

@contextlib.contextmanager
def memory_cgroup(work, limit):
    """One below this process's. Yields its directory, and a function that counts its OOM kills."""
    groups = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    if "memory" in groups:
        parent, limits, events = f"memory{groups['memory']}", "memory.limit_in_bytes", "memory.oom_control"
    else:
        parent, limits, events = groups[""].lstrip("/"), "memory.max", "memory.events"
    group = Path("/sys/fs/cgroup", parent, os.path.basename(work))
    if not IS_ROOT or error_of(group.mkdir):
        raise Skip("needs root, for a cgroup")
    try:
        if not (group / limits).exists():
            raise Skip("this kernel has no memory controller for a cgroup below this one")
        (group / limits).write_text(str(limit))
        yield group, lambda: int((group / events).read_text().split("oom_kill ")[1].split()[0])
    finally:
        def remove():
            for pid in (group / "cgroup.procs").read_text().split():
                with contextlib.suppress(ProcessLookupError):
                    kill_mount(int(pid))
            return not error_of(group.rmdir)

        wait_for(remove, PATIENCE, f"the removal of {group}")


def mount_in(group, pg, name, options):
    (group / "cgroup.procs").write_text("0")
    try:
        return Mount(pg, name, options)
    finally:
        (group.parent / "cgroup.procs").write_text("0")


HOG = """
import os, sys
open(sys.argv[1], "w").write("0")
held = []
while open(sys.argv[2]).read() == sys.argv[3]:
    held.append(b"x" * (1 << 20))
"""


def out_of_memory(pg, _):
    """Another program of its cgroup takes the memory, and the kernel chooses the mount process."""
    with memory_cgroup(pg.work, 512 * MIB) as (group, oom_kills):
        mount = mount_in(group, pg, "oom", "uring=off")
        closed = Unsynced(mount, "oom")
        with open(closed.top / "open", "ab", buffering=0) as file:
            for turn in range(3):
                old, before = mount.pid(), oom_kills()
                Path(f"/proc/{old}/oom_score_adj").write_text("1000")
                with subprocess.Popen([sys.executable, "-c", HOG, group / "cgroup.procs", mount.pid_file,
                                       mount.pid_file.read_text()]) as hog:
                    count = 0
                    while hog.poll() is None and oom_kills() == before:
                        closed.write(1)
                        count += file.write(b"%d" % turn)
                        time.sleep(0.01)
                    hog.kill()
                mount.successor_of(old)
                check(oom_kills() > before, "the kernel has killed nothing")
                closed.files["open"] = closed.files.get("open", b"") + b"%d" % turn * count
        closed.verify(mount.path, pg.mount)
        mount.unmount()
        return f"{oom_kills()} OOM kills"


def group_oom_kill(pg, _):
    """With memory.oom.group, the kernel kills the cgroup's processes at once. It must spare the supervisor."""
    with memory_cgroup(pg.work, 256 * MIB) as (group, _):
        if not (group / "memory.oom.group").exists():
            raise Skip("this kernel has no memory controller of cgroup version 2")
        (group / "memory.oom.group").write_text("1")
        mount = mount_in(group, pg, "group", "uring=off")
        closed = Unsynced(mount, "group")
        for _ in range(2):
            old = mount.pid()
            closed.write(3)
            hog = call([sys.executable, "-c", HOG, group / "cgroup.procs", mount.pid_file, mount.pid_file.read_text()],
                       PATIENCE)
            check(hog.code == -signal.SIGKILL, f"the program that takes the memory ends with {hog.code}")
            adjustment = Path(f"/proc/{mount.successor_of(old)}/oom_score_adj").read_text()
            check(adjustment == Path("/proc/self/oom_score_adj").read_text(), f"the successor has {adjustment}")
            mount.ask()
        closed.verify(mount.path, pg.mount)

        def warns():
            line = next(each for each in pg.status()["local_mounts"] if each["path"] == str(mount.path))
            return line["survives"] != "unknown" and ["memory.oom.group" in line["why"]]

        check(wait_for(warns, PATIENCE, "the mount's status") == [False], "status warns of a protected supervisor")
        Path(f"/proc/{mount.supervisor()}/oom_score_adj").write_text("0")
        check(wait_for(warns, PATIENCE, "the mount's status") == [True], "status hides an unprotected supervisor")
        mount.unmount()


def oversized_cache(pg, _):
    """The mount's own cache exceeds the limit. Each successor must get that memory back."""
    with memory_cgroup(pg.work, 256 * MIB) as (group, oom_kills):
        mount = mount_in(group, pg, "oversized", "uring=off,cache=2GiB")
        with open(f"{pg.mount}/large", "wb") as file:
            file.writelines(noise(number, MIB) for number in range(400))
        closed = Unsynced(mount, "oversized")
        with open(mount.path / "large", "rb") as file:
            for number in range(400):
                check(file.read(MIB) == noise(number, MIB), f"MiB {number} has other bytes")
                closed.write(number % 8 == 0)
        check(oom_kills() > 0, "the kernel has killed nothing")
        closed.verify(mount.path, pg.mount)
        mount.unmount()
        os.unlink(f"{pg.mount}/large")
        return f"{oom_kills()} OOM kills"


def slow_exit(pg, setup):
    """The supervisor runs while the killed process still has all memory of the cgroup. It must not be killed too."""
    large = noise("slow-exit", 100 * MIB)
    Path(pg.mount, "large").write_bytes(large)
    with memory_cgroup(pg.work, 96 * MIB) as (group, oom_kills):
        mount = mount_in(group, pg, "slow-exit", "uring=off,cache=2GiB")
        closed = Unsynced(mount, "slow-exit")
        supervisor, core = mount.supervisor(), {min(os.sched_getaffinity(0))}
        for thread in [supervisor, *os.listdir(f"/proc/{mount.pid()}/task")]:  # successors inherit it
            os.sched_setaffinity(int(thread), core)
        while oom_kills() < setup.kills:
            closed.write(1)
            with contextlib.suppress(OSError):  # lets the supervisor preempt it, where Linux groups by session
                Path(f"/proc/{mount.pid()}/autogroup").write_text("10")
            with open(mount.path / "large", "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                check(all(file.read(MIB) == large[at:at + MIB] for at in range(0, len(large), MIB)), "other bytes")
        check(mount.supervisor() == supervisor, "the supervisor was killed")
        closed.verify(mount.path, pg.mount)
        mount.unmount()
        os.unlink(f"{pg.mount}/large")
        return f"{oom_kills()} OOM kills"


# --- commands ---------------------------------------------------------------------------------------------------------

def replace(mount):
    old = mount.pid()
    must([claudefs(), "mount", "--replace", mount.path], PATIENCE)
    mount.successor_of(old)


def keeps_a_locked_file(mount, name, *events):
    closed = Unsynced(mount, name)
    with open(closed.top / "open", "ab", buffering=0) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        for event in events:
            file.write(b"x")
            closed.write(3)
            event()
            check(is_locked(Path(mount.pg.mount, name, "open"), "flock"), "the lock is lost")
    closed.files["open"] = b"x" * len(events)
    return closed


def lifecycle(pg, _):
    """Replacements and restarts follow each other. SIGTERM to the process in the pid file ends all of the mount."""
    mount = Mount(pg, "lifecycle")
    closed = keeps_a_locked_file(mount, "lifecycle", mount.restart, lambda: replace(mount), mount.restart)
    processes = mount.pid(), mount.supervisor()
    os.kill(processes[0], signal.SIGTERM)
    mount.await_end(*processes)
    check(not mount.path.is_mount(), "SIGTERM leaves the mount")
    closed.verify(pg.mount)


def just_mounted(pg, _):
    """The process dies as soon as the command has returned."""
    for number in range(10):
        mount = Mount(pg, f"just-mounted-{number}")
        old = mount.pid()
        os.kill(old, signal.SIGKILL)
        mount.successor_of(old)
        mount.ask()
        mount.unmount()


def stop_signals(pg, _):
    """SIGTERM unmounts, whether it goes to a successor in its first moment, or to the supervisor."""
    for number in range(8):
        mount = Mount(pg, f"stopped-{number}")
        closed = Unsynced(mount, f"stopped-{number}").write(3)
        successor = mount.kill()
        os.kill(mount.supervisor() if number % 4 == 3 else successor, signal.SIGTERM)
        wait_for(lambda mount=mount: not mount.processes(), PATIENCE, "the end of the mount's processes", 0.02)
        check(not mount.path.is_mount(), "SIGTERM leaves the mount")
        closed.verify(pg.mount)


def after_the_claim(pg, _):
    """The new process dies as soon as the old one has let go."""
    mount = Mount(pg, "claimed")

    def replace_and_kill():
        before = mount.log.read_text().count("another process serves")
        with subprocess.Popen([claudefs(), "mount", "--replace", "--foreground", mount.path]) as new:
            try:
                wait_for(lambda: mount.log.read_text().count("another process serves") > before, PATIENCE,
                         "the handover", 0.0005)
            finally:
                new.kill()
        mount.await_calm()

    closed = keeps_a_locked_file(mount, "claimed", *[replace_and_kill] * 4)
    mount.unmount()
    closed.verify(pg.mount)


def after_its_supervisor(pg, _):
    """The process dies as soon as a new supervisor has replaced a killed one."""
    mount = Mount(pg, "rewatched")
    closed = Unsynced(mount, "rewatched")
    for _ in range(40):
        closed.write(1)
        mount.kill_supervisor()
        mount.restart()
    closed.verify(mount.path, pg.mount)
    mount.unmount()


def during_handover(pg, _):
    """The old process is killed as the new one gets its descriptors."""
    mount = Mount(pg, "during-handover")

    def has_device(pid):
        with contextlib.suppress(OSError):
            return any(os.readlink(each) == "/dev/fuse" for each in Path(f"/proc/{pid}/fd").iterdir())

    old = mount.pid()
    new = subprocess.Popen(["sh", "-c", 'read _; exec "$@"', "sh", claudefs(), "mount", "--replace", "--foreground",
                            mount.path], stdin=subprocess.PIPE)

    def replace_and_kill():
        new.stdin.close()
        wait_for(lambda: has_device(new.pid), PATIENCE, "the handover", 0.001)
        time.sleep(0.005)
        with contextlib.suppress(ProcessLookupError):
            os.kill(old, signal.SIGKILL)
        mount.ask()

    closed = keeps_a_locked_file(mount, "during-handover", replace_and_kill, mount.restart)
    mount.unmount()
    new.wait(PATIENCE)
    closed.verify(pg.mount)


def from_release(pg, _):
    """A mount of the last two releases survives kills once this executable has replaced it. It cannot go back."""
    variables = ("CLAUDEFS_LATEST", "CLAUDEFS_0_4_0")
    if not all(map(os.environ.get, variables)):
        raise Skip(f"{' or '.join(variables)} is not set")
    pg = Playground(pg.work, "admitting", nodes=1, size="1GiB").up().admit_older_clients()
    for name in variables:
        release = mock.patch.dict(os.environ, CLAUDEFS_BIN=os.environ[name])
        with release:
            mount = Mount(pg, name)

        def fails(program, words, *options, mount=mount):
            one_line(call([program, "mount", "--replace", *options, mount.path], PATIENCE), words, code=1)

        forth = functools.partial(replace, mount)
        broken = functools.partial(fails, claudefs(), "may use only CPUs", "--cpus", "8191")
        back = functools.partial(fails, os.environ[name], "older release")
        closed = keeps_a_locked_file(mount, name, broken, forth, mount.restart, back, forth, mount.restart)
        mount.unmount()
        closed.verify(pg.mount)
    pg.destroy()


# --- what cannot continue ---------------------------------------------------------------------------------------------

def failed_restarts(pg, _):
    """No successor can start. Programs get an error, and nothing hangs."""
    mount = Mount(pg, "failing")
    processes = mount.pid(), mount.supervisor()
    resource.prlimit(processes[1], resource.RLIMIT_AS, (8 * MIB, 8 * MIB))
    os.kill(processes[0], signal.SIGKILL)
    check(error_of(mount.ask) in (errno.ENOTCONN, errno.ECONNABORTED), "a program gets no error")
    mount.await_end(*processes)
    pg.umount(str(mount.path))


def repeated_crashes(pg, _):
    """Each successor crashes soon. The mount gives up, but commits its changes."""
    mount = Mount(pg, "crashing")
    closed = Unsynced(mount, "crashing")
    for crashes in range(1, 30):
        old = mount.pid()
        closed.write(3)
        os.kill(old, signal.SIGSEGV)
        wait_for(lambda old=old: has_ended(old), PATIENCE, "the end of a crashed process", 0.002)
        if error_of(mount.ask):
            mount.await_end()
            closed.verify(pg.mount)
            pg.umount(str(mount.path))
            return f"ended after {crashes} crashes"
    raise Failure("the mount does not give up")


def crashing_request(pg, _):
    """A request crashes each process that serves it. It gets EIO, and the requests beside it succeed."""
    poison, library = "this value crashes the mount", f"{pg.work}/crashing_copy.so"
    must(["gcc", "-O1", "-fno-builtin", "-shared", "-fPIC", f'-DPOISON="{poison}"', "-o", library,
          f"{HERE}/crashing_copy.c"])
    with mock.patch.dict(os.environ, LD_PRELOAD=library):
        mount = Mount(pg, "poisoned")
    first, target, closed = mount.pid(), mount.path / "poisoned-file", Unsynced(mount, "poisoned")
    target.touch()
    with ThreadPoolExecutor() as pool:
        request = pool.submit(error_of, os.setxattr, target, "user.poison", poison.encode())
        while not request.done():
            closed.write(1)
    check(mount.pid() != first, "the request has crashed nothing")
    check(request.result() == errno.EIO, f"the request ends with error {request.result()}")
    check(os.listxattr(target) == [], "the failed request has an effect")
    closed.write().verify(mount.path, pg.mount)
    mount.unmount()


def keeps_only_changes(pg, mount, name):
    """Programs get an error, also one whose request was in flight. Every acknowledged change is committed."""
    closed = Unsynced(mount, name).write()
    held = os.open(Path(pg.mount, name, "locked"), os.O_CREAT | os.O_RDWR)
    fcntl.flock(held, fcntl.LOCK_EX)
    waiter = start_waiter(closed.top / "locked", "flock")
    fd = os.open(closed.top / "open", os.O_CREAT | os.O_WRONLY)
    processes = mount.pid(), mount.supervisor()
    closed.write()
    os.write(fd, b"unsynced")
    os.kill(processes[0], signal.SIGKILL)
    check(waiter.wait(PATIENCE) in (errno.ENOTCONN, errno.ECONNABORTED), f"a waiter exits with {waiter.returncode}")
    check(error_of(mount.ask) == errno.ENOTCONN, "a program gets no error")
    error_of(os.close, fd)
    os.close(held)
    mount.await_end(*processes)
    closed.files["open"] = b"unsynced"
    closed.verify(pg.mount)
    pg.umount(str(mount.path))


def with_failover(pg, _):
    standby = Playground(pg.work, "standby", nodes=1, size="1GiB", mount=False).up()
    keeps_only_changes(pg, Mount(pg, "failover", f"failover={standby.cluster_file}"), "failover")
    standby.destroy()


def over_io_uring(pg, _):
    switch = Path("/sys/module/fuse/parameters/enable_uring")
    if not switch.exists() or switch.read_text().strip() != "Y":
        raise Skip(f"{switch} is not on")
    mount = Mount(pg, "uring", "uring=auto")
    check("requests come over io_uring" in mount.log.read_text(), "the mount does without io_uring")
    keeps_only_changes(pg, mount, "uring")


def without_resend(pg, _):
    if CAN_RESEND:
        raise Skip("needs Linux 6.8 or older")
    mount = Mount(pg, "old-kernel")
    held = os.open(Path(pg.mount, "awaited"), os.O_CREAT | os.O_RDWR)
    fcntl.flock(held, fcntl.LOCK_EX)
    waiter = start_waiter(mount.path / "awaited", "flock")
    keeps_a_locked_file(mount, "upgraded", *[functools.partial(replace, mount)] * 2).verify(mount.path, pg.mount)
    os.close(held)
    check(waiter.wait(PATIENCE) == 0, "a request is lost in an upgrade")
    keeps_only_changes(pg, mount, "old-kernel")


def run_in_guest(steps):
    done = call([f"{HERE}/in-guest", "--quick", "--strict", "survival", "--steps", steps], 800)
    check(done.code == 0, tail(done.out, 6000) + tail(done.err))


def group_oom_kill_in_lab(*_):
    if not os.environ.get("CLAUDEFS_LAB"):
        raise Skip("CLAUDEFS_LAB is not set")
    run_in_guest("group_oom_kill")


def on_debian_12(*_):
    if not os.environ.get("CLAUDEFS_LAB"):
        raise Skip("CLAUDEFS_LAB is not set")
    os.environ["LAB_KERNEL"] = "6.1"
    probe = guest_command("--module=virtio_pci", "--module=virtio_console", "--", "uname", "-r")
    if not call(probe, 330).out.startswith("6.1."):
        raise Skip("needs Linux 6.1 in the lab: run `LAB_KERNEL=6.1 tests/lab/vm setup` on Debian 12")
    run_in_guest("without_resend")


NEED_RESEND = (open_state, shared_file, workloads, four_reactors, synchronous_names, consistency, lifecycle,
               snapshot_directory, upgrades, just_mounted, stop_signals, after_the_claim, killed_in_outage,
               after_its_supervisor, during_handover, from_release, short_outage, long_outage, expired_session,
               out_of_memory, group_oom_kill, oversized_cache, slow_exit, crashing_request, repeated_crashes)
ON_ANY_KERNEL = (with_failover, over_io_uring, without_resend, failed_restarts, group_oom_kill_in_lab, on_debian_12)


def run_step(step, pg, setup):
    if step in NEED_RESEND and not CAN_RESEND:
        raise Skip("needs Linux 6.9, which can resend requests")
    return step(pg, setup)


def run(context):
    enter_own_mounts()
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    setup = SimpleNamespace(seed=SEED,
                            kills=int(os.environ.get("SURVIVAL_KILLS") or context.pick(8, 60, 250)),
                            files=context.pick(24, 200, 200), operations=context.pick(200, 2000, 2000),
                            seconds=context.pick(6, 15, 15))
    pg = Playground(context.work, nodes=context.pick(1, 3, 3), size="4GiB").up()
    for step in NEED_RESEND + ON_ANY_KERNEL:
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, run_step, step, pg, setup, limit=context.pick(300, 900, 3000))
    return "; ".join(f"{step['name']}: {step['figures']}" for step in context.steps.results if step.get("figures"))
