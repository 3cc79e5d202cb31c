"""The address that NFS clients use goes to another node when its node dies, hangs or is cut off, and is never at two.

Each node and the client is a network namespace with its own host name. Two bridges join them: one for the cluster, one for clients.
All of that is in namespaces of this test, and goes with them.
"""
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time

from lib import (IS_ROOT, Failure, Skip, call, check, check_timing, claudefs, clean_environment, is_at_newest_level,
                 must, note, tail, wait_for)

SCENARIO = {"area": "nfs", "limit": 420, "gate": False}

FLOATING = ["10.77.2.100/24", "10.77.2.101/24", "fd77:2::100/64"]
SERVED = "10.77.2.100"
HOLD = "import socket, sys, signal; socket.sethostname(sys.argv[1]); print('ready', flush=True); signal.pause()"

# Asks once, and waits as a kernel does: it sends nothing more until somebody resets the connection.
WAIT = """
import socket, sys
connection = socket.create_connection((sys.argv[1], 2049))
connection.send(b"\\x80")
try:
    connection.recv(1)
except ConnectionResetError:
    print("reset")
"""

# Connects again from the same port after each reset, as Linux's NFS client does.
RETURN = """
import socket, sys
while True:
    with socket.create_connection((sys.argv[1], 2049), source_address=("", 812)) as connection:
        connection.send(b"\\x80")
        print("connected", flush=True)
        try:
            connection.recv(1)
        except ConnectionResetError:
            print("reset", flush=True)
"""


class Machine:
    """A network namespace, held by a process that does nothing."""

    def __init__(self, work, name):
        self.work, self.name = work, name
        self.holder = subprocess.Popen(["unshare", "--net", "--uts", sys.executable, "-c", HOLD, name, work], stdin=subprocess.DEVNULL,
                                       stdout=subprocess.PIPE, start_new_session=True)
        check(self.holder.stdout.readline() == b"ready\n", "no network namespace can be made")
        self.enter = ["nsenter", "--target", str(self.holder.pid), "--net", "--uts"]
        self.programs = {}
        self.ip("link", "set", "lo", "up")

    def ip(self, *arguments):
        must(self.enter + ["ip"] + list(arguments), 20)

    def call(self, argv, limit=60):
        return call(self.enter + [str(a) for a in argv], limit, env=clean_environment(self.work))

    def start(self, name, *arguments):
        log = os.path.join(self.work, "%s-%s.log" % (self.name, name))
        self.programs[name] = subprocess.Popen(self.enter + [claudefs()] + list(arguments), stdin=subprocess.DEVNULL,
                                               stdout=open(log, "ab"), stderr=subprocess.STDOUT, env=clean_environment(self.work),
                                               start_new_session=True)

    def signal(self, number, names=None):
        for name in names or self.programs:
            self.programs[name].send_signal(number)
            if number == signal.SIGKILL:
                self.programs[name].wait(20)

    def addresses(self):
        """What the kernel answers to, read without a process of its own."""
        with open("/proc/%d/net/fib_trie" % self.holder.pid) as f:
            lines = f.read().split("\n")
        own = {before.split()[-1] for before, line in zip(lines, lines[1:]) if "/32 host LOCAL" in line}
        with open("/proc/%d/net/if_inet6" % self.holder.pid) as f:
            return own | {line.split()[0] for line in f}


class Node(Machine):
    def __init__(self, work, number):
        super().__init__(work, "node%d" % number)
        self.number = number

    def start_all(self):
        place = os.path.join(self.work, self.name)
        cluster = ["--cluster", os.path.join(self.work, "cluster.toml")]
        self.start("server", "server", "--data", place, "--node", str(self.number), "--size", "1GiB", "--metrics", "off", *cluster)
        self.start("nfs", "nfs", "--ports", "off", "--metrics", "off", *cluster)
        self.start("address", "address", *FLOATING, *cluster)


