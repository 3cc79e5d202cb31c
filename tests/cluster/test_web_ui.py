"""The web UI in Chromium, behind a proxy's subpath: web/tests/browser.ts. Screenshots go to build/web/screenshots."""
import json
import os
from pathlib import Path

from gateway import Gateway, browse, light_load, need_browser
from identity_provider import IdentityProvider
from lib import IS_ROOT, Playground, check, claudefs, free_ports, must
from site_tools import conflicts, wait_for_sync
from snapshot_tools import admin
from stores import Store

SCENARIO = {"area": "admin", "limit": 1800, "gate": False}
MARKUP_NAME = "<img src=x onerror=alert(1)>=1+1\n\udcff.txt"
MIB_BY_VOLUME = {"datasets": {"imagenet": 21, "speech/raw": 9, "speech": 4}, "home": {"ada": 8, "otto": 5, "vera": 2}}


def fill_volumes(web: Gateway) -> None:
    for volume, sizes in MIB_BY_VOLUME.items():
        web.api("POST", "/volumes", name=volume)
        with web.pg.fresh_mount(volume=volume) as mount:
            for uid, (directory, mib) in enumerate(sizes.items(), 1001):
                file = Path(mount, directory, "data")
                file.parent.mkdir(parents=True, exist_ok=True)
                file.write_bytes(b"x" * (mib << 20))
                if IS_ROOT:
                    os.chown(file, uid, 100)
        for directory in sizes:
            web.api("PATCH", f"/volumes/{volume}/quota", kind="directory", path=directory, limit_bytes=32 << 20)


def one_cluster(work: str) -> None:
    store = Store(work).start()
    pg = Playground(work, nodes=4, size="1GiB", trash_hours=1).up()
    web = Gateway(pg)
    (proxy_port,) = free_ports(1)
    provider = IdentityProvider(work, f"https://127.0.0.1:{proxy_port}/storage/")
    web.restart(*provider.options())
    names = [MARKUP_NAME, *(f"result-{number:02}.csv" for number in range(30))]
    for name in names:
        Path(pg.mount, name).write_text("content")
    with pg.fresh_mount() as mount:
        for name in names:
            Path(mount, name).unlink()
    pg.wait_whole()
    fill_volumes(web.sign_in())
    with light_load(pg.mount, 0.05):
        browse(web, "healthy", proxyPort=proxy_port, store={
            "endpoint": store.options()[1], "bucket": "cold", "access_key": store.key, "secret_key": store.secret})
    check(Path(pg.mount, MARKUP_NAME).read_text() == "content", "the UI did not restore the file")
    check(json.loads(web.command("export", "list", "--json").out)[0]["read_only"], "the UI did not change the export")
    status = pg.status()
    check(status["drain"]["leaving"] == [4] or len(status["nodes"]) == 3, "the UI did not remove node 4")
    web.api("POST", "/volumes", name="longest" + "w" * 56, audit="on", trash="off", encryption="off")
    browse(web, "pages")
    pg.umount(pg.mount)
    pg.kill(1)
    browse(web, "degraded")
    pg.kill(2)
    browse(web, "outage")
    provider.stop()
    pg.destroy()
    store.stop()


def two_sites(work: str) -> None:
    a, b = Playground(work, "sites"), Playground(work, "sites/site-2")
    a.verb("up", "--sites", "2", "--mount", a.mount, "--size", "1GiB")
    b.mount = a.mount + "-2"
    wait_for_sync(a, b)
    web = Gateway(a).sign_in()
    web.api("POST", "/volumes/default/sites/pause")
    for pg, text in ((a, "first"), (b, "second")):
        for name in ("report.txt", MARKUP_NAME):
            Path(pg.mount, name).write_text(text)
        must(["sync", pg.mount])
    admin(b, "volume", "create", "archive")
    token = admin(b, "site", "token").out.strip()
    browse(web, "sites", pairing={"volume": "archive", "address": b.address(1), "token": token})
    wait_for_sync(a, b)
    check(Path(b.mount, "report.txt").read_text() == "first", "the UI did not keep the losing version")
    check(len(conflicts(b)) == 1, "the UI did not resolve exactly one conflict")


def tenants_and_qos(work: str) -> None:
    pg = Playground(work, "tenants", nodes=1, size="1GiB").up()
    web = Gateway(pg)
    with light_load(pg.mount, 0.05):
        browse(web, "tenants")
    tenants = json.loads(web.command("tenant", "list", "--json").out)
    found = [(each["name"], each["limit_bytes"], each["limit_inodes"], len(each["volumes"])) for each in tenants]
    check(found == [("physics", 2 << 30, 5000, 2)], f"the UI left these tenants: {tenants}")
    rules = json.loads(web.command("qos", "list", "--json").out)
    settings = {rule["scope"]: [rule[key] for key in ("max_write", "min_write", "max_ops", "p99_us")] for rule in rules}
    expected = {"total": [1 << 30, 0, 0, 0], "tenant": [200 << 20, 10 << 20, 0, 0], "volume": [0, 0, 0, 2_500_500]}
    check(settings == expected, f"the UI left these rules: {rules}")
    pg.destroy()


def careful_forms(work: str) -> None:
    pg = Playground(work, "forms", nodes=1, size="1GiB", mount=False).up()
    pg.wait_level()
    for line in ("volume create lab index=on", "snapshot create lab@monday", "tenant create clinic --inodes 900",
                 "export add lab --to 127.0.0.1 --ro --sec krb5p", "quota set --volume lab --user 1 --inodes 500",
                 "qos set --volume lab --max-ops 5000", "qos set --tenant clinic --weight 50",
                 "s3 bucket add results lab/results", "s3 key create --user 7:8 --bucket results"):
        admin(pg, *line.split())
    token = admin(pg, "client", "token", "--name", "gpu-17").out.split()[0]
    must([claudefs(), "enroll", pg.address(1), "--token", token, "--out", Path(work, "gpu-17.toml")])
    admin(pg, "qos", "set", "--client", "gpu-17", "--weight", "50")
    web = Gateway(pg).sign_in()
    web.api("POST", "/users", name="ann", role="admin", password="another long password", tenant="clinic")
    web.sign_in("ann", "another long password").api("POST", "/api-tokens", name="backup", role="viewer")
    web.sign_in()

    def settings() -> list[object]:
        lines = ("export list", "s3 bucket list", "tenant list", "volume list", "quota show --volume lab --user 1")
        rules = [rule["max_ops"] for rule in web.api("GET", "/qos")["items"]]
        return [rules, web.api("GET", "/users"), *(admin(pg, *line.split()).out for line in lines)]

    before = settings()
    with pg.fresh_mount(volume="lab"):
        browse(web, "forms")
    for old, new in zip(before, settings(), strict=True):
        check(old == new, f"a form that creates has changed\n{old}\nto\n{new}")
    pg.destroy()


def run(context):
    need_browser()
    for step in (one_cluster, tenants_and_qos, careful_forms, two_sites):
        if not context.only or step.__name__ in context.only:
            step(context.work)
