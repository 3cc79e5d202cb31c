"""Retained files and snapshots withstand every operation, on mounts, over NFS, from commands and from another site."""
import ctypes
import ctypes.util
import errno
import json
import mmap
import os
import shutil
import time
from collections.abc import Callable
from pathlib import Path

import nfs4_client as v4
from key_steps import keys
from lib import Done, Failure, Playground, Skip, call, check, claudefs, clean_environment, must, noise, wait_for
from site_tools import check_equal, distant_sites, pair_status
from snapshot_tools import admin, new_volume, refused
from test_nfs import Gateway, export

SCENARIO = {"area": "admin", "limit": 600, "gate": ["every_operation", "chattr", "snapshots_and_volumes"]}
CONTENT = noise("retained", 100_000)
LIBC = ctypes.CDLL(None, use_errno=True)


def retention(pg: Playground, *arguments: object, code: int = 0, user: int = 0) -> Done:
    # Through /proc, because another user may not reach the build directory.
    with open(claudefs(), "rb") as program:
        def become() -> None:
            os.dup2(program.fileno(), 0)
            os.setuid(user)

        command = ["/proc/self/fd/0" if user else claudefs(), "retention", *map(str, arguments)]
        done = call(command, env=clean_environment(pg.work), preexec=become if user else None)
    check(done.code == code, f"retention {arguments}: exit {done.code}\n{done.out}{done.err}")
    return done


def shown(pg: Playground, path: Path) -> dict[str, object]:
    return json.loads(retention(pg, "show", "--json", path).out)[0]


def denied(what: str, action: Callable[[], object]) -> None:
    try:
        result = action()
    except OSError as error:
        check(error.errno == errno.EPERM, f"{what}: {error}")
    else:
        raise Failure(f"{what} succeeds with {result}")


def exchange(one: Path, other: Path) -> None:
    if LIBC.renameat2(-100, bytes(one), -100, bytes(other), 2) != 0:
        raise OSError(ctypes.get_errno(), "exchange")


def punch(descriptor: int) -> None:
    if LIBC.fallocate(descriptor, 3, ctypes.c_long(0), ctypes.c_long(4096)) != 0:
        raise OSError(ctypes.get_errno(), "punch")


def try_all_by_path(file: Path, elsewhere: Path, may_append: bool = False) -> None:
    near, far = file.with_name("near"), elsewhere / "far"
    near.write_text("other")
    far.write_text("other")
    attempts: dict[str, Callable[[], object]] = {
        "open to write": lambda: os.open(file, os.O_WRONLY),
        "open with O_TRUNC": lambda: os.open(file, os.O_WRONLY | os.O_APPEND | os.O_TRUNC),
        "open to read with O_TRUNC": lambda: os.open(file, os.O_RDONLY | os.O_TRUNC),
        "truncate": lambda: os.truncate(file, 0),
        "extend": lambda: os.truncate(file, 2 * len(CONTENT)),
        "chmod": lambda: file.chmod(0o600),
        "chown": lambda: os.chown(file, 1, 1),
        "set times": lambda: os.utime(file, (1, 1)),
        "set an attribute": lambda: os.setxattr(file, "user.new", b"1"),
        "remove an attribute": lambda: os.removexattr(file, "user.old"),
        "unlink": file.unlink,
        "link": lambda: os.link(file, elsewhere / "link"),
        "rename": lambda: file.rename(file.with_name("new")),
        "rename away": lambda: file.rename(elsewhere / "new"),
        "rename over": lambda: near.rename(file),
        "rename over from elsewhere": lambda: far.rename(file),
        "exchange": lambda: exchange(far, file),
    }
    if not may_append:
        attempts["open to append"] = lambda: os.open(file, os.O_WRONLY | os.O_APPEND)
        attempts["touch"] = lambda: os.utime(file)
    before = file.stat()
    for what, action in attempts.items():
        denied(what, action)
    after = file.stat()
    check(before[:7] == after[:7] and before.st_mtime_ns == after.st_mtime_ns, f"{before} became {after}")
    check(os.listxattr(file) == ["user.old"], f"the attributes are {os.listxattr(file)}")


def new_file(path: Path) -> Path:
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(CONTENT)
    os.setxattr(path, "user.old", b"1")
    return path


