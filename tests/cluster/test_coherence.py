"""Two mounts of one cluster behave as one file system: what a call on one returned the next call on the other sees, locks have one
holder, a dead server or a mount that stands still changes neither."""
import contextlib
import ctypes
import errno
import fcntl
import multiprocessing
import os
import random
import signal
import struct
import subprocess
import sys
import time

from bad_cluster import one_line
from lib import Playground, call, check, check_timing, claudefs, clean_environment, kill_mount, mount_metrics, must, wait_for

SCENARIO = {"area": "client", "limit": 600,
            "gate": ["swap", "names", "mapped", "shared_writers", "times", "locks", "many_processes"]}


def swap(rounds, mounts):
    """Each side writes in place and reads the other's, through descriptors that stay open (the kernel's pages stay in use)."""
    paths = [os.path.join(m, "swap") for m in mounts]
    open(paths[0], "wb").close()
    fds = [os.open(p, os.O_RDWR) for p in paths]
    began = time.monotonic()
    for n in range(rounds):
        data = (b"%08d" % n) * 600
        check(os.pwrite(fds[n % 2], data, 0) == len(data), "short write")
        check(os.pread(fds[1 - n % 2], len(data), 0) == data, "round %d: the other mount reads old bytes" % n)
        check(os.fstat(fds[1 - n % 2]).st_size == len(data), "round %d: the other mount has another size" % n)
        check(os.stat(paths[1 - n % 2]).st_mtime_ns == os.stat(paths[n % 2]).st_mtime_ns, "round %d: times differ" % n)
    for fd in fds:
        os.close(fd)
    return "%.0f rounds a second" % (rounds / (time.monotonic() - began))


def names(rounds, mounts):
    began = time.monotonic()
    for n in range(rounds):
        here, there = (os.path.join(m, "name-%d" % n) for m in (mounts[n % 2], mounts[1 - n % 2]))
        check(not os.path.exists(there), "it is there before it is made")
        os.mkdir(here) if n % 3 == 0 else open(here, "w").close()
        check(os.path.exists(there), "round %d: made here, not there" % n)
        check(os.path.basename(there) in os.listdir(os.path.dirname(there)), "round %d: not in the other's listing" % n)
        os.chmod(there, 0o700)
        check(os.stat(here).st_mode & 0o777 == 0o700, "round %d: the other's chmod is not seen" % n)
        os.rename(there, there + "x")
        check(not os.path.exists(here), "round %d: renamed there, still here" % n)
        os.rmdir(here + "x") if n % 3 == 0 else os.unlink(here + "x")
        check(not os.path.exists(there + "x"), "round %d: removed here, still there" % n)
    return "%.0f rounds a second" % (rounds / (time.monotonic() - began))


def open_listing(mounts):
    """A listing that began before a rename may still show the old names. It must not make them exist again."""
    getdents, room = ctypes.CDLL(None).getdents64, ctypes.create_string_buffer(4096)
    all_names = ["f%d" % i for i in range(250)]
    pairs = [[os.path.join(m, "listed-%d" % n) for m in (mounts[0], mounts[n])] for n in range(2)]
    for here, _ in pairs:
        os.mkdir(here)
        for name in all_names:
            open(os.path.join(here, name), "w").close()
    listings = [os.open(here, os.O_RDONLY) for here, _ in pairs]
    for fd, (_, there) in zip(listings, pairs):
        check(getdents(fd, room, 200) > 0, "the listing does not begin")
        for name in all_names:
            os.rename(os.path.join(there, name), os.path.join(there, name + "x"))
    time.sleep(6)  # the kernel gets no names of a contended directory
    back = []
    for fd, (here, _) in zip(listings, pairs):
        for name in all_names:  # after lookups Linux lists with attributes
            os.stat(os.path.join(here, name + "x"))
        check(getdents(fd, room, len(room)) > 0, "the listing does not go on")
        back.append(sum(os.path.exists(os.path.join(here, name)) for name in all_names))
        os.close(fd)
    check(back == [0, 0], "old names exist again: %d renamed by this mount, %d by the other" % tuple(back))


