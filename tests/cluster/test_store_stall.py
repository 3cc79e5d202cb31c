"""One node's RocksDB is slow, which costs no election, or hangs: status says so, and the mount continues."""
import os
import resource
import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from lib import HERE, Playground, Prober, Skip, check, must, noise, wait_for

SCENARIO = {"area": "disks", "limit": 600, "gate": False}

NODE = 3
INLINE_BYTES = 8000  # such files are stored in the metadata
SESSION_TIMEOUT = 10
HOLD_SECONDS = 30  # a new leader purges nothing for so long, and a report of an open file lasts as long


def stall_seconds(pg: Playground, node: int = NODE) -> float:
    return pg.node_metrics(node)["claudefs_metadata_stall_seconds"]


def groups_led(pg: Playground) -> float:
    return pg.node_metrics(NODE)["claudefs_raft_groups_led"]


def blocked_seconds(pg: Playground) -> float:
    return pg.node_metrics(NODE)["claudefs_reactor_blocked_seconds_total"]


def has_alert(pg: Playground) -> bool:
    return f"node {NODE}'s metadata store is stalled" in str(pg.status()["alerts"])


def restart(pg: Playground, control: Path) -> None:
    # After a crash it would replay its log, and have the newest rows in memory.
    os.kill(pg.node_pid(NODE), signal.SIGTERM)
    wait_for(lambda: not pg.node_pid(NODE), 60, "the end of the node")
    pg.variables = {"LD_PRELOAD": str(control / "slow_tables.so"), "SLOW_TABLES": str(control)}
    pg.start(NODE)
    pg.variables = {}
    pg.wait_whole()
    wait_for(lambda: groups_led(pg) > 0, 60, "the return of its leaders")
    time.sleep(12)  # two more rounds of balancing bring back the rest


def write_until_stalled(pg: Playground) -> list[Path]:
    files: list[Path] = []
    # A mount that batches its changes keeps new directories in one shard, which NODE may not lead.
    spreading = pg.mount_again(options="names=sync")
    while stall_seconds(pg) == 0:
        check(len(files) < 100_000, "the store does not stall")
        directory = Path(pg.mount, f"d{len(files)}")
        Path(spreading, directory.name).mkdir()
        for _ in range(100):
            files.append(directory / str(len(files)))
            files[-1].write_bytes(noise(files[-1].name, INLINE_BYTES))
        must(["sync", str(directory)])
    return files


def finish(pg: Playground, prober: Prober) -> float:
    probed = prober.stop()
    check(not probed["errors"], f"operations failed: {probed['errors']}")
    check(pg.client_metrics()["claudefs_sessions_lost_total"] == 0, "the mount lost its session")
    return probed["longest_gap"]


def hung_flush(pg: Playground, control: Path) -> tuple[list[Path], float]:
    check(stall_seconds(pg) == 0 and not has_alert(pg), "a healthy store reports a stall")
    prober = Prober(f"{pg.mount}/probe")
    (control / "flush").touch()
    files = write_until_stalled(pg)
    wait_for(lambda: has_alert(pg), 20, "the alert", 1)
    check(stall_seconds(pg) >= 5 and stall_seconds(pg, 1) == 0, "the metric does not match the alert")
    wait_for(lambda: groups_led(pg) == 0, 15, "the transfer of its leaders")
    gap = finish(pg, prober)
    (control / "flush").unlink()
    wait_for(lambda: stall_seconds(pg) == 0 and not has_alert(pg), 30, "the end of the alert", 1)
    return files, gap


def read_back(files: list[Path]) -> None:
    for path in files[::10]:
        check(path.read_bytes() == noise(path.name, INLINE_BYTES), f"{path} differs")


