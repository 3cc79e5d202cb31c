"""Restores bring back permissions and quotas, or open nothing; commands find the volume behind any path."""
import errno
import json
import os
import stat
import subprocess
from pathlib import Path

from lib import IS_ROOT, Playground, Skip, call, check, claudefs, clean_environment, must, noise, tail, wait_for
from snapshot_tools import admin, refused, snapshot

SCENARIO = {"area": "space", "limit": 400, "gate": ["permissions", "quotas", "xattrs", "paths"]}

OWNER, EVERYBODY, LAB = 20001, 513, 60001


def as_owner(*argv, groups=(LAB,), code=0):
    done = call(argv, 60, cwd="/", env={"PATH": os.environ["PATH"]},
                preexec=lambda: (os.setgroups(groups), os.setgid(EVERYBODY), os.setuid(OWNER)))
    check(done.code == code, f"{argv}: exit {done.code}\n{tail(done.out)}{tail(done.err)}")
    return done


def wait_for_level(pg):
    wait_for(lambda: admin(pg, "events"), 60, "the cluster's level")


def remove(path):
    must(["rm", "-r", path])
    must(["sync", path.parent])


def permissions_of(path):
    status = os.stat(path)
    attributes = {name: os.getxattr(path, name) for name in os.listxattr(path)}
    return status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode), attributes


def make_directory(path, mode, owner=0, group=0):
    path.mkdir()
    os.chown(path, owner, group)
    path.chmod(mode)
    (path / "file").write_text("secret")
    os.chown(path / "file", owner, group)
    return path


def permissions(pg):
    home = make_directory(Path(pg.mount, "home"), 0o755, OWNER, EVERYBODY)
    study = make_directory(home / "study", 0o2550, OWNER, LAB)
    os.setxattr(study, "user.color", b"red")
    before = permissions_of(study)
    must(["setfacl", "-d", "-m", "g:777:rwx", home])
    remove(study)
    as_owner(claudefs(), "trash", "restore", "-r", study)
    check(permissions_of(study) == before, f"{before} came back as {permissions_of(study)}")

    remove(study)
    said = as_owner(claudefs(), "trash", "restore", "-r", study, groups=(), code=3).err
    check(f"group {LAB}" in said and permissions_of(study)[2] == 0o500, f"{said}: {permissions_of(study)}")

    # Another directory takes the name of a private one.
    private = make_directory(Path(pg.mount, "private"), 0o700, OWNER, LAB)
    snapshot(pg, "create", "default@private")
    remove(private)
    private.mkdir(0o755)
    must(["sync", private])
    check("more users" in admin(pg, "trash", "restore", private / "file", code=3).err, "no cause is named")
    refused(pg, "more users", "snapshot", "restore", "default/private/file@private")
    check(not (private / "file").exists(), "the file came back to an open directory")
    admin(pg, "trash", "restore", "-r", private, "--to", f"{private}.old")
    check(permissions_of(f"{private}.old")[:3] == (OWNER, LAB, 0o700), "the copy is not private")

    # The change feed has the order of the restore's steps.
    admin(pg, "volume", "set", "default", "changes=1d")
    snapshot(pg, "restore", "default/private@private")
    lines = admin(pg, "changes", "default", "--json").out.splitlines()
    events = [(each["change"], each["path"]) for each in map(json.loads, lines) if "private" in each.get("path", "")]
    check(events[0] == ("attributes", "/private"), f"a file came back while the directory was open: {events}")
    check(permissions_of(private)[:3] == (OWNER, LAB, 0o700), "the directory is not as it was")


def directory_limits(pg):
    rows = json.loads(admin(pg, "quota", "report", "--json").out)
    return {row["id"]: (row["limit_bytes"], row["limit_inodes"]) for row in rows
            if row["kind"] == "directory" and (row["limit_bytes"] or row["limit_inodes"])}


def quotas(pg):
    top = Path(pg.mount_again("sync", options="names=sync"))  # where a directory gets the id of its predecessor
    outer = make_directory(top / "project", 0o755, OWNER, LAB)
    inner = make_directory(outer / "inner", 0o755, OWNER, LAB)
    top.chmod(0o777)
    admin(pg, "quota", "set", "--directory", outer, "--bytes", "4MiB")
    admin(pg, "quota", "set", "--directory", inner, "--inodes", "5")
    snapshot(pg, "create", "default@quotas")
    for restore in (lambda: as_owner(claudefs(), "trash", "restore", "-r", outer),
                    lambda: snapshot(pg, "restore", "default/project@quotas")):
        remove(outer)
        wait_for(lambda: not directory_limits(pg), 20, "the end of the removed directories' limits")
        restore()
        wanted = {outer.stat().st_ino: (4 << 20, 0), inner.stat().st_ino: (0, 5)}
        check(directory_limits(pg) == wanted, f"the limits are {directory_limits(pg)}")
        used = json.loads(admin(pg, "quota", "show", "--directory", outer, "--json").out)[0]["inodes"]
        check(used >= 4, f"the outer quota counts only {used} inodes")  # and perhaps its two files in the trash

    remove(outer)
    inner.mkdir(parents=True)
    admin(pg, "quota", "set", "--directory", inner, "--bytes", "1MiB")
    check(directory_limits(pg) == {inner.stat().st_ino: (1 << 20, 0)}, f"limits were inherited: {directory_limits(pg)}")
    remove(outer)
    survivor_of_inner_quota(pg, top / "nested")


