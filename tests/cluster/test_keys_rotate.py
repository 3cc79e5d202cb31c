"""Data keys and the cluster's secret are replaced online, and the bucket still restores everything."""
import json
import os
import re
import shutil
import time
from pathlib import Path
from typing import Any

from bad_cluster import one_line
from key_steps import PASSPHRASE, admin, attempt, check_samples, data_directories, keys, leaks, of_nodes, write_sample
from lib import Playground, Prober, check, claudefs, clean_environment, must, wait_for
from stores import Store
from test_restore import restore
from test_upgrade import restart

SCENARIO = {"area": "store", "limit": 1200, "gate": False}
LABELS = ("epoch 0", "epoch 1", "new secret", "epoch 2")


def chunk_versions(pg: Playground) -> set[int]:
    strips = (path for data in data_directories(pg) for path in Path(data, "shards").rglob("*") if path.is_file())
    return {found[1][0] for path in strips for found in re.finditer(rb"CFCK([\1-\4])\1", path.read_bytes())}


def rotate_data_keys(pg: Playground) -> None:
    one_line(attempt(pg, "keys", "reencrypt"), "keys rotate")
    status = keys(pg, "rotate")
    check(of_nodes(status, "key_version") == {2} and status["data"]["epoch"] == 1, f"after the rotation: {status}")
    write_sample(pg.mount, "epoch 1")
    check(chunk_versions(pg) >= {1, 4}, "old and new chunks do not have different keys")
    keys(pg, "reencrypt", "--no-wait")
    restart(pg, 1, claudefs())
    check(keys(pg, "reencrypt")["data"]["oldest_epoch"] == 1, "re-encryption has not ended")
    pg.wait_settled()
    wait_for(lambda: chunk_versions(pg) == {4}, 10, "disks without chunks under the old key", 1)


def restart_all(pg: Playground) -> None:
    for node in (1, 2, 3):
        restart(pg, node, claudefs())


def set_tier(pg: Playground, store: Store) -> None:
    done = store.tier("set", "--cluster", pg.cluster_file, "--prefix", "a/", CLAUDEFS_PASSPHRASE=PASSPHRASE)
    check(done.code == 0, f"tier set: {done.err}")


def replace_secret(pg: Playground, store: Store) -> None:
    removed = shutil.copy(pg.cluster_file, pg.work + "/removed.toml")
    client, mount = pg.work + "/client.toml", pg.work + "/enrolled.mnt"
    token = admin(pg, "client", "token", "--name", "web", "--root").strip()
    must([claudefs(), "enroll", pg.address(1), "--token", token, "--out", client], env=clean_environment(pg.work))
    not_renewed = shutil.copy(client, pg.work + "/not-renewed.toml")
    os.mkdir(mount)
    admin(pg, "mount", pg.address(1), mount, "--log-file", pg.work + "/enrolled.log", file=client)
    probers = [Prober(mount + "/enrolled"), Prober(pg.mount + "/with-secret")]

    finish = ("keys", "secret", "finish")
    one_line(attempt(pg, *finish), "secret begin")
    admin(pg, "keys", "secret", "begin")
    check("keys secret finish" in admin(pg, "keys", "status"), "keys status hides the change of the secret")
    one_line(attempt(pg, *finish), "runs with another cluster file")
    restart_all(pg)
    token = json.loads(admin(pg, "node", "token", "--json", file=removed))["token"]
    one_line(attempt(pg, "server", "--join", pg.address(1), "--token", token, "--address", pg.address(1),
                     "--data", pg.work + "/joining", file=pg.work + "/joining.toml"), "no node can join")
    one_line(attempt(pg, *finish), "would be locked out")
    must([claudefs(), "mount", "--replace", pg.mount], env=clean_environment(pg.work))
    admin(pg, "client", "renew", file=client)
    wait_for(lambda: "tier set" in attempt(pg, *finish).err, 60, "only the bucket is outdated", 1)
    set_tier(pg, store)
    check("newer than this one" in admin(pg, "keys", "status", file=removed), "an old file hides the change")
    admin(pg, *finish)
    check("restart it" in keys(pg, "status")["secret"]["advice"], "keys status hides that nodes admit the old secret")
    restart_all(pg)
    check(keys(pg, "status")["secret"]["state"] == "settled", "the change of the secret does not end")

    one_line(attempt(pg, "client", "list", file=removed), "not of this cluster")
    one_line(attempt(pg, "client", "renew", file=not_renewed), "not of this cluster")
    admin(pg, "client", "renew", file=client)
    check(Path(client).read_text().count("BEGIN CERTIFICATE") == 2, "the client still trusts the old CA")
    write_sample(mount, "new secret")
    for prober in probers:
        errors = prober.stop()["errors"]
        check(not errors, f"operations failed: {errors}")
    pg.umount(mount)
    pg.kill(3)
    one_line(attempt(pg, "server", "--data", pg.data(3), file=removed), "cluster-file is not the one")
    pg.start(3)


def restore_from_bucket(pg: Playground, store: Store) -> None:
    for data in data_directories(pg):
        shutil.rmtree(data)
    os.unlink(pg.cluster_file)
    done = restore(pg, store, "a/", CLAUDEFS_PASSPHRASE=PASSPHRASE)
    check(done.code == 0, f"the cluster file does not come back: {done.err}")
    for node in (1, 2, 3):
        pg.start(node)
    pg.wait_level()
    done = restore(pg, store, "a/", "--take-over")
    check(done.code == 0 and "lost" not in done.out, f"repair: {done.out}{done.err}")
    pg.down()
    pg.up()


def run(context: Any) -> None:
    store = Store(context.work).start()
    try:
        pg = Playground(context.work, size="600MiB").up()
        pg.wait_level()
        set_tier(pg, store)
        write_sample(pg.mount, "epoch 0")
        rotate_data_keys(pg)
        replace_secret(pg, store)
        keys(pg, "rotate")
        write_sample(pg.mount, "epoch 2")
        written = time.time()
        with pg.fresh_mount() as mount:
            check_samples(mount, *LABELS)
        wait_for(lambda: json.loads(admin(pg, "tier", "copies", "--json"))["copies"][-1]["seconds"] > written,
                 240, "a backup", 2)
        pg.down()
        check(sum(store.objects().values()) > 3_000_000, "the bucket lacks the samples")
        found = leaks([*data_directories(pg), context.work + "/s3"], *LABELS)
        check(not found, f"plaintext in {found}")
        restore_from_bucket(pg, store)
        check_samples(pg.mount, *LABELS)
        pg.fsck()
    finally:
        store.stop()