def listed_after_move(mounts, rounds):
    """A listing finds a directory that the other mount has moved, while another program here holds Linux's lock for renames."""
    here, there = (os.path.join(m, "relisted") for m in mounts[:2])
    for folder in ("a", "b"):
        os.makedirs(os.path.join(here, folder))
    open(here + "/a/f", "w").close()
    renamer = subprocess.Popen([sys.executable, "-c", "import os\nwhile True: os.rename('a/f', 'b/f'); os.rename('b/f', 'a/f')"], cwd=here)
    try:
        for n in range(rounds):
            old, new = "/old%d" % n, "/new%d" % n
            os.makedirs(here + old + "/d")
            os.mkdir(here + new)
            moved = os.stat(here + old + "/d").st_ino
            os.rename(there + old + "/d", there + new + "/d")
            check(os.listdir(here + new) == ["d"], "round %d: the moved directory is not listed" % n)
            check(os.stat(here + new + "/d").st_ino == moved, "round %d: it is another directory" % n)
    finally:
        renamer.kill()
        renamer.wait()


def moved_directories(mounts, rounds):
    """A directory that the other mount has moved is moved on at once, though this kernel has it, and what is in it, where it was."""
    tried = 0
    for n in range(rounds):
        for kind, (new, to) in enumerate((("two", "three"), ("two", "one"), ("two/deep", "two"), ("two/deep", ""), ("two", "two"))):
            top = "moved-%d-%d" % (n, kind)
            here, there = (os.path.join(m, top) for m in (mounts[n % 2], mounts[1 - n % 2]))
            for folder in ("", "one", "two", "two/deep", "three", "one/d", "one/d/in"):
                os.mkdir(os.path.join(here, folder))
            open(os.path.join(here, "one/d/in/file"), "w").close()
            check(os.stat(os.path.join(here, "one/d/in/file")).st_size == 0, "it has no size")
            os.rename(os.path.join(there, "one/d"), os.path.join(there, new, "e"))
            os.rename(os.path.join(here, new, "e"), os.path.join(here, to, "f"))
            for side in (here, there):
                check(os.path.exists(os.path.join(side, to, "f/in/file")), "it is not where it was moved to")
                check(not os.path.exists(os.path.join(side, "one/d")), "it is where it was, too")
            tried += 1
            used = os.open(os.path.join(here, to, "f/in/file"), os.O_RDONLY)
            os.rename(os.path.join(there, to, "f"), os.path.join(there, "one/g"))
            os.rename(os.path.join(here, "one/g"), os.path.join(here, "three/g"))
            check(os.fstat(used).st_ino == os.stat(os.path.join(there, "three/g/in/file")).st_ino, "another file is open")
            os.close(used)
    return "%d times" % tried


def mapped(mounts):
    import mmap
    paths = [os.path.join(m, "mapped") for m in mounts]
    with open(paths[0], "wb") as f:
        f.write(b"a" * 8192)
    with open(paths[1], "r+b") as f:
        view = mmap.mmap(f.fileno(), 8192)
        check(view[:1] == b"a", "the map shows something else")
        with open(paths[0], "r+b") as g:
            g.write(b"b" * 8192)
        wait_for(lambda: view[:1] == b"b" and view[8191:] == b"b", 2, "the map shows the other mount's write", 0.01)
        view[0:4] = b"mmap"
        view.flush()
        with open(paths[0], "rb") as g:
            check(g.read(4) == b"mmap", "the other mount does not read what was stored through a map and synced")
        view.close()


# Reads a file as `tail -f` does, until it has as many lines as it was told.
FOLLOWER = """
import sys, time
with open(sys.argv[1], "rb") as log:
    seen, end = b"", time.monotonic() + 60
    while seen.count(b"\\n") < int(sys.argv[2]) and time.monotonic() < end:
        more = log.read()
        seen += more
        time.sleep(0 if more else 0.001)
sys.stdout.buffer.write(seen)
"""


@contextlib.contextmanager
def watched(paths):
    """Programs ask for the size all the time. So the kernel learns of new bytes in other threads than the readers'."""
    script = "import os,sys,time\nwhile True: os.stat(sys.argv[1]); time.sleep(0.0003)"
    watchers = [subprocess.Popen([sys.executable, "-c", script, path]) for path in paths]
    try:
        yield
    finally:
        for watcher in watchers:
            watcher.kill()
            watcher.wait()


