"""NVMe passthrough, data placement, atomic writes and zones, on the emulated devices of a guest.

Only the server runs in the guest. With CLAUDEFS_PREVIOUS, that release writes the device of the step `switch` first.
"""
import base64
import json
import os
import struct
import subprocess
from pathlib import Path

from lib import Done, Skip, call, check, claudefs, free_ports, guest_command, metrics, must, note, wait_for

SCENARIO = {"area": "disks", "limit": 1500, "gate": False}

DISKS = ["--nvme", "512M,lba=512",
         "--nvme", "512M,atomic.dn=off,atomic.awun=15,atomic.awupf=15",
         "--nvme", "512M",
         "--nvme-fdp", "512M,nruh=4,runs=64M",
         "--nvme-zns", "320M,zone=32M,cap=17M,max_open=2,max_active=2"]
SHELL = 'while read -r line; do eval "$line" </dev/null 2>&1; printf "\\nexit=%d\\n" $?; done'
PROGRAM = os.path.realpath(claudefs())
PREVIOUS = os.path.realpath(os.environ.get("CLAUDEFS_PREVIOUS", PROGRAM))
PORT, METRICS_PORT = free_ports(2)
ADDRESS, METRICS = f"127.0.0.1:{PORT}", f"127.0.0.1:{METRICS_PORT}"
FEATURES = {"nvme_passthrough", "fdp", "atomic_writes", "discard", "zns"}
MIB = 1 << 20
FILE_MIB = 8


class Guest:
    def __init__(self) -> None:
        programs = [f"{PROGRAM}:/lab/bin/claudefs", f"{PREVIOUS}:/lab/bin/previous", "setpriv", "wipefs", "addpart"]
        argv = guest_command("--timeout", "1400", "--mem", "2G", "-i", *DISKS, *(f"--bring={p}" for p in programs),
                             *(f"--fwd={port}:{port}" for port in (PORT, METRICS_PORT)), "--", "bash", "-c", SHELL)
        self.process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.run("echo disk:x:6: >> /etc/group; chmod 755 /; export CLAUDEFS_REACTORS=3")

    def run(self, command: str) -> str:
        print(command, file=self.process.stdin, flush=True)
        output = ""
        while not (line := self.process.stdout.readline()).startswith("exit="):
            check(line, "the guest has ended")
            output += line
        check(line.strip() == "exit=0", f"{command}: {output}{line}")
        return output.strip()


