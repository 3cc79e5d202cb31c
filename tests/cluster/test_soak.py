"""An hour of mixed churn on twelve nodes in six racks, with sixteen mounts, snapshots, quotas, the tier, gateways and
faults: all content compares equal, backups finish, and memory, descriptors, metadata and stored bytes level off.

--quick runs for two minutes, which is too short to judge the curves.
"""
import json
import os
import random
import statistics
import threading
import time
from pathlib import Path

from lib import Playground, check, must, noise, note, wait_for
from s3_gateways import S3Gateway
from snapshot_tools import admin, snapshot
from stores import Store
from test_nfs import Gateway, export
from test_racks import label

SCENARIO = {"area": "soak", "limit": 5400, "gate": False}
RACKS, MOUNTS, NAMES, SAMPLES, SNAPSHOTS_KEPT = "aabbccddeeff", 16, 24, 40, 3
BACKUP_AGE = "claudefs_backup_age_seconds"
BACKUP_AGE_MAX = 900  # seconds; each change of a leader restarts a backup
GROWTH_MAX = 1.15  # from the third quarter of the run to the last


class Churn:
    """Changes a bounded set of files through one mount, and reads them through another."""

    def __init__(self, number, mounts):
        self.name = f"job-{number}"
        self.here, self.there = (Path(mounts[n % len(mounts)], self.name) for n in (number, number + 1))
        self.random = random.Random(number)
        self.files = {}
        self.lock = threading.Lock()
        self.here.mkdir()

    def new_bytes(self):
        return noise(self.random.random(), self.random.choice((100, 5000, 5000, 70_000, 1_500_000)))

    def change(self, name):
        path, old, data = self.here / name, self.files.get(name), self.new_bytes()
        action = self.random.choice(("replace", "overwrite", "overwrite", "truncate", "remove"))
        if old is None or action == "replace":
            (self.here / "new").write_bytes(data)
            (self.here / "new").rename(path)
            self.files[name] = data
        elif action == "overwrite":
            at = self.random.randint(0, min(len(old), 1_000_000))
            with open(path, "r+b") as file:
                file.seek(at)
                file.write(data)
            self.files[name] = old[:at] + data + old[at + len(data):]
        elif action == "truncate":
            self.files[name] = old[:self.random.randint(0, len(old))]
            os.truncate(path, len(self.files[name]))
        else:
            path.unlink()
            del self.files[name]

    def step(self):
        with self.lock:
            self.change(f"file-{self.random.randrange(NAMES)}")
            for name in self.random.sample(sorted(self.files), min(1, len(self.files))):
                check((self.there / name).read_bytes() == self.files[name], f"{self.there / name} differs")


def compare(directory, files):
    found = {path.name: path.read_bytes() for path in directory.iterdir()}
    different = [name for name in found | files if found.get(name) != files.get(name)]
    check(not different, f"{directory} differs in {different}")


