"""Who shares what is stored, and what lies in plain text on the nodes' disks: by the policies of five volumes."""
import os
import random
import time

from lib import Playground, call, check, mib, note
from test_volumes import listed, refused, volume

SCENARIO = {"area": "space", "limit": 420, "gate": False}

SMALL = 60  # files that servers move out of the metadata


def content_of(name, size):
    """Noise but for a line now and then that says whose it is. Neither near the ends: what is short lies in the metadata for a while."""
    draw = random.Random(name)
    mark = b"this is for %s only " % name.encode()
    out = bytearray(draw.randbytes(size))
    for at in range(size // 4, size * 3 // 4, 2000):
        out[at:at + len(mark)] = mark
    return bytes(out), mark


def write(path, content):
    with open(path, "wb") as f:
        f.write(content)
        os.fsync(f.fileno())


def grown(pg, where, name, content):
    """By how much the cluster holds more after this."""
    before = pg.wait_settled()["space"]["stored"]
    write(os.path.join(where, name), content)
    return pg.wait_settled()["space"]["stored"] - before


def is_on_disks(pg, mark):
    for node in range(1, pg.nodes + 1):
        done = call(["grep", "-rqaF", mark.decode(), pg.data(node)], 120)
        check(done.code in (0, 1), "grep: %s" % done.err)
        if done.code == 0:
            return True
    return False


def run(context):
    size = context.pick(6, 16, 64) << 20
    pg = Playground(context.work, nodes=3, size="1GiB").up()
    volumes = {"alone": "dedupe=volume", "apart": "dedupe=volume", "shared": "", "common": "", "open": "encryption=off"}
    mounts = {}
    for name, policy in volumes.items():
        volume(pg, "create", name, "compression=off", *policy.split())
        mounts[name] = pg.mount_again(name, volume=name)
    row = listed(pg)["alone"]
    check((row["dedupe"], row["encryption"]) == ("volume", "on"), "the policies are %s" % row)
    refused(pg, "copy what is in 'alone' there", "set", "alone", "dedupe=cluster")
    refused(pg, "no policy", "set", "alone", "encryption=perhaps")

    # The same file in all of them.
    same, _ = content_of("everybody", size)
    rooms = {name: grown(pg, mounts[name], "same", same) for name in volumes}
    note(", ".join("%s: %s" % (name, mib(room)) for name, room in rooms.items()))
    for name, room in rooms.items():
        wanted = 0 if name == "common" else size
        check(abs(room - wanted) < size // 50, "%s takes %d bytes for a file of %d" % (name, room, size))

    # Plain text on the disks is only what was to be so, also after a change.
    marks = {}
    contents = {}
    for name in ("shared", "alone", "open"):
        contents[name], marks[name] = content_of(name, size)
        write(os.path.join(mounts[name], "marked"), contents[name])
    volume(pg, "set", "open", "encryption=on")
    time.sleep(4)
    contents["closed"], marks["closed"] = content_of("closed", size)
    write(os.path.join(mounts["open"], "closed"), contents["closed"])
    seen = {name: is_on_disks(pg, mark) for name, mark in marks.items()}
    check(seen == {"shared": False, "alone": False, "open": True, "closed": False}, "plain text on the disks: %s" % seen)

    # What servers move to chunks is readable, too.
    for name in volumes:
        for i in range(SMALL):
            write(os.path.join(mounts[name], "small-%d" % i), same[i * 3000:(i + 1) * 3000])
    time.sleep(12)
    pg.wait_settled()
    for name in volumes:
        pg.umount(mounts[name])
        where = mounts[name] = pg.mount_again(name, node=2, volume=name)
        check(open(where + "/same", "rb").read() == same, "%s reads another file" % name)
        for i in range(SMALL):
            with open(os.path.join(where, "small-%d" % i), "rb") as f:
                check(f.read() == same[i * 3000:(i + 1) * 3000], "%s reads another small file" % name)
    for name, where in (("shared", "shared/marked"), ("alone", "alone/marked"), ("open", "open/marked"), ("closed", "open/closed")):
        volume_name, file = where.split("/")
        check(open(os.path.join(mounts[volume_name], file), "rb").read() == contents[name], "%s reads as something else" % where)
    pg.fsck()
    return "a file of %s in five volumes: %s" % (mib(size), ", ".join("%s %s" % (n, mib(r)) for n, r in rooms.items()))
