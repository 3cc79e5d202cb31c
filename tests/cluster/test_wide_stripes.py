"""Wide stripes on real servers: 24 nodes lose three, rebuild and are restored; 11 nodes grow to 12, and free space."""
import itertools
import json
import os
import shutil
import signal
import threading
from collections import Counter
from pathlib import Path

import test_grow
from lib import IS_ROOT, Playground, Skip, check, claudefs, enter_own_network, must, noise, wait_for
from test_backup_policies import has_content
from tier_steps import MockBucket

SCENARIO = {"area": "nodes", "limit": 1500, "gate": False}
MIB = 1 << 20


def write(top, name, size):
    content = noise(name, size)
    with open(Path(top, name), "wb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())
    return {name: content}


def check_files(pg, files):
    with pg.fresh_mount() as top:
        wrong = [name for name, content in files.items() if not has_content(Path(top, name), content)]
    check(not wrong, f"these files are lost or differ: {wrong}")


def strip_bytes(pg):
    return sum(pg.node_metrics(node)["claudefs_shard_bytes"] for node in range(1, pg.nodes + 1))


def three_without_a_common_shard(pg):
    """Metadata has five replicas, so it survives any two nodes, but not any three."""
    shards = {node: [name for name in pg.node_metrics(node) if name.startswith("claudefs_raft_commit_index_total")]
              for node in range(2, pg.nodes + 1)}
    return next(nodes for nodes in itertools.combinations(shards, 3)
                if max(Counter(shard for node in nodes for shard in shards[node]).values(), default=0) < 3)


def is_rebuilt(pg):
    redundancy = pg.status()["redundancy"]
    check(redundancy["unreadable_segments"] == 0, f"segments are unreadable: {redundancy}")
    return redundancy["degraded"] == redundancy["at_risk"] == 0


def lose_three_and_restore(work):
    enter_own_network()  # 24 nodes need more ports than a playground has to itself
    bucket, pg = MockBucket(work), Playground(work, "large", nodes=24, size="2GiB").up()

    def admin(*words):
        return must([claudefs(), *words, "--cluster", pg.cluster_file], 300, env=bucket.environment()).out

    pg.wait_level()
    pg.wait_whole(180)
    check("layout: 16+3" in admin("status"), "24 nodes do not default to 16+3")
    admin("volume", "set", "default", "ec=16+3")  # so that short segments survive three nodes too
    pg.remount()
    files = write(pg.mount, "before", 60 * MIB)
    check(strip_bytes(pg) < 1.25 * 60 * MIB, f"60 MiB take {strip_bytes(pg) / MIB:.0f} MiB of strips")

    victims = [pg.node_pid(node) for node in three_without_a_common_shard(pg)]
    writer = threading.Thread(target=lambda: [files.update(write(pg.mount, f"during{n}", 20 * MIB)) for n in range(6)])
    writer.start()
    wait_for(lambda: Path(pg.mount, "during1").exists(), 120, "the second file", 0.01)
    for pid in victims:
        os.kill(pid, signal.SIGKILL)
    writer.join(240)
    check(len(files) == 7, "a write has failed, or hangs")
    check_files(pg, files)
    wait_for(lambda: pg.status()["redundancy"]["degraded"] + pg.status()["redundancy"]["at_risk"], 60, "the loss")
    wait_for(lambda: is_rebuilt(pg), 300, "the rebuild", 2)
    check_files(pg, files)

    done = bucket.tier("set", "--cluster", pg.cluster_file)
    check(done.code == 0, f"tier set: {done.err}")
    wait_for(lambda: any(copy["complete"] for copy in json.loads(admin("tier", "copies", "--json"))["copies"]), 300,
             "a complete backup", 2)
    pg.down()
    for node in range(1, pg.nodes + 1):
        shutil.rmtree(pg.data(node))
    pg.mount = None
    pg.up().wait_level()
    admin("repair", "--from-s3", "--take-over", *bucket.options())
    check_files(pg, files)
    pg.fsck()
    pg.destroy()


def grow(work):
    enter_own_network()
    pg = Playground(work, "grown", nodes=11, size="2GiB").up()
    pg.wait_level()
    files = write(pg.mount, "stream", 96 * MIB) | write(pg.mount, "short", 300_000)
    check(strip_bytes(pg) > 1.5 * 96 * MIB, "11 nodes do not write 4+2")
    must([claudefs(), "cluster", "add-node", "--address", test_grow.free_address(), "--cluster", pg.cluster_file])
    twelfth, announced = test_grow.start(pg, 12), [0]

    def is_wide():
        status = pg.status()
        announced.append(status["restripe"]["frees"])
        return max(announced) and not status["restripe"]["waiting"] and status["cluster"]["state"] == "healthy"

    wait_for(is_wide, 300, "wider stripes", 0.5)
    check(max(announced) <= 0.26 * 96 * MIB, f"status announces {max(announced)} bytes")
    # The eleven hold less than all of it.
    wait_for(lambda: strip_bytes(pg) < 1.3 * 96 * MIB * 23 / 24, 300, "the end of the narrow stripes", 1)
    pg.kill(2)
    pg.kill(3)
    check_files(pg, files)
    twelfth.kill()
    pg.destroy()


def run(context):
    if not IS_ROOT:
        raise Skip("needs root, for a network of its own")
    for step in (lose_three_and_restore, grow):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, context.work, limit=900)
