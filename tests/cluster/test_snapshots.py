"""Snapshots and clones through mounts and NFS: contents, permissions, diff, restore, space and schedules."""
import errno
import fcntl
import os
import shutil
import signal
from pathlib import Path

import trees
from lib import IS_ROOT, Failure, Playground, Skip, call, check, claudefs, living, must, noise, release, wait_for
from snapshot_tools import admin, new_volume, refused, snapshot
from test_nfs import Gateway, export

SCENARIO = {"area": "space", "limit": 3000, "gate": ["round_trip", "reading", "differences"]}
MIB = 1 << 20


def fails(number, action, *arguments):
    try:
        action(*arguments)
    except OSError as error:
        check(error.errno == number, f"{action.__name__}{arguments}: {error}")
    else:
        raise Failure(f"{action.__name__}{arguments} succeeds")


def round_trip(pg):
    """Every kind of file comes back from a snapshot, a clone of a clone, and a restore."""
    top, original = Path(new_volume(pg, "trip", "dedupe=volume")), f"{pg.work}/original"
    trees.add_shapes(original)
    Path(original, "large").write_bytes(noise("large", 6 * MIB))
    trees.copy(original, top / "tree")
    snapshot(pg, "create", "trip@one")
    shutil.rmtree(top / "tree")
    (top / "tree").write_text("replaced")
    trees.compare(original, top / ".snapshots/one/tree")

    admin(pg, "clone", "trip@one", "child")
    admin(pg, "clone", "child", "grandchild")
    with pg.fresh_mount(volume="child") as child:
        shutil.rmtree(f"{child}/tree")
    previous = snapshot(pg, "restore", "trip@one")["previous_state"]
    trees.compare(original, top / "tree")
    check((top / ".snapshots" / previous / "tree").read_text() == "replaced", "the replaced state is lost")

    pg.umount(top)
    snapshot(pg, "hold", "trip@one")
    refused(pg, "is held", "snapshot", "delete", "trip@%")
    refused(pg, "is held", "volume", "delete", "--purge", "trip")
    snapshot(pg, "hold", "--release", "trip@one")
    refused(pg, "has snapshots", "volume", "delete", "trip")
    admin(pg, "volume", "delete", "--purge", "trip")
    with pg.fresh_mount(volume="grandchild") as grandchild:
        trees.compare(original, f"{grandchild}/tree")


def reading(pg):
    top = Path(new_volume(pg, "read"))
    (top / "real/.snapshots").mkdir(parents=True)
    (top / "d").mkdir()
    with open(top / "d/f", "wb", buffering=0) as unsynced:
        unsynced.write(b"buffered")
        made = snapshot(pg, "create", "read@s")
        unsynced.write(b" and later")
    old = top / "d/.snapshots/s/f"
    check(old.read_text() == "buffered", "the snapshot lacks what was buffered, or has more")
    check(os.listdir(top / "d") == ["f"] and not os.listdir(top / "real/.snapshots"), ".snapshots is in the way")
    check(int(os.getxattr(old.parent, "user.claudefs.snapshot.created")) == made["created"], "another time")
    for action, *more in ((os.unlink,), (os.chmod, 0), (os.truncate, 0), (open, "a"), (os.rename, top / "g"),
                          (os.link, top / "g"), (os.setxattr, "user.a", b"")):
        fails(errno.EROFS, action, old, *more)
    fails(errno.EROFS, os.mkdir, top / ".snapshots/new")
    with open(old) as file:
        fcntl.lockf(file, fcntl.LOCK_SH)
    must(["cp", old, top / "d/f"])
    check((top / "d/f").read_text() == "buffered", "cp does not restore")

    snapshot(pg, "create", "read/d@part")
    check(os.listdir(top / ".snapshots") == ["s"], "a directory's snapshot shows elsewhere")
    check(os.listdir(top / "d/.snapshots") == ["s", "part"], "a directory's snapshot is missing")
    refused(pg, "has only /d", "snapshot", "restore", "read/real@part")
    refused(pg, "has no /none", "snapshot", "restore", "read/none@s")
    refused(pg, "exists", "snapshot", "create", "read@s")
    refused(pg, "letters, digits", "snapshot", "create", "read@..")

    export(pg, "add", "read", "--to", "127.0.0.1", "--squash", "none")
    gateway = Gateway(pg).start()
    (top / "d/f").unlink()
    check(must(["nfs-cat", gateway.url("/read/d/.snapshots/s/f")]).out == "buffered", "NFS reads something else")
    check("part" in must(["nfs-ls", gateway.url("/read/d/.snapshots")]).out, "NFS lists no snapshots")
    gateway.stop()
    snapshot(pg, "delete", "read@s")
    fails(errno.ENOENT, os.stat, old)