def appends(mounts, count, files):
    """Lines of several processes on both mounts: all there, none torn, also for those who follow the file."""
    for number in range(files):
        paths = [os.path.join(m, "log-%d" % number) for m in mounts]
        open(paths[0], "w").close()
        with watched(paths if number % 2 else []):
            append_to(paths, count)


def append_to(paths, count):
    script = "import os,sys\nfd=os.open(sys.argv[1],os.O_WRONLY|os.O_APPEND|os.O_CREAT,0o644)\n" \
             "for n in range(%d): os.write(fd,b'%%s %%d %%s\\n'%%(sys.argv[2].encode(),n,b'x'*(n%%90)))" % count
    followers = [subprocess.Popen([sys.executable, "-c", FOLLOWER, path, str(4 * count)], stdout=subprocess.PIPE) for path in paths]
    running = [subprocess.Popen([sys.executable, "-c", script, paths[i % 2], "w%d" % i]) for i in range(4)]
    for process in running:
        check(process.wait(120) == 0, "an appender failed")
    for path, follower in zip(paths, followers):
        seen = follower.communicate(timeout=100)[0]
        there = open(path, "rb").read()
        at = len(os.path.commonprefix([seen, there]))
        check(seen == there, "who followed %s has read %d bytes of %d; at %d it has %r, the file has %r"
              % (path, len(seen), len(there), at, seen[at:at + 200], there[at:at + 200]))
        lines = open(path).read().splitlines()
        check(len(lines) == 4 * count, "%d lines of %d" % (len(lines), 4 * count))
        for i in range(4):
            own = [line for line in lines if line.startswith("w%d " % i)]
            check(own == ["w%d %d %s" % (i, n, "x" * (n % 90)) for n in range(count)], "lines of w%d are wrong" % i)


WRITER = """
import mmap, os, sys, time
kind, path, number, count = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
fd = os.open(path, os.O_RDWR)
view = mmap.mmap(fd, 8192) if kind == "mapped" else None
worst = 0
for n in range(count):
    began = time.monotonic()
    if kind == "append":  # as a shell's >> does
        with open(path, "a") as log:
            log.write("%d %d\\n" % (number, n))
    elif kind == "in_place":
        os.pwrite(fd, b"%d" % number, 2 * n + number)
    else:
        view[4096 * number:4096 * number + 8] = b"%08d" % n
        view.flush()
    worst = max(worst, time.monotonic() - began)
print(worst)
"""


def shared_writers(mounts, count):
    """Two mounts write to one file all the time: every write arrives, and none waits for long."""
    slowest = {}
    for kind, size in (("append", 0), ("in_place", 2 * count), ("mapped", 8192)):
        paths = [os.path.join(m, "shared-" + kind) for m in mounts]
        with open(paths[0], "wb") as f:
            f.truncate(size)
        writers = [subprocess.Popen([sys.executable, "-c", WRITER, kind, path, str(n), str(count)], stdout=subprocess.PIPE)
                   for n, path in enumerate(paths)]
        answers = [writer.communicate(timeout=100)[0] for writer in writers]
        check(all(writer.returncode == 0 for writer in writers), "%s: a write failed" % kind)
        slowest[kind] = max(float(answer) for answer in answers)
        check_timing(slowest[kind] < 2, "%s: a write took %.1f s" % (kind, slowest[kind]))
        for path in paths:
            content = open(path, "rb").read()
            if kind == "append":
                lines = content.decode().splitlines()
                for n in (0, 1):
                    own = [line for line in lines if line.startswith("%d " % n)]
                    check(own == ["%d %d" % (n, i) for i in range(count)], "%d lines of %d" % (len(own), count))
            elif kind == "in_place":
                check(content == b"01" * count, "bytes in place are lost")
            else:
                check([content[:8], content[4096:4104]] == [b"%08d" % (count - 1)] * 2, "what was stored through a map is lost")
    return "the slowest write took " + ", ".join("%.0f ms (%s)" % (1000 * took, kind) for kind, took in slowest.items())


