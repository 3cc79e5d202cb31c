"""Servers record alerts and outages without a gateway, and send each once to a webhook and a command."""
import base64
import hmac
import http.server
import json
import threading
from pathlib import Path

from lib import Playground, call, check, claudefs, clean_environment, wait_for

SCENARIO = {"area": "admin", "limit": 400, "gate": False}
SECRET = bytes(range(32))


class Receiver(http.server.BaseHTTPRequestHandler):
    accepted, refused, status = [], [], 204

    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        signed = f"{self.headers['webhook-id']}.{self.headers['webhook-timestamp']}.".encode() + body
        signature = base64.b64encode(hmac.digest(SECRET, signed, "sha256")).decode()
        is_signed = self.headers["webhook-signature"] == "v1," + signature
        status = Receiver.status if is_signed else 401
        (Receiver.accepted if status == 204 else Receiver.refused).extend(json.loads(body)["data"])
        self.send_response(status)
        self.end_headers()

    def log_message(self, *_):
        pass


def having(events, **wanted):
    return [event for event in events if wanted.items() <= event.items()]


def run(context):
    receiver = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
    threading.Thread(target=receiver.serve_forever, daemon=True).start()
    secret, mail = Path(context.work, "secret"), Path(context.work, "mail")
    secret.write_bytes(base64.b64encode(SECRET))
    pg = Playground(context.work, size="1GiB", mount=False)
    pg.variables = {"CLAUDEFS_ALERT_WEBHOOK": f"http://127.0.0.1:{receiver.server_port}/private-path", "no_proxy": "*",
                    "CLAUDEFS_ALERT_SECRET_FILE": str(secret), "CLAUDEFS_ALERT_COMMAND": f"cat >> '{mail}'"}
    pg.up()

    def command(*words):
        return call([claudefs(), *words, "--cluster", pg.cluster_file], env=clean_environment(pg.work))

    def listed(*words):
        done = command(*words, "--json")
        return json.loads(done.out) if done.code == 0 else []

    def wait_sent(**wanted):
        wait_for(lambda: having(Receiver.accepted, **wanted), 150, f"{wanted} at the webhook", 0.5)

    # A refused delivery is an alert, and is retried.
    Receiver.status = 503
    wait_for(lambda: command("alert", "test").code == 0, 60, "a registered sender", 1)
    alerts = wait_for(lambda: [each for each in pg.status()["alerts"] if "cannot send" in each], 60, "the alert", 1)
    check("status 503" in alerts[0] and "private-path" not in alerts[0], alerts[0])
    Receiver.status = 204
    wait_sent(kind="test")

    # A silence hides nothing but the messages, and they come when it ends.
    for wrong in ([], ["--all", "--node", "3"], ["--kind", "Node down"], ["--node", "9"]):
        check(command("alert", "silence", "--for", "1h", *wrong).code != 0, f"a silence with {wrong} is accepted")
    silence = listed("alert", "silence", "--node", "3", "--for", "1h", "--reason", "new\x1b[2Jdisks")
    check("new\\x1b[2Jdisks" in command("alert", "silences").out, "the reason is not shown as text")
    pg.kill(3)
    wait_for(lambda: having(listed("alert", "list"), kind="node_down", node=3, silenced_until=silence["until"]), 90,
             "the silenced alert", 1)
    check(pg.status()["cluster"]["state"] == "degraded", "a silence changes the state")
    check(not having(Receiver.accepted, kind="node_down"), "a silenced alert is sent")
    check(command("alert", "unsilence", silence["id"]).code == 0, "the silence does not end")
    wait_sent(kind="node_down", node=3, type="raised")
    pg.start(3)
    wait_sent(kind="node_down", node=3, type="cleared")
    wait_for(lambda: "cleared node_down" in mail.read_text(), 60, "the mail")

    # The history survives a crash of all nodes, and shows it.
    before = listed("events", "--since", "1d")
    check([each["kind"] for each in having(before, node=3, type="event")] == ["node_down", "node_up"], str(before))
    pg.kill_everything()
    pg.up()
    wait_sent(kind="outage")
    check(listed("events", "--since", "1d")[:len(before)] == before, "the history has changed")
    check("outage" in command("events", "--severity", "critical", "--last", "5").out, "the outage is not shown")
    check(len(having(Receiver.accepted, kind="test")) == mail.read_text().count("nothing is wrong") == 1, "a repeat")
    check("alert silence" in command("audit", "show").out, "the silence is not audited")
    check(mail.read_text().startswith("Subject: ClaudeFS playground: "), mail.read_text())
    pg.destroy()