def every_operation(pg: Playground) -> None:
    """Also through a descriptor that was open before, with buffered writes, on this mount or another."""
    one = Path(new_volume(pg, "worm", "retention=on"))
    two = Path(pg.mount_again("worm2", volume="worm", options="names=sync"))
    for number, locker in enumerate((one, two)):
        name = f"d{number}/file"
        (one / f"e{number}").mkdir()
        descriptor = os.open(new_file(one / name), os.O_RDWR)
        os.pwrite(descriptor, b"buffered", 0)
        retention(pg, "set", locker / name, "--for", "7y", "--mode", "compliance", "--yes")
        source = os.open(new_file(one / f"d{number}/source"), os.O_RDONLY)
        denied("write", lambda fd=descriptor: os.pwrite(fd, b"late", 0))
        denied("write at the end", lambda fd=descriptor: os.pwrite(fd, b"late", len(CONTENT)))
        denied("ftruncate", lambda fd=descriptor: os.ftruncate(fd, 1))
        denied("punch a hole", lambda fd=descriptor: punch(fd))
        denied("fallocate", lambda fd=descriptor: os.posix_fallocate(fd, 0, 2 * len(CONTENT)))
        denied("copy_file_range", lambda fd=descriptor, other=source: os.copy_file_range(other, fd, 50_000, 1, 0))
        os.close(source)
        os.close(descriptor)
        for mount in (one, two):
            try_all_by_path(mount / name, mount / f"e{number}")
            check((mount / name).read_bytes() == b"buffered" + CONTENT[8:], "the content has changed")
    file = one / name
    check(call(["chattr", "-i", file]).code != 0, "chattr -i succeeds")
    check("only be extended" in retention(pg, "clear", "--bypass-governance", file, code=1).err, "no reason is given")
    must(["cp", "-a", file, one / "copy"])
    (one / "copy").unlink()
    with open(new_file(one / "mapped"), "r+b") as opened, mmap.mmap(opened.fileno(), 0) as mapped:
        retention(pg, "hold", one / "mapped")
        mapped[:4] = b"late"
        check(call(["sync", one / "mapped"]).code != 0, "a write through a map is not reported")
    check((two / "mapped").read_bytes() == CONTENT, "a write through a map has changed the file")
    check(json.loads(admin(pg, "retention", "status", "--json").out)[-1]["files"] == 3, "files are not counted")


def chattr(pg: Playground) -> None:
    top = Path(pg.mount)
    file, directory = new_file(top / "flags/file"), top / "flags"
    must(["chattr", "+i", file])
    try_all_by_path(file, top)
    must(["chattr", "-i", "+a", file])
    check(must(["lsattr", file]).out.split()[0].strip("-") == "a", "lsattr does not show the flag")
    try_all_by_path(file, top, may_append=True)
    for tail in (b"line\n", CONTENT, CONTENT):
        with file.open("ab") as log:
            log.write(tail)
    with pg.fresh_mount() as fresh:
        check(Path(fresh, "flags/file").read_bytes() == CONTENT + b"line\n" + 2 * CONTENT, "appends are lost")
    must(["chattr", "-a", file])
    must(["chattr", "+a", directory])
    (directory / "added").touch()
    denied("unlink in an append-only directory", file.unlink)
    must(["chattr", "-a", "+i", directory])
    denied("create in an immutable directory", (directory / "more").touch)
    denied("mkdir in an immutable directory", (directory / "more").mkdir)
    denied("rename an immutable directory", lambda: directory.rename(top / "moved"))
    file.write_text("its files can still be written")
    check(call(["chattr", "+d", file]).code != 0, "an unsupported flag is accepted")
    must(["chattr", "-i", directory])
    shutil.rmtree(directory)


