"""`purge` deletes only unused files, or refuses; chargeback and the reports of groups add up."""
import csv
import fcntl
import io
import json
import os
import signal
import subprocess
from pathlib import Path
from typing import Any

from lib import IS_ROOT, Playground, Skip, check, claudefs, clean_environment, must, release, wait_for
from snapshot_tools import admin, audit_records, new_volume, refused
from test_cold import write
from test_tier import Store

SCENARIO = {"area": "admin", "limit": 900, "gate": ["refusals", "deletion", "chargeback"]}
UNUSED = ("--unused", "20s")
ODD_NAME = "=1+1\n,\"caf\udce9"
GROUP = 4321
CHARGEBACK = ("chargeback", "--month", "this")


def purge(pg: Playground, *words: object) -> dict[str, Any]:
    return dict(json.loads(admin(pg, "purge", *words, "--json").out))


def paths(result: dict[str, Any], top: Path) -> set[str]:
    return {row["path"].removeprefix(f"{top}/") for row in result["rows"]}


def fill(top: Path, *names: str) -> None:
    for name in names:
        Path(top, name).parent.mkdir(parents=True, exist_ok=True)
        Path(top, name).write_text("content")
    must(["sync", top])


def refusals(pg: Playground) -> None:
    top = Path(new_volume(pg, "hidden", "index=on"))
    fill(top, "file")
    refused(pg, "not in a ClaudeFS mount", "purge", pg.work, *UNUSED)
    for path in ("file", "missing", ".snapshots"):
        refused(pg, "no directory", "purge", top / path, *UNUSED, "--delete")
    refused(pg, "begins with /", "purge", ".", "--volume", "hidden", *UNUSED, "--delete")
    fill(top, "sub/deep/file")
    links = Path(pg.work, "links")  # the cleanup would follow those in the work directory into a dead mount
    links.mkdir()
    for link in (top / "link", links / "users", links / "roots"):
        link.symlink_to(top / "sub")
    os.lchown(links / "users", 1234, 1234)
    for through in (top / "link", top / "link/deep", links / "users"):
        refused(pg, "symbolic link", "purge", through, *UNUSED, "--delete")
    admin(pg, "purge", f"{links}/roots/deep/../deep/", *UNUSED)
    for time, reason in (("60", "not a duration"), ("2m", "minutes or months"), ("0d", "must be from 1")):
        refused(pg, reason, "purge", top, "--unused", time, "--delete")
    for words in ([], [*UNUSED, "--within", "7d"]):
        admin(pg, "purge", top, *words, "--delete", code=2)
    admin(pg, "export", "add", "hidden", "--to", "127.0.0.1")
    refused(pg, "NFS", "purge", top, *UNUSED, "--delete")
    admin(pg, "export", "remove", "hidden")
    pg.umount(pg.mount_again("noatime", volume="hidden", options="noatime"))
    refused(pg, "noatime", "purge", top, *UNUSED, "--delete")
    check("noatime" in admin(pg, "purge", top, *UNUSED).err, "a listing does not warn of hidden reads")
    check(purge(pg, top, "--unused", "60d", "--delete", "--trust-atime")["files"] == 0, "a new file is deleted")


def deletion(pg: Playground) -> None:
    mount = Path(new_volume(pg, "scratch", "index=on", "trash=1h", "audit=on"))
    other = Path(pg.mount_again("other", volume="scratch"))
    top = mount / "top"
    stays = ["read", "cached", "unpacked", "open", "locked", "exempt/file", ".claudefs-s3/version", "half-linked"]
    fill(top, "old", f"deep/{ODD_NAME}", "linked", *stays)
    fill(mount, "top-sibling/file", "arrives/deep/file")
    os.link(top / "linked", top / "deep/linked")
    os.link(top / "half-linked", mount / "half-linked")
    os.chown(top / "old", 1234, 1234)
    os.setxattr(top / "exempt", "trusted.claudefs.exempt", b"1")
    goes = {"old", "deep/=1+1\n,\"caf\\xe9", "linked", "deep/linked"}
    with open(other / "top/open"), open(other / "top/locked") as locked:
        fcntl.flock(locked, fcntl.LOCK_SH)
        warned = purge(pg, top, "--unused", "7d", "--within", "8d", "--by-owner")["rows"]
        check([(row["uid"], row["files"]) for row in warned] == [(0, 7), (1234, 1)], f"the warning is {warned}")
        wait_for(lambda: goes <= paths(purge(pg, top, *UNUSED), top), 60, "the files to be due", 2)
        table = list(csv.DictReader(io.StringIO(admin(pg, "purge", top, *UNUSED, "--csv").out, newline="")))
        check(goes <= paths({"rows": table}, top), f"the CSV is {table}")
        os.utime(top / "unpacked", (1e9, 1e9))
        os.rename(mount / "arrives", top / "arrives")
        Path(other, "top/read").read_text()
        Path(top, "cached").read_text()  # the writer's kernel has its pages
        done = purge(pg, top, *UNUSED, "--delete")
    check(paths(done, top) == goes and done["files"] == 3, f"it has deleted {done}")
    check([done["spared"][why] for why in ("open", "locked", "exempt", "linked")] == [1] * 4, f"it spared {done}")
    left = {str(path.relative_to(other / "top")) for path in Path(other, "top").rglob("*") if path.is_file()}
    check(left == {*stays, "arrives/deep/file"} and Path(mount, "top-sibling/file").exists(), f"it left {left}")
    indexed = json.loads(admin(pg, "find", "--volume", "scratch", "/top", "--type", "file", "--fresh", "--json").out)
    check(paths(indexed, Path("/top")) == left, f"the index has {indexed}")
    records = [each for each in audit_records(pg) if each["action"] == "purge deleted"]
    check([each["arguments"]["files"] for each in records] == ["3"], f"the audit log has {records}")
    wait_for(lambda: "/top/deep/linked" in admin(pg, "audit", "show", "scratch").out.partition("remove")[2], 30,
             "the removals in the volume's audit log", 1)
    admin(pg, "trash", "restore", top / "old")
    check(Path(top, "old").read_text() == "content", "the trash has lost the content")
    admin(pg, "fsck")


