"""A mount goes to a new process, as for an upgrade, while programs write, hold locks, wait for one, and use a file that has no name.

None of them notices more than a short pause, and everything that they wrote is there.
"""
import contextlib
import errno
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path
from unittest import mock

import trees
from bad_cluster import one_line
from lib import (IS_ROOT, Failure, Playground, call, check, check_timing, children_of, claudefs, clean_environment,
                 living, must, note, state_of, stop_process, supervisors_of, tail, wait_for)

SCENARIO = {"area": "client", "limit": 400, "gate": True}

TIMES = 3
PAUSE_MOST = 1.0

# Appends numbered lines under a lock, through one descriptor, until it is told to stop. Prints the longest pause.
WRITER = """
import fcntl, os, signal, sys, time
stop = []
signal.signal(signal.SIGTERM, lambda *_: stop.append(1))
log = os.open(sys.argv[1], os.O_CREAT | os.O_APPEND | os.O_WRONLY)
fcntl.lockf(log, fcntl.LOCK_EX)
nameless = os.open(sys.argv[1] + ".tmp", os.O_CREAT | os.O_RDWR)
os.unlink(sys.argv[1] + ".tmp")
count, longest, last = 0, 0.0, time.monotonic()
while not stop:
    os.write(log, b"%d\\n" % count)
    assert os.pwrite(nameless, b"%09d" % count, count * 9) == 9
    count += 1
    if count % 100 == 0:
        os.fsync(log)
    now = time.monotonic()
    longest, last = max(longest, now - last), now
    time.sleep(0.002)
assert os.pread(nameless, 9, 0) == b"%09d" % 0 and os.fstat(nameless).st_size == count * 9
for n in range(0, count, 97):
    assert os.pread(nameless, 9, n * 9) == b"%09d" % n, n
print(count, longest)
"""


def replace(pg):
    before = pg.client_pid()
    done = call([claudefs(), "mount", "--replace", pg.mount], 60, env=clean_environment(pg.work))
    check(done.code == 0, "the mount is not taken over: %s%s" % (done.out, done.err))
    after = pg.client_pid()
    check(after is not None and after != before, "process %s still serves the mount" % before)
    wait_for(lambda: not os.path.exists("/proc/%d" % before), 20, "the end of the old process")
    return done.seconds


def compare_log(path, count):
    expected = "".join("%d\n" % n for n in range(count)).encode()
    with open(path, "rb") as f:
        found = f.read()
    if found != expected:
        at = next((i for i, (a, b) in enumerate(zip(found, expected)) if a != b), min(len(found), len(expected)))
        raise Failure("%s has %d bytes, the writer wrote %d; from byte %d: %r instead of %r" % (
            path, len(found), len(expected), at, found[at:at + 60], expected[at:at + 60]))


def mistakes_are_told(pg, work):
    done = call([claudefs(), "mount", "--replace", work], 20, env=clean_environment(work))
    check("no ClaudeFS" in one_line(done) or "mounted" in one_line(done), "a directory that is no mount: %s" % done.err)


def do_without_io_uring(pg):
    """Where Linux sends requests over io_uring, no process can take the mount over. The refusal says why."""
    log, pid = (os.path.join(pg.directory, "client." + end) for end in ("log", "pid"))
    with open(log) as f:
        if "requests come over io_uring" not in f.read():
            return
    done = call([claudefs(), "mount", "--replace", pg.mount], 60, env=clean_environment(pg.work))
    check("io_uring" in one_line(done), "a mount over io_uring: %s" % done.err)
    pg.umount(pg.mount)
    wait_for(lambda: pg.client_pid() is None, 20, "the end of the client after umount")
    must([claudefs(), "mount", pg.address(1), pg.mount, "--cluster", pg.cluster_file, "--log-file", log, "--pid-file", pid,
          "-o", "uring=off"], 60, env=clean_environment(pg.work))


def serving(mount):
    """The processes that were started to serve this mount."""
    return {int(pid) for pid in call(["pgrep", "--full", " mount .*%s( |$)" % mount]).out.split()}


