"""Locks over several mounts: closes, the order and cost of waits, the listing, and real programs."""
import contextlib
import fcntl
import json
import multiprocessing
import os
import shutil
import sqlite3
import struct
import time
from pathlib import Path
from unittest import mock

from lib import Playground, Skip, call, check, check_timing, claudefs, mount_metrics, must, release, wait_for
from snapshot_tools import admin

SCENARIO = {"area": "client", "limit": 600, "gate": ["closes", "order", "listing"]}
FORK = multiprocessing.get_context("fork")

HDF5_TURNS = """
import multiprocessing, sys, h5py
def rank(number, path, barrier):
    for turn in range(int(sys.argv[1])):
        if turn % len(paths) == number:
            with h5py.File(path, "a") as file:
                file[str(turn)] = range(turn + 1)
        barrier.wait(30)
        with h5py.File(path, "r") as file:
            assert file[str(turn)][-1] == turn
        barrier.wait(30)
paths = sys.argv[2:]
barrier = multiprocessing.Barrier(len(paths))
ranks = [multiprocessing.Process(target=rank, args=(*each, barrier)) for each in enumerate(paths)]
for each in ranks: each.start()
for each in ranks: each.join()
sys.exit(any(each.exitcode for each in ranks))
"""

HDF5_SWMR = """
import multiprocessing, sys, time, h5py
def write(path):
    with h5py.File(path, "w", libver="latest") as file:
        table = file.create_dataset("rows", (0, 64), "f8", maxshape=(None, 64), chunks=(16, 64))
        file.swmr_mode = True
        barrier.wait(30), barrier.wait(30)
        for row in range(rows):
            table.resize((row + 1, 64))
            table[row] = row
            table.flush()
            time.sleep(0.02)
        barrier.wait(100)
def follow(path):
    barrier.wait(30)
    with h5py.File(path, "r", libver="latest", swmr=True) as file:
        table, seen = file["rows"], 0
        barrier.wait(30)
        while seen < rows:
            table.refresh()
            for seen, values in enumerate(table[seen:], seen + 1):
                assert all(values == seen - 1)
            time.sleep(0.01)
        barrier.wait(100)
rows, paths = int(sys.argv[1]), sys.argv[2:]
barrier = multiprocessing.Barrier(len(paths))
ranks = [multiprocessing.Process(target=follow if n else write, args=(path,)) for n, path in enumerate(paths)]
for each in ranks: each.start()
for each in ranks: each.join()
sys.exit(any(each.exitcode for each in ranks))
"""


def ranks(work, paths):
    """Runs work(rank, path, barrier) in a process for each path."""
    barrier = FORK.Barrier(len(paths))

    def body(rank):
        try:
            work(rank, paths[rank], lambda: barrier.wait(100))
        except BaseException:
            barrier.abort()
            raise

    processes = [FORK.Process(target=body, args=(rank,)) for rank in range(len(paths))]
    for process in processes:
        process.start()
    for process in processes:
        process.join()
    check(not any(process.exitcode for process in processes), "a rank has failed")


def new_file(mounts, name):
    Path(mounts[0], name).write_bytes(bytes(4096))
    return [os.path.join(mount, name) for mount in mounts]


def take_flock(fd):
    fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)


def take_ofd_lock(fd):
    fcntl.fcntl(fd, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0))


def closes(mounts, turns):
    """Linux does not wait for the release that ends these locks."""
    for take in (take_flock, take_ofd_lock):
        paths = new_file(mounts, take.__name__)
        for turn in range(turns):
            fd = os.open(paths[turn % len(paths)], os.O_RDWR)
            take(fd)
            os.close(fd)
        first, second = (os.open(path, os.O_RDWR) for path in paths[:2])
        take(first)
        os.close(os.dup(first))
        with contextlib.suppress(BlockingIOError):
            take(second)
            check(False, "the close of a duplicate has ended the lock")
        os.close(first)
        os.close(second)


def many_closes(mounts):
    """More than the kernel passes on at a time."""
    paths = new_file(mounts, "many")
    fd = os.open(paths[1], os.O_RDWR)
    for _ in range(3):
        fcntl.flock(fd, fcntl.LOCK_SH)  # so each release takes a commit
        shared = [os.open(paths[0], os.O_RDONLY) for _ in range(400)]
        for each in shared:
            fcntl.flock(each, fcntl.LOCK_SH)
        for each in shared:
            os.close(each)
        take_flock(fd)


def listed(pg, *arguments):
    return json.loads(admin(pg, "locks", "--json", *arguments).out)


def append_under_lock(path, text):
    with open(path, "a") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.write(text)


