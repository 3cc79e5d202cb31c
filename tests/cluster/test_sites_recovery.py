"""Programs run while the link is cut or their site is killed, and every recovery point passes their checks."""
import json
import os
import random
import shutil
import subprocess
import time
from pathlib import Path

import site_programs
from gateway import Gateway
from lib import IS_ROOT, check, kill_group, must, noise, note, wait_for
from site_tools import await_recovery_point, distant_sites, pair_status, wait_for_sync
from snapshot_tools import admin, refused, snapshot
from wl_apps import Postgres

SCENARIO = {"area": "sites", "limit": 3600, "gate": ["few_cuts", "at_limits"]}


def start_postgres(pg):
    database = Postgres(f"{pg.mount}/postgres", pg.work, pg.work)
    database.run("initdb", "-D", database.data, "-A", "trust", "-U", "tester", "--data-checksums", "--no-locale",
                 "--no-sync", "--wal-segsize=1", limit=600)
    with open(f"{database.data}/postgresql.conf", "a") as settings:
        settings.write("fsync = off\nmin_wal_size = 2MB\nmax_wal_size = 4MB\n")
    database.start()
    database.run("pgbench", "-i", "-q", "-s", "1", limit=600)
    return database, subprocess.Popen([*database.user, f"{database.programs}/pgbench", "-n", "-T", "7200", "-R", "10"],
                                      env=database.env, cwd="/", stdout=subprocess.DEVNULL, start_new_session=True)


def check_postgres(top):
    database = Postgres(f"{top}/unused", top, top)
    database.data = f"{top}/postgres/data"
    os.unlink(f"{database.data}/postmaster.pid")
    database.start()
    try:
        count = database.check_sums()
        database.run("pg_amcheck", "--install-missing", "--heapallindexed", "-t", "pgbench_*", "postgres")
    finally:
        database.stop("fast")
    database.run("pg_checksums", "--check", "-D", database.data)
    return count


def check_programs(pg, source):
    """Returns how far each had come. The checks recover a copy."""
    top = Path(pg.work, "copy")
    must(["cp", "-a", source, top], 600)
    reached = {name: verify(top / name) for name, verify in site_programs.CHECKS.items()}
    if (top / "postgres").exists():
        reached["postgres"] = check_postgres(str(top))
    shutil.rmtree(top)
    return reached


def interrupt(a, b, wan, moments):
    """Returns the point that the second site had at each moment."""
    chance, points = random.Random(1), []
    for moment in range(moments):
        await_recovery_point(b)
        time.sleep(chance.uniform(0, 3))
        kills = moment % 3 == 2
        if kills:
            a.kill(1)
        else:
            wan.cut()
        wait_for(lambda: pair_status(b)["state"] == "disconnected", 60, "the cut")
        points.append(pair_status(b)["recovery_point"]["snapshot"])
        snapshot(b, "hold", f"default@{points[-1]}")
        if kills:
            a.start(1)
        wan.is_up = True
    return points


def promote(a, b, wan):
    """The link is lost for good, after a file has arrived that is newer than the last point."""
    admin(b, "site", "set", "--recovery-interval", "1h")
    refused(a, "no recovery point", "site", "promote", "--from-recovery-point")
    for number in range(20):  # a point may be under way
        Path(a.mount, f"later{number}").write_text("later")
        wait_for(Path(b.mount, f"later{number}").exists, 120, "the later file")
        point = pair_status(b)["recovery_point"]["snapshot"]
        if not Path(b.mount, ".snapshots", point, f"later{number}").exists():
            break
    wan.cut()
    check("s old: default@recovery-" in admin(b, "site", "status").out, "status lacks the point's age")
    web = Gateway(b).sign_in()
    wait_for(lambda: any("_recovery_point_age_seconds{" in name for name in web.metrics()), 60, "the metric")
    done = json.loads(admin(b, "site", "promote", "--from-recovery-point", "--json", limit=900).out)
    check(done["pairs"][0]["state"] == "paused", f"promote says {done}")
    later = f"later{number}"
    kept = Path(b.mount, ".snapshots", done["restore"]["previous_state"], later)
    check(kept.read_text() == "later" and not Path(b.mount, later).exists(), "what arrived later is not set aside")
    own = done["restore"]["previous_state"]
    for every in (f"default@{own}%", "default@%"):
        check(snapshot(b, "delete", "--dry-run", every)["snapshots"] == [own], f"{every} has a recovery point")
    refused(b, "either recovery points", "snapshot", "delete", f"default@{own}%{point}")
    Path(b.mount, "stray").write_text("stray")
    must(["sync", f"{b.mount}/stray", b.mount])
    again = web.api("POST", "/volumes/default/sites/promote", from_recovery_point=True)
    check(again["restore"]["failed"] == 0 and not Path(b.mount, "stray").exists(), f"the API's promote says {again}")
    changed = web.api("PATCH", "/volumes/default/sites", recovery_seconds=7200)["items"][0]
    wait_for(lambda: pair_status(b)["recovery_point"]["interval_seconds"] == 7200, 60, f"the interval of {changed}")