def begin_replace(mount):
    return subprocess.Popen([claudefs(), "mount", "--replace", mount], stderr=subprocess.PIPE, text=True)


@contextlib.contextmanager
def held_up_replace(mount, log):
    """The new process has got the mount, but waits to open its log. Its log is LOG.old meanwhile."""
    os.rename(log, log + ".old")
    os.mkfifo(log)
    (old,) = serving(mount)
    command = begin_replace(mount)
    try:
        wait_for(lambda: old not in serving(mount), 20, "the end of the old process")
        time.sleep(0.5)  # until it has come to its log
        yield command
    finally:
        reader = os.open(log, os.O_RDONLY | os.O_NONBLOCK)
        os.rename(log + ".old", log)
        os.close(reader)


def two_at_once(mount, _):
    (old,) = serving(mount)
    os.kill(old, signal.SIGSTOP)
    commands = [begin_replace(mount) for _ in range(2)]
    time.sleep(1)  # until both have asked
    os.kill(old, signal.SIGCONT)
    check(0 in [command.wait(60) for command in commands], "neither command has taken the mount")


def command_is_killed(mount, log):
    with held_up_replace(mount, log) as command:
        command.kill()
        command.wait()


def new_process_is_killed(mount, log):
    with held_up_replace(mount, log) as command:
        (new,) = serving(mount) - {command.pid}
        os.kill(new, signal.SIGKILL)
    check(command.wait(60) != 0, "the command reports success")


def new_process_hangs(mount, log):
    with held_up_replace(mount, log) as command:
        said = command.communicate(timeout=60)[1]
    check(command.returncode != 0 and "see its log" in said, "the command ends with %d: %s" % (command.returncode, said))


def executables_of(mount):
    (pid,) = serving(mount)
    return {os.readlink(f"/proc/{each}/exe") for each in (pid, *supervisors_of(pid))}


def new_process_fails(mount, log):
    """The new executable gives way to the old one. If it serves, it also replaces the supervisor."""
    program, before = shutil.copy(claudefs(), log + ".claudefs"), executables_of(mount)
    with mock.patch.dict(os.environ, CLAUDEFS_BIN=program):
        new_process_is_killed(mount, log)
    os.statvfs(mount)
    check(executables_of(mount) == before, f"the mount runs {executables_of(mount)}")
    must([program, "mount", "--replace", mount], 60)
    wait_for(lambda: len(serving(mount)) == 1, 20, "the end of the old process")
    check(executables_of(mount) == {os.path.realpath(program)}, f"the mount runs {executables_of(mount)}")


def old_executable_is_unusable(mount, log):
    """As if its libraries were gone. The mount must not rely on it when the new process dies."""
    program = shutil.copy(claudefs(), log + ".claudefs")
    must([program, "mount", "--replace", mount], 60)
    wait_for(lambda: len(serving(mount)) == 1, 20, "the end of the old process")
    os.chmod(program, 0o600)
    new_process_is_killed(mount, log)
    os.statvfs(mount)


def supervisor_has_other_cpus(mount, log):
    """As it has for a moment after `--replace --cpus`."""
    cpus = sorted(os.sched_getaffinity(0))
    must([claudefs(), "mount", "--replace", "--cpus", str(cpus[0]), mount], 60)
    pid = living(log.removesuffix("log") + "pid")
    (supervisor,) = wait_for(lambda: len(found := supervisors_of(pid)) == 1 and found, 20, "one supervisor")
    os.sched_setaffinity(supervisor, cpus[-1:])
    os.kill(pid, signal.SIGKILL)
    os.statvfs(mount)


def stops_before_the_answer(mount, log):
    (old,) = serving(mount)
    stop_process(old)
    with subprocess.Popen([claudefs(), "mount", "--replace", "--foreground", mount], stderr=subprocess.DEVNULL) as new:
        try:
            wait_for(lambda: "poll" in Path(f"/proc/{new.pid}/wchan").read_text(), 20, "the new one's question", 0.01)
            stop_process(new.pid)
            os.kill(old, signal.SIGCONT)
            wait_for(lambda: "the mount stays with this process" in open(log).read(), 60, "the end of the pause")
        finally:
            os.kill(old, signal.SIGCONT)
            new.kill()


