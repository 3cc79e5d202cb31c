"""Walks the table of operations: every route as each role and as a foreign tenant, every argument empty, and all of it
against the latest release. The scenario `every_command` runs each command as a tenant's machine, and kills it halfway.
"""
import json
import os
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from gateway import Gateway
from lib import ROOT, Playground, Skip, call, check, claudefs, clean_environment, must, wait_for
from snapshot_tools import admin, audit_records

SCENARIO = {"area": "admin", "limit": 900, "gate": True}

ROLES = ("viewer", "operator", "admin")
PASSWORD = "a long enough password"
Json = dict[str, Any]


def table() -> Json:
    return json.loads(must([claudefs(), "reference", "--json"]).out)


def sample(argument: Json) -> Any:
    word = argument.get("choices", ["x"])[0]
    return {"texts": [word], "flag": True, "integer": argument.get("min"), "decimal": 0}.get(argument["type"], word)


def reference_page() -> None:
    check(Path(ROOT, "docs/commands.md").read_text() == must([claudefs(), "reference"]).out,
          "docs/commands.md is outdated: run `claudefs reference > docs/commands.md`")


def empty_options(work: str) -> str:
    """The cluster file is missing, so a command that accepts the empty value ends with 1 instead."""
    tried = 0
    for operation in table()["operations"]:
        options = [each for each in operation["options"] if each["type"] != "flag"]
        operands = [each for each in options if not each["name"].startswith("-")]
        for emptied in (each for each in options if not each["may_be_empty"] and each["name"] != "--cluster"):
            words = operation["command"].split()
            for each in options:
                precedes = emptied in operands and each in operands[:operands.index(emptied)]
                if each is emptied or each["required"] or precedes:
                    value = "" if each is emptied else str(each.get("choices", [1])[0])
                    words += [value] if each in operands else [each["name"], value]
            done = call([claudefs(), *words], cwd=work, env=clean_environment(work) | {"CLAUDEFS_CLUSTER": "missing"})
            check(done.code == 2 and emptied["name"] in done.err, f"{words}: exit {done.code}: {done.err}")
            tried += 1
    return f"{tried} options"


def request(web: Gateway, operation: Json, subject: str, fields: Json) -> tuple[int, str]:
    target = "/api/v1" + re.sub(r"{\w+}", "999" if "{node}" in operation["path"] else subject, operation["path"])
    if operation["method"] in ("GET", "DELETE"):
        target, fields = target + "?" + "&".join(f"{name}={value}" for name, value in fields.items()), {}
    status, text = web.send(operation["method"], target, fields or None)
    return status, text.decode()


def required(operation: Json) -> Json:
    return {each["name"]: sample(each) for each in operation["arguments"] if each["required"]}


def state(pg: Playground) -> list[Any]:
    lines = ("volume list", "tenant list", "qos list", "export list", "client tokens", "snapshot list --no-space")
    return [admin(pg, *line.split()).out for line in lines]


def foreign_tenant(web: Gateway) -> None:
    web.sign_in()
    web.api("POST", "/volumes/theirs/snapshots", name="x")
    web.api("PATCH", "/qos", scope="volume", name="theirs", weight=7)
    web.api("POST", "/users", name="ann", role="admin", password=PASSWORD, tenant="home")
    before = state(web.pg)
    for operation in web.sign_in("ann", PASSWORD).api("GET", "/operations")["operations"]:
        check(operation["allowed"] == operation["tenants"], f"{operation['id']} is described wrongly")
        if operation["id"] == "createVolume":  # it names no volume of another tenant
            continue
        status, text = request(web, operation, "theirs", required(operation))
        expected = 403 if not operation["tenants"] else 404 if "{" in operation["path"] else 200
        check(status == expected and not re.search("theirs|rival", text), f"{operation['id']}: {status} {text}")
    check(state(web.pg) == before, "a foreign tenant has changed something")
    # A volume may be deleted after the check of its tenant.
    with ThreadPoolExecutor(6) as pool:
        for turn in range(10):
            web.api("POST", "/volumes", name=f"brief{turn}")
            deletion = pool.submit(web.api, "DELETE", f"/volumes/brief{turn}")

            def last_reply(target: str = f"/api/v1/volumes/brief{turn}/qos", deleted: Any = deletion) -> bytes:
                while (reply := web.send("PATCH", target, {"weight": 5}))[0] == 200 and not deleted.done():
                    pass
                return reply[1]

            for reply in [pool.submit(last_reply) for _ in range(5)]:
                check(b"theirs" not in reply.result(), f"an error names a foreign volume: {reply.result()!r}")
            deletion.result()
    wait_for(lambda: "brief" not in admin(web.pg, "volume", "list").out, 120, "the end of the deletions", 0.5)


def empty_fields(web: Gateway) -> None:
    before = state(web.pg)
    for operation in web.sign_in().api("GET", "/operations")["operations"]:
        for name, value in required(operation).items():
            others = {other: each for other, each in required(operation).items() if other != name}
            for fields in (others, others | {name: ""}) if isinstance(value, str) else (others,):
                status, text = request(web, operation, "theirs", fields)
                check(400 <= status < 500, f"{operation['id']} with {fields}: {status} {text}")
        if operation["method"] != "GET":
            target = "/api/v1" + re.sub(r"{\w+}", "missing", operation["path"]) + "?dry-run=true"
            body = {} if operation["method"] == "DELETE" else required(operation)
            status, text = web.send(operation["method"], target, body or None)
            check(status == 400 and b"'dry-run'" in text, f"{operation['id']} ignores a parameter: {status} {text}")
    for target in ("/users/ann", "/api-tokens/missing"):
        check("'dry-run'" in web.api("DELETE", target + "?dry-run=true", 400), f"{target} ignores a parameter")
    check(state(web.pg) == before, "a request with an empty or unknown field has changed something")


