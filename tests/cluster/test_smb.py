"""Two Samba servers, each over its own mount: share modes, locks, ACLs, copies, case, Previous Versions."""
import contextlib
import fcntl
import json
import os
import re
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import guides
from example_site import Site, overlay
from lib import HERE, ROOT, Failure, Playground, Skip, check, guest_command, must, noise, wait_for
from smb_server import PASSWORD, USER, Samba, prepare
from snapshot_tools import admin, snapshot

SCENARIO = {"area": "smb", "limit": 1500, "gate": ["files_and_streams", "locks_and_leases", "reused_volume_name"]}
SHARING_VIOLATION = "c0000043"


class Setup:
    """`smb` serves `local`, and `far_smb` serves `remote`: one directory through two mounts."""

    def __init__(self, context) -> None:
        self.pick = context.pick
        self.pg = Playground(context.work, size="1GiB").up()
        self.local, self.remote = Path(self.pg.mount, "data"), Path(self.pg.mount_again(), "data")
        self.local.mkdir()
        self.read_only = Path(self.pg.mount_again("read-only", options="ro"), "data")
        self.smb, self.far_smb = Samba(context.work), Samba(context.work, "127.0.0.2")
        self.smb.share("data", self.local)
        self.far_smb.share("data", self.remote)

    def growth(self, metric: str, action: Callable[[], object]) -> float:
        before = self.pg.client_metrics()[metric]
        action()
        return self.pg.client_metrics()[metric] - before


def equal(got: object, expected: object) -> None:
    check(got == expected, f"expected {expected!r:.300}, got {got!r:.300}")


def refused(action: Callable[..., object], *arguments: object) -> None:
    try:
        action(*arguments)
    except (PermissionError, BlockingIOError):
        return
    raise Failure(f"{action} was allowed with {arguments}")


def configuration(s: Setup) -> None:
    before = s.smb.config.read_text()
    for name in ("50%U", "line\nguest ok = yes", "odd ; #dir"):
        (s.local / name).mkdir()
    for words in (["global", s.local], ["a]\n[b", s.local], ["x", s.pg.work], ["x", s.local / "50%U"],
                  ["x", s.local / "line\nguest ok = yes"], ["x", s.local, "--user", 'a" "b']):
        equal(s.smb.admin("share", *words).code, 1)
    equal("no user or group @nogrp" in s.smb.admin("share", "our team", s.local, "--user", "@nogrp").err, True)
    s.smb.share("our team", s.local / "odd ; #dir", "--user", "@root")
    s.smb.client("ls", share="our team", error="ACCESS_DENIED")
    s.smb.put("file", b"1", share="our team", user="root")
    equal((s.remote / "odd ; #dir/file").read_bytes(), b"1")
    s.smb.share("Our Team", s.local, "--read-only")
    s.smb.put("file", b"2", share="our team", error="ACCESS_DENIED")
    equal([(each["name"], each["read_only"]) for each in json.loads(s.smb.admin("list", "--json").out)],
          [("data", False), ("Our Team", True)])
    spare = s.pg.mount_again("spare")
    s.smb.share("our team", Path(spare))
    s.pg.umount(spare)
    s.smb.client("ls", share="our team", error="UNSUCCESSFUL")
    equal([s.smb.admin("unshare", "our team").code for _ in range(2)], [0, 1])
    equal(s.smb.config.read_text(), before)


def reused_volume_name(s: Setup) -> None:
    """A server sees only the mounts from before its start, so each volume gets its own."""
    section = ""
    for host in ("127.0.0.3", "127.0.0.4"):
        admin(s.pg, "volume", "create", "reused")
        where = Path(s.pg.mount_again("reused", volume="reused"))
        smb = Samba(s.pg.work, host)
        settings = smb.config.read_text()
        if section:
            smb.config.write_text(settings + section)
            smb.client("ls", error="UNSUCCESSFUL")
            time.sleep(1.1)  # Samba notices a changed file by its time in seconds
        smb.share("data", where)
        smb.client("ls")
        section = smb.config.read_text().removeprefix(settings)
        smb.stop()
        s.pg.umount(where)
        admin(s.pg, "volume", "delete", "reused", "--purge")


