"""Four reactors carry a stream through a node's death, and ranks on several mounts write one file."""
import contextlib
import mmap
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib import Playground, call, check, claudefs, clean_environment, living, mount_metrics, must, noise

SCENARIO = {"area": "client", "limit": 240, "gate": True}

MIB = 1 << 20
RECORD = 47_008


def io_reactors(pid):
    names = []
    for thread in Path(f"/proc/{pid}/task").iterdir():
        try:
            names.append((thread / "comm").read_text())
        except (FileNotFoundError, ProcessLookupError):  # a kernel worker has ended
            continue
    return sum(name.startswith("reactor-") for name in names)


def stream(pg, writer, reader):
    data = noise("stream", 96 * MIB)
    with open(f"{writer}/stream", "wb", buffering=0) as file:
        for at in range(0, len(data), MIB):
            file.write(data[at:at + MIB])
            if at == 64 * MIB:
                pg.kill(3)
        os.fsync(file.fileno())
    check(Path(reader, "stream").read_bytes() == data, "the stream differs")
    check(io_reactors(pg.node_pid(1)) > 1, "node 1 does not use its reactors")
    for name in "ab":
        moved = mount_metrics(f"{pg.directory}/{name}.log")["claudefs_io_reactor_bytes_total"]
        check(moved > len(data) / 4, f"the I/O reactors of mount {name} moved only {moved} bytes")
    os.environ["CLAUDEFS_REACTORS"] = "1"
    pg.start(3)
    pg.wait_whole()
    check(io_reactors(pg.node_pid(3)) == 0, "node 3 ignores its new number of reactors")


def shared_file(pg, mounts):
    """In the second round each rank overwrites another's records. Nobody syncs before the others read."""
    ranks, records = 2 * len(mounts), 600
    files = [os.open(f"{mounts[rank % len(mounts)]}/shared", os.O_RDWR | os.O_CREAT) for rank in range(ranks)]

    def write(rank, shift, data):
        for at in range((rank + shift) % ranks * RECORD, len(data), ranks * RECORD):
            os.pwrite(files[rank], data[at:at + RECORD], at)

    for shift in (0, 1):
        data = noise(f"shared {shift}", records * RECORD)
        with ThreadPoolExecutor(ranks) as pool:
            list(pool.map(write, range(ranks), [shift] * ranks, [data] * ranks))
        for rank in range(len(mounts)):
            check(os.pread(files[rank], len(data) + 1, 0) == data, f"rank {rank} reads wrong bytes in round {shift}")
    for file in files:
        os.close(file)
    buffered = sum(mount_metrics(f"{pg.directory}/{name}.log")["claudefs_range_lease_writes_total"] for name in "abc")
    check(buffered > records / 4, f"only {buffered} writes used range leases")
    return buffered


def read_after_write(mounts):
    """The last writer reads at once, and must see the end that other mounts gave the file."""
    data = noise("read after write", 12 * RECORD)
    for attempt in range(40):
        files = [os.open(f"{mount}/short{attempt}", os.O_RDWR | os.O_CREAT) for mount in mounts * 2]
        for record in (*range(6), 11, 10, 8, 7, 6, 9):
            os.pwrite(files[record % 6], data[record * RECORD:(record + 1) * RECORD], record * RECORD)
        got = os.pread(files[0], len(data) + 1, 0)
        check(got == data, f"a read after a write is wrong, and has {len(got)} of {len(data)} bytes")
        for file in files:
            os.close(file)


def read_after_append(mounts, mode):
    data = noise("read after append", 12 * RECORD)
    for attempt in range(20):
        name = f"appended{mode}-{attempt}"
        files = [os.open(f"{mount}/{name}", mode | os.O_APPEND | os.O_CREAT) for mount in mounts]
        with open(f"{mounts[-1]}/{name}", "rb") as reader:
            for record in range(12):
                os.write(files[record % 3], data[record * RECORD:(record + 1) * RECORD])
                if record % 6 == 5:
                    got, size = os.pread(reader.fileno(), len(data), 0), (record + 1) * RECORD
                    check(got == data[:size], f"a read after an append is wrong, and has {len(got)} of {size} bytes")
        for file in files:
            os.close(file)


def read_after_msync(mounts):
    for attempt in range(20):
        files = [os.open(f"{mount}/mapped{attempt}", os.O_RDWR | os.O_CREAT) for mount in mounts]
        os.ftruncate(files[0], RECORD)
        with mmap.mmap(files[0], RECORD) as mapping:
            for record in range(1, 7):
                mapping[0] = record
                os.pwrite(files[1 + record % 2], bytes(RECORD), record * RECORD)
                mapping[1] = record
                mapping.flush()
                got, size = os.pread(files[0], MIB, 0), (record + 1) * RECORD
                check(got == bytes([record, record]) + bytes(size - 2),
                      f"a read after msync is wrong, and has {len(got)} of {size} bytes")
        for file in files:
            os.close(file)


def check_pinned(pid, cpus):
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            name, own = (thread / "comm").read_text().strip(), os.sched_getaffinity(int(thread.name))
            if thread.name == str(pid) or name.startswith("reactor-"):
                check(len(own) == 1 and own <= cpus, f"reactor {name} runs on CPUs {own} of {cpus}")
            else:
                check(own <= cpus if name.startswith("iou-") else own == cpus, f"{name} runs on CPUs {own} of {cpus}")


def pinning(pg):
    cpus = set(sorted(os.sched_getaffinity(0))[:2])
    where = pg.mount_again("pinned", options=f"cpus={','.join(map(str, cpus))},uring=off")
    for _ in range(2):
        Path(where, "pinned").write_bytes(noise("pinned", 8 * MIB))
        must(["sync", f"{where}/pinned"])
        check_pinned(living(f"{pg.directory}/pinned.pid"), cpus)
        busy = mount_metrics(f"{pg.directory}/pinned.log")
        check(busy['claudefs_reactor_busy_seconds_total{reactor="0"}'] > 0, "the main reactor has no busy time")
        must([claudefs(), "mount", "--replace", where], env=clean_environment(pg.work))
    for cpu in cpus:
        must([claudefs(), "mount", "--replace", "--cpus", str(cpu), where], env=clean_environment(pg.work))
        check_pinned(living(f"{pg.directory}/pinned.pid"), {cpu})
    pg.umount(where)
    refused = call([claudefs(), "mount", pg.address(1), where, "--cluster", pg.cluster_file, "--cpus", "8191"])
    check(refused.code == 1 and "may use only CPUs" in refused.err, f"a CPU that is not there: {refused.err}")


def run(context):
    os.environ["CLAUDEFS_REACTORS"] = "4"
    pg = Playground(context.work, mount=False, size="1GiB").up()
    pg.wait_level()
    mounts = [pg.mount_again(name, options=f"reactors={count}") for name, count in (("a", 4), ("b", 4), ("c", 1))]
    buffered = shared_file(pg, mounts)
    read_after_write(mounts)
    read_after_append(mounts, os.O_RDWR)
    read_after_append(mounts, os.O_WRONLY)
    read_after_msync(mounts)
    pinning(pg)
    stream(pg, *mounts[:2])
    pg.fsck()
    return f"{buffered:.0f} writes under range leases"
