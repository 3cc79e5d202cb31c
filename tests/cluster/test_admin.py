"""Tokens are listed and cancelled, rights changed, clients and nodes named; status waits, and shows TLS and release."""
import json
import os
import re
from pathlib import Path

from bad_cluster import one_line
from lib import IS_ROOT, Playground, call, check, claudefs, clean_environment, free_ports, must, wait_for

SCENARIO = {"area": "admin", "limit": 240, "gate": True}


def attempt(pg, *arguments, file=None):
    return call([claudefs(), *arguments, "--cluster", file or pg.cluster_file], 120, env=clean_environment(pg.work))


def admin(pg, *arguments, file=None):
    done = attempt(pg, *arguments, file=file)
    check(done.code == 0, f"claudefs {arguments}: exit {done.code}: {done.out}{done.err}")
    return done.out


def admin_json(pg, *arguments):
    return json.loads(admin(pg, *arguments, "--json"))


def tokens(pg, file):
    def enroll(token):
        return call([claudefs(), "enroll", pg.address(1), "--token", token, "--out", file])

    cancelled = admin(pg, "client", "token", "--name", "old").strip()
    (listed,) = admin_json(pg, "client", "tokens")["tokens"]
    check(listed["name"] == "old" and not admin_json(pg, "node", "tokens")["tokens"], f"the list has {listed}")
    admin(pg, "client", "cancel-token", listed["id"])
    one_line(enroll(cancelled), "ask for a new one")

    admin(pg, "volume", "create", "home")
    token = admin(pg, "client", "token", "--name", "web1", "--volume", "home", "--root").strip()
    as_node = ["--join", pg.address(1), "--token", token, "--address", f"127.0.0.1:{free_ports(1)[0]}"]
    one_line(attempt(pg, "server", *as_node, "--data", pg.work + "/wrong", file=file), "for a client")
    check(not admin_json(pg, "client", "list")["enrolled"], "a refused join has enrolled a client")
    check(pg.address(1) + "/home" in enroll(token).out, "enroll does not suggest the client's volume")


def rights(pg, file):
    mount = os.path.join(pg.work, "web1.mnt")
    os.mkdir(mount)
    one_line(attempt(pg, "mount", pg.address(1), mount, file=file), "'default'", "'home'")
    for arguments in (["scrub"], ["client", "list"]):
        one_line(attempt(pg, *arguments, file=file), "on a node")
    admin(pg, "client", "set-rights", "web1", "--volume", "default", "--read-only")
    wait_for(lambda: attempt(pg, "mount", pg.address(1), mount, file=file).code == 0, 30, "the new volume mounts")
    (session,) = wait_for(lambda: admin_json(pg, "client", "list")["sessions"], 30, "the mount is listed")
    check(session["tls"] is True and session["version"] == pg.status()["nodes"][0]["version"], str(session))
    pg.umount(mount)
    one_line(attempt(pg, "mount", pg.address(1) + "/home", mount, file=file), "only 'default'")
    admin(pg, "client", "renew", file=file)
    admin(pg, "mount", pg.address(1), mount, file=file)
    check(os.statvfs(mount).f_flag & os.ST_RDONLY, "the renewed certificate is not read-only")
    pg.umount(mount)
    check("Client 1 is shut out: web1" in admin(pg, "client", "revoke", "web1"), "revoke does not name the client")


def maintenance(pg):
    one_line(attempt(pg, "node", "maintenance", "127.0.0.1"), "has nodes 1, 2, 3")
    admin(pg, "node", "maintenance", pg.address(1))
    one_line(attempt(pg, "node", "maintenance", "2"), "maintenance of node 1")
    wait_for(lambda: [node["id"] for node in pg.status()["nodes"] if node["maintenance"]] == [1], 30, "maintenance")
    pg.kill(1)
    check(admin_json(pg, "node", "token")["address"] != pg.address(1), "a token names a stopped node")
    check(attempt(pg, "status", "--wait", "healthy", "--timeout", "1").code == 3, "the wait does not time out")
    admin(pg, "status", "--wait", "available")


def root_pairs_devices(pg):
    """The server's user keeps its files."""
    data, fast = Path(pg.data(1)), Path(pg.fast(1))
    os.chmod(pg.work, 0o755)
    must(["chown", "-R", "65534:65534", data])
    fast.mkdir()
    for name in ("journal", "meta", "raft"):
        (data / name).rename(fast / name)
    admin(pg, "server", "--data", data, "--fast", fast, "--pair-devices")
    of_root = [path for path in [fast, *fast.iterdir(), *data.iterdir()] if path.stat().st_uid == 0]
    check(not of_root, f"root owns {of_root}")


def run(context):
    version = must([claudefs(), "--version"]).out
    check(re.fullmatch(r"claudefs [\d.]+ \(\w+\)\n", version), f"--version prints {version}")
    pg = Playground(context.work, mount=False).up()
    status = admin_json(pg, "status", "--wait", "healthy")
    check(status["cluster"]["state"] == "healthy", f"the wait ended early: {status['alerts']}")
    check({node["tls"] for node in status["nodes"]} == {"required"}, "a new cluster does not require TLS")
    one_line(attempt(pg, "cluster", "tls", "offered"), "remove it on every node")
    file = os.path.join(context.work, "web1.toml")
    tokens(pg, file)
    rights(pg, file)
    maintenance(pg)
    if IS_ROOT:
        root_pairs_devices(pg)