def times(mounts):
    """A time that was shown stays when the file is closed, and is the same on both mounts."""
    paths = [os.path.join(m, "times") for m in mounts]
    for n in range(20):
        with open(paths[n % 2], "wb", buffering=0) as f:
            f.write(b"x" * n)
            if n % 4 == 3:
                os.fchmod(f.fileno(), 0o600 + n)
            shown = os.fstat(f.fileno())
            time.sleep(0.01)
        for path in paths:
            now = os.stat(path)
            check((now.st_mtime_ns, now.st_ctime_ns) == (shown.st_mtime_ns, shown.st_ctime_ns), "a close has changed the times")


TIMER = """
import ctypes, errno, os, signal, sys, time
libc = ctypes.CDLL(None, use_errno=True)
signal.signal(signal.SIGALRM, lambda *_: None)
signal.siginterrupt(signal.SIGALRM, True)
signal.setitimer(signal.ITIMER_REAL, 0.05, 0.05)
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_SYNC, 0o644)
print("ready", flush=True)
for n in range(40):
    line = b"%d\\n" % n
    if libc.write(fd, line, len(line)) != len(line):
        sys.exit("write: " + os.strerror(ctypes.get_errno()))
    time.sleep(0.01)
signal.setitimer(signal.ITIMER_REAL, 0)
"""


def signals(mount, pg):
    """A program with a timer notices nothing of servers that stand still; one that is killed meanwhile ends."""
    path = os.path.join(mount, "timer")
    program, victim = (subprocess.Popen([sys.executable, "-c", TIMER, p], stdout=subprocess.PIPE, stderr=subprocess.PIPE)
                       for p in (path, path + "-killed"))
    check(program.stdout.readline() == victim.stdout.readline() == b"ready\n", "the programs do not start")
    nodes = [pg.node_pid(n) for n in (1, 2, 3)]
    for pid in nodes:
        os.kill(pid, signal.SIGSTOP)
    try:
        time.sleep(2.5)
        check(program.poll() is None, "it ends while the servers stand still")
        victim.kill()
        victim.wait(3)
    finally:
        for pid in nodes:
            os.kill(pid, signal.SIGCONT)
    _, errors = program.communicate(timeout=30)
    check(program.returncode == 0, "a timer's signal ended a call: %s" % errors.decode())
    check(open(path).read().split() == [str(n) for n in range(40)], "lines are lost, or there twice")


# Locks. A record lock belongs to a process: the other holder is a child.

def child_holds(path, kind, seconds=600, whence=(0, 10)):
    """A child that holds the lock when this returns; killed to end it."""
    script = ("import fcntl,os,sys,time\nfd=os.open(sys.argv[1],os.O_RDWR|os.O_CREAT,0o644)\n"
              "fcntl.flock(fd,fcntl.LOCK_EX) if sys.argv[2]=='flock' else fcntl.lockf(fd,fcntl.LOCK_EX,%d,%d)\n"
              "print('held',flush=True)\ntime.sleep(%d)" % (whence[1], whence[0], seconds))
    child = subprocess.Popen([sys.executable, "-c", script, path, kind], stdout=subprocess.PIPE)
    check(child.stdout.readline() == b"held\n", "the child got no lock")
    return child


def refused(fd, kind):
    try:
        if kind == "flock":
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        elif kind == "ofd":
            fcntl.fcntl(fd, 37, struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 10, 0))  # F_OFD_SETLK
        else:
            fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 10)
    except OSError as error:
        check(error.errno in (errno.EAGAIN, errno.EACCES), "refused with %s" % error)
        return True
    return False