def interruption(pg: Playground) -> str:
    top = Path(new_volume(pg, "many", "index=on"))
    count = 3000
    fill(top, *(f"{number % 30}/{number}" for number in range(count)))
    wait_for(lambda: purge(pg, top, "--unused", "1s")["files"] == count, 60, "the files to be due", 2)
    argv = [claudefs(), "purge", top, "--unused", "1s", "--delete", "--cluster", pg.cluster_file]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, env=clean_environment(pg.work)) as first:
        check(first.stdout and first.stdout.readline(), "the purge deletes nothing")
        first.send_signal(signal.SIGKILL)
    rest = purge(pg, top, "--unused", "1s", "--delete")["files"]
    check(not [path for path in top.rglob("*") if path.is_file()], "a second run leaves files")
    admin(pg, "fsck")
    return f"{rest} of {count} files were left for the second run"


def copies(pg: Playground) -> None:
    top = Path(new_volume(pg, "original", "index=on"))
    fill(top, "file")
    admin(pg, "snapshot", "create", "original@before")
    wait_for(lambda: purge(pg, top, *UNUSED)["files"] == 1, 60, "the file to be due", 2)
    admin(pg, "clone", "original@before", "clone")
    admin(pg, "volume", "set", "clone", "index=on")
    check(purge(pg, "/", "--volume", "clone", *UNUSED)["files"] == 0, "the files of a new clone are due")
    check(purge(pg, top, *UNUSED, "--delete")["files"] == 1, "the file is not deleted")
    check(Path(top, ".snapshots/before/file").read_text() == "content", "the snapshot has lost the file")
    admin(pg, "snapshot", "restore", "original@before")
    check(purge(pg, top, *UNUSED)["files"] == 0, "a restored file is due")
    wait_for(lambda: purge(pg, "/", "--volume", "clone", *UNUSED)["files"] == 1, 60, "the clone's file to be due", 2)
    check(purge(pg, "/", "--volume", "clone", *UNUSED, "--delete")["files"] == 1, "the clone's file is not deleted")
    admin(pg, "fsck")
    site = Playground(pg.work, "site", nodes=1, size="1GiB", mount=False).up()
    site.wait_level()
    refused(site, "not in the cluster", "purge", top, *UNUSED, "--delete")
    token = json.loads(admin(site, "site", "token", "--json").out)["token"]
    admin(pg, "site", "pair", "--with", site.address(1), "--token", token, "--volume", "original")
    refused(pg, "paired", "purge", top, *UNUSED, "--delete", "--trust-atime")
    site.destroy()


def older_mount(work: str) -> None:
    programs = release("CLAUDEFS_LATEST"), release("CLAUDEFS_0_4_0")
    pg = Playground(work, "older", nodes=1, size="256MiB", mount=False).up().admit_older_clients()
    for volume in ("three", "four", "other"):
        admin(pg, "volume", "create", volume, "index=on")
    top = Path(work, "older.mnt")
    top.mkdir()
    for volume, program in zip(("three", "four"), programs, strict=True):
        must([program, "mount", f"{pg.address(1)}/{volume}", top, "-o", "noatime", "--cluster", pg.cluster_file],
             env=clean_environment(work))
        refused(pg, "a client of release", "purge", "/", "--volume", volume, *UNUSED, "--delete")
        purge(pg, "/", "--volume", "other", *UNUSED, "--delete")
        must(["umount", top])
    pg.destroy()


