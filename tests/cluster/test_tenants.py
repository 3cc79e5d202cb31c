"""Tenants share a quota and a key among their volumes, and their administrators reach nothing else."""
import csv
import errno
import json
import os
import re
import time
from pathlib import Path
from typing import Any

from gateway import Gateway
from key_steps import keys
from lib import Failure, Playground, check, noise, wait_for
from test_domains import grown, write

SCENARIO = {"area": "admin", "limit": 600, "gate": True}

PASSWORD = "a long enough password"
MIB = 1 << 20


def command(web: Gateway, line: str, error: str = "") -> str:
    done = web.command(*line.split())
    check(bool(done.code) == bool(error) and error in done.err, f"{line}: status {done.code}: {done.err}")
    return done.out


def full_quota_is_reported(web: Gateway, mount: str) -> None:
    command(web, "tenant set a --bytes 4MiB --inodes 5")
    for where, name in (("", "a"), (mount, "")):
        rows = [row for row in json.loads(command(web, f"quota report --json {where}")) if row["kind"] == "tenant"]
        check(any((row["tenant_name"], row["limit_bytes"]) == (name, 4 * MIB) and row["bytes"] >= 4 * MIB
                  for row in rows), f"the report has {rows}")
    check(len(rows) == 1, "a mount shows other tenants")
    for report in ("status", "why"):
        text = web.command(report).out
        check("set a --bytes" in text and "set a --inodes" in text and "'b'" not in text, f"{report} prints {text}")
    command(web, "tenant set a --inodes 0")


