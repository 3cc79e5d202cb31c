"""Every REST operation works as described and needs its role; `top` shows load; `why`, API and metrics name faults."""
import errno
import json
import os
import pwd
import re
import shutil
from pathlib import Path

from gateway import Gateway, light_load
from lib import Failure, Playground, check, living, wait_for
from web_admin_steps import ADMIN_STEPS

SCENARIO = {"area": "admin", "limit": 400, "gate": True}
ROLES = ["viewer", "operator", "admin"]
PASSWORD = "correct horse battery"


def roles(web):
    for role in [None, *ROLES[:2]]:
        web.token = ""
        if role:
            web.sign_in().api("POST", "/users", name=role, role=role, password=PASSWORD)
            web.sign_in(role, PASSWORD)
        for method, path, operation in web.operations():
            if operation.get("security") == [] or operation["operationId"] == "signOut":
                continue
            # The unknown field stops each permitted change.
            status, _ = web.send(method, "/api/v1" + re.sub(r"{\w+}", "default", path), {"unknown": 1})
            permitted = role and ROLES.index(role) >= ROLES.index(operation["x-role"])
            expected = (200 if method == "GET" else 400) if permitted else 403 if role else 401
            check(status == expected, f"{method} {path} as {role}: status {status} instead of {expected}")
    web.api("PUT", "/session/password", old_password=PASSWORD, password=PASSWORD + "!")
    check(web.sign_in("operator", PASSWORD + "!").api("GET", "/session")["role"] == "operator", "wrong role")
    web.api("DELETE", "/session")
    web.sign_in().api("PATCH", "/users/operator", role="viewer")
    web.api("DELETE", "/users/viewer")
    check(web.api("GET", "/users")["items"][1:] == [{"name": "operator", "role": "viewer"}], "wrong users")


def volumes_and_quotas(web):
    web.api("POST", "/volumes", name="lab", compression="zstd:5")
    web.api("POST", "/volumes", 409, name="lab")
    check("lz4" in web.api("PATCH", "/volumes/lab", 400, compression="zip"), "the error names no valid value")
    changed = web.api("PATCH", "/volumes/lab", trash="2d")
    check((changed["compression"], changed["trash"]) == ("zstd:5", "2d"), f"the policy is {changed}")
    check(changed in json.loads(web.command("volume", "list", "--json").out), "API and command line differ")
    web.api("PATCH", "/volumes/lab/quota", 400, kind="volume", limit_bytes=1, soft_bytes=2)
    web.api("PATCH", "/volumes/lab/quota", kind="volume", limit_bytes=2**20)
    web.api("PATCH", "/volumes/lab/quota", kind="user", id="1234", limit_inodes=7)
    check(web.api("GET", "/quotas?q=1234")["items"][0]["limit_inodes"] == 7, "the user's quota is not listed")
    with web.pg.fresh_mount(volume="lab") as mount:
        Path(mount, "fits").write_bytes(b"x" * 2**19)
        try:
            Path(mount, "too-large").write_bytes(b"x" * 2**21)
            raise Failure("the quota does not hold")
        except OSError as error:
            check(error.errno == errno.EDQUOT, str(error))
    (listed,) = web.api("GET", "/volumes?q=lab")["items"]
    check(2**19 <= listed["bytes"] <= listed["limit_bytes"] == 2**20, f"the volume is listed as {listed}")
    web.api("DELETE", "/volumes/lab", 409)
    web.api("DELETE", "/volumes/lab?purge=true")
    record = web.api("GET", "/audit")["items"][0]
    check((record["user"], record["action"], record["arguments"], record["outcome"])
          == ("admin", "DELETE /volumes/lab", {"purge": "true"}, "done"), f"the newest audit record is {record}")
    check(json.loads(web.send("GET", "/api/v1/audit/export")[1].splitlines()[-1]) == record, "the export differs")


def trash(web):
    file = Path(web.pg.mount, "not utf-8 \udcff", 'line\n"<b>')
    file.parent.mkdir()
    file.write_text("content")
    with web.pg.fresh_mount() as mount:
        shutil.rmtree(Path(mount, file.parent.name))
    directory, _ = web.api("GET", "/volumes/default/trash?q=utf-8")["items"]
    web.api("POST", "/volumes/default/trash/restore", id=directory["id"])
    check(file.read_text() == "content", "the restored file differs")
    web.api("GET", "/volumes/none/trash", 404)
    private = Path(web.pg.mount, ".claudefs-s3/uploads")
    private.mkdir(parents=True)
    with web.pg.fresh_mount() as mount:
        shutil.rmtree(Path(mount, ".claudefs-s3"))
    check("uploads" in web.command("trash", "list", "/.claudefs-s3").out, "the S3 gateway's files cannot be listed")
    check(web.api("GET", "/volumes/default/trash?q=claudefs-s3")["total"] == 0, "they are listed by default")


