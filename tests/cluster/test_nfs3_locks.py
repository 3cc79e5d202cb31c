"""Locks of a stock kernel by NFS 3 and of a mount exclude each other, also after the gateway was killed, by its own address and by
one that floats; who waits gets a lock soon; a killed program keeps none, and neither does a machine that starts anew."""
import ctypes
import errno
import fcntl
import os
import subprocess
import time

from lib import (HOST_ROOT, IS_ROOT, Playground, Skip, call, check, check_timing, claudefs, clean_environment,
                 guest_command, kill_group, must, note, tail, wait_for)
from test_nfs import Rival, export

SCENARIO = {"area": "nfs", "limit": 420, "gate": False}

NEW_NETWORK = 0x40000000  # CLONE_NEWNET
SERVER, CLIENT, FLOATING = "10.77.1.1", "10.77.1.2", "10.77.1.100"
# The guest has a kernel of its own and the programs of this machine. A machine that starts has a higher state than before.
SCRIPT = HOST_ROOT + r"""
for at in tmp run mnt var/lib/nfs; do mount -t tmpfs t $h/$at; done
chmod 1777 $h/tmp
mkdir -p $h/run/rpcbind $h/run/lock $h/var/lib/nfs/sm $h/var/lib/nfs/sm.bak $h/mnt/nfs $h/mnt/floating
printf '\STATE\0\0\0' > $h/var/lib/nfs/state
there() { chroot $h /usr/bin/env PATH=/usr/sbin:/usr/bin:/sbin:/bin "$@"; }
hostname client
there rpcbind -w
there rpc.statd --no-notify
there mount -t nfs -o vers=3,proto=tcp,retry=0,actimeo=1,lookupcache=none SERVER:/default/tree /mnt/nfs
there mount -t nfs -o vers=3,proto=tcp,retry=0,actimeo=1,lookupcache=none FLOATING:/default/tree /mnt/floating
grep -q 'vers=3.*local_lock=none' /proc/mounts
there /usr/bin/python3 -c "$(cat /lab/program.py)" STEP
"""
PROGRAM = r"""
import errno, fcntl, os, signal, subprocess, sys, time
os.chdir("/mnt/nfs")
file = os.open("file", os.O_RDWR)
other = os.open("/mnt/floating/file", os.O_RDWR)

def tell(name):
    os.close(os.open(name, os.O_CREAT | os.O_WRONLY))

def hear(name):
    while not os.path.exists(name):
        time.sleep(0.2)

def lock(start, how=fcntl.LOCK_EX):
    fcntl.lockf(file, how, 10, start)

def first():
    fcntl.lockf(other, fcntl.LOCK_EX, 10, 60)
    lock(0)
    tell("has 0")
    hear("mount has 20")
    try:
        lock(20, fcntl.LOCK_EX | fcntl.LOCK_NB)
        sys.exit("a lock of the mount does not hold here")
    except OSError as error:
        if error.errno not in (errno.EAGAIN, errno.EACCES):
            raise
    tell("waits for 20")
    lock(20)
    tell("has 20")
    hear("give 0")
    fcntl.lockf(other, fcntl.LOCK_UN, 10, 60)
    lock(0, fcntl.LOCK_UN)
    tell("gave 0")
    child = os.fork()
    if child == 0:
        lock(40)
        tell("has 40")
        time.sleep(1000)
    hear("kill")
    os.kill(child, signal.SIGKILL)
    os.waitpid(child, 0)
    tell("killed")
    hear("crash")
    time.sleep(1000)

def second():
    lock(20, fcntl.LOCK_EX | fcntl.LOCK_NB)  # which an earlier start had
    tell("second has 20")

{"first": first, "second": second}[sys.argv[1]]()
"""


def own_network():
    """Ports of this machine's own, and a wire to the guest: a lock manager calls its clients."""
    if not IS_ROOT or ctypes.CDLL(None, use_errno=True).unshare(NEW_NETWORK) != 0:
        raise Skip("needs root, for a network of its own")
    must(["ip", "link", "set", "lo", "up"])
    if call(["ip", "tuntap", "add", "tap0", "mode", "tap"]).code != 0:
        raise Skip("needs /dev/net/tun")
    must(["ip", "link", "add", "wire", "type", "bridge"])
    must(["ip", "link", "add", "plug", "type", "veth", "peer", "name", "end"])  # or the bridge has no link before the guest runs
    must(["ip", "link", "set", "end", "up"])
    for port in ("tap0", "plug"):
        must(["ip", "link", "set", port, "master", "wire", "up"])
    must(["ip", "addr", "add", SERVER + "/24", "dev", "wire"])
    must(["ip", "link", "set", "wire", "up"])


class Guest:
    def __init__(self, pg, step, state):
        script = SCRIPT.replace("SERVER", SERVER).replace("FLOATING", FLOATING).replace("STEP", step, 2).replace("\\STATE", "\\%03o" % state)
        program = os.path.join(pg.work, "program.py")
        with open(program, "w") as f:
            f.write(PROGRAM)
        self.log = os.path.join(pg.work, step + ".guest")
        command = guest_command("--timeout", "240", "--net", "tap:tap0=%s/24" % CLIENT, "--module", "nfsv3",
                                "--share", "/:/host:ro", "--bring", program + ":/lab/program.py", "--", "sh", "-c", script)
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def said(self):
        return tail(read(self.log), 4000)


