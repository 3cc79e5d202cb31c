"""A Linux NFS client is cut off while it holds two locks. It loses the one that a mount takes, and keeps the other."""
import contextlib
import fcntl
import os
import select
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib import Skip, call, check, guest_command, note, wait_for
from test_nfs import Gateway, exported_cluster

SCENARIO = {"area": "nfs", "limit": 400, "gate": False}

GUEST = r"""
set -ex
lookups() { awk '/^[ \t]+LOOKUP:/{print $2}' /proc/self/mountstats; }
for version in 3,mountproto=tcp,mountport=PORT,nolock 4.2; do
  mount -t nfs -o vers=$version,proto=tcp,port=PORT,retry=0 10.0.2.2:/default/tree /mnt
  cd $(mktemp -d -p /mnt)
  touch $(seq 20)
  before=$(lookups)
  for i in 1 2 3 4 5; do touch new$i; stat $(seq 20) > /dev/null; done
  echo "lookups: $(($(lookups) - before))"
  [ $(($(lookups) - before)) -lt 50 ]
  [ $(stat -c %Y $(mktemp -p .)) -ge $(stat -c %Y 1) ]
  cd /; umount /mnt
done
mount -t nfs -o vers=4.2,proto=tcp,port=PORT,retry=0,lookupcache=none 10.0.2.2:/default/tree /mnt
cd /mnt
exec 8<> kept 9<> lost
flock -n 8; flock -n 9
touch locked
until [ -e back ]; do sleep 1; done
if printf AAAA | dd conv=fsync >&9; then echo "wrote without its lock"; exit 1; fi
printf AAAA | dd conv=fsync >&8
"""


class Link:
    """Forwards connections to a local port while `up` is set."""

    def __init__(self, target):
        self.target, self.up = target, threading.Event()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.up.set()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            threading.Thread(target=self.forward, args=(self.listener.accept()[0],), daemon=True).start()

    def forward(self, client):
        with contextlib.suppress(OSError), client, socket.create_connection(("127.0.0.1", self.target)) as server:
            while True:
                for source in select.select([client, server], [], [])[0]:
                    self.up.wait()
                    if not (data := source.recv(65536)):
                        return
                    (server if source is client else client).sendall(data)


def try_flock(file):
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def run(context):
    if not os.environ.get("CLAUDEFS_LAB"):
        raise Skip("a stock kernel is needed: set CLAUDEFS_LAB")
    pg, directory = exported_cluster(context)
    tree = Path(directory)
    gateway = Gateway(pg).start()
    link = Link(gateway.port)
    command = guest_command("--timeout", "300", "--", "sh", "-c", GUEST.replace("PORT", str(link.port)))
    guest = ThreadPoolExecutor().submit(call, command, 320)
    wait_for(lambda: guest.done() or (tree / "locked").exists(), 240, "the guest's locks")
    if not guest.done():
        with open(tree / "lost", "r+") as rival:
            check(not try_flock(rival), "flock on the mount ignores flock over NFS")
            link.up.clear()
            wait_for(lambda: try_flock(rival), 60, "the lock of the unresponsive client", 1)
            rival.write("BBBB")
        (tree / "back").touch()
        link.up.set()
    done = guest.result()
    check(done.code == 0, f"the guest: {done.out}{done.err}")
    note(" ".join(line for line in done.out.splitlines() if line.startswith("lookups")))
    check((tree / "lost").read_text() == "BBBB", "the guest has overwritten the new holder's data")
    check((tree / "kept").read_text() == "AAAA", "the write under the uncontended lock is missing")
    gateway.stop()
    pg.destroy()
