"""A complete backup has what the volumes' policies promise: after policy changes, rewrites, a new bucket, or 0.4.0."""
import json
import os
import re
import threading
import time
from pathlib import Path
from unittest import mock

from lib import Playground, Skip, call, check, claudefs, must, noise, wait_for
from tier_steps import MockBucket

SCENARIO = {"area": "store", "limit": 1800, "gate": False}
FILES = {f"file{n}": noise(f"file{n}", 40_000) for n in range(8)}
FILES_BYTES = sum(map(len, FILES.values()))


class BackedUp:
    def __init__(self, work, name):
        self.bucket = MockBucket(work)
        self.pg = Playground(work, name, nodes=1).up()
        self.pg.wait_level()
        done = self.bucket.tier("set", "--cluster", self.pg.cluster_file)
        check(done.code == 0, f"tier set: {done.err}")

    def admin(self, *words, run=must):
        return run([claudefs(), *words, "--cluster", self.pg.cluster_file], 120, env=self.bucket.environment())

    def fill_source(self, *policies):
        self.admin("volume", "create", "source", *policies)
        with self.pg.fresh_mount(volume="source") as source:
            for name, content in FILES.items():
                Path(source, name).write_bytes(content)

    def cache_a_clone(self):
        self.admin("clone", "source", "clone")
        self.wait_for_backup()  # by then the index has the clone's references, so only a scan can require its chunks
        self.admin("volume", "set", "clone", "tier=cache")

    def has_backup_after(self, moment):
        newest = json.loads(self.admin("tier", "copies", "--json").out)["copies"][-1:]
        return newest and newest[0]["complete"] and newest[0]["seconds"] > moment

    def wait_for_backup(self):
        now = time.time()
        wait_for(lambda: self.has_backup_after(now), 180, "a complete backup", 1)

    def missing_in_next_backup(self, volume="clone", files=FILES, bucket="cold"):
        self.wait_for_backup()
        where = Path(self.pg.work, f"backup-{time.time()}")
        where.mkdir()
        self.admin("tier", "open", *self.bucket.options(bucket), "--directory", self.pg.work, "--volume", volume, where)
        try:
            return [name for name, content in files.items() if not has_content(where / name, content)]
        finally:
            must([claudefs(), "umount", where])


def has_content(path, content):
    try:
        return path.read_bytes() == content
    except OSError:
        return False


def policy_change(work):
    cluster = BackedUp(work, "change")
    cluster.fill_source("tier=tiered")
    cluster.cache_a_clone()
    missing = cluster.missing_in_next_backup()
    check(not missing, f"a complete backup lacks {missing}")
    cluster.admin("fsck", "--store")
    cluster.pg.destroy()


def repack(work):
    """Servers rewrite the rest of a truncated chunk, and inline data, as new chunks of the tiered volume."""
    cluster = BackedUp(work, "repack")
    cluster.fill_source()
    files = {name: content[:9_000] for name, content in FILES.items()} | {"log": noise("log", 100_000)}
    with cluster.pg.fresh_mount(volume="source") as source:
        with open(Path(source, "log"), "wb", buffering=0) as log:
            for at in range(0, 100_000, 4_000):
                log.write(files["log"][at:at + 4_000])
                os.fsync(log.fileno())
        cluster.admin("volume", "set", "source", "tier=tiered")
        wait_for(lambda: cluster.pg.status()["space"]["stored"] > 420_000, 60, "consolidation", 1)
        for name in FILES:
            os.truncate(Path(source, name), len(files[name]))
    wait_for(lambda: cluster.pg.status()["space"]["stored"] < 200_000, 90, "repacking", 1)
    missing = cluster.missing_in_next_backup("source", files)
    check(not missing, f"a complete backup lacks {missing}")
    cluster.pg.destroy()


def written_across_change(work):
    """A region has inline data from before and after the change to tiered."""
    cluster, content = BackedUp(work, "across"), noise("log", 64_000)
    cluster.admin("volume", "create", "source")
    with cluster.pg.fresh_mount(volume="source") as source, open(Path(source, "log"), "wb", buffering=0) as log:
        for at in range(0, len(content), 4_000):
            if at == 60_000:
                cluster.admin("volume", "set", "source", "tier=tiered")
                time.sleep(1)  # the shards hear of it
            log.write(content[at:at + 4_000])
            os.fsync(log.fileno())
    wait_for(lambda: cluster.pg.status()["counts"]["chunks"], 60, "consolidation", 1)
    check(not cluster.missing_in_next_backup("source", {"log": content}), "a complete backup lacks the log")
    cluster.pg.destroy()


