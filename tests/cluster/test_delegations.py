"""A stock kernel reads files without a question, and still never sees anything old: others change them through a mount, through another
NFS server and through its own one. It stands still, and its server is killed."""
import fcntl
import os
import re
import signal
import socket
import subprocess
import time
from itertools import pairwise

from lib import Skip, check, check_timing, free_ports, guest_command, kill_group, metrics, note, tail, wait_for
from test_nfs import Gateway, exported_cluster

SCENARIO = {"area": "nfs", "limit": 300, "gate": False}

# Runs what it is told over a connection, and answers with the exit code and what it said.
GUEST = r"""
mount -t nfs -o vers=4.2,proto=tcp,port=PORT,retry=0 10.0.2.2:/default/tree /mnt || exit 1
exec 3<>/dev/tcp/10.0.2.2/CONTROL
while IFS= read -r line <&3; do
  eval "$line" > /tmp/said 2>&1
  echo "$? $(stat -c %s /tmp/said)" >&3
  cat /tmp/said >&3
done
"""
COUNTS = r"""awk '/^device /{on = $5 == "/mnt"} on && /^[ \t]+[A-Z_]+:/{print $1, $2}' /proc/self/mountstats"""
UNCHANGED = 6  # seconds after which a file may be delegated
REST = 12  # seconds after which the guest has surely called its server again, and may have delegations after a start or a loss


class Guest:
    def __init__(self, gateway, limit):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            script = GUEST.replace("PORT", str(gateway.port)).replace("CONTROL", str(listener.getsockname()[1]))
            self.process = subprocess.Popen(guest_command("--timeout", str(limit), "--", "bash", "-c", script), stdin=subprocess.DEVNULL,
                                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True)
            listener.settimeout(120)
            try:
                self.line = listener.accept()[0].makefile("rwb")
            except TimeoutError:
                kill_group(self.process)
                check(False, "the guest does not start: " + tail(self.process.stdout.read().decode(errors="replace")))

    def do(self, command):
        self.line.write(command.encode() + b"\n")
        self.line.flush()
        code, size = self.line.readline().split()
        said = self.line.read(int(size)).decode()
        check(code == b"0", "the guest: %s: exit %s: %s" % (command, code.decode(), said))
        return said.strip()

    def calls(self):
        return {name: int(count) for name, count in re.findall(r"(\w+): (\d+)", self.do(COUNTS))}

    def signal(self, number):
        os.killpg(self.process.pid, number)

    def end(self):
        self.signal(signal.SIGCONT)
        kill_group(self.process)
        self.process.wait(20)


def figure(gateway, name):
    return metrics("127.0.0.1:%d" % (gateway.port + 1000))["claudefs_nfs_" + name]


def write(path, text):
    with open(path, "r+" if os.path.exists(path) else "w") as f:
        f.write(text)
        f.truncate()


def reads_alone(guest, tree):
    write(os.path.join(tree, "quiet"), "as it is")
    time.sleep(REST)
    guest.do("for i in 1 2; do read -r x < /mnt/quiet || [ -n \"$x\" ]; done")
    before = guest.calls()
    began = time.monotonic()
    guest.do("for i in $(seq 500); do x=; read -r x < /mnt/quiet; [ \"$x\" = 'as it is' ] || exit 1; done")
    after = guest.calls()
    asked = {name: after[name] - before.get(name, 0) for name in after if after[name] != before.get(name, 0)}
    note("500 times opened, read and closed in %.1f s: calls %s" % (time.monotonic() - began, asked or "none"))
    check(sum(asked.values()) <= 10, "the guest asks its server: %s" % asked)


def renew_delegation(guest: Guest, name: str) -> None:
    """Linux returns a delegation by itself if it has not used it for two thirds of the lease time. Nothing is left
    to recall then. So the guest reads the file until that needs no OPEN."""
    def read_and_count_opens() -> int:
        guest.do(f"x=; read -r x < /mnt/{name}; [ -n \"$x\" ]")
        calls = guest.calls()
        return calls["OPEN"] + calls["OPEN_NOATTR"]

    opens = pairwise(read_and_count_opens() for _ in range(10))
    check(any(before == after for before, after in opens), f"the guest gets no delegation for {name}")


