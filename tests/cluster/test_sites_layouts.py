"""Replication and recovery points with three sites, a drained node, an earlier release, the tier, and a restore."""
import json
import os
import time
from pathlib import Path

from lib import Playground, Skip, check, claudefs, clean_environment, free_ports, must, noise, wait_for
from site_tools import await_recovery_point, check_equal, pair_status, wait_for_sync, write_files
from snapshot_tools import admin, refused, snapshot
from stores import MinioStore
from test_backup import restore, use_bucket, wait_for_backup
from test_restore import PASSPHRASE
from test_setup import Machine

SCENARIO = {"area": "sites", "limit": 1800, "gate": False}


def pair(one, other, volume="default"):
    token = admin(other, "site", "token").out
    admin(one, "site", "pair", "--with", other.address(1), "--token", token, "--volume", volume)


def check_point(source, keeper, *pair_filter):
    admin(keeper, "site", "set", "--recovery-interval", "2s", *pair_filter)
    must(["sync", source.mount])
    point = await_recovery_point(keeper, *pair_filter)
    snapshot(keeper, "hold", f"default@{point}")
    must(["diff", "-r", source.mount, f"{keeper.mount}/.snapshots/{point}"], 120)


def three_sites(work):
    sites = a, b, c = [Playground(work, name, nodes=1, size="1GiB").up() for name in "abc"]
    pair(a, b)
    pair(b, c)
    for pg in sites:
        write_files(f"{pg.mount}/{Path(pg.directory).name}", 20)
    b.kill(1)
    Path(a.mount, "large").write_bytes(noise("large", 5 << 20))
    b.start(1)
    wait_for_sync(a, b, c)
    check_equal(a, b)
    check_equal(c, b)
    for pg in (a, c):
        check_point(pg, b, "--site", json.loads(admin(pg, "site", "status", "--json").out)["site"])
    refused(b, "several pairs", "site", "promote", "--from-recovery-point")
    for pg in sites:
        pg.fsck()
        pg.destroy()


def host_without_shards(work):
    """The node that runs the agents stays their host, whichever shards it has."""
    a, b = Playground(work, "one", nodes=1, size="1GiB").up(), Playground(work, "four", nodes=4, size="1GiB").up()
    b.wait_level()
    pair(a, b)
    wait_for_sync(a, b)
    logs = {node: Path(b.node_directory(node), "log") for node in range(1, 5)}
    host = next(node for node, log in logs.items() if "site connected" in log.read_text())
    admin(b, "node", "drain", str(host), limit=300)
    wait_for(lambda: logs[host].read_text().count("a shard has moved to other nodes") == sum(
        name.startswith("claudefs_raft_commit_index_total") for name in b.node_metrics(host)), 60, "no shards")
    admin(a, "volume", "create", "later")
    pair(a, b, "later")
    admin(b, "site", "set", "--recovery-interval", "2s", "--volume", "later")
    wait_for(lambda: pair_status(b, "later")["recovery_point"].get("snapshot"), 60, "a recovery point", 1)
    for pg in (a, b):
        pg.destroy()


def upgrade(pg):
    pg.kill(1)
    pg.start(1)
    admin(pg, "cluster", "upgrade", "--finish")
    pg.wait_level()


def one_site_upgraded(work):
    older, newer = os.environ.get("CLAUDEFS_LATEST"), claudefs()
    if not older:
        raise Skip("CLAUDEFS_LATEST does not name the executable of an earlier release")
    os.environ["CLAUDEFS_BIN"] = older
    a, b = (Playground(work, name, nodes=1, size="1GiB").up() for name in ("old-a", "old-b"))
    pair(a, b)
    write_files(f"{a.mount}/before", 20)
    check_equal(a, b)
    os.environ["CLAUDEFS_BIN"] = newer
    upgrade(b)
    for pg in (a, b):
        Path(pg.mount, Path(pg.directory).name).write_bytes(noise(pg.directory, 1 << 20))
    check_equal(a, b)
    wait_for(lambda: "earlier release" in pair_status(b)["recovery_point"]["problem"], 120, "the lack of points")
    for pg in (a, b):
        check("no recovery point" in admin(pg, "site", "status").out, "status hides the lack of points")
    check(pair_status(b)["state"] == "in_sync", f"the pair is {pair_status(b)}")
    must([older, "site", "status", "--wait", "--cluster", b.cluster_file], 120, env=clean_environment(work))
    upgrade(a)
    check_point(a, b)  # through mounts of the earlier release
    check_point(b, a)
    for pg in (a, b):
        pg.fsck()
        pg.destroy()


def tiered_and_restored(work):
    """A tiered volume is paired with a tenant's. That site is lost, and comes back from its backup with its point."""
    store = MinioStore(work).start()
    try:
        a, b = (Playground(work, name, nodes=1, size="1GiB", mount=False).up() for name in ("tier-a", "tier-b"))
        use_bucket(b, store)
        store.request("PUT", "first")
        done = store.tier("set", "--cluster", a.cluster_file, bucket="first", CLAUDEFS_PASSPHRASE=PASSPHRASE)
        check(done.code == 0, f"tier set: {done.out}{done.err}")
        admin(a, "volume", "create", "cold", "tier=tiered", "dedupe=volume")
        admin(b, "tenant", "create", "lab")
        admin(b, "volume", "create", "cold", "tenant=lab")
        pair(a, b, "cold")
        admin(b, "site", "set", "--recovery-interval", "2s")
        source = a.mount_again("source", volume="cold")
        write_files(f"{source}/small", 20)
        Path(source, "large").write_bytes(noise("large", 5 << 20))
        must(["sync", source])
        await_recovery_point(b)
        wait_for_backup(b, time.time() + 10)  # the image's small files have become chunks under the tenant's key
        Path(source, "late").write_text("late")
        must(["sync", source])
        point = await_recovery_point(b)
        snapshot(b, "hold", f"cold@{point}")
        wait_for_backup(b, time.time())
        b.kill_everything()

        restored = Machine(work, 1, free_ports(1)[0])
        done = restore(restored, store, "--take-over", "--machines", "1")
        check(done.code == 0, f"setup --restore: {done.out}{done.err}")
        top = Path(work, "restored.mnt")
        top.mkdir()
        admin(restored, "mount", f"{restored.address}/cold", top)
        must(["diff", "-r", source, top / ".snapshots" / point], 120)
        wait_for(lambda: pair_status(restored, "cold")["state"] == "restored", 60, "the state `restored`")
        Path(source, "large").rename(f"{source}/renamed")
        must(["sync", source])
        admin(a, "site", "set", "--with", restored.address)
        admin(restored, "site", "resume")
        admin(restored, "site", "status", "--wait", "--timeout", "120")
        for copy in (top, top / ".snapshots" / await_recovery_point(restored)):
            must(["diff", "-r", source, copy], 120)
        admin(restored, "fsck")
        must([claudefs(), "umount", top], env=clean_environment(work))
    finally:
        store.stop()


def run(context):
    for step in (three_sites, host_without_shards, one_site_upgraded, tiered_and_restored):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, context.work, limit=600)