class Node:
    """A cluster of one node, so that every byte must come back from this device. The server is not root."""

    def __init__(self, guest: Guest, work: Path, disk: str) -> None:
        self.run = guest.run
        self.block, self.character = self.run(f"realpath /dev/lab/{disk} /dev/lab/{disk}-ng").split()
        self.work = work
        self.files = work / "files"
        self.files.mkdir(parents=True)
        self.cluster = work / "cluster.toml"
        self.init(PROGRAM)
        self.allow(self.block)

    def init(self, program: str) -> None:
        self.cluster.unlink(missing_ok=True)
        must([program, "cluster", "init", "--node", f"1={ADDRESS}", "--shards", "1", "--trash-hours", "0",
              "--out", self.cluster])
        text = base64.b64encode(self.cluster.read_bytes()).decode()
        self.run(f"mkdir -p /node && mount -t tmpfs t /node && echo {text} | base64 -d > /node/cluster.toml")

    def allow(self, device: str) -> None:
        self.run(f"chgrp disk {device} && chmod g+rw {device}")

    def server(self, data: str, program: str = "claudefs") -> str:
        return (f"/lab/bin/setpriv --reuid=65534 --regid=6 --clear-groups /lab/bin/{program} server --node 1 "
                f"--cluster /node/cluster.toml --data {data} --fast /node/fast --fast-size 256MiB "
                f"--listen 0.0.0.0:{PORT} --metrics 0.0.0.0:{METRICS_PORT}")

    def start(self, options: str = "", data: str = "", program: str = "claudefs") -> None:
        self.run(f": > /log; {self.server(data or self.block, program)} {options} >> /log 2>&1 & pid=$!")
        self.run("while kill -0 $pid && ! grep -q ' serving' /log; do sleep 1; done; cat /log; kill -0 $pid")

    def kill(self) -> None:
        self.run('[ -z "$pid" ] || { kill -9 $pid; wait $pid; pid=; }')

    def refuses(self, data: str, *words: str) -> None:
        text = self.run(f"! timeout 60 {self.server(data)}")
        check(all(word in text for word in words), f"{data}: no {words} in {text}")

    def ask(self, command: str) -> dict:
        def reached() -> Done | None:  # an emulated TLS handshake can outlast the command's connect timeout
            done = call([PROGRAM, command, "--cluster", self.cluster, "--json"], 180)
            return None if "no node gave the cluster map" in done.err else done

        done = wait_for(reached, 120, "a connection", 1)
        check(done.code == 0, f"{command}: {done.out}{done.err}")
        return json.loads(done.out)

    def features(self) -> dict | None:
        features = self.ask("status")["features"]
        return features if "zns" in features else None

    def uses(self, *wanted: str) -> dict:
        features = wait_for(self.features, 180, "a status with the node", 1)
        check({name for name in FEATURES if features[name]["on"]} == set(wanted), f"not {wanted}: {features}")
        return features

    def mount(self, program: str = PROGRAM) -> None:
        self.unmount()
        must([program, "mount", ADDRESS, self.files, "--cluster", self.cluster, "--metrics", "off",
              "--timeout", "120", "--log-file", self.work / "mount.log"])

    def unmount(self) -> None:
        if f" {self.files} " in Path("/proc/mounts").read_text():
            must(["umount", "--lazy", "--internal-only", self.files])

    def fio(self, name: str, *options: str) -> list[str]:
        return ["fio", f"--name={name}", f"--filename={self.files}/{name}", f"--size={FILE_MIB}M", "--rw=write",
                "--bs=256k", "--fsync=4", "--end_fsync=1", "--fallocate=none", "--verify=crc32c", "--thread",
                "--verify_state_save=0", f"--randseed={sum(name.encode())}", *options]

    def verify(self, *names: str) -> None:
        self.mount()
        for name in names:
            must(self.fio(name, "--verify_only"), 120)
        for command in ("fsck", "scrub"):
            check(self.ask(command)["found"] == 0, f"{command} finds damage")
        check(metric("passthrough_errors_total") == 0, "NVMe commands failed")

    def counters(self) -> dict[str, int]:
        smart = json.loads(self.run(f"nvme smart-log {self.character} -o json"))
        kernel = [int(field) for field in self.run(f"cat /sys/block/{Path(self.block).name}/stat").split()]
        return {"device_bytes": int(smart["data_units_written"]) * 512_000,
                "device_writes": int(smart["host_write_commands"]),
                "block_layer_bytes": kernel[6] * 512, "flushes": kernel[15]}

    def write_and_kill(self, zoned: bool = False) -> dict[str, int]:
        """Returns how the counters of device and kernel grew during the first file."""
        self.mount()
        before = self.counters()
        must(self.fio("first"), 120)
        grown = {name: value - before[name] for name, value in self.counters().items()}
        note(f"{FILE_MIB} MiB: {grown}")
        check(grown["device_bytes"] >= (FILE_MIB - 1) * MIB, "the device did not get the bytes")
        check(grown["block_layer_bytes"] < MIB, "the block layer carried the strips")
        if not zoned:  # the main reactor submits zone appends: docs/architecture/strip-io.md
            check(metrics(METRICS)["claudefs_io_reactor_disk_bytes_total"] >= (FILE_MIB - 1) * MIB,
                  "the I/O reactors did not submit the strips")
        written = metric("written_bytes_total")
        writer = subprocess.Popen(self.fio("second", "--rate=,1m"), stdout=subprocess.DEVNULL)
        wait_for(lambda: metric("written_bytes_total") > written + MIB, 60, "the second file", 0.05)
        self.kill()
        check(writer.poll() is None, "fio ended before the kill")
        self.start()
        check(writer.wait(180) == 0, "fio failed across the kill")
        self.verify("first", "second")
        return grown

    def write(self, name: str, size: int) -> bytes:
        content = os.urandom(size)
        with open(self.files / name, "wb", buffering=0) as file:
            file.write(content)
            os.fsync(file.fileno())
        return content


def metric(name: str, label: str = "") -> float:
    values = [value for key, value in metrics(METRICS).items()
              if key.startswith(f"claudefs_device_{name}") and label in key]
    check(values, f"no metric {name} {label}")
    return sum(values)


def passthrough(node: Node) -> None:
    node.allow(node.character)
    node.run(f"mkfs.ext4 -q {node.block}")
    for name in (node.block, node.character):
        node.refuses(name, "ext4", "wipefs")
    node.run(f"mount -t ext4 {node.block} /mnt")
    node.refuses(node.character, "is mounted")
    node.run("umount /mnt")
    node.run(f"wipefs --all {node.block} && dd if=/dev/zero of={node.block} bs=1M count=1 conv=notrunc")
    node.start(data=node.character)
    node.uses("nvme_passthrough", "discard")
    check(node.write_and_kill()["flushes"] > 0, "nothing was flushed")

    def used_bytes() -> int:
        return int(node.run(f"dd if={node.block} bs=128k skip=40 count=192 iflag=direct conv=sparse of=/node/copy "
                            "status=none && stat -c %b /node/copy")) * 512

    before = used_bytes()
    (node.files / "second").unlink()
    wait_for(lambda: metric("feature_bytes_total", "discard") >= FILE_MIB * MIB, 120, "discards", 2)
    check(before - used_bytes() >= (FILE_MIB - 1) * MIB, "the device still has the discarded bytes")
    node.verify("first")