def locks(mounts, pg, nodes):
    paths = [os.path.join(m, "locked") for m in mounts]
    for kind in ("fcntl", "flock"):
        child = child_holds(paths[1], kind)
        fd = os.open(paths[0], os.O_RDWR)
        check(refused(fd, kind), "%s: two mounts hold one lock" % kind)
        if kind == "fcntl":
            check(refused(fd, "ofd"), "an OFD lock beside another mount's record lock")
        child.kill()
        child.wait()
        wait_for(lambda: not refused(fd, kind), 5, "%s: the lock is free once its holder died" % kind, 0.02)
        os.close(fd)
    # Blocking, interrupted, then granted.
    child = child_holds(paths[1], "fcntl")
    fd = os.open(paths[0], os.O_RDWR)

    class Woken(Exception):
        pass

    def wake(*_):
        raise Woken

    signal.signal(signal.SIGALRM, wake)
    signal.setitimer(signal.ITIMER_REAL, 0.5)
    began = time.monotonic()
    try:
        fcntl.lockf(fd, fcntl.LOCK_EX, 10)
        check(False, "two hold one lock")
    except Woken:
        pass
    check_timing(time.monotonic() - began < 3, "a signal ends the wait only after %.1f s" % (time.monotonic() - began))
    waiter = subprocess.Popen([sys.executable, "-c", "import fcntl,os,sys\nfd=os.open(sys.argv[1],os.O_RDWR)\n"
                               "fcntl.lockf(fd,fcntl.LOCK_EX,10)", paths[0]])
    time.sleep(0.5)
    check(waiter.poll() is None, "the waiter did not wait")
    child.kill()
    child.wait()
    check(waiter.wait(10) == 0, "the waiter was not woken")
    os.close(fd)
    # A lock in a circle over two mounts.
    child = child_holds(paths[1], "fcntl", whence=(0, 1))
    fd = os.open(paths[0], os.O_RDWR)
    fcntl.lockf(fd, fcntl.LOCK_EX, 1, 5)
    child.kill()
    child.wait()
    script = ("import fcntl,os,sys,time\nfd=os.open(sys.argv[1],os.O_RDWR)\nfcntl.lockf(fd,fcntl.LOCK_EX,1,0)\nprint('held',flush=True)\n"
              "try: fcntl.lockf(fd,fcntl.LOCK_EX,1,5)\nexcept OSError as e: sys.exit(e.errno)")
    child = subprocess.Popen([sys.executable, "-c", script, paths[1]], stdout=subprocess.PIPE)
    check(child.stdout.readline() == b"held\n", "the child got no lock")
    time.sleep(0.5)
    code = None
    try:
        fcntl.lockf(fd, fcntl.LOCK_EX, 1, 0)
    except OSError as error:
        code = error.errno
    os.close(fd)
    other = child.wait(10)
    check(errno.EDEADLK in (code, other), "a circle of locks gave %s and %s" % (code, other))
    # A lock outlives the leader of its shard.
    child = child_holds(paths[1], "fcntl")
    fd = os.open(paths[0], os.O_RDWR)
    for node in nodes:
        pg.kill(node)
        check(refused(fd, "fcntl"), "node %d died and the lock had two holders" % node)
        pg.start(node)
        wait_for(pg.is_whole, 60, "whole again")
    child.kill()
    child.wait()
    os.close(fd)


def cached(mount, log):
    """stat and open-read-close of unchanged files: no message but the keep-alives."""
    path = os.path.join(mount, "cached")
    with open(path, "w") as f:
        f.write("x" * 5000)

    def use():
        os.stat(path)
        with open(path) as f:
            f.read()

    use()
    use()
    before, began, count = mount_metrics(log), time.monotonic(), 2000
    for _ in range(count):
        use()
    took = time.monotonic() - began
    sent = mount_metrics(log)["claudefs_rpc_calls_total"] - before["claudefs_rpc_calls_total"]
    keep_alives = 3 * 2 * (took + 1) + 6  # three nodes, twice a second; and who is up
    check(sent <= keep_alives + 8, "%d stat and open-read-close sent %d messages in %.1f s" % (count, sent, took))
    return "%d stat and open-read-close in %.2f s: %d messages (keep-alives: at most %d)" % (count, took, sent, keep_alives)


