"""An SQLite database in WAL mode is open on one mount at a time, in any number of processes."""
import contextlib
import errno
import fcntl
import json
import os
import signal
import sqlite3
import subprocess
import sys
from pathlib import Path

from lib import Failure, Playground, check, claudefs, living, must, release, stop_process, wait_for

SCENARIO = {"area": "client", "limit": 300, "gate": ["second_mount", "new_process", "race", "index"]}

LOCKED = "database is locked"
SHELL = """
import json, sqlite3, sys
db = sqlite3.connect(sys.argv[1], timeout=float(sys.argv[2]), isolation_level=None)
for line in sys.stdin:
    try:
        print(json.dumps([row[0] for row in db.execute(line)]), flush=True)
    except sqlite3.Error as error:
        print(json.dumps(str(error)), flush=True)
db.close()
"""


class Connection:
    """In a process of its own. A statement returns its first column, or the text of its error."""

    def __init__(self, mount, name, timeout=0):
        self.process = subprocess.Popen([sys.executable, "-c", SHELL, os.path.join(mount, name), str(timeout)],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def send(self, statement):
        print(statement, file=self.process.stdin, flush=True)

    def receive(self):
        line = self.process.stdout.readline()
        return json.loads(line) if line else f"exit {self.process.wait()}"

    def run(self, statement):
        self.send(statement)
        return self.receive()

    def expect(self, statement, result):
        got = self.run(statement)
        check(got == result, f"`{statement}` gives {got!r}, not {result!r}")
        return self

    def insert(self, value, result=None):
        return self.expect(f"insert into t values ({value})", result or [])

    def close(self):
        self.process.communicate()


def create(mount, name):
    db = sqlite3.connect(os.path.join(mount, name), isolation_level=None)
    db.executescript("pragma journal_mode=wal; create table t(value)")
    db.close()


def check_rows(mount, name, rows):
    db = Connection(mount, name).expect("pragma integrity_check", ["ok"])
    db.expect("select value from t order by value", sorted(rows)).close()


def pid_of(pg, name):
    return living(os.path.join(pg.directory, name + ".pid"))


def second_mount(pg, a, b):
    create(a, "second")
    first, also = Connection(a, "second").insert(1), Connection(a, "second").insert(2)
    other = Connection(b, "second").insert(3, LOCKED)
    log = Path(pg.directory, "b.log")
    wait_for(lambda: f":{a} file=second" in log.read_text(), 10, "a log line that names the first mount")
    check("journal_mode=DELETE" in log.read_text(), "the log names no remedy")
    first.close()
    for _ in range(10):
        other.insert(3, LOCKED)
    check(log.read_text().count("WAL mode") < 10, "the log line is not rate-limited")
    also.process.kill()
    also.close()
    other.insert(3)
    first = Connection(a, "second").insert(4, LOCKED)
    other.expect("pragma journal_mode=delete", ["delete"]).expect("begin", []).expect("select count(*) from t", [3])
    first.expect("select count(*) from t", [3])
    other.close()
    first.insert(4).close()
    check_rows(b, "second", [1, 2, 3, 4])


def new_process(pg, a, b):
    """Each connection is the only one left of those that an earlier process of the mount has admitted."""
    def hand_over():
        must([claudefs(), "mount", "--replace", a])

    def crash():
        old = pid_of(pg, "a")
        os.kill(old, signal.SIGKILL)
        wait_for(lambda: pid_of(pg, "a") not in (None, old), 60, "a successor", 0.02)

    create(a, "new")
    earlier = Connection(a, "new").insert(0)
    survives = any(each["path"] == a and each["survives"] == "everything" for each in pg.status()["local_mounts"])
    changes = [hand_over, crash] if survives else [hand_over]
    for value, change in enumerate(changes, 1):
        change()
        Connection(b, "new").insert(-1, LOCKED).close()
        later = Connection(a, "new").insert(value)
        earlier.close()
        earlier = later
    earlier.close()
    check_rows(b, "new", range(len(changes) + 1))


def race(pg, a, b):
    """Two processes on each mount open the database at once."""
    mounts = (a, b, a, b)
    databases = 5
    connections = [[Connection(mount, f"race-{n}") for mount in mounts] for n in range(databases)]
    for n, racing in enumerate(connections):
        create(a, f"race-{n}")
        for each in racing:
            each.send("select count(*) from t")
        results = [each.receive() for each in racing]
        check(all(result in ([0], LOCKED) for result in results), f"the results are {results}")
        admitted = {mount for mount, result in zip(mounts, results, strict=True) if result == [0]}
        check(len(admitted) < 2, "both mounts have the database open")
        for each in racing:
            each.close()
        Connection(b, f"race-{n}").insert(1).close()


def index(pg, a, b):
    """The header of an encrypted database does not show its mode."""
    def lock(mount, name):
        descriptor = os.open(os.path.join(mount, name), os.O_RDWR | os.O_CREAT)
        try:
            fcntl.lockf(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 128)
        except OSError as error:
            return error.errno
        return 0

    check([lock(a, "secret-shm"), lock(b, "secret-shm")] == [0, errno.EAGAIN], "both mounts have the index")
    check([lock(a, "other"), lock(b, "other")] == [0, 0], "a read lock on another file is refused")


def new_session(pg, a, b):
    """Mount a is fenced twice. Nobody comes the first time. The second time b does, so a's transaction must fail."""
    def outage(meanwhile):
        stopped = pid_of(pg, "a")
        stop_process(stopped)
        try:
            Path(b, "held").write_text("b")  # it waits until a is fenced
            meanwhile()
        finally:
            os.kill(stopped, signal.SIGCONT)

    def hold():
        Path(a, "held").write_text("a")
        os.listdir(a)

    create(a, "session")
    first = Connection(a, "session").insert(1)
    hold()
    outage(lambda: None)
    first.insert(2)
    Connection(a, "session").insert(3).close()
    other = Connection(b, "session").insert(-1, LOCKED)
    first.expect("begin immediate", []).insert(4)
    wal = os.open(os.path.join(a, "session-wal"), os.O_RDWR)
    hold()
    outage(lambda: other.insert(5))
    with contextlib.suppress(OSError):  # as if a process was stopped between two frames
        os.pwrite(wal, b"frame", 1 << 20)
        os.fsync(wal)
        raise Failure("both mounts can write the WAL")
    result = first.run("commit")
    check(result in ("disk I/O error", f"exit {-signal.SIGBUS}"), f"the commit gives {result!r}")  # it maps the index
    first.close()
    other.insert(6).close()
    with pg.fresh_mount() as fresh:
        check_rows(fresh, "session", [1, 2, 3, 5, 6])


def older_mount_first(pg, a, b):
    old = os.path.join(pg.work, "older.mnt")
    os.mkdir(old)
    must([release("CLAUDEFS_0_4_0"), "mount", pg.address(1), old, "--cluster", pg.cluster_file, "-o", "uring=off"])
    create(old, "older")
    first = Connection(old, "older").insert(1)
    Connection(b, "older").insert(-1, LOCKED).close()
    must([claudefs(), "mount", "--replace", old])
    Connection(old, "older").insert(2).close()
    Connection(b, "older").insert(-1, LOCKED).close()
    first.close()
    check_rows(b, "older", [1, 2])
    pg.umount(old)


def run(context):
    pg = Playground(context.work, nodes=1, mount=False).up()
    pg.wait_level()
    if not context.only or "older_mount_first" in context.only:
        pg.admit_older_clients()
    a, b = (pg.mount_again(name, options="uring=off") for name in "ab")
    for step in (second_mount, new_process, race, index, older_mount_first, new_session):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, pg, a, b, limit=120)
    pg.destroy()
