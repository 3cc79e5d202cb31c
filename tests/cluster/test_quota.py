"""Quotas of users, groups and the volume on two mounts: refused in write(2) and creat(2), never passed, also with a server killed; report agrees with du."""
import ctypes
import errno
import json
import mmap
import os
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib import Playground, call, check, claudefs, clean_environment, mib, must, tail, wait_for

SCENARIO = {"area": "space", "limit": 240, "gate": True}

ALICE, BOB, TEAM = 60001, 60002, 60010
MIB = 1 << 20


def quota(pg, *arguments, code=0):
    done = call([claudefs(), "quota", arguments[0], "--cluster", pg.cluster_file] + [str(a) for a in arguments[1:]], 60,
                env=clean_environment(pg.work))
    check(done.code == code, "claudefs quota %s: exit %d, expected %d\n%s%s" % (arguments, done.code, code, tail(done.out),
                                                                            tail(done.err)))
    return done


def row(pg, kind, number):
    rows = [r for r in json.loads(quota(pg, "report", "--json").out) if (r["kind"], r["id"]) == (kind, number)]
    return rows[0] if rows else {"bytes": 0, "inodes": 0}


def as_user(uid, function, gid=None):
    """In a child process, which says the errno that it met, or 0."""
    pid = os.fork()
    if pid == 0:
        code = 0
        try:
            os.setgroups([])
            os.setgid(gid or uid)
            os.setuid(uid)
            function()
        except OSError as error:
            code = error.errno
        except BaseException:
            code = 255
        os._exit(code)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def fill(path, at_most, piece=64 << 10, written=0):
    """Writes until a write is refused; fsync and close must not be. `written` bytes are there already."""
    descriptor = os.open(path, os.O_CREAT | os.O_WRONLY, 0o644)
    os.lseek(descriptor, written, os.SEEK_SET)
    try:
        while written < at_most:
            written += os.write(descriptor, os.urandom(piece))
    except OSError as error:
        check(error.errno == errno.EDQUOT, "a write beyond the quota: %s" % error)
    os.fsync(descriptor)
    os.close(descriptor)
    return written


def fill_all_of(path, limit):
    """What another mount has set aside near a limit comes back after two seconds."""
    taken = fill(path, 2 * limit)
    if taken < limit:
        time.sleep(3)
        taken = fill(path, 2 * limit, written=taken)
    return taken


def settled_use(pg):
    """What the volume uses once mounts have told of all that they made and removed."""
    before, now = -1, row(pg, "volume", 0)["bytes"]
    while before != now:
        time.sleep(3)
        before, now = now, row(pg, "volume", 0)["bytes"]
    return now


def existing_tree(pg, second):
    """A directory with something in it gets its first quota while programs work in it on the other mount, and a server dies."""
    tree, there = os.path.join(pg.mount, "tree"), os.path.join(second, "tree")
    for n in range(60):
        os.makedirs(os.path.join(tree, "a%d" % (n % 6), "b%d" % n))
        for m in range(10):
            with open(os.path.join(tree, "a%d" % (n % 6), "b%d" % n, "f%d" % m), "w") as file:
                file.write("x" * 5000)
    os.link(os.path.join(tree, "a0", "b0", "f0"), os.path.join(pg.mount, "outside"))
    busy = os.fork()
    if busy == 0:
        try:
            for n in range(400):
                os.mkdir(os.path.join(there, "new%d" % n))
                os.rename(os.path.join(there, "new%d" % n), os.path.join(there, "moved%d" % n))
                with open(os.path.join(there, "moved%d" % n, "f"), "w") as file:
                    file.write("y" * 3000)
                if n % 2:
                    os.unlink(os.path.join(there, "moved%d" % n, "f"))
            os._exit(0)
        except BaseException as error:
            print("in the tree that is counted: %r" % error, flush=True)
            os._exit(1)
    pg.kill(3)
    said = quota(pg, "set", "--directory", tree, "--bytes", "1GiB", "--inodes", 5000).err
    check("1 files in it had several names" in said, "what it says of names elsewhere: %s" % said)
    check(os.waitstatus_to_exitcode(os.waitpid(busy, 0)[1]) == 0, "who works in a tree that is counted is disturbed")
    pg.start(3)
    pg.wait_whole()
    inodes = int(must(["sh", "-c", "find %s | wc -l" % tree], 60).out)
    number = os.stat(tree).st_ino
    # What has lost its name is charged until it is purged.
    wait_for(lambda: row(pg, "directory", number)["inodes"] == inodes, 90, "%d inodes are charged" % inodes, 1)
    quota(pg, "set", "--directory", tree, "--inodes", inodes + 3)
    made = sum(as_user(0, lambda: os.close(os.open(os.path.join(tree, "a1", "more%d" % n), os.O_CREAT))) == 0 for n in range(9))
    check(made == 3, "%d files of 3" % made)