class Network:
    """A bridge in a namespace of its own."""

    def __init__(self, work):
        self.machine = Machine(work, "switch")
        for bridge in ("cluster", "clients"):
            self.machine.ip("link", "add", bridge, "type", "bridge")
            self.machine.ip("link", "set", bridge, "up")

    def join(self, machine, bridge, number):
        interface = "eth-" + bridge
        port = "%s-%s" % (machine.name, bridge[:3] + bridge[-1])
        self.machine.ip("link", "add", port, "type", "veth", "peer", "name", interface, "netns", str(machine.holder.pid))
        self.machine.ip("link", "set", port, "master", bridge, "up")
        net = {"cluster": 1, "clients": 2}[bridge]
        machine.ip("address", "add", "10.77.%d.%d/24" % (net, number), "dev", interface)
        machine.ip("address", "add", "fd77:%d::%d/64" % (net, number), "dev", interface, "nodad")
        machine.ip("link", "set", interface, "up")

    def plug(self, machine, bridge, state):
        self.machine.ip("link", "set", "%s-%s" % (machine.name, bridge[:3] + bridge[-1]), state)


class Watch:
    """Looks all the time who has each address; two at once are an error."""

    def __init__(self, nodes):
        self.nodes, self.errors, self.looks, self.ends = nodes, [], 0, False
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def holders(self, address):
        key = address if "." in address else "fd770002000000000000000000000100"
        return [node for node in self.nodes if key in node.addresses()]

    def run(self):
        while not self.ends:
            for address in (a.split("/")[0] for a in FLOATING):
                found = self.holders(address)
                # The nodes are read one after the other: the first must still have it when the second has.
                if len(found) > 1 and len(self.holders(address)) > 1:
                    self.errors.append("%s is at %s" % (address, " and ".join(n.name for n in found)))
            self.looks += 1
            time.sleep(0.01)

    def stop(self):
        self.ends = True
        self.thread.join(10)


class Client:
    """Writes a small file through the address again and again, each time with a new connection."""

    def __init__(self, machine):
        self.machine, self.done, self.longest, self.ends = machine, 0, 0.0, False
        self.last = time.monotonic()
        self.source = os.path.join(machine.work, "small")
        with open(self.source, "w") as f:
            f.write("content")
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    @staticmethod
    def url(name):
        return "nfs://%s/default/%s?nfsport=2049&mountport=2049&uid=0&gid=0" % (SERVED, name)

    def run(self):
        tries = 0
        while not self.ends:
            tries += 1  # a name of its own: the file of one that was broken off may be there
            try:
                good = self.machine.call(["nfs-cp", self.source, self.url("small%d" % tries)], 3).code == 0
            except Failure:
                good = False
            now = time.monotonic()
            if good:
                self.longest = max(self.longest, now - self.last)
                self.last = now
                self.done += 1
            time.sleep(0.1)

    def stop(self):
        self.ends = True
        self.thread.join(10)


def make_cluster(work):
    network = Network(work)
    nodes = [Node(work, number) for number in (1, 2, 3)]
    client = Machine(work, "client")
    for node in nodes:
        network.join(node, "cluster", node.number)
        network.join(node, "clients", node.number)
    network.join(client, "clients", 50)
    must([claudefs(), "cluster", "init", "--shards", "16", "--trash-hours", "0", "--out", os.path.join(work, "cluster.toml")]
         + [word for node in nodes for word in ("--node", "%d=10.77.1.%d:7700" % (node.number, node.number))], env=clean_environment(work))
    for node in nodes:
        node.start_all()
    return network, nodes, client


def shown(node):
    done = node.call([claudefs(), "address", "--show", "--json", "--cluster", os.path.join(node.work, "cluster.toml")], 30)
    check(done.code == 0, "address --show: %s" % tail(done.err))
    told = json.loads(done.out)
    return {one["address"]: one["node"] for one in told["addresses"]} if told["complete"] else {}


def settled(nodes, watch):
    """Each address is somewhere, and the cluster says the same."""
    def holds():
        told = shown(nodes[0])
        return len(told) == len(FLOATING) and all([n.name for n in watch.holders(a)] == [told[a]] for a in told)
    wait_for(holds, 60, "each address is at one node, and the cluster knows it", 0.5)


def bytes_read(process, path):
    """How far the process has come in a file that it has open."""
    try:
        for number in os.listdir("/proc/%d/fd" % process.pid):
            if os.path.samefile("/proc/%d/fd/%s" % (process.pid, number), path):
                with open("/proc/%d/fdinfo/%s" % (process.pid, number)) as f:
                    return int(f.readline().split()[1])
    except OSError:  # it has closed a file meanwhile, or ended
        pass
    return 0