def volumes(web: Gateway) -> None:
    command(web, "tenant create a --bytes 5MiB")
    web.api("POST", "/tenants", name="b")
    command(web, "tenant create =a", "name")
    command(web, "volume create x tenant=c", "no tenant 'c'")
    command(web, "volume create x tenant=a dedupe=cluster", "cannot have dedupe=cluster")
    command(web, "volume set default tenant=a", "fixed")
    mounts, content = {}, noise("same", 2 * MIB)
    for name in ("a1", "a2", "b1"):
        command(web, f"volume create {name} tenant={name[0]}")
        mounts[name] = web.pg.mount_again(name, volume=name)
        write(f"{mounts[name]}/same", content)
    command(web, "volume set a1 tier=off", "shares its content")
    command(web, "tenant delete a", "still has volumes")
    rows = csv.DictReader(command(web, "tenant list --csv").splitlines())
    used = {row["volume"]: int(row["bytes"]) // MIB for row in rows if row["tenant"] == "a"}
    check(used == {"": 4, "a1": 2, "a2": 2}, f"the usage is {used}")
    try:
        write(f"{mounts['a2']}/more", content)
        raise Failure("the tenant exceeds its quota")
    except OSError as error:
        check(error.errno == errno.EDQUOT, str(error))
    full_quota_is_reported(web, mounts["a1"])
    web.api("PATCH", "/tenants/a", limit_bytes=100 * MIB)
    check("tenant" not in str(web.pg.status()["alerts"]), "the warning stays")

    web.api("PATCH", "/qos", scope="tenant", name="a", max_write=MIB)
    command(web, "qos set --volume b1 --p99 10s")
    capped = web.pg.mount_again("capped", volume="a2")
    time.sleep(2)  # clients follow a new cap within about a second
    more = noise("capped", 6 * MIB)  # so that the burst of about half a second counts for little
    began = time.monotonic()
    write(f"{capped}/more", more)
    seconds = time.monotonic() - began
    check(seconds > 4.5, f"the cap does not hold: 6 MiB took {seconds:.2f} s")
    done = web.command("volume", "delete", "--purge", "a1")
    check(done.code == 0 and mounts["a1"] in done.err and capped not in done.err, f"the warning is {done.err!r}")
    web.pg.umount(mounts["a1"])


def shared_key(web: Gateway) -> None:
    """Chunks are shared only within a tenant, and their key outlives the volume that wrote them."""
    content = noise("shared", 2 * MIB)
    for tenant in "de":
        command(web, f"tenant create {tenant}")
    for name, stored in (("d1", 2), ("d2", 0), ("e1", 2)):
        command(web, f"volume create {name} tenant={name[0]}")
        mount = web.pg.mount_again(name, volume=name)
        check(round(grown(web.pg, mount, "same", content) / MIB) == stored, f"{name} deduplicates wrongly")
        web.pg.umount(mount)
    command(web, "volume delete --purge d1")
    wait_for(lambda: "\nd1 " not in command(web, "volume list"), 60, "the purge")
    keys(web.pg, "rotate")
    check(keys(web.pg, "reencrypt")["data"]["oldest_epoch"] == 1, "re-encryption has not ended")
    check(Path(web.pg.mount_again("d2", volume="d2"), "same").read_bytes() == content, "d2 reads other data")


def sample_body(web: Gateway, schema: dict[str, Any]) -> dict[str, Any]:
    """Has the required fields, so that the request reaches its handler."""
    if "$ref" in schema:
        return sample_body(web, web.description["components"]["schemas"][os.path.basename(schema["$ref"])])
    body = {name: ["x"] if schema["properties"][name].get("type") == "array" else "x"
            for name in schema.get("required", [])}
    for part in schema.get("allOf", []):
        body |= sample_body(web, part)
    return body


def administrators(web: Gateway) -> None:
    web.api("POST", "/users", 404, name="ann", role="admin", password=PASSWORD, tenant="c")
    web.api("POST", "/users", name="ann", role="viewer", password=PASSWORD, tenant="a")
    web.api("POST", "/volumes/b1/snapshots", name="foreign")
    foreign_token = web.api("POST", "/api-tokens", name="of the cluster", role="viewer")["id"]
    web.api("PATCH", "/users/ann", role="admin", password=PASSWORD)
    web.sign_in("ann", PASSWORD).api("PUT", "/session/password", old_password=PASSWORD, password=PASSWORD)
    web.sign_in("ann", PASSWORD)
    lists = {"/volumes": ["a2"], "/tenants": ["a"], "/qos": ["a"], "/snapshots": [], "/api-tokens": []}
    web.api("DELETE", f"/api-tokens/{foreign_token}", 404)
    for method, path, operation in web.operations():
        if method == "GET" and path in lists:
            check([item["name"] for item in web.api(method, path)["items"]] == lists[path], f"{path} shows others")
        elif not path.startswith(("/session", "/oidc", "/operations", "/api-tokens")) and path != "/volumes":
            schema = operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})
            status, text = web.send(method, "/api/v1" + re.sub(r"{\w+}", "b1", path), sample_body(web, schema) or None)
            check(status in (403, 404) and b"tenant" in text, f"{method} {path} as another tenant: {status} {text!r}")
    web.api("POST", "/volumes", 403, name="a3", tenant="b")
    web.api("PATCH", "/volumes/a2", 403, audit="off")
    web.api("PATCH", "/volumes/a2/qos", max_read=100 * MIB)
    for lifted in ({"max_read": 0}, {"max_read": 101 * MIB}, {"min_read": MIB}, {"p99_us": 1000}):
        web.api("PATCH", "/volumes/a2/qos", 403, **lifted)
    made = web.api("POST", "/volumes", name="a3", compression="zstd")
    check((made["tenant"], made["dedupe"]) == ("a", "tenant"), f"the volume is {made}")
    web.api("POST", "/volumes/a2/clones", name="a4")
    web.api("PATCH", "/volumes/a4/quota", kind="volume", limit_bytes=50 * MIB)
    wait_for(lambda: json.loads(command(web, "tenant list --json"))[0]["bytes"] == 16 * MIB, 60, "the clone's usage")
    command(web, "tenant set a --bytes 16MiB")
    web.api("POST", "/volumes/a2/clones", 409, name="a5")
    web.api("DELETE", "/volumes/a3")

    web.sign_in().api("POST", "/tenants", name="c")
    web.api("POST", "/users", name="cy", role="admin", password=PASSWORD, tenant="c")
    web.api("DELETE", "/tenants/c")
    web.api("POST", "/tenants", name="c")
    web.sign_in("cy", PASSWORD).api("GET", "/volumes", 403)


def run(context: Any) -> None:
    pg = Playground(context.work, size="1GiB").up()
    pg.wait_level()
    web = Gateway(pg).sign_in()
    if context.pick(False, True, True):
        shared_key(web)
    volumes(web)
    administrators(web)
    check("qos set" in command(web, "audit show --last 1000"), "the audit log lacks a QoS change")
    pg.fsck()
    pg.destroy()
