"""Bad moments for a mount that works without waiting (names=fast): another one looks, it dies or ends, a leader dies, room runs out."""
import os
import random
import re
import subprocess
import sys
import tarfile
import tempfile
import threading
import time

from lib import IS_ROOT, Playground, Skip, call, check, kill_mount, living, tail, wait_for
from test_quota import ALICE, quota

SCENARIO = {"area": "client", "limit": 900, "gate": False}

# Puts one file after the other into place. Says which one it has synced, and which one it has closed.
RENAMER = r"""
import os, random, sys
for number in range(200_000):
    with open(sys.argv[1] + "/new", "wb") as f:
        f.write(random.Random(number).randbytes(10 + number * 7919 % 30_000))
        if number % 500 == 50:
            f.flush()
            os.fsync(f.fileno())
            print("synced", number, flush=True)
    os.rename(sys.argv[1] + "/new", "%s/%d" % (sys.argv[1], number))
    print("done", number, flush=True)
"""


def content_of(number):
    return random.Random(number).randbytes(10 + number * 7919 % 30_000)


def create(where, names):
    for name in names:
        os.close(os.open(os.path.join(where, str(name)), os.O_CREAT | os.O_EXCL | os.O_WRONLY))


def new_directory(mounts, name):
    os.mkdir(os.path.join(mounts[0], name))
    return [os.path.join(mount, name) for mount in mounts]


def has_all(where, count):
    found = sorted(int(name) for name in os.listdir(where))
    check(found == list(range(count)), "%d names are there, of %d" % (len(found), count))


def recall(mounts, count):
    here, there = new_directory(mounts, "recall")
    os.stat(there)
    create(here, range(count))
    began = time.monotonic()
    os.stat(os.path.join(there, str(count - 1)))
    took = time.monotonic() - began
    has_all(there, count)
    return "the last of %d new files is seen after %.0f ms" % (count, 1000 * took)


def change(mounts, count):
    """The kernel of the first mount still trusts all these names when the second one renames some."""
    here, there = new_directory(mounts, "change")
    create(here, range(count))
    began = time.monotonic()
    for number in range(count - 1, 0, -100):
        os.rename(os.path.join(there, str(number)), os.path.join(there, "moved %d" % number))
        check(not os.path.exists(os.path.join(here, str(number))), "%d is still seen under its old name" % number)
    return "each hundredth of %d new files is renamed by another mount in %.0f ms" % (count, 1000 * (time.monotonic() - began))


def turns(mounts, waiting, count):
    rates = []
    for name, pair in (("turns", mounts), ("turns that wait", waiting)):
        both = new_directory(pair, name)
        began = time.monotonic()
        for number in range(count):
            create(both[number % 2], [number])
        rates.append(count / (time.monotonic() - began))
        for where in both:
            has_all(where, count)
    return "%.0f creates/s, %.0f with names=sync" % tuple(rates)


