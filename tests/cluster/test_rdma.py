"""Strips move by one-sided transfers over libfabric's tcp provider, with and without connections, as peers die."""
import json
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from threading import Event
from typing import Any

from lib import (Failure, Playground, call, check, claudefs, clean_environment, kill_mount, metrics, mount_metrics,
                 must, noise, wait_for)
from s3_gateways import S3Gateway

SCENARIO = {"area": "client", "limit": 500, "gate": True}

MIB = 1 << 20
RDMA = "transport=rdma,rdma-provider=tcp,cache=4MiB"


def figure(pg: Playground, mount: str, name: str) -> float:
    return float(mount_metrics(f"{pg.directory}/{Path(mount).stem}.log")["claudefs_rdma_" + name])


def connect(pg: Playground, mount: str, links: int) -> None:
    """Links open on demand, one from each reactor that moves strips. Up to two reactors, only the main one does."""
    reactors = int(os.environ.get("CLAUDEFS_REACTORS") or len(os.sched_getaffinity(0)))
    max_links = links * (reactors if reactors > 2 else 1)

    def linked() -> bool:
        with open(f"{mount}/warm", "wb") as file:
            file.write(os.urandom(3 * MIB))
            os.fsync(file.fileno())
        return links <= figure(pg, mount, "links") <= max_links

    wait_for(linked, 90, f"{links} RDMA links", 0.5)


def fio(pg: Playground, mount: str, size: int, *more: str) -> None:
    must(["fio", "--name=stream", f"--directory={mount}", f"--size={size}", "--rw=write", "--bs=1M", "--fsync=4",
          "--end_fsync=1", "--verify=crc32c", "--verify_state_save=0", *more], 200, cwd=pg.work)


def kill_during_write(pg: Playground, mount: str, size: int) -> None:
    before = figure(pg, mount, "sent_bytes_total")
    with ThreadPoolExecutor() as pool:
        job = pool.submit(fio, pg, mount, size, f"--rate=,{size // 3}")
        wait_for(lambda: figure(pg, mount, "sent_bytes_total") > before + 2 * MIB, 60, "the first strips", 0.02)
        pg.kill(2)
        job.result()
    check(figure(pg, mount, "sent_bytes_total") - before > size / 2, "the writes did not take the fabric")
    pg.start(2)
    connect(pg, mount, 3)


