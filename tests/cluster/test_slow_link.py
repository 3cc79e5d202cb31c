"""Small files are written steadily when the mount and all nodes share one link of 10 Mbit/s."""
import concurrent.futures
import ctypes
import pathlib
import shutil
import time

from lib import IS_ROOT, Playground, Skip, check, must, noise

SCENARIO = {"area": "client", "limit": 600, "gate": False}

CLONE_NEWNET = 0x40000000
TRAFFIC_MAX = 8  # bytes on the link per byte of content; replication and sealing need up to 5


def bytes_sent():
    words = must(["tc", "-s", "qdisc", "show", "dev", "lo"]).out.split()
    return int(words[words.index("Sent") + 1])


def write_files(pg, count, size):
    before, began = bytes_sent(), time.monotonic()
    files = {f"{size}-{number}": noise(f"{size}-{number}", size) for number in range(count)}
    for name, content in files.items():
        pathlib.Path(pg.mount, name).write_bytes(content)
    must(["sync", pg.mount], 200)
    traffic = (bytes_sent() - before) / (count * size)
    check(traffic < TRAFFIC_MAX, f"files of {size} bytes crossed the link {traffic:.1f} times")
    return files, f"{count} x {size} bytes: {time.monotonic() - began:.0f} s, {traffic:.1f} times the traffic"


def in_own_network(context):
    if not IS_ROOT or not shutil.which("tc") or ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0:
        raise Skip("needs root, tc and a network namespace")
    must(["ip", "link", "set", "lo", "mtu", "9000", "up"])
    pg = Playground(context.work).up()
    pg.wait_level()
    must(["tc", "qdisc", "add", "dev", "lo", "root", "tbf", "rate", "10mbit", "burst", "512k", "latency", "20ms"])
    runs = [write_files(pg, context.pick(1000, 2000, 4000), size) for size in (12_000, 6_000)]
    must(["tc", "qdisc", "del", "dev", "lo", "root"])
    pg.remount()
    for files, _ in runs:
        for name, content in files.items():
            check(pathlib.Path(pg.mount, name).read_bytes() == content, f"{name} differs")
    pg.destroy()
    return "; ".join(text for _, text in runs)


def run(context):
    with concurrent.futures.ThreadPoolExecutor(1) as pool:  # only that thread changes its namespace
        return pool.submit(in_own_network, context).result()