def take_over(what, nodes, watch, client, harm, mend):
    """Harm comes to the holder while a client copies a large file and another one small files: both go on."""
    # The node that was harmed last must be back. Else two of three are away, and no time is promised.
    status = [claudefs(), "status", "--json", "--cluster", os.path.join(client.machine.work, "cluster.toml")]
    wait_for(lambda: json.loads(nodes[0].call(status, 30).out)["cluster"]["state"] == "healthy", 60, "%s: all are well before" % what, 0.5)
    settled(nodes, watch)
    holder = watch.holders(SERVED)[0]
    big = os.path.join(client.machine.work, "big")
    copy = subprocess.Popen(client.machine.enter + ["nfs-cp", big, client.url("big%d" % client.done)], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                            stderr=subprocess.PIPE, start_new_session=True)
    # libnfs connects again while it copies, but not while it mounts. On a busy machine the mount takes a while.
    wait_for(lambda: copy.poll() is not None or bytes_read(copy, big) > 4 * 2**20, 30, "%s: the copy begins" % what, 0.02)
    under_way = copy.poll() is None
    before, client.longest = client.done, 0.0
    began = time.monotonic()
    harm(holder)
    taker = wait_for(lambda: [n for n in watch.holders(SERVED) if n is not holder], 20, "%s: another node takes the address" % what, 0.02)[0]
    taken = time.monotonic() - began
    wait_for(lambda: client.done > before + 3 and client.last > began + taken, 30, "%s: the client goes on" % what)
    longest = client.longest
    try:
        _, err = copy.communicate(timeout=60)
    except subprocess.TimeoutExpired:
        # A connection that the new holder lacks was not woken. One that both have waits for something else.
        sockets = ["%s:\n%s" % (one.name, one.call(["ss", "-tnpo"]).out) for one in (client.machine, taker)]
        copy.kill()
        raise Failure("%s: the copy that was under way hangs\n%s" % (what, "".join(sockets)))
    check(copy.returncode == 0, "%s: the copy that was under way fails: %s" % (what, tail(err)))
    copied = time.monotonic() - began
    mend(holder)
    note("%s: %s has the address after %.1f s; longest wait of a client %.1f s; the copy %s, done after %.1f s" % (
        what, taker.name, taken, longest, "was under way" if under_way else "had ended", copied))
    check_timing(longest < 15, "%s: a client waited for %.1f s" % (what, longest))
    check(not watch.errors, "; ".join(watch.errors[:3]))
    return longest


def there_and_back(nodes, watch, machine, start_address_process):
    """The address comes back to a node whose kernel still has a connection with the ports that the client uses now."""
    settled(nodes, watch)
    first = watch.holders(SERVED)[0]
    log = os.path.join(machine.work, "returning-client.log")
    with open(log, "wb") as out:
        client = subprocess.Popen(machine.enter + [sys.executable, "-c", RETURN, SERVED, machine.work], stdin=subprocess.DEVNULL, stdout=out,
                                  stderr=subprocess.STDOUT, start_new_session=True)

    def connects(times, what):
        def holds():
            with open(log) as f:
                return f.read().split() == (["connected", "reset"] * times)[:-1]
        wait_for(holds, 10, what)
        time.sleep(1)  # the holder tells the cluster of it

    def end_address_process(node):
        node.signal(signal.SIGTERM, ["address"])
        node.programs["address"].wait(20)

    connects(1, "a client connects")
    end_address_process(first)
    connects(2, "the client follows the address")
    start_address_process(first)
    others = sorted((node for node in nodes if node is not first), key=lambda node: node in watch.holders(SERVED))
    for node in others:  # the holder ends last
        end_address_process(node)
    connects(3, "the client follows the address back to its first node")
    client.kill()
    for node in others:
        start_address_process(node)


def mistakes(node):
    """What an administrator may do wrong gets one line that says how to mend it."""
    cluster = ["--cluster", os.path.join(node.work, "cluster.toml")]
    node.ip("address", "add", "10.77.2.99/24", "dev", "eth-clients")
    powerless = ["setpriv", "--bounding-set", "-all", "--inh-caps", "-all"]
    for argv, expected in (([claudefs(), "address", "10.77.2.98"], "with its network"),
                           ([claudefs(), "address", "10.77.9.98/24"], "no network interface has an address in the network"),
                           ([claudefs(), "address", "10.77.2.98/24", "--interface", "eth9"], "there is no network interface eth9"),
                           ([claudefs(), "address", "10.77.2.99/24"], "something else has put it there"),
                           (powerless + [claudefs(), "address", "10.77.2.98/24"], "CAP_NET_ADMIN")):
        done = node.call(argv + cluster, 30)
        check(done.code == 1 and expected in done.err.strip().split("\n")[-1], "%s: exit %d, %s" % (" ".join(argv), done.code, tail(done.err)))
    node.ip("address", "del", "10.77.2.99/24", "dev", "eth-clients")


