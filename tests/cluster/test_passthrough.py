"""FUSE passthrough: the kernel reads local copies, and no writer, crash or damage makes them wrong."""
import errno
import mmap
import os
import re
import shutil
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from lib import (IS_ROOT, Playground, Skip, call, check, claudefs, kill_mount, living, mount_metrics, must, noise,
                 wait_for)

SCENARIO = {"area": "client", "limit": 240, "gate": ["eligible", "writers"]}

MIB = 2**20


class Mount:
    def __init__(self, pg: Playground, name: str, options: str = "close-to-open", on: bool = True) -> None:
        self.pg, self.name = pg, name
        self.cache = Path(pg.work, name + ".cache", "claudefs-files")
        self.log = Path(pg.directory, name + ".log")
        self.path = Path(pg.mount_again(name, options=f"passthrough-dir={self.cache.parent},uring=off,{options}"))
        wait_for(lambda: "passthrough is o" in self.log.read_text(), 20, "the probe", 0.05)
        if "it needs" in self.log.read_text():
            raise Skip("this machine does not allow FUSE passthrough")
        if on:
            wait_for(lambda: self.metric("enabled"), 20, "passthrough", 0.05)

    def metric(self, name: str) -> float:
        return mount_metrics(str(self.log))["claudefs_passthrough_" + name]

    def pid(self) -> int:
        return int(Path(self.pg.directory, self.name + ".pid").read_text())

    def make(self, name: str, size: int = MIB) -> tuple[Path, bytes]:
        content = noise(name, size)
        with open(self.path / name, "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        return self.path / name, content

    def passes(self, path: Path) -> bool:
        before = self.metric("opens_total")
        path.open("rb").close()
        return self.metric("opens_total") > before

    def warm(self, path: Path) -> None:
        wait_for(lambda: self.passes(path), 30, f"passthrough of {path}", 0.05)

    def unmount(self) -> None:
        self.pg.umount(str(self.path))


def feature(pg: Playground) -> Any:
    return pg.status()["features"]["fuse_passthrough"]


def eligible(pg: Playground) -> None:
    mount = Mount(pg, "eligible", "")
    path, content = mount.make("eligible", MIB + 13)
    check(not mount.passes(path) and mount.metric("misses_total") == 0, "a mutable file is eligible by default")
    pg.wait_level()
    must([claudefs(), "snapshot", "create", "default@one", "--cluster", pg.cluster_file])
    must(["chattr", "+i", path])
    for each in (path, mount.path / ".snapshots/one/eligible"):
        mount.warm(each)
        with each.open("rb") as file:
            os.kill(mount.pid(), signal.SIGSTOP)  # the file has no cached pages, so only passthrough can serve it
            try:
                check(os.pread(file.fileno(), 2 * MIB, 0) == content, f"{each} has wrong bytes")
            finally:
                os.kill(mount.pid(), signal.SIGCONT)
        check(call(["sh", "-c", 'echo >> "$0"', each]).code != 0 and mount.passes(each),
              "a refused writer has an effect")
    check(all(each.stat().st_mode & 0o077 == 0 for each in (mount.cache, *mount.cache.iterdir())),
          "others can read the cache")
    check(feature(pg)["on"], "status does not show passthrough")
    with path.open("rb"):
        must(["chattr", "-i", path])
        path.write_bytes(b"mutable again")
        check(path.read_bytes() == b"mutable again", "a new open has the old content")
    mount.unmount()
    wait_for(lambda: not feature(pg)["on"], 20, "status without passthrough")


def writers(pg: Playground) -> None:
    mount = Mount(pg, "writers")
    path, content = mount.make("writers")
    remote = Path(str(pg.mount), path.name)
    mount.warm(path)
    with path.open("rb", 0) as reader:
        with path.open("r+b") as writer, mmap.mmap(writer.fileno(), 0) as mapped:
            mapped[:6] = b"mapped"
            mapped.flush()
            check(os.path.sameopenfile(reader.fileno(), writer.fileno()), "the inode number has changed")
        check(remote.read_bytes() == path.read_bytes() == b"mapped" + content[6:], "a mapped write is lost")
        by_descriptor = Path(f"/proc/self/fd/{reader.fileno()}")
        by_descriptor.write_bytes(b"reopened")
        check(path.read_bytes() == by_descriptor.read_bytes() == remote.read_bytes() == b"reopened", "a write is lost")
        try:
            by_descriptor.open("w+b")
            check(False, "a writer could map the copy")
        except OSError as error:
            check(error.errno == errno.ESTALE and path.read_bytes() == b"reopened", f"a refused open: {error}")
        os.fchmod(reader.fileno(), 0o600)
        check(path.stat().st_mode & 0o777 == 0o600, "a change through the old descriptor is invisible")
        check(reader.read() == content and [each.read_bytes() for each in mount.cache.iterdir()].count(content) == 1,
              "a writer changed the copy")
    mount.warm(path)
    with path.open("rb"):
        remote.write_bytes(b"remotely")
        with path.open("rb", 0) as second:
            check(second.read() == b"remotely", "an open misses another mount's write")
            remote.write_bytes(b"recalled")
            check(os.pread(second.fileno(), 99, 0) == b"recalled", "a recall misses the new node")
    mount.unmount()


def users(pg: Playground) -> None:
    mount = Mount(pg, "users")
    must(["install", "-m755", "/bin/echo", mount.path])
    must(["sync", mount.path / "echo"])
    mount.warm(mount.path / "echo")
    as_user = ["setpriv", "--reuid=1003", "--regid=1003", "--clear-groups", "sh", "-c"]
    before = mount.metric("opens_total")
    check(must([*as_user, "./echo hi"], cwd=mount.path).out == "hi\n" and mount.metric("opens_total") > before,
          "a user cannot run a cached program")
    check(call([*as_user, "ls"], cwd=mount.cache).code != 0, "a user can list the cache")
    Path(str(pg.mount), "echo").chmod(0o700)
    mount.warm(mount.path / "echo")
    check("denied" in call([*as_user, "LC_ALL=C wc echo"], cwd=mount.path).err, "a copy bypasses permissions")
    mount.unmount()


def races(pg: Playground) -> str:
    mount = Mount(pg, "races")
    path, link = mount.path / "races", mount.path / "races.link"
    path.write_bytes(b"%08d" % 0)
    os.link(path, link)
    closed, running = 0, True

    def read(name: Path) -> None:
        while running:
            least = closed
            with name.open("rb", 0) as file:
                check(int(file.read(8)) >= least, "an open sees content from before a close")
                time.sleep(0.002)
            time.sleep(ord(os.urandom(1)) / 20_000)

    with ThreadPoolExecutor() as pool:
        readers = [pool.submit(read, name) for name in (path, link, path)]
        try:
            for number in range(1, 91):
                before = mount.metric("opens_total")
                wait_for(lambda least=before: mount.metric("opens_total") > least + 2, 20, "passthrough", 0.02)
                with (path, link, Path(str(pg.mount), path.name))[number % 3].open("r+b") as file:
                    file.write(b"%08d" % number)
                closed = number
        finally:
            running = False
            for reader in readers:
                reader.result()
    opens = mount.metric("opens_total")
    mount.unmount()
    return f"{opens:.0f} opens with passthrough"


def damage(pg: Playground) -> None:
    mount = Mount(pg, "damage")
    path, content = mount.make("damage")
    mount.warm(path)
    mount.unmount()
    mount = Mount(pg, "damage")
    mount.warm(path)
    check(mount.metric("copied_bytes_total") == 0, "a copy does not survive a remount")
    mount.unmount()
    next(mount.cache.iterdir()).write_bytes(content[:-4] + b"oops")
    mount = Mount(pg, "damage")
    for count, command in enumerate((["true"], ["shred", "-n1"], ["truncate", "-s7"], ["rm"]), 1):
        must([*command, *mount.cache.iterdir()])
        check(path.read_bytes() == content and mount.metric("damaged_total") == count,
              f"damage is missed after {command}")
        mount.warm(path)
    mount.unmount()


def space(pg: Playground) -> None:
    disk = Path(pg.work, "space.cache")
    disk.mkdir()
    must(["mount", "-t", "tmpfs", "-o", "size=8m,mode=700", "cache", disk])
    mount = Mount(pg, "space", "close-to-open,passthrough-size=3MiB")
    files = [mount.make(f"space{number}") for number in range(6)]
    mount.warm(files[0][0])
    with files[0][0].open("rb"):
        for path, _ in files:
            mount.warm(path)
            check(sum(each.stat().st_size for each in mount.cache.iterdir()) <= 3 * MIB, "the cache exceeds its size")
        check(mount.passes(files[0][0]), "an open copy was evicted")
    call(["dd", "if=/dev/zero", f"of={disk}/filler", "bs=1M"])
    for size in (4 * MIB, 3 * MIB):  # too large for the cache, and for the disk
        skipped = mount.metric("skipped_total")
        path, content = mount.make(f"space{size}", size)
        check(path.read_bytes() == content, "a file that does not fit has wrong bytes")
        wait_for(lambda before=skipped: mount.metric("skipped_total") > before, 20, "a skipped copy", 0.05)
    (disk / "filler").unlink()
    mount.warm(path)
    mount.unmount()
    must(["umount", "--lazy", disk])


def handover(pg: Playground) -> None:
    mount = Mount(pg, "handover")
    path, content = mount.make("handover")
    for _ in range(2):
        mount.warm(path)
        with path.open("rb", 0) as reader:
            must([claudefs(), "mount", "--replace", mount.path])
            wait_for(lambda: mount.metric("enabled"), 20, "passthrough in the new process", 0.05)
            check(mount.passes(path) and feature(pg)["on"], "the new process does not share the open copy")
            path.write_bytes(content[::-1])
            check(reader.read() == content and path.read_bytes() == content[::-1], "wrong bytes after a handover")
        content = content[::-1]
        must(["sync", path])  # a later commit would be a new version, which needs a new copy
    if previous := os.environ.get("CLAUDEFS_PREVIOUS"):
        check("older release" in call([previous, "mount", "--replace", mount.path]).err,
              "an older release takes the mount")
    mount.unmount()


def unavailable(pg: Playground) -> None:
    shared = Path(pg.work, "shared.cache", "claudefs-files")
    shared.mkdir(parents=True)
    shared.chmod(0o755)
    mount = Mount(pg, "shared", on=False)
    path, content = mount.make("unavailable")
    check(path.read_bytes() == content and not any(shared.iterdir()), "a readable directory gets plain text")
    check("other users" in feature(pg)["why"], f"status says {feature(pg)}")
    mount.unmount()
    command = [claudefs(), "mount", pg.address(1), mount.path, "--cluster", pg.cluster_file]
    script = f'"$@" && cmp {path} {pg.mount}/{path.name} && "$1" umount {mount.path}'
    shared.chmod(0o700)
    must(["unshare", "--map-root-user", "--mount", "sh", "-c", script, "sh", *command, "--log-file", mount.log,
          "--close-to-open", "--passthrough-dir", shared.parent])
    check(re.search("passthrough is off.*CAP_SYS_ADMIN", mount.log.read_text()) and not any(shared.iterdir()),
          "a mount without privileges does not fall back")
    for options in ("passthrough-dir", "passthrough-size=1GiB", "close-to-open=no", f"passthrough-dir={mount.path}/in",
                    f"passthrough-dir={shared},kernel_writeback"):
        check(call([*command, "--fake", "-o", options]).code == 1, f"-o {options} is accepted")


def deleted(pg: Playground) -> None:
    mount = Mount(pg, "deleted")
    (path, content), (other, _) = mount.make("deleted"), mount.make("other")
    mount.warm(path)
    mount.warm(other)
    shutil.rmtree(mount.cache.parent)
    mount.warm(path)
    check(path.read_bytes() == content, "wrong bytes")
    check(mount.metric("files") == len(os.listdir(mount.cache)) == 1, "deleted copies still count")
    second = Path(pg.work, "second.mnt")
    second.mkdir(exist_ok=True)
    command = [claudefs(), "mount", pg.address(1), second, "--cluster", pg.cluster_file, "-o", "uring=off",
               "--log-file", Path(pg.directory, "second.log")]
    done = must([*command, "--passthrough-dir", mount.cache.parent])
    check("warning: passthrough is off: another mount" in done.err, f"the new directory is not locked: {done.err}")
    must([*command, "--replace"])
    pg.umount(str(second))
    done = must([*command, "--passthrough-dir", mount.path / "cache"])
    check("choose a local disk" in done.err, f"plain copies would go into the cluster: {done.err}")
    pg.umount(str(second))
    mount.unmount()


def crash(pg: Playground) -> None:
    mount = Mount(pg, "crash")
    fio = ["fio", f"--directory={mount.path}", "--size=32m", "--bs=64k", "--rw=randwrite", "--verify=crc32c",
           "--verify_state_save=0", "--end_fsync=1", "--fallocate=none"]
    must([*fio, "--name=kept"])
    kept, cut = mount.path / "kept.0.0", mount.path / "cut.0.0"
    large, _ = mount.make("large")
    os.truncate(large, 2048 * MIB)
    with subprocess.Popen([*fio, "--name=cut", "--fsync=4", "--rate=1m"], stdout=subprocess.DEVNULL,
                          stderr=subprocess.DEVNULL) as writer:
        wait_for(lambda: cut.exists() and cut.stat().st_blocks > 1024, 30, "writes", 0.05)
        large.open("rb").close()
        wait_for(lambda: any(mount.cache.glob("*.partial")), 20, "a copy in progress", 0.005)
        kill_mount(mount.pid())
        check(writer.wait(60) != 0, "the kill missed the writer")
    wait_for(lambda: not living(f"{pg.directory}/crash.pid"), 20, "the end of the mount")
    check(str(mount.path) not in feature(pg)["why"], "status shows a dead mount")
    mount.unmount()
    mount = Mount(pg, "crash")
    check(not any(mount.cache.glob("*.partial")), "a partial copy survives")
    mount.warm(kept)
    before = mount_metrics(str(mount.log))
    for flag in ("--direct=1", "--ioengine=mmap", "--ioengine=psync"):
        must([*fio, "--name=kept", "--rw=read", flag])
    requests = mount_metrics(str(mount.log))["claudefs_fuse_requests_total"] - before["claudefs_fuse_requests_total"]
    check(requests < 150, f"1536 reads caused {requests} requests")
    with kept.open("rb"):
        must([*fio, "--name=kept", "--randseed=2"])
    mount.unmount()
    pg.fsck()


def run(context: Any) -> None:
    if not IS_ROOT:
        raise Skip("passthrough needs root")
    pg = Playground(context.work).up()
    for step in (eligible, writers, users, races, damage, space, handover, unavailable, deleted, crash):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, pg, limit=120)
    pg.destroy()
