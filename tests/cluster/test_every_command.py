"""No command lets a tenant's machine see or change another tenant, and each administrative one is in the audit log.
One that is killed has done all or nothing.

The commands come from --help, so a new one fails this test until it is in CASES or WITHOUT_CREDENTIALS.
"""
import http.server
import json
import os
import random
import re
import shlex
import subprocess
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lib import IS_ROOT, Done, Playground, Skip, call, check, claudefs, clean_environment, free_ports, must, wait_for
from snapshot_tools import admin, audit_records, new_volume, wait_for_audit
from test_enrolment import Client

SCENARIO = {"area": "admin", "limit": 1500, "gate": False}

# Every name of the other tenant has this word, except those that the commands below are given.
SECRET = "classified"
REFUSAL = re.compile(r"client intruder may|enrolled client|this client may not")


@dataclass
class Case:
    command: str
    arguments: str = ""
    refused: bool = True  # for the tenant's machine
    record: str | None = ""  # the action that an administrator's run records; None: it is not run


def act(command: str, arguments: str = "", record: str = "") -> Case:
    return Case(command, arguments, record=record or command)


def read(command: str, arguments: str = "") -> Case:
    return Case(command, arguments)


def service(command: str, arguments: str) -> Case:
    return Case(command, arguments, record=None)


def allowed(command: str, arguments: str = "") -> Case:
    return Case(command, arguments, refused=False, record=None)


# These work on local files and processes, or need a token.
WITHOUT_CREDENTIALS = {
    "bench", "cluster init", "completion", "conduit", "enroll", "playground destroy", "playground down",
    "playground kill", "playground start", "playground status", "playground up", "smb list", "smb share",
    "smb unshare", "tier test", "umount"}

