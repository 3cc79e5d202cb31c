"""Five nodes get labels of three racks while they hold data, and then one rack is lost.

As long as all share one rack, the status says what its loss would cost. Then everything moves, and the loss of two nodes at once stops nothing.
"""
import os

import trees
from lib import Failure, Playground, check, claudefs, clean_environment, must, note, wait_for

SCENARIO = {"area": "nodes", "limit": 600, "gate": False}


def label(pg, racks):
    for node, rack in enumerate(racks, 1):
        done = must([claudefs(), "cluster", "add-node", "--address", pg.address(node), "--rack", rack, "--cluster", pg.cluster_file], 60,
                    env=clean_environment(pg.work))
        check("node %d already" % node in done.out, "a node that got a label is new:\n%s" % done.out)


def told(pg, names):
    """What the status says of racks, once it knows these."""
    racks = pg.status()["redundancy"]["racks"]
    if [rack["name"] for rack in racks] != names:
        raise Failure("the status knows the racks %s" % racks)
    return racks


def all_in_one(pg):
    rack = told(pg, ["x"])[0]
    if rack["lost_bytes"] == 0 or rack["lost_shards"] != pg.status()["cluster"]["shards"]:
        raise Failure("all is in one rack: %s" % rack)  # leaders look at their segments every few seconds
    return True


def after_startup(pg):
    """A cluster that is starting has no alerts about its data."""
    status = pg.status()
    return status["cluster"]["state"] != "starting" and status


def is_spread(pg):
    pg.is_whole()
    racks = told(pg, ["a", "b", "c"])
    if any(rack["lost_bytes"] or rack["lost_shards"] for rack in racks):
        raise Failure("a rack has too much: %s" % racks)
    return pg.status()


def run(context):
    noise = os.path.join(context.work, "noise")
    trees.noise(noise, context.pick(48, 200, 600))
    pg = Playground(context.work, nodes=5).up()
    must(["cp", noise, os.path.join(pg.mount, "before")], 300)
    check(pg.status()["redundancy"]["racks"] == [], "there are racks before anybody named one")
    label(pg, "xxxxx")
    wait_for(lambda: all_in_one(pg), 60, "the status says what is in one rack")
    status = wait_for(lambda: after_startup(pg), 60, "the end of the startup")
    check(any("rack 'x'" in alert for alert in status["alerts"]), "no alert says that all is in one rack")
    label(pg, "aabbc")
    status = wait_for(lambda: is_spread(pg), context.pick(180, 300, 600), "data and metadata in three racks", 1)
    check(not any("rack" in alert for alert in status["alerts"]), "alerts when all is spread: %s" % status["alerts"])
    must(["cp", noise, os.path.join(pg.mount, "after")], 300)
    wait_for(lambda: is_spread(pg), 60, "new data in three racks", 1)
    for node in (3, 4):
        pg.kill(node)
    fresh = pg.mount_again("fresh", node=1)
    for name in ("before", "after"):
        must(["cmp", noise, os.path.join(fresh, name)], 300)
    must(["cp", noise, os.path.join(fresh, "without")], 300)
    must(["cmp", noise, os.path.join(pg.mount, "without")], 300)
    note("a rack with two of five nodes was lost, and all went on")
    for node in (3, 4):
        pg.start(node)
    pg.wait_whole(180)
    pg.fsck()
    return "two racks of three were enough"
