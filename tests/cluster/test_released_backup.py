"""`setup --restore` brings back every file from a bucket that the previous release wrote, by the passphrase alone."""
import os
import time
from unittest import mock

from lib import Playground, Skip, check, free_ports
from stores import MinioStore
from test_backup import compare, restore, use_bucket, wait_for_backup
from test_restore import describe, write_tree
from test_setup import Machine

SCENARIO = {"area": "store", "limit": 300, "gate": True}


def run(context):
    if not os.environ.get("CLAUDEFS_PREVIOUS"):
        raise Skip("CLAUDEFS_PREVIOUS does not name the executable of the previous release")
    store = MinioStore(context.work).start()
    try:
        with mock.patch.dict(os.environ, CLAUDEFS_BIN=os.environ["CLAUDEFS_PREVIOUS"]):
            old = Playground(context.work, size="600MiB").up()
            write_tree(old.mount, 1)
            old.remount()
            before = describe(old.mount)
            use_bucket(old, store)
            wait_for_backup(old, 0)
            old.destroy()
        machine = Machine(context.work, 1, free_ports(1)[0])
        lost = time.time()
        done = restore(machine, store, "--take-over", "--machines", "1")
        check(done.code == 0 and "are lost" not in done.out, f"setup --restore: {done.out}{done.err}")
        compare(machine, before)
        wait_for_backup(machine, lost)
    finally:
        store.stop()
    return f"{len(before)} names are back, and backed up again"
