"""The pool of a thinly provisioned raw device fills up: status names the device, and no data is lost."""
import os
import shutil
from pathlib import Path

from lib import IS_ROOT, Playground, Skip, check, must, noise, wait_for
from test_devices import pair
from test_raw_devices import LoopDevice

SCENARIO = {"area": "disks", "limit": 300, "gate": False}


def fill_pool(context, pool, device):
    pg = Playground(context.work, size="1GiB", fast_size="256MiB").up()
    pg.kill(3)
    shutil.rmtree(pg.data(3))
    os.symlink(device, pg.data(3))
    pair(pg, 3)
    pg.start(3)
    pg.wait_whole(90)
    data, path = noise("thin", 48 << 20), Path(pg.mount, "file")
    path.write_bytes(data)
    wait_for(lambda: "grow its pool" in str(pg.status()["alerts"]), 30, "an alert about the pool")
    must(["mount", "-o", "remount,size=200m", pool])
    pg.kill(3)
    pg.start(3)
    pg.wait_whole(120)
    pg.remount()
    check(path.read_bytes() == data, "the file differs")
    pg.fsck()
    pg.destroy()


def run(context):
    if not IS_ROOT:
        raise Skip("needs root")
    pool = os.path.join(context.work, "pool")
    os.mkdir(pool)
    must(["mount", "-t", "tmpfs", "-o", "size=16m", "none", pool])
    must(["truncate", "--size=1G", f"{pool}/device"])
    device = LoopDevice(f"{pool}/device")
    try:
        if not device.made:
            raise Skip("no loop device")
        fill_pool(context, pool, device.path)
    finally:
        device.detach()
        must(["umount", "--lazy", pool])
