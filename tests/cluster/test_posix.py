"""The conformance suite and the differential fuzzer on two mounts of one cluster; the suite on a local directory, too."""
import os
import re
import sys
from concurrent.futures import ThreadPoolExecutor

from lib import ROOT, SEED, Playground, check, must, note, tail, call

SCENARIO = {"area": "client", "limit": 600, "gate": True}

POSIX = os.path.join(ROOT, "tests", "posix")


def suite(*arguments, limit):
    done = call([sys.executable, "-B", os.path.join(POSIX, "run")] + list(arguments), limit)
    check(done.code == 0, "tests/posix/run %s:\n%s%s" % (" ".join(arguments), tail(done.out, 6000), tail(done.err)))
    return done.out.strip().splitlines()[-1]


def fuzz(context, *arguments):
    done = must([sys.executable, "-B", os.path.join(POSIX, "fuzz"), *arguments, "--operations", str(context.pick(2400, 20000, 1000000)),
                 "--seconds", str(context.pick(200, 200, 7200))], context.pick(200, 400, 9000))
    return re.search(r"\d+ operations.*", done.out).group(0)


def run(context):
    local = os.path.join(context.work, "local")
    os.mkdir(local)
    if context.size != "quick":
        note("on a local directory: " + suite(local, limit=120))
    pg = Playground(context.work).up()
    second = pg.mount_again("second", node=2, options="names=sync")
    passed = suite(pg.mount, second, limit=300)
    note("on two mounts, the second with names=sync: " + passed)
    if context.size != "quick":
        note("the other way round: " + suite(second, pg.mount, limit=300))
    sides = (pg.mount, local, "--second", second)
    figures = fuzz(context, *sides, "--seed", str(SEED))
    with ThreadPoolExecutor() as pool:
        seeds = [str(SEED + 100_000 * (number + 1)) for number in range(context.pick(0, 2, 2))]
        for said in pool.map(lambda seed: fuzz(context, *sides, "--shared", "--seed", seed), seeds):
            note("in shared folders: " + said)
    return "%s; fuzzer: %s" % (passed, figures)
