"""Programs that were written for a release keep working: its commands, JSON, routes, enums and metrics all remain."""
import json
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest.mock import patch

from gateway import Gateway
from lib import Playground, call, check, claudefs, clean_environment, free_ports, must, read_page, release, wait_for
from s3_gateways import S3Gateway
from test_operations import table

SCENARIO = {"area": "admin", "limit": 600, "gate": ["commands", "results"]}
Json = dict[str, Any]


def syntax(program: str, words: list[str]) -> tuple[Json, list[str]]:
    """Each option and operand with what --help says of its value, and the subcommands."""
    text, _, children = must([program, *words, "--help"]).out.partition("Subcommands:")
    found: Json = {"operands": re.search(r"Usage: .*\[OPTIONS\](.*)", text)[1].split()}
    for name, value, rest in re.findall(r"^  (-[\w,-]+|[a-z][\w-]*)((?: \S+)*)(.*)", text, re.M):
        value = re.sub(r" in \[.*?\]", "", value)
        default = re.search(r"=(\S+)", value) or re.search(r"default: (\d+),", rest)
        choices = re.search(r"{([a-z,-]+)}", value)
        found[name] = {"value": bool(re.match(r" (?!Excludes|Needs|\(Env)", value)), "many": "..." in value,
                       "required": "REQUIRED" in value, "variable": re.findall(r"Env:(\w+)", value)}
        found[name] |= {"default": default[1]} if default else {}
        found[name] |= {"choices": dict.fromkeys(choices[1].split(","), True)} if choices else {}
    return found, re.findall(r"^  (\w[\w-]*)", children, re.M)


# Fields and lists that come and go with the load.
ONLY_UNDER_LOAD = {"read_seconds", "flush_seconds", "attainment", "granted", "read", "write", "ops", "sessions", "jobs",
                   "problems", "alerts", "volumes", "clients", "users", "groups", "throttled", "silent_nodes"}


