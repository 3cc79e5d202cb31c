"""Machines come to a cluster with tokens: clients with rights that the servers hold them to, and a node that finds its place by itself.

Whoever has no right to come in is refused with one clear line, and a client that is shut out is gone everywhere within seconds.
"""
import json
import os
import re
import socket
import subprocess
import time

import trees
from bad_cluster import one_line
from lib import Playground, call, check, claudefs, clean_environment, free_ports, must, note, wait_for

SCENARIO = {"area": "admin", "limit": 300, "gate": True}


class Client:
    """An enrolled machine: a cluster file of its own, and what it mounts with that."""

    def __init__(self, pg, name, *rights):
        self.pg, self.name, self.file = pg, name, os.path.join(pg.work, name + ".toml")
        done = must([claudefs(), "client", "token", "--name", name, "--json", "--cluster", pg.cluster_file] + list(rights), 60,
                    env=clean_environment(pg.work))
        self.token = json.loads(done.out)["token"]
        enroll(pg, self.token, self.file)
        check("secret" not in open(self.file).read(), "the file of an enrolled client has the cluster's secret")
        check(os.stat(self.file).st_mode & 0o777 == 0o600, "others may read the client's key")

    def try_mount(self, volume="default", *more):
        where = os.path.join(self.pg.work, "%s-%s.mnt" % (self.name, volume))
        os.makedirs(where, exist_ok=True)
        done = call([claudefs(), "mount", "%s/%s" % (self.pg.address(min(2, self.pg.nodes)), volume), where, "--cluster", self.file, "--timeout", "10",
                     "--log-file", os.path.join(self.pg.directory, self.name + ".log")] + list(more), 60,
                    env=clean_environment(self.pg.work))
        return where, done

    def mount(self, volume="default", *more):
        where, done = self.try_mount(volume, *more)
        check(done.code == 0, "client %s does not mount %s: %s" % (self.name, volume, done.err))
        return where


def enroll(pg, token, out, code=0):
    done = call([claudefs(), "enroll", pg.address(1), "--token", token, "--out", out], 60, env=clean_environment(pg.work))
    check(done.code == code, "enroll: exit %d: %s" % (done.code, done.err))
    return done


def clients(pg):
    done = must([claudefs(), "client", "list", "--json", "--cluster", pg.cluster_file], 60, env=clean_environment(pg.work))
    return json.loads(done.out)


def as_user(uid, *argv):
    return call(list(argv), 60, preexec=lambda: (os.setgroups([]), os.setgid(uid), os.setuid(uid)))


def refused(done, what):
    check(done.code != 0, "%s was not refused" % what)


