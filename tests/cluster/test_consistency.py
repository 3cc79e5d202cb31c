"""Processes on several mounts and the library use a few shared files at random, while nodes die and links fail; the
recorded history keeps the manual's promises.

`run --seed` and CONSISTENCY_SECONDS choose the operations and the length of each step. Timing is not repeatable.
Unless CLAUDEFS_REACTORS is set, the second mount has two reactors, and the other processes have four.
"""
import base64
import collections
import contextlib
import fcntl
import json
import mmap
import os
import random
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import linux_aio
from consistency_model import CELL, ZEROS, Op, cells_of, content_of, violations
from consistency_worker import KINDS, ROUND_SECONDS, WHOLE
from lib import (HERE, IS_ROOT, ROOT, SEED, Playground, Skip, call, check, claudefs, clean_environment,
                 enter_own_network, guest_command, must, tail, wait_for)
from page_cache_tools import CACHES_ALL
from s3_gateways import S3Gateway
from snapshot_tools import snapshot
from test_libraries import environment
from test_nfs import Gateway, export

SCENARIO = {"area": "client", "limit": 1200,
            "gate": ["model", "calm", "shrinking", "dirty_mapping", "truncated_log", "extended_twice", "seeks",
                     "shared_directory", "faults"]}
PROCESSES_PER_MOUNT = 3
MAX_EXEMPT_SHARE = 0.02  # of the reads through cached views


def model():
    """The checker accepts right histories, and finds each kind of wrong one."""
    def write(begin, value, at=0, kind="write"):
        return Op(kind, "f", begin, begin + 1, "a", at=at, count=1, value=value)

    def read(begin, *cells):
        return Op("read", "f", begin, begin + 1, "b", count=3, cells=list(cells))

    def found(*history):
        return " ".join(violation.promise for violation in violations(history))

    torn = cells_of(content_of("x")[:99] + content_of("y")[99:])[0]
    for right in ([write(0, "x"), read(2, "x")], [write(0, "x"), read(0.5)], [write(0, "x", 1), read(2, ZEROS, "x")],
                  [write(0, "x"), write(2, "y"), read(2.5, torn)]):
        check(not found(*right), f"a right history is refused: {found(*right)}")
    cut, lock = Op("truncate", "f", 2, 3, "a"), Op("lock", "f", 0, 2, count=1)
    make, remove = write(2, "x", kind="make"), write(4, "x", kind="remove")
    for promise, wrong in (
            ("missing", [make, Op("find", "f", 4, 5, value="x")]),
            ("still there", [make, remove, Op("list", "f", 6, 7, cells=["x"])]),
            ("backwards", [Op("mtime", "f", 0, 1, count=2), Op("mtime", "f", 4, 5, count=1)]),
            ("misses", [Op("mtime", "f", 0, 1, count=2), make, Op("mtime", "f", 4, 5, count=2)]),
            ("short", [write(0, "x"), read(2)]),
            ("zeros", [write(0, "x"), read(2, ZEROS)]),
            ("zeros", [write(0, "x", kind="append"), read(0.5, ZEROS), read(2, "x")]),
            ("stale", [write(0, "x"), write(2, "y"), read(4, "x")]),
            ("stale", [write(0, "x"), write(2, "y"), read(4, torn)]),
            ("stale", [read(0, "x"), write(2, "x")]),
            ("beyond", [write(0, "x"), cut, read(4, ZEROS)]),
            ("lost", [write(0, "x", kind="append"), read(2)]),
            ("before an earlier", [write(0, "x", kind="append"), write(2, "y", kind="append"), read(4, "y", "x")]),
            ("two holders", [lock, lock]),
            ("one winner", [write(0, "won", kind="claim"), write(0, "won", kind="claim")]),
            ("failed", [write(0, "EIO", kind="error")])):
        check(promise in found(*wrong), f"'{promise}' is not found, but '{found(*wrong)}'")
    model_exceptions()


