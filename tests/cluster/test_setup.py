"""Three machines that have only the executable become a cluster by one command each, and a fourth command mounts it.

The machines are directories here, with addresses on the loopback interface. What a second `setup` would overwrite stays.
"""
import os
import re
import signal

from bad_cluster import one_line
from lib import call, check, claudefs, clean_environment, free_ports, must, note, processes_of, wait_for
from snapshot_tools import audit_records, wait_for_audit

SCENARIO = {"area": "admin", "limit": 300, "gate": True}


class Machine:
    def __init__(self, work, number, port):
        self.work, self.place = work, os.path.join(work, "machine-%d" % number)
        self.address = "127.0.0.1:%d" % port
        self.cluster_file = os.path.join(self.place, "etc", "cluster.toml")

    def setup(self, *arguments, **variables):
        return call([claudefs(), "setup", "--address", self.address, "--directory", os.path.join(self.place, "etc"), "--data",
                     os.path.join(self.place, "data"), "--size", "1GiB"] + list(arguments), 120,
                    env=clean_environment(self.work) | variables)

    def status(self):
        return call([claudefs(), "status", "--cluster", self.cluster_file], 30, env=clean_environment(self.work)).out


def run(context):
    machines = [Machine(context.work, number, port) for number, port in enumerate(free_ports(3), 1)]
    first = machines[0]
    done = first.setup("--name", "prod")
    check(done.code == 0 and "node 1 of the cluster prod" in done.out, "setup says: %s%s" % (done.out, done.err))
    commands = re.findall("claudefs setup --join (\\S+) --token (\\S+)", done.out)
    check(len(commands) == 2, "setup does not say what to do on the other two machines: %s" % done.out)
    seconds = done.seconds
    for machine, (address, token) in zip(machines[1:], commands):
        done = machine.setup("--join", address, "--token", token, CLAUDEFS_CLUSTER=context.work + "/gone.toml")
        check(done.code == 0, "a machine does not join: %s%s" % (done.out, done.err))
        seconds += done.seconds
    check("has been set up before" in one_line(first.setup()), "a second setup")
    mount = os.path.join(context.work, "mnt")
    os.makedirs(mount)
    must([claudefs(), "mount", first.address, mount, "--cluster", machines[2].cluster_file], 60, env=clean_environment(context.work))
    with open(os.path.join(mount, "file"), "wb") as f:
        f.write(b"content" * 100_000)
    wait_for(lambda: ": healthy" in first.status() and "alert:" not in first.status(), 250, "three nodes have everything", 1)
    note("three servers after %.1f s of commands" % seconds)
    wait_for_audit(first, "setup", "done", "done", "done", "failed")
    wait_for_audit(first, "node join", "done", "done")
    check(commands[0][1] not in str(audit_records(first)), "the audit log has a token")
    victim = [pid for pid in processes_of(first.place)]
    check(len(victim) == 1, "%d processes belong to the first machine" % len(victim))
    os.kill(victim[0], signal.SIGKILL)
    check(open(os.path.join(mount, "file"), "rb").read() == b"content" * 100_000, "the file is not read without the first machine")
    check("prod" in machines[1].status(), "a machine does not find the cluster without the first one")
    must([claudefs(), "umount", mount], 60, env=clean_environment(context.work))
