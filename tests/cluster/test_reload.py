"""SIGHUP to a server: the log file anew, options from a changed file, HTTPS and a token for the metrics; a mistake changes nothing."""
import http.client
import os
import signal
import subprocess

from lib import check, claudefs, clean_environment, free_ports, living, must, read_page, wait_for

SCENARIO = {"area": "admin", "limit": 60, "gate": True}


class Node:
    """One server with a configuration file of its own."""

    def __init__(self, work):
        self.work, self.port = work, free_ports(1)[0]
        self.log, self.config, self.pid_file = (os.path.join(work, name) for name in ("log", "server.toml", "pid"))

    def write(self, **options):
        fixed = {"listen": "127.0.0.1:%d" % self.port, "data": os.path.join(self.work, "data"), "size": "512MiB", "log-file": self.log,
                 "pid-file": self.pid_file}
        lines = ["%s = %s" % (name.replace("_", "-"), value if isinstance(value, int) else '"%s"' % value)
                 for name, value in {**fixed, **options}.items()]
        with open(self.config, "w") as file:
            file.write("\n".join(lines).replace("= True", "= true") + "\n[mount]\ncache = \"1GiB\"\n")

    def start(self):
        self.process = subprocess.Popen([claudefs(), "server", "--config", self.config], env=clean_environment(self.work),
                                        stdin=subprocess.DEVNULL)
        wait_for(lambda: "serving" in self.said(), 30, "the start of the server", 0.1)

    def said(self):
        try:
            with open(self.log) as file:
                return file.read()
        except FileNotFoundError:
            return ""

    def reload(self, expected):
        """Gives what the log says from then on, once `expected` stands there."""
        before = len(self.said())
        os.kill(living(self.pid_file), signal.SIGHUP)
        wait_for(lambda: expected in self.said()[before:], 10, "'%s' in the log after SIGHUP" % expected, 0.05)
        return self.said()[before:]

    def page(self, *arguments):
        return read_page(self.port + 1000, *arguments)


def own_certificate(work):
    """A certificate that an administrator has made."""
    names = [os.path.join(work, name) for name in ("page.pem", "page.key")]
    must(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2", "-subj",
          "/CN=localhost", "-addext", "subjectAltName=DNS:localhost", "-out", names[0], "-keyout", names[1]], 30)
    return names


def run(context):
    node = Node(context.work)
    node.write()
    node.start()
    check(node.page()[0] == 200, "the page is not open by default")

    # Logs: what logrotate does.
    os.rename(node.log, node.log + ".1")
    os.kill(living(node.pid_file), signal.SIGHUP)
    wait_for(lambda: "opened anew" in node.said() and "changed=nothing" in node.said(), 10, "a new log file", 0.05)

    # Options that hold at once, and one that does not.
    token = os.path.join(context.work, "token")
    with open(token, "w") as file:
        file.write("correct horse\n")
    node.write(log_level="debug", scrub_days=3, cache="128MiB", metrics_tls=True, metrics_token_file=token)
    said = node.reload("restart the node")
    check('changed="log-level, metrics-tls, metrics-token-file, scrub-days"' in said, said)
    check("options=cache" in said, said)
    trust = must([claudefs(), "cluster", "certificate", "--cluster", os.path.join(context.work, "data", "cluster.toml")], 10).out
    check(node.page("correct horse", trust)[0] == 200, "the page with the right token")
    check("claudefs_build_info" in node.page("correct horse", trust)[1], "the page has no figures")
    check(node.page("correct hors", trust)[0] == 401 and node.page(None, trust)[0] == 401, "a wrong token is accepted")
    check(node.page(None, trust, "/healthz") == (200, "ok\n"), "/healthz asks for a token")
    before = len(node.said())
    try:
        status = node.page()[0]
    except (http.client.HTTPException, OSError):
        status = None
    check(status is None, "the page answers without TLS: %s" % status)
    wait_for(lambda: "speaks no TLS" in node.said()[before:], 10, "a line about a reader without TLS", 0.05)

    # A certificate of one's own, and then a mistake: nothing changes.
    certificate, key = own_certificate(context.work)
    node.write(metrics_tls=True, metrics_certificate=certificate, metrics_key=key)
    node.reload("read again")
    with open(certificate) as file:
        trust = file.read()
    check(node.page(None, trust)[0] == 200, "the page with another certificate")
    for wrong, why in (({"scrub_dys": 3}, "there is no option scrub-dys"), ({"scrub_days": 0}, "scrub-days"), ({"cache": "1"}, "--cache 1"),
                       ({"metrics_token_file": "/nowhere"}, "/nowhere"), ({"metrics_certificate": certificate}, "belong together"),
                       ({"metrics_tls": True, "metrics_certificate": certificate, "metrics_key": token}, "no private key")):
        node.write(**wrong)
        said = node.reload("stay as they were")
        check(why in said and " error " in said, "%s: %s" % (wrong, said))
        check(node.page(None, trust)[0] == 200, "a mistake changed the page: %s" % wrong)
    node.write(metrics="off")
    node.reload("read again")
    try:
        check(False, "the page is still there: %s" % (node.page(),))
    except ConnectionRefusedError:
        pass
    check(node.process.poll() is None, "the server has ended")
    node.process.terminate()
    check(node.process.wait(30) == 0, "the server ended with %s" % node.process.returncode)
    return "6 mistakes changed nothing"
