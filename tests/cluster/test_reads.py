"""Reads fetch little more than programs want, and a mount of an older release reads the same content."""
import os
import time

from lib import Failure, Playground, check, claudefs, mount_metrics, must, note, wait_for
from read_patterns import FILES, heads, make_files, merge, records, stream

SCENARIO = {"area": "client", "limit": 90, "gate": False}

MEBIBYTES = 128


def small_files_come_from_memory(pg):
    contents = {os.path.join(pg.mount, "new%d" % size): os.urandom(size) for size in (20_000, 300_000, 3_000_000)}
    for path, content in contents.items():
        with open(path, "wb") as f:
            f.write(content)
            f.flush()
            os.fsync(f.fileno())
    for path, content in contents.items():
        with open(path, "rb") as f:
            check(f.read() == content, "%s has other bytes than were written" % path)
    metrics = pg.client_metrics()
    fetched = metrics["claudefs_chunks_read_total"] + metrics["claudefs_chunk_parts_read_total"]
    check(fetched == 0, "the mount fetched %d chunks that it had just written" % fetched)


def access_times_stay(pg):
    """Else each open would drop the kernel's pages. Those cannot be checked, since Linux may drop them at any time."""
    def access_time():
        return must(["stat", "--cached=never", "--format=%x", os.path.join(pg.mount, "new20000")], 60).out

    before = access_time()
    time.sleep(6)  # the mount tells the servers
    after = access_time()
    check(after == before, "the access time went from %s to %s" % (before, after))


def leases_count_again_after_a_silence(pg):
    """Nobody asks the shard, so its leases run out once. Until the next regular keep-alive, each stat would be a call."""
    calls = []
    for _ in range(2):  # a keep-alive that is under way just then holds up the next one
        before, began = pg.client_metrics()["claudefs_rpc_calls_total"], time.monotonic()
        while time.monotonic() - began < 13:
            os.stat(os.path.join(pg.mount, "large", "0"))
            time.sleep(0.002)
        calls.append(pg.client_metrics()["claudefs_rpc_calls_total"] - before)
        if calls[-1] < 250:  # some 80 are keep-alives
            return
    raise Failure("stat of one file for 13 s took %s calls" % calls)


def du_asks_for_few_names(pg):
    count = 8000
    large = os.path.join(pg.mount, "large")
    os.mkdir(large)
    for number in range(count):
        os.mknod(os.path.join(large, str(number)))
    pg.remount()
    found = must(["du", "--inodes", large], 120).out.split()[0]
    check(int(found) == count + 1, "du finds %s inodes" % found)
    calls = pg.client_metrics()["claudefs_rpc_calls_total"]
    check(calls < 0.75 * count, "du of %d files took %d calls" % (count, calls))


def readahead_follows_the_reads(pg):
    where = pg.mount_again("readahead")
    device = os.stat(where).st_dev
    setting = "/sys/class/bdi/%d:%d/read_ahead_kb" % (os.major(device), os.minor(device))

    def kib():
        with open(setting) as f:
            return int(f.read())

    def stream_again():
        for number in range(FILES):
            with open("%s/file%d" % (where, number), "rb") as f:
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        stream(where)
        return kib()

    if os.access(setting, os.W_OK):
        check(kib() == 1020, "a new mount reads %d KiB ahead" % kib())
        records(where)
        wait_for(lambda: kib() == 128, 20, "scattered reads lower the kernel's readahead")
        wait_for(lambda: stream_again() == 1020, 20, "streams raise the kernel's readahead")
    pg.umount(where)


def run(context):
    pg = Playground(context.work).up()
    pg.admit_older_clients()
    pg.remount()  # the new mount knows the level at once
    for place in (pg.mount, context.work):
        make_files(place, MEBIBYTES)
    stored = pg.client_metrics()["claudefs_chunks_stored_total"]
    small_files_come_from_memory(pg)
    access_times_stay(pg)
    du_asks_for_few_names(pg)
    leases_count_again_after_a_silence(pg)

    def whole_chunks_for(pattern):
        where = pg.mount_again(pattern.__name__, options="cache=32MiB")
        check(pattern(where) == pattern(context.work), "%s: the mount gives other bytes than were written" % pattern.__name__)
        taken = mount_metrics(os.path.join(pg.directory, pattern.__name__ + ".log"))["claudefs_chunks_read_total"]
        pg.umount(where)
        return taken

    # A record may get a whole chunk where the kernel reads more than half of one. There is a record for each 2 MiB.
    for pattern, most in ((heads, FILES // 4), (records, MEBIBYTES // 2), (merge, 1.1 * stored)):
        taken = whole_chunks_for(pattern)
        note("%s: %d whole chunks of %d" % (pattern.__name__, taken, stored))
        check(taken <= most, "%s took %d whole chunks, and may take %d" % (pattern.__name__, taken, most))

    readahead_follows_the_reads(pg)

    older, newer = os.environ.get("CLAUDEFS_LATEST"), claudefs()
    if not older:
        return "the older mount is skipped: CLAUDEFS_LATEST does not name the executable of an earlier release"
    os.environ["CLAUDEFS_BIN"] = older
    try:
        where = pg.mount_again("older")
    finally:
        os.environ["CLAUDEFS_BIN"] = newer
    check(stream(where) == stream(context.work), "the older mount gives other bytes than were written")
    return "also through an older mount"