def snapshots(web):
    route, file = "/volumes/default/snapshots", Path(web.pg.mount, "versioned")
    file.write_text("old")
    web.api("POST", route, name="s")
    file.write_text("new")
    check(web.api("POST", f"{route}/diff", name="s")["items"][0]["path"] == "/versioned", "the diff lacks the file")
    previous = web.api("POST", f"{route}/restore", name="s", path="versioned")["previous_state"]
    check(file.read_text() == "old", "the file is not restored")
    web.api("POST", f"{route}/delete", names=[previous])
    web.api("POST", f"{route}/hold", name="s")
    check(web.api("GET", f"{route}?space=true")["items"][-1]["held"], "the snapshot is not held")
    check([each["volume"] for each in web.api("GET", "/snapshots?name=s")["items"]] == ["default"], "it is not found")
    web.api("POST", "/volumes/default/clones", name="cloned", snapshot="s")
    web.api("PATCH", "/volumes/cloned/qos", weight=50)
    made = web.api("POST", "/volumes/cloned/client-tokens", name="host")
    tokens = f"/tokens?q=volume-{made['volume_id']}.host"
    web.api("POST", "/volumes/default/clients/revoke", name="host")
    check(web.api("GET", tokens)["total"] == 1, "the token of another volume was cancelled")
    web.api("POST", "/volumes/cloned/clients/revoke", name="host")
    check(web.api("GET", tokens)["total"] == 0, "the token stays")


def retention(web):
    route = "/volumes/default/retention"
    web.api("PATCH", "/volumes/default", retention="on")
    web.api("POST", route, expect=400, path="versioned")
    check(web.api("POST", route, path="versioned", **{"for": "1d"})["mode"] == "governance", "the file has no period")
    web.api("POST", route, snapshot="s", legal_hold=True)
    check(web.api("GET", f"{route}?snapshot=s")["legal_hold"], "the snapshot has no hold")
    counted = web.api("GET", "/retention")["items"][0]
    check((counted["files"], counted["snapshots"]) == (1, 1), f"the counts are {counted}")
    web.api("POST", route, path="versioned", clear=True, bypass_governance=True)
    wait_for(lambda: " path=/versioned " in web.command("audit", "show").out, 10, "the servers' record of the bypass")
    Path(web.pg.mount, "versioned").write_text("free")


def load(web):
    def shows_load(report):
        check([row["name"] for row in report["volumes"]] == ["default"], f"the load is {report}")
        return report["clients"][0]["name"].endswith(web.pg.mount) and any(
            row["name"] == str(os.geteuid()) and row["written_bytes_per_second"] and row["read_bytes_per_second"]
            for row in report["users"])

    def written():
        name = 'claudefs_%s_written_bytes_total{volume="default"}'
        on_nodes = sum(web.pg.node_metrics(node).get(name % "volume", 0) for node in (1, 2, 3))
        return on_nodes == web.pg.client_metrics()[name % "client"] >= 65536

    with light_load(web.pg.mount):
        wait_for(lambda: shows_load(json.loads(web.command("top", "--json").out)), 60, "load in top", 1)
        wait_for(lambda: web.pg.mount in web.command("top").out, 60, "the mount in top's table", 1)
        wait_for(lambda: shows_load(web.api("GET", "/load")), 60, "load in the API", 0.5)
    check(any(sample["operations_per_second"] for sample in web.api("GET", "/load/history")), "no load in history")
    wait_for(written, 30, "the same bytes in the metrics of the mount and of the nodes", 0.5)


def throttling(web: Gateway) -> None:
    check(web.command("qos", "set", "--volume", "default", "--max-write", "128KiB/s").code == 0, "no cap was set")
    with light_load(web.pg.mount, 0):
        web.wait_for_problem("throttled", "healthy")
        wait_for(lambda: re.search("throttled: The volume default .*--max-write", web.command("top").out), 60, "top", 1)
    wait_for(lambda: not web.api("GET", "/load")["throttled"], 60, "the end of throttling", 0.5)
    web.command("qos", "clear", "--volume", "default")


