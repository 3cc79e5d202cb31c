"""Two paired playgrounds: every kind of change, conflicts, a read-only replica with mapped ids, and a dead node."""
import contextlib
import errno
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from gateway import Gateway
from lib import IS_ROOT, Playground, Skip, call, check, check_timing, claudefs, must, noise, wait_for
from site_tools import check_equal, conflicts, pair_status, wait_for_sync, write_files
from snapshot_tools import admin, new_volume, refused

SCENARIO = {"area": "sites", "limit": 900, "gate": ["changes", "conflicting", "open_files"]}


def changes(a, b):
    one, two = Path(a.mount), Path(b.mount)
    write_files(one / "tree", 50)
    (one / "odd\n\udcff").write_bytes(noise("large", 6 << 20))
    os.link(one / "odd\n\udcff", one / "tree/link")
    os.setxattr(one / "tree", "user.empty", b"")
    for name in ("reused", "x", "y"):
        (two / name).write_text(name)
    check_equal(a, b)
    check((two / "tree/link").samefile(two / "odd\n\udcff"), "a hard link became a copy")
    inode = (two / "tree/0/1").stat().st_ino
    admin(a, "site", "pause")
    (one / "tree").rename(one / "moved")
    (one / "moved/0/2").unlink()
    (one / "reused").unlink()
    (one / "reused").mkdir()
    (one / "reused/link").symlink_to("../x")
    for old, new in ("xz", "yx", "zy"):
        (two / old).rename(two / new)
    must(["sync", one, two])
    report = admin(a, "site", "verify", code=3).out
    check("/moved is only at this site" in report and "/x differs" in report, f"verify says {report}")
    admin(a, "site", "resume")
    check_equal(a, b)
    check((two / "moved/0/1").stat().st_ino == inode and (one / "x").read_text() == "y", "renames did not arrive")
    shutil.rmtree(one / "reused")
    (one / "reused").symlink_to("moved")
    check_equal(a, b)
    check(not conflicts(a), f"conflicts: {conflicts(a)}")


def posted_conflicts(pg):
    paths, secret = [], Path(pg.work, "secret")
    secret.write_text("A" * 32)

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self):
            body = json.loads(self.rfile.read(int(self.headers["content-length"])))
            paths.extend(each["path"] for each in body["data"])
            self.send_response_only(204)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        admin(pg, "changes", "default/.claudefs-conflicts", "--consumer", "conflicts", "--kind", "created",
              "--webhook", f"http://127.0.0.1:{server.server_port}/", "--secret-file", secret)
        server.shutdown()
    return {Path(path).stem for path in paths if path.endswith(".info")}


