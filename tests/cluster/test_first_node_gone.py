"""The first machine dies and is removed; its server stops when it returns, a disk is replaced, and it joins anew."""
import json
import os
import shutil
import subprocess

from bad_cluster import one_line
from lib import call, check, claudefs, clean_environment, free_ports, must, wait_for

SCENARIO = {"area": "nodes", "limit": 480, "gate": False}


class Machine:
    def __init__(self, work, port):
        self.place = os.path.join(work, str(port))
        os.mkdir(self.place)
        self.address = f"127.0.0.1:{port}"
        self.file, self.data = self.place + "/cluster.toml", self.place + "/data"
        self.env = clean_environment(work)
        self.argv = [claudefs(), "server", "--cluster", self.file, "--data", self.data, "--size", "1GiB",
                     "--metrics", "off", "--log-file", self.place + "/log"]

    def start(self, *more):
        self.server = subprocess.Popen([*self.argv, *more], env=self.env, stdin=subprocess.DEVNULL)

    def kill(self):
        self.server.kill()
        self.server.wait(30)

    def ask(self, *arguments):
        return json.loads(must([claudefs(), *arguments, "--json", "--cluster", self.file], 240, env=self.env).out)

    def join(self, other):
        token = wait_for(lambda: other.ask("node", "token"), 60, "a token")
        self.start("--join", token["address"], "--token", token["token"], "--address", self.address)
        wait_for(lambda: self.address in [node["address"] for node in other.ask("status")["nodes"]], 60, "the join", 1)

    def check_healthy(self, numbers):
        nodes = self.ask("status", "--wait", "healthy", "--timeout", "200")["nodes"]
        check([(node["id"], node["tls"]) for node in nodes] == [(n, "required") for n in numbers], str(nodes))


def run(context):
    first, second, *others = (Machine(context.work, port) for port in free_ports(4))
    must([claudefs(), "cluster", "init", "--node", "1=" + first.address, "--shards", "8", "--out", first.file])
    first.start("--node", "1")
    for machine in (second, *others):
        machine.join(first)
    first.check_healthy([1, 2, 3, 4])
    first.kill()
    first.ask("node", "remove", first.address)  # its own cluster file names no other node

    first.start()
    check(first.server.wait(60) == 0, "the server of a removed node fails, so systemd would restart it")
    one_line(call(first.argv, env=first.env), "node 1 was removed", code=1)

    second.kill()
    shutil.rmtree(second.data)
    second.start("--node", "2")
    second.check_healthy([2, 3, 4])

    shutil.rmtree(first.data)
    os.remove(first.file)
    first.join(second)
    first.check_healthy([2, 3, 4, 5])
