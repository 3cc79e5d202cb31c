"""The steps of test_nvme.py. Runs only in its guest, whose emulated devices are in /dev/lab."""
import json
import os
import shutil
import struct
import subprocess
import sys
import time
import traceback
from pathlib import Path

from lib import call, check, metrics, must, tail, wait_for

PROGRAM, PREVIOUS = "/mnt/claudefs", "/mnt/previous"
ADDRESS, METRICS = "127.0.0.1:7700", "127.0.0.1:8700"
FEATURES = {"nvme_passthrough", "fdp", "atomic_writes", "discard", "zns"}
MIB = 1 << 20
FILE_MIB = 8


class Node:
    """A cluster of one node, so that every byte must come back from this device. The server is not root."""

    def __init__(self, disk: str) -> None:
        self.block = os.path.realpath(f"/dev/lab/{disk}", strict=True)
        self.character = os.path.realpath(f"/dev/lab/{disk}-ng", strict=True)
        self.work = Path("/mnt", disk)
        self.files = self.work / "files"
        self.files.mkdir(parents=True)
        self.cluster = self.work / "cluster.toml"
        self.log = self.work / "log"
        self.log.touch()
        self.server: subprocess.Popen[bytes] | None = None
        self.init(PROGRAM)
        self.allow(self.block)

    def init(self, program: str) -> None:
        self.cluster.unlink(missing_ok=True)
        must([program, "cluster", "init", "--node", f"1={ADDRESS}", "--shards", "1", "--trash-hours", "0",
              "--out", self.cluster])
        for path in (self.work, self.cluster):
            shutil.chown(path, "nobody")

    def allow(self, device: str) -> None:
        must(["sh", "-c", f"chgrp disk {device} && chmod g+rw {device}"])

    def argv(self, data: str, program: str = PROGRAM) -> list[str]:
        return ["setpriv", "--reuid=nobody", "--regid=disk", "--clear-groups", program, "server", "--node", "1",
                "--cluster", str(self.cluster), "--data", data, "--fast", f"{self.work}/fast", "--fast-size", "256MiB"]

    def start(self, *options: str, data: str = "", program: str = PROGRAM) -> None:
        starts = self.log.read_text().count(" serving")
        with self.log.open("a") as log:
            server = subprocess.Popen([*self.argv(data or self.block, program), *options], stderr=log)
        self.server = server
        wait_for(lambda: server.poll() is not None or self.log.read_text().count(" serving") > starts, 90, "a start")
        check(server.poll() is None, "the server does not start")

    def kill(self) -> None:
        if self.server is None:
            return
        self.server.kill()
        self.server.wait(60)
        self.server = None

    def refuses(self, data: str, *words: str) -> None:
        done = call(self.argv(data))
        check(done.code != 0 and all(word in done.err for word in words), f"{data}: no {words} in {done.err}")

    def ask(self, command: str) -> dict:
        return json.loads(must([PROGRAM, command, "--cluster", self.cluster, "--json"], 180).out)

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
        smart = json.loads(must(["nvme", "smart-log", self.character, "-o", "json"]).out)
        kernel = [int(field) for field in Path("/sys/block", Path(self.block).name, "stat").read_text().split()]
        return {"device_bytes": int(smart["data_units_written"]) * 512_000,
                "device_writes": int(smart["host_write_commands"]),
                "block_layer_bytes": kernel[6] * 512, "flushes": kernel[15]}

    def write_and_kill(self) -> dict[str, int]:
        """Returns how the counters of device and kernel grew during the first file."""
        self.mount()
        before = self.counters()
        must(self.fio("first"), 120)
        grown = {name: value - before[name] for name, value in self.counters().items()}
        print(f"  {FILE_MIB} MiB: {grown}", flush=True)
        check(grown["device_bytes"] >= (FILE_MIB - 1) * MIB, "the device did not get the bytes")
        check(grown["block_layer_bytes"] < MIB, "the block layer carried the strips")
        written = metric("written_bytes_total")
        writer = subprocess.Popen(self.fio("second", "--rate=,2m"), stdout=subprocess.DEVNULL)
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
    must(["mkfs.ext4", "-q", node.block])
    for name in (node.block, node.character):
        node.refuses(name, "ext4", "wipefs")
    must(["mount", node.block, node.files])
    node.refuses(node.character, "is mounted")
    must(["umount", node.files])
    must(["sh", "-c", f"wipefs --all {node.block} && dd if=/dev/zero of={node.block} bs=1M count=1 conv=notrunc"])
    node.start(data=node.character)
    node.uses("nvme_passthrough", "discard")
    check(node.write_and_kill()["flushes"] > 0, "nothing was flushed")

    def used_bytes() -> int:
        data = subprocess.check_output(["dd", f"if={node.block}", "bs=1M", "skip=5", "count=24", "iflag=direct",
                                        "status=none"])
        return len(data) - data.count(bytes(4096)) * 4096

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
        status = subprocess.check_output(["nvme", "io-passthru", node.character, "--opcode=0x12", "--namespace-id=1",
                                          "--cdw10=1", "--cdw11=35", "--data-len=144", "--read", "--raw-binary"],
                                         stderr=subprocess.DEVNULL)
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
    print(f"  bytes by handle: {used}")
    check(0 < used[0] < MIB and used[1] > FILE_MIB * MIB and used[2] > 0 and used[3] == 0, "lifetimes are mixed")
    must(["nvme", "fdp", "stats", node.character, "--endgrp-id=1"])


