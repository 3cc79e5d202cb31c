"""Diskless machines share a join token, and `status` names the certificates and tokens that expire next."""
import contextlib
import json
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from bad_cluster import one_line
from example_site import Site
from gateway import Gateway
from lib import Done, Playground, call, check, claudefs, clean_environment, free_ports, must, release, wait_for
from snapshot_tools import admin, refused

SCENARIO = {"area": "admin", "limit": 400, "gate": ["diskless"]}

DAY = 86_400


def enroll(site: Site, on: list[str], token: str, program: str = "claudefs") -> Done:
    return call([*on, program, "enroll", "host1:7700", "--token", token], env=site.environment)


def shared_token(site: Site, name: str, machines: int) -> str:
    return site.json("client", "token", "--name", name, "--root", "--machines", machines, "--days", 200,
                     "--network", "10.1.0.0/24,fd00::/8")["token"]


def clients_named(site: Site, name: str) -> dict[str, Any]:
    return {each["host"]: each for each in site.json("client", "list")["enrolled"] if each["name"] == name}


def boot_at_once(site: Site, token: str) -> list[int]:
    """Returns the numbers of the machines that were admitted."""
    with contextlib.ExitStack() as running, ThreadPoolExecutor(4) as pool:
        machines = {n: running.enter_context(site.boot(f"gpu{n}", f"10.1.0.{n}")) for n in range(11, 15)}
        outcomes = dict(zip(machines, pool.map(lambda on: enroll(site, on, token), machines.values()), strict=True))
    for done in outcomes.values():
        if done.code != 0:
            one_line(done, "is for 2 machines")
    return [number for number, done in outcomes.items() if done.code == 0]


def reboot_and_revoke(site: Site, token: str, first: int, second: int) -> None:
    before = clients_named(site, "gpu")
    with site.boot(f"gpu{first}", f"10.1.0.{first}") as on:
        check(enroll(site, on, token).code == 0, "a machine cannot enroll after a reboot")
        check(clients_named(site, "gpu") == before, "a reboot has changed the clients")
        site.command("mount", "host1:7700", "/mnt", on=on)
        must([*on, "sh", "-c", "echo result > /mnt/file && sync /mnt/file"])
        wait_for(lambda: "client_certificate" in str(site.json("status")["expiries"]), 60, "the client's report", 1)
        certificate, shared = site.json("status")["expiries"]
        check(abs(certificate["expires"] - time.time() - 90 * DAY) < DAY and f"gpu{first}" in certificate["name"]
              and shared["kind"] == "join_token", f"status has {certificate}, {shared}")
    site.command("client", "revoke", before[f"gpu{first} (10.1.0.{first})"]["client"])
    for number, is_admitted in ((first, False), (second, True)):
        with site.boot("renamed", f"10.1.0.{number}") as on:
            done = enroll(site, on, token)
            check(done.code == 0 if is_admitted else one_line(done, "was revoked"), done.err)


def diskless(work: str) -> None:
    with contextlib.closing(Site(work)) as site:
        site.command("client", "token", "--name", "gpu", "--machines", 2, code=2)
        one_line(site.command("client", "token", "--name", "gpu", "--network", "10.1.0/24", code=1), "is no network")
        token = shared_token(site, "gpu", 2)
        with site.boot("laptop", "10.1.1.5") as on:
            one_line(enroll(site, on, token), "connects from 10.1.1.5")
        admitted = boot_at_once(site, token)
        check(len(admitted) == 2, f"a token for 2 machines admits {admitted}")
        check("2 of 2  10.1.0.0/24,fd00::/8" in site.command("client", "tokens").out, "the token is not listed")
        reboot_and_revoke(site, token, *admitted)
        with site.boot("gpu", f"10.1.0.{admitted[1]}") as on:
            enroll(site, on, token)
            site.command("status", on=on)
            check(site.json("client", "revoke", "gpu", "--all") == {"clients": 1, "tokens": 1}, "not all are revoked")
            wait_for(lambda: one_line(site.command("status", on=on, code=1), "revoked"), 30, "the revocation")
        with site.boot("gpu", f"10.1.0.{admitted[1]}") as on:
            one_line(enroll(site, on, token), "ask for a new one")
        check(site.json("status")["expiries"] == [], "status names what is revoked")


def older_programs(work: str) -> None:
    """They enroll with a shared token within its bound, and see it and cancel it."""
    older = release("CLAUDEFS_0_4_0")
    with contextlib.closing(Site(work)) as site:
        site.command("cluster", "min-client", "any")
        token = shared_token(site, "old", 1)
        for number, code in ((11, 0), (12, 1), (11, 0)):
            with site.boot("old", f"10.1.0.{number}") as on:
                check(enroll(site, on, token, older).code == code, f"machine {number} does not exit with {code}")
        (listed,) = json.loads(must([older, "client", "tokens", "--json"]).out)["tokens"]
        must([older, "client", "cancel-token", listed["id"]])
        check(site.json("client", "tokens")["tokens"] == [], "the token is still valid")


