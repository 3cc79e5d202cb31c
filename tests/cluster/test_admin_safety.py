"""Administrative commands act on just what was named, whole or not at all, and a tenant escapes no audit or limit."""
import json
import os
import pty
import subprocess
from pathlib import Path
from typing import Any

from gateway import Gateway
from lib import Done, Playground, call, check, claudefs, clean_environment, free_ports, must, noise, release, wait_for
from snapshot_tools import admin, audit_records, new_volume, refused

SCENARIO = {"area": "admin", "limit": 500, "gate": True}

MIB = 1 << 20


def listed(pg: Playground, noun: str) -> dict[str, Any]:
    return {each["name"]: each for each in json.loads(admin(pg, noun, "list", "--json").out)}


def run_in(pg: Playground, directory: Any, *words: str) -> Done:
    return call([claudefs(), *words, "--cluster", pg.cluster_file], cwd=directory, env=clean_environment(pg.work))


def answer(pg: Playground, reply: str, *words: str) -> str:
    """Runs the command on a terminal, and returns what it has printed there."""
    ours, theirs = pty.openpty()
    os.write(ours, f"{reply}\n".encode())
    subprocess.run([claudefs(), *words, "--cluster", pg.cluster_file], stdin=theirs, stdout=theirs, stderr=theirs,
                   env=clean_environment(pg.work), timeout=60, check=False)
    said = os.read(ours, 65536).decode()
    os.close(theirs)
    os.close(ours)
    return said


def whole_policies(pg: Playground) -> None:
    admin(pg, "volume", "create", "whole")
    before = listed(pg, "volume")["whole"]
    refused(pg, "needs 10 nodes", "volume", "set", "whole", "trash=off", "encryption=off", "audit=on", "ec=8+2")
    check(listed(pg, "volume")["whole"] == before, f"a failed command has set {listed(pg, 'volume')['whole']}")
    now = json.loads(admin(pg, "volume", "set", "whole", "trash=2w", "tier=tiered", "tier-after=30 days", "--json").out)
    check((now["trash"], now["tier-after"]) == ("14d", "30"), f"the policies are {now}")


def names(pg: Playground) -> None:
    admin(pg, "volume", "create", "data")
    admin(pg, "export", "add", "data", "--to", "127.0.0.1", "--to", "127.0.0.2")
    admin(pg, "volume", "delete", "data")
    admin(pg, "volume", "create", "data")
    check(json.loads(admin(pg, "export", "list", "--json").out) == [], "a new volume inherits an export")
    refused(pg, "reserved", "volume", "create", "claudefs.s3")
    refused(pg, "reserved", "clone", "data", "claudefs.s3")
    refused(pg, "index would miss", "changes", "data", "--consumer", "claudefs.index")

    # Pairing with its own site fails for as long as this site has the token.
    tokens = {name: admin(pg, "site", "token", "--volume", name).out for name in ("data", "default")}
    admin(pg, "volume", "delete", "data")
    admin(pg, "volume", "create", "data")
    for name, token in tokens.items():
        said = admin(pg, "site", "pair", "--with", pg.address(1), "--token", token, "--volume", name, code=1).err
        check(("this site made the token" in said) == (name == "default"), f"the token for {name}: {said}")


def reused_names(pg: Playground) -> None:
    def buckets_of_keys() -> dict[str, list[str]]:
        return {each["user"]: each["buckets"] for each in json.loads(admin(pg, "s3", "key", "list", "--json").out)}

    admin(pg, "volume", "create", "other")
    admin(pg, "s3", "key", "create", "--user", "1:1", "--bucket", "pics")
    for _ in range(2):
        admin(pg, "s3", "bucket", "add", "pics", "default/pics")
        admin(pg, "s3", "bucket", "remove", "pics")
    check(buckets_of_keys() == {"1:1": ["pics"]}, f"a key has lost its own directory: {buckets_of_keys()}")
    admin(pg, "s3", "key", "create", "--user", "2:2", "--bucket", "pics")
    admin(pg, "s3", "bucket", "add", "pics", "other/pics")
    check(buckets_of_keys() == {"1:1": ["removed:pics"], "2:2": ["pics"]}, f"the keys have {buckets_of_keys()}")

    admin(pg, "qos", "set", "--client", "twin", "--max-ops", "5k")
    for turn in range(2):
        token = admin(pg, "client", "token", "--name", "twin").out.strip()
        must([claudefs(), "enroll", pg.address(1), "--token", token, "--out", f"{pg.work}/twin{turn}.conf"],
             env=clean_environment(pg.work))
    twins = json.loads(admin(pg, "client", "list", "--json").out)["enrolled"]
    for client, stays in zip(twins, (True, False), strict=True):
        admin(pg, "client", "revoke", str(client["client"]))
        check(("twin" in listed(pg, "qos")) == stays, f"after revoking {client}, the rules are {listed(pg, 'qos')}")