def survivor_of_inner_quota(pg, outer):
    """A file that outlives the directory that pays for it stays under the enclosing quota."""
    outer.mkdir()
    inner = make_directory(outer / "inner", 0o755)
    os.link(inner / "file", outer / "link")
    admin(pg, "quota", "set", "--directory", outer, "--bytes", "2MiB")
    admin(pg, "quota", "set", "--directory", inner, "--bytes", "1MiB")
    remove(inner)
    wait_for(lambda: len(directory_limits(pg)) == 1, 20, "the end of the inner limits")
    admin(pg, "trash", "restore", "-r", inner, "--to", outer / "again")  # also looks for unused subjects
    done = call(["dd", "if=/dev/urandom", f"of={outer}/link", "bs=1M", "count=4", "conv=fsync"], env={"LC_ALL": "C"})
    check("quota exceeded" in done.err, f"4 MiB fit into a quota of 2 MiB: {done.err}")
    remove(outer)


def interrupted(pg):
    """A second restore completes the directories that the first has made."""
    outer = make_directory(Path(pg.mount, "interrupted"), 0o2750, OWNER, LAB)
    inner = make_directory(outer / "inner", 0o755, OWNER, LAB)
    for number in range(500):
        (inner / str(number)).touch()
    admin(pg, "quota", "set", "--directory", outer, "--bytes", "4MiB")
    before = [permissions_of(outer), permissions_of(inner)]
    remove(outer)
    with subprocess.Popen([claudefs(), "trash", "restore", "-r", inner, "--cluster", pg.cluster_file],
                          env=clean_environment(pg.work)) as first:
        wait_for((inner / "0").exists, 60, "the first file", 0.005)
        first.kill()
    if first.returncode != 0:
        admin(pg, "trash", "restore", "-r", inner)
    after = [permissions_of(outer), permissions_of(inner)]
    check(after == before, f"{before} came back as {after}")
    check(directory_limits(pg).get(outer.stat().st_ino) == (4 << 20, 0), f"the limits are {directory_limits(pg)}")
    remove(outer)


def fill_xattrs(path, prefix):
    for number in range(20):
        try:
            os.setxattr(path, f"{prefix}.{number}", noise(number, 60000))
        except OSError as error:
            check(error.errno == errno.ENOSPC, f"{error}")
            return number
    return None


def xattrs(pg):
    for names in ("fast", "sync"):
        directory = Path(pg.mount_again(f"xattrs-{names}", options=f"names={names}"), f"attributes-{names}")
        for number in range(50):  # enough for a delegation, under which the mount sets attributes itself
            path = directory / "below" / str(number)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.touch()
        counts = fill_xattrs(path, "user"), fill_xattrs(path, "trusted")
        check(counts == (4, 4), f"with names={names}, {counts} attributes of 60000 bytes fit")
        must(["setfacl", "-m", "u:7:r", path])
        os.setxattr(path, "user.0", b"short")
        os.setxattr(path, "user.4", noise(4, 60000))
        must(["sync", path])


def release(variable):
    if variable not in os.environ:
        raise Skip(f"{variable} is not set")
    return os.environ[variable]


def old_mount(pg, variable, name, volume, *options):
    where = Path(pg.work, name)
    where.mkdir()
    must([release(variable), "mount", f"{pg.address(1)}/{volume}", where, "--cluster", pg.cluster_file, *options],
         env=clean_environment(pg.work))
    return where