def conflicting(a, b):
    one, two = Path(a.mount, "both"), Path(b.mount, "both")
    (one / "gone").mkdir(parents=True)
    for name in ("edited", "deleted", "mode"):
        (one / name).write_text("base")
    wait_for_sync(a, b)
    check(not posted_conflicts(a), "the webhook has a conflict already")
    web = Gateway(a).sign_in()
    web.api("POST", "/volumes/default/sites/pause")
    (one / "deleted").write_text("edit")
    (one / "gone/new").write_text("new")
    for top, text, mode in ((one, "first", 0o600), (two, "second", 0o640)):
        for name in ("edited", "twice"):
            (top / name).write_text(text)
        (top / "mode").chmod(mode)
        (top / "merged" / text).mkdir(parents=True)
        must(["sync", top])
    (two / "deleted").unlink()
    (two / "gone").rmdir()
    must(["sync", two])
    web.api("POST", "/volumes/default/sites/resume")
    wait_for_sync(a, b)
    found = {Path(each["path"]).name: each for each in conflicts(b)}
    kinds = {"edited": "content", "twice": "same_name", "mode": "attribute", "deleted": "deletion", "gone": "rmdir"}
    check({name: each["kind"] for name, each in found.items()} == kinds, f"conflicts: {found}")
    check((one / "edited").read_text() == (one / "twice").read_text() == "second", "the last writer did not win")
    shown = admin(a, "conflict", "show", "/both/edited").out
    check(all(word in shown for word in ("| first", "| second", f"uid {os.geteuid()}")), f"show says {shown}")
    wait_for(lambda: "5 conflicts" in call([claudefs(), "status", "--cluster", b.cluster_file]).out, 30, "the alert")
    series = f'claudefs_site_conflicts{{site="{web.api("GET", "/sites")["items"][0]["site"]}",volume="default"}}'
    wait_for(lambda: web.metrics().get(series) == 5, 30, "the metric")
    check(posted_conflicts(a) == {each["id"] for each in found.values()}, "the webhook lacks conflicts")
    check(web.api("GET", "/volumes/default/conflicts")["total"] == 5, "the API lacks conflicts")
    web.api("POST", "/volumes/default/conflicts/resolve", id=found["mode"]["id"], keep="loser")
    web.api("POST", "/volumes/default/sites/promote")
    (one / "edited").rename(one / "aside")
    (one / "edited").write_text("unrelated")
    refused(a, "another file by now", "conflict", "take", "/both/edited", "loser")
    (one / "aside").rename(one / "edited")
    admin(a, "conflict", "take", found["edited"]["id"], "loser")
    admin(a, "conflict", "both", "both/twice")
    refused(a, "directory with files", "conflict", "take", "/both/gone", "loser")
    admin(a, "conflict", "take", "all", "winner")
    check_equal(a, b)
    texts = [path.read_text() for path in (two / "edited", *two.glob("twice.conflict-*"), two / "deleted")]
    check(texts == ["first", "first", "edit"] and (two / "mode").stat().st_mode == 0o100600, f"they hold {texts}")
    check(not conflicts(b) and len(os.listdir(two / "merged")) == 2, "conflicts stay")


WRITER = """
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.executescript("pragma journal_mode=wal; pragma synchronous=full; create table t(x)")
for line in sys.stdin:
    db.execute("insert into t values (1)")
    print(flush=True)
"""


def open_files(a, b):
    """A query at the second site checkpoints the database and deletes its log, while the first still writes both."""
    def count(pg):
        return must(["sqlite3", f"{pg.mount}/open.db", "select count(*) from t"]).out.strip()
    with subprocess.Popen([sys.executable, "-c", WRITER, f"{a.mount}/open.db"], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True) as writer:
        try:
            for rows in "123":
                print(file=writer.stdin, flush=True)
                writer.stdout.readline()
                wait_for_sync(a, b)
                if rows != "3":
                    check(count(b) == rows, "the second site lacks a row")
                    wait_for_sync(a, b)
        finally:
            writer.kill()
    check(count(a) == "3", "committed rows are lost")
    wait_for_sync(a, b)
    with open(f"{b.mount}/open.db", "r+b"):
        os.unlink(f"{a.mount}/open.db")
        wait_for(lambda: "/open.db has waited" in admin(a, "site", "status").out, 60, "the waiting file's name")
        check("open for writing" in pair_status(b)["incoming"]["waiting"][0]["reason"], "the reason is missing")
    admin(a, "conflict", "take", "all", "winner")
    check_equal(a, b)


def churn(a, b):
    """Temporary files are renamed over 100 names without a pause."""
    one, two = Path(a.mount, "churn"), Path(b.mount, "churn")
    one.mkdir()
    began, ages = time.time(), []
    while time.time() < began + 40:
        for name in range(100):
            (one / "temporary").write_text(f"{time.time():<{20_000 if name % 10 == 0 else 20}}")
            (one / "temporary").rename(one / str(name))
        if time.time() > began + 20:
            ages += [time.time() - float((two / name).read_text()) for name in ("0", "1")]
    check_timing(max(ages) < 20, f"replication falls behind, by {max(ages):.0f} s")
    check_equal(a, b)
    return f"at most {max(ages):.1f} s behind"


