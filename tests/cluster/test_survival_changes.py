"""A mount's process is killed after others have changed its files, its rights or the cluster's nodes."""
import errno
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import test_new_machines
from killed_mounts import CAN_RESEND, PATIENCE, Mount
from lib import Playground, Skip, call, check, claudefs, enter_own_mounts, living, processes_of, stop_process, wait_for
from snapshot_tools import admin
from test_enrolment import Client
from test_grow import start

SCENARIO = {"area": "client", "limit": 900, "gate": ["stale_mappings"]}

PAGE = 4096
# Dirties a mapping of each file. After a line of input, it syncs them and prints each error's number.
MAPPER = """
import mmap, os, sys
files = [os.open(path, os.O_RDWR) for path in sys.argv[1:]]
views = [mmap.mmap(file, 0) for file in files]
for view in views:
    view[:] = b"M" * len(view)
print(flush=True)
input()
for file, view in zip(files, views):
    try:
        view.flush()
        os.fsync(file)
        print(0)
    except OSError as error:
        print(error.errno)
"""
# The same for one unsynced write. This process must have no file open, because its children would flush it.
WRITER = """
import os, sys
file = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
os.fsync(file)
os.write(file, sys.argv[2].encode())
print(flush=True)
input()
try:
    os.fsync(file)
    print(0)
except OSError as error:
    print(error.errno)
"""


def hold(program, *arguments):
    """Returns a function that lets the program sync, and returns its errors."""
    process = subprocess.Popen([sys.executable, "-c", program, *arguments], stdin=subprocess.PIPE,
                               stdout=subprocess.PIPE)
    check(process.stdout.readline(), "the program failed")
    return lambda: [int(word) for word in process.communicate(b"\n", PATIENCE)[0].split()]


def overwrite(path, content):
    with open(path, "wb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())


def stale_mappings(pg):
    """It dies just after a replay, while the kernel still has dirty pages of files that another client has changed."""
    mount, names, size = Mount(pg, "killed"), [f"mapped-{number}" for number in range(40)], 128 << 10
    for name in names:
        overwrite(mount.path / name, b"0" * size)
    sync = hold(MAPPER, *(mount.path / name for name in names))
    sync_marker = hold(WRITER, mount.path / "marker", "makes the log name the replay's end")
    mount.supervisor()
    old = mount.pid()
    stop_process(old)
    for name in names:  # the first waits for the session's end
        with open(Path(pg.mount, name), "r+b") as file:
            file.write(b"T" * size)
            file.flush()
            os.fsync(file.fileno())
    os.kill(old, signal.SIGCONT)
    wait_for(lambda: "were replayed" in mount.log.read_text(), PATIENCE, "the replay", 0.001)
    os.kill(old, signal.SIGKILL)
    mount.successor_of(old)
    errors = sync()
    sync_marker()
    overwritten = [name for name in names if Path(pg.mount, name).read_bytes() != b"T" * size]
    check(not overwritten, f"stale pages overwrote {len(overwritten)} files of another client")
    check(errors == [errno.EIO] * len(names), f"not each sync reports the conflict: {errors}")

    def all_kept():
        """The pages of a file may be in several directories, and twice if the process died while it kept them."""
        kept = set()
        for path in Path(pg.mount).glob("lost+found-*/files/mapped-*"):
            content = path.read_bytes()
            kept |= {(path.name, at) for at in range(0, size, PAGE) if content[at:at + PAGE] == b"M" * PAGE}
        check(len(kept) == len(names) * size // PAGE, f"only {len(kept)} pages are kept")
        return True

    wait_for(all_kept, PATIENCE, "all dirty pages in recovery directories", 1)


def replaced_nodes(pg):
    """No node that the mount began with is left, and its cluster file names no other."""
    mount = Mount(pg, "killed")
    founders = Path(pg.cluster_file).read_text()
    test_new_machines.cluster_file(pg, [test_new_machines.add(pg, node)[0] for node in (4, 5, 6)])
    for node in (1, 2, 3):
        test_new_machines.remove(pg, node)
    Path(pg.cluster_file).write_text(founders)
    sync = hold(WRITER, mount.path / "file", "acknowledged")
    time.sleep(2)  # the mount records the addresses once a second
    mount.kill()
    check(sync() == [0], "fsync fails after the restart")
    check(Path(pg.mount, "file").read_text() == "acknowledged", "the write is lost")
    replaced = call([claudefs(), "mount", "--replace", mount.path], PATIENCE)
    check(replaced.code == 0, f"mount --replace: {replaced.err}")


def reused_address(pg):
    """Another cluster has the address of a dead node, and the others are away for longer than a refusal may last."""
    mounts = [Mount(pg, name) for name in ("living", "killed")]
    other = Playground(pg.work, "other", nodes=1, mount=False, size="1GiB").up()
    other.kill(1)
    pg.kill(1)
    spec = Path(other.cluster_file)
    spec.write_text(spec.read_text().replace(other.address(1), pg.address(1)))
    start(other, 1)
    syncs = [hold(WRITER, mount.path / f"file-{index}", "acknowledged") for index, mount in enumerate(mounts)]
    nodes = [pg.node_pid(node) for node in (2, 3)]
    for node in nodes:
        stop_process(node)
    mounts[1].kill()
    time.sleep(40)
    for node in nodes:
        os.kill(node, signal.SIGCONT)
    for index, sync in enumerate(syncs):
        check(sync() == [0], f"fsync fails on {mounts[index].path.name}")
        check((mounts[1 - index].path / f"file-{index}").read_text() == "acknowledged", "a write is lost")


def narrowed_rights(pg):
    """Nodes admit the successor, but refuse its session. Programs must not wait for ever.

    About every second successor learns that its session has expired, and opens another. So there are several."""
    mounts = []
    for number in range(6):
        client, pid_file = Client(pg, f"narrowed-{number}", "--root"), Path(pg.directory, f"narrowed-{number}.pid")
        where = Path(client.mount("default", "--pid-file", pid_file))
        mounts.append((where, pid_file, hold(WRITER, where / client.name, "")))
        admin(pg, "client", "set-rights", client.name)
    time.sleep(2)  # until all nodes know
    dead = [int(pid_file.read_text()) for _, pid_file, _ in mounts]
    for pid in dead:
        os.kill(pid, signal.SIGKILL)
    wait_for(lambda: all(living(pid_file) not in (None, *dead) for _, pid_file, _ in mounts), PATIENCE, "successors")
    for where, _, sync in mounts:
        call(["ls", where], PATIENCE)
        sync()
        call([claudefs(), "umount", where], PATIENCE)
        wait_for(lambda where=where: not processes_of(str(where)), PATIENCE, "the end of the mount's processes")


def run_step(step, work):
    directory = Path(work, step.__name__)
    directory.mkdir(0o755)
    pg = Playground(str(directory), size="1GiB").up()
    pg.wait_level()
    step(pg)


def run(context):
    if not CAN_RESEND:
        raise Skip("needs Linux 6.9, which can resend requests")
    enter_own_mounts()
    for step in (stale_mappings, replaced_nodes, reused_address, narrowed_rights):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, run_step, step, context.work, limit=400)
