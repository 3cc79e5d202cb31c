"""One small node holds more than its flash: pinned files stay, and the others are read from MinIO."""
import os

from lib import Playground, check, wait_for
from stores import MinioStore
from test_cold import SIZE, compare, write
from test_tier_policy import flash, only_stored

SCENARIO = {"area": "store", "limit": 500, "gate": True}


def overfill(pg):
    space = os.statvfs(pg.mount)
    names = [f"file-{number}" for number in range(space.f_blocks * space.f_frsize // SIZE + 1)]
    pinned = os.path.join(pg.mount, "pinned")
    write(pg.mount, ["pinned"])
    flash("pin", pinned)
    write(pg.mount, names)
    evicted = wait_for(lambda: [name for name in names if only_stored(os.path.join(pg.mount, name))], 120,
                       "a file that has left flash", 2)
    check(only_stored(pinned) == 0, "a pinned file has left flash")
    with pg.fresh_mount() as fresh:
        compare(fresh, ["pinned", *evicted])
    return f"{len(evicted)} of {len(names)} files left flash"


def run(context):
    store = MinioStore(context.work).start()
    try:
        pg = Playground(context.work, nodes=1, size="300MiB").up()
        done = store.tier("set", "--cluster", pg.cluster_file)
        check(done.code == 0, f"tier set: {done.out}{done.err}")
        return overfill(pg)
    finally:
        store.stop()