def lacks(old: Any, new: Any, place: str, values: bool) -> Iterator[str]:
    """What `old` has and `new` lacks. Without `values`, only names and types count."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            if key in new:
                yield from lacks(value, new[key], f"{place} {key}", values)
            elif values or key not in ONLY_UNDER_LOAD:
                yield f"{place} {key} is gone"
    elif isinstance(old, list) and isinstance(new, list) and not values:
        if old and (new or place.split()[-1] not in ONLY_UNDER_LOAD):
            yield from lacks(old[0], new[0] if new else None, place, values)
    elif old != new if values else isinstance(old, str) != isinstance(new, str) or (new is None and old is not None):
        yield f"{place} was {old!r} and is {new!r}"


def released_commands(variable: str, _: str) -> str:
    older, wrong, left, count = release(variable), [], [[]], 0
    ours = {each["command"] for each in table()["operations"]}
    while left:
        words = left.pop()
        (old, children), (new, _) = syntax(older, words), syntax(claudefs(), words)
        left += [[*words, child] for child in children]
        if " ".join(words) in ours:
            new["operands"] = new["operands"][:len(old["operands"])]
            wrong += lacks(old, new, " ".join(words), True)
            wrong += [f"{words} requires {name}" for name in new.keys() - old.keys() if new[name]["required"]]
        else:
            wrong += [f"{words} {name} is gone" for name in old.keys() - new.keys()]
        count += 1
    check(not wrong, "\n".join(wrong))
    return f"{count} commands"


def flattened(web: Gateway, schema: Json) -> Json:
    """Types, enums and field names, without references."""
    if "$ref" in schema:
        return flattened(web, web.description["components"]["schemas"][os.path.basename(schema["$ref"])])
    out = {"type": schema.get("type", "object"), "required": set(schema.get("required", [])),
           "fields": {name: flattened(web, each) for name, each in schema.get("properties", {}).items()}}
    if "enum" in schema:
        out |= {"type": "string", "enum": dict.fromkeys(schema["enum"], True)}
    for part in (flattened(web, each) for each in schema.get("allOf", [])):
        out["fields"] |= part["fields"]
        out["required"] |= part["required"]
    return out | ({"items": flattened(web, schema["items"])} if "items" in schema else {})


def without_required(schema: Json) -> Json:
    return {name: without_required(each) if isinstance(each, dict) else each
            for name, each in schema.items() if not isinstance(each, set)}


def contract(web: Gateway) -> Json:
    def content(described: Json) -> Json:
        return flattened(web, described.get("content", {}).get("application/json", {}).get("schema", {}))

    def parameter(one: Json) -> tuple[str, Json]:
        if "$ref" in one:
            one = web.description["components"]["parameters"][os.path.basename(one["$ref"])]
        return one["name"], flattened(web, one["schema"]).get("enum", {})

    # 0.3.0 has setRetention twice, which OpenAPI forbids. The volume's route keeps it.
    routes = sorted(web.operations(), key=lambda route: route[1])
    ids = {each["operationId"]: f"{method} {path}" for method, path, each in routes}
    return {"ids": ids} | {f"{method} {path}": {
        "role": each.get("x-role"), "body": content(each.get("requestBody", {})),
        "result": without_required(content(each["responses"].get("200", {}))),
        "query": dict(map(parameter, each.get("parameters", [])))}
        for method, path, each in web.operations()}


def await_view(web: Gateway) -> None:
    wait_for(lambda: web.send("GET", "/api/v1/status")[0] == 200, 60, "the gateway's first status", 0.5)


def replies(web: Gateway, paths: list[str]) -> Json:
    return {path: web.api("GET", path.replace("{volume}", "v0")) for path in paths}


# Each executable runs these with its own N. The units must mean the same to both.
CHANGES = ("tenant create tN --bytes 1.5G --inodes 9000",
           "volume create vN tenant=tN trash=48h changes=on retention=on",
           "quota set --volume vN --bytes 10M --soft-bytes 5M --inodes 100 --grace-days 1.5",
           "qos set --volume vN --max-read 100MiB --max-ops 500 --p99 20ms",
           "export add vN --to 127.0.0.1 --ro-to 127.0.0.2 --anon-uid 7 --squash all", "snapshot create vN@a",
           "snapshot hold vN@a", "s3 bucket add bucketN vN/dir", "s3 key create --user 7:8 --bucket bucketN",
           "client token --name cN --volume vN --minutes 500")
SETTINGS = {"tenant list": ("limit_bytes", "limit_inodes"), "volume list": ("trash", "changes", "retention", "dedupe"),
            "qos list": ("max_read", "max_ops", "p99_us"), "export list": ("to", "read_only_to", "anon_uid", "squash"),
            "s3 key list": ("uid", "gid", "new_buckets")}
READS = (*SETTINGS, "status", "why", "top", "quota report", "quota show --volume v0", "snapshot list", "client list",
         "client tokens", "node token", "node use 1", "s3 bucket list", "keys status", "retention status",
         "retention show --snapshot v0@a", "site status", "site token", "conflict list", "trash list", "tier status",
         "cluster tls", "cluster replicas", "cluster upgrade", "snapshot diff v0@a", "snapshot hold v0@a",
         "snapshot delete v1@b --dry-run", "changes v0 --list-consumers", "audit verify", "fsck", "scrub")


# Each gateway gets these with its own N.
REQUESTS = (("POST /tenants", {"name": "rtN", "limit_inodes": 500}),
            ("POST /volumes", {"name": "rN", "tenant": "rtN", "trash": "7d"}),
            ("POST /volumes", {"name": "rN"}),
            ("PATCH /volumes/rN", {"compression": "zstd:5"}),
            ("PATCH /volumes/rN/quota", {"kind": "user", "id": "1500", "limit_bytes": 1000}),
            ("PATCH /qos", {"scope": "volume", "name": "rN", "max_ops": 1000}),
            ("POST /volumes/rN/snapshots", {"name": "a"}),
            ("POST /volumes/rN/snapshots/diff", {"name": "a", "to": ""}),
            ("POST /volumes/rN/snapshots/restore", {"name": "a"}),
            ("POST /volumes/rN/snapshots/delete", {"names": ["a"], "dry_run": True}),
            ("POST /volumes/rN/trash/empty", {"older_than": "7d"}),
            ("POST /volumes/vN/retention", {"snapshot": "a", "for": "1h", "until": "", "mode": ""}),
            ("PUT /exports", {"path": "/rN", "to": ["127.0.0.1"], "security": ["krb5p:krb5i"], "client_ports": ""}),
            ("DELETE /exports?path=/rN", None),
            ("POST /s3/keys", {"user": "7:8", "new_buckets": "off"}),
            ("POST /client-tokens", {"name": "rcN", "volumes": ["rN"], "uids": ["10-20"]}),
            ("POST /site-tokens", {"volume": "rN", "conduit": ""}),
            ("POST /users", {"name": "uN", "role": "viewer", "password": "a long enough password"}),
            ("DELETE /volumes/missing", None))
LABEL = r'\b(le="[^"]*"|\w+(?=="))'
PASSING_METRICS = ("claudefs_cluster_problems",)  # they have series only while something is wrong


def changes(web: Gateway, number: int) -> Json:
    """The status is a key, so that it is compared."""
    found = {}
    for index, (line, body) in enumerate(REQUESTS):
        method, target = line.replace("N", str(number)).split()
        status, text = web.send(method, "/api/v1" + target, json.loads(json.dumps(body).replace("N", str(number))))
        found[f"{index} {line}"] = {f"status {status}": json.loads(text)}
    return found


def metric_facts(port: int) -> set[str]:
    """Each family with its type, and each series with its label names and its bucket."""
    page = read_page(port)[1]
    series = {f"{name} {sorted(re.findall(LABEL, labels))}" for name, labels in re.findall(r"^(\w+)(.*) ", page, re.M)}
    return series | set(re.findall(r"^# TYPE (.*)", page, re.M))


def processes_metrics(web: Gateway, expected: dict[str, set[str]]) -> dict[str, set[str]]:
    """Of every kind of process. Some series appear only after a while, so it waits for those that are expected."""
    pg, (mount_port, nfs_port, nfs_metrics) = web.pg, free_ports(3)
    mount = pg.mount_again(options=f"metrics=127.0.0.1:{mount_port}")
    Path(mount, "file").write_text("content")
    must(["sync", Path(mount, "file")])
    s3, log = S3Gateway(pg, "s3", "--http"), Path(pg.work, "nfs.log")
    log.write_text("")
    nfs = subprocess.Popen([claudefs(), "nfs", "--cluster", pg.cluster_file, "--listen", f"127.0.0.1:{nfs_port}",
                            "--ports", "off", "--metrics", f"127.0.0.1:{nfs_metrics}", "--log-file", log],
                           env=clean_environment(pg.work))
    wait_for(lambda: "serving" in log.read_text(), 60, "the NFS gateway")
    await_view(web.sign_in())
    ports = {"server": int(pg.address(1).split(":")[1]) + pg.nodes, "mount": mount_port, "web": web.port + 1,
             "s3": int(s3.metrics.split(":")[1]), "nfs": nfs_metrics}

    def complete() -> dict[str, set[str]]:
        found = {name: metric_facts(port) for name, port in ports.items()}
        gone = [f"{name}: {fact}" for name, facts in expected.items() for fact in sorted(facts - found[name])
                if not fact.startswith(PASSING_METRICS)]
        check(not gone, "these metrics are gone:\n" + "\n".join(gone))
        return found

    found = wait_for(complete, 30, "the metrics of the release", 1)
    nfs.terminate()
    nfs.wait(60)
    s3.stop()
    pg.umount(mount)
    return found


def released_results(variable: str, work: str) -> str:
    """Both executables work on a cluster of the release, each runs its gateway, and then the cluster is upgraded."""
    older, newer = release(variable), claudefs()
    with patch.dict(os.environ, CLAUDEFS_BIN=older):
        pg = Playground(work, "older", nodes=1, size="1GiB", mount=False, trash_hours=1).up()
        pg.wait_level()
        web = Gateway(pg).sign_in()

    def output(program: str, line: str) -> str:
        done = call([program, *line.split(), "--cluster", pg.cluster_file], 120, env=clean_environment(work))
        check(done.code in (0, 3), f"{program} {line}: {done.err}")
        return done.out

    for number, program in enumerate((older, newer)):
        for line in CHANGES:
            output(program, line.replace("N", str(number)))
    output(newer, "snapshot create v1@b")
    wrong, results = [], {}
    for line in READS:
        old, results[line] = (json.loads(output(program, f"{line} --json")) for program in (older, newer))
        wrong += lacks(old, results[line], line, False)
    for line, fields in SETTINGS.items():
        rows = [each for each in results[line] if each.get("name") not in ("default", "claudefs.s3", "")]
        first, second = ([each[field] for field in fields] for each in rows)
        wrong += [f"{line}: {fields} were {first} and are {second}"] * (first != second)
    first, second = (output(newer, f"quota show --volume v{n} --json") for n in (0, 1))
    limits = [{key: each for key, each in json.loads(text)[0].items() if re.match("limit|soft|grace", key)}
              for text in (first, second)]
    check(limits[0] == limits[1] and limits[0]["limit_bytes"] == 10 << 20, f"the quotas are {limits}")
    for line in ("export list", "s3 bucket list", "s3 key list", "client tokens", "retention status"):
        old, new = (output(program, line).split() for program in (older, newer))
        wrong += [f"{line} printed {old} and prints {new}"] * (old != new)

    paths = [path for method, path, _ in web.operations() if method == "GET"
             and not re.match(r"/oidc|/audit|/mounts|/load/history|/volumes/{volume}/(search|retention)", path)]
    await_view(web)
    old_changes = changes(web, 0)
    with patch.dict(os.environ, CLAUDEFS_BIN=older):
        old_metrics = processes_metrics(web, {})
    old_contract, old_replies = contract(web), replies(web, paths)
    web.restart()
    web.description = json.loads(web.send("GET", "/api/v1/openapi.json")[1])
    await_view(web.sign_in())
    wrong += lacks(old_contract, contract(web), "", True)
    wrong += lacks(old_replies, replies(web, paths), "GET", False)
    wrong += lacks(old_changes, changes(web, 1), "", False)
    check(not wrong, "\n".join(wrong))
    pg.down()
    web.start()
    processes_metrics(web, old_metrics)
    pg.destroy()
    return f"{len(old_contract) - 1} routes, {sum(map(len, old_metrics.values()))} facts about metrics"


def run(context: Any) -> None:
    for name, step, variable in (("commands", released_commands, "CLAUDEFS_0_4_0"),
                                 ("results", released_results, "CLAUDEFS_0_4_0"),
                                 ("commands_of_0_3_0", released_commands, "CLAUDEFS_LATEST"),
                                 ("results_of_0_3_0", released_results, "CLAUDEFS_LATEST")):
        if not context.only or name in context.only:
            work = Path(context.work, name)
            work.mkdir()
            context.steps.run(name, step, variable, str(work), limit=300)
