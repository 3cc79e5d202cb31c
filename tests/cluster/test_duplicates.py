"""Large files that other clients write again take at most 3 % more space than with an exact index.

0.3.0 has an exact index, and passes too: set CLAUDEFS_BIN to compare.
"""
import random
from concurrent.futures import ThreadPoolExecutor

from lib import Playground, check, claudefs, clean_environment, must, noise, wait_for
from test_data_path import MIB, write

SCENARIO = {"area": "space", "limit": 600, "gate": False}

WRITERS = 8


def admin(pg, line):
    must([claudefs(), *line.split(), "--cluster", pg.cluster_file], env=clean_environment(pg.work))


def stored(pg):
    """References follow a commit within seconds."""
    seen = []

    def is_quiet():
        seen.append(pg.status()["space"]["stored"])
        return len(seen) > 3 and seen[-1] == seen[-4]

    wait_for(is_quiet, 90, "a constant number of stored bytes", 1)
    return seen[-1]


def within_bound(pg, before, unique, duplicated):
    excess = (stored(pg) - before - unique) / duplicated
    check(excess <= 0.03, f"{excess:.1%} of the duplicated bytes were stored again")
    return f"{excess:.1%} stored again"


def concurrent(pg):
    content, before = noise("concurrent", 96 * MIB), stored(pg)
    paths = [f"{pg.mount_again(f'rank{n}')}/rank{n}" for n in range(3)]
    with ThreadPoolExecutor(len(paths)) as pool:
        list(pool.map(write, paths, [content] * len(paths)))
    return within_bound(pg, before, len(content), len(content))


def forget_claims(pg):
    """Recent claims of homes, which the node has in memory, would stand in for missing hooks."""
    stored(pg)
    pg.kill(1)
    pg.start(1)
    pg.wait_whole()


def between_volumes(pg, files):
    forget_claims(pg)
    before = stored(pg)
    admin(pg, "volume create second")
    where = pg.mount_again("second", volume="second")
    for name in random.Random(2).sample(sorted(files), len(files)):
        write(f"{where}/{name}", files[name])
    return within_bound(pg, before, 0, sum(map(len, files.values())))


def in_a_clone(pg, files):
    """A new header replaces the first chunk of each file, of about 1/7 MiB."""
    forget_claims(pg)
    admin(pg, "snapshot create default@kept")
    admin(pg, "clone default@kept experiment --wait")
    before, where = stored(pg), pg.mount_again("experiment", volume="experiment")
    names = random.Random(3).sample(sorted(files), len(files))
    for name in names:
        write(f"{where}/{name}", b"a new header" + files[name])
    return within_bound(pg, before, len(names) * MIB // 7, sum(map(len, files.values())))


def run(context):
    pg = Playground(context.work, nodes=1, size="4GiB", mount=False)
    pg.variables = {"CLAUDEFS_PLAYGROUND_SHARDS": "64"}
    pg.up().wait_level()
    sizes = random.Random(1)
    files = {f"file{n}": noise(f"file{n}", sizes.randrange(4 * MIB, 10 * MIB)) for n in range(4 * WRITERS)}
    for writer in range(WRITERS):
        with pg.fresh_mount() as where:
            for name in list(files)[writer::WRITERS]:
                write(f"{where}/{name}", files[name])
    context.steps.run("between_volumes", between_volumes, pg, files, limit=200)
    context.steps.run("in_a_clone", in_a_clone, pg, files, limit=200)
    context.steps.run("concurrent", concurrent, pg, limit=200)