def stop_during_read(pg: Playground, mount: str, size: int, then: signal.Signals) -> None:
    """Stops the mount while nodes write to its memory, until one of them has given up a transfer."""
    def failures() -> float:
        return float(sum(pg.node_metrics(node)["claudefs_rdma_failures_total"] for node in (1, 2, 3)))

    def read() -> bool:
        with open(f"{mount}/known", "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            return file.read() == known

    def keep_reading() -> None:
        while not done.is_set():
            check(read(), "a late transfer changed what a mount reads")

    def caught() -> bool:
        os.kill(pid, signal.SIGCONT)
        received = figure(pg, mount, "received_bytes_total")
        wait_for(lambda: figure(pg, mount, "received_bytes_total") > received, 90, "reads by RDMA", 0.01)
        os.kill(pid, signal.SIGSTOP)
        with suppress(Failure):  # no transfer was under way
            wait_for(lambda: failures() > before, 5, "a transfer's timeout")
        return failures() > before

    known, done, before = noise("known", size), Event(), failures()
    pid = int(Path(pg.directory, Path(mount).stem + ".pid").read_text())
    with ThreadPoolExecutor() as pool:
        job = pool.submit(keep_reading)
        try:
            wait_for(caught, 120, "a stop during a transfer")
        finally:
            done.set()
            if then == signal.SIGKILL:
                kill_mount(pid)
            else:
                os.kill(pid, then)
        if then == signal.SIGCONT:
            job.result()
            check(read(), "a mount reads other bytes after its stop")


def lose_a_reader(pg: Playground, steady: str, options: str, size: int) -> None:
    """A mount stalls, and later dies, during transfers. The links of another one stay open."""
    Path(steady, "known").write_bytes(noise("known", size))
    victim = pg.mount_again("victim", options=options)
    failures = figure(pg, steady, "failures_total")
    for then in (signal.SIGCONT, signal.SIGKILL):
        connect(pg, victim, 3)
        stop_during_read(pg, victim, size, then)
        check("fell back to TCP" in str(pg.status()["alerts"]), "no alert tells of the fallback")
    connect(pg, steady, 3)
    check(figure(pg, steady, "failures_total") == failures, "the loss of one mount closed links of another")


def without_connections(context: Any, size: int) -> None:
    """As on EFA and Slingshot. Each node has one endpoint, which must survive its peers."""
    options = RDMA.replace("=tcp", "=tcp-rdm")
    pg = Playground(context.work, name="rdm", mount=False, size="2GiB")
    pg.variables = {"CLAUDEFS_TRANSPORT": "rdma", "CLAUDEFS_RDMA_PROVIDER": "tcp-rdm"}
    pg.up()
    steady = pg.mount_again("steady", options=options)
    connect(pg, steady, 3)
    kill_during_write(pg, steady, size)
    node = pg.node_metrics(1)
    check(node["claudefs_rdma_registered_bytes"] > 0, "a node keeps no buffer registered")
    check(node["claudefs_rdma_registration_seconds_total"] > 0, "registration took no time")
    if context.size != "quick":
        lose_a_reader(pg, steady, options, 24 * MIB)
    received = figure(pg, steady, "received_bytes_total")
    fio(pg, steady, size, "--verify_only")
    check(figure(pg, steady, "received_bytes_total") > received, "nothing was read by RDMA")
    pg.fsck()
    pg.umount(steady)
    pg.down()


def through_gateway(pg: Playground, mount: str) -> None:
    """The gateway reads what a mount wrote, and the mount what the gateway wrote."""
    def admin(*words: str) -> str:
        return str(must([claudefs(), "s3", *words, "--cluster", pg.cluster_file], env=clean_environment(pg.work)).out)

    admin("bucket", "add", "data", "default/data")
    key = json.loads(admin("key", "create", "--json", "--user", "root"))
    gateway = S3Gateway(pg, "s3", "--http", "--transport=rdma", "--rdma-provider=tcp")
    curl = ["curl", "-fsS", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", gateway.url + "/data/object",
            "--user", f"{key['access_key']}:{key['secret_key']}", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
    local, mounted = Path(pg.work, "object"), Path(mount, "data/object")
    for _ in range(10):  # links open on demand
        for source, option in ((local, "--upload-file"), (mounted, "--output")):
            source.write_bytes(os.urandom(4 * MIB))
            must([*curl, option, local])
            check(local.read_bytes() == mounted.read_bytes(), f"other bytes after curl {option}")
        moved = min(metrics(gateway.metrics)[f"claudefs_rdma_{way}_bytes_total"] for way in ("sent", "received"))
        if moved > 3 * MIB:
            break
    gateway.stop()
    check(moved > 3 * MIB, "the gateway does not use RDMA")


def mount_without_rdma(pg: Playground) -> None:
    """`auto` finds no device, or nodes with another provider."""
    def is_reported() -> bool:
        return "a mount on 127.0.0.1 does not use RDMA" in str(pg.status()["alerts"])

    mount = pg.mount_again("verbs", options="transport=rdma")
    Path(mount, "verbs").write_bytes(noise("verbs", 3 * MIB))
    wait_for(is_reported, 30, "an alert about the mount", 0.5)
    pg.umount(mount)
    wait_for(lambda: not is_reported(), 30, "the end of that alert", 0.5)


def without_library(pg: Playground) -> None:
    Path(pg.work, "libfabric.so.1").touch()
    pg.variables["LD_LIBRARY_PATH"] = pg.work + ":" + os.environ.get("LD_LIBRARY_PATH", "")
    pg.kill(3)
    pg.start(3)
    status = pg.wait_whole()[1]
    check([node["features"]["rdma"]["on"] for node in status["nodes"]] == [True, True, False], str(status["nodes"]))
    check("off on node 3: " in status["features"]["rdma"]["why"], str(status["features"]))
    check(any("libfabric1" in alert for alert in status["alerts"]), f"no alert names the package: {status['alerts']}")
    check(Path(pg.node_directory(3), "log").read_text().count("RDMA is off") == 1, "node 3 did not warn exactly once")


def run(context: Any) -> str:
    size = context.pick(24, 96, 256) * MIB
    check("libfabric" not in must(["ldd", claudefs()]).out, "the executable links libfabric")
    without_connections(context, size)
    pg = Playground(context.work, mount=False, size="2GiB")
    pg.variables = {"CLAUDEFS_TRANSPORT": "rdma", "CLAUDEFS_RDMA_PROVIDER": "tcp", "CLAUDEFS_RDMA_ENCRYPTION": "off"}
    pg.variables["CLAUDEFS_REACTORS"] = "3"  # so that the gate has disk I/O on I/O reactors
    pg.up()
    writer = pg.mount_again("writer", options=RDMA)
    connect(pg, writer, 3)
    kill_during_write(pg, writer, size)

    reader = pg.mount_again("reader", options=RDMA + ",rdma-encryption=off,uring=off")
    must([claudefs(), "mount", "--replace", reader], env=clean_environment(pg.work))  # keeps the options
    connect(pg, reader, 3)
    fio(pg, reader, size, "--verify_only")
    received = figure(pg, reader, "received_bytes_total")
    check(received > size / 2, f"only {received} bytes were read by RDMA")

    plain = pg.mount_again("plain")
    fio(pg, plain, size, "--verify_only")
    if not os.path.exists("/dev/infiniband"):
        maps = Path("/proc", Path(pg.directory, "plain.pid").read_text().strip(), "maps").read_text()
        check("libfabric" not in maps, "a default mount loads libfabric without a device")
    check("not a directory" in call([claudefs(), "bench", writer, "--baseline", plain + "x"]).err, "a typo is measured")
    bench = json.loads(must([claudefs(), "bench", writer, "--baseline", pg.work, "--json", "--threads=2", "--files=2",
                             "--big-size=4MiB", "--small-files=2"], 200).out) if context.size != "quick" else None
    check(not bench or len(bench["rows"]) == len(bench["baseline"]["rows"]), "bench lacks rows of the baseline")

    through_gateway(pg, plain)
    mount_without_rdma(pg)
    without_library(pg)
    Path(writer, "mixed").write_bytes(noise("mixed", 5 * MIB))
    check(Path(reader, "mixed").read_bytes() == noise("mixed", 5 * MIB), "a mixed cluster returns other bytes")
    check(pg.node_metrics(1)["claudefs_io_reactor_disk_bytes_total"] > 0, "all disk I/O was on the main reactor")
    pg.fsck()
    return f"{figure(pg, writer, 'sent_bytes_total') / MIB:.0f} MiB written and {received / MIB:.0f} MiB read by RDMA"