def roles(web: Gateway) -> str:
    """The subjects do not exist, so most permitted requests end with 404."""
    for role in ROLES:
        web.sign_in().api("POST", "/users", name=f"the-{role}", role=role, password=PASSWORD)
        expected = set()
        for operation in web.sign_in(f"the-{role}", PASSWORD).api("GET", "/operations")["operations"]:
            allowed = ROLES.index(role) >= ROLES.index(operation["role"])
            status, text = request(web, operation, "missing", required(operation))
            check(("needs the role" not in text) == allowed == operation["allowed"] and (allowed or status == 403)
                  and status != 500, f"{operation['id']} as {role}: {status} {text}")
            path = re.sub(r"{\w+}", "999" if "{node}" in operation["path"] else "missing", operation["path"])
            if operation["audited"]:
                outcome = "denied" if not allowed else "done" if status == 200 else "failed"
                expected.add((f"{operation['method']} {path}", outcome))
        records = map(json.loads, web.sign_in().send("GET", "/api/v1/audit/export")[1].splitlines())
        recorded = {(each["action"], each["outcome"]) for each in records
                    if each["user"] == f"the-{role}" and each["outcome"] != "started"} - {("POST /session", "done")}
        check(recorded == expected, f"the audit log of {role} differs in {recorded ^ expected}")
    return f"{len(expected)} audited routes"


def inherited_policies(web: Gateway) -> None:
    """A cache volume has no clones, and one node allows only ec=auto."""
    values = {"compression": "off", "encryption": "off", "dedupe": "off", "names": "sync", "trash": "3d",
              "tier": "tiered", "tier-after": "5", "snapshots": "1d:2", "changes": "2d", "index": "on", "audit": "on",
              "retention": "governance:1d", "retention-after": "5m", "retention-max": "1y", "tenant": "rival"}
    policies = {each["key"]: each for each in table()["policies"]}
    check(policies.keys() - values.keys() == {"cache", "ttl", "ec"}, "a new policy needs a value here")
    admin(web.pg, "volume", "create", "source", *(f"{key}={value}" for key, value in values.items()))
    admin(web.pg, "clone", "source", "copy")
    volumes = {each["name"]: each for each in json.loads(admin(web.pg, "volume", "list", "--json").out)}
    for key in values:
        check((volumes["copy"].get(key) == volumes["source"][key]) == policies[key]["inherited"],
              f"{key} of the clone is {volumes['copy'].get(key)}")
    check(any(each["action"] == "clone" for each in audit_records(web.pg)), "the command is not audited")


def latest_release() -> str:
    if not os.environ.get("CLAUDEFS_LATEST"):
        raise Skip("CLAUDEFS_LATEST does not name the executable of an earlier release")
    return os.environ["CLAUDEFS_LATEST"]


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


def released_commands() -> str:
    older, wrong, left, count = latest_release(), [], [[]], 0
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
    """Types and field names, without references."""
    if "$ref" in schema:
        return flattened(web, web.description["components"]["schemas"][os.path.basename(schema["$ref"])])
    out = {"type": schema.get("type", "object"), "required": set(schema.get("required", [])),
           "fields": {name: flattened(web, each) for name, each in schema.get("properties", {}).items()}}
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

    return {f"{method} {path}": {
        "role": each.get("x-role"), "body": content(each.get("requestBody", {})),
        "result": without_required(content(each["responses"].get("200", {}))),
        "query": {one.get("name") or os.path.basename(one["$ref"]): True for one in each.get("parameters", [])}}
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


def released_results(work: str) -> None:
    """Both executables work on a cluster of the release, and then each runs its gateway."""
    older, newer = latest_release(), claudefs()
    os.environ["CLAUDEFS_BIN"] = older
    try:
        pg = Playground(work, "older", nodes=1, size="1GiB", mount=False, trash_hours=1).up()
        pg.wait_level()
        web = Gateway(pg).sign_in()
    finally:
        os.environ["CLAUDEFS_BIN"] = newer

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
    old_contract, old_replies = contract(web), replies(web, paths)
    web.restart()
    web.description = json.loads(web.send("GET", "/api/v1/openapi.json")[1])
    await_view(web.sign_in())
    wrong += lacks(old_contract, contract(web), "", True)
    wrong += lacks(old_replies, replies(web, paths), "GET", False)
    check(not wrong, "\n".join(wrong))
    pg.destroy()


def run(context: Any) -> None:
    def wanted(*steps: Any) -> list[Any]:
        return [step for step in steps if not context.only or step.__name__ in context.only]

    for step in wanted(reference_page):
        context.steps.run(step.__name__, step)
    for step in wanted(empty_options):
        context.steps.run(step.__name__, step, context.work, limit=300)
    if steps := wanted(foreign_tenant, empty_fields, inherited_policies, roles):
        pg = Playground(context.work, nodes=1, size="1GiB", mount=False, trash_hours=1).up()
        pg.wait_level()
        for line in ("tenant create home", "tenant create rival", "volume create theirs tenant=rival"):
            admin(pg, *line.split())
        web = Gateway(pg)
        for step in steps:
            context.steps.run(step.__name__, step, web, limit=300)
        pg.destroy()
    for step in wanted(released_commands):
        context.steps.run(step.__name__, step, limit=300)
    for step in wanted(released_results):
        context.steps.run(step.__name__, step, context.work, limit=400)
