"""Commands, API requests and file changes are in the audit log, and `audit verify` finds tampering."""
import hashlib
import json
import os
import time
from pathlib import Path

from gateway import Gateway
from lib import Playground, check, must, wait_for
from s3_gateways import S3Cluster
from snapshot_tools import admin, new_volume, refused, wait_for_audit
from snapshot_tools import audit_records as records
from test_nfs import Gateway as NfsGateway
from test_nfs import export

SCENARIO = {"area": "admin", "limit": 400, "gate": ["acts", "tampering"]}


def releases(pg: Playground, top: Path) -> None:
    """Whatever weakens a protection is recorded with names, which outlive the file."""
    odd = top / 'a "b"\n'
    odd.touch()
    admin(pg, "snapshot", "create", "lab@held")
    for words in (["hold", "--release", str(top / "b")], ["set", "--for", "1d", str(odd)],
                  ["clear", "--bypass-governance", str(odd)], ["hold", "--snapshot", "lab@held"],
                  ["hold", "--release", "--snapshot", "lab@held"]):
        admin(pg, "retention", *words)
    odd.unlink()

    def recorded() -> set[tuple[str, str, str]]:
        return {(each["action"], what["volume_name"], what.get("path") or what["snapshot"])
                for each in records(pg) if "was_until" in (what := each["arguments"])}

    wait_for(lambda: len(recorded()) == 3, 10, "the records of the releases")
    check(recorded() == {("retention release-hold", "lab", "/b"), ("retention release-hold", "lab", "held"),
                         ("retention bypass-governance", "lab", f"/{odd.name}")}, f"the log has {recorded()}")


def acts(pg: Playground) -> None:
    before = len(records(pg))
    top = Path(new_volume(pg, "lab", "retention=on", "audit=on"))
    for reading in (["volume", "list"], ["cluster", "tls"], ["cluster", "replicas"], ["cluster", "upgrade"]):
        admin(pg, *reading)
    refused(pg, "no volume", "volume", "delete", "missing")
    admin(pg, "client", "cancel-token", "top-secret", code=1)
    new = records(pg)[before:]
    found = [(each["action"], each["outcome"]) for each in new]
    check(found == [("volume create", "started"), ("volume create", "done"), ("volume delete", "started"),
                    ("volume delete", "failed"), ("client cancel-token", "started"), ("client cancel-token", "failed")],
          f"the log has {found}")
    check(new[1]["arguments"] == {"name": "lab", "policy": "retention=on audit=on"}, f"it records {new[1]}")
    check("no volume" in new[3]["error"] and "top-secret" not in str(new), f"it records {new[3:]}")

    (top / "a").write_text("x")
    os.sync()
    (top / "a").rename(top / "b")
    admin(pg, "retention", "hold", str(top / "b"))
    changes = [(each["change"], each["path"], each["uid"]) for each in records(pg, "lab")]
    check(sorted(changes) == [(kind, path, os.geteuid()) for kind, path in (
        ("attributes", "/b"), ("created", "/a"), ("renamed", "/b"), ("written", "/a"))], f"the changes are {changes}")
    check("renamed    /a -> /b" in admin(pg, "audit", "show", "lab").out, "the text lacks the rename")
    refused(pg, "audit=on", "audit", "show", "default")
    if os.geteuid() == 0:
        releases(pg, top)

    web = Gateway(pg).sign_in()
    web.api("POST", "/volumes", name="by-web")
    wait_for(lambda: "POST /volumes name=by-web: done" in admin(pg, "audit", "show").out, 10, "the gateway's record")
    shown = [each["action"] for each in web.api("GET", "/audit")["items"]]
    check(shown.count("POST /volumes") == 1 and shown.count("volume create") == 1, f"the API shows {shown}")


