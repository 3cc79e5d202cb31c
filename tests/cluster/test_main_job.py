"""Files are written through a client outage, a node's death and an unmount; then all nodes are lost and restored.

Three nodes are made by `setup` and back up to MinIO. They share this process's own network namespace. The client has
another, so that its link can be cut. The restored cluster and its mount run on epoll, and `main_job_on_epoll` runs
everything that way. One of the two clusters has four reactors in each process, and the other has the default.
`run --package FILE.deb main_job` tests the packaged executable.
"""
import ctypes
import json
import multiprocessing
import os
import re
import shutil
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import trees
from lib import IS_ROOT, Skip, call, check, claudefs, kill_mount, must, noise, note, processes_of, tail, wait_for
from stores import MinioStore
from test_address import Machine
from test_without_io_uring import refuse_io_uring
from upload_trap import UploadTrap

SCENARIO = {"area": "store", "limit": 1200, "gate": True}

SERVERS, CLIENT = "10.77.3.1", "10.77.3.2"
OUTAGE_SECONDS = 60
CLONE_NEWNET, CLONE_NEWNS = 0x40000000, 0x20000
TAR = ["tar", "--xattrs", "--xattrs-include=*", "--numeric-owner", "--warning=no-timestamp"]
INPUTS = ("tree", "large")


def ip(command):
    must(["ip", *command.split()])


def make_network(work):
    """Returns the client's machine."""
    if not IS_ROOT:
        raise Skip("needs root, for network namespaces")
    check(ctypes.CDLL(None).unshare(CLONE_NEWNET | CLONE_NEWNS) == 0, "cannot create namespaces")
    must(["mount", "--make-rprivate", "/"])
    if os.path.isdir("/run/systemd"):  # or `setup` would start this machine's real service
        must(["mount", "-t", "tmpfs", "none", "/run/systemd"])
    os.environ["no_proxy"] = "*"
    client = Machine(work, "client")
    ip("link set lo up")
    ip("link add switch up type bridge")
    ip(f"address add {SERVERS}/24 dev switch")
    ip(f"link add cable type veth peer name eth0 netns {client.holder.pid}")
    ip("link set cable master switch up")
    client.ip("address", "add", f"{CLIENT}/24", "dev", "eth0")
    client.ip("link", "set", "eth0", "up")
    return client


class Cluster:
    def __init__(self, directory, store, client, partitioned):
        self.directory, self.client = directory, client
        self.env = store.environment(CLAUDEFS_PASSPHRASE="the passphrase of this test")
        if directory.name == partitioned:
            self.env.setdefault("CLAUDEFS_REACTORS", "4")
        self.file = directory / "node-3/etc/cluster.toml"
        self.mount_point = directory.with_name("mnt")

    def setup_node(self, number, *arguments):
        node = self.directory / f"node-{number}"
        return must([claudefs(), "setup", "--address", f"{SERVERS}:{7000 + 10 * number}", "--directory", node / "etc",
                     "--data", node / "data", "--size", "8GiB", *arguments], 400, env=self.env).out

    def setup(self, *arguments):
        output = self.setup_node(1, *arguments)
        joins = re.findall(r"claudefs setup (--join \S+ --token \S+)", output)
        check(len(joins) == 2, f"setup does not print the commands for two more machines: {output}")
        for number, join in enumerate(joins, 2):
            self.setup_node(number, *join.split())
        wait_for(self.is_healthy, 300, "a healthy cluster", 2)

    def command(self, *arguments):
        return must([claudefs(), *arguments, "--cluster", self.file], 300, env=self.env).out

    def is_healthy(self):
        status = json.loads(self.command("status", "--json"))
        check(status["cluster"]["state"] == "healthy" and not status["alerts"], f"alerts: {status['alerts']}")
        check(status["cluster"]["shards"] == 256, "this job must run with the installed number of shards")
        return len(status["nodes"]) == 3

    def newest_backup(self):
        """Returns its time, or 0."""
        copies = json.loads(self.command("tier", "copies", "--json"))["copies"]
        return max((copy["seconds"] for copy in copies), default=0)

    def mount(self):
        self.mount_point.mkdir(exist_ok=True)
        must([*self.client.enter, claudefs(), "mount", f"{SERVERS}:7030", self.mount_point, "--cluster", self.file,
              "--log-file", self.directory / "mount.log"], 120, env=self.env)

    def unmount(self):
        must([*self.client.enter, claudefs(), "umount", self.mount_point], 300, env=self.env)

    def kill_node(self, number):
        """Returns the command that starts it again."""
        (pid,) = processes_of(str(self.directory / f"node-{number}"))
        arguments = Path(f"/proc/{pid}/cmdline").read_text().split("\0")[1:-1]
        os.kill(pid, signal.SIGKILL)
        return [claudefs(), *arguments]

    def start_node(self, command):
        with open(self.directory / "restarted.log", "a") as log:
            subprocess.Popen(command, env=self.env, stdout=log, stderr=log, start_new_session=True)

    def destroy(self):
        """Kills the nodes and the mount. Deletes all disks, configuration and keys."""
        for pid in processes_of(str(self.directory)):
            kill_mount(pid)
        wait_for(lambda: not processes_of(str(self.directory)), 30, "the end of all nodes")
        call(["umount", "-l", self.mount_point])
        shutil.rmtree(self.directory)


