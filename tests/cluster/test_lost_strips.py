"""Strip files are deleted or truncated under running nodes: fsck or a read notices, without a scrub."""
import os
from typing import Any

from lib import Done, Playground, call, check, claudefs, clean_environment, wait_for
from test_scrub import check_files, scrub, shard_files, write_files

SCENARIO = {"area": "disks", "limit": 300, "gate": False}
FILES = 12


def command(pg: Playground, line: str) -> Done:
    return call([claudefs(), *line.split(), "--cluster", pg.cluster_file], 180, env=clean_environment(pg.work))


def delete_strips(pg: Playground, node: int) -> None:
    for path in shard_files(pg, node):
        os.unlink(path)


def found_by_a_read(pg: Playground) -> None:
    delete_strips(pg, 2)
    pg.remount()
    check_files(f"{pg.mount}/files", FILES)
    wait_for(lambda: shard_files(pg, 2), 60, "a rebuild")
    scrub(pg)  # reads skip parity
    pg.wait_whole()


def found_by_fsck(pg: Playground) -> None:
    pg.remount()
    check_files(f"{pg.mount}/files", FILES)  # now the nodes have the files open
    deleted, *_, truncated = shard_files(pg, 1)
    os.unlink(deleted)
    os.truncate(truncated, os.path.getsize(truncated) - 1)
    done = command(pg, "fsck")
    check(done.code == 3 and done.out.count("on node 1 was deleted or truncated") == 2, done.out)
    check("segments: " in done.err and "\033" not in done.err, f"progress in a pipe: {done.err!r}")
    wait_for(lambda: command(pg, "fsck").code == 0, 60, "the rebuild", 1)
    check(scrub(pg)[0]["found"] == 0, "damage is left")
    check(not command(pg, "fsck --quiet").err, "--quiet prints progress")


def beyond_repair(pg: Playground) -> None:
    pg.umount(pg.mount)
    check(command(pg, "status --wait available --timeout 30").code == 0, "the cluster is not available")
    for node in (1, 2, 3):
        for path in shard_files(pg, node):
            os.truncate(path, 0)
    done = command(pg, "fsck")
    check(done.code == 3 and "lost_content" in done.out and "/files/piece-0" in done.out, done.out)
    wait_for(lambda: "cannot be read" in command(pg, "why").out, 60, "the loss in `why`", 1)
    check(command(pg, "status").code == 0, "the metadata is unavailable")
    check(command(pg, "status --wait available --timeout 1").code == 3, "unreadable files count as available")


def run(context: Any) -> None:
    pg = Playground(context.work, size="1GiB").up()
    write_files(f"{pg.mount}/files", FILES)
    pg.wait_whole()
    for step in (found_by_a_read, found_by_fsck, beyond_repair):
        context.steps.run(step.__name__, step, pg, limit=240)
    pg.destroy()