def zones(node: Node) -> None:
    node.refuses(node.block, "zoned", "nvme_passthrough", node.character)
    node.allow(node.character)
    must(["dd", "if=/dev/urandom", f"of={node.block}", "bs=4k", "count=1", "seek=40960", "oflag=direct"])
    node.refuses(node.character, "data in some zones", "blkzone reset")
    must(["blkzone", "reset", node.block])
    node.start()
    node.uses("nvme_passthrough", "zns")
    node.write_and_kill()
    kept = {}
    while metric("zone_resets_total") < 2 or metric("written_bytes_total", "rewritten") == 0:
        check(len(kept) < 40, "no zone is cleaned")
        name = f"kept{len(kept)}"
        kept[name] = node.write(name, MIB // 2)
        node.write("short-lived", 10 * MIB)
        wait_for(lambda: metrics(METRICS)["claudefs_shard_bytes"] < 56 * MIB, 120, "reclaimed space", 2)
    print(f"  cleaning moved {metric('written_bytes_total', 'rewritten'):.0f} bytes")
    node.kill()
    node.start()
    node.verify("first", "second")
    check(all((node.files / name).read_bytes() == content for name, content in kept.items()), "moved data differs")


def switch(node: Node) -> None:
    """One device under the previous release, without access, with passthrough, and with that disabled."""
    oldest = PREVIOUS if os.path.exists(PREVIOUS) else PROGRAM
    node.init(oldest)
    node.start(program=oldest)
    node.mount(oldest)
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
    config = node.work / "server.toml"
    config.write_text('device-disable = ["nvme_passthrough", "fdp", "atomic_writes", "discard"]\n')
    node.start("--config", str(config))
    node.uses()
    node.verify("first", "second")
    must([PROGRAM, "bench", node.files, "--threads=2", "--big-size=4MiB", "--small-files=2", "--files=2"], 120)
    check(metric("feature_bytes_total") == 0, "a disabled feature was used")


def partition(node: Node) -> None:
    """Commands would ignore its offset."""
    node.allow(node.character)
    must(["addpart", node.block, "1", str(256 * 2048), str(256 * 2048)])
    node.allow(node.block + "p1")
    node.start(data=node.block + "p1")
    check("partition" in node.uses("discard")["nvme_passthrough"]["why"], "status does not name the cause")


def main() -> int:
    failures = 0
    steps = {passthrough: "nvme0", atomic: "nvme1", fdp: "fdp0", zones: "zns0", switch: "nvme2", partition: "nvme2"}
    for step, disk in steps.items():
        if sys.argv[1:] and step.__name__ not in sys.argv[1:]:
            continue
        began, node = time.monotonic(), Node(disk)
        try:
            step(node)
            print(f"{step.__name__}: passed in {time.monotonic() - began:.0f} s", flush=True)
        except Exception:
            failures += 1
            print(traceback.format_exc(), tail(node.log.read_text(), 1000), file=sys.stderr)
        node.unmount()
        node.kill()
        shutil.rmtree(node.work)
    return failures


if __name__ == "__main__":
    sys.exit(main())
