"""git, SQLite, a build, fio and locks beside a mount, on a stock kernel with each kind of NFS. A node is killed in the midst of each,
and its NFS server with it. Afterwards a mount finds all that was done."""
import fcntl
import os
import shutil
import sqlite3
import subprocess
import threading
import time

from kdc import Realm
from lib import HERE, Skip, check, guest_command, kill_group, must, note, tail, wait_for
from test_kerberos import HOST_PROGRAMS, USER, WITH_TICKETS, gateway_in, guest_options
from test_nfs import Gateway, export, exported_cluster
from test_pnfs import figure, start_gateways

SCENARIO = {"area": "nfs", "limit": 1800, "gate": False}

KINDS = ("git", "sqlite", "build", "fio", "locks")
OPTIONS = {"3": "vers=3,mountproto=tcp,mountport=PORT,nolock", "4.1": "vers=4.1", "4.2": "vers=4.2", "pnfs": "vers=4.2",
           "krb5p": "vers=4.2,sec=krb5p"}
WORK = r"""
mkdir $h/mnt/marks; mount --bind /marks $h/mnt/marks; cp /lab/nfs_work.sh $h/tmp
mount_nfs proto=tcp,port=PORT,retry=0,OPTIONS server.test:/default/PLACE
as_user 'cd /mnt/nfs; sh /tmp/nfs_work.sh /mnt/marks KINDS'
there umount /mnt/nfs
"""


class Counter:
    """Counts in a file under its lock, through a mount."""

    def __init__(self, path):
        self.path, self.count, self.ends = path, 0, threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        with open(self.path, "r+b", buffering=0) as f:
            while not self.ends.wait(0.2):
                fcntl.lockf(f, fcntl.LOCK_EX)
                os.pwrite(f.fileno(), b"%09d" % (int(os.pread(f.fileno(), 9, 0)) + 1), 0)
                os.fsync(f.fileno())
                self.count += 1
                fcntl.lockf(f, fcntl.LOCK_UN)

    def stop(self):
        self.ends.set()
        self.thread.join(120)
        check(not self.thread.is_alive(), "the mount waits for a lock that nobody has")
        return self.count


def prepare(place, kinds):
    for where in [place] + [os.path.join(place, kind) for kind in kinds]:
        os.mkdir(where)
        shutil.chown(where, USER)
    if "locks" in kinds:
        with open(os.path.join(place, "locks", "counter"), "w") as f:
            f.write("%09d" % 0)
        shutil.chown(f.name, USER)


def compare(place, rounds, counted):
    """What the guest has counted is what a mount finds."""
    git = ["git", "-c", "safe.directory=*", "-C", os.path.join(place, "git")]
    found = {"git": lambda: must(git + ["fsck", "--strict"], 60) and int(must(git + ["rev-list", "--count", "HEAD"], 60).out),
             "sqlite": lambda: sqlite3.connect(os.path.join(place, "sqlite", "data.db")).execute("select count(*) / 5.0 from t").fetchone()[0],
             "build": lambda: int(must([os.path.join(place, "build", "program")], 60).out),
             "locks": lambda: int(open(os.path.join(place, "locks", "counter")).read()) - counted}
    for kind in set(rounds) & set(found):
        check(found[kind]() == rounds[kind], "%s: the guest did %d rounds, the mount finds %s" % (kind, rounds[kind], found[kind]()))


def work(pg, mode, kinds, gateway, lost, more):
    """`lost`: the NFS server that dies with the node. `more`: options of the guest."""
    marks = os.path.join(pg.work, "marks-" + mode)
    os.mkdir(marks)
    os.chmod(marks, 0o777)
    place = os.path.join(pg.mount, "work-" + mode)
    prepare(place, kinds)
    export(pg, "add", "default/work-" + mode, "--to", "127.0.0.1", "--sec", "krb5p" if mode == "krb5p" else "sys")
    script = HOST_PROGRAMS + {"krb5p": WITH_TICKETS, "pnfs": "modprobe nfs_layout_flexfiles"}.get(mode, "") + WORK
    for name, value in (("OPTIONS", OPTIONS[mode]), ("PORT", gateway.port), ("PLACE", "work-" + mode), ("KINDS", " ".join(kinds)), ("USER", USER)):
        script = script.replace(name, str(value))
    log = os.path.join(pg.work, mode + ".guest")
    with open(log, "w") as out:
        guest = subprocess.Popen(guest_command("--timeout", "900", *more, "--share", marks + ":/marks", "--bring",
                                               os.path.join(HERE, "nfs_work.sh") + ":/lab/nfs_work.sh", "--", "sh", "-c", script),
                                 stdin=subprocess.DEVNULL, stdout=out, stderr=out, start_new_session=True)

    def rounds_of(kind):
        path = os.path.join(marks, "rounds-" + kind)
        return int(open(path).read()) if os.path.exists(path) else 0

    def wait_for_round(kind, number):
        wait_for(lambda: guest.poll() is not None or rounds_of(kind) >= number, 180, "round %d of %s over %s" % (number, kind, mode), 0.05)
        check(guest.poll() is None, "%s over %s: %s" % (kind, mode, tail(open(log).read(), 3000)))

    pauses, counter = [], None
    try:
        for number, kind in enumerate(kinds):
            wait_for_round(kind, 1)
            if kind == "locks":
                counter = Counter(os.path.join(place, "locks", "counter"))
                wait_for(lambda: counter.count, 60, "the lock for the mount")
            node = 1 + number % 3
            pg.kill(node)
            lost.kill()
            began, before = time.monotonic(), rounds_of(kind)
            lost.start()
            wait_for_round(kind, before + 2)
            pauses.append("%s %.0f s" % (kind, time.monotonic() - began))
            pg.start(node)
            open(os.path.join(marks, "enough-" + kind), "w").close()
            pg.wait_whole()
        check(guest.wait(180) == 0, "over %s: %s" % (mode, tail(open(log).read(), 3000)))
    finally:
        kill_group(guest)
    compare(place, {kind: rounds_of(kind) for kind in kinds}, counter.stop() if counter else 0)
    note("NFS %s, two rounds after a node was killed: %s" % (mode, ", ".join(pauses)))


def run(context):
    """`--steps` takes kinds of NFS: 3, 4.1, 4.2, pnfs, krb5p."""
    if not os.environ.get("CLAUDEFS_LAB"):
        raise Skip("a stock kernel is needed: set CLAUDEFS_LAB")
    pg, _ = exported_cluster(context)
    modes = context.only or context.pick(["4.2"], list(OPTIONS), list(OPTIONS))
    for mode in modes:
        # Locks by NFS 3 need more services in the guest: the scenario nfs3_locks has them.
        kinds = [kind for kind in context.pick(("git", "sqlite", "locks"), KINDS, KINDS) if (mode, kind) != ("3", "locks")]
        realm = Realm(context.work) if mode == "krb5p" else None
        gateways = start_gateways(pg) if mode == "pnfs" else [gateway_in(pg, realm) if realm else Gateway(pg).start()]
        if realm:
            realm.add_user(USER, "secret")
        work(pg, mode, kinds, gateways[0], gateways[-1], guest_options(realm))
        check(mode != "pnfs" or figure(gateways[0], "layouts_total") > 0, "the guest asked for no layout")
        for gateway in gateways:
            gateway.stop()
        if realm:
            realm.stop()
    pg.fsck()
    pg.destroy()
    return "NFS " + ", ".join(modes)