def start_waiter(pg, path, text, count):
    process = FORK.Process(target=append_under_lock, args=(path, text))
    process.start()
    wait_for(lambda: len(listed(pg, "--volume", "default", os.path.basename(path))) == count, 30, "a queued waiter")
    return process


def order(pg, mounts, name="order"):
    paths = new_file(mounts, name)
    with open(paths[0], "w") as holder:
        take_flock(holder)
        waiters = [start_waiter(pg, paths[rank % len(paths)], str(rank), rank + 2) for rank in range(6)]
        waiters[2].kill()
        waiters[2].join()
        fcntl.flock(holder, fcntl.LOCK_UN)
    for waiter in waiters:
        waiter.join()
    check(Path(paths[1]).read_text() == "01345", f"the waiters were served as {Path(paths[1]).read_text()}")


def rpcs(pg):
    return sum(mount_metrics(os.path.join(pg.directory, f"m{number}.log"))["claudefs_rpc_calls_total"]
               for number in range(4))


@contextlib.contextmanager
def at_most_rpcs(pg, limit, count, what):
    """They include keep-alives, of which a busy machine sends more. Yields a list that then holds the figure."""
    before, figure = rpcs(pg), []
    yield figure
    each = (rpcs(pg) - before) / count
    figure.append(f"{each:.1f} RPCs for {what}")
    check_timing(each <= limit, figure[0])


def cost(pg, mounts):
    paths = new_file(mounts, "cost")

    def work(_, path, barrier):
        fd = os.open(path, os.O_RDWR)
        barrier()
        fcntl.flock(fd, fcntl.LOCK_EX)
        fcntl.flock(fd, fcntl.LOCK_UN)

    before = rpcs(pg)
    ranks(work, paths * 32)
    each = (rpcs(pg) - before) / 128
    check(each <= 8, f"each of 128 ranks costs {each:.1f} RPCs")
    return f"{each:.1f} RPCs for each of 128 ranks"


def listing(pg, mounts):
    """The administrator finds a holder that hangs, and evicts its mount."""
    os.mkdir(os.path.join(mounts[0], "run"))
    with pg.fresh_mount() as hanging:
        held, wanted = new_file([hanging, mounts[1]], "run/db")
        with open(held, "r+") as holder:
            fcntl.lockf(holder, fcntl.LOCK_EX, 10, 100)
            waiter = FORK.Process(target=lambda: fcntl.lockf(os.open(wanted, os.O_RDWR), fcntl.LOCK_SH))
            waiter.start()
            wait_for(lambda: len(listed(pg, wanted)) == 2, 30, "the holder and the waiter")
            wait_for(lambda: all(each["program"] for each in listed(pg, wanted)), 30, "the names of the programs")
            first, second = listed(pg, os.path.dirname(wanted))
            expected = {"volume": "default", "path": "/run/db", "state": "held", "kind": "fcntl", "exclusive": True,
                        "start": 100, "end": 109, "pid": os.getpid(), "uid": os.getuid()}
            check(expected.items() <= first.items() and first["mount"].endswith(hanging) and "age_ms" in first,
                  f"the holder is {first}")
            check((second["state"], second["pid"]) == ("waiting", waiter.pid), f"the waiter is {second}")
            check("default/run/db" in admin(pg, "locks").out, "the table lacks the file")
            why = [claudefs(), "why", "--cluster", pg.cluster_file]
            wait_for(lambda: "wait for a lock on default/run/db" in call(why).out, 60, "the diagnosis", 1)
            admin(pg, "client", "evict", first["session"])
            waiter.join()
            check(waiter.exitcode == 0, "the waiter has failed")
            with contextlib.suppress(OSError):
                holder.close()
    wait_for(lambda: not listed(pg, wanted), 30, "the end of all locks")


def run_h5py(program, count, paths):
    if call(["/usr/bin/python3", "-c", "import h5py"]).code != 0:
        raise Skip("python3-h5py is not installed")
    must(["/usr/bin/python3", "-c", program, str(count), *paths], 250)


def hdf5(mounts, turns):
    run_h5py(HDF5_TURNS, turns, [f"{mount}/turns.h5" for mount in mounts])


def swmr(pg, mounts):
    with at_most_rpcs(pg, 6, 300, "a row of SWMR") as figure:
        run_h5py(HDF5_SWMR, 300, [f"{mount}/swmr.h5" for mount in mounts[:3]])
    return figure[0]