class Tree:
    """What the mount sees and does."""

    def __init__(self, pg):
        self.path = os.path.join(pg.mount, "tree")
        os.mkdir(self.path)
        os.chmod(self.path, 0o777)
        self.file = os.open(os.path.join(self.path, "file"), os.O_CREAT | os.O_RDWR, 0o666)

    def tell(self, name):
        os.close(os.open(os.path.join(self.path, name), os.O_CREAT | os.O_WRONLY))

    def hear(self, guest, name, limit=30):
        def there():
            check(guest.process.poll() is None or os.path.exists(os.path.join(self.path, name)),
                  "the guest has ended with %s\n%s" % (guest.process.poll(), guest.said()))
            return os.path.exists(os.path.join(self.path, name))
        began = time.monotonic()
        try:
            wait_for(there, limit, "the guest says `%s`" % name, 0.05)
        except Exception:
            note(guest.said())
            raise
        return time.monotonic() - began

    def locks(self, start, how=fcntl.LOCK_EX | fcntl.LOCK_NB):
        try:
            fcntl.lockf(self.file, how, 10, start)
            return True
        except OSError as error:
            check(error.errno in (errno.EAGAIN, errno.EACCES), "lockf: %s" % error)
            return False


class Node:
    """A gateway, and an address that floats."""

    def __init__(self, pg, name):
        self.log = os.path.join(pg.work, name + ".log")
        self.programs = []
        self.gateway = self.start(pg, "nfs", "--metrics", "off", "--log-file", self.log, "--state", os.path.join(pg.work, "clients"))
        wait_for(lambda: self.gateway.poll() is not None or "nfs serving" in read(self.log), 30, "the NFS server")
        check(self.gateway.poll() is None, "the NFS server has ended with %s" % self.gateway.returncode)
        self.start(pg, "address", FLOATING + "/24", "--log-file", os.path.join(pg.work, name + "-address.log"))
        wait_for(lambda: "here now" in read(os.path.join(pg.work, name + "-address.log")), 30, "the address is here", 0.05)

    def start(self, pg, *arguments):
        self.programs.append(subprocess.Popen([claudefs()] + list(arguments) + ["--cluster", pg.cluster_file], stdin=subprocess.DEVNULL,
                                              env=clean_environment(pg.work), start_new_session=True))
        return self.programs[-1]

    def kill(self):
        for program in self.programs:
            kill_group(program)
            program.wait(20)

    def stop(self):
        for program in reversed(self.programs):
            program.terminate()
            check(program.wait(60) == 0, "%s ended with %s" % (program.args[1], program.returncode))


def read(path):
    if not os.path.exists(path):
        return ""
    with open(path, errors="replace") as f:
        return f.read()


def moves(pg, node, tree):
    """A client asks for its locks again when its gateway has died and another one is at the same addresses. Nobody is quicker."""
    rival = Rival(os.path.join(tree.path, "file"))
    node.kill()
    node = Node(pg, "second")
    wait_for(lambda: read(node.log).count("told to ask for their locks") == 2, 30, "the gateway tells the clients of the other one")
    time.sleep(5)
    rival.stop()
    check(not rival.got, "the mount gets what the NFS client had locked before its server died\n%s" % read(node.log))
    return node


def run(context):
    if not os.environ.get("CLAUDEFS_LAB"):
        raise Skip("there is no stock kernel: CLAUDEFS_LAB is not set")
    for program in ("/usr/sbin/rpcbind", "/usr/sbin/rpc.statd"):
        if not os.path.exists(program):
            raise Skip("there is no %s: install rpcbind and nfs-common" % program)
    own_network()
    pg = Playground(context.work, nodes=3, size="512MiB").up()
    tree = Tree(pg)
    export(pg, "add", "default/tree", "--to", CLIENT, "--squash", "none")
    node = Node(pg, "first")
    guest = Guest(pg, "first", 3)
    tree.hear(guest, "has 0", 150)
    check(not tree.locks(0) and not tree.locks(60), "the mount gets what the NFS client has locked")
    check(tree.locks(20), "the mount does not get what nobody has locked")
    tree.tell("mount has 20")
    tree.hear(guest, "waits for 20")
    time.sleep(3)
    check(not os.path.exists(os.path.join(tree.path, "has 20")), "the NFS client has what the mount has locked")
    tree.locks(20, fcntl.LOCK_UN)
    took = tree.hear(guest, "has 20", 20)
    note("the NFS client has the lock %.1f s after the mount gave it back" % took)
    check_timing(took < 10, "the NFS client was not called: it had the lock only after %.1f s" % took)
    node = moves(pg, node, tree)
    tree.tell("give 0")
    tree.hear(guest, "gave 0", 60)
    for start in (0, 60):  # it had both under the new gateway, or it could not give them back
        check(tree.locks(start), "the mount does not get what the NFS client gave back at %d" % start)
    tree.hear(guest, "has 40")
    check(not tree.locks(40), "the mount gets what a program of the NFS client has locked")
    tree.tell("kill")
    tree.hear(guest, "killed")
    wait_for(lambda: tree.locks(40), 5, "the lock of a killed program of the NFS client")
    kill_group(guest.process)
    guest.process.wait(20)
    check(not tree.locks(20), "the locks of a machine that may come back are gone at once")
    guest = Guest(pg, "second", 5)
    took = tree.hear(guest, "second has 20", 150)
    note("the machine has its lock again %.0f s after it was switched on" % took)
    check(guest.process.wait(60) == 0, guest.said())
    wait_for(lambda: tree.locks(20), 5, "the lock of a program that has ended")
    node.stop()
    pg.destroy()