def repack_while_off(work):
    cluster = BackedUp(work, "repack-off")
    cluster.fill_source("dedupe=volume")
    cluster.wait_for_backup()
    cluster.admin("volume", "set", "source", "tier=off")
    files = {name: content[:9_000] for name, content in FILES.items()}
    with cluster.pg.fresh_mount(volume="source") as source:
        for name, content in files.items():
            os.truncate(Path(source, name), len(content))
    wait_for(lambda: 0 < cluster.pg.status()["space"]["stored"] < 100_000, 90, "repacking", 1)
    cluster.admin("volume", "set", "source", "tier=tiered")
    missing = cluster.missing_in_next_backup("source", files)
    check(not missing, f"a complete backup lacks {missing}")
    cluster.pg.destroy()


def off_and_back(work):
    """Required chunks move while their volume has tier=off."""
    cluster = BackedUp(work, "off")
    cluster.fill_source("dedupe=volume")
    wait_for(lambda: cluster.pg.status()["counts"]["chunks"] >= len(FILES), 60, "the index has the chunks", 1)
    cluster.admin("volume", "set", "source", "tier=off")
    cluster.admin("keys", "rotate")
    cluster.admin("keys", "reencrypt", "--no-wait")
    wait_for(lambda: cluster.pg.status()["reclaim"]["done"] >= FILES_BYTES, 90, "the old segments go", 1)
    cluster.admin("volume", "set", "source", "tier=tiered")
    cluster.cache_a_clone()
    missing = cluster.missing_in_next_backup()
    check(not missing, f"a complete backup lacks {missing}")
    cluster.pg.destroy()


class SlowContents(dict):
    """Holds requests for data objects."""

    def __init__(self):
        super().__init__()
        self.may_get, self.may_put, self.has_put = threading.Event(), threading.Event(), threading.Event()

    @staticmethod
    def is_data(path):
        return re.fullmatch(r"/[^/]+/[0-9a-f]+/[0-9a-f]{16}", path)

    def get(self, path):
        if self.is_data(path):
            self.may_get.wait()
        return super().get(path)

    def __setitem__(self, path, body):
        if self.is_data(path):
            self.has_put.set()
            self.may_put.wait()
        super().__setitem__(path, body)


def new_bucket(work):
    """The first backup in an empty bucket has begun when the leaders find that their objects are not there."""
    cluster = BackedUp(work, "bucket")
    cluster.fill_source("tier=tiered")
    cluster.cache_a_clone()
    check(not cluster.missing_in_next_backup(), "the first bucket lacks files")
    contents = cluster.bucket.contents = SlowContents()
    now = time.time()
    cluster.admin("tier", "set", *cluster.bucket.options("other"), "--yes")
    wait_for(lambda: any("/metadata/" in path for path in list(contents)), 90, "the rows of a backup")
    time.sleep(5)  # the coordinator asks the shards for their data
    contents.may_get.set()
    check(contents.has_put.wait(90), "no data goes to the new bucket")
    time.sleep(15)  # long enough to finish a backup that does not wait
    check(not cluster.has_backup_after(now), "a backup is complete, but no data is in the new bucket")
    contents.may_put.set()
    missing = cluster.missing_in_next_backup(bucket="other")
    check(not missing, f"a complete backup lacks {missing}")
    cluster.pg.destroy()


def upgrade(work):
    if not os.environ.get("CLAUDEFS_0_4_0"):
        raise Skip("CLAUDEFS_0_4_0 is not set")
    with mock.patch.dict(os.environ, CLAUDEFS_BIN=os.environ["CLAUDEFS_0_4_0"]):
        cluster = BackedUp(work, "upgrade")
        cluster.fill_source("tier=tiered")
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
    for step in (policy_change, repack, written_across_change, repack_while_off, off_and_back, new_bucket, upgrade):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, context.work, limit=420)
