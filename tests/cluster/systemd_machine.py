"""Runs in the guest of test_systemd.py: systemd_machine.py PACKAGE

systemd is process 1 of a PID namespace, so this program outlasts its reboot.
"""
import contextlib
import json
import os
import subprocess
import sys
import time
from pathlib import Path

import csi_driver
from lib import children_of, check, noise, wait_for

PATIENCE = 400  # seconds, for an emulated processor
ADDRESS, CLUSTER = "127.0.0.1:7700", "/etc/claudefs/cluster.toml"
MOUNTS = {"/mnt/unit": "mnt-unit.mount", "/auto/files": "autofs.service", "/mnt/service": "files.service",
          "/mnt/used": "mnt-used.mount"}
SERVICES = ("claudefs-server.service", *MOUNTS.values())
STARTED = [unit.replace("used.mount", "used.automount") for unit in MOUNTS.values()]
OPTIONS = "_netdev,x-systemd.after=claudefs-server.service,x-systemd.mount-timeout=400s,metrics=off"
FILES = {
    "/etc/systemd/system/lab.target": f"[Unit]\nWants=basic.target claudefs-server.service {' '.join(STARTED)}\n",
    # The node is on the same machine, so it must stop last.
    "/etc/fstab": f"{ADDRESS} /mnt/unit claudefs {OPTIONS} 0 0\n"
                  f"{ADDRESS} /mnt/used claudefs {OPTIONS},x-systemd.automount 0 0\n",
    # Without ExitType=cgroup.
    "/etc/systemd/system/files.service":
        f"[Unit]\nAfter=claudefs-server.service\nConditionPathExists={CLUSTER}\n[Service]\nOOMPolicy=continue\n"
        f"ExecStart=claudefs mount --foreground --metrics off {ADDRESS} /mnt/service\n"
        "ExecStartPost=sh -c 'until mountpoint -q /mnt/service; do sleep 1; done'\n"
        "ExecStop=claudefs umount --timeout 0 /mnt/service\n",
    "/etc/auto.master": "/auto /etc/auto.claudefs --timeout=0\n",
    "/etc/auto.claudefs": f"files -fstype=claudefs,metrics=off :{ADDRESS}\n",
    "/etc/systemd/system/autofs.service.d/claudefs.conf":
        "[Unit]\nAfter=claudefs-server.service\n[Service]\nOOMPolicy=continue\n",
    "/etc/systemd/system.conf.d/slow.conf":
        "[Manager]\nDefaultTimeoutStartSec=400\nDefaultTimeoutStopSec=400\nDefaultEnvironment=CLAUDEFS_TIMEOUT=400\n",
    "/etc/claudefs/server.toml": f'node = 1\ncluster = "{CLUSTER}"\ndata = "/var/lib/claudefs/data"\nsize = "2GiB"\n',
    "/var/lib/dpkg/status": "",
}
# Only this remains of each directory. The rest concerns the machine from which the root comes, and is slow to emulate.
KEPT = {"system-generators": "systemd-fstab-generator", "system/sysinit.target.wants": "systemd-journald.service"}


class Machine:
    def boot(self) -> None:
        self.process = subprocess.Popen(
            ["unshare", "--pid", "--fork", "--mount-proc", "sh", "-c",
             "mount -t tmpfs t /run; exec /lib/systemd/systemd --unit=lab.target --log-target=journal"],
            env={"container": "lab", "PATH": os.environ["PATH"]}, stdout=subprocess.DEVNULL)
        self.init = wait_for(lambda: children_of(self.process.pid), PATIENCE, "systemd")[0]
        wait_for(lambda: self.path("/run/systemd/private").exists(), PATIENCE, "the start of systemd", 1)

    def path(self, path: str) -> Path:
        return Path(f"/proc/{self.init}/root{path}")

    def command(self, *words: object) -> list[str]:
        return ["nsenter", f"--target={self.init}", "--mount", "--pid", *map(str, words)]

    def run(self, *words: object) -> str:
        done = subprocess.run(self.command(*words), capture_output=True, text=True, timeout=PATIENCE, check=False)
        check(done.returncode == 0, f"{words}: {done.stdout}{done.stderr}")
        return done.stdout

    def invocations(self) -> str:
        """Changes if a service stops or starts again."""
        shown = self.run("systemctl", "show", "--property=ActiveState,InvocationID", *SERVICES)
        check(shown.count("ActiveState=active") == len(SERVICES), f"a service has stopped: {shown}")
        return shown

    def reboot(self) -> None:
        subprocess.run(self.command("systemctl", "reboot"), check=False)
        self.process.wait(PATIENCE)
        self.boot()
        self.start_mounts("start")

    def start_mounts(self, verb: str) -> None:
        self.run("systemctl", verb, *STARTED)
        self.run("ls", *MOUNTS)  # autofs ignores callers outside of its PID namespace