class Extraction:
    """tar gets its archive a quarter at a time, so a fault hits it in mid-work on a machine of any speed."""

    def __init__(self, source, target):
        self.archive = source.with_suffix(".tar")
        must([*TAR, "--create", "--format=posix", "--sparse", "-f", self.archive, "-C", source.parent, source.name])
        self.tar = subprocess.Popen([*TAR, "--extract", "-C", target], stdin=subprocess.PIPE)

    def feed(self, quarter):
        size = self.archive.stat().st_size // 4  # an archive consists of 512-byte blocks
        with open(self.archive, "rb") as file:
            file.seek(quarter * size)
            self.tar.stdin.write(file.read(size))
        self.tar.stdin.flush()

    def finish(self):
        self.tar.stdin.close()
        check(self.tar.wait(300) == 0, f"tar could not extract {self.archive.name}")


def write_through_faults(cluster, source):
    """Nothing calls fsync: the unmount has to make everything durable. Returns the command of the dead node."""
    extractions = [Extraction(source / name, cluster.mount_point) for name in INPUTS]
    with ThreadPoolExecutor() as pool:
        def feed(quarter):
            return pool.map(lambda extraction: extraction.feed(quarter), extractions)

        list(feed(0))
        ip("link set cable down")
        during_outage = feed(1)
        time.sleep(OUTAGE_SECONDS)
        ip("link set cable up")
        list(during_outage)
        list(feed(2))
        dead_node = cluster.kill_node(1)
        list(feed(3))
    for extraction in extractions:
        extraction.finish()
    cluster.unmount()
    return dead_node


def compare_inputs(cluster, source):
    return sum(trees.compare(source / name, cluster.mount_point / name) for name in INPUTS)


def late_content(number):
    return noise(number, (100, 5000, 70_000, 500_000)[number % 4])


def write_until_killed(directory, journal):
    """Records when each file was synced."""
    directory.mkdir()
    with open(journal, "a", buffering=1) as times:
        for number in range(10_000):
            with open(directory / str(number), "wb") as file:
                file.write(late_content(number))
                file.flush()
                os.fsync(file.fileno())
            print(time.time(), file=times)
            time.sleep(1)


def destroy_in_mid_upload(cluster, trap, journal):
    """Returns how many of the late files the newest backup promises."""
    def synced_before(moment):
        return sum(float(line) < moment for line in journal.read_text().split())

    journal.touch()
    writer = multiprocessing.get_context("fork").Process(target=write_until_killed, daemon=True,
                                                         args=(cluster.mount_point / "late", journal))
    writer.start()
    wait_for(lambda: synced_before(cluster.newest_backup()) >= 4, 400, "a backup with the first late files", 2)
    promised = synced_before(cluster.newest_backup())
    trap.armed = True
    check(trap.caught.wait(200), "no upload has started in 200 s")
    check(writer.is_alive(), "the writer has failed")
    writer.kill()
    cluster.destroy()
    trap.armed = False
    return promised


def compare_late_files(directory, promised):
    """A file that is newer than the backup may be missing or short, but it is readable and has no wrong byte."""
    for number in {*range(promised), *map(int, os.listdir(directory))}:
        found, written = (directory / str(number)).read_bytes(), late_content(number)
        check(found == written if number < promised else written.startswith(found), f"late file {number} differs")


def job(context, store, trap, client, partitioned):
    work = Path(context.work)
    source = work / "source"
    trees.sample(str(source / "tree"), context.pick(600, 5000, 20000))
    (source / "large").mkdir()
    for number in range(3):
        trees.noise(source / "large" / str(number), context.pick(24, 256, 1024))

    cluster = Cluster(work / "original", store, client, partitioned)
    cluster.setup()
    cluster.command("tier", "set", *store.options())
    cluster.mount()
    note("three nodes are set up")
    dead_node = write_through_faults(cluster, source)
    cluster.mount()
    note(f"after the outage, the node's death and the unmount, {compare_inputs(cluster, source)} entries are equal")
    cluster.start_node(dead_node)
    promised = destroy_in_mid_upload(cluster, trap, work / "synced")
    note("all nodes are deleted")

    refuse_io_uring()
    cluster = Cluster(work / "restored", store, client, partitioned)
    cluster.setup("--restore", "--take-over", *store.options())
    cluster.mount()
    entries = compare_inputs(cluster, source)
    compare_late_files(cluster.mount_point / "late", promised)
    trees.noise(cluster.mount_point / "new", 4)
    cluster.unmount()
    cluster.command("fsck", "--store")
    return f"{entries} entries and {promised} late files are equal after the restore"


def run(context, partitioned="original"):
    client = make_network(context.work)
    store = MinioStore(context.work)
    store.host = SERVERS
    trap = UploadTrap(store)
    store.start()
    try:
        return job(context, store, trap, client, partitioned)
    except Exception:
        for directory in (Path(context.work, "original"), Path(context.work, "restored")):
            for log in [*directory.glob("*.log"), *directory.glob("node-*/*.log")]:
                note(f"--- end of {log}\n{tail(log.read_bytes())}")
        raise
    finally:
        store.stop()