class Soak:
    def __init__(self, work):
        self.store = Store(work).start()
        self.pg = pg = Playground(work, nodes=len(RACKS), size="2GiB", reduce_minutes=2).up()
        label(pg, RACKS)
        admin(pg, "volume", "set", "default", "ec=4+2")
        check(self.store.tier("set", "--cluster", pg.cluster_file).code == 0, "tier set has failed")
        self.mounts = [pg.mount, *(pg.mount_again(f"mount{n}", node=1 + n % pg.nodes) for n in range(1, MOUNTS))]
        self.churns = [Churn(number, self.mounts) for number in range(MOUNTS)]
        for churn in self.churns:
            admin(pg, "quota", "set", "--directory", churn.here, "--bytes", "200MiB")
        admin(pg, "s3", "bucket", "add", "objects", "default/objects")
        self.key = json.loads(admin(pg, "s3", "key", "create", "--json", "--user", "root").out)
        export(pg, "add", "default/objects", "--to", "127.0.0.1", "--squash", "none")
        self.s3, self.nfs = S3Gateway(pg, "s3", "--http"), Gateway(pg).start()
        self.random = random.Random(0)
        self.snapshots, self.samples = [], []
        self.nodes_lock = threading.Lock()  # a sample is of all nodes

    def use_gateways(self):
        name, local = f"object-{self.random.randrange(NAMES)}", Path(self.pg.work, "object")
        content = noise(self.random.random(), 300_000)
        local.write_bytes(content)
        must(["curl", "-sSf", "--retry", "5", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", "-T", local,
              "--user", "{access_key}:{secret_key}".format(**self.key), "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD",
              f"{self.s3.url}/objects/{name}"], 120)
        local.unlink()
        must(["nfs-cp", self.nfs.url(f"/default/objects/{name}"), local], 120)
        check(local.read_bytes() == content, f"NFS does not read what S3 stored as {name}")

    def rotate_snapshots(self):
        churn, name = self.random.choice(self.churns), f"at-{time.monotonic_ns()}"
        with churn.lock:
            snapshot(self.pg, "create", f"default@{name}")
            self.snapshots.append((name, churn, dict(churn.files)))
        if len(self.snapshots) > SNAPSHOTS_KEPT:
            name, churn, files = self.snapshots.pop(0)
            compare(churn.there / ".snapshots" / name, files)
            snapshot(self.pg, "delete", f"default@{name}")

    def fail_nodes(self):
        rack = self.random.choice(RACKS)
        nodes = [node for node, each in enumerate(RACKS, 1) if each == rack][:self.random.randint(1, 2)]
        with self.nodes_lock:
            for node in nodes:
                self.pg.kill(node)
            time.sleep(10)
            for node in nodes:
                self.pg.start(node)

    def backup_ages(self):
        """Only the leader of shard 0 reports it, so the list is empty during an election."""
        metrics = [self.pg.node_metrics(node) for node in range(1, self.pg.nodes + 1)]
        return [each[BACKUP_AGE] for each in metrics if BACKUP_AGE in each]

    def sample(self):
        pg, nodes = self.pg, range(1, self.pg.nodes + 1)
        with self.nodes_lock:
            groups = {"node": [pg.node_pid(node) for node in nodes],
                      "mount": [int(path.read_text()) for path in Path(pg.directory).glob("*.pid")],
                      "gateway": [self.s3.process.pid, self.nfs.process.pid]}
            row = {}
            for group, pids in groups.items():
                pages = sum(int(Path(f"/proc/{pid}/statm").read_text().split()[1]) for pid in pids)
                row[f"{group} MiB"] = pages * os.sysconf("SC_PAGE_SIZE") / 2**20
                row[f"{group} fds"] = sum(len(os.listdir(f"/proc/{pid}/fd")) for pid in pids)
            metrics = [pg.node_metrics(node) for node in nodes]
            row["metadata MiB"] = sum(each["claudefs_metadata_bytes"] for each in metrics) / 2**20
            row["backup age s"] = max(wait_for(self.backup_ages, 120, "a leader that reports the backup's age"))
            row["stored MiB"] = pg.status()["space"]["stored"] / 2**20
        if not self.samples:
            note("  ".join(row))
        note("  ".join(f"{value:{len(name)}.0f}" for name, value in row.items()))
        age = row.pop("backup age s")
        check(age < BACKUP_AGE_MAX, f"the newest complete backup is {age:.0f} s old")
        self.samples.append(row)

    def run(self, seconds):
        ended, failures = threading.Event(), []

        def repeat(action, pause):
            try:
                while not ended.wait(pause):
                    action()
            except Exception as failure:
                failures.append(repr(failure))
                ended.set()

        jobs = [(churn.step, 1) for churn in self.churns]
        jobs += [(self.use_gateways, 2), (self.rotate_snapshots, 15), (self.fail_nodes, seconds / 12),
                 (self.sample, seconds / SAMPLES)]
        threads = [threading.Thread(target=repeat, args=job) for job in jobs]
        for thread in threads:
            thread.start()
        ended.wait(seconds)
        ended.set()
        for thread in threads:
            thread.join()
        check(not failures, "\n".join(failures))

    def still_growing(self):
        quarter = len(self.samples) // 4
        means = [{name: statistics.mean(row[name] for row in rows) for name in rows[0]}
                 for rows in (self.samples[-2 * quarter:-quarter], self.samples[-quarter:])]
        return [f"{name}: {before:.0f} to {means[1][name]:.0f}" for name, before in means[0].items()
                if means[1][name] > GROWTH_MAX * before]


def run(context):
    seconds = context.pick(120, 3600, 6 * 3600)
    soak = Soak(context.work)
    soak.run(seconds)
    soak.pg.wait_whole(600)
    with soak.pg.fresh_mount() as fresh:
        for churn in soak.churns:
            compare(Path(fresh, churn.name), churn.files)
    soak.pg.fsck()
    if context.size != "quick":
        check(not soak.still_growing(), f"these do not level off: {soak.still_growing()}")
    soak.s3.stop()
    soak.nfs.stop()
    soak.store.stop()
    return f"{seconds} s, {len(soak.samples)} samples"
