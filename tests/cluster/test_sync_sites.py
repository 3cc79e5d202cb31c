"""`sync --delete` between the sites of one volume keeps its source, and still deletes what is unrelated to it."""
import contextlib
import os
import shutil
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

from lib import Playground, Skip, call, check, claudefs, clean_environment, enter_own_mounts, must, noise, release
from site_tools import await_recovery_point, wait_for_sync
from snapshot_tools import admin

SCENARIO = {"area": "sites", "limit": 900, "gate": ["two_sites", "misleading_paths", "lagging_sites"]}
USER = 1234


def start(work, *names):
    return [Playground(work, name, nodes=1, size="1GiB").up() for name in names]


def pair(one, other, *more):
    token = admin(other, "site", "token").out
    admin(one, "site", "pair", "--with", other.address(1), "--token", token, "--volume", "default", *more)


def fill(top):
    for name in ("one", "two", "sub/three", "sub/four"):
        path = Path(top, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(noise(str(path), 100))
    return content(top)


def content(top):
    return {str(path.relative_to(top)): path.read_bytes() for path in Path(top).rglob("*") if path.is_file()}


def sync(pg, *arguments):
    """A `claudefs://` location is in the cluster `pg`."""
    return call([claudefs(), "sync", "--cluster", pg.cluster_file, *arguments], 120, env=clean_environment(pg.work))


def check_kept(done, source, files):
    now = content(source)
    check(now == files, f"after {done.argv[4:]}, the source has {sorted(now)}, not {sorted(files)}\n{done.err}")
    check(done.code == 3 and "another site" in done.err, f"{done.argv[4:]}: exit {done.code}\n{done.err}")


def check_mirrored(done, source, copy):
    check(done.code == 0, f"{done.argv[4:]}: exit {done.code}\n{done.err}")
    check(content(source) == content(copy), f"after {done.argv[4:]}, the copy has {sorted(content(copy))}")


@contextlib.contextmanager
def paused(*sites):
    wait_for_sync(*sites)
    admin(sites[0], "site", "pause")
    yield
    admin(sites[0], "site", "resume")
    wait_for_sync(*sites)


@contextlib.contextmanager
def bound(directory, point):
    os.makedirs(point, exist_ok=True)
    must(["mount", "--bind", directory, point])
    try:
        yield point
    finally:
        must(["umount", point])


def move_up(sites, top, option="--delete-before", *, cluster=None, source=None, destination=None):
    """From TOP/in at the last site to TOP at the first."""
    here, there = Path(sites[0].mount, top), Path(sites[-1].mount, top)
    files = fill(here / "in")
    (here / "extra").write_text("extra")
    wait_for_sync(*sites, *reversed(sites))
    done = sync(cluster or sites[0], option, source or f"{there}/in/", destination or here)
    wait_for_sync(*sites)
    check_kept(done, there / "in", files)
    return here, files


def renamed_in_source(a, b, top):
    files = fill(f"{a.mount}/{top}/old")
    with paused(a, b):
        os.rename(f"{b.mount}/{top}/old", f"{b.mount}/{top}-new")
        done = sync(a, "--delete-before", f"{b.mount}/{top}-new/", f"{a.mount}/{top}")
    check_kept(done, f"{b.mount}/{top}-new", files)


def mirror_twice(one, other, source, copy):
    """The renamed directory has the same files as the one that must be deleted."""
    source, copy = Path(one.mount, source), Path(other.mount, copy)
    fill(source)
    check_mirrored(sync(one, "--delete", f"{source}/", copy), source, copy)
    yield
    (source / "two").write_text("changed")
    (source / "sub").rename(source / "renamed")
    (source / "one").unlink()
    check_mirrored(sync(one, "--delete-before", f"{source}/", copy), source, copy)


def two_sites(work):
    sites = a, b = start(work, "a", "b")
    pair(a, b)
    here, files = move_up(sites, "before")
    check(content(here) == files | {f"in/{name}": data for name, data in files.items()}, f"{sorted(content(here))}")
    move_up(sites, "after", "--delete")
    os.symlink("linked", f"{a.mount}/link")
    move_up(sites, "linked", destination="claudefs://default/link")
    move_up(sites, "direct", cluster=b, source="claudefs://default/direct/in/")

    fill(f"{a.mount}/nested/in/in")
    Path(a.mount, "nested/in/one").write_text("would be overwritten")
    wait_for_sync(*sites)
    files = content(f"{b.mount}/nested/in")
    done = sync(a, f"{b.mount}/nested/in/", f"{a.mount}/nested")
    wait_for_sync(*sites)
    check_kept(done, f"{b.mount}/nested/in", files)

    renamed_in_source(a, b, "moved")
    files = fill(f"{a.mount}/away")
    os.mkdir(f"{a.mount}/target")
    with paused(a, b):
        os.rename(f"{a.mount}/away", f"{a.mount}/target/here")
        done = sync(a, "--delete-before", f"{b.mount}/away/", f"{a.mount}/target")
    check_kept(done, f"{b.mount}/target/here", files)
    files = fill(f"{a.mount}/same/old")
    with paused(a, b):
        os.rename(f"{b.mount}/same/old", f"{b.mount}/same/new")
        done = sync(a, "--delete-before", "--dry-run", f"{b.mount}/same/", f"{a.mount}/same")
    check_kept(done, f"{b.mount}/same/new", files)

    for _ in mirror_twice(b, a, "data", "mirror"):
        wait_for_sync(*sites)
    for _ in mirror_twice(a, a, "local", "local-mirror"):
        pass
    admin(b, "snapshot", "create", "default@kept")
    wait_for_sync(*sites)
    shutil.copytree(f"{a.mount}/data/renamed", f"{a.mount}/data/extra")
    kept = f"{b.mount}/.snapshots/kept/data"
    check_mirrored(sync(a, "--delete", f"{kept}/", f"{a.mount}/data"), kept, f"{a.mount}/data")
    for pg in sites:
        pg.destroy()


def subdirectory_mounts(work):
    if os.geteuid() != 0:
        raise Skip("needs root, for bind mounts")
    enter_own_mounts()
    sites = a, b = start(work, "bound-a", "bound-b")
    pair(a, b)
    for name in ("top/in", "data", "mirror"):
        os.makedirs(f"{a.mount}/{name}")
    wait_for_sync(*sites)
    with bound(f"{b.mount}/top/in", f"{work}/from") as source, bound(f"{a.mount}/top", f"{work}/to") as destination:
        move_up(sites, "top", source=f"{source}/", destination=destination)
    fill(f"{b.mount}/data")
    Path(a.mount, "mirror/extra").write_text("extra")
    with bound(f"{b.mount}/data", f"{work}/from") as source, bound(f"{a.mount}/mirror", f"{work}/to") as destination:
        check_mirrored(sync(a, "--delete", f"{source}/", destination), source, destination)
    for pg in sites:
        pg.destroy()


def as_user(pg, *arguments):
    def drop_rights():
        os.setgroups([])
        os.setgid(USER)
        os.setuid(USER)
    return call([claudefs(), "sync", *arguments], 120, env=clean_environment(pg.work), preexec=drop_rights)


def give_away(directory, mode):
    """Everything below `directory` becomes the user's, but not the directory itself."""
    must(["chown", "-hR", f"{USER}:{USER}", *Path(directory).iterdir()])
    os.chmod(directory, mode)


def stale_working_directory(a, b):
    files = fill(f"{a.mount}/wd/in")
    wait_for_sync(a, b)
    with contextlib.chdir(f"{a.mount}/wd"):
        os.rename(f"{b.mount}/wd", f"{b.mount}/wd2")
        wait_for_sync(b, a)
        done = sync(a, "--delete", f"{b.mount}/wd2/in/", ".")
    wait_for_sync(a, b)
    check_kept(done, f"{b.mount}/wd2/in", files)


def closed_ancestor(a, b):
    files = fill(f"{a.mount}/closed/top/in")
    give_away(f"{a.mount}/closed", 0o700)
    wait_for_sync(a, b)
    with bound(f"{b.mount}/closed/top/in", f"{a.work}/from") as source, contextlib.chdir(f"{a.mount}/closed/top"):
        done = as_user(a, "--delete", f"{source}/", ".")
    wait_for_sync(a, b)
    check_kept(done, f"{b.mount}/closed/top/in", files)


def rotated_under_bind_mount(a, b):
    """The mount table keeps the old path, where an equal copy now lies."""
    fill(f"{a.mount}/logs/in/in")
    Path(a.mount, "logs/in/one").write_text("would be overwritten")
    files = content(f"{a.mount}/logs/in")
    wait_for_sync(a, b)
    with bound(f"{a.mount}/logs", f"{a.work}/to") as destination:
        os.rename(f"{b.mount}/logs", f"{b.mount}/logs.1")
        must(["cp", "-a", f"{b.mount}/logs.1", f"{b.mount}/logs"])
        wait_for_sync(b, a)
        for options in ([], ["--delete-before"]):
            done = sync(a, *options, f"{b.mount}/logs.1/in/", destination)
            wait_for_sync(a, b)
            check_kept(done, f"{b.mount}/logs.1/in", files)


def enrolled_client(a, b):
    """It cannot list the closed directory as root, to resolve the path."""
    identity = f"{a.work}/client.toml"
    token = admin(a, "client", "token", "--name", "user").out.strip()
    must([claudefs(), "enroll", a.address(1), "--token", token, "--out", identity], env=clean_environment(a.work))
    os.chown(identity, USER, USER)
    sources = {top: fill(f"{a.mount}/home/{top}/in") for top in ("linked", "dots")}
    os.symlink("linked", f"{a.mount}/home/link")
    give_away(f"{a.mount}/home", 0o700)
    os.chown(f"{a.mount}/home", USER, USER)
    wait_for_sync(a, b)
    for top, path in (("linked", "link"), ("dots", "dots/in/..")):
        source = f"{b.mount}/home/{top}/in"
        done = as_user(a, "--cluster", identity, "--delete", f"{source}/", f"claudefs://default/home/{path}")
        wait_for_sync(a, b)
        check_kept(done, source, sources[top])


def mirror_below_unlistable_directory(a, b):
    fill(f"{a.mount}/users/one/data")
    give_away(f"{a.mount}/users", 0o711)
    wait_for_sync(a, b)
    source, copy = f"{b.mount}/users/one/data", f"{a.mount}/users/one/mirror"
    check_mirrored(as_user(a, "--delete", f"{source}/", copy), source, copy)
    os.rename(f"{source}/sub", f"{source}/renamed")
    wait_for_sync(a, b, a)
    check_mirrored(as_user(a, "--delete", f"{source}/", copy), source, copy)


def in_container(sites, source, destination, *options):
    """Only the two subdirectories are mounted."""
    work = sites[0].work
    script = 'umount -i -l "$1" "$2" && shift 2 && exec "$@"'
    with bound(source, f"{work}/from") as one, bound(destination, f"{work}/to") as other:
        return call(["unshare", "--mount", "sh", "-c", script, "sh", *(pg.mount for pg in sites),
                     claudefs(), "sync", *options, f"{one}/", other], 120, env=clean_environment(work))


def private_source(top):
    """Its copy would give it the mode of its subdirectory, and replace its FIFO."""
    fill(f"{top}/in")
    os.mkfifo(f"{top}/one")
    os.chmod(top, 0o700)
    return content(top)


def check_private(done, top, files):
    check_kept(done, top, files)
    check(os.stat(top).st_mode & 0o777 == 0o700, f"the source has the mode {os.stat(top).st_mode:o}")


def container(a, b):
    files = private_source(f"{b.mount}/private/in")
    source, copy = f"{b.mount}/checked/data", f"{a.mount}/checked/mirror"
    fill(source)
    os.mkdir(f"{b.mount}/checked/mirror")
    wait_for_sync(b, a)
    done = in_container((a, b), f"{b.mount}/private/in", f"{a.mount}/private")
    wait_for_sync(a, b)
    check_private(done, f"{b.mount}/private/in", files)

    check_mirrored(in_container((a, b), source, copy), source, copy)
    times = os.stat(f"{copy}/one")
    Path(copy, "one").write_bytes(bytes(times.st_size))
    os.utime(f"{copy}/one", ns=(times.st_atime_ns, times.st_mtime_ns))
    done = in_container((a, b), source, copy, "--verify")
    check("verify: differs" in done.err, f"--verify: exit {done.code}\n{done.err}")
    check_mirrored(in_container((a, b), source, copy, "--checksum"), source, copy)


def unreadable_directory(a, b):
    source, copy = f"{b.mount}/partly/data", f"{a.mount}/partly/mirror"
    fill(source)
    os.mkdir(f"{b.mount}/partly/mirror")
    give_away(f"{b.mount}/partly", 0o755)
    os.mkdir(f"{source}/closed", 0o700)
    wait_for_sync(b, a)
    with paused(a, b):
        as_user(a, f"{source}/", copy)
        Path(source, "two").write_text("changed")
        done = as_user(a, f"{source}/", copy)
    check(content(copy) == content(source), f"a readable file was not updated\n{done.err}")


def misleading_paths(work):
    if os.geteuid() != 0:
        raise Skip("needs root, for bind mounts and another user")
    enter_own_mounts()
    os.chmod(work, 0o755)
    sites = start(work, "paths-a", "paths-b")
    pair(*sites)
    for case in (stale_working_directory, closed_ancestor, rotated_under_bind_mount, enrolled_client,
                 mirror_below_unlistable_directory, container, unreadable_directory):
        case(*sites)
    for pg in sites:
        pg.destroy()


def source_not_yet_there(a, b):
    os.mkdir(f"{a.mount}/late")
    with paused(a, b):
        fill(f"{b.mount}/late/in/in")
        Path(b.mount, "late/in/one").write_text("would be overwritten")
        must(["sync", b.mount])
        files = content(f"{b.mount}/late/in")
        done = sync(a, f"{b.mount}/late/in/", f"{a.mount}/late")
    check_kept(done, f"{b.mount}/late/in", files)


def renamed_with_excluded_files(a, b):
    fill(f"{a.mount}/part/old")
    Path(a.mount, "part/old/results").mkdir()
    Path(a.mount, "part/old/results/only-copy").write_text("not copied")
    files = content(f"{a.mount}/part/old")
    with paused(a, b):
        os.rename(f"{b.mount}/part/old", f"{b.mount}/part-new")
        done = sync(a, "--delete-before", "--exclude", "/results", f"{b.mount}/part-new/", f"{a.mount}/part")
    check_kept(done, f"{b.mount}/part-new", files)


def file_moved_into_source(a, b):
    """Its old name is that of another file of the source, whose copy would replace it."""
    fill(f"{a.mount}/inbox")
    os.mkdir(f"{a.mount}/outbox")
    Path(a.mount, "outbox/one").write_text("would be replaced")
    with paused(a, b):
        os.rename(f"{b.mount}/outbox/one", f"{b.mount}/inbox/moved")
        files = content(f"{b.mount}/inbox")
        done = sync(a, f"{b.mount}/inbox/", f"{a.mount}/outbox")
    check_kept(done, f"{b.mount}/inbox", files)


def ancestor_renamed(a, b):
    files = private_source(f"{b.mount}/first/in")
    wait_for_sync(b, a)
    with paused(a, b):
        os.rename(f"{b.mount}/first", f"{b.mount}/second")
        done = sync(a, f"{b.mount}/second/in/", f"{a.mount}/first")
    check_private(done, f"{b.mount}/second/in", files)


def mirror_of_whole_volume(a, b):
    fill(f"{b.mount}/tree")
    options = ["--delete", "--exclude", "/whole", "claudefs://default/", f"{a.mount}/whole"]
    for _ in range(2):
        wait_for_sync(a, b, a)
        check_mirrored(sync(b, *options), f"{b.mount}/tree", f"{a.mount}/whole/tree")
        directory, = (path for path in Path(b.mount, "tree").iterdir() if path.is_dir())
        directory.rename(f"{directory}-renamed")


def unused_mount_is_down(a, b):
    fill(f"{b.mount}/elsewhere")
    Path(a.work, "notes").write_text("local")
    a.kill(1)
    for source, destination in ((f"{a.work}/notes", f"{a.work}/notes-copy"), (f"{b.mount}/elsewhere/", a.work)):
        done = sync(b, source, destination)
        check(done.code == 0, f"{done.argv[4:]}: exit {done.code}\n{done.err}")
    a.start(1)


def lagging_sites(work):
    sites = start(work, "lag-a", "lag-b")
    pair(*sites)
    for case in (mirror_of_whole_volume, source_not_yet_there, renamed_with_excluded_files, file_moved_into_source,
                 ancestor_renamed, unused_mount_is_down):
        case(*sites)
    for pg in sites:
        pg.destroy()


def failover_mount(work):
    sites = a, b = start(work, "failover-a", "failover-b")
    pair(a, b)
    wait_for_sync(*sites)
    point = Path(work, "failover.mnt")
    point.mkdir()
    admin(b, "mount", b.address(1), point, "--failover", a.cluster_file)
    move_up(sites, "top", source=f"{point}/top/in/")
    for _ in mirror_twice(SimpleNamespace(mount=point, work=work, cluster_file=b.cluster_file), b, "data", "mirror"):
        pass
    b.umount(point)
    for pg in sites:
        pg.destroy()


def read_only_third_site(work):
    sites = a, b, c = start(work, "first", "second", "third")
    pair(a, b)
    for _ in mirror_twice(a, c, "data", "data"):  # not yet a site of this volume
        pass
    source, copy = f"{a.mount}/data/in", f"{c.mount}/data"
    fill(source)
    fill(f"{copy}/in")
    check_mirrored(sync(a, "--delete", f"{source}/", copy), source, copy)
    shutil.rmtree(copy)
    must(["sync", c.mount])
    pair(b, c, "--read-only")
    move_up(sites, "top")
    for pg in sites:
        pg.destroy()


def older_sites(work, variable, has_points):
    """Only `sync` is of this release."""
    with mock.patch.dict(os.environ, CLAUDEFS_BIN=release(variable)):
        sites = a, b = start(work, f"{variable}-a", f"{variable}-b")
    for _ in mirror_twice(a, b, "data", "data"):
        pass
    shutil.rmtree(f"{b.mount}/data")
    must(["sync", b.mount])
    pair(a, b)
    move_up(sites, "mounted")
    move_up(sites, "direct", destination="claudefs://default/direct")
    if has_points:
        admin(b, "site", "set", "--recovery-interval", "2s")
        await_recovery_point(b)
        renamed_in_source(a, b, "moved")
    for _ in mirror_twice(b, a, "unrelated", "mirror"):
        wait_for_sync(*sites)
    for pg in sites:
        pg.destroy()


def sites_of_0_3_0(work):
    older_sites(work, "CLAUDEFS_LATEST", False)


def sites_of_0_4_0(work):
    older_sites(work, "CLAUDEFS_0_4_0", True)


def run(context):
    for step in (two_sites, subdirectory_mounts, misleading_paths, lagging_sites, failover_mount, read_only_third_site,
                 sites_of_0_3_0, sites_of_0_4_0):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, context.work, limit=300)
