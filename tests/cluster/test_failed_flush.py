"""A disk refuses writes for a moment, and the server is restarted. The page cache then shows records that the disk never got.

The node's ext4 lies in a file on a full tmpfs, so that writes into holes of that file fail."""
import atexit
import glob
import os
import re
import shutil
import signal
import threading
from pathlib import Path

from lib import IS_ROOT, Failure, Playground, Skip, call, check, must, noise, wait_for

SCENARIO = {"area": "disks", "limit": 120, "gate": False}

BLOCK = 4096
GOOD_BLOCKS = 80  # the small appends before the large one must succeed


class FailingDisk:
    def __init__(self, work):
        self.memory, self.path = os.path.join(work, "memory"), os.path.join(work, "disk")
        self.image = os.path.join(self.memory, "image")
        os.mkdir(self.memory)
        os.mkdir(self.path)
        if call(["mount", "-t", "tmpfs", "-o", "size=1G,huge=never", "tmpfs", self.memory]).code != 0:
            raise Skip("no tmpfs can be mounted here")
        must(["mkfs.ext4", "-q", "-b", str(BLOCK), "-E", "lazy_itable_init=0", self.image, "768M"])
        must(["fallocate", "--length", "768M", self.image])
        if call(["mount", "-o", "loop", self.image, self.path]).code != 0:
            raise Skip("no loop devices here")

    def fail_appends_to(self, file):
        reserved = re.findall(r"(\d+)\.\. *\d+: *(\d+):[ \d:]*[a-z,]*unwritten", must(["filefrag", "-e", file]).out)
        check(reserved, "%s has no reserved blocks" % file)
        blocks = [int(first) + i for first, count in reserved for i in range(int(count))]
        # A loop device may report success for a request of which only the first blocks were written.
        device = os.stat(self.path).st_dev
        limit = Path("/sys/dev/block/%d:%d/queue/max_sectors_kb" % (os.major(device), os.minor(device)))
        atexit.register(limit.write_text, limit.read_text())  # it outlasts the attachment
        limit.write_text(str(BLOCK // 1024))
        must(["fallocate", "--punch-hole", "--offset", str(blocks[GOOD_BLOCKS] * BLOCK), "--length", str(BLOCK), self.image])
        must(["mount", "-o", "remount,size=%d" % shutil.disk_usage(self.memory).used, self.memory])

    def recover(self):
        must(["mount", "-o", "remount,size=1G", self.memory])

    def lose_page_cache(self):
        wait_for(lambda: call(["umount", self.path]).code == 0, 20, "the end of all use of the disk")
        must(["mount", "-o", "loop", self.image, self.path])


def write(pg, name, count):
    """Files of this size lie in the Raft log. They wait in the mount until the server answers."""
    for number in range(count):
        with open(os.path.join(pg.mount, "d", "%s%d" % (name, number)), "wb") as f:
            f.write(noise(os.path.basename(f.name), 8000))


def sync(pg):
    must(["sync", os.path.join(pg.mount, "d")], 40)


def server_log(pg):
    with open(os.path.join(pg.node_directory(1), "log")) as f:
        return f.read()


def restart(pg, disk):
    """On some kernels, ext4 cannot read the blocks of a failed write until it is mounted again.

    Returns the server's log up to that refusal."""
    said = ""
    try:
        pg.start(1)
    except Failure:
        said = server_log(pg)
        check("could not be read" in said and "mount its file system again" in said, f"no advice: {said[-600:]}")
        disk.lose_page_cache()
        pg.start(1)
    return said


def run(context):
    if not IS_ROOT or not shutil.which("filefrag"):
        raise Skip("needs root and e2fsprogs")
    disk = FailingDisk(context.work)
    pg = Playground(context.work, nodes=1, size="300MiB").up()
    pg.wait_level()
    pg.kill(1)
    os.symlink(shutil.move(pg.data(1), disk.path), pg.data(1))
    pg.start(1)
    os.mkdir(os.path.join(pg.mount, "d"))
    write(pg, "before", 20)
    sync(pg)
    disk.fail_appends_to(max(glob.glob(os.path.join(pg.data(1), "raft", "*.log"))))
    # Only a large append goes through the page cache. So the files must come at once.
    os.kill(pg.node_pid(1), signal.SIGSTOP)
    threading.Timer(1, os.kill, [pg.node_pid(1), signal.SIGCONT]).start()
    write(pg, "during", 100)
    wait_for(lambda: re.search(r"raft/\w+\.log", server_log(pg)), 20, "the error of the disk in the server's log", 0.02)
    if pg.node_pid(1):
        pg.kill(1)
    disk.recover()
    refusal = restart(pg, disk)
    write(pg, "after", 20)
    sync(pg)
    pg.kill_everything()
    pg.down()
    disk.lose_page_cache()
    pg.up()
    names = os.listdir(os.path.join(pg.mount, "d"))
    check(len(names) == 140, "%d of 140 synced files are there" % len(names))
    for name in names:
        with open(os.path.join(pg.mount, "d", name), "rb") as f:
            check(f.read() == noise(name, 8000), "the file %s reads otherwise than it was synced" % name)
    damage = [line for line in server_log(pg).removeprefix(refusal).splitlines() if "damaged" in line]
    check(not damage, "the server has relied on records that were not on its disk: %s" % damage)
    pg.fsck()
    pg.destroy()