def processes_in(group: str, word: str) -> list[int]:
    """Those with this word in their command line, or in the description of their executable."""
    found = []
    for pid in Path("/sys/fs/cgroup", group, "cgroup.procs").read_text().split():
        with contextlib.suppress(OSError):
            first, *rest = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
            if word in (os.path.basename(first), *rest, *os.readlink(f"/proc/{pid}/exe").split()):
                found.append(int(pid))
    return found


def serving_in(group: str) -> list[int]:
    """A supervisor and a service's init have shielded themselves."""
    found = []
    for pid in processes_in(group, "/usr/bin/claudefs"):
        with contextlib.suppress(OSError):
            if Path(f"/proc/{pid}/oom_score_adj").read_text().strip() != "-1000":
                found.append(pid)
    return found


def server_in(unit: str) -> int:
    def find() -> list[int]:
        found = serving_in(f"system.slice/{unit}")
        return found if len(found) == 1 else []

    return int(wait_for(find, PATIENCE, f"one serving process in {unit}")[0])


def oom_kill(pid: int, unit: str) -> None:
    events = Path(f"/sys/fs/cgroup/system.slice/{unit}/memory.events")
    before = events.read_text()
    Path(f"/proc/{pid}/oom_score_adj").write_text("1000")
    Path("/proc/sysrq-trigger").write_text("f")
    wait_for(lambda: events.read_text() != before, PATIENCE, f"an OOM kill in {unit}")


def write_unsynced(machine: Machine, mount: str, name: str) -> dict[str, bytes]:
    files = {f"{name}-{number}": noise((name, number), 5000) for number in range(10)}
    for each, content in files.items():
        machine.path(f"{mount}/{each}").write_bytes(content)
    return files


def verify(machine: Machine, files: dict[str, bytes]) -> None:
    for mount in MOUNTS:
        for name, content in files.items():
            check(machine.path(f"{mount}/{name}").read_bytes() == content, f"{mount}/{name} differs")


def install(machine: Machine) -> None:
    machine.run("dpkg", "--install", "--force-depends", "--force-unsafe-io", sys.argv[1])


def set_up(machine: Machine) -> None:
    install(machine)
    machine.run("claudefs", "cluster", "init", "--node", f"1={ADDRESS}", "--shards", "2", "--out", CLUSTER)
    machine.run("chown", "claudefs:", CLUSTER)
    machine.run("systemctl", "enable", "--now", "claudefs-server")
    machine.start_mounts("restart")
    verify(machine, write_unsynced(machine, "/auto/files", "first"))


def oom_kill_of_mounts(machine: Machine) -> None:
    for mount, unit in MOUNTS.items():
        with machine.path(f"{mount}/open").open("wb", 0) as file:
            files = write_unsynced(machine, mount, unit)
            file.write(b"before ")
            oom_kill(server_in(unit), unit)
            file.write(b"after")
        verify(machine, files | {"open": b"before after"})


def oom_kill_of_search_worker(machine: Machine) -> None:
    unit = "claudefs-server.service"
    machine.run("claudefs", "volume", "set", "default", "index=on")
    workers = wait_for(lambda: processes_in(f"system.slice/{unit}", "--index-worker"), PATIENCE, "a search worker")
    oom_kill(workers[0], unit)
    machine.run("claudefs", "volume", "set", "default", "index=off")


