"""Other data fill the disk that the nodes lie on: df and status say so, no server dies, and all goes on afterwards.

A node that starts on the full disk names it.
"""
import os
import time

from lib import IS_ROOT, Playground, Skip, call, check, claudefs, clean_environment, must, wait_for

SCENARIO = {"area": "space", "limit": 120, "gate": True}


def fill(path):
    with open(path, "wb", buffering=0) as f:
        try:
            while True:
                f.write(bytes(1 << 20))
        except OSError:
            pass


def run(context):
    disk = os.path.join(context.work, "disk")
    os.mkdir(disk)
    if not IS_ROOT or call(["mount", "-t", "tmpfs", "-o", "size=1500m", "none", disk], 20).code != 0:
        raise Skip("needs root, to mount a small disk")
    pg = Playground(disk, size="400MiB")
    try:
        return fill_and_free(pg, os.path.join(disk, "others"))
    finally:
        pg.destroy()
        must(["umount", disk], 20)


def fill_and_free(pg, others):
    pg.up().wait_whole(30)
    pids = [pg.node_pid(n) for n in (1, 2, 3)]
    fill(others)
    status = wait_for(lambda: (lambda s: s if len(s["alerts"]) >= 4 else None)(pg.status()), 20, "an alert for each disk, and one for all", 0.5)
    check(all("the disk of node" in text or "cluster is full" in text for text in status["alerts"]), "the alerts name no disk: %s" % status["alerts"])
    time.sleep(5)  # what mounts know of the room is that old
    about = os.statvfs(pg.mount)
    check(about.f_bavail == 0, "df shows %d free blocks on a full disk" % about.f_bavail)
    os.unlink(others)
    path = os.path.join(pg.mount, "after")
    wait_for(lambda: not pg.status()["alerts"], 15, "the alerts to go", 0.5)
    with open(path, "w") as f:
        f.write("there is room again")
        f.flush()
        os.fsync(f.fileno())
    check([pg.node_pid(n) for n in (1, 2, 3)] == pids, "a server died of the full disk")
    start_on_full_disk(pg, others)
    return status["alerts"][0]


def start_on_full_disk(pg, others):
    pg.kill(1)
    fill(others)
    done = call([claudefs(), "server", "--cluster", pg.cluster_file, "--node", "1", "--data", pg.data(1)], 30,
                env=clean_environment(pg.work))
    last = done.err.strip().splitlines()[-1]
    check(done.code > 0 and pg.data(1) in last and "disk is full" in last, f"exit status {done.code}: {last}")
    os.unlink(others)
    pg.start(1)
    pg.wait_whole(30)