def differences(pg):
    top = Path(new_volume(pg, "diff"))
    (top / "d/e").mkdir(parents=True)
    for name in ("d/e/rewritten", "d/untouched", "removed"):
        (top / name).write_text("old")
    snapshot(pg, "create", "diff@a")
    before = os.stat(top / "d/e/rewritten")
    (top / "d/e/rewritten").write_text("new")
    os.utime(top / "d/e/rewritten", ns=(before.st_atime_ns, before.st_mtime_ns))
    (top / "d/untouched").read_text()
    (top / "removed").unlink()
    (top / "d").rename(top / "moved")
    (top / "new\n\udcff").touch()
    changes = snapshot(pg, "diff", "diff@a")
    expected = [("renamed", "/moved"), ("changed", "/moved/e/rewritten"), ("created", "/new\n\ufffd"),
                ("removed", "/removed")]
    check([(each["change"], each["path"]) for each in changes] == expected, f"the diff is {changes}")
    check(bytes.fromhex(changes[2]["path_hex"]) == b"/new\n\xff", "a name is not exact")
    snapshot(pg, "create", "diff@b")
    check(len(admin(pg, "snapshot", "diff", "diff@a", "b").out.splitlines()) == 4, "a name breaks its line")
    snapshot(pg, "restore", "diff/d/e/rewritten@a")
    check(os.listdir(top / "d") == ["e"] and (top / "d/e/rewritten").read_text() == "old", "one file's restore")


def restored_within_quota(pg):
    """The renamed directory and its restored copy do not fit together."""
    top = Path(new_volume(pg, "tight", "trash=1h"))
    (top / "data").mkdir()
    for number in range(200):
        (top / f"data/{number}").write_bytes(noise(number, 50_000))
    admin(pg, "quota", "set", "--volume", "tight", "--bytes", "13MiB")
    snapshot(pg, "create", "tight@s")
    (top / "data").rename(top / "old")
    snapshot(pg, "restore", "tight@s")
    check(os.listdir(top) == ["data"] and (top / "data/9").read_bytes() == noise(9, 50_000), "the tree differs")


def permissions(pg):
    if not IS_ROOT:
        raise Skip("needs root")
    top = Path(new_volume(pg, "modes"))
    for name, mode in (("was private", 0o600), ("was public", 0o644)):
        (top / name).touch(mode)
    snapshot(pg, "create", "modes@s")
    (top / "was private").chmod(0o644)
    (top / "was public").chmod(0o600)
    codes = [call(["cat", f".snapshots/s/was {name}"], cwd=top, preexec=lambda: os.setuid(4321)).code
             for name in ("private", "public")]
    check(codes == [1, 0], f"another user's reads end with {codes}")


def handover(pg):
    top = Path(new_volume(pg, "handed"))
    (top / "f").write_text("old")
    snapshot(pg, "create", "handed@s")
    with open(top / ".snapshots/s/f") as file:
        must([claudefs(), "mount", "--replace", top])
        check(file.read() == "old", "an open file of a snapshot does not survive a new client")


def older_client(pg):
    """A mount of 0.3.0 writes through too."""
    program = release("CLAUDEFS_LATEST")
    pg = Playground(pg.work, "admitting", nodes=1, size="1GiB").up().admit_older_clients()
    top, older = Path(new_volume(pg, "mixed")), Path(pg.work, "older.mnt")
    older.mkdir()
    must([program, "mount", pg.address(1) + "/mixed", older, "--cluster", pg.cluster_file,
          "--log-file", f"{pg.directory}/older.log"])
    with open(older / "f", "wb", buffering=0) as unsynced:
        unsynced.write(b"buffered")
        snapshot(pg, "create", "mixed@s")
    check((top / ".snapshots/s/f").read_text() == "buffered", "the snapshot lacks what an older mount buffered")
    pg.umount(older)
    pg.destroy()


def dead_client(pg):
    top = Path(new_volume(pg, "dead"))
    (top / "f").write_text("x")
    client = living(f"{pg.directory}/dead.pid")
    os.kill(client, signal.SIGSTOP)
    try:
        seconds = admin(pg, "snapshot", "create", "dead@s").seconds
    finally:
        os.kill(client, signal.SIGCONT)
    check(os.listdir(top / ".snapshots") == ["s"] and (top / "f").read_text() == "x", "the client does not go on")
    return f"{seconds:.1f} s"