def endings(pg: Playground) -> None:
    """Each way to end auditing first records what is pending."""
    for name, words in {"off": ["volume", "set", "off", "audit=off"], "gone": ["volume", "delete", "--purge", "gone"],
                        "unread": ["changes", "unread", "--delete-consumer", "claudefs.audit"]}.items():
        top = Path(new_volume(pg, name, "audit=on"))
        refused(pg, "another name", "changes", name, "--consumer", "claudefs.audit")
        (top / "last").mkdir()
        pg.umount(str(top))
        admin(pg, *words)
        found = records(pg, name)
        check([each.get("path") for each in found] == ["/last"], f"after {words} the log has {found}")


def opens(pg: Playground) -> None:
    """Each protocol reports its user, also for cached files and those of snapshots."""
    work = Path(pg.work, "opens")
    work.mkdir()
    s3 = S3Cluster(str(work))
    pg, file, me = s3.pg, s3.directory / "file", os.geteuid()
    file.write_text("content")
    file.chmod(0o644)
    admin(pg, "snapshot", "create", "default@before")
    export(pg, "add", "default/data", "--to", "127.0.0.1")
    key, seen = s3.create_key("daemon"), 0  # its UID is 1

    def new_opens() -> list[tuple[str, str, int]]:
        nonlocal seen
        new = records(pg, "default")[seen:]
        seen += len(new)
        return [(each["change"], each["path"], each["uid"]) for each in new if each["change"].startswith("open")]

    check("audit=opens" in admin(pg, "volume", "set", "default", "audit=opens").out, "the policy is not shown")
    file.with_name("first change").mkdir()
    nfs = NfsGateway(pg).start()
    wait_for(lambda: file.read_text() and new_opens(), 30, "the mount to follow the policy")
    file.read_text()
    file.open("a").close()
    Path(pg.mount, ".snapshots/before/data/file").read_text()
    for user in (1001, 1002):
        must(["nfs-cat", nfs.url("/default/data/file", user)])
    must(["curl", "-sSf", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", f"{s3.plain.url}/data/file",
          "--user", "{access_key}:{secret_key}".format(**key), "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"])
    brief = file.with_name("brief")
    brief.write_text("x")
    brief.read_text()
    brief.unlink()
    found = new_opens()
    users = [("read", me), ("write", me), ("read", me), ("read", 1001), ("read", 1002), ("read", 1)]
    check(found == [*((f"open-{how}", "/data/file", uid) for how, uid in users), ("open-read", "/data/brief", me)],
          f"the opens are {found}")
    admin(pg, "audit", "verify", "default")
    check("open-" not in admin(pg, "changes", "default").out, "the feed shows opens unasked")
    check("/data/brief" in admin(pg, "changes", "default", "--kind", "open-read").out, "the feed hides opens")
    admin(pg, "volume", "set", "default", "audit=on")
    wait_for(lambda: file.read_text() and not new_opens(), 30, "the end of the reports")
    if me == 0:  # with ID mapping allowed, Linux does not say who calls
        file.parent.chmod(0o777)
        file.chmod(0o666)
        new_opens()
        must(["setpriv", "--reuid=1003", "--regid=1003", "--clear-groups", "sh", "-c",
              "echo more >>file && sync file && mv file moved && rm moved && sync ."], cwd=file.parent)
        last = records(pg, "default")[-3:]
        check([each["uid"] for each in last] == [1003] * 3, f"a user's changes are recorded as {last}")
    nfs.stop()
    s3.finish()