def model_exceptions():
    """Each history has one wrong read, from time 10 to 11. Only the kinds that the manual lists are exempt."""
    here, there = "mount0", "mount1"

    def change(kind, client, begin, at=0, value=""):
        return Op(kind, "f", begin, begin + 1, client, at=at, count=int(kind == "write"), value=value)

    def read(cells, how="early", client=here):
        return Op("read", "f", 10, 11, client, how=how, count=3, cells=list(cells))

    written = [change("write", there, 0, 0, "o"), change("write", there, 2, 0, "x"), change("write", there, 2, 1, "y")]
    chmod, cut, busy = change("chmod", here, 10), change("truncate", there, 4, 1), change("write", here, 10, 0, "w")
    regrown, cutting = change("write", there, 6, 1, "z"), change("truncate", there, 10, 1)
    exempt = {
        "short beside a chmod": [chmod, read("x")],
        "short beside a truncation": [change("truncate", here, 10, 2), read("x")],
        "zeros past the end": [cut, busy, read("x0")],
        "old bytes past the end": [cut, busy, read("xy")],
        "zeros just after a truncation": [change("truncate", there, 8.9, 1), read("x0")],
        "zeros during a truncation": [cutting, read("x00")]}
    refused = {
        "stale beside a chmod": [chmod, read("oy")],
        "zeros beside a chmod": [chmod, read("0y")],
        "long beside a chmod": [chmod, read("xy0")],
        "short and stale beside a chmod": [chmod, read("o")],
        "short of its own mount's write": [change("write", here, 0, 1, "v"), chmod, read("x")],
        "short after a chmod": [change("chmod", here, 8), read("x")],
        "short beside a remote chmod": [change("chmod", there, 10), read("x")],
        "short after a truncation": [cut, busy, read("")],
        "zeros before the end": [cut, busy, read("0")],
        "zeros where the file has grown again": [cut, regrown, busy, read("x0")],
        "bytes that nobody wrote": [cut, busy, read("x?")],
        "old bytes, then bytes that nobody wrote": [cut, busy, read("xy?")],
        "bytes written since the truncation": [cut, regrown, change("write", there, 8, 1, "v"), busy, read("xz")],
        "O_DIRECT zeros": [cut, busy, read("x0", how="direct")],
        "O_DIRECT old bytes": [cut, busy, read("xy", how="direct")],
        "the library": [cut, busy, read("x0", client="library")],
        "a file at rest": [cut, read("x0")],
        "a local truncation": [change("truncate", here, 4, 1), busy, read("x0")]}
    direct = {"direct zeros": [cutting, read("x00", how="pread")], "direct and short": [chmod, read("x", how="pread")]}
    for caches_all in (False, True):
        allowed = exempt | direct if caches_all else exempt
        wrong = [name for name, history in (exempt | direct | refused).items()
                 if [each.is_exempt for each in violations(written + history, caches_all)] != [name in allowed]]
        check(not wrong, f"wrongly exempt or refused: {wrong}, {caches_all=}")


def content_or_nothing(*path):
    """A round's files do not exist if no process has run during it."""
    return Path(*path).read_bytes() if Path(*path).exists() else b""