def without_capabilities(mount, _):
    """The supervisor must not run the executable of a caller that has fewer privileges."""
    if IS_ROOT:
        one_line(call(["setpriv", "--bounding-set=-all", "--inh-caps=-all", claudefs(), "mount", "--replace", mount], 60),
                 "lacks capabilities")


def through_a_bind_mount(mount, log):
    if not IS_ROOT:
        return
    os.mkdir(second := mount + ".bound")
    must(["mount", "--bind", mount, second])
    try:
        must([claudefs(), "mount", "--replace", second], 60)
        pid = living(log.removesuffix("log") + "pid")
        (supervisor,) = wait_for(lambda: len(found := supervisors_of(pid)) == 1 and found, 20, "one supervisor")
        check(f"MOUNT_POINT={mount}" in Path(f"/proc/{supervisor}/environ").read_text().split("\0"),
              "the supervisor takes the bind mount for the mount")
        os.kill(pid, signal.SIGKILL)
        os.statvfs(mount)
    finally:
        must(["umount", "--internal-only", second])


def times_out(mount, _):
    (old,) = serving(mount)
    path, data = Path(mount, "before-the-timeout"), os.urandom(100_000)
    path.write_bytes(data)
    stop_process(old)
    try:
        done = call([claudefs(), "mount", "--replace", "--timeout", "1", mount], 10)
    finally:
        os.kill(old, signal.SIGCONT)
    one_line(done, "within 1 s", "keeps the mount", "--timeout")
    check(done.seconds >= 1, "the command gives up after %.2f s" % done.seconds)
    with open(os.open(path, os.O_RDONLY | os.O_DIRECT), "rb") as file:
        check(file.read() == data, "what was written before the timeout is lost")
    check(old in serving(mount), "the old process has ended")


def from_inside(mount, _):
    """The command holds a lock in the mount, writes its output there, and its executable lies there."""
    program, output = Path(mount, "claudefs"), Path(mount, "upgrade.log")
    shutil.copy(claudefs(), program)
    (old,) = serving(mount)
    done = call(["flock", Path(mount, "upgrade.lock"), "sh", "-c", '"$0" mount --replace "$1" > "$2" 2>&1', program,
                 mount, output], 60)
    check(done.code == 0, f"the command fails: {output.read_text()}")
    wait_for(lambda: old not in serving(mount), 20, "the end of the old process")
    one_line(call([program, "mount", "--replace", "--foreground", mount], 20), "lies in the mount itself")


def from_a_job(mount, _):
    """The new process has the mount's surroundings, and not the command's."""
    (old,) = serving(mount)
    before = os.getpriority(os.PRIO_PROCESS, old)
    must(["nice", "-n", "1", claudefs(), "mount", "--replace", mount], 60)
    (new,) = serving(mount) - {old}
    check(os.getpriority(os.PRIO_PROCESS, new) == before, "the new process is a child of the command")


def survives(pg, bad_moment):
    """Afterwards one process serves the mount, and a program still has its file and its lock."""
    name = bad_moment.__name__
    mount = pg.mount_again(name, options="uring=off")
    path, seen_by_other = os.path.join(mount, name), os.path.join(pg.mount, name)
    holder = subprocess.Popen(["flock", path, "dd", "of=" + path, "conv=fsync", "status=none"], stdin=subprocess.PIPE)
    wait_for(lambda: os.path.exists(path) and call(["flock", "--nonblock", path, "true"]).code == 1, 20, "the lock")
    waiter = subprocess.Popen(["flock", seen_by_other, "true"])  # has a silent session fenced
    bad_moment(mount, os.path.join(pg.directory, name + ".log"))
    wait_for(lambda: serving(mount) == {living(os.path.join(pg.directory, name + ".pid"))}, 10, "a single process for the mount")
    check(call(["flock", "--nonblock", seen_by_other, "true"]).code == 1, "the lock is lost")
    holder.communicate(b"afterwards", timeout=30)
    check(holder.returncode == 0 and open(seen_by_other).read() == "afterwards", "the open file does not work any more")
    check(waiter.wait(60) == 0, "a program that waited does not get the lock")
    pg.umount(mount)


