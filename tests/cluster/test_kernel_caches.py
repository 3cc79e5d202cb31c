"""The kernel's caches on two mounts: a contested rename has one winner, and pages stay while content is unchanged."""
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib import Playground, check, must, noise, wait_for

SCENARIO = {"area": "client", "limit": 200, "gate": True}


def run(context):
    pg = Playground(context.work, nodes=1).up()
    mounts = [Path(pg.mount), Path(pg.mount_again())]
    context.steps.run("one_winner", one_winner, mounts, context.pick(40, 300, 1000), limit=150)
    context.steps.run("published", published, *mounts)
    context.steps.run("pages", pages, *mounts)
    return f"{len(context.steps.results)} steps"


def claim(mount, source, target):
    time.sleep(random.uniform(0, 0.004))
    try:
        os.rename(mount / source, mount / target)
    except FileNotFoundError:
        return 0
    return 1


def one_winner(mounts, rounds):
    first = mounts[0]
    for name in ("queue", "claimed"):
        (first / name).mkdir()
    (first / "queue/token-0").touch()
    with ThreadPoolExecutor(4) as workers:
        for n in range(rounds):
            for name in (f"file-{n}", f"next-{n}", f"linked-{n}"):
                (first / "queue" / name).touch()
            os.link(first / f"queue/linked-{n}", first / f"queue/link-{n}")
            (first / f"queue/directory-{n}").mkdir()
            for source, target in ((f"file-{n}", f"claimed/{n}"), (f"next-{n}", "queue/latest"),
                                   (f"linked-{n}", f"claimed/linked-{n}"), (f"directory-{n}", f"queue/done-{n}"),
                                   (f"token-{n % 2}", f"queue/token-{1 - n % 2}")):
                claims = [workers.submit(claim, mount, "queue/" + source, target) for mount in mounts * 2]
                winners = sum(each.result() for each in claims)
                check(winners == 1, f"{winners} renames of {source} succeeded")


def published(producer, consumer):
    """A name that was cached in a private directory does not stay cached in a shared one."""
    (producer / "private").mkdir()
    (consumer / "shared").mkdir()
    for n in range(30):
        (producer / "private/result").write_text("x")
        result = producer / "private/result"
        if n % 2:  # the second rename may overtake the first one's invalidation
            result = result.rename(producer / "shared/staged")
        result.rename(producer / f"shared/{n}")
        (consumer / f"shared/{n}").rename(consumer / f"shared/consumed-{n}")
        check(not (producer / f"shared/{n}").exists(), "the producer still sees a consumed file")


def pages(reader, writer):
    size = 1 << 20
    (writer / "model").write_bytes(noise("old", size))

    def stays_cached():
        check((reader / "model").read_bytes() == noise("old", size), "wrong content")
        must(["chmod", "640", writer / "model"])
        os.link(writer / "model", writer / "link")
        os.unlink(writer / "link")
        return int(must(["fincore", "--bytes", "--noheadings", "--output=RES", reader / "model"]).out) == size

    wait_for(stays_cached, 20, "pages that survive a chmod and a link")  # the kernel may evict them at any time
    before = (writer / "model").stat()
    with open(writer / "model", "r+b") as file:
        file.write(noise("new", size))
    os.utime(writer / "model", ns=(before.st_atime_ns, before.st_mtime_ns))
    check((reader / "model").read_bytes() == noise("new", size), "stale pages after a write that kept size and mtime")
