"""Three machines become five, and then three other ones, while fio and a compiler work on the mount.

The founders of the cluster are gone in the end. No program notices, every byte is right, and the new machines start again without them.
"""
import json
import os
import threading

import trees
from lib import Failure, Playground, call, check, claudefs, clean_environment, must, tail, wait_for
from test_grow import free_address, start

SCENARIO = {"area": "nodes", "limit": 420, "gate": False}

SOURCES = 12
MAIN = "int part_%d(int); int main(void) { int sum = 0; for (int i = 0; i < 9; ++i) sum += part_%d(i); return sum != %d; }\n"


class Worker:
    """Does one piece of work again and again until told to stop."""

    def __init__(self, name, work):
        self.name, self.work, self.rounds, self.error = name, work, 0, ""
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        try:
            while not self.stopping.is_set():
                self.work(self.rounds)
                self.rounds += 1
        except Failure as failure:
            self.error = str(failure)

    def stop(self):
        self.stopping.set()
        self.thread.join(300)
        check(not self.thread.is_alive() and not self.error, "%s failed: %s" % (self.name, self.error))
        check(self.rounds > 0, "%s did not finish once" % self.name)


def verify(directory):
    os.mkdir(directory)

    def work(number):
        done = must(["fio", "--name=v", "--directory=" + directory, "--size=24m", "--rw=randrw", "--bsrange=4k-64k", "--fsync=64",
                     "--verify=crc32c", "--do_verify=1", "--verify_fatal=1", "--verify_state_save=0", "--randseed=%d" % number], 240)
        check("verify:" not in done.out + done.err, "fio: %s" % tail(done.out + done.err))

    return work


def build(directory):
    os.mkdir(directory)
    for part in range(SOURCES):
        with open(os.path.join(directory, "part%d.c" % part), "w") as file:
            file.write("int part_%d(int x) { return x * %d; }\n" % (part, part))
    with open(os.path.join(directory, "main.c"), "w") as file:
        file.write(MAIN % (3, 3, 36 * 3))

    def work(number):
        objects = []
        for name in ["main"] + ["part%d" % part for part in range(SOURCES)]:
            objects.append("%s-%d.o" % (name, number))
            must(["gcc", "-c", name + ".c", "-o", objects[-1]], 120, cwd=directory)
        must(["gcc", "-o", "program"] + objects, 120, cwd=directory)
        must([os.path.join(directory, "program")], 60)
        for name in objects:
            os.unlink(os.path.join(directory, name))

    return work


def cluster_file(pg, addresses):
    """What an operator writes: the new machines are named in the cluster file."""
    text = open(pg.cluster_file).read()
    others = ", ".join('"%s"' % address for address in addresses)
    text = "\n".join(line for line in text.splitlines() if not line.startswith("others"))
    with open(pg.cluster_file, "w") as file:
        file.write(text.replace("[cluster]", "[cluster]\nothers = [%s]" % others, 1) + "\n")


def command(pg, *arguments, limit=60):
    done = call([claudefs()] + list(arguments) + ["--cluster", pg.cluster_file], limit, env=clean_environment(pg.work))
    check(done.code in (0, 3), "claudefs %s: exit %d, %s" % (" ".join(arguments), done.code, tail(done.err)))
    return done.out


def status(pg):
    return json.loads(command(pg, "status", "--json"))


def add(pg, node):
    address = free_address()
    command(pg, "cluster", "add-node", "--address", address)
    server = start(pg, node)
    wait_for(lambda: node in [each["id"] for each in status(pg)["nodes"]], 30, "node %d in the status" % node, 0.5)
    return address, server


def remove(pg, node):
    told = json.loads(command(pg, "node", "remove", str(node), "--json", limit=400).splitlines()[-1])
    check(told == {"node": node, "done": True}, "node %d is not removed: %s" % (node, told))
    wait_for(lambda: pg.node_pid(node) is None, 30, "the server of the removed node stops")


def whole(pg):
    told = status(pg)
    lost = told["redundancy"]["degraded"] + told["redundancy"]["at_risk"]
    if told["cluster"]["state"] != "healthy" or lost != 0 or [node["id"] for node in told["nodes"]] != [4, 5, 6]:
        raise Failure("state %s, redundancy %s, alerts %s" % (told["cluster"]["state"], told["redundancy"], told["alerts"]))
    return told


def run(context):
    noise = os.path.join(context.work, "noise")
    trees.noise(noise, context.pick(64, 200, 600))
    pg = Playground(context.work, size="2GiB").up()
    must(["cp", noise, os.path.join(pg.mount, "before")], 300)
    wait_for(lambda: status(pg)["upgrade"]["level"] >= 2, 60, "a new cluster uses what is new", 0.5)
    workers = [Worker("fio", verify(os.path.join(pg.mount, "fio"))), Worker("the build", build(os.path.join(pg.mount, "build")))]
    addresses, servers = {}, {}
    try:
        for node in (4, 5):
            addresses[node], servers[node] = add(pg, node)
        cluster_file(pg, addresses.values())
        for node in (1, 2):
            remove(pg, node)
        addresses[6], servers[6] = add(pg, 6)
        remove(pg, 3)
        for worker in workers:
            worker.stop()
        cluster_file(pg, addresses.values())
        wait_for(lambda: whole(pg), 90, "the new machines have everything", 0.5)
        must(["cmp", noise, os.path.join(pg.mount, "before")], 300)
        for node in servers:  # all at once, and no founder is there
            servers[node].kill()
            servers[node].wait(30)
        for node in servers:
            servers[node] = start(pg, node)
        wait_for(lambda: whole(pg), 90, "the new machines start without the old ones", 0.5)
        must(["cmp", noise, os.path.join(pg.mount, "before")], 300)
        must([os.path.join(pg.mount, "build", "program")], 60)
        return "meanwhile fio ran %d times, the build %d times" % tuple(worker.rounds for worker in workers)
    finally:
        for worker in workers:
            worker.stopping.set()
        for server in servers.values():
            server.kill()
            server.wait(30)
