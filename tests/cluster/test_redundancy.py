"""A volume asks for three copies, and two of five nodes are lost at once, with their disks: all of its files read back.

So is what another volume had stored with less before, and what fsync has answered a moment ago. There is one metadata shard, on
three of the nodes: of these one goes, and one of the others.
"""
import json
import os
import shutil
import time

import trees
from lib import Playground, call, check, claudefs, clean_environment, free_ports, must, note, tail, wait_for

SCENARIO = {"area": "nodes", "limit": 420, "gate": False}

NODES = 5


def with_one_shard(pg):
    """What `playground up` goes on with."""
    os.makedirs(pg.directory)
    nodes = []
    # The playground serves the nodes' metrics at the ports after these.
    for number, port in enumerate(free_ports(2 * NODES)[:NODES]):
        nodes += ["--node", "%d=127.0.0.1:%d" % (number + 1, port)]
    must([claudefs(), "cluster", "init", "--shards", "1", "--trash-hours", "0", "--out", pg.cluster_file] + nodes, 30,
         env=clean_environment(pg.work))
    with open(os.path.join(pg.directory, "playground.json"), "w") as f:
        json.dump({"nodes": NODES, "mount": pg.mount, "size": 512 << 20, "fast_size": 0}, f)
    return pg.up()


def volume(pg, *arguments):
    return call([claudefs(), "volume", arguments[0], "--cluster", pg.cluster_file] + list(arguments[1:]), 60,
                env=clean_environment(pg.work))


def refused(pg, word, policy):
    done = volume(pg, "set", "safe", "ec=" + policy)
    check(done.code == 1 and word in done.err, "ec=%s is answered: %s%s" % (policy, tail(done.out), tail(done.err)))


def write(path, content):
    with open(path, "wb") as f:
        f.write(content)
        f.flush()
        os.fsync(f.fileno())


def victims(pg):
    rows = pg.status()["nodes"]
    holds = [row["id"] for row in rows if any(role.startswith("metadata:") for role in row["roles"])]
    check(len(holds) == 3, "the metadata shard is on %s" % holds)
    return [holds[0], next(row["id"] for row in rows if row["id"] not in holds)]


def run(context):
    source = os.path.join(context.work, "source")
    count = trees.sample(source, context.pick(150, 1000, 5000))
    pg = with_one_shard(Playground(context.work, nodes=NODES, size="512MiB"))
    done = volume(pg, "create", "wide", "ec=4+2")
    check(done.code == 1 and "needs 6 nodes" in done.err and "add-node" in done.err, "ec=4+2 is answered: %s" % tail(done.err))
    done = volume(pg, "create", "safe")
    check(done.code == 0, "no volume can be made: %s" % tail(done.err))
    wait_for(lambda: "wide" not in volume(pg, "list").out, 60, "end of a volume that was refused")
    refused(pg, "1 to 16", "17+1")
    refused(pg, "ec=auto|K+M", "many")
    safe = pg.mount_again("safe", volume="safe")

    # Stored with less by another volume, and then referred to by this one, which changes while it is mounted.
    trees.copy(source, os.path.join(pg.mount, "tree"))
    pg.wait_settled()
    done = volume(pg, "set", "safe", "ec=1+2")
    check(done.code == 0 and "ec=1+2" in done.out, "ec=1+2 is answered: %s%s" % (done.out, done.err))
    rows = {row["name"]: row["ec"] for row in json.loads(volume(pg, "list", "--json").out)}
    check(rows == {"default": "auto", "safe": "1+2"}, "volume list says %s" % rows)
    check("volume 'safe' 1+2" in pg.verb("status").out, "status does not say what the volume asks for")
    trees.copy(source, os.path.join(safe, "tree"))
    large = os.urandom(8 << 20)
    write(os.path.join(safe, "large"), large)
    time.sleep(8)  # small files leave the metadata
    seconds, _ = pg.wait_whole(180)
    note("everything is as it is asked for after %.1f s" % (8 + seconds))

    # In journals only.
    little = {"little-%d" % i: os.urandom(20000 + i) for i in range(20)}
    for name, content in little.items():
        write(os.path.join(safe, name), content)
    lost = victims(pg)
    for node in lost:
        os.kill(pg.node_pid(node), 9)
    for node in lost:
        wait_for(lambda: pg.node_pid(node) is None, 20, "end of node %d" % node)
        shutil.rmtree(pg.node_directory(node))
    living = next(n for n in range(1, NODES + 1) if n not in lost)
    again = pg.mount_again("again", node=living, volume="safe")  # has nothing in memory
    for name, content in little.items():
        check(open(os.path.join(again, name), "rb").read() == content, "%s reads back as something else" % name)
    check(open(os.path.join(again, "large"), "rb").read() == large, "a large file reads back as something else")
    trees.compare(source, os.path.join(again, "tree"))
    write(os.path.join(again, "after"), b"and it goes on")
    check(open(os.path.join(safe, "after"), "rb").read() == b"and it goes on", "writing does not go on")
    return "%d entries, and %d files that were only in journals, read back without nodes %d and %d" % (
        count, len(little), lost[0], lost[1])
