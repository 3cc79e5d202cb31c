"""CephFS as a target of `compare`: a monitor, a manager, an MDS and three BlueStore OSDs, mounted with ceph-fuse.

Every file of the cluster is below the work directory, and the daemons listen only on loopback.
"""
import json
import os
import shutil
import subprocess
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

from on_playground import lib

Status = dict[str, Any]  # the output of `ceph status`
PROGRAMS = ["ceph", "ceph-authtool", "monmaptool", "ceph-mon", "ceph-mgr", "ceph-osd", "ceph-mds", "ceph-fuse"]
ADDRESS = "127.0.0.1"
PORTS = 24  # an OSD takes four, any other daemon one
OSDS = range(3)
OSD_BYTES = 20 << 30  # of a sparse file
POOLS = ("metadata", "data")
PLACEMENT_GROUPS = 32  # of each pool
START_SECONDS = 180
CAPABILITIES = {
    "mon.": {"mon": "allow *"},
    "client.admin": dict.fromkeys(("mon", "mgr", "osd", "mds"), "allow *"),
    "mgr.a": {"mon": "allow profile mgr", "osd": "allow *", "mds": "allow *"},
    "mds.a": {"mon": "allow profile mds", "mgr": "allow profile mds", "osd": "allow rwx", "mds": "allow"},
    **{f"osd.{n}": {"mon": "allow profile osd", "mgr": "allow profile osd", "osd": "allow *"} for n in OSDS},
}
# These modules of the manager are always loaded. The second would run smartctl on the machine's disks.
SWITCHED_OFF = ["mgr/telemetry/enabled", "mgr/devicehealth/enable_monitoring"]


def configuration(base: Path, fsid: str, ports: list[int]) -> str:
    """The monitor takes the first port. All that affects speed keeps its default."""
    sections: dict[str, dict[str, object]] = {
        "global": {
            "fsid": fsid, "mon_host": f"[v2:{ADDRESS}:{ports[0]}]", "ms_bind_msgr1": "false",
            "ms_bind_port_min": ports[1], "ms_bind_port_max": ports[-1],
            "keyring": base / "keyring", "run_dir": base, "crash_dir": base / "crash", "admin_socket": '""',
            "log_file": base / "$name.log", "mon_cluster_log_file": base / "cluster.log",
            "osd_pool_default_size": 2, "osd_pool_default_pg_autoscale_mode": "off",
            "mgr_initial_modules": '""',  # so there is no dashboard or REST server
            "auth_allow_insecure_global_id_reclaim": "false"},
        **{kind: {f"{kind}_data": base / "$name", "public_addr": ADDRESS} for kind in ("mgr", "mds")},
        "mon": {"mon_data": base / "$name"},
        "osd": {"osd_data": base / "$name", "public_addr": ADDRESS, "cluster_addr": ADDRESS,
                "bluestore_block_size": OSD_BYTES,
                "admin_socket": "$name.asok"},  # `ceph tell` needs it; relative, because a socket's path must be short
        **{f"osd.{n}": {"crush_location": f"root=default host=host{n}"} for n in OSDS}}
    return "".join(f"[{name}]\n" + "".join(f"{key} = {value}\n" for key, value in settings.items())
                   for name, settings in sections.items())


