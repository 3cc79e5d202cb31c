"""A node with three data directories loses one under load.

The node goes on, what the disk held is made anew, and `status` names the disk. An empty directory in its place is left alone until somebody
says that the disk is lost; then the new disk is taken in. At the end the node goes back to one disk.
"""
import os
import shutil
import subprocess
import time

from lib import Playground, call, check, check_timing, claudefs, clean_environment, note, wait_for
from test_lost_disks import HELD_UP, Load, read_all

SCENARIO = {"area": "disks", "limit": 300, "gate": True}


class Node:
    """Node 1 of the playground, run with a configuration file that lists its data directories."""

    def __init__(self, pg):
        self.pg = pg
        self.disks = [pg.data(1)] + [os.path.join(pg.node_directory(1), "disk%d" % n) for n in (2, 3)]
        self.file = os.path.join(pg.directory, "server.toml")
        host, port = pg.address(1).split(":")
        with open(self.file, "w") as f:
            f.write('data = [%s]\ncluster = "%s"\nnode = 1\nsize = "%s"\nmetrics = "%s:%d"\nlog-file = "%s"\n' % (
                ", ".join('"%s"' % disk for disk in self.disks), pg.cluster_file, pg.size, host, int(port) + pg.nodes,
                os.path.join(pg.node_directory(1), "log")))
        self.process = None

    def command(self, *more):
        return [claudefs(), "server", "--config", self.file] + list(more)

    def start(self):
        self.process = subprocess.Popen(self.command(), stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                                        stderr=subprocess.DEVNULL, env=clean_environment(self.pg.work))

    def kill(self):
        self.process.kill()
        self.process.wait(30)

    def told(self):
        """What `status` says of it."""
        return next(node for node in self.pg.status()["nodes"] if node["id"] == 1)

    def faults(self):
        return [device["name"] for device in self.told()["devices"] if device["fault"]]


def all_is_there(pg):
    """Whatever is wrong with disks: nothing lacks redundancy."""
    redundancy = pg.status()["redundancy"]
    return redundancy["degraded"] == redundancy["at_risk"] == redundancy["missing_shards"] == 0


def run(context):
    pg = Playground(context.work, size="1GiB").up()
    load = Load(pg)
    pg.kill(1)
    node = Node(pg)
    node.start()
    pg.wait_whole(60)
    time.sleep(context.pick(5, 10, 30))
    devices = node.told()["devices"]
    check([device["name"] for device in devices] == ["data", "data2", "data3"], "status names the devices %s" % devices)
    check(all(device["used"] > 0 for device in devices), "a disk got nothing: %s" % devices)

    before = len(load.done)
    began = time.monotonic()
    shutil.rmtree(node.disks[1], ignore_errors=True)
    wait_for(lambda: node.faults() == ["data2"], 60, "status says which disk failed")
    noticed = time.monotonic() - began
    check(node.told()["disk_fault"] == "" and node.told()["state"] == "up", "the node is out of use: %s" % node.told())
    check(any("runs without its disk %s" % node.disks[1] in alert for alert in pg.status()["alerts"]), "there is no alert")
    wait_for(lambda: all_is_there(pg), 90, "what the disk held is made anew", 0.5)
    took = time.monotonic() - began
    load.check("with one of three disks lost")
    check(len(load.done) > before, "nothing was written while a disk was lost")

    node.kill()
    shutil.rmtree(node.disks[1], ignore_errors=True)  # also what it has made again since
    node.start()
    wait_for(lambda: node.faults() == ["data2"], 60, "the node starts without the disk")
    check(not os.path.exists(os.path.join(node.disks[1], "superblock")), "an empty directory in place of a disk was formatted")
    node.kill()
    paired = call(node.command("--pair-devices"), 30, env=clean_environment(pg.work))
    check(paired.code == 0, "--pair-devices: %s" % paired.err)
    node.start()
    pg.wait_whole(90)
    check(node.faults() == [], "a disk is missing after it was replaced")
    load.check("with the disk replaced")

    node.kill()
    pg.start(1)  # with the first directory only
    pg.wait_whole(90)
    load.stop()
    load.check("at the end")
    read_all(pg, load, 2)
    pg.fsck()
    check_timing(load.slowest < HELD_UP, "a file took %.1f s: a lost disk holds up those who write" % load.slowest)
    pg.destroy()
    note("the loss was noticed after %.1f s" % noticed)
    return "%d files and %d reads right, slowest %.1f s; all made anew %.1f s after a disk was lost" % (
        len(load.done), load.reads, load.slowest, took)
