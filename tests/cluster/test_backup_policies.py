"""A complete backup has what volumes with tier=cache share with tiered ones, also after 0.4.0 has left it out."""
import json
import os
import time
from pathlib import Path
from unittest import mock

from lib import Playground, Skip, call, check, claudefs, must, noise, wait_for
from tier_steps import MockBucket

SCENARIO = {"area": "store", "limit": 900, "gate": False}
FILES = {f"file{n}": noise(f"file{n}", 40_000) for n in range(8)}


class BackedUp:
    def __init__(self, work, name):
        self.bucket = MockBucket(work)
        self.pg = Playground(work, name, nodes=1).up()
        self.pg.wait_level()
        done = self.bucket.tier("set", "--cluster", self.pg.cluster_file)
        check(done.code == 0, f"tier set: {done.err}")

    def admin(self, *words, run=must):
        return run([claudefs(), *words, "--cluster", self.pg.cluster_file], 120, env=self.bucket.environment())

    def cache_a_clone(self):
        self.admin("volume", "create", "source", "tier=tiered")
        with self.pg.fresh_mount(volume="source") as source:
            for name, content in FILES.items():
                Path(source, name).write_bytes(content)
        self.admin("clone", "source", "clone")
        self.admin("volume", "set", "clone", "tier=cache")

    def missing_in_next_backup(self):
        now = time.time()

        def is_there():
            newest = json.loads(self.admin("tier", "copies", "--json").out)["copies"][-1:]
            return newest and newest[0]["complete"] and newest[0]["seconds"] > now

        wait_for(is_there, 180, "a complete backup", 1)
        where = Path(self.pg.work, f"backup-{now}")
        where.mkdir()
        self.admin("tier", "open", *self.bucket.options(), "--directory", self.pg.work, "--volume", "clone", where)
        try:
            return [name for name, content in FILES.items() if not has_content(where / name, content)]
        finally:
            must([claudefs(), "umount", where])


def has_content(path, content):
    try:
        return path.read_bytes() == content
    except OSError:
        return False


def policy_change(work):
    cluster = BackedUp(work, "change")
    cluster.cache_a_clone()
    missing = cluster.missing_in_next_backup()
    check(not missing, f"a complete backup lacks {missing}")
    cluster.admin("fsck", "--store")
    cluster.pg.destroy()


def upgrade(work):
    if not os.environ.get("CLAUDEFS_0_4_0"):
        raise Skip("CLAUDEFS_0_4_0 is not set")
    with mock.patch.dict(os.environ, CLAUDEFS_BIN=os.environ["CLAUDEFS_0_4_0"]):
        cluster = BackedUp(work, "upgrade")
        cluster.cache_a_clone()
        check(cluster.missing_in_next_backup(), "0.4.0 has left no gap to close")
    cluster.pg.kill(1)
    cluster.pg.start(1)
    found = cluster.admin("fsck", "--store", run=call)
    check(found.code != 0 and "clone/file0 has content that backups lack" in found.out, f"fsck: {found.out}{found.err}")
    if cluster.pg.status()["upgrade"]["level"] < 5:
        cluster.admin("cluster", "upgrade", "--finish")
    missing = cluster.missing_in_next_backup()
    check(not missing, f"after the upgrade, a complete backup lacks {missing}")
    cluster.admin("fsck", "--store")
    cluster.pg.destroy()


def run(context):
    for step in (policy_change, upgrade):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, context.work, limit=420)
