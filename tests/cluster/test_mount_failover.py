"""A mount with two sites moves to the survivor and back: unchanged open files continue, and the others fail."""
import errno
import fcntl
import mmap
import os
import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from lib import Playground, call, check, claudefs, living, mount_metrics, must, noise, wait_for
from snapshot_tools import admin

SCENARIO = {"area": "client", "limit": 400, "gate": True}

NAMES = ("same", "mapped", "differs", "missing", "unlinked", "locked", "unlocked", "contended", "dirty", "synced",
         "idle", "renamed", "linked")
SIZE = 20_000


def check_fails(what: str, errors: tuple[int, ...], function: Callable[..., Any], *arguments: Any) -> None:
    try:
        function(*arguments)
    except OSError as error:
        check(error.errno in errors, f"{what}: {error}")
    else:
        check(False, f"{what} succeeded")


class Mount:
    def __init__(self, name: str, first: Playground, *flags: str) -> None:
        self.path = Path(first.work, name + ".mnt")
        self.log = Path(first.directory, name + ".log")
        self.pid_file = Path(first.directory, name + ".pid")
        self.path.mkdir(exist_ok=True)
        self.argv = [claudefs(), "mount", first.address(1), str(self.path), "--cluster", first.cluster_file,
                     "--log-file", str(self.log), "--pid-file", str(self.pid_file), *flags]

    def metric(self, name: str) -> float:
        return mount_metrics(self.log)["claudefs_failover_" + name]

    def wait(self, name: str, value: int) -> None:
        wait_for(lambda: self.metric(name) == value, 90, f"{name} = {value}")

    def unmount(self, *flags: str) -> None:
        must([claudefs(), "umount", *flags, str(self.path)])
        wait_for(lambda: living(self.pid_file) is None, 90, "the end of the mount process")
        check("ended" in self.log.read_text().splitlines()[-1], "the mount process did not end in order")


def check_bad_options(east: Playground, west: Playground) -> None:
    for flags, text in ((["--failover", east.cluster_file], "same cluster"),
                        (["--failover", west.cluster_file + ".none"], ".none"),
                        (["--failover-after", "5"], "needs --failover"),
                        (["-o", "failover"], "failover=FILE"),
                        (["-o", f"failover={west.cluster_file},failover-after=5s"], "give seconds"),
                        (["-o", f"failover={west.cluster_file},kernel_writeback"], "kernel_writeback")):
        done = call(Mount("bad", east, "--fake", *flags).argv)
        check(done.code != 0 and text in str(done.err), f"{flags}: {done.err}")


def pair_without_replication(mount: Mount, east: Playground, west: Playground) -> None:
    """The test decides what has arrived."""
    done = call([*mount.argv[:2], west.address(1), *mount.argv[3:]])
    check(done.code != 0 and "not of this cluster" in str(done.err), f"the address of another cluster: {done.err}")
    must(mount.argv)
    wait_for(lambda: "is not paired" in mount.log.read_text(), 30, "the warning")
    time.sleep(2)
    check(mount.metric("standby_up") == 0, "an unpaired volume counts as a standby")
    token = admin(west, "site", "token").out.strip()
    admin(east, "site", "pair", "--with", west.address(1), "--token", token, "--volume", "default")
    for site in (east, west):
        admin(site, "site", "pause")
    mount.wait("standby_up", 1)


def open_files(root: Path) -> dict[str, int]:
    """Leaves them in root/job, each in the state that its name says."""
    directory = root / "new"
    (directory / "deep/cwd").mkdir(parents=True)
    for name in NAMES:
        (directory / name).write_bytes(noise(name, SIZE))
    files = {name: os.open(directory / name, os.O_RDWR) for name in NAMES}
    for descriptor in files.values():
        os.pread(descriptor, SIZE, 0)  # so that the kernel has its pages
    directory = directory.rename(root / "job")
    (directory / "renamed").rename(directory / "deep/renamed")
    os.link(directory / "linked", directory / "deep/linked")
    for name in ("linked", "unlinked"):
        (directory / name).unlink()
    fcntl.flock(files["locked"], fcntl.LOCK_EX)
    for operation in (fcntl.LOCK_EX, fcntl.LOCK_UN):
        fcntl.lockf(files["unlocked"], operation)
    for name in ("synced", "idle"):
        os.pwrite(files[name], b"more", SIZE)
    os.fsync(files["synced"])
    time.sleep(4)  # until "idle" counts as committed
    return files


