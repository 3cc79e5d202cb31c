"""Moments in which the kernel waits for the process of a mount, and that may wait for the kernel. No program may hang."""
import contextlib
import os
import signal
import subprocess
import sys
import time

from lib import IS_ROOT, Playground, Skip, call, check, claudefs, living, must, state_of, wait_for

SCENARIO = {"area": "client", "limit": 400, "gate": False}

FAR = 4 << 20
# Two mounts that do this take the file's pages from each other all the time.
WRITER = r"""
import os, sys
while True:
    fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
    os.pwrite(fd, b"x" * 5000, 100)
    os.pread(fd, 9000, 0)
    os.close(fd)
"""


def while_the_cluster_is_away(pg):
    """The mount looks into /proc for programs that wait. Those that a signal ends may go, and the others finish later."""
    mount = pg.mount_again("waits", options="names=sync")
    programs = {}
    for name, then in (("execs", "os.execv('/bin/true', ['true'])"), ("exits", "os._exit(0)"), ("syncs", "os.fsync(fd)"),
                       ("terminates", "os.kill(os.getpid(), 15)")):
        code = "import os, sys; fd = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT); os.write(fd, b'a'); input('\\n'); os.write(fd, b'b'); "
        programs[name] = subprocess.Popen([sys.executable, "-c", code + then, os.path.join(mount, name)], stdin=subprocess.PIPE,
                                          stdout=subprocess.PIPE, bufsize=0)
        programs[name].stdout.readline()
    os.kill(pg.node_pid(1), signal.SIGSTOP)
    try:
        for program in programs.values():
            program.stdin.write(b"\n")
        time.sleep(2)  # the mount looks after a second
        programs["syncs"].kill()
        wait_for(lambda: programs["syncs"].poll() and programs["terminates"].poll(), 10, "the end of the killed programs", 0.02)
        check(programs["execs"].poll() is None and programs["exits"].poll() is None, "a program ends before its file is stored")
    finally:
        os.kill(pg.node_pid(1), signal.SIGCONT)
    wait_for(lambda: programs["execs"].poll() == programs["exits"].poll() == 0, 30, "the end of the other programs", 0.02)
    pg.umount(mount)


def has_blocked_thread(pid):
    return any(state_of(int(thread)) == "D" for thread in os.listdir("/proc/%d/task" % pid))


def stop_during_a_notice(pid):
    """Leaves the process stopped, if one of its threads then waits in the kernel for an answer that it has not given."""
    if not has_blocked_thread(pid):
        return False
    os.kill(pid, signal.SIGSTOP)
    time.sleep(0.05)
    if has_blocked_thread(pid):
        return True
    os.kill(pid, signal.SIGCONT)
    return False


def dies(pg, name, number, uring, is_replaced):
    mount = pg.mount_again(name, options="recovery=off,page_cache=all,uring=" + uring)
    if is_replaced:
        must([claudefs(), "mount", "--replace", mount])
    pid_file = os.path.join(pg.directory, name + ".pid")
    pid = living(pid_file)
    reader = os.open(os.path.join(mount, name), os.O_RDWR)
    os.ftruncate(reader, 2 * FAR)
    other, *own = [subprocess.Popen([sys.executable, "-c", WRITER, os.path.join(where, name)], stderr=subprocess.DEVNULL)
                   for where in (pg.mount, mount, mount, mount)]
    try:
        wait_for(lambda: stop_during_a_notice(pid), 60, "a notice that waits for a page", 0.001)
        os.posix_fadvise(reader, FAR, 4096, os.POSIX_FADV_WILLNEED)  # locks one more page, by a request that nobody reads
        os.kill(pid, number)
        os.kill(pid, signal.SIGCONT)
        wait_for(lambda: not living(pid_file), 20, "the end of the mount's process", 0.02)
        wait_for(lambda: all(writer.poll() == 1 for writer in own), 20, "an error for each program", 0.02)
        with contextlib.suppress(OSError):
            os.close(reader)
        pg.umount(mount)
    finally:
        call(["umount", "--force", "--lazy", mount])
        for writer in (other, *own):
            writer.kill()


def with_a_stopped_supervisor(pg):
    mount = pg.mount_again("watched", options="uring=off")
    for verb in (["mount", "--replace"], ["umount"]):
        os.mkdir(os.path.join(mount, verb[0]))  # fails if the connection was aborted
        pid = living(os.path.join(pg.directory, "watched.pid"))
        supervisor = int(must(["pgrep", "--parent", str(pid), "--full", "fuse-watchdog"]).out)
        os.kill(supervisor, signal.SIGSTOP)
        try:
            must([claudefs(), *verb, mount], 30)
            wait_for(lambda: state_of(supervisor) != "T", 10, "the end of the supervisor", 0.02)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.kill(supervisor, signal.SIGCONT)


def run(context):
    if not IS_ROOT:
        raise Skip("needs root, to clear up after a failure")
    pg = Playground(context.work, nodes=1).up()
    context.steps.run("cluster_away", while_the_cluster_is_away, pg, limit=90)
    context.steps.run("stopped_supervisor", with_a_stopped_supervisor, pg, limit=90)
    # Over io_uring, a failure leaves processes that only a reboot ends. So run --full with in-guest.
    uring = context.pick("off", "off", "auto")
    cases = (("killed", signal.SIGKILL, uring, False), ("crashes", signal.SIGABRT, uring, False),
             ("replaced", signal.SIGKILL, "off", True))
    for name, *_ in cases:  # a change of the directory would wait for the lease of a dead mount
        open(os.path.join(pg.mount, name), "w").close()
    for name, *how in cases:
        context.steps.run(name, dies, pg, name, *how, limit=120)
    pg.kill_everything()  # a clean end would wait for the leases of the dead mounts
