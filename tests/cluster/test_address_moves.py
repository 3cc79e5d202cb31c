"""The floating addresses of a node that dies move to the others. `address` has the same with clients at work."""
import os
import signal

from lib import IS_ROOT, Skip, check, claudefs, is_at_newest_level, wait_for
from test_address import SERVED, Watch, make_cluster, settled

SCENARIO = {"area": "nfs", "limit": 200, "gate": True}


def run(context):
    if not IS_ROOT:
        raise Skip("needs root, for network namespaces")
    _, nodes, _ = make_cluster(context.work)
    status = [claudefs(), "status", "--cluster", os.path.join(context.work, "cluster.toml")]
    wait_for(lambda: is_at_newest_level(nodes[0].call(status).out), 60, "the newest level", 1)
    watch = Watch(nodes)
    settled(nodes, watch)
    holder = wait_for(lambda: watch.holders(SERVED), 60, "a holder of the address")[0]
    holder.signal(signal.SIGKILL)
    wait_for(lambda: set(watch.holders(SERVED)) - {holder}, 60, "another holder of the address")
    settled([node for node in nodes if node is not holder], watch)
    watch.stop()
    check(not watch.errors, f"an address was at two nodes: {watch.errors[:3]}")