def check_open_files(mount: Mount, files: dict[str, int]) -> None:
    check((mount.path / "job/differs").read_bytes() == noise("west", SIZE), "a new open got the lost site's pages")
    stale = ("differs", "missing", "unlinked", "locked", "dirty")
    mount.wait("stale_files_total", len(stale))
    log = mount.log.read_text()
    for name, descriptor in files.items():
        if name not in stale:
            check(os.pread(descriptor, SIZE, 0) == noise(name, SIZE), f"{name} has other content")
            continue
        check(name == "unlinked" or f'stale" path=/job/{name} ' in log, f"the log does not name {name}")
        check_fails(f"a read of {name}", (errno.ESTALE, errno.EIO), os.pread, descriptor, 10, 0)
        check_fails(f"a write to {name}", (errno.ESTALE, errno.EIO), os.pwrite, descriptor, b"x", 0)
        check_fails(f"an fsync of {name}", (errno.ESTALE, errno.EIO), os.fsync, descriptor)
    check_fails("the close of dirty", (errno.ESTALE, errno.EIO), os.close, files.pop("dirty"))


def check_uncommitted(mount: Mount) -> None:
    reported = [line for line in mount.log.read_text().splitlines() if "uncommitted change waits" in line]
    for path in ("/job/dirty", "/out/closed"):
        check(any(path in line for line in reported), f"the log does not name {path}")
    check(mount.metric("uncommitted") == 1, "the metric hides uncommitted changes")
    check([call(["sync", str(mount.path)]).code for _ in range(2)] == [1, 0], "an fsync of the root must fail once")
    done = call([claudefs(), "umount", "--timeout", "1", str(mount.path)])
    check(done.code != 0 and "the unmount waits" in mount.log.read_text(), f"umount: {done.err}")


def move_and_return(mount: Mount, east: Playground, west: Playground) -> float:
    job, at_east, at_west = mount.path / "job", Path(east.mount, "job"), Path(west.mount, "job")
    files = open_files(mount.path)
    Path(west.mount, "decoy").write_text("the sites' inode ids must not match")
    must(["cp", "-a", str(at_east), west.mount])
    (at_west / "differs").write_bytes(noise("west", SIZE))
    (at_west / "missing").unlink()
    mapping = mmap.mmap(files["mapped"], 0)
    check(mapping[:] == noise("mapped", SIZE), "the mapping is wrong")
    inode = os.fstat(files["same"]).st_ino
    os.chdir(job / "deep/cwd")
    listing = os.scandir(job)
    next(listing)
    holder = os.open(at_east / "contended", os.O_RDONLY)
    fcntl.flock(holder, fcntl.LOCK_EX)
    pool = ThreadPoolExecutor()
    lock_wait = pool.submit(fcntl.flock, files["contended"], fcntl.LOCK_EX)
    (mount.path / "out").mkdir()
    only_east = os.open(mount.path / "out", os.O_RDONLY)
    for number in range(20):  # with these leases, the changes below need no server
        (mount.path / f"out/{number}").write_text("early")
    os.pwrite(files["dirty"], b"early", 0)
    os.fsync(files["dirty"])
    os.fsync(only_east)

    for node in (1, 2):  # the third still answers, without a quorum
        os.kill(east.node_pid(node), signal.SIGSTOP)
    began = time.monotonic()
    os.pwrite(files["dirty"], b"later", 0)
    (mount.path / "out/closed").write_text("acknowledged")
    blocked_sync = pool.submit(os.fsync, files["dirty"])
    blocked_statfs = pool.submit(os.statvfs, job)
    blocked_statfs.result(60)
    seconds = time.monotonic() - began
    lock_wait.result(60)
    check_fails("a blocked fsync", (errno.ESTALE, errno.EIO), blocked_sync.result, 60)
    check((mount.metric("moves_total"), mount.metric("active")) == (1, 1), "the metrics show no move")
    check_open_files(mount, files)
    check_uncommitted(mount)
    check(os.fstat(files["same"]).st_ino == (job / "same").stat().st_ino == inode, "an open file's st_ino changed")
    check_fails("a listing in progress", (errno.ESTALE,), list, listing)
    check_fails("a directory that did not arrive", (errno.ESTALE,), os.listdir, only_east)
    check(sorted(os.listdir(job)) == sorted(os.listdir(at_west)), "the listing is not the survivor's")
    Path("result").write_text("west")
    check((at_west / "deep/cwd/result").read_text() == "west", "the working directory did not move")
    os.pwrite(files["synced"], b"west", SIZE + 4)
    check((at_west / "synced").read_bytes()[SIZE:] == b"morewest", "a write missed the survivor")
    with open(at_west / "mapped", "r+b") as file:
        file.write(b"west")
    wait_for(lambda: mapping[:4] == b"west", 20, "the survivor's change in the mapping")
    mapping.close()
    os.fsync(files["synced"])

    cwd = os.open(".", os.O_RDONLY)
    os.chdir("/")  # or the restarted servers would inherit it
    for node in (1, 2):
        east.kill(node)
    for node in (1, 2):
        east.start(node)
    mount.wait("uncommitted", 0)
    check((at_east / "dirty").read_bytes()[:5] == b"later", "an acknowledged write was lost")
    check(Path(east.mount, "out/closed").read_text() == "acknowledged", "a closed file was lost")
    os.close(holder)
    for name in ("locked", "contended"):
        must(["flock", str(at_east / name), "true"])
    check(mount.metric("moves_total") == 1, "the mount left a healthy site")

    west.umount(west.mount)
    must(["sync", str(mount.path)])
    west.kill(1)
    mount.wait("active", 0)
    check(os.pread(files["same"], SIZE, 0) == noise("same", SIZE), "an open file did not move back")
    for name in ("synced", "locked"):
        check_fails(f"{name} after the move back", (errno.ESTALE, errno.EIO), os.pread, files[name], 10, 0)
    check(os.listdir(cwd) == [] and "closed" in os.listdir(only_east), "directories did not move back")
    for descriptor in (cwd, only_east, *files.values()):
        os.close(descriptor)
    return seconds


