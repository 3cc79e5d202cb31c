"""claudefs sync between directories, volumes and a bucket, judged by rsync: all attributes, failures and kill -9."""
import concurrent.futures
import contextlib
import glob
import json
import os
import random
import shutil
import signal
import subprocess
import time

import trees
from changing_tree import ChangingTree
from lib import IS_ROOT, Playground, Skip, call, check, claudefs, clean_environment, must, noise, tail, wait_for
from s3_gateways import S3Gateway
from snapshot_tools import admin, new_volume, snapshot
from stores import MinioStore

SCENARIO = {"area": "client", "limit": 500,
            "gate": ["round_trip", "unreadable_source", "deletion", "bucket_directory", "changing_source",
                     "separated_links", "private_directories", "own_state", "overlap", "served_buckets",
                     "single_failures", "own_settings", "download_permissions"]}
USER = 4321


def command(pg, *arguments):
    return [claudefs(), "sync", "--json", "--cluster", pg.cluster_file, *arguments]


def sync(pg, *arguments, code=0, env=None, **more):
    done = call(command(pg, *arguments), 240, env=env or clean_environment(pg.work), **more)
    check(done.code == code, "sync %s: exit %d\n%s%s" % (arguments, done.code, tail(done.out), tail(done.err)))
    return json.loads(done.out) if done.out else done.err


def expect(report, **counts):
    counts = dict.fromkeys(("created", "replaced", "updated", "linked", "deleted", "vanished", "failed"), 0) | counts
    check(all(count is None or report[name] == count for name, count in counts.items()), f"{report}, not {counts}")


def same(source, copy, *options):
    out = must(["rsync", "-aHAXnic", "--delete", "--modify-window=-1", *options, source + "/", copy], 120).out
    check(out == "", "rsync finds differences between %s and %s:\n%s" % (source, copy, tail(out)))


def write(path, content=b"x"):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(content)


def places(pg, name):
    """A local directory; one in the volume, as URL and through the mount."""
    return os.path.join(pg.work, name), "claudefs://default/" + name, os.path.join(pg.mount, name)


def round_trip(pg, files):
    source, url, mounted = places(pg, "tree")
    trees.sample(source, files)
    os.symlink("self", source + "/self")
    os.symlink("shapes", source + "/to a directory")
    os.link(source + "/shapes/page", source + "/far link")
    must(["setfacl", "-m", "u:77:r-x,d:g:78:rwx", source + "/shapes"])
    must(["setfacl", "-m", "g:78:r--", source + "/shapes/page"])
    if IS_ROOT:
        write(source + "/capable")
        os.chown(source + "/capable", 5, 6)
        os.setxattr(source + "/capable", "security.capability", bytes.fromhex("01000002" + "00200000" + "00" * 12))
    planned = sync(pg, "--dry-run", source + "/", url)
    check(not os.path.exists(mounted), "a dry run has created the destination")
    first = sync(pg, "--verify", source + "/", url)
    check(first["verified"] == first["entries"] == planned["entries"] == len(planned["changes"]), str(first))
    same(source, mounted)
    expect(sync(pg, source + "/", url), copied_bytes=0)
    # A new file in a directory with a default ACL, other attributes, a broken hard link, and changed types.
    write(source + "/shapes/new")
    must(["setfacl", "-b", source + "/shapes/new"])
    os.setxattr(source + "/shapes/empty", "user.added", b"1")
    os.unlink(source + "/far link")
    write(source + "/far link/now a directory")
    os.unlink(source + "/self")
    os.link(source + "/shapes/page", source + "/self")
    expect(sync(pg, source + "/", url), created=2, replaced=None, updated=None, linked=None)
    same(source, mounted)
    back = pg.work + "/back"
    sync(pg, url, back)
    same(source, back + "/tree")
    for copy in (mounted, back + "/tree"):
        check(os.stat(copy + "/shapes/sparse").st_blocks < 8192, "the holes of %s are filled" % copy)
    return "%d entries in %.1f s" % (first["entries"], first["seconds"])


def as_user():
    os.setgroups([])
    os.setgid(USER)
    os.setuid(USER)


def unreadable_source(pg):
    source, url, mounted = places(pg, "partly")
    for name in ("closed/kept", "open/secret", "open/gone", "read-only/file"):
        write(os.path.join(source, name))
    os.chmod(source + "/read-only", 0o555)
    os.mkdir(mounted)
    more = {}
    if IS_ROOT:
        own = Playground(pg.work, "user", mount=False)
        Playground.made.remove(own)
        os.mkdir(own.directory)
        shutil.copy(pg.cluster_file, own.cluster_file)
        must(["chown", "-R", "%d:%d" % (USER, USER), source, mounted, own.directory])
        os.chmod(pg.work, 0o755)
        pg, more = own, {"preexec": as_user}
        expect(sync(pg, source + "/open/gone", "claudefs://default/", code=3, **more), failed=1)
    sync(pg, source + "/", url, **more)
    os.unlink(source + "/open/gone")
    write(source + "/open/secret", b"newer")
    os.chmod(source + "/open/secret", 0)
    os.chmod(source + "/closed", 0)
    report = sync(pg, "--delete", source + "/", url, code=3, **more)
    check(sorted(each["path"] for each in report["failures"]) == ["closed", "open/secret"], str(report))
    check(report["deletion_skipped"] and not report["complete"], str(report))
    check(sorted(os.listdir(mounted + "/open")) == ["gone", "secret"] and os.listdir(mounted + "/closed") == ["kept"],
          "something was deleted although the source could not be read")
    check(os.path.getsize(mounted + "/open/secret") == 1, "an unreadable file has replaced its copy")
    check("source" in sync(pg, "--delete", source + "/typo/", url, code=1, **more)["error"], "a missing source")
    os.chmod(source + "/open/secret", 0o400)
    os.chmod(source + "/closed", 0o700)
    expect(sync(pg, "--delete", source + "/", url, **more), replaced=1, updated=None, deleted=1)
    same(source, mounted)


