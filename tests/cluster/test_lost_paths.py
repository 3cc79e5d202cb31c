"""A node's directories or logs vanish while it runs: it says so, and acknowledges nothing that a restart would lose."""
import json
import os
import signal
import subprocess
from pathlib import Path

from lib import IS_ROOT, Playground, Skip, call, check, claudefs, clean_environment, must, noise, stop_process, wait_for
from strips import strips
from test_several_disks import Node

SCENARIO = {"area": "disks", "limit": 600, "gate": ["unused_disk", "replaced"]}


def wait_for_loss(pg, path):
    wait_for(lambda: any(f"has lost {path}" in alert for alert in pg.status()["alerts"]), 30, f"an alert for {path}")
    check(pg.status()["cluster"]["state"] != "healthy", "the cluster counts as healthy")


def is_stored(path, content, seconds=60):
    return call(["timeout", "-s", "KILL", seconds, "dd", "conv=fsync", "bs=1M", f"of={path}"], data=content).code == 0


def unused_disk(work):
    pg = Playground(work, "unused", size="1GiB", mount=False).up()
    pg.kill(1)
    node = Node(pg)
    node.start()
    pg.wait_whole(60)
    must(["rm", "-r", node.disks[2]])
    wait_for_loss(pg, node.disks[2])
    check(node.faults() == ["data3"] and not node.told()["disk_fault"], f"other disks are affected: {node.told()}")
    node.kill()
    pg.destroy()


def checksums(directory):
    return must(["find", directory, "-print", "-type", "f", "-exec", "cksum", "{}", "+"]).out


def replaced(work):
    """A bare mount point or a copy takes the place of the only node's disk. Both it and the disk stay intact."""
    pg = Playground(work, "replaced", nodes=1, size="1GiB").up()
    pg.wait_level()
    for name, part, script in (("bare", "", "mkdir $1"), ("copy", "", "cp -a $0 $1"), ("meta", "meta", "cp -a $0 $1")):
        data, other, content = Path(pg.data(1), part), Path(work, name), noise(name, 300_000)
        check(is_stored(f"{pg.mount}/{name}", content), "the first write fails")
        stop_process(pg.node_pid(1))
        must(["sh", "-c", script, data, other])
        disk = data.rename(f"{data}.disk")
        before = checksums(other.rename(data))
        os.kill(pg.node_pid(1), signal.SIGCONT)
        wait_for_loss(pg, data)
        check(not is_stored(f"{pg.mount}/after", b"after", 3), "the node still acknowledges writes")
        call(["timeout", "3", claudefs(), "keys", "rotate", "--cluster", pg.cluster_file])
        pg.kill(1)
        check(checksums(data) == before, f"{name}: the node has changed what took its disk's place")
        data.rename(other)
        disk.rename(data)
        pg.start(1)
        pg.wait_whole(60)
        with pg.fresh_mount() as fresh:
            check(Path(fresh, name).read_bytes() == content, "the file has changed")
    pg.destroy()


def covered(work):
    """Another file system is mounted over the directory. The strips below it are neither damaged nor repaired."""
    if not IS_ROOT:
        raise Skip("needs root, to mount a file system")
    pg = Playground(work, "covered", nodes=1, size="1GiB").up()
    pg.wait_level()
    check(is_stored(f"{pg.mount}/file", noise("covered", 8 << 20)), "the write fails")
    must(["mount", "-t", "tmpfs", "none", pg.data(1)])
    try:
        scrub = call([claudefs(), "scrub", "--cluster", pg.cluster_file, "--json"], 120, env=clean_environment(work))
        check(json.loads(scrub.out)["found"] == 0, f"scrub says {scrub.out}")
        wait_for_loss(pg, pg.data(1))
    finally:
        pg.kill(1)
        must(["umount", pg.data(1)])
    check("was deleted" not in Path(pg.node_directory(1), "log").read_text(), "the node takes its arena for deleted")
    pg.start(1)
    pg.wait_whole(60)
    pg.destroy()


def single_strip(work):
    """`shards` has one strip, and is moved away and then into another node's directory. The strip survives both."""
    owner, other = (Playground(work, name, nodes=1, size="1GiB").up() for name in ("owner", "other"))
    owner.wait_level()
    content = noise("single", 300_000)
    check(is_stored(f"{owner.mount}/file", content), "the write fails")
    wait_for(lambda: len(strips(owner.data(1))) == 1, 60, "the only strip")
    shards, foreign = Path(owner.data(1), "shards"), Path(other.data(1), "shards")
    other.down()
    must(["rm", "-r", foreign])
    shards.rename(foreign)
    wait_for(lambda: owner.status()["nodes"][0]["disk_fault"], 30, "a failed disk")
    owner.kill(1)
    refused = call([claudefs(), "server", "--cluster", other.cluster_file, "--node", "1", "--data", other.data(1)], 30,
                   env=clean_environment(work))
    check("belongs to another data directory" in refused.err, f"the other node says: {refused.err}")
    foreign.rename(shards)
    owner.start(1)
    owner.wait_whole(60)
    with owner.fresh_mount() as fresh:
        check(Path(fresh, "file").read_bytes() == content, "the file has changed")
    owner.destroy()


def parts_of_the_fast_device(work):
    """The other nodes continue, and fill the emptied node again."""
    pg = Playground(work, "parts", size="1GiB", fast_size="512MiB").up()
    scripts = ("rm -f $0/raft/*.log", "rm -r $0/journal", "rm -f $0/meta/*",
               "cp -a $0 $0.copy; mv $0 $0.old && mv $0.copy $0",
               "sleep 3; for log in $0/raft/*.log; do cp $log $log.copy && mv $log.copy $log; done")
    for number, script in enumerate(scripts):
        must(["sh", "-c", script, pg.fast(1)])
        wait_for(lambda: pg.status()["nodes"][0]["disk_fault"], 30, f"a failed disk after `{script}`")
        check(is_stored(f"{pg.mount}/{number}", noise(number, 100_000)), "the other nodes take no write")
        pg.kill(1)
        must(["rm", "-r", pg.fast(1), pg.data(1)])
        pg.start(1)
        pg.wait_whole(90)
    with pg.fresh_mount() as fresh:
        for number in range(len(scripts)):
            check(Path(fresh, str(number)).read_bytes() == noise(number, 100_000), f"file {number} has changed")
    pg.destroy()


def backing_file(work):
    pg = Playground(work, "backing", nodes=1, size="1GiB", mount=False).up()
    pg.down()
    image = Path(work, "image")
    must(["truncate", "-s", "1G", image])
    server = subprocess.Popen([claudefs(), "server", "--cluster", pg.cluster_file, "--node", "1", "--data", image,
                               "--fast", f"{work}/fast", "--fast-size", "512MiB"],
                              stderr=subprocess.DEVNULL, env=clean_environment(work))
    pg.umount(pg.mount_again())
    image.unlink()
    wait_for_loss(pg, image)
    server.terminate()
    server.wait(60)


def run(context):
    for step in (unused_disk, replaced, covered, single_strip, parts_of_the_fast_device, backing_file):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, context.work, limit=300)