def sqlite(pg, mounts):
    paths = [f"{mount}/jobs.db" for mount in mounts] * 2
    with contextlib.closing(sqlite3.connect(paths[0])) as database:
        database.execute("create table results(rank, number)")

    def work(rank, path, _):
        for number in range(15):
            with contextlib.closing(sqlite3.connect(path)) as database, database:
                database.execute("select count(*) from results").fetchall()
                database.execute("insert into results values(?, ?)", (rank, number))
            time.sleep(0.1)

    with at_most_rpcs(pg, 20, 15 * len(paths), "a transaction") as figure:
        ranks(work, paths)
    with contextlib.closing(sqlite3.connect(paths[1])) as database:
        found = [database.execute(query).fetchone()[0]
                 for query in ("select count(*) from results", "pragma integrity_check")]
    check(found == [15 * len(paths), "ok"], f"the database has {found}")
    return figure[0]


def add_to_store(path, position):
    """The system calls of an add to PyTorch's FileStore. Returns the end of what it has read."""
    fd = os.open(path, os.O_RDWR | os.O_CREAT)
    fcntl.flock(fd, fcntl.LOCK_EX)
    size, value = os.lseek(fd, 0, os.SEEK_END), b"0"
    os.lseek(fd, position, os.SEEK_SET)
    while os.lseek(fd, 0, os.SEEK_CUR) < size:
        value = os.read(fd, struct.unpack("I", os.read(fd, 4))[0])
    for text in (b"/key", b"%06d" % (int(value) + 1)):
        os.write(fd, struct.pack("I", len(text)))
        os.write(fd, text)
    fcntl.flock(fd, fcntl.LOCK_UN)
    os.close(fd)
    return size


def count_in_store(paths):
    def work(_, path, barrier):
        position = 0
        barrier()
        for _ in range(100):
            position = add_to_store(path, position)

    ranks(work, paths)
    total = int(Path(paths[0]).read_bytes()[-6:])
    check(total == 100 * len(paths), f"the adds have counted to {total}")


def file_store(pg, mounts):
    with at_most_rpcs(pg, 6, 400, "an add to a FileStore") as figure:
        count_in_store([f"{mount}/store" for mount in mounts])
    count_in_store([f"{mount}/crowded-store" for mount in mounts] * 3)
    return figure[0]


def truncate_under_lock(mounts):
    """After fallocate, Linux sends the same request for ftruncate as to undo a failed write."""
    paths = new_file(mounts, "truncated")
    with open(paths[0], "r+b", 0) as first:
        for _ in range(20):
            fcntl.flock(first, fcntl.LOCK_EX)
            os.ftruncate(first.fileno(), 4096)
            os.posix_fallocate(first.fileno(), 0, 4096)
            fcntl.flock(first, fcntl.LOCK_UN)
            append_under_lock(paths[1], "more")
            check(os.path.getsize(paths[1]) == 4100, "the truncation has no effect")


def remove_together(mounts):
    def work(rank, mount, barrier):
        for step in range(5):
            top = f"{mount}/checkpoint{step}"
            if rank == 0:
                os.makedirs(f"{top}/model")
                for number in range(16):
                    Path(top, "model", str(number)).write_bytes(bytes(5000))
            barrier()
            began = time.monotonic()
            shutil.rmtree(top, ignore_errors=True)
            check_timing(time.monotonic() - began < 0.9, "a removal has waited for a dentry to expire")
            barrier()
            check(not os.path.exists(f"{top}/model/0"), "a removed name is still visible")

    ranks(work, mounts)


def older_mount(pg, mounts):
    with mock.patch.dict(os.environ, CLAUDEFS_BIN=release("CLAUDEFS_0_4_0")):
        older = pg.mount_again("older")
    order(pg, [mounts[0], older], "order-with-older")
    count_in_store([f"{mount}/store-with-older" for mount in (*mounts[:2], older)])
    pg.umount(older)


def run(context):
    pg = Playground(context.work, mount=False).up().admit_older_clients()
    mounts = [pg.mount_again(f"m{number}", options="reactors=4" if number == 3 else None) for number in range(4)]
    turns = context.pick(40, 200, 2000)
    figures = []
    for step, *arguments in ((closes, mounts, turns), (many_closes, mounts), (order, pg, mounts), (cost, pg, mounts),
                             (listing, pg, mounts), (hdf5, mounts, turns // 2), (swmr, pg, mounts),
                             (sqlite, pg, mounts), (file_store, pg, mounts), (truncate_under_lock, mounts),
                             (remove_together, mounts), (older_mount, pg, mounts)):
        if not context.only or step.__name__ in context.only:
            figures.append(context.steps.run(step.__name__, step, *arguments, limit=300).get("figures"))
    return "; ".join(filter(None, figures))
