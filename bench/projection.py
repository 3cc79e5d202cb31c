"""Projects the counts of `bench/run scale` on a cluster of large nodes."""
import report

NODES, CORES, DRIVES, NODE_BYTES, FULL = 12, 64, 24, 300e12, 0.9
DATA_STRIPS = 4
WIDE_NODES, REPLICAS, MOUNTS, MODEL_BYTES, CHECKPOINT_BYTES = 100, 5, 2000, 140e9, 10e12
# Assumed: bytes a second, and what mounts may take of a node.
LINK_RATE, DRIVE_RATE, TABLE_CHECK_RATE = 50e9, 3e9, 1e9
MOUNTS_SHARE_OF_REACTOR, MOUNTS_MEMORY = 0.5, 32 << 30
# Of the code.
TABLE_SHARE = 32 / 16384  # an allocation entry for each unit
CONNECTION_BYTES = 200 << 10  # while it is busy
IDLE_REPAIR_RATE, BUSY_REPAIR_RATE = DRIVES << 30, NODE_BYTES / 86400

Limits = dict[str, float]  # by resource


def store_rates(counts: dict[str, float]) -> Limits:
    """GB/s of a node."""
    return {"main reactor": 1 / max(counts["main reactor, s per GB stored"], 1e-3),
            "cores": (CORES - 1) / counts["other threads, s per GB stored"],
            "link": LINK_RATE / 1e9, "drives": DRIVES * DRIVE_RATE / 1e9}


def mounts(counts: dict[str, float]) -> Limits:
    connections = counts["connections of a busy mount to a node, mean"]
    microseconds = counts["main reactor, microseconds a second for an idle mount"]
    return {"main reactor": MOUNTS_SHARE_OF_REACTOR * 1e6 / max(microseconds, 1),
            "memory for connections": MOUNTS_MEMORY / (connections * CONNECTION_BYTES)}


def restart_seconds(counts: dict[str, float]) -> Limits:
    start = counts["s until healthy, 10,000 strips"]
    return {"check of each drive's tables": start + NODE_BYTES / DRIVES * TABLE_SHARE / TABLE_CHECK_RATE}


def rebuild_hours(counts: dict[str, float], repair_rate: float) -> Limits:
    """Each rebuilt byte is charged, and crosses a link, once for each strip that is read or written."""
    share, moved = NODE_BYTES * FULL / (NODES - 1), DATA_STRIPS + 1
    return {"`repair-rate`": share * moved / repair_rate / 3600, "link": share * moved / LINK_RATE / 3600,
            "cores": share / 1e9 * counts["CPU s per GB rebuilt"] / CORES / 3600}


def row(title: str, aim: str, limits: Limits, is_time: bool) -> list[str]:
    first, *rest = sorted(limits, key=limits.__getitem__, reverse=is_time)
    following = f"{rest[0]}, at {report.number(limits[rest[0]])}" if rest else ""
    return [title, aim, report.number(limits[first]), first, following]


def table(counts: dict[str, float]) -> str:
    return report.table(["", "aim", "projected", "limited by", "then by"], [
        row("GB/s that a node stores", "15", store_rates(counts), is_time=False),
        row("mounts", "10,000", mounts(counts), is_time=False),
        row("seconds until a restarted node is healthy", "60", restart_seconds(counts), is_time=True),
        row("hours to rebuild a node, idle", "2", rebuild_hours(counts, IDLE_REPAIR_RATE), is_time=True),
        row("the same beside clients", "2", rebuild_hours(counts, BUSY_REPAIR_RATE), is_time=True)])


def large_files(counts: dict[str, float]) -> str:
    """For a cluster of 100 such nodes."""
    stored = counts["bytes stored per byte, 16+2"] * 19 / 18
    tebibytes_per_node = NODE_BYTES * FULL / stored / 2**40
    links = WIDE_NODES * LINK_RATE
    model, checkpoint = MOUNTS * MODEL_BYTES, CHECKPOINT_BYTES
    load = {"the file's reactor": model / 2**30 * counts["ms of a reactor per GiB for that reader"] / 1000,
            "links": model / links}
    write = {"the nodes": checkpoint * stored / 1e9 / WIDE_NODES / min(store_rates(counts).values())}
    shared = {"the file's reactor": checkpoint / 2**30 * counts["ms of a reactor per GiB committed"] / 1000}
    rows = [["% of the flash that is usable at 16+3", "", report.number(100 / stored), "parity", ""]]
    for policy in ("by default", "dedupe=off"):
        gigabytes = counts[f"GB of metadata per TiB of large files, {policy}"] * tebibytes_per_node * REPLICAS
        rows.append([f"GB of metadata on a node, {policy}", "", report.number(gigabytes), "rows of chunks", ""])
    return report.table(["", "aim", "projected", "limited by", "then by"], [
        *rows, row("seconds for 2,000 mounts to load one file of 140 GB", "60", load, is_time=True),
        row("seconds to write a checkpoint of 10 TB, a file for each mount", "", write, is_time=True),
        row("the same in one shared file", "200", write | shared, is_time=True)])


def ceilings(counts: dict[str, float]) -> str:
    """For the README."""
    return report.wrap(f"**Projections, not measurements:** a node with {CORES} cores and {DRIVES} drives would store "
                       f"up to {min(store_rates(counts).values()):.0f} GB/s, and a cluster of {NODES} would serve "
                       f"about {round(min(mounts(counts).values()), -2):,.0f} mounts. "
                       "[Sizing](docs/sizing.md#large-nodes) has the assumptions.")