def recall_during_a_wait(pg, second):
    """A write that waits at a quota for a purge does not delay the recall of its lease, which would fence its mount."""
    carol, log = 60003, Path(pg.directory, "second.log")
    logged = log.stat().st_size
    quota(pg, "set", "--user", carol, "--bytes", 4 * MIB)
    with open(f"{pg.mount}/deleted", "wb", buffering=0) as deleted, open(f"{pg.mount}/waiting", "wb") as changed:
        os.fchown(deleted.fileno(), carol, -1)
        os.fchown(changed.fileno(), carol, -1)
        deleted.write(b"x" * 4 * MIB)
        os.fsync(deleted.fileno())
        os.unlink(deleted.name)
        with open(f"{second}/waiting", "r+b", buffering=0) as file, ThreadPoolExecutor() as pool:
            file.read()
            deleted.close()
            write = pool.submit(file.write, b"y" * (MIB // 2))
            time.sleep(0.5)
            os.fchmod(changed.fileno(), 0o600)
            check(not write.done(), "the chmod has waited for the write")
            quota(pg, "clear", "--user", carol)
            check(write.result(60) == MIB // 2, "the write is short")
    check(Path(pg.mount, "waiting").read_bytes() == b"y" * (MIB // 2), "the write is lost")
    check(b"session has expired" not in log.read_bytes()[logged:], "the mount was fenced")


def refused_direct_write(pg, second):
    """Linux truncates a file to its cached size after a failed direct write. A program's own truncation looks the same."""
    dave, block = 60004, mmap.mmap(-1, MIB)

    def refused(fd, offset):
        try:
            os.pwrite(fd, block, offset)
        except OSError as error:
            return error.errno == errno.EDQUOT
        return False

    for name, flags in (("direct", os.O_RDWR | os.O_DIRECT), ("write-only", os.O_WRONLY)):
        there = Path(second, name)
        fd = os.open(Path(pg.mount, name), flags | os.O_CREAT)
        os.fchown(fd, dave, -1)
        os.pwrite(fd, block, 0)
        os.fsync(fd)
        with open(there, "ab") as other:
            other.write(b"x" * MIB)
            os.fsync(other.fileno())
        quota(pg, "set", "--user", dave, "--bytes", 2 * MIB)
        check(refused(fd, 2 * MIB), f"a {name} write beyond the quota is taken")
        check(there.read_bytes()[MIB:] == b"x" * MIB, f"a refused {name} write removes another mount's bytes")
        check(refused(fd, 2 * MIB), f"a second {name} write beyond the quota is taken")
        os.ftruncate(fd, MIB)
        check(there.stat().st_size == MIB, f"ftruncate after a refused {name} write has no effect")
        os.close(fd)
        quota(pg, "clear", "--user", dave)
        there.unlink()


def faulting_direct_write(pg, second):
    """The write fails inside Linux, so the mount sees only the truncation."""
    libc, there = ctypes.CDLL(None, use_errno=True), Path(second, "faulting")
    fd = os.open(Path(pg.mount, "faulting"), os.O_RDWR | os.O_DIRECT | os.O_CREAT)
    for size in range(MIB, 4 * MIB, MIB):
        with open(there, "ab") as other:
            other.write(b"x" * MIB)
            os.fsync(other.fileno())
        for _ in range(2):
            written = libc.pwrite(fd, ctypes.c_void_p(4096), ctypes.c_size_t(MIB), ctypes.c_int64(8 * MIB))
            check((written, ctypes.get_errno()) == (-1, errno.EFAULT), "an invalid buffer is written")
            check(there.read_bytes() == b"x" * size, "a write from an invalid buffer removes another mount's bytes")
    for size in (3 * MIB, 0, MIB):
        os.ftruncate(fd, size)
        check(there.stat().st_size == size, f"ftruncate to {size} has no effect")
    os.close(fd)
    there.unlink()


def faulting_write_after_handover(pg, second):
    """The new process has never told the kernel a size."""
    def append():
        with open(there, "ab") as other:
            other.write(b"x" * MIB)
            os.fsync(other.fileno())

    there = Path(second, "inherited")
    fd = os.open(Path(pg.mount, "inherited"), os.O_WRONLY | os.O_DIRECT | os.O_CREAT)
    append()
    must([claudefs(), "mount", "--replace", pg.mount])
    append()
    ctypes.CDLL(None).pwrite(fd, ctypes.c_void_p(4096), ctypes.c_size_t(MIB), ctypes.c_int64(8 * MIB))
    check(there.stat().st_size == 2 * MIB, "a failed write after a handover removes another mount's bytes")
    os.ftruncate(fd, 0)
    os.close(fd)
    there.unlink()


def run(context):
    pg = Playground(context.work, nodes=3, size="512MiB").up()
    second = pg.mount_again()
    one, two = os.path.join(pg.mount, "d"), os.path.join(second, "e")
    for directory in (one, two):
        os.mkdir(directory)
        os.chmod(directory, 0o777)
    other = os.path.join(pg.mount, "e")

    # Without limits: what is charged is what du says.
    check(as_user(ALICE, lambda: fill(os.path.join(one, "first"), 3 * MIB)) == 0, "a user without a quota is refused")
    check(row(pg, "user", ALICE)["bytes"] == 3 * MIB and row(pg, "user", ALICE)["inodes"] == 1, "%s" % row(pg, "user", ALICE))
    du = int(must(["du", "-s", "--block-size=1", pg.mount], 30).out.split()[0])
    check(row(pg, "volume", 0)["bytes"] == du, "du says %d, the volume is charged %d" % (du, row(pg, "volume", 0)["bytes"]))

    # A limit on bytes: met from both mounts, in write(2).
    limit = 8 * MIB
    quota(pg, "set", "--user", ALICE, "--bytes", limit)
    for path in (os.path.join(one, "a"), os.path.join(two, "b")):
        check(as_user(ALICE, lambda: fill(path, limit)) == 0, "filling %s" % path)
    now = row(pg, "user", ALICE)
    check(limit - (64 << 10) <= now["bytes"] <= limit, "charged %d of %d" % (now["bytes"], limit))
    code = as_user(ALICE, lambda: os.write(os.open(os.path.join(other, "c"), os.O_CREAT | os.O_WRONLY), b"x" * 70000))
    check(code == errno.EDQUOT, "one more write: errno %d" % code)
    # What is there may be written over; others go on.
    check(as_user(ALICE, lambda: os.pwrite(os.open(os.path.join(one, "a"), os.O_WRONLY), b"y" * 65536, 0)) == 0, "overwriting")
    check(as_user(BOB, lambda: fill(os.path.join(other, "bob"), 2 * MIB)) == 0, "another user is refused")
    check(row(pg, "user", BOB)["bytes"] == 2 * MIB, "%s" % row(pg, "user", BOB))
    # Gifts are the receiver's.
    bobs = os.path.join(other, "bob")
    try:
        os.chown(bobs, ALICE, -1)
        check(False, "a gift beyond the receiver's quota is taken")
    except OSError as error:
        check(error.errno == errno.EDQUOT, "chown: %s" % error)
    # What is cut off can be used at once, on the other mount.
    os.truncate(os.path.join(one, "a"), 0)
    check(as_user(ALICE, lambda: fill(os.path.join(two, "again"), MIB)) == 0, "space that was freed is refused")
    check(row(pg, "user", ALICE)["bytes"] <= limit, "charged %s of %d" % (row(pg, "user", ALICE), limit))
    shown = quota(pg, "show", "--user", ALICE).out
    check("8.00 MiB" in shown, "show: %s" % shown)
    quota(pg, "clear", "--user", ALICE)
    check(as_user(ALICE, lambda: fill(os.path.join(one, "free"), 2 * limit)) == 0, "a limit that was cleared")

    # Inodes, of a group, with a server killed in the midst.
    quota(pg, "set", "--group", TEAM, "--inodes", 30)
    made = 0
    for n in range(40):
        if n == 10:
            pg.kill(2)
        directory = one if n % 2 else two
        path = os.path.join(directory, "team%d" % n)
        code = as_user(ALICE, (lambda: os.mkdir(path)) if n % 5 == 0 else (lambda: os.close(os.open(path, os.O_CREAT))), TEAM)
        check(code in (0, errno.EDQUOT), "%s: errno %d" % (path, code))
        check(code == 0 or made == 30, "refused after %d of 30" % made)
        made += code == 0
    check(made == 30, "%d inodes of 30" % made)
    pg.start(2)
    pg.wait_whole()

    # A directory, and one in it: all that is below is charged, nothing is moved out, df tells.
    project = os.path.join(pg.mount, "project")
    inner = os.path.join(project, "inner")
    os.mkdir(project)
    quota(pg, "set", "--directory", project, "--bytes", 4 * MIB, "--inodes", 20)
    os.mkdir(inner)
    quota(pg, "set", "--directory", inner, "--bytes", MIB)
    taken = fill_all_of(os.path.join(second, "project", "inner", "f"), MIB)
    check(taken == MIB, "the inner directory took %d" % taken)
    taken = fill_all_of(os.path.join(project, "g"), 3 * MIB)
    check(taken == 3 * MIB, "the outer directory took %d more" % taken)
    free = os.statvfs(inner)
    check((free.f_blocks * free.f_frsize, free.f_bavail) in ((MIB, 0), (4 * MIB, 0)), "df in it: %s" % (free,))
    check(os.statvfs(pg.mount).f_bavail > 0, "df at the top shows a directory's quota")
    for move in (os.rename, os.link):
        try:
            move(os.path.join(inner, "f"), os.path.join(one, "f"))
            check(False, "%s out of a directory with a quota" % move)
        except OSError as error:
            check(error.errno == errno.EXDEV, "%s: %s" % (move, error))
    must(["mv", os.path.join(inner, "f"), os.path.join(one, "f")], 30)
    existing_tree(pg, second)

    # The volume binds everybody, root too.
    used = settled_use(pg)
    quota(pg, "set", "--bytes", used + 4 * MIB)
    taken = fill(os.path.join(second, "root"), 16 * MIB)
    check(taken >= 3.5 * MIB, "root wrote only %d" % taken)
    # What was removed before may have been freed only now, and made room for more.
    now_used = settled_use(pg)
    check(now_used <= used + 4 * MIB, "the volume uses %d of %d" % (now_used, used + 4 * MIB))
    quota(pg, "clear")
    check("no user" in quota(pg, "set", "--user", "nobody-of-that-name", "--bytes", "1M", code=1).err, "a wrong name")
    recall_during_a_wait(pg, second)
    refused_direct_write(pg, second)
    faulting_direct_write(pg, second)
    faulting_write_after_handover(pg, second)
    pg.fsck()
    return "%s of %s; %d inodes of 30; the volume took %s of 4 MiB more" % (mib(now["bytes"]), mib(limit), made, mib(taken))
