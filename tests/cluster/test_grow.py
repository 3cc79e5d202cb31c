"""A fourth node is added to three under load.

Every server and mount learns of it by itself; it takes new data, then its part of the old data and of the metadata. All is read back
and compared, fsck finds nothing, and then one of the old nodes is killed and all goes on. Mistakes get one clear line.
"""
import os
import subprocess
import threading
import time

import trees
from bad_cluster import one_line
from lib import Failure, Playground, Prober, call, check, claudefs, clean_environment, free_ports, kill_group, must, note, tail, wait_for

SCENARIO = {"area": "nodes", "limit": 900, "gate": False}

SKEW_MOST = 0.05


def free_address():
    return "127.0.0.1:%d" % free_ports(1)[0]


def add(pg, address):
    done = must([claudefs(), "cluster", "add-node", "--address", address, "--cluster", pg.cluster_file], 60,
                env=clean_environment(pg.work))
    check("claudefs server --node 4 " in done.out, "add-node does not say how to start node 4:\n%s" % done.out)
    return done.out


def argv_of(pg, node, *more):
    return [claudefs(), "server", "--cluster", pg.cluster_file, "--node", str(node), "--data", pg.data(node), "--size", pg.size,
            "--metrics", "off"] + list(more)


def start(pg, node):
    """As the playground starts its own."""
    os.makedirs(pg.node_directory(node), exist_ok=True)
    return subprocess.Popen(argv_of(pg, node, "--log-file", os.path.join(pg.node_directory(node), "log"), "--pid-file",
                                    os.path.join(pg.node_directory(node), "pid")), env=clean_environment(pg.work),
                            stdin=subprocess.DEVNULL, start_new_session=True)


def mistakes_are_told(pg):
    done = call(argv_of(pg, 9, "--log-level", "error"), 30, env=clean_environment(pg.work))
    check(done.code == 1 and "add-node" in done.err, "a server with a number that nobody knows says: %s" % done.err)
    check(not os.path.exists(os.path.join(pg.data(9), "superblock")), "a server with a wrong number left something behind")
    done = call([claudefs(), "cluster", "add-node", "--address", "host4", "--cluster", pg.cluster_file], 30,
                env=clean_environment(pg.work))
    check(done.code == 1 and "HOST:PORT" in one_line(done), "an address without a port is answered: %s" % done.err)


class Writer:
    """Copies a tree again and again until told to stop; each copy is compared at the end."""

    def __init__(self, source, directory):
        self.source, self.directory, self.copies, self.error = source, directory, 0, ""
        self.stopping = False
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        while not self.stopping:
            done = call(["cp", "-a", self.source, "%s-%d" % (self.directory, self.copies)], 240)
            if done.code != 0:
                self.error = tail(done.err)
                return
            self.copies += 1
            time.sleep(0.5)

    def stop(self):
        self.stopping = True
        self.thread.join(300)
        check(not self.thread.is_alive() and not self.error, "writing while the cluster grew failed: %s" % self.error)


def spread(pg):
    """The status once data and metadata are where they should be."""
    status = pg.is_whole()
    new = status["nodes"][3]
    led, held = [int(n) for role in new["roles"] if role.startswith("metadata:") for n in role[9:].split("/")] or [0, 0]
    balance = status["balance"]
    if balance["skew"] < SKEW_MOST and balance["waiting"] == 0 and balance["done"] > 0 and held >= 8 and led > 0:
        return status
    raise Failure("balance %s, the new node has %d shards and leads %d" % (balance, held, led))


def run(context):
    source = os.path.join(context.work, "source")
    trees.sample(source, context.pick(400, 2000, 10000))
    noise = os.path.join(context.work, "noise")
    trees.noise(noise, context.pick(320, 600, 1000))
    pg = Playground(context.work, size="2GiB").up()
    pg.wait_whole(30)  # what nodes that just started hold is looked at first
    must(["cp", noise, os.path.join(pg.mount, "noise")], 300)
    idle = pg.mount_again("idle", node=2)  # knows three nodes, and is not used until the end
    mistakes_are_told(pg)
    address = free_address()
    add(pg, address)
    check("already" in add(pg, address), "the same address, added twice, is a new node")
    waits = pg.is_whole()  # nothing counts on it yet
    check(len(waits["nodes"]) == 3 and any("node 4" in alert for alert in waits["alerts"]), "added, not started: %s" % waits["alerts"])
    writer = Writer(source, os.path.join(pg.mount, "during"))
    prober = Prober(os.path.join(pg.mount, "probe"))
    server = start(pg, 4)
    try:
        started = time.monotonic()
        wait_for(lambda: len(pg.status()["nodes"]) == 4, 30, "the new node in the status")
        time.sleep(context.pick(5, 20, 60))
        writer.stop()
        status = wait_for(lambda: spread(pg), context.pick(240, 400, 900), "data and metadata on the new node", 1)
        seconds = time.monotonic() - started
        probed = prober.stop()
        check(not probed["errors"], "operations failed while the cluster grew: %s" % probed["errors"][:5])
        used = [node["raw_used"] / node["raw_total"] for node in status["nodes"]]
        note("skew %.1f %% of the room for data, %.1f %% of all; longest gap %.2f s" % (
            100 * status["balance"]["skew"], 100 * (max(used) - min(used)), probed["longest_gap"]))
        check(max(used) - min(used) < SKEW_MOST, "nodes are used unevenly: %s" % used)
        copies = ["during-%d" % n for n in range(writer.copies)]
        must(["cmp", noise, os.path.join(idle, "noise")], 300)
        for copy in copies:
            trees.compare(source, os.path.join(idle, copy))
        pg.fsck()
        pg.kill(1)
        fresh = pg.mount_again("fresh", node=2)
        must(["cmp", noise, os.path.join(fresh, "noise")], 300)
        trees.compare(source, os.path.join(fresh, copies[-1]))
        must(["cp", "-a", source, os.path.join(fresh, "after")], 300)
        trees.compare(source, os.path.join(fresh, "after"))
        pg.start(1)
        pg.wait_whole(120)
        pg.fsck()
        # Everybody starts again with the cluster file of the beginning.
        pg.down()
        server.terminate()
        server.wait(60)
        server = start(pg, 4)
        pg.up()
        wait_for(lambda: len(pg.is_whole()["nodes"]) == 4, 90, "four nodes after a restart of all", 0.5)
        trees.compare(source, os.path.join(pg.mount, "after"))
        return "%d copies while it grew; even after %.0f s" % (writer.copies, seconds)
    finally:
        if server.poll() is None:
            server.terminate()
            try:
                server.wait(30)
            except subprocess.TimeoutExpired:
                kill_group(server)