class Run:
    def __init__(self, pg, mounts, name, seconds, with_library=True):
        self.with_library = with_library
        self.pg, self.mounts, self.name, self.seconds = pg, mounts, name, seconds
        self.seed = SEED
        self.random = random.Random(self.seed)
        Path(mounts[0], name).mkdir(exist_ok=True)
        Path(mounts[0], name, "current").write_bytes(content_of("first"))
        self.history = [Op("write", "current", -0.5, -0.4, count=1, value="first")]
        self.start = time.monotonic()

    def now(self):
        return time.monotonic() - self.start

    def start_worker(self, process, worker, client, top):
        setup = {"process": process, "worker": worker, "client": client, "top": top, "seed": self.seed,
                 "start": self.start, "seconds": self.seconds}
        variables = environment(self.pg) | {"PYTHONPATH": f"{ROOT}/python"}
        if worker == "library" and "TEST_LIBRARY_PRELOAD" in os.environ:  # a sanitizer's runtime
            variables["LD_PRELOAD"] = os.environ["TEST_LIBRARY_PRELOAD"]
        with open(f"{self.pg.work}/{self.name}-{process}.history", "w") as out:
            return subprocess.Popen([sys.executable, f"{HERE}/consistency_worker.py", json.dumps(setup)], stdout=out,
                                    stderr=subprocess.PIPE, env=variables)

    def add_read(self, client, file, begin, end, data):
        self.history.append(Op("read", file, begin, end, client, count=WHOLE, cells=cells_of(data)))

    def current_file(self):
        """Not the truncated one, since a transfer that it cuts short fails."""
        return f"{self.random.choice(('blocks', 'mapped', 'log'))}-{int(self.now() // ROUND_SECONDS)}"

    def repeat(self, action):
        while self.now() < self.seconds:
            action(self)

    def run(self, *beside, worker="kernel", expected=("read", "write", "append", "lock")):
        clients = [(worker, f"mount{n}", f"{mount}/{self.name}") for n, mount in enumerate(self.mounts)]
        clients *= PROCESSES_PER_MOUNT
        if worker == "kernel" and self.with_library:
            clients.append(("library", "library", self.name))
        workers = [self.start_worker(n, *client) for n, client in enumerate(clients)]
        failures = []
        threading.excepthook = lambda thrown: failures.append(repr(thrown.exc_value))
        threads = [threading.Thread(target=self.repeat, args=(action,)) for action in beside]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        for process, child in enumerate(workers):
            errors = child.communicate(timeout=self.seconds + 120)[1]
            check(child.returncode == 0,
                  f"seed {self.seed}: process {process} has ended with {child.returncode}: {tail(errors)}")
            with open(f"{self.pg.work}/{self.name}-{process}.history") as lines:
                self.history += [Op(**json.loads(line)) for line in lines]
        check(not failures, f"seed {self.seed}: {failures}")
        with self.pg.fresh_mount() as fresh:
            for file in {op.file for op in self.history if op.file.startswith(KINDS)}:
                self.add_read("fresh", file, self.now(), self.now() + 1, content_or_nothing(fresh, self.name, file))
        return self.verdict(expected)

    def verdict(self, expected):
        wrong = list(violations(self.history, CACHES_ALL))
        found = [violation for violation in wrong if not violation.is_exempt]
        counts = collections.Counter(op.kind for op in self.history)
        examples = {(*filter(str.isalpha, each.promise), each.ops[0].how): each for each in reversed(found)}
        check(not found, f"seed {self.seed}: {len(found)} violations in {len(self.history)} operations\n"
              + "\n".join(map(str, examples.values())))
        check(min(counts[kind] for kind in expected) > 0, f"too little was done: {counts}")
        views = sum(op.is_cached_view(CACHES_ALL) for op in self.history)
        exempt = f"{len(wrong)} documented exceptions in {views} reads of cached views"
        check(len(wrong) <= max(2, MAX_EXEMPT_SHARE * views), f"seed {self.seed}: {exempt}, such as\n{wrong[:1]}")
        return f"seed {self.seed}: {len(self.history)} operations, {exempt}"


@contextlib.contextmanager
def node_killed(run):
    node = run.random.randint(1, run.pg.nodes)
    run.pg.kill(node)
    yield
    run.pg.start(node)


@contextlib.contextmanager
def link_cut(run):
    rule = ["pref", "10", "ipproto", "tcp", "dport", run.pg.address(run.random.randint(1, run.pg.nodes)).split(":")[1]]
    must(["ip", "rule", "add", *rule, "blackhole"])
    yield
    must(["ip", "rule", "del", *rule, "blackhole"])