def deletion(pg):
    source, url, mounted = places(pg, "pruned")
    for name in ("a.o", "b", "tmp/c", "sub/tmp/d", "sub/e.o", "was a directory"):
        write(os.path.join(source, name))
    for name in ("extra/deep/f", "extra2/keep.o", "tmp/mine", "sub/extra", "was a directory/g"):
        write(os.path.join(mounted, name))
    options = ["--exclude", "*.o", "--exclude", "/tmp/"]
    expect(sync(pg, *options, source + "/", url, code=3), created=3, updated=None, failed=1)
    expect(sync(pg, "-n", "--delete", *options, source + "/", url), replaced=1, deleted=6)
    expect(sync(pg, "--delete", *options, source + "/", url), replaced=1, deleted=6)
    check(os.listdir(mounted + "/extra2") == ["keep.o"] and os.listdir(mounted + "/tmp") == ["mine"],
          "excluded files are gone")
    same(source, mounted, *options, "--exclude", "/extra2")
    # One side inside the other.
    sync(pg, "--delete", url + "/sub/", url)
    check(os.path.exists(mounted + "/sub/tmp/d") and not os.path.exists(mounted + "/b"), "the source was deleted")
    sync(pg, source, source + "/")
    check(os.path.exists(source + "/pruned/b") and not os.path.exists(source + "/pruned/pruned"), "the copy was copied")


def bucket_directory(pg):
    """The S3 gateway's append-only directory fails neither a sync nor a restore."""
    source, _, mounted = places(pg, "served")
    write(source + "/.claudefs-s3/uploads/part")
    os.mkdir(mounted)
    snapshot(pg, "create", "default@unserved")
    write(mounted + "/.claudefs-s3/versions/old")
    write(mounted + "/extra")
    must(["chattr", "+a", mounted + "/.claudefs-s3"])
    os.utime(source + "/.claudefs-s3", (1, 1))
    sync(pg, "--delete", source + "/", mounted)
    check(not os.path.exists(mounted + "/extra"), "--delete was skipped")
    expect(sync(pg, "--delete", source + "/", mounted))
    check(os.path.exists(mounted + "/.claudefs-s3/versions/old"), "old versions were deleted")
    snapshot(pg, "restore", "default/served@unserved")
    check(not any(files for _, _, files in os.walk(mounted)), "the restore has left files")


def files_in(top):
    return {os.path.relpath(os.path.join(parent, name), top) for parent, _, names in os.walk(top) for name in names}


def own_state(pg):
    source, url, mounted = places(pg, "stateful")
    kept = {".claudefs-s3/versions/old", ".claudefs-conflicts/loser", "lost+found-1000-7/file", "lost+found.1f",
            "gone/.claudefs-s3/uploads/part", "results/run"}
    for name in (*kept, "gone/file"):
        write(f"{mounted}/{name}")
    for name in (".claudefs-s3/versions/other", "file"):
        write(f"{source}/{name}")
    for encoding, destination in (("utf-8-sig", url), ("utf-16", mounted)):
        write(source + ".list", "results/\r\n*.tmp\r\n".encode(encoding))
        report = sync(pg, "--delete", "--verify", "--exclude-from", source + ".list", source + "/", destination)
        check(files_in(mounted) == kept | {"file"} and report["state_not_copied"] == 1, str(files_in(mounted)))
    write(source + ".list", "results/\r\n".encode("utf-16-le"))
    check("UTF-8" in sync(pg, "--delete", "--exclude-from", source + ".list", source + "/", url, code=1), "no mark")


def own_settings(pg):
    """The destination's pins, exemptions and S3 records stay, although the source lacks them."""
    if not IS_ROOT:
        raise Skip("needs root")
    source, url, mounted = places(pg, "settled")
    settings = ("user.claudefs.pin", "trusted.claudefs.exempt", "trusted.claudefs.s3")
    write(source + "/old")
    sync(pg, source + "/", url)
    for number, destination in enumerate((url, mounted)):
        for path in (mounted, mounted + "/old"):
            for name in (*settings, "user.other"):
                os.setxattr(path, name, b"1")
        write(f"{source}/new{number}")
        sync(pg, "--verify", source + "/", destination)
        for path in (mounted, mounted + "/old"):
            check(set(os.listxattr(path)) == set(settings), f"{path} has {os.listxattr(path)}")
        check(os.listxattr(f"{mounted}/new{number}") == ["user.claudefs.pin"], "a new file is not pinned")


def download_permissions(pg):
    """An object has no permissions, so the file that it replaces must not become more open."""
    if not IS_ROOT:
        raise Skip("needs root")
    pg.wait_level()
    admin(pg, "s3", "bucket", "add", "downloads", "default/downloads")
    key = json.loads(admin(pg, "s3", "key", "create", "--user", "root", "--json").out)
    env = clean_environment(pg.work) | {"AWS_ACCESS_KEY_ID": key["access_key"],
                                        "AWS_SECRET_ACCESS_KEY": key["secret_key"]}
    modes = {"private": 0o600, "program": 0o750, "listed": 0o640, "team/private": 0o640, "shared/planted": 0o660}
    for name in modes:
        write(f"{pg.mount}/downloads/{name}", b"new")
    local, url, mounted = places(pg, "downloaded")
    gateway = S3Gateway(pg, "downloads", "--http")
    try:
        for destination, top in ((local, local), (url, mounted)):
            for name, mode in modes.items():
                write(f"{top}/{name}")
                os.chown(f"{top}/{name}", USER, USER)
                os.chmod(f"{top}/{name}", mode)
            os.chmod(top + "/shared", 0o1777)
            must(["setfacl", "-m", "u:77:r--", top + "/listed"])
            must(["setfacl", "-m", "d:u:78:rw-", top + "/team"])
            show = ["getfacl", "-np", *(f"{top}/{name}" for name in modes if name != "shared/planted")]
            before = must(show).out
            report = sync(pg, "--endpoint", gateway.url, "s3://downloads/", destination, env=env)
            expect(report, replaced=len(modes))
            check(must(show).out == before, f"the permissions were\n{before}and are\n{must(show).out}")
            planted = os.stat(top + "/shared/planted")
            check((planted.st_uid, planted.st_mode & 0o7777) == (0, 0o600), f"a planted file has become {planted}")
            for umask in (0o077, 0o002):
                sync(pg, "--endpoint", gateway.url, "s3://downloads/", f"{destination}/{umask}", env=env,
                     preexec=lambda umask=umask: os.umask(umask))
                for name, mode in (("", 0o777), ("team", 0o777), ("team/private", 0o666)):
                    seen = os.stat(f"{top}/{umask}/{name}").st_mode & 0o7777
                    check(seen == mode & ~umask, f"with umask {umask:03o}, {destination}/{umask}/{name} has {seen:o}")
    finally:
        gateway.stop()