def tampering(pg: Playground) -> None:
    for name in ("one", "two"):
        admin(pg, "snapshot", "create", f"default@{name}")
    file = Path(pg.work, "export.jsonl")

    def verdict(lines: list[str], *options: str, code: int = 3) -> str:
        file.write_text("".join(line + "\n" for line in lines))
        return admin(pg, "audit", "verify", "--file", str(file), *options, code=code).out

    def rechained(lines: list[str]) -> list[str]:
        out: list[str] = []
        for line in lines:
            hashed = line[:line.rindex(',"hash":"')]
            if out:
                hashed = hashed.replace(json.loads(line)["prev"], json.loads(out[-1])["hash"])
            out.append(f'{hashed},"hash":"{hashlib.sha256(hashed.encode()).hexdigest()}"}}')
        return out

    lines = admin(pg, "audit", "export").out.splitlines()
    check(rechained(lines) == lines and "is intact" in verdict(lines, code=0), "a good export is not accepted")
    edited = [line.replace("default@one", "default@won") for line in lines]
    for reason, bad in (("was edited", edited), ("gap", lines[:1] + lines[2:]), ("truncated", lines[:-1]),
                        ("are missing", lines[1:]), ("no audit record", [*lines, "{"]), ("truncated", [])):
        check(reason in verdict(bad, "--offline"), f"verify does not say {reason!r}")
    check("different records" in verdict(rechained(edited)), "a forged chain is accepted")
    refused(pg, "differs", "audit", "trim", "--file", str(file))
    verdict(lines, code=0)
    admin(pg, "audit", "trim", "--file", str(file))
    verdict(lines, code=0)
    left = json.loads(admin(pg, "audit", "verify", "--json").out)
    check(left["first"] == json.loads(lines[-1])["seq"] + 1, f"after the trim the log is {left}")
    check(records(pg)[-1]["action"] == "audit trim", "the trim is not recorded")


def failures(pg: Playground) -> None:
    """The servers record each change once, by themselves, while nodes fail. The log outlives its volume."""
    top = Path(new_volume(pg, "busy", "audit=on", "names=sync"))
    for node in (1, 2, 3):
        for number in range(300):
            (top / f"{node}-{number}").mkdir()
        pg.kill(node)
        admin(pg, "volume", "set", "busy", "trash=off")
        pg.start(node)
        pg.wait_whole()
    wait_for(lambda: json.loads(admin(pg, "changes", "busy", "--list-consumers", "--json").out)[0]["pending"] <= 1, 60,
             "the servers to record the changes", 1)
    time.sleep(1)
    pg.umount(str(top))
    admin(pg, "volume", "delete", "--purge", "busy")
    paths = [each["path"] for each in records(pg, "busy")]
    check(paths == [f"/{node}-{number}" for node in (1, 2, 3) for number in range(300)], f"{len(paths)} changes")
    admin(pg, "audit", "verify", "busy")
    check([each["outcome"] for each in records(pg) if each["action"] == "volume set"].count("done") >= 3,
          "commands during a failure are not recorded")


def outage(pg: Playground) -> None:
    """Acts during an outage reach the log once, without a further command. Foreign and damaged files do not."""
    backlog = Path(pg.cluster_file + ".audit")
    for node in (1, 2, 3):
        pg.kill(node)
    admin(pg, "web", "--reset-admin", "--state", f"{pg.work}/reset")
    first, second = sorted(backlog.iterdir())[-2:]
    foreign, damaged = backlog / f"{'0' * 32}-1-1.json", backlog / f"{first.name[:32]}-0-1.json"
    foreign.write_bytes(second.read_bytes())
    damaged.write_text("{")
    link, pipe = (backlog / f"{first.name[:32]}-0-{number}.json" for number in (2, 3))
    link.symlink_to(foreign)
    os.mkfifo(pipe)
    second.write_text(json.dumps(json.loads(second.read_text()) | {"time": 86400}))
    for node in (1, 2, 3):
        pg.start(node)
    wait_for(lambda: set(backlog.iterdir()) == {foreign, damaged, link, pipe}, 60, "the servers to send the backlog")
    wait_for_audit(pg, "web", "done")
    check("(began 1970-01-02T00:00:00Z): done" in admin(pg, "audit", "show").out, "the act's own time is not shown")


def run(context) -> None:
    pg = Playground(context.work, size="1GiB").up()
    pg.wait_level()
    for step in (acts, endings, opens, tampering, failures, outage):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, pg, limit=300)
    pg.destroy()