def mount_words(pg, name, cluster_file):
    os.mkdir(mount := os.path.join(pg.work, name + ".mnt"))
    base = os.path.join(pg.directory, name)
    return mount, base, [claudefs(), "mount", pg.address(1), mount, "--cluster", cluster_file, "-o", "uring=off",
                         "--log-file", base + ".log", "--pid-file", base + ".pid"]


def with_another_secret(text):
    return re.sub(r'(secret = ")(.)', lambda found: found[1] + "01"[found[2] == "0"], text)


def refused_before_the_pause(pg):
    """A new process that could not serve leaves the mount to the old one."""
    file = Path(shutil.copy(pg.cluster_file, pg.directory + "/own.toml"))
    mount, base, words = mount_words(pg, "refused", file)
    must(words, 60)
    old = living(base + ".pid")

    def refused(text, *options):
        one_line(call([claudefs(), "mount", "--replace", *options, mount], 60), text)
        check(living(base + ".pid") == old, f"the old process has ended before this error: {text}")

    refused("may use only CPUs", "--cpus", "8191")
    file.write_text(with_another_secret(file.read_text()))
    refused("not of this cluster")
    file.unlink()
    refused("no cluster file")
    pg.umount(mount)


def flags_outlast_the_environment(pg):
    """A successor has the mount's environment, whose settings a flag may have overridden."""
    mount, base, words = mount_words(pg, "overridden", pg.cluster_file)
    cpu = min(os.sched_getaffinity(0))
    must([*words, "--cpus", str(cpu)], 60, env=clean_environment(pg.work) | {"CLAUDEFS_CPUS": "8191"})
    os.kill(living(base + ".pid"), signal.SIGKILL)
    os.statvfs(mount)
    check(os.sched_getaffinity(living(base + ".pid")) == {cpu}, "the successor has other CPUs")
    pg.umount(mount)


def library_path(pg):
    """The directory of a library that is opened later, as libfabric is, must reach each new process."""
    mount, base, words = mount_words(pg, "libraries", pg.cluster_file)
    must(words, 60)
    os.mkdir(libraries := base + ".lib")
    os.symlink(mount, inside := base + ".link")
    with mock.patch.dict(os.environ, LD_LIBRARY_PATH=f"{libraries}:{inside}"):
        must([claudefs(), "mount", "--replace", mount], 60)
    variables = Path(f"/proc/{living(base + '.pid')}/environ").read_text().split("\0")
    check(f"LD_LIBRARY_PATH={libraries}" in variables, f"the new process has {variables}")
    pg.umount(mount)