@contextlib.contextmanager
def mounted_at(path, *arguments):
    os.makedirs(path, exist_ok=True)
    must(["mount", *arguments, path])
    try:
        yield
    finally:
        must(["umount", path])


def overlap(pg):
    """The source lies in the destination, by its own path or another one."""
    local, url, mounted = places(pg, "overlap")
    again = pg.mount_again() + "/overlap"
    os.symlink(mounted + "/in", local + ".link")
    for source, destination in ((url + "/in", url), (mounted + "/in", url), (url + "/in", mounted),
                                (again + "/in", mounted), (local + ".link", again)):
        shutil.rmtree(mounted, ignore_errors=True)
        write(mounted + "/in/file")
        sync(pg, "--delete-before", source + "/", destination)
        check(files_in(mounted) == {"file", "in/file"}, f"{source} to {destination}: {files_in(mounted)}")
    write(local + "/in/file", b"outer")
    write(local + "/in/in/file", b"the inner one")
    sync(pg, "--delete", local + "/in/", local, code=3)
    sync(pg, "--delete", local + "/in/file", local + "/in/")
    check(os.path.getsize(local + "/in/file") == 5, "the copy has overwritten its source")
    write(local + "/name/name")
    sync(pg, "--delete", local + "/name/name", local, code=3)
    check(os.path.exists(local + "/name/name"), "a file has replaced its own directory")
    if not IS_ROOT:
        return
    source, copy = local + ".source", local + ".copy"
    for name in (source + "/part/file", copy + "/old/file"):
        write(name)
    for shown, point in ((source + "/part", copy + "/bound"), (copy + "/old", source + "/bound")):
        with mounted_at(point, "--bind", shown):
            check("bound" in sync(pg, "--delete-before", source + "/", copy, code=1)["error"], "no name of the mount")
        os.rmdir(point)
    with mounted_at(copy + "/bound", "--bind", mounted + "/in"):
        write(mounted + "/in/file")
        sync(pg, "--delete-before", url + "/", copy, code=3)
    check(os.path.exists(mounted + "/in/file"), "--delete has emptied a mount")
    with mounted_at(source + "/bound", "--bind", mounted + "/in"):
        check("bound" in sync(pg, "--delete-before", source + "/", url, code=1)["error"], "no name of the mount")
        check(os.path.exists(source + "/bound/file"), "--delete has removed a part of its source")