def after_upgrade(other):
    """0.4.0 has stored more attributes than the limit, and has left the limits of a removed directory."""
    pg, newer = Playground(other.work, "old", nodes=1, size="512MiB", trash_hours=24), claudefs()
    os.environ["CLAUDEFS_BIN"] = release("CLAUDEFS_0_4_0")
    wait_for_level(pg.up())
    large = make_directory(Path(pg.mount, "large"), 0o750, OWNER, LAB)
    check([fill_xattrs(path, "user") for path in (large, large / "file")] == [None, None], "0.4.0 has a limit")
    before = permissions_of(large), permissions_of(large / "file")
    project = make_directory(Path(pg.mount, "project"), 0o755)
    admin(pg, "quota", "set", "--directory", project, "--bytes", "4MiB")
    snapshot(pg, "create", "default@old")
    remove(project)
    os.environ["CLAUDEFS_BIN"] = newer
    check("quota" in admin(pg, "trash", "restore", "-r", project, code=3).err, "the lost quota is not mentioned")
    remove(project)
    pg.kill(1)
    pg.start(1)
    wait_for(lambda: admin(pg, "cluster", "upgrade", "--finish"), 60, "the upgrade")
    wait_for(lambda: not directory_limits(pg), 60, "the end of the removed directory's limits")
    snapshot(pg, "restore", "default/project@old")
    check(directory_limits(pg) == {project.stat().st_ino: (4 << 20, 0)}, f"the limits are {directory_limits(pg)}")
    for restore in (("trash", "restore", "-r", large), ("snapshot", "restore", "default/large@old")):
        remove(large)
        admin(pg, *restore)
        check((permissions_of(large), permissions_of(large / "file")) == before, f"{restore} lost attributes")
    os.removexattr(large, "user.0")
    pg.destroy()


def check_paths(pg, top, volume):
    """`top` is a mount of the volume, whose source does not name it."""
    data, bound, link = top / "data", Path(pg.work, f"{volume}-bound"), Path(pg.mount, f"{volume}-link")
    (data / "data").mkdir(parents=True)
    for name in ("run", "data/run", "gone"):
        (data / name).write_text(name)
    remove(data / "gone")
    link.symlink_to(data)
    bound.mkdir()
    must(["mount", "--bind", data, bound])
    try:
        for path in (link, bound, link / "data/.."):
            rows = json.loads(admin(pg, "trash", "list", path, "--json").out)
            check([row["path"] for row in rows] == ["/data/gone"], f"the trash of {path} has {rows}")
        admin(pg, "trash", "restore", link / "gone")
        row = json.loads(admin(pg, "quota", "set", "--directory", link, "--inodes", "99", "--json").out)[0]
        check((row["volume_name"], row["inodes"]) == (volume, 5), f"the quota is {row}")
        made = snapshot(pg, "create", f"{bound}/data@here")
        check((made["volume"], made["path"]) == (volume, "/data/data"), f"the snapshot is {made}")
        where = must([claudefs(), "where", link, bound / "data", "--json"])
        check([row["files"] for row in json.loads(where.out)] == [3, 1], f"`where` says {where.out}")
        found = admin(pg, "find", bound, "--name", "run", "--fresh", "--print0").out.split("\0")[:-1]
        check(sorted(found) == [f"{bound}/data/run", f"{bound}/run"], f"`find` prints {found}")
        sizes = json.loads(admin(pg, "du", bound, "--json").out)["rows"]
        check(sorted(row["path"] for row in sizes) == [str(bound), f"{bound}/data"], f"`du` prints {sizes}")
    finally:
        must(["umount", bound])


def paths(pg):
    admin(pg, "volume", "create", "projects", "index=on")
    top = Path(pg.mount_again("named", volume="projects", options="fsname=lab"))
    check_paths(pg, top, "projects")

    # A link takes the name of a removed directory.
    first, second = make_directory(top / "first", 0o755), make_directory(top / "second", 0o755)
    (second / "file").rename(second / "other")
    remove(second / "other")
    remove(first)
    first.symlink_to(second)
    rows = json.loads(admin(pg, "trash", "list", first, "--json").out)
    check([row["path"] for row in rows] == ["/first", "/first/file"], f"the trash of its name has {rows}")
    admin(pg, "trash", "restore", "-r", first, "--to", top / "back")
    check(os.listdir(top / "back") == ["file"], "another directory's files came back")

    # Another client renames the directory of a bind mount, and a new one takes its name.
    other, bound = Path(pg.mount_again("other", volume="projects")), Path(pg.work, "projects-bound")
    must(["mount", "--bind", top / "data", bound])
    try:
        (other / "data").rename(other / "moved")
        (other / "data").mkdir()
        remove(other / "moved/run")
        rows = json.loads(admin(pg, "trash", "list", bound, "--json").out)
        check([row["path"] for row in rows] == ["/moved/run"], f"the trash of the bind mount has {rows}")
    finally:
        must(["umount", bound])


def paths_in_older_mounts(pg):
    for volume, variable in (("three", "CLAUDEFS_LATEST"), ("four", "CLAUDEFS_0_4_0")):
        admin(pg, "volume", "create", volume, "index=on")
        check_paths(pg, old_mount(pg, variable, f"{volume}.mnt", volume, "-o", "fsname=lab"), volume)


def run(context):
    if not IS_ROOT:
        raise Skip("other users and bind mounts need root")
    pg = Playground(context.work, nodes=1, size="512MiB", trash_hours=24).up().admit_older_clients()
    wait_for_level(pg)
    for step in (permissions, quotas, interrupted, xattrs, after_upgrade, paths, paths_in_older_mounts):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, pg, limit=180)
    pg.fsck()