def atomic(node: Node) -> None:
    node.allow(node.character)
    node.start()
    node.uses("nvme_passthrough", "discard", "atomic_writes")
    grown = node.write_and_kill()
    check(grown["flushes"] == 0 and grown["block_layer_bytes"] > 0, "the tables were not written atomically")
    check(metric("feature_bytes_total", "atomic_writes") > 0, "no atomic write was counted")


def fdp(node: Node) -> None:
    def free_by_handle() -> list[int]:
        status = base64.b64decode(node.run(
            f"nvme io-passthru {node.character} --opcode=0x12 --namespace-id=1 --cdw10=1 --cdw11=35 --data-len=144 "
            "--read --raw-binary 2>/dev/null | base64"))
        return [4096 * blocks for (blocks,) in struct.iter_unpack("<8xQ16x", status[16:])]

    node.allow(node.character)
    before = free_by_handle()
    node.start()
    node.uses("nvme_passthrough", "discard", "fdp")
    node.write_and_kill()
    for number in range(24):  # more than a segment, which the node seals from its journal
        node.write(f"small{number}", 100_000)
    wait_for(lambda: metric("written_bytes_total", "rewritten") > 0, 120, "a sealed segment", 2)
    used = [old - new for old, new in zip(before, free_by_handle(), strict=True)]
    note(f"bytes by handle: {used}")
    check(0 < used[0] < MIB and used[1] > FILE_MIB * MIB and used[2] > 0 and used[3] == 0, "lifetimes are mixed")
    note(node.run(f"nvme fdp stats {node.character} --endgrp-id=1"))


def zones(node: Node) -> None:
    node.refuses(node.block, "zoned", "nvme_passthrough", node.character)
    node.allow(node.character)
    node.run(f"dd if=/dev/urandom of={node.block} bs=4k count=1 seek=40960 oflag=direct")
    node.refuses(node.character, "data in some zones", "blkzone reset")
    node.run(f"blkzone reset {node.block}")
    node.start()
    node.uses("nvme_passthrough", "zns")
    node.write_and_kill(zoned=True)
    kept = {}
    while metric("zone_resets_total") == 0 or metric("written_bytes_total", "rewritten") == 0:
        check(len(kept) < 40, "no zone is cleaned")
        name = f"kept{len(kept)}"
        kept[name] = node.write(name, MIB // 2)
        node.write("short-lived", 8 * MIB)
        wait_for(lambda: metrics(METRICS)["claudefs_shard_bytes"] < 38 * MIB, 120, "reclaimed space", 2)
    note(f"cleaning moved {metric('written_bytes_total', 'rewritten'):.0f} bytes")
    node.kill()
    node.refuses(node.block + " --device-disable nvme_passthrough", "zoned", "device-disable", "unchanged")
    node.start()
    node.verify("first", "second")
    check(all((node.files / name).read_bytes() == content for name, content in kept.items()), "moved data differs")


def switch(node: Node) -> None:
    """One device under the previous release, without access, with passthrough, and with that disabled."""
    node.init(PREVIOUS)
    node.start(program="previous")
    node.mount(PREVIOUS)
    must(node.fio("first"), 120)
    node.unmount()
    node.kill()
    node.start()
    check(node.character in node.uses("discard")["nvme_passthrough"]["why"], "status does not name the cause")
    node.kill()
    node.allow(node.character)
    node.start()
    node.uses("nvme_passthrough", "discard")
    node.verify("first")
    must(node.fio("second"), 120)
    node.kill()
    node.run("""echo 'device-disable = ["nvme_passthrough", "fdp", "atomic_writes", "discard"]' > /node/server.toml""")
    node.start("--config /node/server.toml")
    node.uses()
    node.verify("first", "second")
    must([PROGRAM, "bench", node.files, "--threads=2", "--big-size=4MiB", "--small-files=2", "--files=2"], 120)
    check(metric("feature_bytes_total") == 0, "a disabled feature was used")


def partition(node: Node) -> None:
    """Commands would ignore its offset."""
    node.allow(node.character)
    node.run(f"addpart {node.block} 1 {256 * 2048} {256 * 2048}")
    node.allow(node.block + "p1")
    node.start(data=node.block + "p1")
    check("partition" in node.uses("discard")["nvme_passthrough"]["why"], "status does not name the cause")


def run_step(step, guest: Guest, work: Path, disk: str) -> None:
    node = Node(guest, work, disk)
    try:
        step(node)
    except Exception:
        note(guest.run("tail /log; true"))
        raise
    finally:
        node.unmount()
        node.kill()


def run(context) -> None:
    if not os.environ.get("CLAUDEFS_LAB"):
        raise Skip("emulated NVMe devices are needed: set CLAUDEFS_LAB")
    steps = {passthrough: "nvme0", atomic: "nvme1", fdp: "fdp0", zones: "zns0", switch: "nvme2", partition: "nvme2"}
    guest = Guest()
    try:
        for step, disk in steps.items():
            name = step.__name__
            if not context.only or name in context.only:
                context.steps.run(name, run_step, step, guest, Path(context.work, name), disk, limit=600)
    finally:
        guest.process.communicate("exit 0\n", timeout=60)
