"""Nodes whose data lies on a raw device: a loop device where the machine has them, and a file in the place of one.

A node alone formats it, refuses what carries something, and finds it again. In a cluster nodes move from directories to devices one by one, are
killed, and have damage on the device found and mended by a scrub.
"""
import json
import os
import random
import shutil
import signal
import subprocess

from bad_cluster import one_line
from lib import IS_ROOT, Playground, call, check, claudefs, clean_environment, must, note, wait_for
from test_devices import compare, pair, server, write

SCENARIO = {"area": "disks", "limit": 480, "gate": True}

DAMAGED = []
UNITS_AT = 5 << 20  # behind superblocks and the first group's table (docs/formats/device.md)


def make_file(path, gib):
    must(["fallocate", "--length", "%dGiB" % gib, path], 60)
    return path


class LoopDevice:
    """Of a file; where there are none, the file itself."""

    def __init__(self, file):
        done = call(["losetup", "--find", "--show", file], 20) if IS_ROOT else None
        self.made = done is not None and done.code == 0
        self.path = done.out.strip() if self.made else file

    def detach(self):
        if self.made:
            must(["losetup", "--detach", self.path], 20)


def alone(context):
    """A cluster of one, started by hand as in docs/devices.md."""
    file = make_file(os.path.join(context.work, "disk.img"), 1)
    device = LoopDevice(file)
    try:
        return stand_alone(context, device)
    finally:
        device.detach()


def stand_alone(context, device):
    fast = os.path.join(context.work, "fast")
    argv = [claudefs(), "server", "--data", device.path, "--fast", fast, "--listen", "127.0.0.1:29771", "--metrics", "off"]
    environment = clean_environment(context.work)

    def start():
        with open(os.path.join(context.work, "log"), "a") as log:
            return subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment)

    def serves():
        with open(os.path.join(context.work, "log")) as log:
            return log.read().count(" serving") == starts

    one_line(call(argv[:4] + argv[6:], 15, env=environment), os.path.basename(device.path), "raw device", "--fast")
    if shutil.which("mkfs.ext4"):
        must(["mkfs.ext4", "-q", "-F", device.path], 60)
        refused = call(argv, 15, env=environment)
        one_line(refused, os.path.basename(device.path), "ext4", "wipefs --all", "dd if=/dev/zero")
        must(["sh", "-c", refused.err.split("`")[1]], 60)  # the mend, as it is told
    starts = 0
    for _ in range(2):
        process = start()
        starts += 1
        try:
            wait_for(serves, 30, "the node serves from %s" % device.path)
            one_line(call(argv, 15, env=environment), os.path.basename(device.path), "in use")
        finally:
            process.terminate()
            check(process.wait(60) == 0, "the server ended with %s" % process.returncode)
    return "on %s" % ("a loop device" if device.made else "a file")


def move(pg, node, make):
    """From its directory to a raw device, which stands at the same place."""
    pg.kill(node)
    shutil.rmtree(pg.data(node))
    make(pg.data(node))
    one_line(server(pg, node), "is empty", "--pair-devices")
    pair(pg, node)
    pg.start(node)
    return pg.wait_whole(90)[0]


def damage(pg, node):
    """Flips bytes in what the device holds, and in its table; few enough for the device to stay in use. Gives how many."""
    noise = random.Random(node)
    with open(pg.data(node), "r+b") as device:
        for begin, step, count, most in ((1 << 20, 4096, 16, 2), (UNITS_AT, 1 << 20, 64, 8)):
            found = []
            for at in range(begin, begin + count * step, step):
                device.seek(at)
                used = [i for i, byte in enumerate(device.read(4096)) if byte]
                if used:
                    found.append(at + noise.choice(used))
            check(len(found) >= most // 2, "there is little on the device of node %d to damage: %s" % (node, found))
            for at in noise.sample(found, min(most, len(found))):
                device.seek(at)
                byte = device.read(1)[0]
                device.seek(at)
                device.write(bytes([byte ^ 0x20]))
                DAMAGED.append(at)
        device.flush()
        os.fsync(device.fileno())
    return len(DAMAGED)


def refuses_shrunk_device(pg, node):
    os.kill(pg.node_pid(node), signal.SIGTERM)  # a crash may lose the newest rows of the strip index
    wait_for(lambda: not pg.node_pid(node), 60, "the end of node %d" % node)
    path = pg.data(node)
    size = os.path.getsize(path)
    os.truncate(path, size // 2)
    modified = os.stat(path).st_mtime_ns
    for _ in range(2):
        one_line(server(pg, node), "has shrunk from %d" % size, "restore its size", "--pair-devices")
    check(os.stat(path).st_mtime_ns == modified, "the refused device was written to")
    os.truncate(path, size)


def in_a_cluster(context):
    pg = Playground(context.work, size="2GiB", fast_size="256MiB").up()
    base = os.path.join(pg.mount, "files")
    os.mkdir(base)
    done = list(range(context.pick(20, 60, 300)))
    for number in done:
        write(base, number)
    pg.wait_whole(60)
    took = []
    for node in (1, 2, 3):
        took.append(move(pg, node, lambda path: make_file(path, 2)))
        write(base, len(done))
        done.append(len(done))
    pg.remount()
    compare(base, done)
    for node in pg.status()["nodes"]:
        data = node["devices"][0]
        check(data["directory"] == pg.data(node["id"]) and 0 < data["used"] < data["total"] <= data["free"] + data["used"],
              "the raw device of node %d: %s" % (node["id"], data))
        check(node["raw_total"] - node["raw_used"] <= data["total"], "the fast device counts as free space: %s" % node)
    pg.kill_everything()
    pg.up()
    compare(base, done)
    places = damage(pg, 2)
    scrubbed = call([claudefs(), "scrub", "--cluster", pg.cluster_file, "--json"], 120, env=clean_environment(pg.work))
    check(scrubbed.code == 0, "claudefs scrub: exit %d\n%s%s" % (scrubbed.code, scrubbed.out, scrubbed.err))
    told = json.loads(scrubbed.out)
    check(told["found"] > 0 and told["unrepaired"] == 0, "scrub says %s" % told)
    note("damaged %d places; found %d copies" % (places, told["found"]))
    pg.wait_whole(60)
    pg.remount()
    refuses_shrunk_device(pg, 1)  # it stays down, so that node 2 is needed
    compare(base, done)
    pg.start(1)
    pg.wait_whole(60)
    pg.fsck()
    pg.destroy()
    return "%d files; moved in %s s; %d damaged places mended" % (len(done), " ".join("%.1f" % seconds for seconds in took), places)


def run(context):
    context.steps.run("alone", alone, context, limit=120)
    context.steps.run("in_a_cluster", in_a_cluster, context, limit=240)