def files_and_streams(s: Setup) -> None:
    s.smb.client("mkdir files")
    for content in (noise("smb", 3_000_001), b"shorter"):
        s.smb.put("files/a", content)
        s.smb.put("files/a:Zone.Identifier", b"zone")
        equal((s.remote / "files/a").read_bytes(), content)
    s.smb.client("rename files/a files/b")
    equal(s.far_smb.get("files/b:Zone.Identifier"), b"zone")
    equal([(file.name, file.owner(), file.stat().st_mode & 0o777) for file in (s.remote / "files").iterdir()],
          [("b", USER, 0o644)])
    s.smb.client("del files/b; rmdir files")
    check(not (s.remote / "files").exists(), "the directory is left over")


def share_modes(s: Setup) -> None:
    (s.remote / "held").write_bytes(b"kept")
    with s.smb.opened("held", "rw", "r") as status:
        equal(status, "ok")
        for mount, server in ((s.local, s.smb), (s.remote, s.far_smb)):
            refused((mount / "held").write_bytes, b"lost")
            refused(os.truncate, mount / "held", 0)
            with server.opened("held", "w", "rw") as second:
                equal(second, SHARING_VIOLATION)
            equal(server.get("held"), b"kept")
        s.far_smb.put("held", b"lost", error="ACCESS_DENIED")
    with s.smb.opened("held", "r", ""):
        refused((s.remote / "held").read_bytes)
    equal((s.remote / "held").read_bytes(), b"kept")
    s.smb.share("loose", s.local, "--local-share-modes")
    with s.smb.opened("held", "r", "", share="loose") as status:
        equal(status, "ok")
        (s.remote / "held").write_bytes(b"allowed")


def locks_and_leases(s: Setup) -> None:
    (s.remote / "locked").write_bytes(b"content")
    with (s.remote / "locked").open("r+b") as file:
        fcntl.lockf(file, fcntl.LOCK_EX, 3)
        s.smb.client("get locked", error="FILE_LOCK_CONFLICT")
    with s.smb.opened("locked", "rw", "rw"):
        status = must(["smbstatus", "-s", s.smb.config, "-L"]).out
        check(re.search(r"RDWR +NONE .* locked", status), f"the client may cache the file:\n{status}")
        (s.remote / "locked").write_bytes(b"changed")
        equal(s.smb.get("locked"), b"changed")
    with s.smb.opened("locked", "r", "r"):
        status = must(["smbstatus", "-s", s.smb.config, "-L"]).out
        check(re.search(r"LEVEL_II .* locked", status), f"the client may not cache reads:\n{status}")


def read_leases(s: Setup) -> None:
    s.smb.share("loose", s.local, "--local-share-modes")
    s.smb.share("read-only-mount", s.read_only)
    for case in ("granted", "refused", "mixed_opens", "changed_mode", "replaced"):
        must(["/usr/bin/python3", f"{HERE}/smb_leases.py", s.smb.config, s.smb.host, f"{USER}%{PASSWORD}", s.remote,
              case], 120)


def acls(s: Setup) -> None:
    file = s.remote / "private"
    file.touch(0o600)
    s.smb.client("get private", error="ACCESS_DENIED")
    smbcacls = [*s.smb.command("smbcacls", user="root"), "private", "--numeric"]
    must([*smbcacls, "--add", "ACL:S-1-22-1-1:0/0/0x00120089"])
    check(f"user:{USER}:r--" in must(["getfacl", file]).out, "the mount lacks the entry")
    s.far_smb.get("private")
    must(["setfacl", "--set", "u::rw,g::-,o::-,u:4321:rw", file])
    check("S-1-22-1-4321:0/" in must(smbcacls).out, "SMB lacks the entry")
    s.smb.client("get private", error="ACCESS_DENIED")


def server_side_copy(s: Setup) -> None:
    content = noise("copy", 20 * 2**20)
    (s.remote / "original").write_bytes(content)

    def copy() -> None:
        s.smb.client("scopy original copy")
        equal((s.remote / "copy").read_bytes(), content)

    copy()  # may move bytes, because the index does not know the newest chunks yet
    s.pg.wait_settled()
    (s.remote / "copy").unlink()
    equal(s.growth("claudefs_chunk_plain_bytes_total", copy), 0)


