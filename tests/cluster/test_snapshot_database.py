"""Snapshots of PostgreSQL under load are each cloned, started and checked with its own tools."""
import os
import subprocess

from lib import Playground, check, kill_group, wait_for
from snapshot_tools import admin, snapshot
from wl_apps import Postgres

SCENARIO = {"area": "space", "limit": 1800, "gate": False}


def take_snapshots(pg, database, count):
    """Returns how many transactions were committed before each."""
    database.run("pgbench", "-i", "-q", "-s", "1", limit=180)
    load = subprocess.Popen([*database.user, f"{database.programs}/pgbench", "-n", "-T", "3600", "-c", "4"],
                            env=database.env, cwd="/", stdout=subprocess.DEVNULL, start_new_session=True)
    try:
        committed = [0]
        for number in range(count):
            wait_for(lambda: database.check_sums() > committed[-1] + 20, 120, "more transactions")
            committed.append(database.check_sums())
            snapshot(pg, "create", f"default@s{number}")
        check(load.poll() is None, "pgbench has failed")
        return committed[1:]
    finally:
        kill_group(load)


def run(context):
    pg = Playground(context.work).up()
    pg.wait_level()
    database = Postgres(pg.mount, context.work, context.work)
    database.run("initdb", "-D", database.data, "-A", "trust", "-U", "tester", "--data-checksums", "--no-locale",
                 limit=300)
    with open(f"{database.data}/postgresql.conf", "a") as settings:
        settings.write("fsync = off\n")  # then only a true moment is consistent
    database.start()
    committed = take_snapshots(pg, database, context.pick(3, 20, 20))
    database.stop("immediate")
    for number, before in enumerate(committed):
        admin(pg, "clone", f"default@s{number}", f"c{number}")
        with pg.fresh_mount(volume=f"c{number}") as clone:
            database.data = f"{clone}/data"
            os.unlink(f"{database.data}/postmaster.pid")
            database.start()
            check(database.check_sums() >= before, f"snapshot {number} lacks committed transactions")
            database.verify()
            database.stop("fast")
            database.run("pg_checksums", "--check", "-D", database.data)
    pg.fsck()
    return f"{len(committed)} clones, of {committed[0]} to {committed[-1]} transactions"