def slow_read(pg: Playground, control: Path, files: list[Path]) -> None:
    pg.remount()
    led = groups_led(pg)
    (control / "blocked").unlink(missing_ok=True)
    (control / "read").touch()
    with ThreadPoolExecutor() as pool:
        reading = pool.submit(read_back, files)
        wait_for((control / "blocked").exists, 30, "a cold read", 0.02)
        time.sleep(1.5)  # longer than any election timeout
        (control / "read").unlink()
        time.sleep(0.5)
        check(groups_led(pg) == led, "a slow read caused an election")
        reading.result()
    (control / "blocked").unlink()


def hung_read(pg: Playground, control: Path, files: list[Path]) -> float:
    pg.remount()
    prober = Prober(f"{pg.mount}/probe")
    blocked = blocked_seconds(pg)
    # Leader tasks read on their reactor. If those reads hung too, either alert could follow.
    (control / "worker_read").touch()
    read_back(files)
    check((control / "blocked").exists(), "no query read a table")
    time.sleep(SESSION_TIMEOUT + 2)
    check(has_alert(pg), "status does not name the cause")
    check("running but blocked" not in str(pg.status()["alerts"]), "a cold read counts as a blocked reactor")
    check(blocked_seconds(pg) - blocked < SESSION_TIMEOUT / 2, "a cold read blocked its reactor")
    check(groups_led(pg) == 0, "the node keeps its leaders")
    (control / "worker_read").unlink()
    pg.wait_whole()
    wait_for(lambda: groups_led(pg) > 0, 60, "the return of its leaders")
    return finish(pg, prober)


def pause_during_purge(work: str, control: Path) -> None:
    """The machine stops while the purge waits for a cold read. The first request afterwards comes too late."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    pg = Playground(work, "single", nodes=1).up()
    paths = [Path(pg.mount, str(number)) for number in range(2500)]  # their orphans fill several blocks
    files = [os.open(path, os.O_CREAT | os.O_RDWR | os.O_DIRECT) for path in paths]
    for file in files:
        os.write(file, b"open")
    for file in files:
        os.fsync(file)
    for path in paths:
        path.unlink()
    must(["sync", pg.mount])
    time.sleep(2)  # for the report that follows an unlink
    os.kill(pg.node_pid(1), signal.SIGTERM)
    wait_for(lambda: not pg.node_pid(1), 60, "the end of the node")
    (control / "blocked").unlink(missing_ok=True)
    pg.variables = {"LD_PRELOAD": str(control / "slow_tables.so"), "SLOW_TABLES": str(control)}
    pg.start(1)
    pg.variables = {}
    time.sleep(HOLD_SECONDS - 6)
    (control / "worker_read").touch()
    time.sleep(11)
    check((control / "blocked").exists(), "no task read a table")
    processes = pg.node_pid(1), pg.client_pid()
    for process in processes:
        os.kill(process, signal.SIGSTOP)
    time.sleep(HOLD_SECONDS + 2)
    (control / "worker_read").unlink()
    for process in processes:
        os.kill(process, signal.SIGCONT)
        time.sleep(1.5)
    time.sleep(5)
    for file in files[:300]:  # a purged one fails with ESTALE
        os.write(file, b"still")
        os.fsync(file)
    for file in files:
        os.close(file)
    pg.destroy()


def run(context: Any) -> str:
    if not shutil.which("cc"):
        raise Skip("needs a C compiler")
    control = Path(context.work)
    must(["cc", "-shared", "-fPIC", "-o", str(control / "slow_tables.so"), f"{HERE}/slow_tables.c"])
    context.steps.run("pause_during_purge", pause_during_purge, context.work, control, limit=200)
    if context.only:
        return ""
    pg = Playground(context.work).up()
    restart(pg, control)
    files, flush_gap = hung_flush(pg, control)
    restart(pg, control)  # empties its caches
    slow_read(pg, control, files)
    restart(pg, control)
    read_gap = hung_read(pg, control, files)
    pg.fsck()
    pg.destroy()
    return f"longest pause: {flush_gap:.1f} s with a hung flush, {read_gap:.1f} s with a hung read"