def snapshots_and_volumes(pg: Playground) -> None:
    top = Path(new_volume(pg, "ledger"))
    (top / "file").write_text("draft")
    admin(pg, "snapshot", "create", "ledger@draft")
    file = new_file(top / "file")
    check("retention=on" in retention(pg, "set", file, "--for", "1d", code=1).err, "the fix is not named")
    admin(pg, "volume", "set", "ledger", "retention=on")
    retention(pg, "set", file, "--for", "1d")
    admin(pg, "snapshot", "restore", "ledger@draft", code=3)
    refused(pg, "retention=off", "volume", "delete", "--purge", "ledger")
    refused(pg, "still retains", "volume", "set", "ledger", "retention=off")
    check(file.read_bytes() == CONTENT, "the file has changed")
    admin(pg, "clone", "ledger", "ledger2", "--wait")
    Path(pg.mount_again("ledger2", volume="ledger2"), "file").unlink()
    retention(pg, "clear", file, "--bypass-governance")

    admin(pg, "retention", "set", "--snapshot", "ledger@draft", "--for", "3s", "--mode", "compliance", "--yes")
    admin(pg, "retention", "hold", "--snapshot", "ledger@draft")
    refused(pg, "is retained", "snapshot", "delete", "ledger@draft")
    refused(pg, "still retains", "volume", "set", "ledger", "retention=off")
    admin(pg, "retention", "hold", "--release", "--snapshot", "ledger@draft")
    wait_for(lambda: "not protected" in admin(pg, "retention", "show", "--snapshot", "ledger@draft").out, 30,
             "the end of the period", 0.5)
    admin(pg, "snapshot", "delete", "ledger@draft")
    admin(pg, "volume", "set", "ledger", "retention=off")
    pg.umount(str(top))
    admin(pg, "volume", "delete", "--purge", "ledger")


def users(pg: Playground) -> None:
    top = Path(new_volume(pg, "shared", "retention=on", "retention-max=1y"))
    os.chmod(pg.work, 0o755)
    top.chmod(0o1777)
    file = new_file(top / "file")
    file.chmod(0o666)
    os.chown(file, 1000, 1000)
    check("owner" in retention(pg, "set", file, "--for", "1d", user=1001, code=1).err, "no reason is given")
    check("retention-max" in retention(pg, "set", file, "--for", "2y", user=1000, code=1).err, "no reason is given")
    retention(pg, "set", file, "--for", "1d", user=1000)
    retention(pg, "hold", file, user=1000)
    retention(pg, "hold", "--release", file, user=1000, code=1)
    retention(pg, "clear", "--bypass-governance", file, user=1000, code=1)
    for command in (["rm", "-f", file], ["truncate", "-s0", file], ["chmod", "600", file]):
        said = call(command, preexec=lambda: os.setuid(1000)).err
        check("Operation not permitted" in said, f"{command[0]} says {said!r}")
    check(shown(pg, file)["mode"] == "governance" and shown(pg, file)["legal_hold"], f"it has {shown(pg, file)}")


def bad_input(pg: Playground) -> None:
    top = Path(new_volume(pg, "input", "retention=on"))
    file = new_file(top / "tree/file")
    for reason, *arguments in (
            ("either a period", file), ("no period", file, "--for", "7"), ("no date", file, "--until", "soon"),
            ("in the future", file, "--until", "2001-01-01"), ("--yes", file, "--for", "1d", "--mode", "compliance"),
            ("governance or compliance", file, "--for", "1d", "--mode", "strict"), ("-r", top, "--for", "1d"),
            ("No such file", top / "missing", "--for", "1d"), ("name files", "--for", "1d"),
            ("not in a ClaudeFS mount", pg.cluster_file, "--for", "1d")):
        said = retention(pg, "set", *arguments, code=1).err
        check(reason in said, f"set {arguments} says {said!r}, not {reason!r}")
    refused(pg, "evict", "volume", "create", "cached", "cache=1GiB", "retention=on")
    refused(pg, "retention-max", "volume", "set", "input", "retention=governance:2y", "retention-max=1y")
    check(shown(pg, file)["mode"] == "none", "a refused command has retained the file")
    check(len(json.loads(retention(pg, "set", "-r", top, "--for", "1d", "--json").out)) == 1, "-r misses the file")


def defaults(pg: Playground) -> None:
    """Only finished files lock, so a copy that breaks off can be repeated."""
    top = Path(new_volume(pg, "archive", "retention=governance:1d", "retention-after=3s"))
    (top / "finished").write_bytes(CONTENT[:10])
    (top / "finished").write_bytes(CONTENT)
    with open(top / "slow", "wb", buffering=0) as slow:
        slow.write(CONTENT)
        time.sleep(5)  # a look at the files would recall their leases
        wait_for(lambda: shown(pg, top / "finished")["mode"] == "governance", 90, "the default retention", 1)
        time.sleep(5)
        slow.write(CONTENT)
    wait_for(lambda: shown(pg, top / "slow")["mode"] == "governance", 90, "the default retention", 1)
    check((top / "slow").read_bytes() == 2 * CONTENT and (top / "finished").read_bytes() == CONTENT, "bytes are lost")
    denied("unlink", (top / "slow").unlink)


