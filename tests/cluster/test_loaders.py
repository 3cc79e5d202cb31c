"""A data loader's cold lookups run on all reactors of a mount, and what they find stays coherent."""
import multiprocessing
import os
import random
import signal
import time
from pathlib import Path

from lib import SEED, Playground, check, living, mount_metrics, must

SCENARIO = {"area": "client", "limit": 400, "gate": True}

DIRECTORIES, SAMPLES, OTHERS = 16, 30, 2000


def content(name, version):
    return f"{name} {version}\n".encode() * (2000 + version)


def read(path):
    return os.stat(path).st_size, Path(path).read_bytes()


def load(mount, names, version):
    with multiprocessing.get_context("fork").Pool(8) as pool:
        got = pool.map(read, [f"{mount}/{name}" for name in names])
    for name, (size, data) in zip(names, got, strict=True):
        check(data == content(name, version) and size == len(data), f"{name} is not of version {version}")


def store(mount, names, version):
    for name in names:
        Path(mount, name).write_bytes(content(name, version))
    must(["sync", mount])


def run(context):
    pg = Playground(context.work).up()
    pg.wait_level()
    for directory in range(DIRECTORIES):
        os.mkdir(f"{pg.mount}/{directory}")
        for number in range(OTHERS):  # so many that listing the directory does not pay
            os.mknod(f"{pg.mount}/{directory}/other-{number}")
    names = [f"{directory}/{number}" for directory in range(DIRECTORIES) for number in range(SAMPLES)]
    random.Random(SEED).shuffle(names)
    store(pg.mount, names, 1)
    pg.remount()  # which returns its write leases
    time.sleep(3)  # until then, the files count as being written

    loader = pg.mount_again("loader", options="reactors=4")
    load(loader, names, 1)
    cold = mount_metrics(f"{pg.directory}/loader.log")["claudefs_fuse_cold_lookups_total"]
    check(cold > 0, "the main reactor has sent all lookups")

    remote, local, inherited = names[0::3], names[1::3], names[2::3]
    store(pg.mount, remote, 2)
    load(loader, remote, 2)
    store(loader, local, 3)
    load(loader, local, 3)
    load(pg.mount, local, 3)
    if "survives the death of its process" in pg.verb("status").out:
        os.kill(living(f"{pg.directory}/loader.pid"), signal.SIGKILL)
    store(pg.mount, inherited, 4)
    load(loader, inherited, 4)
    pg.umount(loader)
    return f"{cold:.0f} of {len(names)} lookups left the main reactor out"