def start_at_survivor_then_abandon(east: Playground, west: Playground) -> None:
    mount = Mount("late", west, "--timeout", "5", "-o", f"failover={east.cluster_file},failover-after=5,names=sync")
    must(mount.argv)
    check((mount.path / "out/closed").exists() and mount.metric("active") == 1, "the mount is not at the survivor")
    west.start(1)
    mount.wait("standby_up", 1)
    east.umount(east.mount)
    dirty, cut = (os.open(mount.path / "job" / name, os.O_WRONLY) for name in ("dirty", "same"))
    os.write(dirty, b"early")
    for node in (1, 2, 3):
        os.kill(east.node_pid(node), signal.SIGSTOP)
    os.write(dirty, b"never")
    check_fails("a blocked truncate", (errno.EIO, errno.ESTALE), os.ftruncate, cut, 0)
    check((mount.path / "job/same").stat().st_size == SIZE, "a failed truncate was repeated at the survivor")
    os.close(cut)
    check_fails("the close of dirty", (errno.ESTALE, errno.EIO), os.close, dirty)
    east.kill_everything()
    done = call([claudefs(), "umount", "--timeout", "1", str(mount.path)])
    check(done.code != 0 and os.path.ismount(mount.path), "umount ignored uncommitted changes")
    mount.unmount("--force")


def run(context: Any) -> str:
    east, west = Playground(context.work, "east").up(), Playground(context.work, "west", nodes=1).up()
    east.wait_level()
    west.wait_level()
    check_bad_options(east, west)
    mount = Mount("both", east, "--failover", west.cluster_file, "--failover-after", "5", "-o", "names=fast")
    pair_without_replication(mount, east, west)
    done = call([claudefs(), "mount", "--replace", str(mount.path)])
    check(done.code != 0 and "--failover" in str(done.err), f"--replace: {done.err}")
    seconds = move_and_return(mount, east, west)
    mount.unmount()
    start_at_survivor_then_abandon(east, west)
    return f"calls continued after {seconds:.1f} s with --failover-after 5"
