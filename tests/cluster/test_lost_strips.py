"""Strip files and arena files are deleted or truncated under running nodes, which is noticed without a scrub."""
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

from lib import Done, Playground, call, check, claudefs, clean_environment, wait_for
from strips import arenas, strips
from test_scrub import add_strip_files, check_files, scrub, write_files

SCENARIO = {"area": "disks", "limit": 300, "gate": False}
FILES = 12


def command(pg: Playground, line: str) -> Done:
    return call([claudefs(), *line.split(), "--cluster", pg.cluster_file], 180, env=clean_environment(pg.work))


def strip_files(pg: Playground, node: int) -> list[Path]:
    return [strip.path for strip in strips(pg.data(node)) if not strip.entry]


def lose_arena(pg: Playground, node: int, damage: Callable[[Path], None]) -> None:
    before = strips(pg.data(node))
    damage(before[0].path)
    wait_for(lambda: (now := strips(pg.data(node))) != before and len(now) >= len(before), 60, "a rebuild")
    pg.wait_whole()
    check(scrub(pg)[0]["found"] == 0, "damage is left")


def arena_is_lost(pg: Playground) -> None:
    lose_arena(pg, 1, os.unlink)
    lose_arena(pg, 3, lambda path: os.truncate(path, 7 << 20))
    pg.remount()
    check_files(f"{pg.mount}/files", FILES)


def found_by_a_read(pg: Playground) -> None:
    add_strip_files(pg, 2, 1000)
    for path in strip_files(pg, 2):
        os.unlink(path)
    pg.remount()
    check_files(f"{pg.mount}/files", FILES)
    wait_for(lambda: strips(pg.data(2)), 60, "a rebuild")
    scrub(pg)  # reads skip parity
    pg.wait_whole()


def found_by_fsck(pg: Playground) -> None:
    add_strip_files(pg, 1, 2)
    pg.remount()
    check_files(f"{pg.mount}/files", FILES)  # now the nodes have the files open
    deleted, *_, truncated = strip_files(pg, 1)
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
        for path in arenas(pg.data(node)) + strip_files(pg, node):
            os.truncate(path, 0)
    done = command(pg, "fsck")
    check(done.code == 3 and "lost_content" in done.out and "/files/piece-0" in done.out, done.out)
    wait_for(lambda: "cannot be read" in command(pg, "why").out, 60, "the loss in `why`", 1)
    check(command(pg, "status").code == 0, "the metadata is unavailable")
    check(command(pg, "status --wait available --timeout 1").code == 3, "unreadable files count as available")


def run(context: Any) -> None:
    pg = Playground(context.work, size="1GiB").up()
    pg.wait_level()
    write_files(f"{pg.mount}/files", FILES)
    pg.wait_whole()
    for step in (arena_is_lost, found_by_a_read, found_by_fsck, beyond_repair):
        context.steps.run(step.__name__, step, pg, limit=240)
    pg.destroy()
