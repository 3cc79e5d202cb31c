"""The cache on a client's disk: what one mount has read, the next one has, and damage to the cache changes nothing."""
import hashlib
import os
import random

from lib import Playground, check, mount_metrics, wait_for

SCENARIO = {"area": "client", "limit": 60, "gate": True}

FILES = 12


def digests(directory):
    out = []
    for n in range(FILES):
        with open(os.path.join(directory, "file%d" % n), "rb") as f:
            out.append(hashlib.sha256(f.read()).hexdigest())
    return out


def run(context):
    pg = Playground(context.work).up()
    source = random.Random(1)
    for n in range(FILES):
        with open(os.path.join(pg.mount, "file%d" % n), "wb") as f:
            f.write(source.randbytes(4 << 20) if n % 2 else b"a line of text %d\n" % n * 200000)
    os.sync()
    written = digests(pg.mount)
    cache = os.path.join(context.work, "cache")

    def mount(name):
        return pg.mount_again(name, options="cache-dir=%s,cache-size=256MiB" % cache)

    def log(name):
        with open(os.path.join(pg.directory, name + ".log")) as f:
            return f.read()

    def figures(name):
        found = mount_metrics(os.path.join(pg.directory, name + ".log"))
        return [int(found["claudefs_disk_cache_%s_total" % what]) for what in ("hits", "misses", "damaged")]

    def is_on(name):
        return "the disk cache is on" in log(name)

    where = mount("first")
    wait_for(lambda: is_on("first"), 10, "the first cache", 0.05)
    check(digests(where) == written, "the first read through the cache is wrong")
    hits, misses, _ = figures("first")
    check(hits == 0 and misses > FILES, "a new cache had %d hits and %d misses" % (hits, misses))

    second = mount("second")
    check("is the cache of another mount" in log("second"), "the second mount does not say that the directory is in use")
    check(digests(second) == written, "a mount that waits for the cache reads wrong bytes")
    pg.umount(where)
    wait_for(lambda: is_on("second"), 10, "the second mount takes the cache", 0.05)
    pg.umount(second)

    third = mount("third")
    wait_for(lambda: is_on("third"), 10, "the third mount takes the cache", 0.05)
    check(digests(third) == written, "the cache gives wrong bytes")
    again = figures("third")
    check(again == [misses, 0, 0], "hits, misses and damaged of the second read are %s, not %d, 0 and 0" % (again, misses))
    pg.umount(third)

    with open(os.path.join(cache, "claudefs-cache"), "r+b") as f:
        f.seek(1 << 20)
        f.write(source.randbytes(8 << 20))
    fourth = mount("fourth")
    wait_for(lambda: is_on("fourth"), 10, "the fourth mount takes the cache", 0.05)
    check(digests(fourth) == written, "a damaged cache gives wrong bytes")
    damaged = figures("fourth")[2]
    check(damaged > 10, "only %d of the chunks that were overwritten were found out" % damaged)
    return "%d chunks from the disk, %d of them damaged later" % (misses, damaged)