def nodes(web):
    check(web.api("GET", "/status")["counts"]["nodes"] == web.api("GET", "/disks")["total"] == 3, "not 3 nodes")
    check(web.api("GET", "/tier")["state"] == "off", "there is an object store")
    web.api("POST", "/nodes/65539/drain", 400)
    web.api("POST", "/nodes/3/drain", 400)  # two nodes would be too few
    web.pg.wait_whole()
    web.api("POST", "/nodes/3/maintenance", hours=1)
    wait_for(lambda: web.api("GET", "/nodes?offset=2")["items"][0]["mode"] == "maintenance", 60, "maintenance", 0.5)
    wait_for(lambda: web.api("GET", "/events?node=3&kind=maintenance_started&since=1h")["total"], 60, "its event", 0.5)
    web.api("POST", "/nodes/3/use")


def search_and_changes(web: Gateway) -> None:
    base = "/volumes/default"
    web.api("GET", f"{base}/changes", 404)
    check(web.api("PATCH", base, index="on")["index"] == "on", "the policy is not set")
    Path(web.pg.mount, "needle").mkdir()
    page = wait_for(lambda: "/needle" in str(reply := web.api("GET", f"{base}/changes")) and reply, 30, "the change")
    check("/needle" not in str(web.api("GET", f"{base}/changes?since={page['cursor']}")), "a change repeats")
    found = web.api("GET", f"{base}/search?kind=find&name=need*&fresh=true")
    check([row["path"] for row in found["rows"]] == ["/needle"] and not found["truncated"], f"found {found}")
    web.api("GET", f"{base}/search?kind=sql&sql=DROP", 400)
    web.api("GET", f"{base}/search?kind=du&uid=1000", 400)
    web.api("GET", f"{base}/search?kind=du&fresh=1", 400)
    web.api("POST", f"{base}/consumers/delete", name=web.api("GET", f"{base}/consumers")["items"][0]["name"])


def buckets(web: Gateway) -> None:
    web.api("POST", "/s3/buckets", name="photos", place="default/photos", owner="1001:100")
    web.api("POST", "/s3/buckets", 400, name="other", place="default/../x")
    listed = json.loads(web.command("s3", "bucket", "list", "--json").out)
    check(listed and web.api("GET", "/s3/buckets")["items"] == listed, "the command and the API differ")
    key = web.api("POST", "/s3/keys", user="0", buckets=["photos"])
    shown = str([web.api("GET", "/s3/keys"), web.api("GET", "/audit")])
    check(key["access_key"] in shown and key["secret_key"] not in shown, "the key is missing, or its secret is shown")
    for target in (f"/s3/keys/{key['access_key']}", "/s3/buckets/photos"):
        web.api("DELETE", target)
        web.api("DELETE", target, 404)


def keys(web: Gateway) -> None:
    Path(web.pg.mount, "under-old-key").write_bytes(content := os.urandom(100_000))
    check("rotate" in web.api("POST", "/keys/reencrypt", 409), "the error names no fix")
    web.api("POST", "/keys/rotate")
    check([node["key_version"] for node in web.api("GET", "/keys/nodes")["items"]] == [2] * 3, "old node keys")
    data = web.api("GET", "/keys/data")
    check(data["epoch"] == 1 and data == json.loads(web.command("keys", "status", "--json").out)["data"], f"{data}")
    web.api("POST", "/keys/reencrypt")
    data = web.api("GET", "/keys/data")
    check(data["reencrypting"] or data["oldest_epoch"] == 1, f"no re-encryption: {data}")
    with web.pg.fresh_mount() as mount:
        check(Path(mount, "under-old-key").read_bytes() == content, "the file differs")


def history(web: Gateway) -> None:
    check(web.api("GET", "/events?kind=history_started")["total"] == 1, "the history has no beginning")
    sample = wait_for(lambda: web.api("GET", "/history?range=month")["samples"], 120, "a sample", 1)[-1]
    space = web.api("GET", "/status")["space"]
    check(0 < space["usable_free"] <= space["usable_total"] < space["raw_total"], f"the space is {space}")
    check(0 < sample["usable_free"] <= sample["usable_total"] < sample["raw_total"], f"the sample is {sample}")
    check(web.metrics()["claudefs_cluster_usable_total_bytes"] > 0, "no usable space in the metrics")
    web.api("GET", "/alerts")
    check("alert-webhook" in web.api("POST", "/alerts/test", 409), "a test without a destination")
    web.api("POST", "/silences", 400, duration="1h")
    silence = web.api("POST", "/silences", duration="1h", node=2, reason="<b>")
    check(web.api("GET", "/silences")["items"] == [silence] and silence["user"] == "admin", f"{silence}")
    web.api("DELETE", f"/silences/{silence['id']}")
    web.api("DELETE", f"/silences/{silence['id']}", 404)