class CephFS:
    def __init__(self, work: str):
        for program in PROGRAMS:
            if not shutil.which(program):
                raise lib.Skip(f"{program} is not installed")
        self.base = Path(work, "cephfs").absolute()
        self.config = self.base / "ceph.conf"
        self.directory = f"{self.base}.mnt"
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("CEPH_")}
        self.daemons: dict[str, subprocess.Popen[bytes]] = {}
        self.clients: dict[str, subprocess.Popen[bytes]] = {}  # by mount point
        self.base.mkdir(mode=0o700)
        os.mkdir(self.directory)
        try:
            self.start_monitor()
            self.start_daemon("mgr.a")
            for n in OSDS:
                self.start_osd(n)
            self.start_daemon("mds.a")
            self.create_file_system()
            self.mount(self.directory)
        except BaseException:
            self.stop()
            raise

    def run(self, program: str, *words: object) -> str:
        command = [program, "-c", self.config, *words]
        return str(lib.must(command, START_SECONDS, cwd=self.base, env=self.environment).out)

    def spawn(self, name: str, program: str, *words: str) -> subprocess.Popen[bytes]:
        """The process outlasts Ctrl-C, so that mounts can still be removed, but never this program."""
        with open(self.base / f"{name}.out", "ab") as output:
            return subprocess.Popen(["setpriv", "--pdeathsig=KILL", program, "-c", str(self.config), "-f", *words],
                                    stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=self.environment,
                                    cwd=self.base, start_new_session=True)

    def check_running(self, name: str, process: subprocess.Popen[bytes]) -> None:
        if process.poll() is not None:  # no lib.Failure, which lib.wait_for would retry
            output = (self.base / f"{name}.out").read_text(errors="replace")
            raise OSError(f"Ceph's {name} ended with status {process.returncode}\n{lib.tail(output)}")

    def start_daemon(self, name: str) -> None:
        (self.base / name).mkdir(exist_ok=True)
        kind, _, identity = name.partition(".")
        self.daemons[name] = self.spawn(name, f"ceph-{kind}", "-i", identity)

    def start_monitor(self) -> None:
        fsid, ports = str(uuid.uuid4()), lib.free_ports(PORTS)
        self.config.write_text(configuration(self.base, fsid, ports))
        keyring, monitors = self.base / "keyring", self.base / "monmap"
        self.run("ceph-authtool", "--create-keyring", keyring)
        for name, allowed in CAPABILITIES.items():
            self.run("ceph-authtool", keyring, "--gen-key", "-n", name,
                     *(word for service, rule in allowed.items() for word in ("--cap", service, rule)))
        self.run("monmaptool", "--create", "--fsid", fsid, "--addv", "a", f"[v2:{ADDRESS}:{ports[0]}]", monitors)
        self.run("ceph-mon", "--mkfs", "-i", "a", "--monmap", monitors)
        self.start_daemon("mon.a")
        for option in SWITCHED_OFF:
            self.run("ceph", "config", "set", "mgr", option, "false", "--force")

    def start_osd(self, n: int) -> None:
        identity = uuid.uuid4()
        (self.base / f"osd.{n}").mkdir()
        self.run("ceph", "osd", "new", identity, n)
        self.run("ceph-osd", "--mkfs", "-i", n, "--osd-uuid", identity)
        self.start_daemon(f"osd.{n}")

    def create_file_system(self) -> None:
        self.wait_for("three OSDs", lambda status: int(status["osdmap"]["num_up_osds"]) == len(OSDS))
        for pool in POOLS:
            self.run("ceph", "osd", "pool", "create", pool, PLACEMENT_GROUPS)
        self.run("ceph", "fs", "new", "bench", *POOLS)
        self.wait_for("an active MDS and clean placement groups", is_ready)

    def wait_for(self, what: str, condition: Callable[[Status], bool]) -> None:
        def holds() -> bool:
            for name, daemon in self.daemons.items():
                self.check_running(name, daemon)
            return condition(json.loads(self.run("ceph", "status", "--format=json")))

        lib.wait_for(holds, START_SECONDS, f"Ceph has {what}", 2)

    def mount(self, where: str) -> None:
        def is_mounted() -> bool:
            self.check_running("client", client)
            return os.path.ismount(where)

        client = self.clients[where] = self.spawn("client", "ceph-fuse", where)
        lib.wait_for(is_mounted, START_SECONDS, f"ceph-fuse mounts {where}")

    def another_mount(self, name: str) -> str:
        os.mkdir(where := f"{self.base}.{name}")
        self.mount(where)
        return where

    def remount(self) -> None:
        lib.must(["umount", self.directory], 60)
        client = self.clients[self.directory]
        lib.wait_for(lambda: client.poll() is not None, START_SECONDS, "ceph-fuse ends")
        self.run("ceph", "tell", "osd.*", "cache", "drop")  # BlueStore has this in place of the page cache
        lib.drop_caches()
        self.mount(self.directory)

    def processes(self) -> dict[str, int]:
        return {name: process.pid for name, process in {**self.daemons, "client": self.clients[self.directory]}.items()}

    def counters(self) -> dict[str, float]:
        return {}

    def stop(self) -> None:
        """The data is thrown away, so nothing needs a clean shutdown."""
        processes = [*self.clients.values(), *self.daemons.values()]
        for process in processes:
            process.kill()
        for where in self.clients:
            lib.call(["umount", "-l", where])
        for process in processes:
            process.wait()


def is_ready(status: Status) -> bool:
    """Peering or a starting MDS would slow the first rows."""
    groups = {entry["state_name"]: entry["count"] for entry in status["pgmap"].get("pgs_by_state", [])}
    return (list(groups) == ["active+clean"] and groups["active+clean"] >= len(POOLS) * PLACEMENT_GROUPS
            and [rank["status"] for rank in status["fsmap"]["by_rank"]] == ["up:active"])
