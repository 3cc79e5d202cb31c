"""The steps of `web_api` that administer clients, exports, directory quotas and the cluster."""
import errno
import fcntl
import json
from pathlib import Path

from gateway import Gateway
from lib import Failure, call, check, claudefs, clean_environment, wait_for


def clients(web: Gateway) -> None:
    web.api("POST", "/client-tokens", 400, name="gpu1&root")
    web.api("POST", "/client-tokens", 404, name="gpu1", volumes=["none"])
    made = web.api("POST", "/client-tokens", name="gpu1", volumes=["default"], read_only=True, minutes=5)
    web.api("POST", "/node-tokens")
    tokens = {token["kind"]: token["id"] for token in web.api("GET", "/tokens")["items"]}
    web.api("DELETE", "/tokens/" + tokens["node"])
    check(json.loads(web.command("node", "tokens", "--json").out)["tokens"] == [], "the node's token is still valid")
    file = str(Path(web.pg.work, "gpu1.toml"))
    environment = clean_environment(web.pg.work)
    done = call([claudefs(), "enroll", made["address"], "--token", made["token"], "--out", file], env=environment)
    check(done.code == 0, f"the token does not work: {done.err}")
    (client,) = web.api("GET", "/clients")["items"]
    check(client["may_use"] == "default, read-only", f"the client is {client}")
    rights = client["rights"] | {"uids": ["1000-1999"], "read_only": False}
    check(web.api("PUT", "/clients/gpu1/rights", **rights)["rights"] == rights, "the rights are not as sent")
    (listed,) = json.loads(web.command("client", "list", "--json").out)["enrolled"]
    check(listed["may_use"] == "default, uids 1000-1999", f"the command line shows {listed}")
    web.api("POST", f"/clients/{client['client']}/revoke")
    wait_for(lambda: call([claudefs(), "client", "renew", "--cluster", file], env=environment).code, 30, "a refusal")
    check(made["token"] not in web.send("GET", "/api/v1/audit/export")[1].decode(), "the audit log has the token")


def eviction(web: Gateway) -> None:
    with web.pg.fresh_mount() as mount:
        def sessions() -> list[str]:
            return [each["session"] for each in web.api("GET", "/mounts")["items"] if each["mount"].endswith(mount)]

        (session,) = wait_for(sessions, 30, "the mount's session")
        web.api("POST", f"/mounts/{session}x/evict", 404)
        web.api("POST", f"/mounts/{session}/evict")
        wait_for(lambda: session not in sessions(), 30, "the end of the session")


def locks(web: Gateway) -> None:
    with Path(web.pg.mount, "locked").open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        for target in ("/locks", "/volumes/default/locks?path=/locked"):
            def paths(target: str = target) -> list[str]:
                return [each["path"] for each in web.api("GET", target)["items"]]

            wait_for(lambda: "/locked" in paths(), 30, f"the lock in {target}")
    Path(web.pg.mount, "locked").unlink()


def exports(web: Gateway) -> None:
    Path(web.pg.mount, "shared").mkdir()
    web.api("PUT", "/exports", 404, path="/default/missing", to=["10.0.0.0/8"])
    web.api("PUT", "/exports", 400, path="/default", to=["10.0.0.0/99"])
    web.api("PUT", "/exports", 400, path="/default", to=["10.0.0.0/8"], squash="some")
    rule = {"to": ["10.0.0.0/8"], "read_only": True, "squash": "all", "security": ["krb5p", "sys"], "anon_uid": 7}
    web.api("PUT", "/exports", path="/default/shared", **rule)
    (listed,) = json.loads(web.command("export", "list", "--json").out)
    (item,) = web.api("GET", "/exports")["items"]
    check(rule.items() <= listed.items() and rule.items() <= item.items(), f"the export is {listed} and {item}")
    web.api("DELETE", "/exports?path=" + item["path"])
    check(web.api("GET", "/exports")["total"] == web.api("GET", "/addresses")["total"] == 0, "something is listed")


def directory_quotas_and_space(web: Gateway) -> None:
    web.api("POST", "/volumes", name="projects", trash="1d")
    with web.pg.fresh_mount(volume="projects") as mount:
        inner = Path(mount, "a", "<b>")
        inner.mkdir(parents=True)
        Path(inner, "old").write_bytes(b"x" * 2**19)
        web.api("PATCH", "/volumes/projects/quota", 404, kind="directory", path="/a/<b>/old", limit_bytes=1)
        web.api("PATCH", "/volumes/projects/quota", kind="directory", path="/a/<b>", limit_bytes=2**20)
        (quota,) = web.api("GET", "/volumes/projects/directories")["items"]
        check((quota["path"], quota["bytes"]) == ("/a/<b>", 2**19), f"the directory is listed as {quota}")
        check(web.api("GET", "/quotas?kind=directory")["total"] == 1, "the list is not filtered by kind")
        (volume,) = (each for each in web.api("GET", "/space")["volumes"] if each["name"] == "projects")
        check(volume["bytes"] == volume["users"][0]["bytes"] == 2**19, f"the space is {volume}")
    with web.pg.fresh_mount(volume="projects") as mount:
        try:
            Path(mount, "a/<b>/new").write_bytes(b"x" * 2**21)
            raise Failure("the directory's quota does not hold")
        except OSError as error:
            check(error.errno == errno.EDQUOT, str(error))
        Path(mount, "a/<b>/old").unlink()


def emptying_the_trash(web: Gateway) -> None:
    with web.pg.fresh_mount() as mount:
        Path(mount, "kept").write_text("content")
        Path(mount, "kept").unlink()

    def has(volume: str, name: str) -> bool:
        return bool(web.api("GET", f"/volumes/{volume}/trash?q={name}")["total"])

    web.api("POST", "/volumes/projects/trash/empty", 400, older_than="soon")
    web.api("POST", "/volumes/projects/trash/empty", older_than="1h")
    check(has("projects", "old"), "a recent entry is gone")
    web.api("POST", "/volumes/projects/trash/empty")
    check(not has("projects", "old") and has("default", "kept"), "not exactly one volume's trash is empty")


def maintenance(web: Gateway) -> None:
    check(web.api("POST", "/scrub")["missed_nodes"] == [], "a node does not scrub")
    check(web.api("POST", "/fsck")["state"] == "running", "fsck does not start")
    wait_for(lambda: web.api("GET", "/fsck")["state"] != "running", 120, "the end of fsck", 0.5)
    fsck = web.api("GET", "/fsck")
    check(fsck["state"] == "done" and fsck["report"]["inodes"] > 3 and not fsck["report"]["found"], f"fsck: {fsck}")
    wait_for(lambda: web.api("GET", "/status")["scrub"]["last_complete"], 60, "the end of the scrub", 0.5)
    upgrade = web.api("POST", "/upgrade/finish")
    check(upgrade["level"] == upgrade["newest"], f"the upgrade is at {upgrade}")
    web.api("PUT", "/tls", required=True)
    check(web.command("cluster", "tls").out == "tls: required\n", "TLS is not required")
    web.api("PUT", "/nodes/2/rack", rack="b")
    wait_for(lambda: web.api("GET", "/nodes")["items"][1]["rack"] == "b", 30, "the node's rack", 0.5)
    web.api("POST", "/nodes/3/remove", 400)  # two nodes would be too few


ADMIN_STEPS = (clients, eviction, locks, exports, directory_quotas_and_space, emptying_the_trash, maintenance)