def tokens_names_and_audit(web: Gateway) -> None:
    made = web.api("POST", "/api-tokens", name="job", role="operator", lifetime="1d")
    session, web.token = web.token, made["token"]
    web.api("PATCH", "/volumes/default/quota", kind="user", id="daemon", limit_inodes=77)
    web.api("PATCH", "/volumes/default/quota", 400, kind="group", id="no such group", limit_inodes=77)
    check([each["limit_inodes"] for each in web.api("GET", "/quotas?q=daemon")["items"]] == [77], "no quota by name")
    web.api("GET", "/users", 403)
    web.token = session
    check(web.api("GET", "/api-tokens")["total"] == 1, "the token is not listed")
    web.api("DELETE", f"/api-tokens/{made['id']}")
    failed = web.api("GET", "/audit?since=1h&user=admin&outcome=failed")["items"]
    check({each["outcome"] for each in failed} == {"failed"} and failed[0]["token"] == made["id"], f"{failed}")
    check(web.api("GET", "/audit?user=nobody")["total"] == web.api("GET", "/audit?since=2999-01-01")["total"] == 0,
          "a filter is ignored")
    web.api("GET", "/audit?since=yesterday", 400)
    web.api("POST", "/volumes", name="watched", audit="on")
    with web.pg.fresh_mount(volume="watched") as mount:
        for name in ("seen", "other"):
            Path(mount, name).mkdir()
    user = pwd.getpwuid(os.geteuid()).pw_name
    found = wait_for(lambda: web.api("GET", f"/volumes/watched/audit?path=/seen&user={user}")["items"], 60,
                     "a record", 1)
    check({(each["path"], each["user_name"]) for each in found} == {("/seen", user)}, f"{found}")
    check(web.api("GET", "/volumes/watched/audit?user=4242") == {"items": [], "total": 0, "complete": True}, "by uid")
    web.token = made["token"]
    web.api("GET", "/health", 401)
    web.token = session


def faults(web):
    web.pg.umount(web.pg.mount)
    for node, kind, state in ((3, "node_down", "degraded"), (2, "no_quorum", "unavailable"),
                              (1, "unreachable", "unreachable")):
        web.pg.kill(node)
        web.wait_for_problem(kind, state)
        if kind == "node_down":
            check("Nothing was changed" in web.api("POST", "/keys/rotate", 503), "keys rotate without a node")
        if kind == "no_quorum":
            error = web.command("du", "--volume", "default").err
            check("claudefs status" in error and "not_leader" not in error, error)
        check(web.api("GET", "/keys/nodes?q=unreachable")["total"] == 4 - node, "a dead node shows a key")
    web.password = web.command("web", "--state", web.state, "--reset-admin").out.strip()
    web.api("GET", "/health", 401)
    check("no node" in web.sign_in().api("GET", "/status", 503), "the API does not say that the cluster is down")


def run(context):
    pg = Playground(context.work, size="1GiB", trash_hours=1).up()
    web = Gateway(pg).sign_in()
    wait_for(lambda: web.api("GET", "/health")["state"] == "healthy", 90, "a healthy cluster", 0.5)
    wait_for(lambda: web.command("why").code == 0, 30, "no problem in `why`", 1)
    for part in (roles, volumes_and_quotas, trash, load, throttling, nodes, *ADMIN_STEPS, search_and_changes, buckets,
                 snapshots, retention, keys, history, tokens_names_and_audit, faults):
        part(web)
    elsewhere = ("/tier", "/oidc", "/session/methods", "/tenants", "/qos", "/operations")  # in their own scenarios
    untested = {each["operationId"] for _, path, each in web.operations() if not path.startswith(elsewhere)}
    untested -= web.succeeded | {name for name in untested if "Pair" in name or "Conflict" in name}  # in sites
    check(untested == {"exportAudit", "drainNode", "removeNode", "testAlerts"},
          f"not compared with the description: {untested}")
    pg.down()
    check(not living(os.path.join(web.state, "pid")), "playground down leaves the gateway running")
    pg.destroy()