def package_upgrade(machine: Machine) -> None:
    script = 'n=0; while [ ! -e /tmp/enough ]; do n=$((n + 1)); echo $n || exit; sleep 0.5; done > "$0"; echo $n'
    with subprocess.Popen(machine.command("sh", "-c", script, "/mnt/unit/log"), stdout=subprocess.PIPE) as writer:
        try:
            install(machine)
            for mount, unit in MOUNTS.items():
                machine.run("claudefs", "mount", "--replace", "--timeout", PATIENCE, mount)
                check(server_in(unit) not in processes_in(f"system.slice/{unit}", "(deleted)"),
                      f"{unit} has the old executable")
        finally:
            machine.path("/tmp/enough").touch()
        count = int(writer.communicate()[0])
    verify(machine, {"log": b"".join(b"%d\n" % (number + 1) for number in range(count))})


def plugin_restart(machine: Machine) -> None:
    """The end of a service, like that of a container, kills all processes of its cgroup."""
    class Plugin(csi_driver.Driver):
        def start(self, executable: object = None) -> None:
            machine.run("systemd-run", "--unit=plugin", csi_driver.PROGRAM, "--endpoint", f"unix://{self.socket}",
                        "--node-id", "lab", "--cluster", CLUSTER, "--cgroups", "/sys/fs/cgroup")
            wait_for(lambda: self.NodeGetInfo().node_id, PATIENCE, "the plugin", 1)

    plugin, capability = Plugin(Path("/tmp"), "plugin"), csi_driver.capability()
    claim = {"volume_id": plugin.CreateVolume(name="claim", volume_capabilities=[capability]).volume.volume_id}
    machine.path("/tmp/staging").mkdir()
    plugin.NodeStageVolume(**claim, staging_target_path="/tmp/staging", volume_capability=capability)
    with machine.path("/tmp/staging/file").open("w+b", 0) as file:
        file.write(b"before ")
        servers = processes_in("claudefs-csi", "/usr/bin/claudefs")
        machine.run("systemctl", "restart", "plugin")
        wait_for(lambda: plugin.NodeGetInfo().node_id, PATIENCE, "the plugin", 1)
        check(servers and servers == processes_in("claudefs-csi", "/usr/bin/claudefs"), "the mount has ended")
        file.write(b"after")
        os.fsync(file.fileno())
        check(os.pread(file.fileno(), 100, 0) == b"before after", "the pod's file differs")
    plugin.NodeUnstageVolume(**claim, path="/tmp/staging")
    machine.run("systemctl", "stop", "plugin")


def reboot(machine: Machine) -> None:
    files = {}
    for mount, unit in MOUNTS.items():
        files |= write_unsynced(machine, mount, f"last-{unit}")
    machine.reboot()
    verify(machine, files)
    shown = json.loads(machine.run("claudefs", "status", "--json"))["local_mounts"]
    check([each["survives"] for each in shown] == ["everything"] * len(MOUNTS), f"the mounts: {shown}")


def main() -> None:
    os.environ["PATH"] = "/usr/bin:/usr/sbin"
    for name, text in FILES.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)
    Path("/mnt/service").mkdir()
    for folder in ("info", "updates"):
        Path("/var/lib/dpkg", folder).mkdir()
    for folder, kept in KEPT.items():
        for each in Path("/lib/systemd", folder).iterdir():
            if each.name != kept:
                each.unlink()
    Path("/etc/systemd/system/nfs-client.target").symlink_to("/dev/null")
    machine, before = Machine(), None
    try:
        for step in (Machine.boot, set_up, oom_kill_of_mounts, oom_kill_of_search_worker, package_upgrade,
                     plugin_restart, reboot):
            began = time.monotonic()
            step(machine)
            if step not in (Machine.boot, reboot):
                now = machine.invocations()
                check(now == (before := before or now), f"{step.__name__} has restarted a service")
            print(f"{step.__name__}: {time.monotonic() - began:.0f} s", flush=True)
    except BaseException:
        subprocess.run(machine.command("journalctl", "--no-pager", "--lines=60"), check=False)
        raise


if __name__ == "__main__":
    main()
