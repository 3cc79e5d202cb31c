"""The change feed of two mounts and NFS: order, paths, users, consumers, webhooks and gaps."""
import base64
import hmac
import json
import os
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from lib import IS_ROOT, Playground, Skip, call, check, claudefs, clean_environment, must, wait_for
from snapshot_tools import admin, new_volume, refused, snapshot
from test_nfs import Gateway, export

SCENARIO = {"area": "space", "limit": 600, "gate": ["order", "webhook"]}


def changes(pg, *arguments):
    return [json.loads(line) for line in admin(pg, "changes", *arguments, "--json").out.splitlines()]


def expect(records, *expected):
    found = [" ".join(each[key] for key in ("change", "old_path", "path") if key in each) for each in records]
    check(found == list(expected), f"the feed has {found}, not {expected}")


def write(path, text):
    with open(path, "a") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())


def order(pg):
    one = Path(new_volume(pg, "order"))
    two = Path(pg.mount_again("second", volume="order"))
    (one / "a/b").mkdir(parents=True)
    write(one / "a/b/old", "x")
    refused(pg, "changes=on", "changes", "order")
    expect(changes(pg, "order", "--consumer", "c"))
    write(one / "a/b/old", "y")
    (two / "a").rename(two / "moved")
    os.link(one / "moved/b/old", one / "odd\n\udcff")
    (two / "moved/b/old").unlink()
    (one / "odd\n\udcff").chmod(0o600)
    snapshot(pg, "create", "order@s")
    (two / "last").mkdir()
    must(["sync", two])
    everything = changes(pg, "order", "--consumer", "c")
    expect(everything, "written /a/b/old", "renamed /a /moved", "linked /odd\n\ufffd", "removed /moved/b/old",
           "attributes /odd\n\ufffd", "created /last")
    check(everything[0]["size"] == 2 and everything[0]["uid"] == os.geteuid(), f"the write is {everything[0]}")
    for done, each in enumerate(everything, 1):
        check(changes(pg, "order", "--since", each["cursor"]) == everything[done:], f"resuming after {each}")
    check(len(admin(pg, "changes", "order").out.splitlines()) == len(everything), "a name breaks its line")
    expect(changes(pg, "order", "--since", "@s"), "created /last")
    expect(changes(pg, "order/moved/b"), "renamed /a /moved", "removed /moved/b/old")
    refused(pg, "future", "changes", "order", "--consumer", "c", "--since", everything[0]["cursor"].replace("-0", "-7"))
    expect(changes(pg, "order", "--consumer", "c"))
    refused(pg, "has consumers", "volume", "set", "order", "changes=off")
    admin(pg, "changes", "order", "--delete-consumer", "c")
    for switch in ("off", "on"):
        admin(pg, "volume", "set", "order", f"changes={switch}")
    admin(pg, "changes", "order", "--since", everything[-1]["cursor"], code=3)


def users(pg):
    if not IS_ROOT:
        raise Skip("needs root")
    top = Path(new_volume(pg, "users"))
    top.chmod(0o777)
    must(["sync", top])
    admin(pg, "volume", "set", "users", "changes=on")
    call(["sh", "-c", "echo x > local; sync local"], cwd=top, preexec=lambda: os.setuid(4321))
    export(pg, "add", "users", "--to", "127.0.0.1")
    gateway = Gateway(pg).start()
    must(["nfs-cp", __file__, gateway.url("/users/remote") + "&uid=1234"])
    gateway.stop()
    found = {(each["path"], each["uid"]) for each in changes(pg, "users", "--kind", "written")}
    check(found == {("/local", 4321), ("/remote", 1234)}, f"the writers are {found}")


def webhook(pg):
    """The receiver refuses the first request, and the sender is killed during the third."""
    top, key, posts, senders = Path(new_volume(pg, "hook", "changes=on")), os.urandom(32), [], []
    secret = Path(pg.work, "secret")
    secret.write_bytes(b"whsec_" + base64.b64encode(key) + b"\r\n")

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["content-length"]))
            signed = f"{self.headers['webhook-id']}.{self.headers['webhook-timestamp']}.".encode() + body
            is_signed = self.headers["webhook-signature"].encode() == b"v1," + base64.b64encode(
                hmac.digest(key, signed, "sha256"))
            posts.append(json.loads(body)["data"] if is_signed and len(posts) not in (0, 2) else [])
            if len(posts) == 3:
                senders[0].kill()
                return
            self.send_response_only(204 if posts[-1] else 503)
            self.end_headers()

    names = [f"/{number}" for number in range(350)]
    for name in names:
        Path(f"{top}{name}").write_text("x")
    must(["sync", top])
    with HTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        words = ["changes", "hook", "--consumer", "w", "--kind", "created", "--secret-file", secret, "--webhook",
                 f"http://127.0.0.1:{server.server_port}/"]
        senders.append(subprocess.Popen([claudefs(), *words, "--follow", "--cluster", pg.cluster_file],
                                        env=clean_environment(pg.work), stderr=subprocess.DEVNULL))
        try:
            senders[0].wait(120)
        finally:
            senders[0].kill()
        admin(pg, *words)
        server.shutdown()
    received = {each["cursor"]: each["path"] for post in posts for each in post}
    check(list(received.values()) == names and list(received) == sorted(received), f"received {received}")


def gap(pg):
    top = Path(new_volume(pg, "gap", "changes=5s"))
    for name in ("renamed", "removed"):
        write(top / name, "x")
    snapshot(pg, "create", "gap@base")
    expect(changes(pg, "gap", "--consumer", "slow", "--since", "now"))
    (top / "renamed").rename(top / "new")
    (top / "removed").unlink()

    def alerts():
        return "has missed changes" in call([claudefs(), "status", "--cluster", pg.cluster_file]).out
    wait_for(alerts, 90, "the alert", 2)
    check("--resync" in admin(pg, "changes", "gap", "--consumer", "slow", code=3).err, "no remedy is named")
    admin(pg, "volume", "set", "gap", "changes=1h")
    expect(changes(pg, "gap", "--consumer", "slow", "--resync"), "gap", "renamed /renamed /new", "removed /removed")
    write(top / "new", "y")
    expect(changes(pg, "gap", "--consumer", "slow"), "written /new")
    wait_for(lambda: not alerts(), 90, "the end of the alert", 2)


def run(context):
    pg = Playground(context.work, mount=False).up()
    pg.wait_level()
    for step in (order, users, webhook, gap):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, pg, limit=300)
    pg.fsck()