def links(mounts, count):
    """`count` names of one file (65,000 is the most), made through one mount and removed through the other."""
    paths = [os.path.join(m, "linked") for m in mounts]
    tops = [os.path.join(m, "links") for m in mounts]
    open(paths[0], "w").close()
    os.mkdir(tops[0])
    began = time.monotonic()
    for n in range(1, count):
        os.link(paths[0], "%s/%d" % (tops[0], n))
    made = time.monotonic() - began
    for path in paths:
        check(os.stat(path).st_nlink == count, "%d links of %d" % (os.stat(path).st_nlink, count))
        if count == 65000:
            try:
                os.link(path, path + "-more")
                check(False, "more than 65,000 links")
            except OSError as error:
                check(error.errno == errno.EMLINK, "too many links give %s" % error)
    check(set(os.listdir(tops[1])) == {str(n) for n in range(1, count)}, "the other mount lists other names")
    began = time.monotonic()
    for n in range(1, count):
        os.unlink("%s/%d" % (tops[1], n))
    removed = time.monotonic() - began
    check(os.stat(paths[0]).st_nlink == 1, "%d links of 1" % os.stat(paths[0]).st_nlink)
    os.rmdir(tops[0])
    os.unlink(paths[1])
    return "%d names of one file: %.0f made, %.0f removed a second" % (count, (count - 1) / made, (count - 1) / removed)


def inodes_in(mount):
    info = os.statvfs(mount)
    return info.f_files - info.f_ffree


def unlinked_there(mounts, count, wait_until_freed):
    """Files that one mount has just opened and the other unlinks live until they are closed, though the servers free what nobody has."""
    there = sum(len(directories) + len(files) for _, directories, files in os.walk(mounts[0])) + 1
    gone = os.path.join(mounts[0], "gone")
    open(gone, "w").close()
    os.unlink(gone)
    # Leaders free nothing in their first half minute.
    wait_for(lambda: inodes_in(mounts[0]) == there, 90, "what has been removed is freed", 1)
    fds = []
    for n in range(count):
        here, other = (os.path.join(m, "unlinked-%d" % n) for m in (mounts[n % 2], mounts[1 - n % 2]))
        with open(here, "wb") as f:
            f.write(b"%d" % n * (1000 if n % 3 else 300000))
        fds.append(os.open(other, os.O_RDONLY))
        os.unlink(here)
    time.sleep(6)
    for n, fd in enumerate(fds):
        want = b"%d" % n * (1000 if n % 3 else 300000)
        check(os.pread(fd, len(want) + 1, 0) == want, "file %d is not there any more, but open" % n)
        check(os.fstat(fd).st_nlink == 0, "file %d has a link" % n)
        os.close(fd)
    if not wait_until_freed:
        return "%d files" % count
    began = time.monotonic()
    wait_for(lambda: inodes_in(mounts[0]) == there, 90, "what is closed is freed", 1)
    return "%d files; freed %.0f s after the last close" % (count, time.monotonic() - began)


def server_killed(mounts, pg, rounds):
    worst = 0
    paths = [os.path.join(m, "through") for m in mounts]
    open(paths[0], "wb").close()
    fds = [os.open(p, os.O_RDWR) for p in paths]
    for node in (1, 2, 3):
        for n in range(rounds):
            if n == rounds // 2:
                os.kill(pg.node_pid(node), signal.SIGKILL)
            data = b"%d-%06d" % (node, n)
            began = time.monotonic()
            os.pwrite(fds[n % 2], data, 0)
            check(os.pread(fds[1 - n % 2], len(data), 0) == data, "node %d killed: the other mount reads old bytes" % node)
            fresh(mounts, "fresh-%d-%d" % (node, n), data)
            worst = max(worst, time.monotonic() - began)
        pg.start(node)
        wait_for(pg.is_whole, 60, "whole again")
    for fd in fds:
        os.close(fd)
    return "making, writing, and reading on the other mount take %.2f s at worst" % worst


def fresh(mounts, name, data):
    """A file that both have open before it has bytes."""
    paths = [os.path.join(m, name) for m in mounts]
    open(paths[0], "wb").close()
    here, there = (os.open(p, os.O_RDWR) for p in paths)
    os.pwrite(here, data, 0)
    check(os.pread(there, len(data), 0) == data, "%s: the other mount reads old bytes" % name)
    os.close(here)
    os.close(there)