def client_killed(pg, other):
    mount = pg.mount_again("dies", options="names=fast")
    here, there = new_directory([mount, other], "killed")
    writer = subprocess.Popen([sys.executable, "-c", RENAMER, here], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    said = {}
    for line in writer.stdout:
        said[line.split()[0]] = int(line.split()[1])
        if said.get("done") == 900 and line.startswith("done"):
            kill_mount(living(os.path.join(pg.directory, "dies.pid")))
    writer.wait(30)
    call(["umount", "-l", mount] if IS_ROOT else ["fusermount3", "-uz", mount], 30)
    count = len([name for name in os.listdir(there) if name != "new"])
    check(said["synced"] <= count <= said["done"] + 2, "%d files are there; the program said %s" % (count, said))
    for number in range(count):  # so none is missing in between
        with open(os.path.join(there, str(number)), "rb") as f:
            check(f.read() == content_of(number), "file %d is in place, and not whole" % number)
    return "%d of %d files are there, all whole" % (count, said["done"] + 1)


def mount_ends(pg, other):
    mount = pg.mount_again("ends", options="names=fast")
    here, there = new_directory([mount, other], "ends")
    for number in range(300):
        with open(os.path.join(here, str(number)), "wb") as f:
            f.write(content_of(number))
    pg.umount(mount)
    has_all(there, 300)
    for number in range(300):
        with open(os.path.join(there, str(number)), "rb") as f:
            check(f.read() == content_of(number), "file %d is not whole after the unmount" % number)


def leaders_killed(pg, mounts):
    """A batch that was applied twice would be refused, and end the session. One that was lost would leave a gap."""
    here, there = new_directory(mounts, "leaders")
    made, errors, ends = [0], [], threading.Event()

    def work():
        try:
            while not ends.wait(0.0005):
                create(here, [made[0]])
                made[0] += 1
        except OSError as error:
            errors.append(error)

    thread = threading.Thread(target=work)
    thread.start()
    for node in (1, 2, 3):
        pg.kill(node)
        before = made[0]
        wait_for(lambda: errors or made[0] > before + 1000, 60, "more files than the queue holds")
        pg.start(node)
        pg.wait_whole()
    ends.set()
    thread.join()
    check(not errors, "a create fails: %s" % errors)
    has_all(there, made[0])
    check("session has expired" not in open(os.path.join(pg.directory, "here.log")).read(), "the mount has lost its session")


def several_shards(pg, waiting, other):
    """A program writes into directories of four shards in turn, and moves the files. First a node dies, then the mount."""
    by_shard = {}
    while len(by_shard) < 4:
        made = tempfile.mkdtemp(dir=waiting)
        by_shard[os.stat(made).st_ino >> 44] = os.path.basename(made)
    names = list(by_shard.values())
    mount = pg.mount_again("spreads", options="names=fast")

    def write(numbers):
        for number in numbers:
            with open(os.path.join(mount, names[number % 4], str(number)), "wb") as f:
                f.write(content_of(number))

    write(range(400))
    pg.kill(2)
    for number in range(0, 400, 4):
        os.rename(os.path.join(mount, names[0], str(number)), os.path.join(mount, names[1], str(number)))
    pg.start(2)
    pg.wait_whole()
    subprocess.run(["sync", mount], check=True)
    write(range(400, 1000))
    kill_mount(living(os.path.join(pg.directory, "spreads.pid")))
    call(["umount", "-l", mount] if IS_ROOT else ["fusermount3", "-uz", mount], 30)
    found = sorted((int(name), directory) for directory in names for name in os.listdir(os.path.join(other, directory)))
    wanted = [(number, names[1 if number < 400 and number % 4 == 0 else number % 4]) for number in range(max(400, len(found)))]
    check(found == wanted, "files are missing or elsewhere: %s" % sorted(set(found) ^ set(wanted))[:10])
    for number, directory in found[:-1]:  # the last one may have lost its content
        with open(os.path.join(other, directory, str(number)), "rb") as f:
            check(f.read() == content_of(number), "file %d is not whole, though a later one is there" % number)
    return "%d of 1000 files are there, without a gap" % len(found)


def untar(work, mounts, name, sizes, user, refusal):
    """What tar has not complained of is whole for the other mount."""
    archive = os.path.join(work, name + ".tar")
    with tarfile.open(archive, "w") as tar, open("/dev/urandom", "rb") as noise:
        for number, size in enumerate(sizes):
            info = tarfile.TarInfo("d%d/f%d" % (number // 50, number))
            info.size = size
            tar.addfile(info, noise)
    here, there = new_directory(mounts, name)
    os.chmod(here, 0o777)
    with open(archive, "rb") as source:
        done = subprocess.run(["tar", "-x"], cwd=here, stdin=source, capture_output=True, text=True, timeout=240, env={"LC_ALL": "C"},
                              **({"user": user, "group": user, "extra_groups": []} if user else {}))
    check(done.returncode != 0 and refusal in done.stderr, "tar says: %s" % tail(done.stderr))
    refused = set(re.findall(r"d\d+/f\d+", done.stderr))
    whole = 0
    with tarfile.open(archive) as tar:
        for info in tar:
            if info.name not in refused:
                with open(os.path.join(there, info.name), "rb") as f:
                    check(f.read() == tar.extractfile(info).read(), "%s was accepted, and is not whole" % info.name)
                whole += 1
    check(whole > len(sizes) // 10, "only %d of %d files were accepted" % (whole, len(sizes)))
    return "%d files whole, %d refused" % (whole, len(refused))


def quota_full(pg, mounts):
    if not IS_ROOT:
        raise Skip("another user needs root")
    quota(pg, "set", "--user", ALICE, "--bytes", 8 << 20)
    return untar(pg.work, mounts, "quota", [10 + number * 7919 % 30_000 for number in range(1000)], ALICE, "Disk quota exceeded")


def cluster_full(pg, mounts):
    about = os.statvfs(mounts[0])
    count = about.f_bavail * about.f_frsize * 5 // 4 // 400_000
    return untar(pg.work, mounts, "full", [200_000 + number * 7919 % 400_000 for number in range(count)], None, "No space left on device")


def run(context):
    pg = Playground(context.work, size="256MiB").up()
    mounts = [pg.mount_again(name, options="names=fast") for name in ("here", "there")]
    waiting = [pg.mount_again(name, options="names=sync") for name in ("waits", "waits-too")]
    facts = []
    for name, function, *arguments in (("recall", recall, mounts, context.pick(10_000, 100_000, 100_000)),
                                       ("change", change, mounts, 2000),
                                       ("turns", turns, mounts, waiting, context.pick(200, 1000, 3000)),
                                       ("client_killed", client_killed, pg, mounts[1]), ("mount_ends", mount_ends, pg, mounts[1]),
                                       ("leaders_killed", leaders_killed, pg, mounts),
                                       ("several_shards", several_shards, pg, waiting[0], mounts[1]),
                                       ("quota_full", quota_full, pg, mounts),
                                       ("cluster_full", cluster_full, pg, mounts)):
        if not context.only or name in context.only:
            figures = context.steps.run(name, function, *arguments, limit=300).get("figures")
            facts += ["%s: %s" % (name, figures)] if figures else []
    pg.fsck()
    return "; ".join(facts)
