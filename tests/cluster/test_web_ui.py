"""The web UI in Chromium, behind a proxy's subpath: web/tests/browser.ts. Screenshots go to build/web/screenshots."""
import json
import shutil
from pathlib import Path

from gateway import Gateway, light_load
from lib import ROOT, Playground, Skip, check, must

SCENARIO = {"area": "admin", "limit": 600, "gate": False}
MARKUP_NAME = "<img src=x onerror=alert(1)>=1+1\n\udcff.txt"


def run(context):
    if not (shutil.which("chromium") and shutil.which("npm")):
        raise Skip("install npm, and run tools/setup browser")
    must([f"{ROOT}/tools/check-web", "--install"], 300)
    script = f"{ROOT}/build/web/browser.mjs"
    must(["esbuild", f"{ROOT}/web/tests/browser.ts", f"--outfile={script}"])
    pg = Playground(context.work, nodes=4, size="1GiB", trash_hours=1).up()
    web = Gateway(pg)
    names = [MARKUP_NAME, *(f"result-{number:02}.csv" for number in range(30))]
    for name in names:
        Path(pg.mount, name).write_text("content")
    with pg.fresh_mount() as mount:
        for name in names:
            Path(mount, name).unlink()
    pg.wait_whole()

    def browse(part):
        settings = {"port": web.port, "password": web.password, "state": web.state, "part": part,
                    "chromium": shutil.which("chromium"), "screenshots": f"{ROOT}/build/web/screenshots"}
        must(["node", script, json.dumps(settings)], 400)

    with light_load(pg.mount, 0.05):
        browse("healthy")
    check(Path(pg.mount, MARKUP_NAME).read_text() == "content", "the UI did not restore the file")
    check(pg.status()["drain"]["nodes"] == [4], "the UI did not drain node 4")
    pg.umount(pg.mount)
    pg.kill(1)
    pg.kill(2)
    browse("outage")
    pg.destroy()
