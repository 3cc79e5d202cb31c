"""A cluster of one node: write, read, restart, compare, destroy."""
import os

import trees
from lib import Playground, check, claudefs, must, wait_for

SCENARIO = {"area": "nodes", "limit": 120, "gate": False}


def bench_writes_new_content(pg):
    for _ in range(2):
        must([claudefs(), "bench", pg.mount, "--big-size", "8MiB", "--files", "2", "--small-files", "2"], 120)
    known = pg.client_metrics()["claudefs_chunks_deduplicated_total"]
    check(known == 0, "claudefs bench wrote %d chunks that the cluster had already" % known)


def run(context, nodes=1):
    source = os.path.join(context.work, "source")
    count = trees.sample(source, context.pick(200, 1500, 10000))
    pg = Playground(context.work, nodes=nodes).up()
    port = int(pg.address(1).rsplit(":", 1)[1])
    check(0 <= port - pg.first_port < 20, "it should look for ports from %d on, and has %d" % (pg.first_port, port))
    copied = trees.copy(source, os.path.join(pg.mount, "copy"))
    trees.compare(source, os.path.join(pg.mount, "copy"))
    pg.wait_whole(60)  # what a node that just started holds is looked at first
    # A new cluster can return to "starting" after it was whole.
    status = wait_for(lambda: (now := pg.status())["cluster"]["state"] != "starting" and now, 60, "the start", 0.5)
    check(len(status["nodes"]) == nodes, "status lists %d nodes" % len(status["nodes"]))
    check(status["cluster"]["state"] == "healthy", "state is %s: %s" % (status["cluster"]["state"], status["alerts"]))
    pg.remount()
    trees.compare(source, os.path.join(pg.mount, "copy"))
    pg.down()
    pg.up()
    trees.compare(source, os.path.join(pg.mount, "copy"))
    pg.wait_whole(60)
    if nodes == 1:
        bench_writes_new_content(pg)
    mount = pg.mount
    pg.destroy()
    check(not os.path.ismount(mount), "destroy left the mount")
    return "%d entries, copied in %.1f s" % (count, copied)
