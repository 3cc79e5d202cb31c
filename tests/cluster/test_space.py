"""Two mounts fill a cluster and lose no closed file; the trash is evicted for a quota and for a full cluster."""
import concurrent.futures
import contextlib
import errno
import json
import mmap
import os
import pathlib
import time

from lib import IS_ROOT, Playground, Skip, call, check, claudefs, mib, must, noise, wait_for

SCENARIO = {"area": "space", "limit": 400, "gate": True}

FILE = 700_000
USER = 4321


def as_user(directory, *command):
    return must(list(command), 90, cwd=directory, preexec=lambda: (os.setgroups([]), os.setgid(USER), os.setuid(USER)))


def trashed(pg):
    listing = must([claudefs(), "trash", "list", "--json", "--cluster", pg.cluster_file]).out
    return [row["path"] for row in json.loads(listing)]


def rotate_under_quota(pg):
    home = os.path.join(pg.mount, "home")
    os.mkdir(home)
    os.chown(home, USER, USER)
    must([claudefs(), "quota", "set", "--cluster", pg.cluster_file, "--user", str(USER), "--inodes", "4"])
    must(["sh", "-c", "echo kept > of-root && rm of-root"], cwd=home)
    as_user(home, "sh", "-ec", "sleep 1; for i in 1 2 3 4 5 6; do echo $i > $i; rm $i; done; sync .")
    left = trashed(pg)
    check("/home/1" not in left and "/home/6" in left, f"the oldest trash should be evicted; it holds {left}")
    as_user(home, claudefs(), "trash", "empty", "--older-than", "1")
    check(trashed(pg) == left, "`trash empty --older-than 1` deleted new entries")
    as_user(home, claudefs(), "trash", "empty")
    check(trashed(pg) == ["/home/of-root"], f"after a user's `trash empty` the trash holds {trashed(pg)}")


def fill(mount, directory):
    """Returns the files whose write and close succeeded."""
    os.mkdir(os.path.join(mount, directory))
    saved = []
    while True:
        name = f"{directory}/{len(saved)}"
        try:
            pathlib.Path(mount, name).write_bytes(noise(name, FILE))
        except OSError as error:
            check(error.errno == errno.ENOSPC, f"{name}: {error}")
            return saved
        saved.append(name)


def keeps_other_stores(pg):
    """A failed msync drops the stores in its range. Linux may write the others back at any time, so try again."""
    done = call(["dd", "if=/dev/urandom", "of=a/records", "bs=16K", "count=4096", "oflag=sync,append", "conv=notrunc"],
                200, cwd=pg.mount)
    check("No space left" in done.err, f"a full cluster goes on accepting small synced records: {done.err}")
    size, store = 64 << 10, noise(time.monotonic_ns(), 128 << 10)
    file, is_kept = open(f"{pg.mount}/sparse", "r+b", buffering=0), False
    with contextlib.suppress(OSError), file:  # close fails for the other stores
        with mmap.mmap(file.fileno(), 0) as mapping:
            old = mapping[:size]
            mapping[:size], mapping[-size:] = store[:size], store[size:]
            try:
                mapping.flush(0, size)
            except OSError as error:
                check(error.errno == errno.ENOSPC, f"msync: {error}")
                is_kept = os.pread(file.fileno(), size, 0) == old and mapping[-size:] == store[size:]
    return is_kept


def fill_and_free(pg):
    must(["truncate", "--size=8M", "sparse"], cwd=pg.mount)
    mounts = [pg.mount, pg.mount_again()]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        saved = [name for names in pool.map(fill, mounts, "ab") for name in names]
    pg.umount(mounts[1])
    pg.remount()
    for name in saved:
        check(pathlib.Path(pg.mount, name).read_bytes() == noise(name, FILE), f"{name} was closed and is incomplete")
    late = []

    def is_full():
        """Reservations and the journal give some space back after the first refusals. Then it must be usable."""
        if os.statvfs(pg.mount).f_bavail == 0:
            return True
        late.extend(fill(pg.mount, f"a/{time.monotonic_ns()}"))
        return False
    wait_for(is_full, 60, "df shows no free space", 6)
    check(len(late) <= len(saved) // 10, f"writes were refused after {len(saved)} files, but {len(late)} more fit")
    wait_for(lambda: any("cluster is full" in text and "pinned for up to ten minutes" in text
                         for text in pg.status()["alerts"]), 30, "an alert")
    check(pg.status()["cluster"]["state"] != "healthy", "a full cluster counts as healthy")
    check(any(keeps_other_stores(pg) for _ in range(5)), "a failed msync keeps its stores, or drops others too")
    must(["rm", "-r", "a", "b"], cwd=pg.mount)
    must(["dd", "if=/dev/urandom", "of=again", "bs=1M", "count=10", "conv=fsync"], 200, cwd=pg.mount)
    return f"ENOSPC after {mib(len(saved) * FILE)}"


def run(context):
    if not IS_ROOT:
        raise Skip("needs root, to mount small disks and to act as another user")
    pg = Playground(context.work, size="256MiB", trash_hours=24).up()
    pg.wait_level()
    rotate_under_quota(pg)
    pg.down()
    # These disks are full long before the nodes reach their size.
    disks = [pg.data(node) for node in (1, 2, 3)]
    try:
        for disk in disks:
            os.rename(disk, disk + ".old")
            os.mkdir(disk)
            must(["mount", "-t", "tmpfs", "-o", "size=256m", "none", disk])
            must(["cp", "-a", disk + ".old/.", disk])
        return fill_and_free(pg.up())
    finally:
        pg.down()
        for disk in filter(os.path.ismount, disks):
            must(["umount", disk])
