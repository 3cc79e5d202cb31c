"""Reads fetch little more than programs want, and a mount of an older release reads the same content."""
import os

from lib import Playground, check, claudefs, mount_metrics, note
from read_patterns import FILES, heads, make_files, merge, records, stream

MEBIBYTES = 128


def run(context):
    pg = Playground(context.work).up()
    pg.wait_level()
    pg.remount()  # the new mount knows the level at once
    for place in (pg.mount, context.work):
        make_files(place, MEBIBYTES)
    stored = pg.client_metrics()["claudefs_chunks_stored_total"]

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

    older, newer = os.environ.get("CLAUDEFS_OLDER"), claudefs()
    if not older:
        return "the older mount is skipped: CLAUDEFS_OLDER does not name the executable of an earlier release"
    os.environ["CLAUDEFS_BIN"] = older
    try:
        where = pg.mount_again("older")
    finally:
        os.environ["CLAUDEFS_BIN"] = newer
    check(stream(where) == stream(context.work), "the older mount gives other bytes than were written")
    return "also through an older mount"