def served_buckets(pg):
    """A bucket shows a directory of the volume, so the two can overlap."""
    local, url, mounted = places(pg, "site")
    pg.wait_level()
    admin(pg, "s3", "bucket", "add", "site", "default/site")
    key = json.loads(admin(pg, "s3", "key", "create", "--user", f"{os.getuid()}:{os.getgid()}", "--json").out)
    env = clean_environment(pg.work) | {"AWS_ACCESS_KEY_ID": key["access_key"],
                                        "AWS_SECRET_ACCESS_KEY": key["secret_key"]}
    gateway = S3Gateway(pg, "s3", "--http")

    def s3_sync(*arguments, code=0):
        return sync(pg, "--endpoint", gateway.url, *arguments, code=code, env=env)

    try:
        for number, (source, destination, code) in enumerate((
                ("s3://site/{}/in/", "s3://site/{}", 0), ("s3://site/{}/in/", url + "/{}", 3),
                (mounted + "/{}/in/", "s3://site/{}", 3))):
            for name in ("in/a/file", "in/b/file", "extra"):
                write(f"{mounted}/{number}/{name}")
            s3_sync("--delete-before", source.format(number), destination.format(number), code=code)
            found = files_in(f"{mounted}/{number}")
            check(found == {"in/a/file", "in/b/file", "a/file", "b/file"}, f"{source} to {destination}: {found}")
        write(mounted + "/target")
        os.makedirs(mounted + "/links/in")
        os.symlink("../../target", mounted + "/links/in/link")
        write(mounted + "/early/in/file")
        os.utime(mounted + "/early/in/file", (-3600, -3600))  # a bucket lists no time before 1970
        for top, name in (("links", "link"), ("early", "file")):
            for sides in ((mounted, "s3://site"), ("s3://site", mounted)):
                s3_sync("--delete-before", f"{sides[0]}/{top}/in/", f"{sides[1]}/{top}", code=3)
                check(os.path.lexists(f"{mounted}/{top}/in/{name}"), f"the source {sides[0]}/{top}/in was deleted")
        write(mounted + "/runs/third/file")
        os.symlink("third", mounted + "/runs/latest")
        for destination in ("s3://site/runs", mounted + "/runs"):
            s3_sync("--delete-before", "s3://site/runs/latest/", destination, code=3)
            check(os.path.exists(mounted + "/runs/third/file"), f"{destination} has lost the source behind a link")
        for source, destination in (("s3://site/3/", "s3://site/3/copy"), ("s3://site/3/", url + "/3/copy"),
                                    (url + "/3/", "s3://site/3/copy")):
            write(mounted + "/3/file")
            for _ in range(2):
                s3_sync("--delete", source, destination)
            check(files_in(mounted + "/3") == {"file", "copy/file"}, f"{source} to {destination}: the copy was copied")
        # A rollback to an older directory changes neither the mtime nor the ctime of its files.
        for age, name in enumerate(("poor", "good")):
            write(f"{local}/{name}/model", name.encode())
            os.utime(f"{local}/{name}/model", (0, 10**9 - age))
        wait_for(lambda: time.time() > os.stat(local + "/good/model").st_ctime + 1, 10, "the next second")
        s3_sync(local + "/poor/", "s3://site/backup")
        expect(s3_sync(local + "/good/", "s3://site/backup"), replaced=1)
        expect(s3_sync(local + "/good/", "s3://site/backup"), unchanged=1)
        # As Windows editors save the files of the AWS tools.
        profile = "[default]\r\n" + "".join(
            f"{name.lower()} = {env.pop(name)}\r\n" for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"))
        env |= {"AWS_SHARED_CREDENTIALS_FILE": local + "/credentials", "AWS_CONFIG_FILE": local + "/config"}
        for encoding in ("utf-8-sig", "utf-16"):
            write(local + "/credentials", profile.encode(encoding))
            expect(s3_sync(local + "/good/", "s3://site/backup"), unchanged=1)
    finally:
        gateway.stop()


def single_failures(pg):
    """A file that does not fit, or cannot be deleted, fails alone. A full destination ends the run."""
    if not IS_ROOT:
        raise Skip("needs root, for a small file system")
    source, _, mounted = places(pg, "single")
    names = {f"{number}/file" for number in range(40)}
    for name in names:
        write(f"{source}/{name}")
    write(source + "/large", noise("single", 3 << 20))
    with mounted_at(source + ".small", "-t", "tmpfs", "-o", "size=2m", "small"):
        expect(sync(pg, "--jobs", "1", source + "/", source + ".small", code=3), created=80, updated=None, failed=1)
        call(["cp", source + "/large", source + ".small/filler"])
        sync(pg, source + "/", source + ".small/more", code=1)
    for name in names:
        write(f"{mounted}/{name}")
        write(f"{mounted}/tree/{name}")
    locked = [f"{mounted}/{name}" for name in ("7/file", "tree/7/file", "tree/30/file")]
    must(["chattr", "+i", *locked])
    os.mkdir(source + ".empty")
    report = sync(pg, "--delete", "--jobs", "1", source + ".empty/", mounted, code=3)
    expect(report, deleted=154, updated=None, failed=3)
    must(["chattr", "-i", *locked])


def verification(pg):
    source, url, mounted = places(pg, "verified")
    write(source + "/file", noise("v", 3 << 20))
    if IS_ROOT:
        os.setxattr(source + "/file", "trusted.lov", b"stripes")
    report = sync(pg, "--bwlimit", "1.5M", source + "/", url)
    check(report["seconds"] > 1.8, "3 MiB at 1.5 MiB/s took %.1f s" % report["seconds"])
    check(os.listxattr(mounted + "/file") == [], "Lustre's layout was copied")
    check(report["xattrs_not_kept"] == ({"trusted.lov": 1} if IS_ROOT else {}), str(report))
    with open(mounted + "/file", "r+b") as file:
        file.seek(2 << 20)
        file.write(b"damage")
    os.utime(mounted + "/file", ns=(0, os.stat(source + "/file").st_mtime_ns))
    report = sync(pg, "--verify", source + "/", url, code=3)
    check([each["path"] for each in report["failures"]] == ["file"], str(report))
    expect(sync(pg, "--checksum", "--verify", source + "/", url), replaced=1)
    for wrong in (["--bwlimit", "fast"], ["--shard", "0/2"], ["--exclude", "[a"]):
        check(wrong[1] in sync(pg, *wrong, source + "/", url, code=1), "the error does not name %s" % wrong)


def has_checkpoint(directory):
    names = os.listdir(directory) if os.path.exists(directory) else []
    return any("user.claudefs.sync" in os.listxattr(os.path.join(directory, name)) for name in names)


def resume(pg):
    source, url, mounted = places(pg, "resumed")
    os.makedirs(source + "/large")
    trees.noise(source + "/large/file", 160)
    for number in range(200):
        write("%s/small/%d" % (source, number), noise(number, 100_000))
    process = subprocess.Popen(command(pg, "--bwlimit", "16M", source + "/", url), env=clean_environment(pg.work))
    wait_for(lambda: has_checkpoint(mounted + "/large"), 120, "a checkpoint")
    process.kill()
    check(process.wait(30) == -signal.SIGKILL, "the copy has ended before it was killed")
    shutil.rmtree(source + "/small")
    report = sync(pg, "--delete", source + "/", url)
    check(report["resumed_bytes"] >= 64 << 20 and report["resumed_bytes"] + report["copied_bytes"] == 160 << 20,
          str(report))
    same(source, mounted)


def vanishing(pg):
    """With one job at a low rate, the names are listed long before their files are opened."""
    source, url, mounted = places(pg, "vanishing")
    for number in range(20):
        write("%s/%d" % (source, number), noise(number, 1 << 20))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(sync, pg, "--jobs", "1", "--bwlimit", "300", source + "/", url)
        begun = wait_for(lambda: os.path.exists(mounted) and os.listdir(mounted), 60, "the first file")
        for name in set(os.listdir(source)) - set(begun):
            os.unlink(os.path.join(source, name))
        report = running.result()
    check(report["vanished"] >= 15 and report["vanished"] + report["created"] == 20 and report["complete"], str(report))


def follow_changes(pg, tree, arguments, read_back, rounds, env=None):
    """Each copy is a version that its source had, and exit status 0 leaves nothing else wrong."""
    for number in range(rounds):
        for _ in range(20):
            tree.step()
        with tree.changing(steps=60):
            done = call(command(pg, "--delete", "--jobs", str(1 + number % 2 * 3), "--bwlimit", "2M", *arguments), 240,
                        env=env or clean_environment(pg.work))
        check(done.code in (0, 3), "exit %d: %s" % (done.code, tail(done.err)))
        faults = tree.faults_of(read_back(), claims_success=done.code == 0)
        check(not faults, "sync %s, exit %d: %s" % (arguments, done.code, faults[:5]))
    tree.touched.clear()
    sync(pg, "--delete", *arguments, env=env)
    faults = tree.faults_of(read_back(), claims_success=True)
    check(not faults, "sync %s of a source at rest: %s" % (arguments, faults[:5]))


def changing_source(pg, rounds):
    local, url, mounted = places(pg, "changing")
    tree = ChangingTree(local, seed=1)
    follow_changes(pg, tree, [local + "/", url], lambda: mounted, rounds)
    same(local, mounted)
    back, url, mounted = places(pg, "changing volume")
    follow_changes(pg, ChangingTree(mounted, seed=2), [url + "/", back], lambda: back, rounds)
    same(mounted, back)
    return "%d inode numbers were reused" % tree.reused_numbers


def reused_numbers(pg):
    """A package is replaced while the run is between its old directory and its new one."""
    source, url, mounted = places(pg, "reused")
    for name in "abc":
        os.makedirs(f"{source}/{name}")
    first, middle, last = os.listdir(source)
    write(f"{source}/{middle}/slow", noise("slow", 3 << 20))

    def install(directory):
        for number in range(10):
            write(f"{source}.cache/{number}", f"{directory} {number}".encode())
            os.utime(f"{source}.cache/{number}", (10**9, 10**9))
            os.link(f"{source}.cache/{number}", f"{source}/{directory}/{number}")
        return {entry.inode() for entry in os.scandir(f"{source}/{directory}")}

    numbers = install(first)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(call, command(pg, "--jobs", "1", "--bwlimit", "1M", source + "/", url), 240,
                              env=clean_environment(pg.work))
        wait_for(lambda: os.path.exists(f"{mounted}/{middle}/slow"), 60, "the second directory")
        for number in range(10):
            os.unlink(f"{source}/{first}/{number}")
            os.unlink(f"{source}.cache/{number}")
        numbers &= install(last)
        check(running.result().code in (0, 3), tail(running.result().err))
    same(f"{source}/{last}", f"{mounted}/{last}", "--existing", "--omit-dir-times")
    return "%d of 10 inode numbers were reused" % len(numbers)


def separated_links(pg):
    source, url, mounted = places(pg, "separated")

    def arrange(*groups):
        shutil.rmtree(source, ignore_errors=True)
        for first, *others in groups:
            write(f"{source}/{first}")
            os.utime(f"{source}/{first}", (10**9, 10**9))
            for other in others:
                os.link(f"{source}/{first}", f"{source}/{other}")

    def groups_of(directory):
        groups = {}
        for name in sorted(os.listdir(directory)):
            number = os.stat(f"{directory}/{name}").st_ino
            groups[number] = groups.get(number, "") + name
        return list(groups.values())

    for groups, parts in ((["abcd"], 1), (["ab", "cd"], 1), (["ac", "bd"], 1), (["a", "b", "c", "d"], 2)):
        arrange(*groups)
        for part in range(parts):
            sync(pg, "--verify", "--shard", f"{part + 1}/{parts}", source + "/", url)
        check(groups_of(mounted) == groups, f"the links are {groups_of(mounted)}, not {groups}")
    must(["cp", "-al", mounted, mounted + ".yesterday"])
    expect(sync(pg, source + "/", url), updated=None, copied_bytes=0)


def leftovers(pg):
    """Partial files of a killed run: of a file that is current, of one that is gone, and in a deleted directory."""
    source, url, mounted = places(pg, "leftovers")
    for name in ("kept", "gone", "directory/gone"):
        write(f"{source}/{name}")
    sync(pg, source + "/", url)
    os.rename(source, source + ".before")
    for name in ("kept", "gone", "directory/gone"):
        write(f"{source}/{name}", noise(name, 1 << 20))
    process = subprocess.Popen(command(pg, "--bwlimit", "1", source + "/", url), env=clean_environment(pg.work))
    try:
        wait_for(lambda: len(os.listdir(mounted) + os.listdir(mounted + "/directory")) == 7, 60, "three partial files")
    finally:
        process.kill()
        process.wait(30)
    source += ".before"
    os.unlink(source + "/gone")
    shutil.rmtree(source + "/directory")
    for part in (1, 2, 3):
        sync(pg, "--delete", "--verify", "--shard", f"{part}/3", source + "/", url)
    check(os.listdir(mounted) == ["kept"], "left over: %s" % os.listdir(mounted))


@contextlib.contextmanager
def running(pg, *arguments, env=None):
    with subprocess.Popen(command(pg, *arguments), env=env or clean_environment(pg.work), stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            process.kill()


def partials(directory):
    return glob.glob(directory + "/.claudefs-sync-*")


def private_directories(pg):
    """The destination's root, and directories that were closed since the last run, are not open during a run."""
    source, url, mounted = places(pg, "private")
    for name in ("mode", "acl"):
        os.makedirs(f"{source}/{name}", 0o755)
    must(["setfacl", "-m", "u:77:r-x", source + "/acl"])
    sync(pg, source + "/", url)
    must(["setfacl", "-b", source + "/acl"])
    for name in ("", "mode", "acl"):
        write(f"{source}/{name}/slow", noise(name, 1 << 20))
    for name in ("", "mode"):
        os.chmod(f"{source}/{name}", 0o700)
    for destination, copy in ((url + "2", mounted + "2"), (url, mounted)):
        with running(pg, "--bwlimit", "1", source + "/", destination) as process:
            wait_for(lambda copy=copy: len(glob.glob(copy + "/**/slow", recursive=True)) == 3, 60, "three files")
            modes = [oct(os.stat(f"{copy}/{name}").st_mode & 0o777) for name in ("", "mode")]
            check(modes == ["0o700"] * 2 and not os.listxattr(copy + "/acl"), f"{copy} is open: {modes}")
            process.terminate()
            process.communicate(timeout=60)


def replaced_root(pg):
    """A new tree is published by rename during the run, and the old one is removed."""
    source, url, mounted = places(pg, "published")
    for number in range(10):
        for tree in (source, source + ".new"):
            write(f"{tree}/directory/{number}")
    sync(pg, source + "/", url)
    write(source + "/slow", noise("published", 2 << 20))
    with running(pg, "--delete", "--bwlimit", "500", source + "/", url) as process:
        wait_for(lambda: os.path.exists(mounted + "/slow"), 60, "the start of the copy")
        process.send_signal(signal.SIGSTOP)
        os.rename(source, source + ".old")
        os.rename(source + ".new", source)
        shutil.rmtree(source + ".old")
        process.send_signal(signal.SIGCONT)
        report = json.loads(process.communicate(timeout=120)[0])
    check(process.returncode == 3 and report["deleted"] == 0, f"exit {process.returncode}: {report}")
    sync(pg, "--delete", source + "/", url)
    same(source, mounted)


def deleted_snapshot(pg):
    """The source expires during the run, as a recovery point does."""
    copy, _, mounted = places(pg, "expiring")
    for name in ("kept", "directory/kept"):
        write(f"{mounted}/{name}")
    sync(pg, mounted + "/", copy)
    write(mounted + "/slow", noise("expiring", 4 << 20))
    must(["sync", mounted])
    pg.wait_level()
    snapshot(pg, "create", "default@expiring")
    source = "claudefs://default/.snapshots/expiring/expiring/"
    with running(pg, "--delete", "--bwlimit", "400", source, copy) as process:
        wait_for(lambda: os.path.exists(copy + "/slow"), 60, "the start of the copy")
        snapshot(pg, "delete", "default@expiring")
        report = json.loads(process.communicate(timeout=120)[0])
    check(process.returncode == 3 and report["deleted"] == 0, f"exit {process.returncode}: {report}")


def overlapping_runs(pg):
    """The first run must not put the unfinished file of the second in place."""
    source, url, mounted = places(pg, "overlapping")
    versions = [b"old", noise("overlapping", 2 << 20)]
    write(source + "/file", versions[1])

    def overlap(destination, copy):
        write(copy + "/file", versions[0])
        with running(pg, "--bwlimit", "200", source + "/", destination) as first:
            wait_for(lambda: partials(copy), 60, "a partial file")
            before = {entry.inode() for entry in os.scandir(copy)}
            with running(pg, "--bwlimit", "1", source + "/", destination):
                wait_for(lambda: {entry.inode() for entry in os.scandir(copy)} - before, 60, "the second partial file")
                first.communicate(timeout=120)
        with open(copy + "/file", "rb") as file:
            check(file.read() in versions, f"exit {first.returncode}: an unfinished file has replaced {copy}/file")

    overlap(url, mounted)
    overlap(source + ".copy", source + ".copy")


def overlapping_resume(pg):
    """A second run resumes the file that the first is still writing, and is killed."""
    source, url, mounted = places(pg, "overtaken")
    os.mkdir(source)
    trees.noise(source + "/file", 112)
    for destination, copy in ((source + ".copy", source + ".copy"), (url, mounted)):
        with running(pg, "--bwlimit", "16M", source + "/", destination) as first:
            wait_for(lambda at=copy: any(os.path.getsize(each) > 72 << 20 for each in partials(at)), 120,
                     "data beyond a checkpoint", 0.1)
            with running(pg, "--bwlimit", "1", source + "/", destination):
                first.communicate(timeout=120)
        check(first.returncode == 0, f"exit {first.returncode}")
        must(["cmp", source + "/file", copy + "/file"])


def replaced_subdirectory(pg):
    """As replaced_root, below the root and while --delete is in it."""
    source = places(pg, "republished")[0]
    kept, copy = {f"kept{number}" for number in range(50)}, source + ".copy/release/data"
    for name in kept:
        for tree in (source + "/release", source + ".new"):
            write(f"{tree}/data/{name}")
    sync(pg, source + "/", source + ".copy")
    for number in range(3000):
        write(f"{copy}/{number}", b"")
    with running(pg, "--delete", "--jobs", "1", source + "/", source + ".copy") as process:
        wait_for(lambda: len(os.listdir(copy)) < 3050, 60, "the first deletion", 0.001)
        process.send_signal(signal.SIGSTOP)
        os.rename(source + "/release", source + ".old")
        os.rename(source + ".new", source + "/release")
        shutil.rmtree(source + ".old")
        process.send_signal(signal.SIGCONT)
        process.communicate(timeout=120)
    check(kept <= set(os.listdir(copy)), f"exit {process.returncode}: copies of existing files were deleted")
    sync(pg, "--delete", source + "/", source + ".copy")
    same(source, source + ".copy")


def default_retention(pg):
    """It locks the partial file of an interrupted run. That must not keep the file out."""
    pg.wait_level()
    mounted = new_volume(pg, "archive", "retention=governance:1d", "retention-after=3s")
    for name, top, retained in (("direct", "claudefs://archive", 2), ("mounted", mounted, 5)):
        resume_after_retention(pg, f"{pg.work}/{name}.source", f"{top}/{name}", f"{mounted}/{name}", retained)


def resume_after_retention(pg, source, url, mounted, retained):
    write(source + "/large", noise("archive", 1 << 20))
    os.truncate(source + "/large", 65 << 20)
    with running(pg, "--bwlimit", "1", source + "/", url):
        wait_for(lambda: partials(mounted), 60, "a partial file")
    write(mounted + "/locked")
    left = partials(mounted)
    wait_for(lambda: json.loads(admin(pg, "retention", "status", "--json").out)[-1]["files"] == retained, 120,
             "the default retention", 2)
    write(source + "/locked", b"other")
    report = sync(pg, source + "/", url, code=3)
    check([each["path"] for each in report["failures"]] == ["locked"], str(report))
    must(["cmp", source + "/large", mounted + "/large"])
    check(partials(mounted) == left, f"left over: {partials(mounted)}")


def reserved_names(pg):
    source, url, mounted = places(pg, "reserved")
    for name in (".snapshots/daily/file", "new/.snapshots", "new/file", "file"):
        write(f"{source}/{name}")
    pg.wait_level()
    must([claudefs(), "snapshot", "create", "default@before", "--cluster", pg.cluster_file])
    for destination, copy in ((url, mounted), (mounted + "2", mounted + "2")):
        report = sync(pg, "--delete", source + "/", destination, code=3)
        check(sorted(each["path"] for each in report["failures"]) == [".snapshots", "new/.snapshots"], str(report))
        sync(pg, "--delete", "--verify", "--exclude", ".snapshots", source + "/", destination)
        same(source, copy, "--exclude", ".snapshots")
    check("snapshot" in sync(pg, source + "/new/", "claudefs://default/.snapshots/before", code=1)["error"],
          "a read-only destination does not end the run")
    sync(pg, "--delete", url + "/", source)
    check(sorted(os.listdir(source)) == ["file", "new"], "the volume's snapshots count as a directory of the source")
    must([claudefs(), "snapshot", "delete", "default@before", "--cluster", pg.cluster_file])


def renamed_under_quota(pg):
    source, url, mounted = places(pg, "renamed")
    for number in range(6):
        write(f"{source}/old/{number}", noise(("renamed", number), 1 << 20))
    os.mkdir(mounted)
    must([claudefs(), "quota", "set", "--cluster", pg.cluster_file, "--directory", mounted, "--bytes", "10MiB"])
    sync(pg, source + "/", url)
    os.rename(source + "/old", source + "/new")
    check("--delete-before" in sync(pg, "--delete", source + "/", url, code=3)["failures"][0]["error"], "no remedy")
    expect(sync(pg, "-n", "--delete-before", source + "/", url), created=None, updated=None, deleted=7)
    expect(sync(pg, "--delete-before", "--verify", source + "/", url), created=None, updated=None, deleted=7)
    same(source, mounted)


def patterns(pg, count):
    source, nowhere, chance = pg.work + "/patterns", pg.work + "/nowhere", random.Random(3)
    for name in ("a", "ab", "b/a", "b/b/a", "b/b/b", "c/b", "c/ab/b/a", "c/a/c"):
        write(f"{source}/{name}")
    parts = ["a", "b", "c", "*", "**", "***", "?", "a*", "b**", "**b", "b***", "[ab]"]
    drawn = [chance.choice(["", "", "/"]) + "/".join(chance.choices(parts, k=chance.randint(1, 3))) +
             chance.choice(["", "", "/"]) for _ in range(count)]
    for pattern in ["**/***", "b/***/", *drawn]:
        listed = must(["rsync", "-an", "--out-format=%n", "--exclude", pattern, source + "/", nowhere]).out.splitlines()
        expected = {name.rstrip("/") for name in listed if not name.startswith("created directory")}
        found = {each["path"] for each in sync(pg, "-n", "--exclude", pattern, source + "/", nowhere)["changes"]}
        check(found | {"."} == expected | {"."}, f"--exclude '{pattern}' differs from rsync in {found ^ expected}")


def shards(pg, files):
    source, url, mounted = places(pg, "shared")
    trees.sample(source, files)
    write(mounted + "/extra/file")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        reports = list(pool.map(lambda i: sync(pg, "--delete", "--shard", "%d/3" % i, source + "/", url), (1, 2, 3)))
    same(source, mounted)
    copied = [report["copied_bytes"] for report in reports]
    alone = sync(pg, source + "/", pg.work + "/alone")["copied_bytes"]
    check(all(copied) and sum(copied) == alone, "the shards have copied %s bytes of %d" % (copied, alone))


def bucket(pg, store):
    if isinstance(store, Skip):
        raise store
    source, url, mounted = places(pg, "objects")
    for number in range(1010):  # more than a page of a listing
        write("%s/many/%04d" % (source, number), b"%d" % number)
    for name in ("a b+c%&<.txt", "d/é\n", "d-"):
        write(os.path.join(source, name), name.encode())
    write(source + "/empty", b"")
    write(source + "/large", noise("large", 9 << 20))
    os.truncate(source + "/large", 17 << 20)
    must(["find", source, "-exec", "touch", "-d", "yesterday", "{}", "+"])
    endpoint = ["--endpoint", "http://%s:%d" % (store.host, store.own_port)]

    def s3_sync(*arguments, code=0):
        return sync(pg, *endpoint, *arguments, code=code, env=store.environment())

    expect(s3_sync("--verify", source + "/", "s3://cold/in"), created=1015)
    check(store.objects()["in/large"] == 17 << 20, "the store has not all of the multipart upload")
    os.unlink(source + "/d-")
    expect(s3_sync("--delete", source + "/", "s3://cold/in"), deleted=1, unchanged=1014)
    s3_sync("s3://cold/in/", url)
    must(["diff", "-r", source, mounted])
    expect(s3_sync("--delete", "s3://cold/in/", url))
    check("prefix" in s3_sync("--delete", "s3://cold/typo/", url, code=1)["error"], "a mistyped prefix")
    os.symlink("large", mounted + "/link")
    expect(s3_sync(url + "/", "s3://cold/out", code=3), created=1014, failed=1)
    changing, back = pg.work + "/changing objects", pg.work + "/downloaded"

    def download():
        s3_sync("--delete", "--checksum", "s3://cold/changing/", back)
        return back

    follow_changes(pg, ChangingTree(changing, seed=3), [*endpoint, changing + "/", "s3://cold/changing"], download, 2,
                   store.environment())


def removed_prefix(pg, store):
    """The source's prefix is removed during the copy. Like a mistyped one, it must not count as empty."""
    if isinstance(store, Skip):
        raise store
    source, env = places(pg, "prefix")[0], store.environment()
    options = ["--endpoint", "http://%s:%d" % (store.host, store.own_port), "--delete"]
    write(source + "/slow", noise("prefix", 1 << 20))
    sync(pg, *options, source + "/", "s3://cold/prefix", env=env)
    os.unlink(source + "/slow")
    write(source + ".copy/kept")
    with running(pg, *options, "--bwlimit", "200", "s3://cold/prefix/", source + ".copy", env=env) as process:
        wait_for(lambda: os.path.exists(source + ".copy/slow"), 60, "the start of the copy")
        process.send_signal(signal.SIGSTOP)
        sync(pg, *options, source + "/", "s3://cold/prefix", env=env)
        process.send_signal(signal.SIGCONT)
        report = json.loads(process.communicate(timeout=120)[0])
    check(process.returncode == 3 and report["deleted"] == 0, f"exit {process.returncode}: {report}")


def outdated_upload(pg, store):
    """A file changes each time between its read and its upload. The object would look current to later runs."""
    if isinstance(store, Skip):
        raise store
    source = places(pg, "outdated")[0]
    write(source + "/file", noise("outdated", 64 << 10))
    with running(pg, "--endpoint", "http://%s:%d" % (store.host, store.own_port), "--bwlimit", "64", source + "/",
                 "s3://cold/outdated", env=store.environment()) as process:
        wait_for(lambda: os.utime(source + "/file") or process.poll() is not None, 120, "the end of the run", 0.3)
    check(process.returncode == 0 or "outdated/file" not in store.objects(), "an outdated version was uploaded")


def no_space(pg):
    """Closed files are committed later, so their failures must still reach the report."""
    source, url, mounted = places(pg, "limited")
    for number in range(60):
        write("%s/%d" % (source, number), noise(("quota", number), 200_000))
    os.mkdir(mounted)
    quota = [claudefs(), "quota", "set", "--cluster", pg.cluster_file, "--directory", mounted, "--bytes"]
    must([*quota, "4MiB"], env=clean_environment(pg.work))
    report = sync(pg, source + "/", url, code=3)
    check(report["created"] == len(os.listdir(mounted)) == 60 - report["failed"] < 60, str(report))
    same(source, mounted, "--existing")
    must([*quota, "1GiB"], env=clean_environment(pg.work))
    expect(sync(pg, source + "/", url), created=report["failed"])
    same(source, mounted)


def wrong_destination(pg: Playground) -> None:
    source = places(pg, "misdirected")[0]
    write(source + "/file")
    for typo in ("claudefs:/default/x", "s3:bucket"):
        check("claudefs://VOLUME" in sync(pg, "-n", source, typo, code=1), f"{typo} counts as a local path")
    pg.wait_level()
    must([claudefs(), "volume", "create", "kv", "cache=1GiB", "--cluster", pg.cluster_file])
    check("cache volume" in sync(pg, source, "claudefs://kv", code=1)["error"], "a copy into a cache volume")


def interrupt_in_outage(pg: Playground) -> None:
    source, url, mounted = places(pg, "interrupted")
    write(source + "/file", noise("interrupted", 8 << 20))
    process = subprocess.Popen(command(pg, "--bwlimit", "200", source + "/", url), env=clean_environment(pg.work),
                               stdout=subprocess.PIPE)
    wait_for(lambda: os.path.exists(mounted + "/file"), 60, "the start of the copy")
    pg.kill(1)
    pg.kill(2)
    try:
        process.terminate()
        report = json.loads(process.communicate(timeout=40)[0])
    finally:
        process.kill()
        pg.start(1)
        pg.start(2)
    check(process.returncode == 1 and "interrupted" in report["error"], str(report))
    sync(pg, source + "/", url)
    same(source, mounted)


def start_store(work):
    try:
        store = MinioStore(work)
        store.start()
        return store
    except Skip as skip:
        return skip


def run(context):
    pg = Playground(context.work).up()
    files = context.pick(300, 2000, 20000)
    steps = [(round_trip, files), (unreadable_source,), (deletion,), (bucket_directory,), (verification,), (resume,),
             (vanishing,), (changing_source, context.pick(2, 6, 40)), (reused_numbers,), (separated_links,),
             (leftovers,), (patterns, context.pick(60, 200, 2000)), (shards, files), (no_space,),
             (renamed_under_quota,), (private_directories,), (replaced_root,), (deleted_snapshot,),
             (replaced_subdirectory,), (overlapping_runs,), (overlapping_resume,), (default_retention,),
             (own_state,), (overlap,), (served_buckets,), (single_failures,), (wrong_destination,),
             (reserved_names,), (own_settings,), (download_permissions,), (interrupt_in_outage,)]
    if not context.only or {"bucket", "removed_prefix", "outdated_upload"} & set(context.only):
        store = start_store(context.work)
        steps += [(bucket, store), (removed_prefix, store), (outdated_upload, store)]
    for function, *arguments in steps:
        if not context.only or function.__name__ in context.only:
            context.steps.run(function.__name__, function, pg, *arguments, limit=300)
    pg.fsck()