def current_permissions(pg):
    """A call that waits through the pause is checked against the mode that another mount has set before it."""
    if not IS_ROOT:
        return
    mount, there = pg.mount_again("checking", options="uring=off"), Path(pg.mount, "checked")
    there.mkdir()
    (there / "file").touch()
    for before, after in ((0o755, 0o700), (0o700, 0o755)):
        there.chmod(before)
        with subprocess.Popen(["sh", "-c", "ls file; echo; read _; exec cat file"], cwd=f"{mount}/checked", user=1000,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as reader:
            while reader.stdout.readline().strip():
                pass
            there.chmod(after)
            with held_up_replace(mount, os.path.join(pg.directory, "checking.log")) as command:
                reader.stdin.close()
                wait_for(lambda: "request_wait" in Path(f"/proc/{reader.pid}/wchan").read_text(), 3, "a call", 0.01)
        check(command.wait(60) == 0, "the command fails")
        check((reader.returncode == 0) == (after == 0o755), f"with mode {after:o}, cat exits with {reader.returncode}")
    pg.umount(mount)


def without_recovery(pg):
    """A mount with recovery=off can be replaced, and still ends with its process."""
    mount, pid_file = pg.mount_again("plain", options="recovery=off,uring=off"), os.path.join(pg.directory, "plain.pid")
    with open(os.path.join(mount, "plain"), "wb", 0) as file:
        file.write(b"before ")
        must([claudefs(), "mount", "--replace", mount], 60)
        file.write(b"after")
        os.fsync(file.fileno())
    check(Path(pg.mount, "plain").read_bytes() == b"before after", "the file differs")
    os.kill(living(pid_file), signal.SIGKILL)
    try:
        os.statvfs(mount)
        raise Failure("the mount has survived its process")
    except OSError as error:
        check(error.errno in (errno.ENOTCONN, errno.ECONNABORTED), f"a program gets {error}")
    pg.umount(mount)


def main_process_of_a_service(pg):
    """systemd stops a service when that ends."""
    mount, base, words = mount_words(pg, "service", pg.cluster_file)
    with subprocess.Popen(["sh", "-c", 'SYSTEMD_EXEC_PID=$$ exec "$@" --foreground', "sh", *words]) as main:
        try:
            old = wait_for(lambda: living(base + ".pid"), 60, "the mount")
            must([claudefs(), "mount", "--replace", mount], 60)
            wait_for(lambda: old not in serving(mount), 20, "the end of the old process")
            check(main.poll() is None, "the main process has ended")
        finally:
            main.terminate()
    check(main.returncode == 0 and not os.path.ismount(mount), f"SIGTERM ends it with {main.returncode}")


def from_outside_its_pid_namespace(pg):
    """The mount cannot see what such a caller may do. So that gets no hold on the supervisor."""
    if not IS_ROOT:
        return
    mount, base, words = mount_words(pg, "inner", pg.cluster_file)
    with subprocess.Popen(["unshare", "--pid", "--fork", "sh", "-c", '"$@" && echo && read _', "sh", *words],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as namespace:
        check(namespace.stdout.readline(), "the mount fails")
        (old,) = set(children_of(children_of(namespace.pid)[0]))
        (supervisor,) = supervisors_of(old)
        with mock.patch(f"{__name__}.serving", lambda _: {old} if state_of(old) not in ("Z", "gone") else set()):
            with held_up_replace(mount, base + ".log") as command:
                check(state_of(supervisor) in ("Z", "gone"), "the caller can give the old supervisor code to run")
        check(command.wait(60) == 0, f"the command fails: {command.stderr.read()}")
    os.statvfs(mount)
    pg.umount(mount)


def shards_of(pg, node):
    names = (name for name in pg.node_metrics(node) if name.startswith("claudefs_raft_commit_index_total"))
    return {int(re.findall(r"\d+", name)[-1]) for name in names}


def degraded_cluster(context):
    """A silent node does not lengthen the pause. Without the shard of an open file, the old process keeps the mount."""
    pg = Playground(context.work, "degraded", nodes=4, mount=False).up().admit_older_clients()
    mounts = [pg.mount_again("degraded", options="uring=off,names=sync")]
    if older := os.environ.get("CLAUDEFS_0_4_0"):
        with mock.patch.dict(os.environ, CLAUDEFS_BIN=older):
            mounts.append(pg.mount_again("degraded-older", options="uring=off"))
    shards = {node: shards_of(pg, node) for node in range(1, 5)}
    second = next(node for node in (2, 3, 4) if 0 not in shards[1] & shards[node])
    for number in range(1000):
        os.mkdir(directory := f"{mounts[0]}/{number}")
        Path(directory, "file").touch()
        if os.stat(f"{directory}/file").st_ino >> 44 & 0x3fff in shards[1] & shards[second]:
            break
    else:
        raise Failure("no file is in a shard of these two nodes")
    holders = [subprocess.Popen(["sh", "-c", 'exec 3< "$0"; echo; read _', f"{mount}/{number}/file"],
                                stdin=subprocess.PIPE, stdout=subprocess.PIPE) for mount in mounts]
    check(all(holder.stdout.readline() for holder in holders), "the file cannot be opened")
    # Release 0.4.0 reports its open files at the first attempt, and would itself wait for their shards then.
    one_line(call([claudefs(), "mount", "--replace", "--cpus", "8191", mounts[-1]], 60), "may use only CPUs")
    stopped = [pg.node_pid(1), pg.node_pid(second)]
    try:
        stop_process(stopped[0])
        wait_for(lambda: "down" in call([claudefs(), "status", "--cluster", pg.cluster_file]).out, 60, "a node that is down")
        wait_for(lambda: os.statvfs(mounts[0]), 60, "new leaders")
        seconds = must([claudefs(), "mount", "--replace", mounts[0]], 60).seconds
        check_timing(seconds < 1, f"with a silent node, the upgrade takes {seconds:.1f} s")
        stop_process(stopped[1])
        for mount in mounts:
            before = serving(mount)
            one_line(call([claudefs(), "mount", "--replace", mount], 60), "shard")
            wait_for(lambda mount=mount, before=before: serving(mount) == before, 20, "only the old process")
    finally:
        for pid in stopped:
            os.kill(pid, signal.SIGCONT)
        for holder in holders:
            holder.communicate(timeout=60)
    for mount in mounts:
        pg.umount(mount)
    pg.destroy()


def under_load(context, pg):
    do_without_io_uring(pg)
    mistakes_are_told(pg, context.work)
    tree = os.path.join(context.work, "tree")
    trees.sample(tree, context.pick(150, 500, 3000))
    log = os.path.join(pg.mount, "log")
    writer = subprocess.Popen([sys.executable, "-c", WRITER, log], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              cwd=pg.mount)
    wait_for(lambda: os.path.exists(log) and os.path.getsize(log) > 0, 20, "the writer writes")
    # Its lock must come exactly when the writer's goes.
    waiter = subprocess.Popen([sys.executable, "-c", "import fcntl, sys; f = open(sys.argv[1], 'a'); fcntl.lockf(f, fcntl.LOCK_EX)", log],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    copy = subprocess.Popen(["cp", "-a", tree, os.path.join(pg.mount, "copy")])
    seconds = []
    for _ in range(TIMES):
        time.sleep(0.7)
        seconds.append(replace(pg))
        for name, program in (("writer", writer), ("one that waits", waiter)):
            if program.poll() is not None:
                raise Failure("the %s ended while the mount went to another process: %s" % (name, tail(program.stdout.read())))
    check(copy.wait(120) == 0, "cp failed while the mount went to another process")
    other = pg.mount_again("other", node=2)
    held = call([sys.executable, "-c", "import fcntl; fcntl.lockf(open(%r, 'a'), fcntl.LOCK_EX | fcntl.LOCK_NB)"
                 % os.path.join(other, "log")], 20)
    check(held.code != 0, "another client got a lock that a program holds")
    writer.send_signal(signal.SIGTERM)
    out = writer.communicate(timeout=60)[0]
    check(writer.returncode == 0, "the writer failed: %s" % tail(out))
    check(waiter.wait(30) == 0, "who waited for the lock did not get it")
    count, longest = int(out.split()[0]), float(out.split()[1])
    for mount in (pg.mount, other):
        compare_log(os.path.join(mount, "log"), count)
        trees.compare(tree, os.path.join(mount, "copy"))
    note("%d lines; commands took %s s" % (count, " ".join("%.1f" % s for s in seconds)))
    check_timing(longest <= PAUSE_MOST, "programs stood still for %.2f s" % longest)
    return "longest pause %.2f s" % longest


# Extends the file, or reads its end.
SHARER = """
import os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
while True:
    size = os.fstat(fd).st_size
    if sys.argv[2] == "read":
        os.pread(fd, 9000, max(size - 6000, 0))
    else:
        os.pwrite(fd, b"x" * 100, size + 100)
"""


def shared_file(context, pg):
    """A request that waits for a locked page must not keep the handover from reading that page's request."""
    other = pg.mount_again("sharer", node=2)
    open(os.path.join(pg.mount, "shared"), "w").close()
    roles = ((pg.mount, "write"), (other, "write"), (pg.mount, "read"), (pg.mount, "read"))
    programs = [subprocess.Popen([sys.executable, "-c", SHARER, os.path.join(mount, "shared"), role])
                for mount, role in roles]
    try:
        for _ in range(context.pick(15, 20, 200)):
            time.sleep(0.1)
            replace(pg)
        check(all(program.poll() is None for program in programs), "a program has failed")
    finally:
        for program in programs:
            program.kill()
            program.wait(60)


# Keeps rewriting a counter, or reading it.
COUNTER = """
import itertools, os, sys, time
fd = os.open(sys.argv[2], os.O_RDWR)
for n in itertools.count(1):
    if sys.argv[1] == "write":
        os.pwrite(fd, n.to_bytes(8, "big"), 0)
    else:
        os.pread(fd, 8, 0)
    time.sleep(0.002)
"""


def changing_files(context, pg):
    """The old process must not return a lease that the new one goes on using."""
    other = pg.mount_again("changer", node=2)
    here, there = ([os.path.join(mount, f"counter-{n}") for n in range(8)] for mount in (pg.mount, other))
    with contextlib.ExitStack() as stack:
        remote = [stack.enter_context(open(path, "w+b", buffering=0)) for path in there]
        local = [stack.enter_context(open(path, "rb", buffering=0)) for path in here]
        for role, path in [("write", path) for path in there] + [("read", path) for path in here]:
            program = stack.enter_context(subprocess.Popen([sys.executable, "-c", COUNTER, role, path]))
            stack.callback(program.kill)
        for _ in range(context.pick(10, 20, 200)):
            replace(pg)
            for written, read in zip(remote, local):
                returned = int.from_bytes(os.pread(written.fileno(), 8, 0), "big") - 1  # the last write may be under way
                seen = int.from_bytes(os.pread(read.fileno(), 8, 0), "big")
                check(seen >= returned, f"{read.name} shows {seen} after the write of {returned}")


def cached_metadata(pg):
    """The kernel keeps attributes and names across a handover, and a remote change must still invalidate them."""
    there, here = Path(pg.mount_again("owner", node=2), "cached"), Path(pg.mount, "cached")
    there.mkdir()
    for n in range(3):
        (there / f"file-{n}").touch(0o644)
        with open(here / f"file-{n}", "rb") as file:
            check(os.fstat(file.fileno()).st_mode & 0o777 == 0o644, "the file has another mode")
            must([claudefs(), "mount", "--replace", pg.mount], 60, env=clean_environment(pg.work))
            (there / f"file-{n}").chmod(0o600)
            check(os.fstat(file.fileno()).st_mode & 0o777 == 0o600, "a remote chmod is not seen")
        (there / f"file-{n}").rename(there / "renamed")
        check(not (here / f"file-{n}").exists(), "a remote rename is not seen")


def unread_directory(pg):
    """The servers check the right to list a directory at its first read, also if a handover comes between."""
    if not IS_ROOT:
        return
    Path(pg.mount, "private").mkdir(0o700)
    squashed = pg.mount_again("squashed", options="root_squash")
    fd = os.open(Path(squashed, "private"), os.O_RDONLY | os.O_DIRECTORY)
    try:
        must([claudefs(), "mount", "--replace", squashed], 60, env=clean_environment(pg.work))
        with contextlib.suppress(PermissionError):
            os.listdir(fd)
            raise Failure("a squashed root lists a private directory")
    finally:
        os.close(fd)


def run(context):
    pg = Playground(context.work).up()

    def step(name, function, *arguments, limit=120):
        if not context.only or name in context.only:
            context.steps.run(name, function, *arguments, limit=limit)

    step("under_load", under_load, context, pg, limit=context.pick(200, 200, 1200))
    for each in (shared_file, changing_files):
        step(each.__name__, each, context, pg, limit=context.pick(200, 200, 600))
    for each in (cached_metadata, unread_directory, refused_before_the_pause, flags_outlast_the_environment,
                 library_path, current_permissions, without_recovery, main_process_of_a_service,
                 from_outside_its_pid_namespace):
        step(each.__name__, each, pg, limit=200)
    if context.pick(False, True, True):
        step("degraded_cluster", degraded_cluster, context, limit=200)
    for bad_moment in (two_at_once, command_is_killed, new_process_is_killed, new_process_hangs, new_process_fails,
                       old_executable_is_unusable, supervisor_has_other_cpus, stops_before_the_answer,
                       without_capabilities, through_a_bind_mount, times_out, from_inside, from_a_job):
        step(bad_moment.__name__, survives, pg, bad_moment)