def replica(a, b):
    if not IS_ROOT:
        raise Skip("needs root")
    one = Path(new_volume(a, "archive"))
    one.chmod(0o751)
    (one / "file").write_text("old")
    os.chown(one / "file", 1001, 7)
    must(["setfacl", "-m", "u:1002:r", one / "file"])
    must(["sync", one])
    words = ["site", "pair", "--with", b.address(2), "--token", admin(b, "site", "token").out, "--volume"]
    refused(a, "new or empty", *words, "default")
    refused(a, "neither site", *words, "typo")
    refused(b, "this site made the token", *words, "archive")
    admin(a, *words, "archive", "--read-only", "--uid-map", "1000:5000:10", "--bwlimit", "10MiB")
    refused(a, "token is used", *words, "archive")
    check_equal(a, b)
    two = Path(b.mount_again("replica", volume="archive"))
    acl = must(["getfacl", "-n", two / "file"]).out
    check("owner: 5001" in acl and "user:5002:r" in acl and two.stat().st_mode == 0o40751, f"the replica has {acl}")
    for change in ((two / "new").touch, (two / "new").mkdir, (two / "file").unlink, lambda: open(two / "file", "a")):
        try:
            change()
            check(False, "the replica is writable")
        except OSError as error:
            check(error.errno == errno.EROFS, f"the replica says {error}")
    refused(b, "unpair", "volume", "delete", "archive", "--purge")
    admin(b, "site", "promote", "--volume", "archive")
    os.chown(two / "file", 5003, -1)
    wait_for(lambda: (one / "file").stat().st_uid == 1003, 60, "the new owner")
    refused(a, "several pairs", "site", "unpair")
    admin(a, "site", "unpair", "--volume", "archive")
    refused(b, "no such pair", "site", "status", "--volume", "archive")


def by_api(a: Playground, b: Playground) -> None:
    web, route = Gateway(a).sign_in(), "/volumes/lab/sites"
    top = Path(new_volume(a, "lab"))
    admin(b, "volume", "create", "theirs")
    made = web.api("POST", "/site-tokens", volume="theirs")
    words = ["site", "pair", "--with", made["address"], "--token", made["token"], "--volume"]
    refused(b, "token is for the volume", *words, "lab")
    admin(b, *words, "theirs")
    check("dials" in web.api("PATCH", "/volumes/theirs/sites", 400, address=b.address(1)), "the address is accepted")
    web.api("POST", "/volumes/theirs/sites/unpair")

    pairing = {"address": b.address(1), "token": admin(b, "site", "token").out.strip()}
    for bad in ({"bandwidth": 1}, {"uid_map": "x"}, {"address": ""}, {"token": "x"}):
        web.api("POST", route, 400, **{**pairing, **bad})
    check(not web.api("POST", route, **pairing)["is_replica"], "the wrong side is the replica")
    web.api("PATCH", route, 400)
    web.api("PATCH", route, bandwidth=2**20, address=b.address(2))
    check(web.api("GET", "/sites?q=lab")["items"][0]["bandwidth"] == 2**20, "the limit is not set")

    def differences() -> list[str]:
        web.api("POST", f"{route}/verify")
        wait_for(lambda: web.api("GET", "/site-verification")["state"] != "running", 90, "the verification")
        return [each["path"] for each in web.api("GET", "/site-verification")["report"]["differences"]]

    check(differences() == [], "equal sites differ")
    web.api("POST", f"{route}/pause")
    (top / "late").write_text("x")
    a.umount(str(top))
    check(differences() == ["/late"], "the new file is no difference")
    check(not web.api("POST", f"{route}/unpair", dry_run=True)["was_in_sync"], "the plan hides pending changes")
    check(web.api("POST", f"{route}/unpair")["other_site_told"], "the other site is not told")
    web.api("POST", f"{route}/unpair", 404)
    log = web.send("GET", "/api/v1/audit/export")[1].decode()
    check(all(f'"{action}"' in log for action in ("POST /site-tokens", f"POST {route}", f"POST {route}/unpair")), log)
    check(made["token"] not in log and pairing["token"] not in log, "the audit log has a token")


def node_death(a, b):
    """The node that was named at pairing dies, and then each other one."""
    for node in (1, 2, 3):
        for pg in (a, b):
            pg.kill(node)
        write_files(f"{a.mount}/without{node}", 10)
        check_equal(a, b)
        for pg in (a, b):
            pg.start(node)
            pg.wait_whole()
    check(pair_status(b)["conflicts"] == 0, "there are conflicts")