def cuts(work, moments, with_postgres):
    os.mkdir(work)
    with distant_sites(work, nodes=1) as (a, b, wan):
        admin(a, "site", "set", "--recovery-interval", "off")
        admin(b, "site", "set", "--recovery-interval", "2s")
        for each in snapshot(a, "list", "default", "--no-space"):
            if not each["temporary"] and each["state"] == "ready":
                snapshot(a, "delete", f"default@{each['name']}")
        database, processes = None, []
        try:
            if with_postgres:
                database, load = start_postgres(a)
                processes.append(load)
            processes += [site_programs.start(name, f"{a.mount}/{name}") for name in site_programs.CHECKS]
            points = interrupt(a, b, wan, moments)
            promote(a, b, wan)
            check(all(process.poll() is None for process in processes), "a program has failed")
        finally:
            for process in processes:
                kill_group(process)
            if database:
                database.stop("immediate")
        a.destroy()
        before = {}
        for source in [*(f"{b.mount}/.snapshots/{point}" for point in points), b.mount]:
            reached = check_programs(b, source)
            note(f"{os.path.basename(source)}: {reached}")
            check(all(reached[name] >= count for name, count in before.items()), f"{reached} follows {before}")
            before = reached
        b.fsck()
        b.destroy()
    return f"{moments} moments, up to {before}"


def at_limits(work):
    """A promotion is complete if its result fits, even if old and new files do not both. Else it changes nothing."""
    os.mkdir(work)
    with distant_sites(work, nodes=1) as (a, b, wan):
        admin(b, "quota", "set", "--bytes", "10MiB")
        admin(b, "site", "set", "--recovery-interval", "2s")
        old = {"db": noise("db", 6 << 20), "log": b"old"}
        for name, content in old.items():
            Path(a.mount, name).write_bytes(content)
        wait_for_sync(a, b)
        await_recovery_point(b)
        admin(b, "site", "set", "--recovery-interval", "1h")
        wait_for(lambda: pair_status(b)["recovery_point"]["interval_seconds"] == 3600, 60, "the new interval")
        for name in old:
            with open(Path(a.mount, name), "r+b") as file:
                file.write(b"new")
        wait_for_sync(a, b)

        def check_refusal(reason):
            refused(b, reason, "site", "promote", "--from-recovery-point")
            check(pair_status(b)["state"] != "paused", "a refused promotion has paused the pair")
            check(Path(b.mount, "log").read_bytes() == b"new", "a refused promotion has changed a file")

        admin(b, "quota", "set", "--bytes", "5MiB")
        check_refusal("quota")
        admin(b, "quota", "set", "--bytes", "10MiB")
        if IS_ROOT:
            must(["chattr", "+i", Path(b.mount, "db")])
            check_refusal("immutable")
            must(["chattr", "-i", Path(b.mount, "db")])
        wan.cut()
        admin(b, "site", "promote", "--from-recovery-point")
        check({name: Path(b.mount, name).read_bytes() for name in old} == old, "the files are not those of the point")
        b.fsck()
        a.destroy()
        b.destroy()


def at_snapshot_limit(work):
    os.mkdir(work)
    with distant_sites(work, nodes=1) as (a, b, wan):
        admin(a, "volume", "create", "lab")
        admin(b, "tenant", "create", "physics")
        admin(b, "volume", "create", "lab", "tenant=physics")
        token = admin(b, "site", "token", "--volume", "lab").out
        admin(a, "site", "pair", "--with", b.address(1), "--token", token, "--volume", "lab")
        admin(b, "site", "set", "--volume", "lab", "--recovery-interval", "2s")
        kept = Path(b.mount_again("lab", volume="lab"), "kept")
        kept.write_bytes(noise("kept", 1 << 20))
        snapshot(b, "create", "lab@keeps")
        kept.write_bytes(b"")
        must(["sync", kept])
        admin(b, "tenant", "set", "physics", "--snapshot-bytes", "1KiB")
        await_recovery_point(b, "--volume", "lab")
        wait_for(lambda: json.loads(admin(b, "tenant", "list", "--json").out)[0]["snapshot_bytes"], 300,
                 "the measurement", 2)
        refused(b, "--snapshot-bytes", "site", "promote", "--volume", "lab", "--from-recovery-point")
        check(pair_status(b, "lab")["state"] != "paused", "a refused promotion has paused the pair")
        b.umount(str(kept.parent))
        a.destroy()
        b.destroy()


def run(context):
    for step in (at_limits, at_snapshot_limit):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, f"{context.work}/{step.__name__[:4]}", limit=600)
    for name, moments, with_postgres in (("few_cuts", 2, False), ("many_cuts", context.pick(4, 10, 30), True)):
        if not context.only or name in context.only:
            context.steps.run(name, cuts, f"{context.work}/{name[:4]}", moments, with_postgres, limit=3000)