def case_insensitive(s: Setup) -> str:
    count, costs = s.pick(5000, 20_000, 100_000), []
    for directory, size in (("Small", 10), ("Large", count)):
        (s.remote / directory).mkdir()
        for number in range(size):
            os.mknod(s.remote / directory / f"Name{number}", 0o666)
        s.smb.put(f"{directory.upper()}/nAME7", b"same file")
        equal((s.remote / directory / "Name7").read_bytes(), b"same file")
        began, commands = time.monotonic(), ";".join(f"put transfer {directory}/new{n}" for n in range(100))
        requests = s.growth("claudefs_fuse_requests_total", lambda commands=commands: s.smb.client(commands))  # type: ignore[misc]
        costs.append((requests / 100, (time.monotonic() - began) * 10))
    check(costs[1][0] < costs[0][0] + 5, f"requests and milliseconds for each new name: {costs}")
    s.smb.client("get Large/ärger-ж", error="OBJECT_NAME_NOT_FOUND")
    (s.remote / "Large/ÄRGER-Ж").write_bytes(b"new")
    equal(s.smb.get("large/ärger-ж"), b"new")
    return "a new file among 10: %.0f requests, %.0f ms; among %d: %.0f, %.0f ms" % (*costs[0], count, *costs[1])


def previous_versions(s: Setup) -> None:
    deep = s.remote / "versions/deep"
    (deep / "gone").mkdir(parents=True)
    (deep / "gone/file").write_text("deleted")
    (deep / "outside").symlink_to(s.smb.config)
    (deep.parent / "link").symlink_to("deep/File")
    names = ["before-upgrade", "daily_2", "x.y"]  # probably within one second
    for name in names:
        for file in (deep / "File", s.remote / "versioned"):
            file.write_text(name)
        snapshot(s.pg, "create", f"default@{name}")
    shutil.rmtree(deep / "gone")
    for file in (deep / "File", deep / "outside"):
        file.unlink()
    (s.remote / "versioned").write_text("live")
    labels = sorted(set(re.findall(r"^@GMT-\S+", s.smb.client("allinfo versioned"), re.M)))
    for path in ("versioned", "versions/DEEP/File", "versions/link"):
        equal([s.smb.get(f"{label}/{path}").decode() for label in labels], names)
    for path, row in (("*", r"versioned +\w+ +14 "), ("versions/deep/*", r"File +\w+ +14 ")):
        listing = s.smb.client(f"ls {labels[0]}/{path}")
        check(re.search(row, listing), listing)
    equal(s.smb.get(".snapshots/x.y/versions/deep/gone/file"), b"deleted")
    s.smb.client(f"get {labels[0]}/versions/deep/outside transfer", error="*")
    s.smb.client("get @GMT-2001.01.01-00.00.00/versioned transfer", error="OBJECT_")
    for change in ("put transfer {}/versioned", "rename {}/versioned moved", "mkdir {}/moved"):
        s.smb.client(change.format(labels[0]), error="*")
    equal(((s.remote / "versioned").read_text(), (s.remote / "moved").exists()), ("live", False))
    with s.smb.opened("versioned", "rw", ""):  # as while Windows restores it
        equal(s.smb.get(f"{labels[0]}/versioned").decode(), names[0])


def many_connections(s: Setup) -> str:
    count = s.pick(20, 200, 200)
    (s.remote / "popular").write_bytes(noise("popular", 2**20))
    with s.smb.opened("popular", "r", "rw", count) as status:
        equal(status, "ok")
        check(s.pg.client_metrics()["claudefs_client_open_files"] >= count, "they do not share the mount")
        threads = len(os.listdir(f"/proc/{s.pg.client_pid()}/task"))
    return f"{count} connections through one mount with {threads} threads"


GUEST = f"""set -e
mount -t cifs //10.0.2.2/data /mnt -o user={USER},pass={PASSWORD},actimeo=0
cd /mnt/guest
cp source copy; mv copy renamed; mkdir -p a/b; echo x > a/b/c; rm -r a
exec 3<>shared
test "$(dd if=shared status=none)" = old
flock -n 3
touch locked
until test -e tried; do sleep 0.2; done
flock -u 3
test "$(dd if=shared status=none)" = new
exec 3>&-
if flock -n taken true; then exit 1; fi
"""


