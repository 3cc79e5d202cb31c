"""A cluster has grown from one node to three. Its founder starts with an empty disk while the others are down, and begins anew.

The two beginnings refuse each other, `status` says so on both sides, and the steps of docs/recovery.md bring all files back.
"""
import json
import os
import shutil
import time

import trees
from lib import Playground, call, check, claudefs, clean_environment, kill_group, must, wait_for
from test_grow import free_address, start

SCENARIO = {"area": "nodes", "limit": 240, "gate": False}


def claudefs_at(pg, *arguments):
    return [claudefs(), *arguments, "--cluster", pg.cluster_file]


def tells_of(pg, address, strangers):
    told = json.loads(call(claudefs_at(pg, "status", address, "--json"), 30, env=clean_environment(pg.work)).out)
    return told["cluster"]["state"] != "healthy" and any("begun twice" in alert and strangers in alert for alert in told["alerts"])


def name_others(pg, addresses):
    with open(pg.cluster_file) as f:
        text = f.read()
    check("[cluster]\n" in text, "the cluster file has no [cluster]")
    with open(pg.cluster_file, "w") as f:
        f.write(text.replace("[cluster]\n", "[cluster]\nothers = %s\n" % json.dumps(list(addresses))))


def run(context):
    source = os.path.join(context.work, "source")
    count = trees.sample(source, context.pick(50, 200, 2000))
    pg = Playground(context.work, nodes=1, size="1GiB").up()
    addresses = {node: free_address() for node in (2, 3)}
    for address in addresses.values():
        must(claudefs_at(pg, "cluster", "add-node", "--address", address), env=clean_environment(pg.work))
    later = [start(pg, node) for node in addresses]
    wait_for(lambda: len(pg.is_whole()["nodes"]) == 3, 120, "all shards are on three nodes", 1)
    trees.copy(source, os.path.join(pg.mount, "copy"))
    pg.umount(pg.mount)

    for process in later:
        kill_group(process)
    pg.kill(1)
    shutil.rmtree(pg.data(1))
    os.remove(pg.cluster_file + ".peers")  # with it, the founder would wait for the others
    pg.start(1)
    empty = pg.mount_again("empty")
    check(os.listdir(empty) == [], "the founder has not begun anew")
    later = [start(pg, node) for node in addresses]
    wait_for(lambda: tells_of(pg, pg.address(1), "has nodes 2, 3"), 30, "the founder tells of the others", 0.5)
    wait_for(lambda: tells_of(pg, addresses[2], "has node 1"), 30, "the others tell of the founder", 0.5)
    pg.umount(empty)

    pg.kill(1)
    shutil.rmtree(pg.data(1))
    name_others(pg, addresses.values())
    began = time.monotonic()
    pg.start(1)
    wait_for(lambda: len(pg.is_whole()["nodes"]) == 3, 120, "the founder has its part again", 1)
    seconds = time.monotonic() - began
    trees.compare(source, os.path.join(pg.mount_again("former"), "copy"))
    pg.fsck()
    return "all %d entries are there; whole again after %.0f s" % (count, seconds)