@contextlib.contextmanager
def mount_paused(run):
    pid = int(Path(run.pg.directory, f"mount{run.random.randrange(1, len(run.mounts))}.pid").read_text())
    os.kill(pid, signal.SIGSTOP)
    yield
    os.kill(pid, signal.SIGCONT)


def faults_in_turn():
    """Each is shorter than a session's timeout, so no call may fail."""
    kinds = [node_killed, *[link_cut] * IS_ROOT, mount_paused]

    def one_fault(run):
        time.sleep(run.random.uniform(1.5, 3))
        kinds.append(kinds.pop(0))
        with kinds[-1](run):
            time.sleep(run.random.uniform(0.5, 2))

    return one_fault


def shared_directory(pg, mounts, seconds):
    """Names and times of a directory that all mounts change stay coherent, also in snapshots and under faults."""
    def list_snapshot(run):
        time.sleep(2)
        begin = run.now()
        name = f"names-{int(begin * 1000)}"
        if call([claudefs(), "snapshot", "create", f"default@{name}", "--cluster", pg.cluster_file]).code == 0:
            end = run.now()  # a failover may interrupt a snapshot
            names = os.listdir(f"{mounts[0]}/{run.name}/.snapshots/{name}")
            run.history.append(Op("list", ".", begin, end, "snapshot", cells=names))

    run = Run(pg, mounts, "shared-directory", seconds)
    figures = run.run(faults_in_turn(), list_snapshot, worker="directory", expected=("make", "remove", "mtime"))
    shown = max(op.count for op in run.history if op.kind == "mtime")
    settled = wait_for(lambda: len(all_ := {os.stat(f"{at}/{run.name}").st_mtime_ns for at in mounts}) == 1 and all_,
                       30, "the mounts agree on the directory's mtime")
    check(min(settled) >= shown, f"the directory's mtime ran backwards from {shown} to {settled}")
    return figures


def shrinking(pg, mounts, seconds):
    return Run(pg, mounts, "shrinking", seconds).run(worker="shrinking", expected=("read", "write", "truncate"))


def appending(pg, mounts, seconds):
    """Each read records the whole log, so a long history would fill the memory."""
    return Run(pg, mounts, "appending", min(seconds, 60)).run(worker="appending", expected=("read", "append"))


def dirty_mapping(mounts):
    """New attributes make Linux write back the dirty pages of a mapping."""
    local, remote = (Path(mount, "dirty-mapping") for mount in mounts[:2])
    remote.write_bytes(bytes(65536))
    with open(local, "r+b") as file, mmap.mmap(file.fileno(), 16384) as view:
        os.truncate(remote, 32768)
        view[:6] = b"stored"
        check(os.fstat(file.fileno()).st_size == 32768, "the truncation is not seen")
        view.flush()
    check(remote.read_bytes()[:6] == b"stored", "a store to a mapping is lost")


def write_after_stores(mounts):
    """Linux writes whole pages of a mapping back, which must not undo another mount's write."""
    for pages in (4, 100):
        local, remote = (Path(mount, f"stored-{pages}") for mount in mounts[:2])
        remote.write_bytes(b"." * 4096 * pages)
        with open(local, "r+b") as file, mmap.mmap(file.fileno(), 0) as view, open(remote, "r+b", buffering=0) as other:
            check(view[:] == other.read(), "the mapping shows other content")
            time.sleep(0.1)  # pages that were read without a lease are gone by then
            for page in range(pages):
                view[page * 4096] = ord("m")
            os.pwrite(other.fileno(), b"w", pages * 4096 - 1)
            view.flush()
        expected = ((b"m" + b"." * 4095) * pages)[:-1] + b"w"
        check(remote.read_bytes() == expected, f"a write or one of {pages} earlier stores is lost")


APPENDER = """
import os, sys
fd = os.open(sys.argv[1], int(sys.argv[2]) | os.O_APPEND)
print(flush=True)
while True:
    os.write(fd, b"l")
"""