def older_nodes(work: str) -> None:
    """There is no shared token until they are gone for good."""
    older, newer = release("CLAUDEFS_0_4_0"), claudefs()
    os.environ["CLAUDEFS_BIN"] = older
    pg = Playground(work, nodes=1, size="1GiB", mount=False).up()
    pg.wait_level()
    os.environ["CLAUDEFS_BIN"] = newer
    words = ("client", "token", "--name", "gpu", "--network", "127.0.0.1")
    refused(pg, "claudefs cluster upgrade", *words)
    pg.kill(1)
    pg.start(1)
    refused(pg, "claudefs cluster upgrade", *words)
    check(admin(pg, "client", "tokens").out == "There are no unused tokens.\n", "a refused token exists")
    admin(pg, "cluster", "upgrade", "--finish")
    wait_for(lambda: admin(pg, *words), 30, "a shared token at level 5")
    pg.destroy()


def make_certificate(directory: Path, name: str, first_day: int, last_day: int) -> list[Any]:
    """The days count from today. Returns the paths of the certificate and its key."""
    config, key, certificate = (directory / f"{name}.{ending}" for ending in ("cnf", "key", "pem"))
    config.write_text(f"[ca]\ndefault_ca=own\n[own]\ndatabase={name}.db\nnew_certs_dir=.\nrand_serial=yes\n"
                      "default_md=sha256\npolicy=any\n[any]\ncommonName=supplied\n")
    (directory / f"{name}.db").touch()
    request = must(["openssl", "req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", key,
                    "-subj", "/CN=localhost"]).out
    start, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + day * DAY)) for day in (first_day, last_day))
    must(["openssl", "ca", "-batch", "-selfsign", "-notext", "-config", config, "-keyfile", key, "-in", "/dev/stdin",
          "-out", certificate, "-startdate", start, "-enddate", end], cwd=directory, data=request.encode())
    return [certificate, key]


def wait_for_alerts(pg: Playground, state: str, *texts: str) -> None:
    def has_just_those() -> bool:
        status = pg.status()
        found = [alert for alert in status["alerts"] if " expire" in alert]
        check(status["cluster"]["state"] == state and len(found) == len(texts)
              and all(text in alert for text, alert in zip(texts, found, strict=True)), str(status["alerts"]))
        return True

    wait_for(has_just_those, 60, f"the alerts {texts}", 1)


def gateways(work: str) -> None:
    pg = Playground(work, nodes=1, size="1GiB", mount=False).up()
    pg.wait_level()
    web = Gateway(pg).sign_in()
    token = web.api("POST", "/api-tokens", name="monitoring", role="viewer", lifetime="6m")
    check("6m means minutes" in web.warning, f"the warning is {web.warning!r}")
    metric = 'claudefs_cluster_earliest_expiry_timestamp_seconds{kind="api_token"}'
    wait_for(lambda: web.metrics().get(metric) == token["expires"], 60, "the metric", 1)
    check(f"the API token {token['id']} of admin" in admin(pg, "status").out, "status does not name the token")
    check(web.api("GET", "/status")["expiries"][0]["kind"] == "api_token", "the API does not name the token")
    web.api("POST", "/client-tokens", 400, name="gpu", machines=5)
    check(web.api("POST", "/client-tokens", name="gpu", machines=5, networks=["::1"], days=30)["machines"] == 5,
          "the API makes no shared token")
    check(web.api("GET", "/tokens")["items"][0]["networks"] == ["::1"], "the API does not list it")
    wait_for_alerts(pg, "healthy")

    certificate, key = make_certificate(Path(work), "old", -90, -1)
    web.restart("--certificate", certificate, "--key", key)
    certificate, key = make_certificate(Path(work), "soon", -80, 10)
    (port,) = free_ports(1)
    with subprocess.Popen([claudefs(), "s3", "serve", "--cluster", pg.cluster_file, "--address", f"127.0.0.1:{port}",
                           "--metrics", "off", "--certificate", certificate, "--key", key,
                           "--log-file", f"{work}/s3.log"], env=clean_environment(work)) as s3:
        try:
            wait_for_alerts(pg, "degraded", f":{web.port} expired on", f":{port} expires on")
            web.restart()
            wait_for_alerts(pg, "healthy", f":{port} expires on")
        finally:
            s3.terminate()
    check(s3.returncode == 0, f"the S3 gateway ends with {s3.returncode}")
    pg.destroy()


def run(context: Any) -> None:
    for step in (diskless, older_programs, older_nodes, gateways):
        if not context.only or step.__name__ in context.only:
            work = Path(context.work, step.__name__)
            work.mkdir()
            context.steps.run(step.__name__, step, str(work), limit=240)
