"""Six nodes have five metadata replicas by default, change to three and back, and then lose two disks at once.

The status says at each step how many failures the cluster survives.
"""
import json
import os
import shutil

from lib import Playground, call, check, claudefs, clean_environment, wait_for

SCENARIO = {"area": "nodes", "limit": 600, "gate": False}


def replicas(pg, *arguments):
    return call([claudefs(), "cluster", "replicas", *arguments, "--cluster", pg.cluster_file], 60,
                env=clean_environment(pg.work))


def await_survival(pg, failures):
    wait_for(lambda: pg.status()["redundancy"]["failures_survived"] == failures, 150,
             f"a cluster that survives {failures} failures", 1)


def replica_alerts(pg):
    return [alert for alert in pg.status()["alerts"] if "cluster replicas 5" in alert]


def run(context):
    small = Playground(context.work, "small", mount=False, size="300MiB").up()
    refused = replicas(small, "5")
    check(refused.code != 0 and "need 5 nodes" in refused.err, f"five replicas on three nodes: {refused.err}")
    small.down()

    pg = Playground(context.work, nodes=6, size="400MiB").up()
    content = os.urandom(20 << 20)
    with open(f"{pg.mount}/file", "wb") as file:
        file.write(content)
        os.fsync(file.fileno())
    await_survival(pg, 2)
    check(not replica_alerts(pg), f"a new cluster alerts: {replica_alerts(pg)}")
    check(replicas(pg, "3").code == 0, "three replicas are refused")
    await_survival(pg, 1)
    check(replica_alerts(pg), "no alert names the fix for weak metadata")
    check(replicas(pg, "4").code == 2, "four replicas are accepted")
    check(replicas(pg, "5").code == 0, "five replicas are refused")
    await_survival(pg, 2)
    told = json.loads(replicas(pg, "--json").out)
    check(told["replicas"] == 5 and told["shards_done"] == told["shards"], f"not all shards have five: {told}")

    pg.kill(1)
    pg.kill(2)
    await_survival(pg, 0)
    with pg.fresh_mount(node=3) as mount:
        with open(f"{mount}/file", "rb") as file:
            check(file.read() == content, "the file differs with two nodes down")
        with open(f"{mount}/new", "wb") as file:
            file.write(content[::-1])
            os.fsync(file.fileno())

    for node in (1, 2):
        shutil.rmtree(pg.data(node))
    pg.start(1)
    wait_for(lambda: any("node remove 2" in alert and "node 1 has a new" in alert for alert in pg.status()["alerts"]),
             60, "an alert that names the node which the new disk waits for", 1)
    pg.kill(1)
    for node in (1, 2):
        pg.start(node)
    pg.wait_whole(150)
    await_survival(pg, 2)
    pg.kill(3)
    pg.kill(4)
    with pg.fresh_mount() as mount, open(f"{mount}/file", "rb") as old, open(f"{mount}/new", "rb") as new:
        check(old.read() == content and new.read() == content[::-1], "the new disks have other content")
    return f"{told['shards']} shards with five replicas survive two failed nodes, and two new disks"