def read_after_truncations(remote, local, modes):
    aio = linux_aio.Context()
    with open(local, "w+b", buffering=0) as file:
        appenders = [prepared(APPENDER, local, mode) for mode in modes]
        try:
            for n in range(60):
                os.truncate(remote, 64 << 20)
                os.fstat(file.fileno())
                os.truncate(remote, 0)
                if n % 3 == 2:  # an asynchronous read does not ask for the size, so it relies on the lock
                    fcntl.lockf(file, fcntl.LOCK_SH)
                    count = len(aio.read(file.fileno(), 100, 32 << 20))
                    fcntl.lockf(file, fcntl.LOCK_UN)
                else:
                    count = len(os.pread(file.fileno(), 100, 32 << 20))
                check(count == 0, f"a read of {local} goes beyond the end in round {n}")
        finally:
            for appender in appenders:
                appender.kill()
                appender.communicate()


def truncated_log(mounts):
    """An append makes Linux ignore the size in a reply, or restores the size that it has read earlier."""
    for n, modes in enumerate(([os.O_WRONLY], [os.O_WRONLY] * 3, [os.O_RDWR] * 2)):
        read_after_truncations(f"{mounts[0]}/truncated-{n}", f"{mounts[1]}/truncated-{n}", modes)


def extended_twice(mounts):
    """Linux 7.3 zeroes its pages between the size that it knows and a write or allocation beyond it."""
    extensions = {"write": lambda fd: os.pwrite(fd, b"l", 1000),
                  "fallocate": lambda fd: os.posix_fallocate(fd, 0, 3000)}
    for name, extend in extensions.items():
        local, remote = (Path(mount, f"extended-by-{name}") for mount in mounts[:2])
        with open(local, "w+b", buffering=0) as file:
            file.write(b"l" * 500)
            with open(remote, "ab") as other:
                other.write(b"r" * 2000)
            remote.stat()
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_WILLNEED)  # reads without asking for the size
            time.sleep(0.005)
            extend(file.fileno())
            check(os.pread(file.fileno(), 500, 500) == b"r" * 500, f"{name}: another mount's bytes read as zeros")


def prepared(program, *arguments):
    child = subprocess.Popen([sys.executable, "-c", program, *map(str, arguments)], stdin=subprocess.PIPE,
                             stdout=subprocess.PIPE, bufsize=0)
    check(child.stdout.readline(), "the program failed")
    return child


def seeks(mounts):
    """`lseek` uses the kernel's size, and holds the inode's lock while it asks for it."""
    remote, local = (Path(mount, "seeks") for mount in mounts[:2])
    with open(local, "w+b", buffering=0) as file, open(remote, "ab", buffering=0) as other:
        for size in range(1, 21):
            other.write(b"r")
            check(file.seek(0, os.SEEK_END) == size, "the end is not where another mount has left it")


def other_pid_namespace(pg, mounts):
    """Coherence needs no look at the callers, so a process in another PID namespace gives it too."""
    if not IS_ROOT:
        raise Skip("needs root")
    mount = pg.mount_again("taken")
    before = int(Path(pg.directory, "taken.pid").read_text())
    with subprocess.Popen(["unshare", "--pid", "--fork", "sh", "-c", '"$0" mount --replace --foreground "$1"; true',
                           claudefs(), mount], env=clean_environment(pg.work)):
        wait_for(lambda: not Path(f"/proc/{before}").exists(), 20, "the end of the old process")
        with open(f"{mount}/taken", "w+b", buffering=0) as file:
            for size in (5000, 100, 9000, 10):
                Path(mounts[0], "taken").write_bytes(b"r" * size)
                check(os.pread(file.fileno(), 10000, 0) == b"r" * size, f"a read misses the size {size}")
                check(file.seek(0, os.SEEK_END) == size, f"a seek misses the size {size}")
        must(["umount", mount])


FOLLOWER = """
import os, sys, time
os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
fd, at = os.open(sys.argv[1], os.O_RDONLY), 0
while time.monotonic() < float(sys.argv[2]):
    time.sleep(0.00005)
    data = os.pread(fd, 1 << 20, at)
    assert 0 not in data, f"zeros after byte {at}"
    at += max(0, len(data) - 1)
"""


