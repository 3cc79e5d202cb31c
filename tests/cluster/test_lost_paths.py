"""A node's directories or logs vanish while it runs: it says so, and acknowledges nothing that a restart would lose."""
import os
import signal
import subprocess
from pathlib import Path

from lib import Playground, call, check, claudefs, clean_environment, must, noise, stop_process, wait_for
from test_several_disks import Node

SCENARIO = {"area": "disks", "limit": 400, "gate": ["unused_disk", "replaced"]}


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
    for step in (unused_disk, replaced, parts_of_the_fast_device, backing_file):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, context.work, limit=300)