def site_loss(a, b):
    """A mount moves to the survivor. The lost site returns with a change that it had not sent."""
    top = Path(a.mount_again("mobile", options=f"failover={b.cluster_file},failover-after=3"))
    with open(top / "arrived", "w+b", 0) as arrived, open(top / "unsent", "w+b", 0) as unsent:
        arrived.write(b"one")
        os.fsync(arrived.fileno())
        wait_for_sync(a, b)
        admin(b, "site", "pause")
        unsent.write(b"lost site")
        os.fsync(unsent.fileno())
        a.kill_everything()
        wait_for(lambda: call(["mkdir", "-p", top / "after"]).code == 0 and Path(b.mount, "after").exists(),
                 60, "the move")
        arrived.write(b" two")
        os.fsync(arrived.fileno())
        check(call(["cat", f"/proc/{os.getpid()}/fd/{unsent.fileno()}"]).code != 0, "an unsent file goes on")
        with contextlib.suppress(OSError):
            unsent.close()
    Path(b.mount, "unsent").write_text("survivor")
    a.up()
    admin(b, "site", "resume")
    check_equal(a, b)
    check(Path(a.mount, "arrived").read_text() == "one two", "an open file did not go on")
    kept = [Path(b.mount + each["loser"]["kept_as"]).read_text() for each in conflicts(b)]
    check(kept == ["lost site"], f"the conflicts keep {kept}")


def late_changes(a, b):
    """A lost site returns with a hot journal and a replayed write. Neither may undo the survivor's later work."""
    def sql(pg, *statements):
        return must(["sqlite3", f"{pg.mount}/db", *statements]).out.split()
    insert = "insert into t select randomblob(1000) from generate_series(1, 500)"
    top = Path(a.mount_again("late", options=f"failover={b.cluster_file},failover-after=3"))
    sql(a, "create table t(x)", insert)
    log = os.open(top / "log", os.O_CREAT | os.O_WRONLY)
    os.pwrite(log, b"both", 0)
    os.fsync(log)
    wait_for_sync(a, b)
    admin(b, "site", "pause")
    call(["sqlite3", f"{a.mount}/db", "pragma cache_size=5", "begin", "update t set x = 1", ".shell kill -9 $PPID"])
    must(["sync", f"{a.mount}/db", f"{a.mount}/db-journal"])
    os.pwrite(log, b"warm", 0)  # takes the lease, so that the next write needs no server
    for node in (1, 2, 3):
        os.kill(a.node_pid(node), signal.SIGSTOP)
    os.pwrite(log, b"lost", 0)
    a.kill_everything()
    wait_for(lambda: call(["mkdir", "-p", top / "late"]).code == 0 and Path(b.mount, "late").exists(), 60, "the move")
    with contextlib.suppress(OSError):
        os.close(log)
    sql(b, insert)
    Path(b.mount, "log").write_text("survivor")
    a.up()
    wait_for(lambda: Path(a.mount, "log").read_text() == "lost", 90, "the replay")
    admin(b, "site", "resume")
    check_equal(a, b)
    for pg in (a, b):
        check(Path(pg.mount, "log").read_text() == "survivor", "a replayed write beat a later one")
    check(sql(a, "pragma integrity_check", "select count(*) from t") == ["ok", "1000"], "the database was damaged")
    kinds = {each["path"]: each["kind"] for each in conflicts(b)}
    check(kinds.items() >= {"/db": "content", "/db-journal": "journal", "/log": "content"}.items(), f"{kinds}")


def run(context):
    a, b = Playground(context.work), Playground(context.work, "pg/site-2")
    a.verb("up", "--sites", "2", "--mount", a.mount, "--size", "1GiB")
    b.mount = a.mount + "-2"
    for step in (changes, conflicting, open_files, churn, replica, by_api, node_death, site_loss, late_changes):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, a, b, limit=300)
    b.fsck()
