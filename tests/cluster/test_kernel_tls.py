"""Kernel TLS carries a mount's and a server's traffic, works with peers that lack it, and falls back."""
import json
import os
import re
import shutil
from pathlib import Path
from typing import Any

from lib import ROOT, Playground, Skip, check, claudefs, guest_command, mount_metrics, must, noise

SCENARIO = {"area": "client", "limit": 900, "gate": False}

GUEST = r"""
set -e
cd /tmp; mkdir -p /mnt
counter() { awk -v name=$1 '$1 == name { print $2 }' /proc/net/tls_stat; }
attach() { claudefs mount $address /mnt --cluster pg/cluster.toml --timeout 120 --reactors 2 "$@"; }
job() {
  fio --directory=/mnt --size=6m --bs=256k --rw=write --verify=crc32c --end_fsync=1 --fallocate=none \
    --thread --output=fio.log "$@"
}
server() { CLAUDEFS_KERNEL_TLS=$1 claudefs playground up --dir pg --nodes 1 --mount none; }

server true
address=$(awk -F'"' '/^ *address/ { print $2 }' pg/cluster.toml)
attach --kernel-tls
job --name=both
echo "both: $(counter TlsCurrTxSw) $(counter TlsCurrRxSw)"
claudefs status --cluster pg/cluster.toml --json | tr -d '\n' | sed 's/^/status: /'; echo

# The writer must outlast a kill of its server, which returns without kernel TLS.
job --name=killed --fsync=2 --rate=1m & writer=$!
until [ -s /mnt/killed.0.0 ]; do sleep 0.2; done
kill -9 $(cat pg/node-1/pid)
kill -0 $writer
sleep 1
server false
wait $writer
echo "mount: $(counter TlsCurrTxSw) $(counter TlsCurrRxSw)"
claudefs umount /mnt

claudefs playground down --dir pg
server true
attach
job --name=both --verify_only
job --name=killed --verify_only
echo "server: $(counter TlsCurrTxSw) $(counter TlsCurrRxSw)"
claudefs umount /mnt
claudefs fsck $address --cluster pg/cluster.toml
echo "errors: $(counter TlsDecryptError)"
"""


def in_guest(*arguments: str) -> str:
    if not os.environ.get("CLAUDEFS_LAB"):
        raise Skip("a stock kernel is needed: set CLAUDEFS_LAB")
    return str(must(guest_command("--timeout", "600", "--module", "tls", *arguments), 620).out)


def here(work: str) -> str:
    pg = Playground(work, nodes=1).up()
    check("--kernel-tls" in pg.status()["features"]["kernel_tls"]["why"], "status does not name the option")
    where, log = pg.mount_again("tls", options="kernel-tls"), Path(pg.directory, "tls.log")
    Path(where, "file").write_bytes(noise("tls", 2**21))
    check(Path(str(pg.mount), "file").read_bytes() == noise("tls", 2**21), "wrong bytes")
    has_module = os.path.exists("/proc/net/tls_stat")
    check(log.read_text().count("kernel TLS is on" if has_module else "modprobe tls") == 1,
          "the log does not say what is in use")
    check((mount_metrics(str(log))["claudefs_kernel_tls_connections_total"] > 0) == has_module, "the metric is wrong")
    check(("does not use kernel TLS" in str(pg.status()["alerts"])) != has_module, "status is wrong about the mount")
    check(Path(pg.directory, "tls.pid").read_text().isdigit(), "the pid file differs from that of the releases")
    pg.umount(where)
    said = must([claudefs(), "mount", pg.address(1), where, "--cluster", pg.cluster_file, "--log-file", log,
                 "--kernel-tls", "--transport=rdma"]).err
    check(("warning: kernel TLS is off" in said) != has_module, f"mount prints {said}")
    check("warning: RDMA is off" in said or os.path.exists("/dev/infiniband"), f"mount prints {said}")
    pg.umount(where)
    pg.destroy()
    return "with the module" if has_module else "without the module"


def records(_: str) -> None:
    tests = Path(ROOT, "build/sim/bin/test_net")
    if not tests.exists():
        raise Skip(f"{tests} is not built")
    said = in_guest("--bring", str(tests), "--", "sh", "-c",
                    "test_net --gtest_filter='KernelTls.*' && cat /proc/net/tls_stat")
    check(re.search(r"TlsRxSw\s+[1-9]", said), f"the tests did not use the kernel: {said}")


def cluster(_: str) -> str:
    said = in_guest("--mem", "3G", "--module", "fuse", "--bring", claudefs() + ":/lab/bin/claudefs",
                    "--bring", str(shutil.which("fio")), "--env", "CLAUDEFS_PLAYGROUND_SHARDS=4",
                    "--", "sh", "-c", GUEST)
    found = dict(re.findall(r"^(both|mount|server|errors|status): (.*)$", said, re.M))
    check(json.loads(found.pop("status"))["features"]["kernel_tls"]["on"], "status does not show kernel TLS")
    check(found.pop("errors") == "0", "the kernel could not decrypt a record")
    # A mount has a connection for metadata and one for content.
    for sides, least in (("both", 4), ("mount", 2), ("server", 2)):
        check(min(map(int, found[sides].split())) >= least, f"too few sockets with kernel TLS: {found}")
    return f"sockets that encrypt and decrypt in the kernel: {found}"


def run(context: Any) -> None:
    for step in (here, records, cluster):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, context.work, limit=640)