def kernel_client(s: Setup) -> None:
    if "CLAUDEFS_LAB" not in os.environ:
        raise Skip("set CLAUDEFS_LAB")
    directory, content = s.remote / "guest", noise("guest", 3_000_001)
    directory.mkdir()
    (directory / "source").write_bytes(content)
    (directory / "shared").write_text("old")
    with (directory / "taken").open("w") as taken, (directory / "shared").open("r+") as shared:
        fcntl.lockf(taken, fcntl.LOCK_EX)
        guest = subprocess.Popen(guest_command("--bring", "flock", "--", "sh", "-c", GUEST), stdin=subprocess.DEVNULL)
        wait_for(lambda: (directory / "locked").exists() or guest.poll() is not None, 300, "the guest's lock")
        check(guest.poll() is None, f"the guest ended early, with status {guest.returncode}")
        refused(fcntl.lockf, shared, fcntl.LOCK_EX | fcntl.LOCK_NB)
        os.pwrite(shared.fileno(), b"new", 0)
        (directory / "tried").touch()
        equal(guest.wait(300), 0)
    equal((directory / "renamed").read_bytes(), content)


# What docs/smb.md takes for granted. The package stands in for the one of the executable under test.
GIVEN = r"""mkdir -p empty/DEBIAN /mnt/claudefs
printf 'Package: claudefs\nVersion: 999\nArchitecture: all\nMaintainer: none\nDescription: none\n' >empty/DEBIAN/control
dpkg-deb --build empty; dpkg --install empty.deb
echo lab:x:61010:alice >> /etc/group; echo 'alice:*:1::::::' >> /etc/shadow
claudefs mount host1:7700 /mnt/claudefs
install -d -m 2775 -g lab /mnt/claudefs/projects
"""


@contextlib.contextmanager
def debian_smbd(work: Path) -> Iterator[None]:
    """It has the installed smb.conf."""
    with subprocess.Popen(["/usr/sbin/smbd", "-F", "-l", work], stdin=subprocess.DEVNULL) as smbd:
        try:
            wait_for(lambda: must(["ss", "-Hltn", "sport = :445"]).out, 60, "smbd")
            yield
        finally:
            smbd.terminate()


def opening_example(s: Setup) -> None:
    """That of docs/smb.md, as printed, on a cluster of its own. Its last command runs in a virtual machine."""
    packages = list(Path(ROOT, "build/samba").glob("*.deb"))
    if not packages:
        raise Skip("run samba/build --package")
    on_server, on_client = guides.opening_example("smb.md")
    smbclient, mount = guides.lines_of(on_client)
    os.umask(0o022)
    work, shared = Path(s.pg.work, "site"), Path("/mnt/claudefs/projects")
    (work / "reader").mkdir(parents=True)
    shutil.copy(max(packages, key=os.path.getmtime), work / "reader")
    with contextlib.closing(Site(str(work))) as site:
        for path in ("/usr", "/var/cache", "/var/lib", "/var/log"):
            overlay(path)
        reader = guides.Reader(work / "reader", site.environment)
        reader.follow([guides.Block("preparing smb", "", GIVEN)])
        with debian_smbd(work):
            reader.follow(guides.lines_of(on_server), lambda _: guides.answering(PASSWORD, PASSWORD))
            (work / "reader/sent").write_text("by smbclient")
            reader.follow([smbclient], lambda _: ["env", f"PASSWD={PASSWORD}", *guides.answering("put sent")])
            equal(((shared / "sent").read_text(), (shared / "sent").owner()), ("by smbclient", "alice"))
            if "CLAUDEFS_LAB" not in os.environ:
                raise Skip("set CLAUDEFS_LAB")
            script = (f"echo 10.0.2.2 host1 >> /etc/hosts; mkdir /mnt/projects\n{mount.script}\n"
                      "cd /mnt/projects; cp sent copy")
            must(guest_command("--env", f"PASSWD={PASSWORD}", "--", "bash", "-ec", script), 400)
            equal((shared / "copy").read_text(), "by smbclient")


def run(context) -> None:
    prepare()
    s = Setup(context)
    os.umask(0)
    s.local.chmod(0o777)
    for step in (configuration, files_and_streams, share_modes, locks_and_leases, read_leases, acls, server_side_copy,
                 case_insensitive, previous_versions, many_connections, reused_volume_name, kernel_client,
                 opening_example):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, s, limit=900)
    equal(s.pg.client_metrics()["claudefs_sessions_lost_total"], 0)
    s.smb.stop()
    s.far_smb.stop()
    s.pg.fsck()
