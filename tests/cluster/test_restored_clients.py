"""A restored cluster admits only the clients that its backup knows and has not revoked, and reuses no ID."""
import json
import os
import shutil
import signal
from pathlib import Path

from lib import Playground, call, check, claudefs, clean_environment, living, wait_for
from snapshot_tools import admin
from stores import CheckingStore
from test_backup import use_bucket
from test_enrolment import Client
from test_restore import copies_of, restore

SCENARIO = {"area": "store", "limit": 400, "gate": False}


def new_snapshot_id(pg):
    return json.loads(admin(pg, "snapshot", "create", "default@late", "--json").out)["id"]


def run(context):
    store = CheckingStore(context.work).start()
    try:
        pg = Playground(context.work, nodes=1, mount=False).up()
        pg.wait_level()
        known, revoked = Client(pg, "known"), Client(pg, "revoked")
        admin(pg, "client", "revoke", "revoked")
        admin(pg, "cluster", "tls", "required")
        use_bucket(pg, store)
        wait_for(lambda: copies_of(pg), 180, "a backup", 0.5)
        backup = copies_of(pg)[0]
        late = Client(pg, "late")
        lost_snapshot = new_snapshot_id(pg)
        survivor = pg.mount_again("survivor")

        pg.kill(1)
        shutil.rmtree(pg.data(1))
        pg.start(1)
        pg.wait_level()
        done = restore(pg, store, "", "--take-over", "--copy", backup)
        check(done.code == 0, f"repair: {done.out}{done.err}")
        pg.kill(1)
        pg.start(1)
        pg.wait_level()

        done = call([claudefs(), "mount", "--replace", survivor], 90, env=clean_environment(pg.work))
        check(done.code != 0 and "begun twice" in done.err, f"an old mount joins the restored cluster: {done.err}")
        os.kill(living(f"{pg.directory}/survivor.pid"), signal.SIGKILL)
        wait_for(lambda: "was restored" in Path(pg.directory, "survivor.log").read_text(), 90, "a successor's refusal")
        check(new_snapshot_id(pg) != lost_snapshot, "a snapshot ID is reused")
        known.mount()
        Client(pg, "new", "--root").mount()
        for client in (revoked, late):
            _, done = client.try_mount()
            check(done.code != 0 and "revoked" in done.err, f"client {client.name} is not refused: {done.err}")
        admin(pg, "client", "revoke", "new")
    finally:
        store.stop()
