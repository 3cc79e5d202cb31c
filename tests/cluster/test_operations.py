"""Walks the table of operations: every route as each role and as a foreign tenant, and every argument empty.
The scenario `every_command` runs each command as a tenant's machine, and kills it halfway.
"""
import json
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from gateway import Gateway
from lib import ROOT, Playground, call, check, claudefs, clean_environment, must, wait_for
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


def tolerated_requests(web: Gateway) -> None:
    """Programs send empty fields for what they do not set, and add parameters of their own."""
    web.sign_in().api("POST", "/volumes", name="lenient", retention="on", trash="")
    base = "/volumes/lenient"
    web.api("POST", f"{base}/snapshots", name="whole", path="")
    check(not web.warning, f"a correct request gets the warning {web.warning}")
    web.api("POST", f"{base}/snapshots/restore", name="whole", path="")
    web.api("POST", f"{base}/retention", path="", snapshot="whole", until="", **{"for": "1m"})
    for method, target in (("POST", f"{base}/trash/empty"), ("GET", "/volumes")):
        web.api(method, target + "?reason=cleanup")
        check("reason" in web.warning, f"{target} does not warn of an unknown parameter")
    web.api("POST", f"{base}/snapshots?path=/missing", name="ignoring")
    for target, body in ((f"{base}/trash/empty", {"older_than": ""}), ("/site-tokens", {"volume": ""}),
                         (f"{base}/trash/empty?olderThan=7d", {}), (f"{base}/trash/empty?older_than=7d", {}),
                         (f"{base}/trash/empty?path=/a", {}), ("/client-tokens?read_only=true", {"name": "c"}),
                         ("/volumes", {"name": "unowned", "tenant": ""}),
                         (f"{base}/snapshots/delete?dry_run=true", {"names": ["ignoring"]})):
        message = web.api("POST", target, 400, **body)
        check(re.search("is empty|parameter|in the body", message), f"{target} fails with {message}")
    web.api("DELETE", f"{base}?purge=true&snapshot=whole", 400)
    message = web.api("PUT", "/exports?squash=all", 400, path="/lenient", to=["127.0.0.1"])
    check("'squash' belongs in the body" in message, f"a misplaced squash fails with {message}")
    names = [each["operationId"] for _, _, each in web.operations()]
    check(len(set(names)) == len(names), "OpenAPI needs unique operation IDs")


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
              "page-cache": "all",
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


def run(context: Any) -> None:
    def wanted(*steps: Any) -> list[Any]:
        return [step for step in steps if not context.only or step.__name__ in context.only]

    for step in wanted(reference_page):
        context.steps.run(step.__name__, step)
    for step in wanted(empty_options):
        context.steps.run(step.__name__, step, context.work, limit=300)
    if steps := wanted(foreign_tenant, empty_fields, tolerated_requests, inherited_policies, roles):
        pg = Playground(context.work, nodes=1, size="1GiB", mount=False, trash_hours=1).up()
        pg.wait_level()
        for line in ("tenant create home", "tenant create rival", "volume create theirs tenant=rival"):
            admin(pg, *line.split())
        web = Gateway(pg)
        for step in steps:
            context.steps.run(step.__name__, step, web, limit=300)
        pg.destroy()
