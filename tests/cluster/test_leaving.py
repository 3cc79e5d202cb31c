"""Of five nodes one is removed while it works and another after it has died, and a third stays because two would be too few.

Files are written meanwhile. Afterwards all is read back, without what the removed nodes had.
"""
import json
import os
import shutil

import trees
from bad_cluster import one_line
from lib import Playground, Prober, call, check, claudefs, clean_environment, must, wait_for

SCENARIO = {"area": "nodes", "limit": 300, "gate": True}


def node_command(pg, *arguments):
    return call([claudefs(), "node"] + list(arguments) + ["--cluster", pg.cluster_file], 240, env=clean_environment(pg.work))


def numbers(pg):
    return [node["id"] for node in pg.status()["nodes"]]


def drained_and_used_again(pg):
    wait_for(lambda: pg.status()["upgrade"]["level"] >= 2, 30, "a new cluster uses what is new", 0.5)
    done = node_command(pg, "drain", "2", "--no-wait")
    check(done.code == 0, "a node is not drained: %s" % done.err)
    wait_for(lambda: pg.status()["drain"]["nodes"] == [2], 10, "the status shows who is drained")
    done = node_command(pg, "use", "2")
    check(done.code == 0 and "takes data again" in done.out, "a node is not used again: %s%s" % (done.out, done.err))
    wait_for(lambda: pg.status()["drain"]["nodes"] == [], 10, "nobody is drained")


def away_on_purpose(pg):
    """The status says why the node is away, and no second one may go meanwhile."""
    done = node_command(pg, "maintenance", "3")
    check(done.code == 0 and "can be stopped" in done.out, "no maintenance: %s%s" % (done.out, done.err))
    pg.kill(3)
    wait_for(lambda: any("maintenance" in alert for alert in pg.status()["alerts"]), 20, "an alert names the maintenance")
    done = node_command(pg, "maintenance", "2")
    check(done.code == 1 and "out of reach" in one_line(done), "a second node at once is answered: %s" % done.err)
    pg.start(3)
    wait_for(pg.is_whole, 60, "node 3 is back", 0.5)
    done = node_command(pg, "use", "3")
    check(done.code == 0, "the maintenance does not end: %s" % done.err)


def run(context):
    noise = os.path.join(context.work, "noise")
    trees.noise(noise, context.pick(48, 200, 600))
    pg = Playground(context.work, nodes=5).up()
    must(["cp", noise, os.path.join(pg.mount, "before")], 300)
    drained_and_used_again(pg)
    wait_for(pg.is_whole, 60, "everything has its redundancy", 0.5)
    away_on_purpose(pg)
    prober = Prober(os.path.join(pg.mount, "probe"))
    done = node_command(pg, "remove", "5")
    check(done.code == 0 and "Node 5 is off the list" in done.out, "node 5 is not removed: %s%s" % (done.out, done.err))
    must(["cp", noise, os.path.join(pg.mount, "during")], 300)
    probed = prober.stop()
    check(not probed["errors"], "operations failed while a node left: %s" % probed["errors"][:5])
    wait_for(lambda: pg.node_pid(5) is None, 30, "the server of the removed node stops")
    shutil.rmtree(pg.node_directory(5))
    pg.kill(4)
    done = node_command(pg, "remove", "4", "--json")
    check(done.code == 0 and json.loads(done.out) == {"node": 4, "done": True}, "a dead node is not removed: %s%s" % (done.out, done.err))
    shutil.rmtree(pg.node_directory(4))
    check(numbers(pg) == [1, 2, 3], "the status shows nodes %s" % numbers(pg))
    status = wait_for(pg.is_whole, 60, "three nodes have everything", 0.5)
    check(status["alerts"] == [], "alerts after nodes have left: %s" % status["alerts"])
    for number, why in (("3", "add a node first"), ("5", "there is no node 5")):
        done = node_command(pg, "remove", number)
        check(done.code == 1 and why in one_line(done), "remove %s is answered: %s" % (number, done.err))
    pg.kill(1)
    fresh = pg.mount_again("fresh", node=2)
    for name in ("before", "during"):
        must(["cmp", noise, os.path.join(fresh, name)], 300)
    return "longest gap %.2f s" % probed["longest_gap"]