STORE = "--endpoint {store} --bucket cold"
# The other tenant is `rival`, with the volume `theirs`. The administrator runs these in order.
CASES = [
    allowed("status"), allowed("status", "--json"), allowed("cluster certificate"), allowed("client renew"),
    allowed("trace", "ls"), allowed("quota report", "."), allowed("trash list", "."),
    allowed("query", "'SELECT * FROM files' ."), allowed("retention show", "own"),
    *(allowed(command, ".") for command in ("where", "pin", "unpin", "warm", "find", "du")),
    service("mount", "{node}/theirs {work}/empty --metrics off"),
    service("server", "--data {work}/server --node 1 --listen {listen} --metrics off"),
    service("web", "--state {work}/web --listen {listen} --metrics off"),
    service("nfs", "--listen {listen} --ports off --metrics off"),
    service("s3 serve", "--http --address {listen} --metrics off"),
    service("tier open", STORE + " --volume theirs --directory {work}/backup {work}/empty"),
    # The scenario `setup` checks its records.
    service("setup", STORE + " --restore --cluster {file} --address {listen} --directory {work}/etc --data {work}/new"),
    read("address", "--show"), read("top", "--once"), read("why"), read("locks"), read("fsck"),
    read("query", "'SELECT * FROM files' --volume theirs"),
    *(read(command, "--volume theirs") for command in (
        "find", "du", "report", "trash list", "quota show", "conflict list", "site status", "site verify")),
    *map(read, ("volume list", "tenant list", "qos list", "quota report", "export list", "client list", "client tokens",
                "node tokens", "keys status", "retention status", "s3 bucket list", "s3 key list", "snapshot list",
                "tier status", "tier advise", "tier copies", "audit show", "cluster tls", "cluster replicas",
                "cluster min-client", "cluster strip-transport")),
    Case("cluster upgrade", refused=False),
    *(read(verb, "theirs") for verb in ("snapshot list", "changes", "audit show", "audit verify", "audit export")),
    read("changes", "theirs --list-consumers"), read("snapshot diff", "theirs@old"),
    read("retention show", "--snapshot theirs@old"), read("conflict show", "all --volume theirs"),
    read("sync", "claudefs://theirs/ {work}/copy"),
    service("sync", "--delete {work}/empty/ claudefs://theirs/"),
    act("audit export"), act("audit trim", "--file {work}/audit.jsonl"),
    act("changes", "theirs --consumer reader --since now", "changes set-consumer"),
    read("changes", "theirs --consumer reader"), act("changes", "theirs --delete-consumer reader"),
    act("changes", "default --consumer new", "changes enable"),
    read("chargeback"), read("purge", "/ --volume theirs --unused 60d"),
    act("purge", "/ --volume theirs --unused 60d --delete --trust-atime"),
    act("trash restore", "-r / --volume theirs"), act("trash empty", "--volume theirs"),
    act("quota set", "--volume theirs --inodes 999"), act("quota clear", "--volume theirs"),
    act("quota import", "{work}/quotas.csv --volume theirs"),
    act("qos set", "--volume theirs --max-ops 9999"), act("qos clear", "--tenant rival"),
    act("snapshot create", "theirs@new"), act("snapshot hold", "theirs@old"), act("snapshot restore", "theirs@old"),
    act("snapshot delete", "theirs@spare"), act("clone", "theirs@old copy"),
    act("retention set", "--snapshot theirs@old --for 2d"), act("retention hold", "--snapshot theirs@old"),
    act("retention clear", "--snapshot theirs@old --bypass-governance"),
    act("export add", "theirs --to 127.0.0.2"), act("export remove", "theirs"),
    act("s3 bucket add", "second theirs"), act("s3 bucket remove", "bucket"),
    act("s3 key create", "--user root"), act("s3 key remove", "{key}"),
    act("site token", "--volume theirs"), act("site pair", "--volume theirs --with {node} --token {site_token}"),
    act("site set", "--volume theirs --bwlimit 1MiB"),
    *(act(f"site {verb}", "--volume theirs") for verb in ("pause", "resume", "promote", "unpair")),
    act("conflict take", "all loser --volume theirs"), act("conflict both", "all --volume theirs"),
    act("volume create", "more tenant=rival"), act("volume set", "theirs compression=off"),
    act("volume set", "theirs audit=off"), act("volume delete", "--purge spare"),
    read("events"), read("alert list"), read("alert silences"), act("alert silence", "--all --for 1h"),
    act("alert unsilence", "0"), act("alert test"),
    act("tenant create", "third"), act("tenant set", "rival --inodes 999"), act("tenant delete", "idle"),
    act("client token", "--name more --volume theirs"), act("client cancel-token", "{client_token}"),
    act("client set-rights", "intruder --volume theirs"), act("client evict", "1"), act("client revoke", "1"),
    act("node token"), act("node cancel-token", "{node_token}"), act("node maintenance", "1 --hours 1"),
    act("node drain", "1 --no-wait"), act("node remove", "1 --no-wait"), act("node use", "1"), act("node replace", "9"),
    act("tier set", STORE), act("tier renew"), act("tier off"), act("tier prices", "--currency EUR --puts 1"),
    act("tier copies", "--keep 1d"), act("repair", STORE + " --from-s3"), act("fsck", "--repair"), act("scrub"),
    act("cluster min-client", "0.5.0"), act("cluster strip-transport", "tls"),
    act("cluster tls", "offered"), act("cluster replicas", "5"), act("cluster upgrade", "--finish"),
    act("unlock"), act("keys encrypt", "--no-wait"), act("keys rewrap"), act("keys rotate", "--no-wait"),
    act("keys reencrypt", "--no-wait"), act("cluster add-node", "--address {listen}"),
    act("cluster remove-node", "--node 2"), act("keys secret finish"), act("keys secret begin")]

STATE = ("volume list", "tenant list", "quota report", "export list", "client tokens", "node tokens", "keys status",
         "retention status", "retention show --snapshot theirs@old", "s3 bucket list", "s3 key list", "cluster tls",
         "snapshot list theirs", "trash list --volume theirs", "changes theirs", "site status",
         "changes theirs --list-consumers", "cluster replicas", "audit show", "audit show theirs",
         "cluster min-client", "cluster strip-transport")