def rights_hold(pg, context):
    open(os.path.join(pg.mount, "there"), "w").write("text")
    os.makedirs(os.path.join(pg.mount, "shared"))
    os.chmod(os.path.join(pg.mount, "shared"), 0o1777)
    must([claudefs(), "volume", "create", "other", "--cluster", pg.cluster_file], 60, env=clean_environment(pg.work))

    whole = Client(pg, "whole", "--root")
    where = whole.mount()
    tree = os.path.join(pg.work, "tree")
    trees.sample(tree, context.pick(60, 200, 1000))
    trees.copy(tree, os.path.join(where, "tree"))
    trees.compare(tree, os.path.join(pg.mount, "tree"))

    reader = Client(pg, "reader", "--read-only", "--volume", "default")
    where = reader.mount()
    check(open(os.path.join(where, "there")).read() == "text", "a reader does not read")
    refused(call(["touch", os.path.join(where, "shared", "new")], 20), "a file of a reader")
    done = reader.try_mount("other")[1]
    check(done.code != 0 and "may not mount this volume" in one_line(done), "another volume is answered: %s" % done.err)

    some = Client(pg, "some", "--uid", "1000-1999")
    where = some.mount()
    done = some.try_mount("other", "--metrics-tls")[1]
    check("give metrics-certificate" in one_line(done, code=1), "a client that cannot sign a certificate is told: %s" % done.err)
    shared = os.path.join(where, "shared")
    check(as_user(1500, "sh", "-c", "echo x > %s/of-1500" % shared).code == 0, "user 1500 may not write")
    private = os.path.join(pg.mount, "shared", "private")
    must(["sh", "-c", "echo x > %s && chown 2500 %s && chmod 600 %s" % (private, private, private)], 20)
    refused(as_user(2500, "cat", os.path.join(shared, "private")), "user 2500, who is nobody here,")
    check(as_user(2500, "sh", "-c", "echo x > %s/of-2500" % shared).code == 0, "nobody may not write where everybody may")
    wait_for(lambda: os.stat(os.path.join(pg.mount, "shared", "of-2500")).st_uid == 65534, 20, "the file of user 2500 is nobody's")
    refused(call(["chown", "1600", os.path.join(shared, "of-1500")], 20), "chown by a root that is nobody")
    for command in (["volume", "create", "mine"], ["quota", "report"], ["client", "list"], ["node", "drain", "1"]):
        done = call([claudefs()] + command + ["--cluster", some.file], 60, env=clean_environment(pg.work))
        check(done.code == 1 and re.search("administer|may not", done.err), "%s by a client is answered: %s" % (command, done.err))
    healthy = call([claudefs(), "status", "--cluster", some.file], 60, env=clean_environment(pg.work))
    check(healthy.code == 0 and ": healthy" in healthy.out, "a client does not see how the cluster is: %s%s" % (healthy.out, healthy.err))
    return whole, some


def wrong_ones_stay_out(pg, used):
    """Each is refused with one line that says what to do, and the servers go on."""
    out = os.path.join(pg.work, "never.toml")
    check("another machine has used" in one_line(enroll(pg, used, out, 1)), "a used token")
    check("copy it whole" in one_line(enroll(pg, used[:-1] + ("a" if used[-1] != "a" else "b"), out, 1)), "a mistyped token")
    other = Playground(pg.work, "other", nodes=1, mount=False).up()
    wait_for(lambda: other.status()["upgrade"]["level"] >= 2, 30, "a new cluster uses what is new", 0.5)
    token = Client(other, "stranger").token
    check("another cluster" in one_line(enroll(pg, token, out, 1)), "a token of another cluster")
    other.destroy()  # its client would find its node
    # A client of the other cluster, and then one that says it is of this one.
    stranger = open(os.path.join(pg.work, "stranger.toml")).read()
    mixed = os.path.join(pg.work, "mixed.toml")
    empty = os.path.join(pg.work, "empty")
    os.makedirs(empty)
    own = re.search('id = "(.*)"', open(pg.cluster_file).read())[1]
    for text in (stranger, re.sub('id = ".*"', 'id = "%s"' % own, stranger, count=1)):
        open(mixed, "w").write(text)
        os.chmod(mixed, 0o600)
        done = call([claudefs(), "mount", pg.address(1), empty, "--cluster", mixed, "--timeout", "5"], 60, env=clean_environment(pg.work))
        check(done.code != 0 and "cluster" in one_line(done), "a stranger is answered: %s" % done.err)
    check(not os.path.exists(out), "a refused machine got a cluster file")
    host, port = pg.address(1).split(":")
    for said in (b"GET / HTTP/1.0\r\n\r\n", b"\x16\x03\x01\x00\x05hello", b"\x16" * 5000, b""):
        with socket.create_connection((host, int(port)), 5) as one:
            one.sendall(said)
            one.shutdown(socket.SHUT_WR)
            one.settimeout(10)
            while one.recv(4096):
                pass
    check(pg.status()["cluster"]["state"] == "healthy", "after strange connections the cluster is not healthy")