def nfs(pg: Playground) -> None:
    top = Path(new_volume(pg, "exported", "retention=on"))
    file = new_file(top / "file")
    export(pg, "add", "exported", "--to", "127.0.0.1", "--squash", "none")
    gateway = Gateway(pg).start()
    library = ctypes.CDLL(ctypes.util.find_library("nfs"))
    library.nfs_init_context.restype = ctypes.c_void_p
    library.nfs_get_error.restype = ctypes.c_char_p
    session, handle = ctypes.c_void_p(library.nfs_init_context()), ctypes.c_void_p()
    library.nfs_parse_url_dir(session, gateway.url("/exported").encode())
    mounted = library.nfs_mount(session, b"127.0.0.1", b"/exported")
    check(mounted == 0, f"NFS does not mount: {library.nfs_get_error(session)}")
    check(library.nfs_open(session, b"/file", os.O_WRONLY, ctypes.byref(handle)) == 0, "open fails")
    retention(pg, "hold", file)
    (top / "other").write_text("other")
    zero, four = ctypes.c_uint64(0), ctypes.c_uint64(4)
    check(library.nfs_pwrite(session, handle, zero, four, b"late") < 0, "a write succeeds")  # it gives no errno
    results = {"truncate": library.nfs_truncate(session, b"/file", zero),
               "chmod": library.nfs_chmod(session, b"/file", 0o600),
               "link": library.nfs_link(session, b"/file", b"/link"),
               "rename": library.nfs_rename(session, b"/file", b"/new"),
               "rename over": library.nfs_rename(session, b"/other", b"/file"),
               "unlink": library.nfs_unlink(session, b"/file")}
    check(set(results.values()) == {-errno.EPERM}, f"NFS answers {results}")
    check(file.read_bytes() == CONTENT, "the content has changed")
    library.nfs_close(session, handle)
    library.nfs_destroy_context(session)
    gateway.stop()


def nfs4(pg: Playground) -> None:
    """The file without a period shows that each request is otherwise valid."""
    top = Path(new_volume(pg, "exported4", "retention=on"))
    export(pg, "add", "exported4", "--to", "127.0.0.1", "--squash", "none")
    gateway = Gateway(pg).start()
    session = v4.Session(gateway.port, "exported4")
    for name, expected in (("plain", 0), ("retained", errno.EPERM)):
        file, other = new_file(top / name), f"{name}.other"
        (top / other).write_text("other")
        opened, source = session.open(name), session.open(other)
        if expected:
            retention(pg, "set", file, "--for", "1d", "--mode", "compliance", "--yes")
        before = file.stat()
        zero, four = v4.u64(0), v4.u64(4)
        on_file: dict[str, v4.Operation] = {
            "write": (v4.WRITE, opened, zero, 2, "late"),
            "anonymous write": (v4.WRITE, bytes(16), zero, 2, "late"),
            "allocate": (v4.ALLOCATE, opened, zero, v4.u64(2 * len(CONTENT))),
            "deallocate": (v4.DEALLOCATE, opened, zero, four),
            "clone": (v4.CLONE, source, opened, zero, zero, four),
            "copy": (v4.COPY, source, opened, zero, zero, four, 1, 1, 0),
            "set an attribute": (v4.SETXATTR, 0, "new", "1"),
            "remove an attribute": (v4.REMOVEXATTR, "old"),
            "truncate": (v4.SETATTR, opened, v4.attribute(v4.SIZE, four)),
            "set an ACL": (v4.SETATTR, opened, v4.attribute(v4.ACL, 1, 0, 0, 1, "EVERYONE@")),
            "chmod": (v4.SETATTR, opened, v4.attribute(v4.MODE, 0o600)),
            "chown": (v4.SETATTR, opened, v4.attribute(v4.OWNER, "1")),
            "set times": (v4.SETATTR, opened, v4.attribute(v4.TIME_MODIFY_SET, 1, four, 0))}
        results = {what: session.status(operation, name, saved=other) for what, operation in on_file.items()}
        results["link"] = session.status((v4.LINK, f"{name}.link"), saved=name)
        in_directory: dict[str, v4.Operation] = {
            "open with O_TRUNC": (v4.OPEN, 0, 3, 0, zero, "second", 1, 0, v4.attribute(v4.SIZE, zero), 0, name),
            "rename": (v4.RENAME, name, f"{name}.new"),
            "rename over": (v4.RENAME, other, name),
            "unlink": (v4.REMOVE, name)}
        results |= {what: session.status(operation) for what, operation in in_directory.items()}
        check(set(results.values()) == {expected}, f"for the {name} file NFSv4 answers {results}")
    gateway.stop()
    check(file.stat() == before and file.read_bytes() == CONTENT, "the file has changed")


