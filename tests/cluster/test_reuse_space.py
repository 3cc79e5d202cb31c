"""Space comes back: checkpoints replace each other, rewritten files shrink, and a full cluster refuses promptly."""
import ctypes
import errno
import os
import shutil
import time

from lib import Failure, Playground, check, mib, wait_for

SCENARIO = {"area": "space", "limit": 600, "gate": False}

MIB = 1 << 20


def save(path, mebibytes):
    with open(path, "wb") as file:
        for _ in range(mebibytes):
            file.write(os.urandom(MIB))
        file.flush()
        os.fsync(file.fileno())


def reduction_after_writes(pg):
    for number in range(3):
        save(f"{pg.mount}/random{number}", 2 * 4**number)
        reduction = pg.status()["space"]["reduction"]
        check(reduction < 1.5, f"random data is said to be reduced {reduction:.1f} times")
    for number in range(3):
        os.unlink(f"{pg.mount}/random{number}")


def rewritten_tail(pg):
    path, expected = f"{pg.mount}/log", bytearray()
    with open(path, "wb", buffering=0) as file:
        for record in range(200):
            expected[record * 8192:] = os.urandom(128 << 10)
            os.pwrite(file.fileno(), expected[record * 8192:], record * 8192)
            os.fsync(file.fileno())
    before = os.stat(path)
    time.sleep(3)  # until all references are counted
    wait_for(lambda: pg.status()["space"]["stored"] <= 1.5 * len(expected), 90, "the log shrinks", 3)
    with pg.fresh_mount() as other, open(f"{other}/log", "rb") as file:
        check(file.read() == expected, "repacking changed the content")
        after = os.fstat(file.fileno())
    check((after.st_mtime_ns, after.st_ctime_ns) == (before.st_mtime_ns, before.st_ctime_ns), "it changed the times")


def checkpoints(pg):
    size = shutil.disk_usage(pg.mount).total // 4 // MIB
    for number in range(8):
        save(f"{pg.mount}/{'aside' if number % 2 else 'last'}", size)
        if number % 2:
            os.rename(f"{pg.mount}/aside", f"{pg.mount}/last")


def fill(pg):
    with open(f"{pg.mount}/filler", "wb", buffering=0) as file:
        for count in range(1024):
            began = time.monotonic()
            try:
                file.write(os.urandom(MIB))
            except OSError as error:
                check(error.errno == errno.ENOSPC, str(error))
                return f"ENOSPC after {mib(count * MIB)}, in {time.monotonic() - began:.1f} s"
    raise Failure("the cluster does not fill")


def holes_make_room(pg):
    """Each chunk keeps a few bytes, so only repacking frees any."""
    fallocate, punch_hole = ctypes.CDLL(None).fallocate, 3
    with open(f"{pg.mount}/filler", "r+b") as file:
        for offset in range(4096, 24 * MIB, 65536):
            check(fallocate(file.fileno(), punch_hole, ctypes.c_long(offset), ctypes.c_long(61440)) == 0, "no hole")
    save(f"{pg.mount}/after-holes", 8)


def run(context):
    pg = Playground(context.work, size="256MiB").up()
    pg.wait_level()
    reduction_after_writes(pg)
    rewritten_tail(pg)
    checkpoints(pg)
    refused = fill(pg)
    holes_make_room(pg)
    pg.fsck()
    return refused