def shut_out(pg, client, where):
    """Its certificate is believed nowhere from then on, and what it had locked is free."""
    number = next(each["client"] for each in clients(pg)["enrolled"] if each["name"] == client.name)
    check(any(each["client"] == number and each["mount"].endswith(where) for each in clients(pg)["sessions"]),
          "client list does not show who is connected")
    holder = subprocess.Popen(["flock", os.path.join(where, "shared", "lock"), "sleep", "600"])
    mine = os.path.join(pg.mount, "shared", "lock")
    wait_for(lambda: os.path.exists(mine) and call(["flock", "-n", mine, "true"], 20).code == 1, 20, "the client has its lock")
    begun = time.monotonic()
    must([claudefs(), "client", "revoke", str(number), "--cluster", pg.cluster_file], 60, env=clean_environment(pg.work))
    wait_for(lambda: call(["flock", "-n", mine, "true"], 20).code == 0, 10, "the lock of a revoked client is free", 0.1)
    seconds = time.monotonic() - begun
    wait_for(lambda: not [each for each in clients(pg)["sessions"] if each["client"] == number], 15, "its sessions are gone")
    done = client.try_mount("other")[1]
    check(done.code != 0 and "revoked" in one_line(done), "a revoked client is answered: %s" % done.err)
    holder.kill()
    return seconds


class Joined:
    """A node that comes with a token. It is started with the same options each time, as a service is."""

    def __init__(self, pg, name, token):
        self.pg, self.place = pg, os.path.join(pg.work, name)
        os.makedirs(self.place)
        self.argv = [claudefs(), "server", "--join", pg.address(1), "--address", "127.0.0.1:%d" % free_ports(1)[0], "--data",
                     self.place + "/data", "--cluster", self.place + "/cluster.toml", "--size", "1GiB", "--metrics", "off",
                     "--log-file", self.place + "/log"]
        self.environment = dict(clean_environment(pg.work), CLAUDEFS_TOKEN=token)

    def start(self, number):
        self.server = subprocess.Popen(self.argv, env=self.environment, stdin=subprocess.DEVNULL)
        wait_for(lambda: [n for n in self.pg.status()["nodes"] if n["id"] == number and n["state"] == "up"], 60,
                 "node %d is up" % number, 0.5)

    def stop(self):
        self.server.terminate()
        self.server.wait(60)


def a_node_joins_and_is_replaced(pg):
    done = must([claudefs(), "node", "token", "--json", "--cluster", pg.cluster_file], 60, env=clean_environment(pg.work))
    fourth = Joined(pg, "fourth", json.loads(done.out)["token"])
    for _ in range(2):
        fourth.start(4)
        fourth.stop()
    lines = [line for line in open(fourth.place + "/cluster.toml") if not line.startswith("others")]
    check("".join(lines) == open(pg.cluster_file).read(), "the joined node has another cluster file")
    # It is gone for good, and another machine takes its place.
    replacing = subprocess.Popen([claudefs(), "node", "replace", "4", "--cluster", pg.cluster_file], stdout=subprocess.PIPE, text=True,
                                 env=clean_environment(pg.work))
    fifth = Joined(pg, "fifth", replacing.stdout.readline().strip())
    fifth.start(5)
    out = replacing.communicate(timeout=200)[0]
    check(replacing.returncode == 0 and "Node 4 is off the list" in out, "node 4 is not replaced: %s" % out)
    check([n["id"] for n in pg.status()["nodes"]] == [1, 2, 3, 5], "the status shows nodes %s" % pg.status()["nodes"])
    return fifth


def run(context):
    pg = Playground(context.work).up()
    wait_for(lambda: pg.status()["upgrade"]["level"] >= 2, 30, "a new cluster uses what is new", 0.5)
    whole, some = rights_hold(pg, context)
    wrong_ones_stay_out(pg, whole.token)
    seconds = shut_out(pg, some, os.path.join(context.work, "some-default.mnt"))
    fifth = a_node_joins_and_is_replaced(pg)
    logs = "".join(open(os.path.join(pg.node_directory(n), "log")).read() for n in (1, 2, 3))
    check(whole.token not in logs, "a token stands in a log")
    note("a revoked client's lock was free after %.1f s" % seconds)
    fifth.stop()
    return "3 clients, 2 nodes"