def key_destruction(pg: Playground) -> None:
    """A key is destroyed with its last volume. Nothing that drops or replaces keys makes retained data unreadable."""
    pg = Playground(pg.work, "keys", size="1GiB").up()
    pg.wait_level()
    admin(pg, "tenant", "create", "bank")
    # The first volume creates the tenant's key, and stores the chunks that the others share.
    volumes = {"first": "tenant=bank", "files": "tenant=bank", "history": "tenant=bank", "alone": "dedupe=volume"}
    period = ("--for", "7y", "--mode", "compliance", "--yes")
    for name, policy in volumes.items():
        file = new_file(Path(new_volume(pg, name, policy, "trash=off", "retention=on"), "file"))
        if name == "history":
            admin(pg, "snapshot", "create", "history@kept")
            admin(pg, "retention", "set", "--snapshot", "history@kept", *period)
            file.unlink()
        elif name != "first":
            retention(pg, "set", file, *period)
        pg.umount(str(file.parent))
    retained = {"files": "file", "history": ".snapshots/kept/file", "alone": "file"}
    admin(pg, "clone", "alone", "twin", "--wait")
    for name in ("first", "twin"):
        admin(pg, "volume", "set", name, "retention=off")
        admin(pg, "volume", "delete", "--purge", name)
    for name in retained:
        refused(pg, "still retains", "volume", "set", name, "retention=off")
        refused(pg, "retention", "volume", "delete", "--purge", name)
        admin(pg, "volume", "set", name, "dedupe=cluster", code=1)
    refused(pg, "still has volumes", "tenant", "delete", "bank")
    wait_for(lambda: "deleting" not in admin(pg, "volume", "list").out, 60, "the purge", 1)
    keys(pg, "rotate")
    check(keys(pg, "reencrypt")["data"]["oldest_epoch"] == 1, "re-encryption has not ended")
    pg.down()  # no process keeps a key in memory
    pg.up()
    for name, path in retained.items():
        with pg.fresh_mount(volume=name) as fresh:
            check(Path(fresh, path).read_bytes() == CONTENT, f"{name} has other content")
    pg.destroy()


def other_site(pg: Playground) -> None:
    """What the other site does to a retained file waits, and holds up nothing else."""
    with distant_sites(pg.work) as (here, there, _):
        admin(here, "volume", "set", "default", "retention=on")
        files = [new_file(Path(here.mount, name)) for name in ("deleted", "written", "replaced")]
        check_equal(here, there)
        retention(here, "hold", *files)
        Path(there.mount, "deleted").unlink()
        Path(there.mount, "written").write_text("changed")
        Path(there.mount, "new").write_text("changed")
        Path(there.mount, "new").rename(Path(there.mount, "replaced"))
        Path(there.mount, "later").write_text("arrives")
        wait_for(Path(here.mount, "later").exists, 60, "a later change")
        wait_for(lambda: "retained" in json.dumps(pair_status(here)), 60, "the cause in `site status`", 1)
        time.sleep(5)
        check(all(file.read_bytes() == CONTENT for file in files), "the other site has changed a retained file")
        retention(here, "hold", "--release", *files)
        check_equal(here, there)
        check(not files[0].exists() and files[1].read_text() == "changed", "the changes do not arrive afterwards")
    here.destroy()
    there.destroy()


def run(context) -> None:
    if os.geteuid() != 0:
        raise Skip("chattr and bypassing governance need root")
    pg = Playground(context.work, size="1GiB", trash_hours=1).up()
    pg.wait_level()
    for step in (every_operation, chattr, snapshots_and_volumes, users, bad_input, defaults, nfs, nfs4,
                 key_destruction, other_site):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, pg, limit=240)
    pg.fsck()
    pg.destroy()
