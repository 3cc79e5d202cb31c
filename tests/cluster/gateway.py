"""A playground's management gateway, an API client that checks replies against the OpenAPI description, and load."""
import contextlib
import http.client
import itertools
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import threading
from pathlib import Path

import jsonschema
from lib import ROOT, Skip, call, check, claudefs, clean_environment, living, metrics, must, noise, wait_for


def type_or_null(validator, types, value, schema):
    """OpenAPI adds `nullable` to JSON Schema."""
    if value is not None or not schema.get("nullable"):
        yield from jsonschema.Draft4Validator.VALIDATORS["type"](validator, types, value, schema)


Validator = jsonschema.validators.extend(jsonschema.Draft4Validator, {"type": type_or_null})


class Gateway:
    def __init__(self, pg):
        self.pg, self.state = pg, os.path.join(pg.directory, "web")
        self.start()
        self.description = json.loads(self.send("GET", "/api/v1/openapi.json")[1])
        self.succeeded = set()

    def start(self):
        printed = self.pg.verb("up", "--web").out
        found = re.search(r"https://127.0.0.1:(\d+) +user admin, initial password (\w+)", printed)
        check(found, f"playground up does not say how to sign in:\n{printed}")
        self.port, self.password, self.token = int(found[1]), found[2], ""
        self.metrics_address = f"127.0.0.1:{self.port + 1}"
        self.url = f"https://127.0.0.1:{self.port}/"
        self.trust = ssl.create_default_context(cafile=os.path.join(self.state, "certificate.pem"))

    def restart(self, *options: str) -> None:
        """At the same address, with further options."""
        pid_file, log = Path(self.state, "pid"), Path(self.state, "log")
        os.kill(living(pid_file), signal.SIGTERM)
        wait_for(lambda: not living(pid_file), 60, "the end of the gateway")
        starts = log.read_text().count("serving")
        command = [claudefs(), "web", "--cluster", self.pg.cluster_file, "--state", self.state, "--log-file", log,
                   "--listen", f"127.0.0.1:{self.port}", "--metrics", self.metrics_address, *options]
        pid_file.write_text(str(subprocess.Popen(command, env=clean_environment(self.pg.work)).pid))
        wait_for(lambda: log.read_text().count("serving") > starts, 60, "the gateway's start")

    def send(self, method, target, body=None):
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=180, context=self.trust)
        with contextlib.closing(connection):
            connection.request(method, target, body and json.dumps(body), headers)
            response = connection.getresponse()
            self.warning = response.getheader("Warning", "")
            return response.status, response.read()

    def operations(self):
        return [(method.upper(), path, operation) for path, methods in self.description["paths"].items()
                for method, operation in methods.items() if method != "parameters"]

    def validate(self, value, described):
        schema = described["content"]["application/json"]["schema"]
        Validator({**schema, "components": self.description["components"]}).validate(value)

    def api(self, method, target, expect=200, **body):
        status, text = self.send(method, "/api/v1" + target, body or None)
        check(status == expect, f"{method} {target}: status {status} instead of {expect}: {text}")
        reply = json.loads(text)
        if status != 200:
            self.validate(reply, self.description["components"]["responses"]["Error"])
            return reply["message"]
        (operation,) = (operation for verb, path, operation in self.operations()
                        if verb == method and re.fullmatch(re.sub(r"{\w+}", "[^/]+", path), target.split("?")[0]))
        if body:
            self.validate(body, operation["requestBody"])
        self.validate(reply, operation["responses"]["200"])
        self.succeeded.add(operation["operationId"])
        return reply

    def sign_in(self, name="admin", password=None):
        self.token = self.api("POST", "/session", name=name, password=password or self.password)["token"]
        return self

    def metrics(self):
        return metrics(self.metrics_address)

    def command(self, *words):
        return call([claudefs(), *words, "--cluster", self.pg.cluster_file], env=clean_environment(self.pg.work))

    def wait_for_problem(self, kind, state):
        """Until the metrics, the API and `claudefs why` all name it."""
        def named():
            health = self.api("GET", "/health")
            check(health["state"] == state and kind in [each["kind"] for each in health["problems"]], str(health))
            series = (f'claudefs_cluster_problems{{kind="{kind}"}}', f'claudefs_cluster_state{{state="{state}"}}')
            check(all(map(self.metrics().get, series)), f"the metrics lack one of {series}")
            why = self.command("why", "--json")
            return why.code == 3 and kind in [each["kind"] for each in json.loads(why.out)["problems"]]

        wait_for(named, 90, f"the problem {kind}", 0.5)


def need_browser() -> None:
    if not (shutil.which("chromium") and shutil.which("npm")):
        raise Skip("install npm, and run tools/setup browser")
    must([f"{ROOT}/tools/check-web", "--install"], 300)


def browse(web: Gateway, part: str, **more: object) -> None:
    """Runs a part of web/tests/browser.ts."""
    settings = {"port": web.port, "password": web.password, "state": web.state, "part": part, **more,
                "chromium": shutil.which("chromium"), "screenshots": f"{ROOT}/build/web/screenshots"}
    must(["node", f"{ROOT}/web/tests/browser.ts", json.dumps(settings)], 600)


@contextlib.contextmanager
def repeating(action, pause):
    """Calls action(0), action(1) and so on in a thread."""
    done = threading.Event()

    def loop():
        for turn in itertools.takewhile(lambda _: not done.wait(pause), itertools.count()):
            action(turn)

    thread = threading.Thread(target=loop, daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join(60)


def light_load(directory, pause=0.1):
    def write_and_read(turn):
        with open(os.path.join(directory, f"load-{turn % 200}"), "w+b", buffering=0) as file:
            file.write(noise(turn, 65536))
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            os.pread(file.fileno(), 65536, 0)

    return repeating(write_and_read, pause)
