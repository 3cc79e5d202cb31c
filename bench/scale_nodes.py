"""What a node's drives, restart and background work cost, as counts. Each function measures a cluster of its own."""
import os
import signal
import subprocess
import time

from scale_cluster import MIB, Cluster, write_noise

Figures = dict[str, float]
ROWS = "metadata_rows_read_total"


def stream(work: str) -> Figures:
    """Six nodes of 24 drives, 4+2. The idle rate is subtracted."""
    cluster, size = Cluster(work, nodes=6, reactors=4, drives=24), 1024
    job = cluster.mount()
    write_noise(f"{job}/first", 256)
    time.sleep(10)
    with cluster.meter() as idle:
        time.sleep(10)
    with cluster.meter() as used:
        write_noise(f"{job}/stream", size)
    net = {name: value - idle[name] * used["seconds"] / idle["seconds"] for name, value in used.items()}
    gigabytes = used["shard_bytes"] / 1e9
    return {"main reactor, s per GB stored": net["main seconds"] / gigabytes,
            "other threads, s per GB stored": net["other seconds"] / gigabytes,
            "main reactors' wakeups per MiB": net["main wakeups"] / size,
            "Raft entries per MiB written": net["entries"] / size}


def drives(work: str) -> Figures:
    rows = {}
    for count in (1, 24):
        os.mkdir(place := f"{work}/{count}")
        cluster = Cluster(place, nodes=3, reactors=4, drives=count)
        job = cluster.mount()
        write_noise(f"{job}/first", 96)
        time.sleep(2)
        with cluster.meter() as used:
            write_noise(f"{job}/stream", 384)
            time.sleep(2)
        rows[count] = used[ROWS]
        cluster.run("umount", cluster.mounts[0])
        for node in cluster.drives:
            cluster.stop(node)
    return {"rows read per MiB written, 24 drives against one": rows[24] / rows[1]}


def new_drive(work: str) -> Figures:
    cluster = Cluster(work, nodes=3, reactors=4, drives=7)
    job = cluster.mount()
    write_noise(f"{job}/old", 900)
    cluster.stop(1)
    cluster.drives[1] += 1
    cluster.start(1)
    cluster.wait_healthy()
    before = cluster.metrics(1)
    write_noise(f"{job}/new", 192)
    after = cluster.metrics(1)
    new = 'device_used_bytes{device="data8"}'
    return {"% of writes that a new eighth drive takes":
            100 * (after[new] - before[new]) / (after["shard_bytes"] - before["shard_bytes"])}


def restart(work: str) -> Figures:
    """The rows that the restarted node reads in its first 45 s, less those of the 45 s before it stopped."""
    cluster, files, figures = Cluster(work, nodes=3, drives=24, shards=16), 0, {}
    job = cluster.mount()
    for strips in (1000, 10000):
        for number in range(files, strips):
            with open(f"{job}/{number}", "wb", buffering=0) as file:
                file.write(os.urandom(300 << 10))  # a segment of its own
                os.fsync(file.fileno())
        files = strips
        time.sleep(15)
        before = cluster.metrics(1)[ROWS]
        time.sleep(45)
        idle = cluster.metrics(1)[ROWS] - before
        cluster.stop(1)
        began = time.monotonic()
        cluster.start(1)
        cluster.wait_healthy()
        figures[f"s until healthy, {strips:,} strips"] = time.monotonic() - began
        time.sleep(max(0, began + 45 - time.monotonic()))
        figures[f"rows read at a restart, {strips:,} strips"] = cluster.metrics(1)[ROWS] - idle
    return figures


def rebuild(work: str) -> Figures:
    cluster = Cluster(work, nodes=7)
    write_noise(f"{cluster.mount()}/stream", 900)
    cluster.run("umount", cluster.mounts[0])
    cluster.stop(7, signal.SIGKILL)
    time.sleep(45)  # repair begins after a minute
    used = cluster.while_it_grows("shard_bytes")
    return {"Raft entries per MiB rebuilt": used["entries"] / (used["shard_bytes"] / MIB),
            "CPU s per GB rebuilt": (used["main seconds"] + used["other seconds"]) / (used["shard_bytes"] / 1e9)}


def compaction(work: str) -> Figures:
    """Three quarters of each MiB become garbage."""
    cluster = Cluster(work, nodes=3)
    write_noise(path := f"{cluster.mount()}/stream", 512)
    time.sleep(3)
    for offset in range(0, 512 * MIB, MIB):
        subprocess.run(["fallocate", "-p", "-o", str(offset), "-l", str(MIB * 3 // 4), path], check=True)
    used = cluster.while_it_grows(moved := "compaction_moved_bytes_total", 30)
    return {"Raft entries per MiB compacted": used["entries"] / (used[moved] / MIB)}


def recompression(work: str) -> Figures:
    """Random bytes, until their sketches are stored."""
    cluster, size = Cluster(work, nodes=3, options=["--reduce-minutes", "1"]), 512
    write_noise(f"{cluster.mount()}/stream", size)
    time.sleep(50)
    with cluster.meter() as used:
        time.sleep(220)
    return {"Raft entries per MiB examined for recompression": used["entries"] / size}