def sees_every_change(guest, tree, own, other, rounds):
    """Each change is made and answered, and then the guest looks."""
    # Other mounts in the same guest are other clients.
    guest.do("mkdir /other /own")
    guest.do("mount -t nfs -o vers=4.2,proto=tcp,port=%d,retry=0 10.0.2.2:/default/tree /other" % other.port)
    guest.do("mount -t nfs -o vers=3,proto=tcp,port=%d,mountport=%d,mountproto=tcp,nolock,retry=0 10.0.2.2:/default/tree /own" % (own.port, own.port))

    def by_nfs(mount):
        return lambda path, text: guest.do("echo '%s' > %s/%s" % (text, mount, os.path.basename(path)))

    def by_rename(path, text):
        write(path + ".new", text)
        os.rename(path + ".new", path)

    ways = {"a mount writes": write, "a mount renames": by_rename, "another server writes": by_nfs("/other"), "its own server writes": by_nfs("/own")}
    names = ["file%d" % i for i in range(20)]
    for name in names:
        write(os.path.join(tree, name), "begin")
        os.chmod(os.path.join(tree, name), 0o666)
    recalled, longest = figure(own, "delegations_recalled_total"), 0
    for number in range(rounds):
        time.sleep(UNCHANGED + 5)  # the server keeps a file open for a while that was written there
        guest.do("cat /mnt/file* /mnt/file* > /dev/null")
        held = figure(own, "delegations")
        check(held >= len(names), "the guest reads only %d files by itself" % held)
        for at, name in enumerate(names):
            way = list(ways)[(at + number) % len(ways)]
            text = "%d by %s" % (number, way)
            renew_delegation(guest, name)
            began = time.monotonic()
            ways[way](os.path.join(tree, name), text)
            longest = max(longest, time.monotonic() - began)
            seen = guest.do("cat /mnt/" + name)
            check(seen == text, "%s: the guest sees '%s' instead of '%s'" % (name, seen, text))
    recalled = figure(own, "delegations_recalled_total") - recalled
    note("%d changes seen at once, %d of files that were asked for; the longest took %.2f s" % (rounds * len(names), recalled, longest))
    check(recalled >= rounds * len(names), "only %d files were asked for" % recalled)


def locks_are_known(guest, tree):
    """The guest locks for reading without a question, and yet nobody else gets the file for himself."""
    path = os.path.join(tree, "locked")
    write(path, "old")
    time.sleep(UNCHANGED)
    guest.do("cat /mnt/locked")
    guest.do("exec 5< /mnt/locked; flock -s 5")
    with open(path, "r+") as f:
        try:
            fcntl.lockf(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
            check(False, "two have the lock")
        except BlockingIOError:
            pass
        guest.do("exec 5<&-")
        fcntl.lockf(f, fcntl.LOCK_EX | fcntl.LOCK_NB)


def stands_still(guest, tree, own):
    paths = [os.path.join(tree, name) for name in ("one", "two")]
    for path in paths:
        write(path, "old")
    time.sleep(REST)
    guest.do("cat /mnt/one /mnt/two")
    check(figure(own, "delegations") >= 2, "the guest reads nothing by itself")
    guest.signal(signal.SIGSTOP)
    times = []
    for path in paths:
        began = time.monotonic()
        write(path, "new")
        os.sync()
        times.append(time.monotonic() - began)
    guest.signal(signal.SIGCONT)
    note("while the guest stands still, changes of its files take %.1f and %.1f s" % tuple(times))
    check_timing(times[0] < 9 and times[1] < 2, "a guest that stands still holds others up")
    wait_for(lambda: guest.do("cat /mnt/one /mnt/two") == "newnew", REST + 8, "a guest that sees what it missed")
    check(figure(own, "delegations") == 0, "it still has something")


def server_is_killed(guest, tree, own):
    path = os.path.join(tree, "kept")
    write(path, "old")
    time.sleep(UNCHANGED)
    guest.do("cat /mnt/kept")
    own.kill()
    write(path, "new")
    time.sleep(UNCHANGED)  # its next process could delegate the file at once
    own.start()
    began = time.monotonic()
    wait_for(lambda: guest.do("cat /mnt/kept") == "new", REST + 8, "a guest that sees what was changed without its server")
    note("after its server was killed and started, the guest saw the change within %.1f s" % (time.monotonic() - began))


def run(context):
    if not os.environ.get("CLAUDEFS_LAB"):
        raise Skip("a stock kernel is needed: set CLAUDEFS_LAB")
    pg, tree = exported_cluster(context)
    own, other = [Gateway(pg, "nfs%d" % number, ["--metrics", "127.0.0.1:%d" % (port + 1000), "--address", "10.0.2.2:%d" % port], port).start()
                  for number, port in enumerate(free_ports(2), 1)]
    guest = Guest(own, 2 * SCENARIO["limit"] * context.pick(1, 1, 6))  # the longest that the runner allows
    try:
        reads_alone(guest, tree)
        sees_every_change(guest, tree, own, other, context.pick(1, 3, 20))
        locks_are_known(guest, tree)
        server_is_killed(guest, tree, own)
        stands_still(guest, tree, own)
    finally:
        guest.end()
    own.stop()
    other.stop()
    pg.destroy()