def trash(pg: Playground) -> None:
    scratch = new_volume(pg, "scratch")
    for top, name in ((pg.mount, "kept"), (scratch, "purged")):
        Path(top, name).write_text(name)
        must(["sync", Path(top, name)])
        Path(top, name).unlink()
        must(["sync", top])

    def in_trash() -> str:
        return "".join(admin(pg, "trash", "list", "--volume", name).out for name in ("default", "scratch"))

    check("--volume scratch" in run_in(pg, scratch, "trash", "empty").err, "the volume is not demanded")
    check("purged" in run_in(pg, scratch, "trash", "list").out, "the list is that of another volume")
    check("empty" in admin(pg, "trash", "empty", "--volume", "", code=2).err, "an empty name is taken")
    check("'default'" in answer(pg, "no", "trash", "empty"), "the question does not name the volume")
    admin(pg, "trash", "empty", scratch, "--older-than", "7d")
    check("kept" in in_trash() and "purged" in in_trash(), f"the trash has only {in_trash()}")
    check(run_in(pg, scratch, "trash", "empty", ".").code == 0, "a mount point is refused")
    check("kept" in in_trash() and "purged" not in in_trash(), f"the trash has {in_trash()}")
    pg.umount(scratch)


def arguments(pg: Playground) -> None:
    admin(pg, "quota", "set", "--user", "", "--bytes", "1M", code=2)
    admin(pg, "quota", "set", "--directory", pg.mount, "--user", "1001", "--bytes", "1M", code=2)
    for line in ("tier copies --keep 1d --bucket b", "changes v --delete-consumer c --resync"):
        admin(pg, *line.split(), code=2)
    refused(pg, "--bucket", "tier", "copies", "--prefix", "p")
    # Scripts for earlier releases may override a policy, or pass an unused option to a command that only reads.
    admin(pg, "volume", "create", "overridden", "changes=on", "trash=off", "trash=3d")
    check(listed(pg, "volume")["overridden"]["trash"] == "3d", "the last value of a policy does not apply")
    admin(pg, "site", "status", "--timeout", "1")
    admin(pg, "changes", "overridden", "--list-consumers", "--since", "now")
    refused(pg, "name the snapshot", "clone", "default@", "unmeant")
    (row,) = json.loads(admin(pg, "quota", "set", "--user", "1001", "--inodes", "1M", "--json").out)
    check(row["limit_inodes"] == 1_000_000, f"quota set prints {row}")
    check("--volume" in run_in(pg, "/", "find").err, "find prints paths that look local")
    check("volume list" in call([claudefs(), "volume", "ls"]).err, "no verb is suggested")
    check("policy" in must([claudefs(), "help", "volume", "set"]).out, "help is no command")
    odd = Path(pg.mount, "latin-\udce9")
    odd.write_text("x")
    check("latin-" in str(json.loads(must([claudefs(), "where", odd, "--json"]).out)), "where omits the path")


def confirmations(pg: Playground) -> None:
    top = Path(new_volume(pg, "worm", "retention=on"))
    (top / "f").touch()
    admin(pg, "retention", "set", top / "f", "--for", "10m", "--mode", "compliance", "--yes")
    refused(pg, "--yes", "retention", "set", "-r", top, "--for", "70y")
    admin(pg, "retention", "set", top / "f", "--for", "20m", "--yes")
    check("70y" in answer(pg, "no", "volume", "set", "worm", "retention=compliance:70y"), "nothing is asked")
    check(listed(pg, "volume")["worm"]["retention"] == "on", "the answer no is ignored")
    admin(pg, "volume", "create", "doomed", "audit=on")
    check("auditing off" in answer(pg, "no", "changes", "doomed", "--delete-consumer", "claudefs.audit"), "no question")
    check(listed(pg, "volume")["doomed"]["audit"] == "on", "the answer no is ignored")
    check("Type yes" in answer(pg, "no", "tier", "set", "--after-loss", "--bucket", "b", "--endpoint",
                               f"http://{pg.address(1)}"), "--after-loss does not ask")
    admin(pg, "snapshot", "create", "doomed@only")
    check("Type yes" not in answer(pg, "no", "snapshot", "delete", "doomed@only", "--dry-run"), "a dry run asks")
    check("Type yes" not in answer(pg, "no", "cluster", "upgrade"), "a command that only reads asks")
    check("doomed@only: " in answer(pg, "no", "snapshot", "delete", "doomed@only"), "the snapshot is not named")
    check("@only" in admin(pg, "snapshot", "list", "doomed").out, "the answer no is ignored")
    check("deleted" in answer(pg, "no", "snapshot", "delete", "doomed@only", "--yes"), "--yes is ignored")
    for reply, state in (("no", "active"), ("yes", "deleting")):
        answer(pg, reply, "volume", "delete", "--purge", "doomed")
        check(listed(pg, "volume").get("doomed", {"state": "deleting"})["state"] == state, f"{reply} is ignored")
    pg.umount(str(top))


