"""The only node has a damaged log: it refuses to start and changes nothing, until the loss is accepted."""
import hashlib
import json
import os
import re
import shutil
from pathlib import Path

from bad_cluster import one_line
from lib import Playground, call, check, claudefs, clean_environment, noise, wait_for
from snapshot_tools import wait_for_audit

SCENARIO = {"area": "disks", "limit": 240, "gate": True}
SIZE = 30_000


def command(pg, *arguments):
    return call([claudefs(), *arguments, "--cluster", pg.cluster_file], 90, env=clean_environment(pg.work))


def server(pg, data, *more):
    return command(pg, "server", "--data", data, "--log-file", os.path.join(pg.work, "server.log"), *more)


def write(pg, names):
    for name in names:
        with open(os.path.join(pg.mount, name), "wb", buffering=0) as file:
            file.write(noise(name, SIZE))
            os.fsync(file.fileno())


def unreadable(mount):
    found = set()
    for path in Path(mount).iterdir():
        try:
            # The log may end between the creation of a file and its write.
            check(path.read_bytes() in (noise(path.name, SIZE), b""), f"{path} has wrong content")
        except OSError:
            found.add(path.name)
    return found


def late_record(path):
    records = [found.start() for found in re.finditer(b"CFSR", path.read_bytes())]
    return records[len(records) * 4 // 5]


def flip(path):
    at = late_record(path)
    with path.open("r+b") as file:
        file.seek(at)
        file.write(b"B")


def truncate(path):
    os.truncate(path, late_record(path) + 8)


def checksums(data):
    files = (path for path in data.rglob("*") if path.is_file() and path.name != "lock")
    return {path: hashlib.sha1(path.read_bytes()).digest() for path in files}


def is_refused(pg, damage, name):
    copy = Path(shutil.copytree(pg.data(1), os.path.join(pg.work, "copy")))
    damage(copy / name)
    before = checksums(copy)
    one_line(server(pg, copy), "--accept-data-loss", name.split("/")[0], code=1)
    check(checksums(copy) == before, f"a refused start has changed files, after damage to {name}")
    shutil.rmtree(copy)


def has_alert(pg):
    status = pg.status()
    return status["cluster"]["state"] == "degraded" and any("lost acknowledged" in each for each in status["alerts"])


def run(context):
    pg = Playground(context.work, nodes=1, size="512MiB").up()
    write(pg, [f"old{n}" for n in range(40)])
    pg.kill_everything()
    one_line(server(pg, pg.data(1), "--accept-data-loss"), "no loss to accept", code=1)
    for log in ("raft", "journal"):
        is_refused(pg, flip, f"{log}/00000001.log")
        is_refused(pg, truncate, f"{log}/00000001.log")
        is_refused(pg, shutil.rmtree, log)

    data = Path(pg.data(1))
    flip(data / "raft/00000001.log")
    for directory in ("journal", "shards"):
        shutil.rmtree(data / directory)
    done = server(pg, data, "--accept-data-loss")
    check(done.code == 0, f"the loss is not accepted: {done.err}")
    check(list(data.glob("data-loss/*/00000001.log")), "the damaged log was not kept")
    pg.up()
    fresh = [f"new{n}" for n in range(10)]
    write(pg, fresh)
    done = command(pg, "fsck", "--repair", "--json")
    named = set(re.findall(r"default/(\w+) has lost", json.dumps(json.loads(done.out)["findings"])))
    lost = {path.name for path in Path(pg.mount).glob("old*") if path.stat().st_size != 0}
    check(done.code == 3 and named == lost and len(lost) > 10, f"fsck names {sorted(named)}, not {sorted(lost)}")

    write(pg, lost)  # as from a backup: the same content
    pg.down()
    pg.up()
    check(not unreadable(pg.mount), "files that were written after the recovery cannot be read")
    check(all(Path(pg.mount, name).stat().st_size == SIZE for name in [*fresh, *lost]), "a file is empty")
    pg.fsck()
    wait_for_audit(pg, "server", "failed", "done")
    wait_for(lambda: has_alert(pg), 60, "the alert outlives a restart", 0.5)
    shutil.rmtree(data / "data-loss")
    wait_for(lambda: not has_alert(pg), 30, "the alert ends", 0.5)
    return f"fsck named {len(lost)} files"