def schedule(pg):
    admin(pg, "volume", "create", "timed", "snapshots=1m:1,1d:2")
    refused(pg, "INTERVAL:COUNT", "volume", "set", "timed", "snapshots=15:4")
    refused(pg, "has no snapshots", "volume", "create", "cached", "cache=1GiB", "snapshots=1h:1")
    snapshot(pg, "create", "timed@mine")

    def names(rule):
        return [each["name"] for each in snapshot(pg, "list", "timed") if each.get("schedule") == rule]
    first = wait_for(lambda: names("1m"), 60, "a scheduled snapshot", 1)[0]
    wait_for(lambda: first not in names("1m") and len(names("1m")) == 1, 180, "its expiry", 2)
    check(names("1d") and names(None) == ["mine"], "other snapshots have expired")
    admin(pg, "volume", "set", "timed", "snapshots=off")


def fill(top):
    try:
        for number in range(1000):
            with open(top / str(number), "wb", buffering=0) as file:
                file.write(noise(number, 4 * MIB))
                os.fsync(file.fileno())
        raise Failure("the cluster does not fill up")
    except OSError as error:
        check(error.errno == errno.ENOSPC, f"writing ends with {error}")
    return sum(file.stat().st_size for file in top.iterdir())


def full_cluster(pg):
    """Files that three snapshots share are removed on a full cluster. Only deleting all three frees them."""
    top = Path(new_volume(pg, "full"))
    for number in range(2000):
        (top / f"small{number}").touch()
    size = fill(top)
    for name in "abc":
        snapshot(pg, "create", f"full@{name}")
    for file in top.iterdir():
        file.unlink()
    wait_for(lambda: snapshot(pg, "delete", "--dry-run", "full@a%c")["freed_bytes"] == size, 120, "the purge", 2)
    check(snapshot(pg, "delete", "--dry-run", "full@a", "c")["freed_bytes"] == 0, "shared files count as freed")
    check([each["unique_bytes"] for each in snapshot(pg, "list", "full")] == [0, 0, 0], "shared files are unique")
    snapshot(pg, "delete", "full@a", "c")
    wait_for(lambda: [each["unique_bytes"] for each in snapshot(pg, "list", "full")] == [size], 60, "one left", 1)
    check((top / ".snapshots/b/0").read_bytes() == noise(0, 4 * MIB), "the last snapshot has changed")
    pg.fsck()
    snapshot(pg, "delete", "full@b")
    wait_for(lambda: shutil.disk_usage(top).free > size / 2, 240, "free space", 2)


def restored_when_full(pg):
    """A restore pins its chunks for ten minutes. Then they go, also while re-encryption waits for space."""
    top = Path(new_volume(pg, "pinned"))
    size = fill(top)
    snapshot(pg, "create", "pinned@s")
    admin(pg, "keys", "rotate")
    admin(pg, "keys", "reencrypt", "--no-wait")
    for file in top.iterdir():
        file.unlink()
    snapshot(pg, "restore", "pinned@s")
    check((top / "0").read_bytes() == noise(0, 4 * MIB), "the restored file differs")
    for file in top.iterdir():
        file.unlink()
    snapshot(pg, "delete", "pinned@%")
    wait_for(lambda: shutil.disk_usage(top).free > size / 2, 900, "free space", 5)


def rotated_keys(pg):
    """A clone's chunks are under the key of its source, which is deleted."""
    top = Path(new_volume(pg, "source", "dedupe=off"))
    (top / "f").write_bytes(noise("keys", 2 * MIB))
    admin(pg, "clone", "--wait", "source", "survivor")
    pg.umount(top)
    admin(pg, "volume", "delete", "--purge", "source")
    admin(pg, "keys", "rotate")
    admin(pg, "keys", "reencrypt")
    with pg.fresh_mount(volume="survivor") as clone:
        check(Path(clone, "f").read_bytes() == noise("keys", 2 * MIB), "the clone has changed")


def run(context):
    pg = Playground(context.work, size="400MiB", mount=False).up()
    pg.wait_level()
    for step in (round_trip, reading, differences, restored_within_quota, permissions, handover, older_client,
                 dead_client, schedule, rotated_keys, full_cluster, restored_when_full):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, pg, limit=1100)
    pg.fsck()