def residence(work: str) -> str:
    store = Store(work).start()
    try:
        pg = Playground(work, "tiered", nodes=1, size="256MiB").up()
        pg.wait_level()
        check(store.tier("set", "--cluster", pg.cluster_file).code == 0, "tier set")
        admin(pg, "volume", "set", "default", "index=on")
        fill(Path(new_volume(pg, "unindexed")), "file")
        admin(pg, "chargeback", "--fresh")
        top = Path(pg.mount, "outer/inner")
        top.mkdir(parents=True)
        for project in (top.parent, top):
            admin(pg, "quota", "set", "--directory", project, "--bytes", "1GiB")
        write(top, [f"file-{number}" for number in range(10)])

        def evicted_share() -> float:
            (where,) = json.loads(must([claudefs(), "where", top, "--json"]).out)
            return float(where["only_stored_bytes"] / (where["only_stored_bytes"] + where["flash_bytes"]))

        wait_for(lambda: evicted_share() > 0.3, 90, "files to leave flash", 2)
        admin(pg, "du", "--volume", "default", "--fresh")
        before = evicted_share()
        rows = json.loads(admin(pg, *CHARGEBACK, "--by", "project", "--fresh", "--json").out)["rows"]
        after = evicted_share()
        shares = [row["bucket_tib_months"] / row["tib_months"] for row in rows]
        # Five standard errors of 256 points.
        check(len(shares) == 2 and all(before - 0.16 < share < after + 0.16 for share in shares), f"{before}: {rows}")
        _, plain = json.loads(admin(pg, *CHARGEBACK, "--by", "volume", "--json").out)["rows"]
        check(plain["unclassified_tib_months"] == plain["tib_months"] > 0, f"without an index: {plain}")
        pg.destroy()
        return f"{shares[0]:.0%} charged to the bucket, which has {after:.0%}"
    finally:
        store.stop()


def chargeback(pg: Playground) -> None:
    admin(pg, "tenant", "create", "physics")
    top = Path(new_volume(pg, "runs", "tenant=physics", "index=on"))
    project = top / "=project"
    project.mkdir()
    admin(pg, "quota", "set", "--directory", project, "--bytes", "1GiB")
    Path(project, "data").write_bytes(os.urandom(1 << 20))
    Path(top, "data").write_bytes(os.urandom(3 << 20))
    os.chown(project / "data", 0, GROUP)
    must(["sync", top])
    groups = json.loads(admin(pg, "report", "groups", top, "--fresh", "--json").out)["rows"]
    check([(row["gid"], row["size"]) for row in groups] == [(0, 3 << 20), (GROUP, 1 << 20)], f"groups: {groups}")
    check(admin(pg, "find", top, "--group", str(GROUP)).out == f"{project}/data\n", "find --group")

    def rows(by: str, *more: str) -> list[dict[str, Any]]:
        result = json.loads(admin(pg, *CHARGEBACK, "--by", by, "--json", *more).out)
        return [row for row in result["rows"] if row["tenant"] == "physics"]

    (tenant,) = wait_for(lambda: rows("tenant", "--fresh"), 30, "a measurement", 1)
    check(tenant["tib_months"] == tenant["flash_tib_months"] > 0, f"the tenant has {tenant}")
    shares = [round(4 * row["tib_months"] / tenant["tib_months"], 6) for row in rows("group") + rows("project")]
    check(shares == [3, 1, 1], f"the groups and the project have these shares: {shares}")
    pg.umount(str(top))
    admin(pg, "volume", "delete", "--purge", "runs")
    table = list(csv.DictReader(io.StringIO(admin(pg, *CHARGEBACK, "--by", "project", "--csv").out)))
    check([(row["volume"], row["path"]) for row in table] == [("runs", "/=project")], f"the CSV is {table}")
    check("only 0 of the 744 hours" in admin(pg, "chargeback", "--month", "2020-01").err, "an empty month looks whole")
    refused(pg, "no month", "chargeback", "--month", "2026-13")


def run(context: Any) -> None:
    if not IS_ROOT:
        raise Skip("only root can exempt files and give them away")
    pg = Playground(context.work, nodes=1, size="1GiB", mount=False).up()
    pg.wait_level()
    for step in (refusals, deletion, interruption, copies, chargeback):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, pg, limit=200)
    pg.destroy()
    for alone in (older_mount, residence):
        if not context.only or alone.__name__ in context.only:
            context.steps.run(alone.__name__, alone, context.work, limit=300)