def stands_still(mounts, pids, third, third_pid):
    """A mount is stopped with a lease, dirty bytes and a lock, one is killed with locks; the other goes on in time; the late bytes are
    refused."""
    kinds = ("fcntl", "flock")
    holders = [child_holds(os.path.join(third, "of-dead-" + kind), kind) for kind in kinds]
    of_dead = [os.open(os.path.join(mounts[0], "of-dead-" + kind), os.O_RDWR) for kind in kinds]
    check(all(refused(*each) for each in zip(of_dead, kinds)), "two mounts hold one lock")
    paths = [os.path.join(m, "still") for m in mounts]
    with open(paths[1], "wb") as f:
        f.write(b"old" * 1000)
    fd = os.open(paths[1], os.O_RDWR)
    check(os.pread(fd, 3, 0) == b"old", "it reads something else")
    # Started now: a child that is made later would close its copies of descriptors on a mount that stands still.
    reader = subprocess.Popen([sys.executable, "-c", "import os,sys\nfd=os.open(sys.argv[1],os.O_RDONLY)\nos.pread(fd,4,0)\nprint('ready',flush=True)\n"
                               "sys.stdin.readline()\nprint(os.pread(fd,4,0).decode())", paths[1]], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    check(reader.stdout.readline() == b"ready\n", "the reader does not start")
    os.pwrite(fd, b"late", 0)
    kill_mount(third_pid)
    os.kill(pids[1], signal.SIGSTOP)
    try:
        began = time.monotonic()
        mine = os.open(paths[0], os.O_RDWR)
        os.pwrite(mine, b"new!" * 100, 0)
        os.fsync(mine)
        took = time.monotonic() - began
        check(took < 25, "the other mount waited %.1f s" % took)
        # What the stopped mount's kernel holds must not be shown any more: its reads wait.
        reader.stdin.write(b"now\n")
        reader.stdin.flush()
        time.sleep(1)
        check(reader.poll() is None, "a mount that stands still answers from its caches after its lease")
        for fd_of_dead, kind in zip(of_dead, kinds):
            wait_for(lambda: not refused(fd_of_dead, kind), 15, "%s: the lock of a killed mount is free" % kind, 0.1)
            os.close(fd_of_dead)
        freed = time.monotonic() - began
        check(freed < 25, "the locks of a killed mount were free after %.1f s" % freed)
    finally:
        os.kill(pids[1], signal.SIGCONT)
    check(reader.communicate(timeout=60)[0].strip() == b"new!", "resumed, it reads what is not there any more")
    failed = False
    try:
        os.fsync(fd)
    except OSError:
        failed = True
    check(failed, "the late bytes of a fenced mount were not reported as lost")
    os.close(fd)
    check(os.pread(mine, 8, 0) == b"new!new!", "the late bytes of a fenced mount are in the file")
    os.close(mine)
    with open(paths[1], "w") as f:  # it works again
        f.write("again")
    check(open(paths[0]).read() == "again", "after the fence the mount's writes are not seen")
    for holder in holders:
        holder.kill()
        holder.wait()
    must(["umount", "-l", third])
    return "the other mount waited %.1f s; a killed mount's locks were free after %.1f s" % (took, freed)


def many_processes(pg, where, rounds):
    """Further reactors answer many readers and writers from loans, while another mount changes their files."""
    def lent():
        return mount_metrics(os.path.join(pg.directory, "reactors.log"))["claudefs_fuse_lent_requests_total"]

    def content(file, version):
        return b"%08d" % version * (1 + file * 100)

    def together(work):
        processes = [fork.Process(target=work, args=(number,)) for number in range(6)]
        for process in processes:
            process.start()
        return processes

    def succeed(processes):
        for process in processes:
            process.join()
        check(all(process.exitcode == 0 for process in processes), "a process has failed; see its output")

    def read(seed):
        choose = random.Random(seed)
        while not done.value:
            file = choose.randrange(len(names))
            least = versions[file]
            with open(os.path.join(where, names[file]), "rb") as f:
                data = f.read()
            check(len(data) == len(content(file, 0)), "%s has %d bytes" % (names[file], len(data)))
            check(min(int(data[:8]), int(data[-8:])) >= least, "%s is older than version %d" % (names[file], least))

    def write(number):
        fd = os.open(os.path.join(where, "written-%d" % (number // 2)), os.O_WRONLY | os.O_CREAT)
        for block in range(number % 2, 600, 2):
            os.pwrite(fd, b"%08d" % block * 512, block * 4096)
        os.close(fd)

    fork = multiprocessing.get_context("fork")
    names = ["%s/%d" % ("replaced" if file % 8 == 0 else "overwritten", file) for file in range(32)]
    versions, done = fork.Array("i", len(names), lock=False), fork.Value("b", 0, lock=False)
    for file, name in enumerate(names):
        os.makedirs(os.path.dirname(os.path.join(pg.mount, name)), exist_ok=True)
        with open(os.path.join(pg.mount, name), "wb") as f:
            f.write(content(file, 0))
    readers = together(read)
    try:
        wait_for(lambda: lent() > 500, 60, "requests that loans answer", 0.1)
        for version in range(1, rounds + 1):
            file = version % len(names)
            path = os.path.join(pg.mount, names[file])
            with open(path + ".new", "wb") if file % 8 == 0 else open(path, "r+b") as f:
                f.write(content(file, version))
            if file % 8 == 0:
                os.rename(path + ".new", path)
            versions[file] = version
        if mount_metrics(os.path.join(pg.directory, "reactors.log"))["claudefs_fuse_over_io_uring"] == 0:
            must([claudefs(), "mount", "--replace", where], 60, env=clean_environment(pg.work))
            wait_for(lambda: lent() > 500, 60, "requests that the next process's loans answer", 0.1)
    finally:
        done.value = 1
        succeed(readers)  # a reader's failure is the cause of any wait above that has ended in vain
    before = lent()
    succeed(together(write))
    for file in range(3):
        with open(os.path.join(pg.mount, "written-%d" % file), "rb") as f:
            check(f.read() == b"".join(b"%08d" % block * 512 for block in range(600)), "a write is missing")
    return "%d requests of writers were lent" % (lent() - before)


def run(context):
    pg = Playground(context.work).up()
    second = pg.mount_again("second", node=2)
    mounts = [pg.mount, second]
    second_pid = int(open(os.path.join(pg.directory, "second.pid")).read())
    facts = []
    only = set(context.only)

    def step(name, function, *args, limit=120):
        if only and name not in only:
            return
        figures = context.steps.run(name, function, *args, limit=limit).get("figures")
        if figures:
            facts.append((name, figures))

    rounds = context.pick(60, 300, 2000)
    step("swap", swap, rounds, mounts)
    step("names", names, context.pick(30, 150, 1000), mounts)
    step("moved_directories", moved_directories, mounts, context.pick(3, 10, 100))
    step("open_listing", open_listing, mounts)
    step("listed_after_move", listed_after_move, mounts, context.pick(30, 100, 1000))
    step("mapped", mapped, mounts)
    logs = context.pick(8, 30, 200)
    step("appends", appends, mounts, 200, logs, limit=15 * logs)
    step("shared_writers", shared_writers, mounts, context.pick(40, 100, 1000))
    step("times", times, mounts)
    if not only or "many_processes" in only:
        spread = pg.mount_again("reactors", options="reactors=4")
        step("many_processes", many_processes, pg, spread, context.pick(64, 300, 2000), limit=300)
        pg.umount(spread)
    step("signals", signals, mounts[0], pg)
    step("cached", cached, second, os.path.join(pg.directory, "second.log"))
    step("links", links, mounts, context.pick(200, 2000, 65000), limit=600)
    step("unlinked_there", unlinked_there, mounts, context.pick(12, 60, 300), context.pick(False, True, True), limit=200)
    step("locks", locks, mounts, pg, context.pick((2,), (1, 2, 3), (1, 2, 3)), limit=300)
    step("server_killed", server_killed, mounts, pg, context.pick(40, 100, 400), limit=300)
    third = pg.mount_again("third", node=3)
    third_pid = int(open(os.path.join(pg.directory, "third.pid")).read())
    step("stands_still", stands_still, mounts, [pg.client_pid(), second_pid], third, third_pid, limit=180)
    if only and "stands_still" not in only:
        pg.umount(second)
    else:
        one_line(call([claudefs(), "umount", second], 60), "changes conflicted", "it is unmounted", code=1)
    return "; ".join("%s: %s" % f for f in facts)
