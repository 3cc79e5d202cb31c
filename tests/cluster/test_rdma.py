"""Strips move by one-sided transfers over libfabric's tcp provider, through a node's death and beside TCP clients."""
import json
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from lib import Playground, check, claudefs, clean_environment, mount_metrics, must, noise, wait_for

SCENARIO = {"area": "client", "limit": 300, "gate": True}

MIB = 1 << 20
RDMA = "transport=rdma,rdma-provider=tcp,cache=4MiB"


def figure(pg: Playground, mount: str, name: str) -> float:
    return float(mount_metrics(f"{pg.directory}/{Path(mount).stem}.log")["claudefs_rdma_" + name])


def connect(pg: Playground, mount: str, links: int) -> None:
    """Links open on demand."""
    def linked() -> bool:
        with open(f"{mount}/warm", "wb") as file:
            file.write(os.urandom(3 * MIB))
            os.fsync(file.fileno())
        return figure(pg, mount, "links") == links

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


def without_library(pg: Playground) -> None:
    Path(pg.work, "libfabric.so.1").touch()
    pg.variables["LD_LIBRARY_PATH"] = pg.work + ":" + os.environ.get("LD_LIBRARY_PATH", "")
    pg.kill(3)
    pg.start(3)
    status = pg.wait_whole()[1]
    check([node["features"]["rdma"]["on"] for node in status["nodes"]] == [True, True, False], str(status["nodes"]))
    check(any("libfabric1" in alert for alert in status["alerts"]), f"no alert names the package: {status['alerts']}")
    check(Path(pg.node_directory(3), "log").read_text().count("RDMA is off") == 1, "node 3 did not warn exactly once")


def run(context: Any) -> str:
    size = context.pick(24, 96, 256) * MIB
    check("libfabric" not in must(["ldd", claudefs()]).out, "the executable links libfabric")
    pg = Playground(context.work, mount=False, size="2GiB")
    pg.variables = {"CLAUDEFS_TRANSPORT": "rdma", "CLAUDEFS_RDMA_PROVIDER": "tcp", "CLAUDEFS_RDMA_ENCRYPTION": "off"}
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
    bench = json.loads(must([claudefs(), "bench", writer, "--baseline", pg.work, "--json", "--threads=2", "--files=2",
                             "--big-size=4MiB", "--small-files=2"], 200).out) if context.size != "quick" else None
    check(not bench or len(bench["rows"]) == len(bench["baseline"]["rows"]), "bench lacks rows of the baseline")

    without_library(pg)
    Path(writer, "mixed").write_bytes(noise("mixed", 5 * MIB))
    check(Path(reader, "mixed").read_bytes() == noise("mixed", 5 * MIB), "a mixed cluster returns other bytes")
    pg.fsck()
    return f"{figure(pg, writer, 'sent_bytes_total') / MIB:.0f} MiB written and {received / MIB:.0f} MiB read by RDMA"
