"""A cluster holds several times what fits on its flash: the rest lies in an S3 server, and reads back."""
import hashlib
import os
import time

from lib import Playground, check, mib, noise, note, wait_for
from stores import CheckingStore
from test_tier import refused, status_of, tier_of

SCENARIO = {"area": "store", "limit": 600, "gate": False}

SIZE = 32 << 20  # of a file; long enough that the mount reads them from the store itself
checksums = {}  # of the files that write() has made, by name


def write(where, names):
    for name in names:
        content = noise(name, SIZE)
        checksums[name] = hashlib.sha256(content).digest()
        with open(os.path.join(where, name), "wb") as f:
            f.write(content)
            f.flush()
            os.fsync(f.fileno())


def compare(where, names):
    for name in names:
        with open(os.path.join(where, name), "rb") as f:
            found = f.read()
        check(hashlib.sha256(found).digest() == checksums[name], "%s reads back as something else" % name)


def run(context):
    store = CheckingStore(context.work).start()
    try:
        return fill_and_empty(context, store)
    finally:
        store.stop()


def fill_and_empty(context, store):
    pg = Playground(context.work, size="300MiB").up()
    done = store.tier("set", "--cluster", pg.cluster_file)
    check(done.code == 0, "tier set: %s%s" % (done.out, done.err))
    about = os.statvfs(pg.mount)
    room = about.f_bavail * about.f_frsize
    names = ["file-%d" % n for n in range(context.pick(2, 4, 8) * room // SIZE)]
    half = len(names) // 2

    began = time.monotonic()
    write(pg.mount, names[:half])
    pg.kill(2)
    write(pg.mount, names[half:half + 8])
    compare(pg.mount, names[:8])
    pg.start(2)
    write(pg.mount, names[half + 8:])
    written = time.monotonic() - began
    status = status_of(pg)
    note("%s written on %s of flash in %.0f s; stored %s, only there %s, in %d objects" % (
        mib(len(names) * SIZE), mib(room), written, mib(status["stored"]), mib(status["only_there"]), status["objects"]))
    check(status["only_there"] > room // 2, "so little lies only in the store: %s" % status)
    refused(tier_of(pg, "off", code=1), "lie only in the bucket")
    pg.wait_whole(120)

    pg.remount()  # without what the mount remembers
    began = time.monotonic()
    compare(pg.mount, names)
    read = time.monotonic() - began
    direct = pg.client_metrics()["claudefs_object_store_read_bytes_total"]
    note("%s of it came from the store without a node between" % mib(direct))
    check(direct > 0, "the mount has read nothing from the store itself")

    most = sum(store.objects().values())
    for name in names:
        os.unlink(os.path.join(pg.mount, name))
    wait_for(lambda: status_of(pg)["stored"] == 0, 120, "deleted files to leave the figures", 2)
    patience = context.pick(0, 0, 2400)  # copies of the metadata name the objects for up to half an hour
    if patience:
        wait_for(lambda: sum(store.objects().values()) < most // 10, patience, "deleted files to leave the store", 10)
    pg.fsck()
    pg.destroy()
    return "%s on %s of flash; written at %s/s, read at %s/s" % (mib(len(names) * SIZE), mib(room), mib(len(names) * SIZE / written),
                                                                mib(len(names) * SIZE / read))