def followed_log(mount, seconds):
    """Readers follow appends of their own mount. Real-time priority excludes the exception for preempted readers."""
    if call(["chrt", "--fifo", "1", "true"]).code != 0:
        raise Skip("no permission for real-time priority")
    path, end = Path(mount, "followed"), time.monotonic() + min(seconds, 60)
    path.touch()
    command = [sys.executable, "-c", FOLLOWER, path, str(end)]
    readers = [subprocess.Popen(command, stderr=subprocess.PIPE) for _ in range(3)]
    with open(path, "ab", buffering=0) as log:
        while time.monotonic() < end:
            log.write(b"x" * 100)
    for reader in readers:
        errors = reader.communicate()[1]
        check(reader.returncode == 0, tail(errors))
    return f"{path.stat().st_size // 100} appends"


def protocols(pg, mounts, seconds):
    """Snapshots, S3 and NFS show the same history."""
    def admin(*words):
        return must([claudefs(), "s3", *words, "--cluster", pg.cluster_file]).out

    admin("bucket", "add", "shared", "default/protocols")
    key = json.loads(admin("key", "create", "--json", "--user", "root"))
    export(pg, "add", "default/protocols", "--to", "127.0.0.1", "--squash", "none")
    s3, nfs = S3Gateway(pg, "s3", "--http"), Gateway(pg).start()
    curl = ["curl", "-sf", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3",
            "--user", "{access_key}:{secret_key}".format(**key), "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]

    def fetch(client, command):
        def read(run):
            file, begin, copy = run.current_file(), run.now(), Path(pg.work, client)
            copy.unlink(missing_ok=True)
            if call(command(file, copy)).code == 0:  # the file may not exist yet
                run.add_read(client, file, begin, run.now(), copy.read_bytes())
            time.sleep(0.1)
        return read

    def read_snapshot(run):
        file, begin = run.current_file(), run.now()
        name = f"at-{int(begin * 1000)}"
        snapshot(pg, "create", f"default@{name}")
        end = run.now()
        run.add_read("snapshot", file, begin, end, content_or_nothing(mounts[0], "protocols/.snapshots", name, file))
        time.sleep(1)

    run = Run(pg, mounts, "protocols", seconds)
    figures = run.run(fetch("s3", lambda file, copy: [*curl, "-o", copy, f"{s3.url}/shared/{file}"]),
                      fetch("nfs", lambda file, copy: ["nfs-cp", nfs.url(f"/default/protocols/{file}"), copy]),
                      read_snapshot)
    check({"s3", "nfs", "snapshot"} <= {op.client for op in run.history}, "a protocol has read nothing")
    s3.stop()
    nfs.stop()
    return figures


GUEST = r"""
mount -t nfs -o vers=4.2,proto=tcp,port=PORT,retry=0 10.0.2.2:/default/linux-nfs /mnt && cd /mnt || exit 1
echo "end 0"
while read -r command; do eval "$command" < /dev/null; echo "end $?"; done
"""


def linux_nfs(pg, mounts, seconds):
    """A Linux NFS client reads, with close-to-open consistency, and writes. Times are taken on this machine."""
    if not os.environ.get("CLAUDEFS_LAB"):
        raise Skip("a stock kernel is needed: set CLAUDEFS_LAB")
    Path(mounts[0], "linux-nfs").mkdir()
    export(pg, "add", "default/linux-nfs", "--to", "127.0.0.1", "--squash", "none")
    gateway = Gateway(pg).start()
    script = GUEST.replace("PORT", str(gateway.port))
    command = guest_command("-i", "--timeout", str(int(seconds) + 180), "--", "sh", "-c", script)

    def output():
        lines = []
        while not (line := guest.stdout.readline()).startswith("end "):
            check(line, "the guest has ended")
            lines.append(line)
        return "".join(lines) if line.split()[1] == "0" else None

    def ask(text):
        print(text, file=guest.stdin, flush=True)
        return output()

    def read_or_write(run):
        file = run.current_file()
        if not Path(mounts[0], run.name, file).exists():
            return time.sleep(0.01)
        begin = run.now()
        if file.startswith("blocks") and run.random.random() < 0.5:
            at, value = run.random.randrange(60), f"n.{len(run.history)}"
            done = ask(f"printf %s '{content_of(value).decode()}' > /tmp/cell && "
                       f"dd if=/tmp/cell of={file} bs={CELL} seek={at} conv=notrunc,fsync oflag=direct status=none")
            check(done is not None, f"a write to {file} has failed")
            run.history.append(Op("write", file, begin, run.now(), "linux-nfs", at=at, count=1, value=value))
        else:
            text = ask(f"base64 {file}")
            check(text is not None, f"a read of {file} has failed")
            run.add_read("linux-nfs", file, begin, run.now(), base64.b64decode(text))

    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as guest:
        output()
        run = Run(pg, mounts, "linux-nfs", seconds)
        figures = run.run(read_or_write)
    kinds = collections.Counter(op.kind for op in run.history if op.client == "linux-nfs")
    check(set(kinds) == {"read", "write"}, f"the guest has done too little: {kinds}")
    gateway.stop()
    return f"{figures}, {kinds.total()} over NFS"


def over_io_uring(pg, seconds):
    switch = Path("/sys/module/fuse/parameters/enable_uring")
    if not switch.exists() or switch.read_text().strip() != "Y":
        raise Skip(f"{switch} is not on")
    mounts = [pg.mount_again(f"uring{n}") for n in range(2)]
    log = Path(pg.directory, "uring0.log").read_text()
    check("requests come over io_uring" in log, f"the mount does without io_uring: {tail(log)}")
    return Run(pg, mounts, "uring", seconds).run()


def run(context):
    if IS_ROOT:
        enter_own_network()
        must(["ip", "rule", "add", "pref", "100", "lookup", "local"])  # so that a rule can precede it
        must(["ip", "rule", "del", "pref", "0"])
    options = {} if "CLAUDEFS_REACTORS" in os.environ else {1: "reactors=2"}
    os.environ.setdefault("CLAUDEFS_REACTORS", "4")
    pg = Playground(context.work, size="2GiB").up()
    mounts = [pg.mount, *(pg.mount_again(f"mount{n}", node=n + 1, options=options.get(n))
                          for n in range(1, context.pick(2, 3, 3)))]
    seconds = float(os.environ.get("CONSISTENCY_SECONDS") or context.pick(12, 60, 600))
    steps = {"model": model, "calm": lambda: Run(pg, mounts, "calm", seconds).run(),
             "shrinking": lambda: shrinking(pg, mounts, seconds), "dirty_mapping": lambda: dirty_mapping(mounts),
             "write_after_stores": lambda: write_after_stores(mounts),
             "truncated_log": lambda: truncated_log(mounts),
             "extended_twice": lambda: extended_twice(mounts), "appending": lambda: appending(pg, mounts, seconds),
             "seeks": lambda: seeks(mounts),
             "other_pid_namespace": lambda: other_pid_namespace(pg, mounts),
             "followed_log": lambda: followed_log(pg.mount, seconds),
             "protocols": lambda: protocols(pg, mounts, seconds), "linux_nfs": lambda: linux_nfs(pg, mounts, seconds),
             "io_uring": lambda: over_io_uring(pg, seconds),
             "shared_directory": lambda: shared_directory(pg, mounts, seconds),
             "faults": lambda: Run(pg, mounts, "faults", seconds).run(faults_in_turn())}
    for name, step in steps.items():
        if not context.only or name in context.only:
            context.steps.run(name, step, limit=2 * seconds + 200)
    return "; ".join(f"{step['name']}: {step['figures']}" for step in context.steps.results if step.get("figures"))