def run(context):
    if not IS_ROOT:
        raise Skip("only root may make network namespaces")
    for program in ("nfs-cp", "ip", "unshare", "nsenter", "setpriv"):
        if shutil.which(program) is None:
            raise Skip("%s is not installed" % program)
    network, nodes, machine = make_cluster(context.work)
    with open(os.path.join(context.work, "big"), "wb") as f:
        for _ in range(context.pick(64, 128, 256)):
            f.write(os.urandom(2**20))
    cluster = os.path.join(context.work, "cluster.toml")
    wait_for(lambda: is_at_newest_level(nodes[0].call([claudefs(), "status", "--cluster", cluster]).out), 60, "the newest level", 0.5)
    done = nodes[0].call([claudefs(), "export", "add", "default", "--to", "10.77.2.0/24", "--squash", "none", "--cluster", cluster])
    check(done.code == 0, "export: %s" % tail(done.err))
    watch = Watch(nodes)
    settled(nodes, watch)
    check(all(len([a for a in FLOATING if node in watch.holders(a.split("/")[0])]) == 1 for node in nodes),
          "three addresses are not spread over three nodes: %s" % shown(nodes[0]))
    client = Client(machine)
    wait_for(lambda: client.done > 3, 30, "a client works through the address")
    waiting = []

    def die(node):  # the processes stop first, or they would notice that the link is gone
        node.signal(signal.SIGSTOP)
        network.plug(node, "clients", "down")
        network.plug(node, "cluster", "down")
        node.signal(signal.SIGKILL)

    def come_back(node):
        network.plug(node, "clients", "up")
        network.plug(node, "cluster", "up")
        node.start_all()

    def hang_nfs_server(node):  # its kernel still accepts a connection, of which the server never hears
        node.signal(signal.SIGSTOP, ["nfs"])
        waiting.append(subprocess.Popen(machine.enter + [sys.executable, "-c", WAIT, SERVED, context.work], stdin=subprocess.DEVNULL,
                                        stdout=subprocess.PIPE, start_new_session=True))

    def wake_nfs_server(node):
        wait_for(lambda: waiting[0].poll() is not None, 10, "a client that connected to the hanging server is woken")
        check(waiting[0].stdout.read() == b"reset\n", "the connection to the hanging server ended without a reset")
        node.signal(signal.SIGCONT, ["nfs"])

    def kill_address_process(node):
        node.signal(signal.SIGKILL, ["address"])

    def start_address_process(node):
        node.start("address", "address", *FLOATING, "--cluster", cluster)

    worst = [
        take_over("the node dies", nodes, watch, client, die, come_back),
        take_over("it hangs", nodes, watch, client, lambda n: n.signal(signal.SIGSTOP), lambda n: n.signal(signal.SIGCONT)),
        take_over("its NFS server hangs", nodes, watch, client, hang_nfs_server, wake_nfs_server),
        take_over("it is cut off from the cluster, not from clients", nodes, watch, client, lambda n: network.plug(n, "cluster", "down"),
                  lambda n: network.plug(n, "cluster", "up")),
        take_over("kill -9 of `claudefs address`", nodes, watch, client, kill_address_process, start_address_process),
        take_over("`claudefs address` is stopped", nodes, watch, client, lambda n: n.signal(signal.SIGTERM, ["address"]), start_address_process),
    ]
    there_and_back(nodes, watch, machine, start_address_process)
    settled(nodes, watch)
    mistakes(nodes[0])
    client.stop()
    watch.stop()
    check(not watch.errors, "; ".join(watch.errors[:3]))
    check(watch.looks > 1000, "the watch looked %d times only" % watch.looks)
    return "longest wait of a client %.1f s; %d looks, never at two nodes" % (max(worst), watch.looks)