def clones(pg: Playground) -> None:
    top = Path(new_volume(pg, "watched", "audit=opens"))
    (top / "a").mkdir()
    for name in ("a/f", "ab"):
        (top / name).write_text("x")
    pg.umount(str(top))
    admin(pg, "qos", "set", "--volume", "watched", "--max-ops", "5k")
    admin(pg, "clone", "watched", "copy")
    check(listed(pg, "volume")["copy"].get("audit") == "opens", "a clone is not audited")
    check(listed(pg, "qos")["copy"]["max_ops"] == 5000, "a clone has no QoS limit")
    with pg.fresh_mount(volume="copy") as copy:
        for name in ("a/f", "ab"):
            Path(copy, name).read_text()
    seen = [(each["change"], each.get("path")) for each in audit_records(pg, "copy")]
    check(seen == [("open-read", "/a/f"), ("open-read", "/ab")], f"the clone's log has {seen}")
    check("gap" not in str(audit_records(pg, "watched")), "a new volume's log begins with a gap")
    me = str(os.geteuid())
    for count, *words in ((1, "--path", "/a"), (2, "--user", me, "--since", "1h"), (0, "--user", "4321"),
                          (1, "--user", me, "--last", "1"), (0, "--since", "2200-01-01")):
        lines = admin(pg, "audit", "show", "copy", *words).out.splitlines()
        check(len(lines) == count, f"audit show {words} prints {lines}")
    export = Path(pg.work, "export.jsonl")
    export.write_text(admin(pg, "audit", "export", "copy").out, newline="\r\n")
    admin(pg, "audit", "verify", "--file", export)


def reused_audit_log(pg: Playground) -> None:
    def change(name: str) -> None:
        with pg.fresh_mount(volume="again") as top:
            Path(top, name).mkdir()

    admin(pg, "volume", "create", "again", "audit=on")
    change("old")
    admin(pg, "volume", "delete", "--purge", "again")
    wait_for(lambda: admin(pg, "volume", "create", "again", "audit=on"), 60, "the name is free")
    check("of a deleted volume" in admin(pg, "audit", "show", "again").err, "the old records pass for the new volume's")
    change("new")
    seen = [each["path"] if each["change"] != "new-volume" else "|" for each in audit_records(pg, "again")]
    check(seen.count("|") == 1 and seen.index("/old") < seen.index("|") < seen.index("/new"), f"the log has {seen}")
    shown = admin(pg, "audit", "show", "again", "--path", "/old")
    check("another volume" in shown.out and not shown.err, f"a search prints {shown.out}{shown.err}")
    if older := os.environ.get("CLAUDEFS_0_4_0"):
        must([older, "audit", "show", "again", "--cluster", pg.cluster_file])


def doubtful_values(pg: Playground) -> None:
    check("create" not in admin(pg, "volume", "delete", "missing", code=1).err, "delete advises to create")
    made = admin(pg, "volume", "create", "monthly", "snapshots=1w:4,1m:12", "--json")
    check("1m means minutes" in made.err and "1m:12" in json.loads(made.out)["snapshots"], f"{made.out}{made.err}")
    admin(pg, "volume", "set", "monthly", "snapshots=off")
    check("not bits" in admin(pg, "qos", "set", "--volume", "monthly", "--max-read", "1Gb/s").err, "no warning")
    check(listed(pg, "qos")["monthly"]["max_read"] == 1 << 30, "1Gb/s has changed its meaning")
    said = admin(pg, "quota", "set", "--volume", "monthly", "--bytes", "0.4").err
    check(said.count("\n") == 1 and "removes a limit" in said, f"a fraction of a byte gets {said!r}")
    said = admin(pg, "alert", "silence", "--kind", "node_dwon", "--for", "1m").err
    check(said.count("\n") == 1 and "did you mean node_down?" in said, f"a mistyped kind gets {said!r}")
    empty = Path(pg.work, "empty")
    empty.mkdir()
    said = must([claudefs(), "sync", "--bwlimit", "100Mb", f"{empty}/", f"{empty}.copy"]).err
    check(said.count("not bits") == 1, f"sync says {said!r}")