class RefusingStore(http.server.BaseHTTPRequestHandler):
    """Stands for an object store and a webhook."""

    def refuse(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_error(410 if self.command == "POST" else 403)

    do_GET = do_PUT = do_POST = do_DELETE = refuse

    def log_message(self, *_: Any) -> None:
        pass


def all_commands(*words: str) -> Iterator[tuple[str, str]]:
    """With the help of each."""
    text = must([claudefs(), *words, "--help"]).out
    children = re.findall(r"^  (\w[\w-]*)", text.partition("Subcommands:")[2], re.M)
    if not children:
        yield " ".join(words), text
    for child in children:
        yield from all_commands(*words, child)


def classification() -> str:
    commands = dict(all_commands())
    differing = commands.keys() ^ ({case.command for case in CASES} | WITHOUT_CREDENTIALS)
    check(not differing, f"--help and this test's tables differ in {sorted(differing)}")
    for command in WITHOUT_CREDENTIALS:
        check("  --cluster " not in commands[command], f"{command} takes a cluster file, so it needs a case")
    return f"{len(commands)} commands, {len(CASES)} cases"


class Tenants:
    def __init__(self, work: str, store: str) -> None:
        self.pg = pg = Playground(work, nodes=1, size="1GiB", trash_hours=1).up()
        pg.wait_level()
        for name in ("rival", "idle", "home", SECRET):
            self.admin(f"tenant create {name} --bytes 1GiB")
        top = Path(new_volume(pg, "theirs", "tenant=rival", "retention=on", "audit=on", "index=on"))
        for name in ("kept", "deleted"):
            (top / f"{SECRET}-{name}").write_text(SECRET)
        for name in ("old", "spare", SECRET):
            self.admin(f"snapshot create theirs@{name}")
        (top / f"{SECRET}-deleted").unlink()
        pg.umount(str(top))
        for line in (f"volume create {SECRET} tenant=rival", "volume create spare tenant=rival",
                     "volume create ours tenant=home index=on", "retention set --snapshot theirs@old --for 1d",
                     "quota set --volume theirs --bytes 777MiB", "qos set --tenant rival --max-read 777MiB",
                     "export add theirs --to 127.0.0.1", "s3 bucket add bucket theirs",
                     f"s3 bucket add {SECRET} theirs", "changes theirs --consumer reader"):
            self.admin(line)
        Path(work, "empty").mkdir()
        Path(work, "quotas.csv").write_text("kind,id,limit_inodes\nuser,4711,9\nuser,4712,9\n")
        Path(work, "audit.jsonl").write_text(self.admin("audit export theirs"))
        Path(work, "hook").write_text("A" * 44)
        admin(pg, "changes", "theirs", "--consumer", SECRET, "--webhook", store, "--secret-file", f"{work}/hook",
              code=1)
        wait_for(lambda: SECRET in self.admin("status"), 60, "an alert that names the other tenant's consumer", 1)
        Client(pg, SECRET, "--volume", "theirs")
        self.intruder = Client(pg, "intruder", "--volume", "ours", "--root")
        self.mount = self.intruder.mount("ours")
        Path(self.mount, "own").write_text("own")
        must(["sync", self.mount])
        self.values = {"work": work, "store": store, "node": pg.address(1), "listen": f"127.0.0.1:{free_ports(1)[0]}",
                       "key": json.loads(self.admin("s3 key create --user root --json"))["access_key"],
                       "file": self.intruder.file}
        for kind, options in (("site", ""), ("node", ""), ("client", f"--name {SECRET}2")):
            self.values[f"{kind}_token"] = json.loads(self.admin(f"{kind} token {options} --json"))["token"]

    def admin(self, line: str) -> str:
        return admin(self.pg, *line.split()).out

    def launch(self, case: Case, file: str) -> tuple[list[str], dict[str, str]]:
        """The command line and its environment."""
        variables = {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test", "no_proxy": "*",
                     "CLAUDEFS_PASSPHRASE": "a long passphrase"} | ({"CLAUDEFS_CLUSTER": file} if file else {})
        words = [word.format(**self.values) for word in shlex.split(f"{case.command} {case.arguments}")]
        return [claudefs(), *words], clean_environment(self.pg.work) | variables

    def run(self, case: Case, file: str, directory: str) -> Done:
        words, variables = self.launch(case, file)
        return call(words, 40, cwd=directory, env=variables)

    def has_settled(self) -> bool:
        """The index and the usage of snapshots follow the set-up in the background."""
        return bool(re.search(r"^claudefs\.index +0 ", self.admin("changes theirs --list-consumers"), re.M)
                    and re.search(r"^rival .* - +[1-9]\d* B ", self.admin("tenant list"), re.M))

    def state(self) -> dict[str, object]:
        with self.pg.fresh_mount(volume="theirs") as top:
            files = {path.name: path.read_text() for path in Path(top).iterdir()}
        return {"files": files, "clients": json.loads(self.admin("client list --json"))["enrolled"],
                "qos rules": re.findall(r"^(\S+) +(\S+) .*  (.+)$", self.admin("qos list"), re.M),  # without the rates
                **{line: self.admin(line) for line in STATE}}


def wrong_tenant(tenants: Tenants) -> None:
    """As root in the tenant's own mount: with the machine's cluster file, and through the mount alone."""
    wait_for(tenants.has_settled, 180, "the end of the background work", 1)
    before, wrong = tenants.state(), []
    for case in CASES:
        # Without a file, `server` creates a cluster of its own.
        for file in (tenants.intruder.file, "")[:1 if case.command == "server" else 2]:
            done = tenants.run(case, file, tenants.mount)
            said = done.out + done.err
            if not file and case.command in ("quota show", "quota report"):  # a mount answers for its own volume
                is_expected = done.code == 0 and "theirs" not in said and "rival" not in said
            elif case.refused:
                is_expected = done.code == 1 and (not file or REFUSAL.search(said) is not None)
            else:
                is_expected = done.code in ((0,) if file else (0, 1))
            if not is_expected or re.search(rf"{SECRET}|\b777[.0]* MiB", said):
                wrong.append(f"{case.command} {case.arguments} with {file or 'no file'}: exit {done.code}: {said}")
    after = tenants.state()
    wrong += [f"{name} was\n{before[name]}\nand is\n{after[name]}" for name in before if before[name] != after[name]]
    check(not wrong, "\n".join(wrong))
    check(not list(Path(tenants.pg.work).glob("copy/*")), "sync has copied the other tenant's files")


def audited(tenants: Tenants) -> None:
    """An act is recorded with its outcome, and a read is not."""
    pg, wrong = tenants.pg, []
    wait_for_audit(pg, "enroll", "done", "done")
    seen = len(audit_records(pg))
    for case in CASES:
        if case.record is None:
            continue
        done = tenants.run(case, pg.cluster_file, pg.work)
        new = [(each["action"], each["outcome"]) for each in audit_records(pg)[seen:]]
        seen += len(new)
        is_logged_right = (case.record, "failed" if done.code else "done") in new if case.record else not new
        if done.code not in (0, 1, 3) or not is_logged_right:
            wrong.append(f"{case.command} {case.arguments}: exit {done.code}, and the log has {new}")
    check(not wrong, "\n".join(wrong))


# What shows the effect of a noun's commands, where running one twice is the same as running it once.
EFFECTS = {"volume": "volume list", "clone": "volume list", "tenant": "tenant list", "qos": "qos list",
           "quota": "quota report", "export": "export list", "s3 bucket": "s3 bucket list",
           "retention": "retention show --snapshot theirs@old", "cluster tls": "cluster tls"}
VARYING = {"bytes", "inodes", "snapshot_bytes", "volumes", "granted", "attainment", "until", "shards_to_go"}


def effect(tenants: Tenants, case: Case) -> Any:
    line = next((line for noun, line in EFFECTS.items() if case.command.startswith(noun)), None)
    found = json.loads(tenants.admin(f"{line} --json")) if line else []
    return [{key: value for key, value in each.items() if key not in VARYING} for each in found
            if each.get("state") != "deleting"] if isinstance(found, list) else found


def killed(tenants: Tenants) -> str:
    """Each act is killed at some time of a short command's duration, and then run again."""
    pg, wrong, chance, interrupted = tenants.pg, [], random.Random(1), 0
    for case in (each for each in CASES if each.record == each.command and each.command != "keys secret begin"):
        began, seen = time.monotonic(), len(audit_records(pg))
        duration, before = time.monotonic() - began, effect(tenants, case)
        words, variables = tenants.launch(case, pg.cluster_file)
        with subprocess.Popen(words, env=variables, cwd=pg.work, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                              stderr=subprocess.DEVNULL) as process:
            time.sleep(duration * chance.uniform(0.8, 2))
            process.kill()
        interrupted += process.returncode < 0
        halfway, records = effect(tenants, case), audit_records(pg)[seen:]
        again = tenants.run(case, pg.cluster_file, pg.work)
        if halfway not in (before, effect(tenants, case)) or again.code not in (0, 1, 3):
            wrong.append(f"{case.command} {case.arguments} has left {halfway}, and then says {again.err}")
        if halfway != before and case.record not in [each["action"] for each in records]:
            wrong.append(f"{case.command} {case.arguments} has had an effect without a record")
    check(not wrong, "\n".join(wrong))
    check(interrupted >= 10, f"only {interrupted} commands were still running")
    pg.fsck()
    return f"{interrupted} killed while running"


def run(context: Any) -> None:
    if not context.only or "classification" in context.only:
        context.steps.run("classification", classification, limit=200)
    if not IS_ROOT or os.path.exists("/etc/claudefs/cluster.toml"):
        raise Skip("needs root, and no /etc/claudefs/cluster.toml, on whose cluster the commands would act")
    with http.server.HTTPServer(("127.0.0.1", 0), RefusingStore) as store:
        threading.Thread(target=store.serve_forever, daemon=True).start()
        for group in ((wrong_tenant, audited), (killed,)):  # the acts use up a cluster
            if steps := [step for step in group if not context.only or step.__name__ in context.only]:
                work = Path(context.work, group[0].__name__)
                work.mkdir()
                tenants = Tenants(str(work), f"http://127.0.0.1:{store.server_port}")
                for step in steps:
                    context.steps.run(step.__name__, step, tenants, limit=400)
                tenants.pg.destroy()
        store.shutdown()