def unset_variables(pg: Playground) -> None:
    """What is left of `--name $A` or `--network $A,$B` must not take the next option for its value."""
    for words in (["--name"], ["--name="], ["--name", "n", "--network", ","], ["--name", "n", "--network=,,"]):
        said = admin(pg, "client", "token", *words, "--read-only", code=2).err
        check("the value is empty" in said, f"{words} gets {said!r}")
    check("name" not in admin(pg, "client", "tokens", "--json").out, "a token was made")


def older_gateway(pg: Playground) -> None:
    """It has no session, but `client list` must show what keeps `cluster min-client` from working."""
    older = release("CLAUDEFS_LATEST")
    other = Playground(pg.work, "gateway", nodes=1, size="1GiB", mount=False).up().admit_older_clients()
    with subprocess.Popen([older, "web", "--cluster", other.cluster_file, "--state", f"{pg.work}/web",
                           "--listen", f"127.0.0.1:{free_ports(1)[0]}", "--metrics", "off",
                           "--log-file", f"{pg.work}/web.log"]) as web:
        try:
            wait_for(lambda: "0.3.0" in admin(other, "client", "list").out, 30, "the gateway is listed")
            refused(other, "client list", "cluster", "min-client", "0.4.0")
        finally:
            web.terminate()
    wait_for(lambda: json.loads(admin(other, "client", "list", "--json").out)["outdated"] == [], 30, "an empty list")
    other.destroy()


def snapshot_space(pg: Playground) -> None:
    admin(pg, "tenant", "create", "t", "--bytes", "3MiB")
    top = Path(new_volume(pg, "churn", "tenant=t", "trash=off"))
    for turn in range(3):
        (top / "f").write_bytes(noise(turn, MIB))
        must(["sync", top / "f"])
        admin(pg, "snapshot", "create", f"churn@{turn}")
    pg.umount(str(top))
    wait_for(lambda: listed(pg, "tenant")["t"]["snapshot_bytes"] == 2 * MIB, 60, "the snapshots' space", 1)
    check("in snapshots" not in str(pg.status()["alerts"]), "snapshots within the quota raise an alert")
    admin(pg, "tenant", "set", "t", "--bytes", "1500KiB")
    wait_for(lambda: "keeps 2.00 MiB in snapshots" in str(pg.status()["alerts"]), 30, "the alert of no limit", 1)
    web = Gateway(pg).sign_in()
    web.api("PATCH", "/tenants/t", limit_snapshot_bytes=2 * MIB)
    refused(pg, "--snapshot-bytes", "snapshot", "create", "churn@more")
    admin(pg, "volume", "set", "churn", "snapshots=1h:2")
    wait_for(lambda: "space limit" in str(pg.status()["alerts"]), 30, "the alert", 1)
    wait_for(lambda: web.metrics().get('claudefs_tenant_snapshot_bytes{tenant="t"}') == 2 * MIB, 60, "the metric", 1)
    admin(pg, "tenant", "set", "t", "--snapshot-bytes", "0")
    admin(pg, "snapshot", "create", "churn@more")


def older_servers(work: str) -> None:
    """They know only commands for single policies."""
    older, newer = release("CLAUDEFS_LATEST"), claudefs()
    os.environ["CLAUDEFS_BIN"] = older
    pg = Playground(work, "older", nodes=1, size="1GiB", mount=False).up()
    pg.wait_level()
    os.environ["CLAUDEFS_BIN"] = newer
    admin(pg, "volume", "create", "v", "tier=off", "trash=2d")
    refused(pg, "needs 10 nodes", "volume", "create", "w", "ec=8+2")
    refused(pg, "needs 10 nodes", "volume", "set", "v", "trash=off", "ec=8+2")
    admin(pg, "volume", "set", "v", "compression=off")
    found = {name: (each["tier"], each["trash"], each["compression"]) for name, each in listed(pg, "volume").items()
             if name != "default" and each["state"] == "active"}
    check(found == {"v": ("off", "2d", "off")}, f"the volumes are {found}")
    pg.destroy()


def run(context: Any) -> None:
    pg = Playground(context.work, nodes=1, size="1GiB", trash_hours=1).up().admit_older_clients()
    pg.wait_level()
    for step in (whole_policies, names, reused_names, trash, arguments, confirmations, clones, reused_audit_log,
                 doubtful_values, unset_variables, older_gateway, snapshot_space):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, pg, limit=200)
    pg.fsck()
    pg.destroy()
    if not context.only or "older_servers" in context.only:
        context.steps.run("older_servers", older_servers, context.work, limit=200)
