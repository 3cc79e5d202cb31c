"""The Ansible role makes a cluster of three and a client of it. A second run changes nothing, and a fourth host joins.

The hosts are directories here, with addresses on the loopback interface, as in the scenario `setup`.
"""
import os
import re
import shutil

from lib import Skip, call, check, claudefs, clean_environment, free_ports, tail, wait_for

SCENARIO = {"area": "admin", "limit": 300, "gate": False}

ROLE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "deploy", "ansible")


def inventory(context, ports):
    lines = ["[all:vars]", "ansible_connection=local", "ansible_python_interpreter=/usr/bin/python3",
             "claudefs_command=" + claudefs(), "claudefs_size=1GiB", "claudefs_mount=", "", "[claudefs_nodes]"]
    for number, port in enumerate(ports, 1):
        place = os.path.join(context.work, "host%d" % number)
        lines.append("host%d claudefs_address=127.0.0.1:%d claudefs_data=%s/data claudefs_directory=%s/etc" % (number, port, place, place))
    lines += ["", "[claudefs_clients]", "web1 claudefs_directory=%s/web1" % context.work]
    path = os.path.join(context.work, "inventory")
    with open(path, "w") as f:
        f.write("\n".join(lines) + "\n")
    return path


def play(context, hosts):
    done = call(["ansible-playbook", "-i", hosts, os.path.join(ROLE, "claudefs.yml")], 240,
                env=dict(clean_environment(context.work), HOME=context.work, LC_ALL="C.UTF-8", ANSIBLE_NOCOLOR="1"))
    check(done.code == 0, "ansible-playbook fails:\n%s%s" % (tail(done.out, 4000), tail(done.err)))
    return {name: int(changed) for name, changed in re.findall(r"^(\w+) .*changed=(\d+)", done.out, re.M)}


def nodes_up(context):
    done = call([claudefs(), "status", "--cluster", os.path.join(context.work, "host1", "etc", "cluster.toml")], 30,
                env=clean_environment(context.work))
    return len(re.findall(r"^\d+ +up ", done.out, re.M))


def run(context):
    if not shutil.which("ansible-playbook"):
        raise Skip("ansible-playbook is not installed")
    ports = free_ports(4)
    changed = play(context, inventory(context, ports[:3]))
    check(all(changed[name] > 0 for name in ("host1", "host2", "host3", "web1")), "the first run changed %s" % changed)
    wait_for(lambda: nodes_up(context) == 3, 30, "three nodes are up", 0.5)
    changed = play(context, inventory(context, ports))
    check(changed == {"host1": 0, "host2": 0, "host3": 0, "host4": 1, "web1": 0}, "with a fourth host, a run changed %s" % changed)
    wait_for(lambda: nodes_up(context) == 4, 30, "four nodes are up", 0.5)
    mount = os.path.join(context.work, "mnt")
    os.makedirs(mount)
    done = call([claudefs(), "mount", "127.0.0.1:%d" % ports[3], mount, "--cluster", os.path.join(context.work, "web1", "cluster.toml")], 60,
                env=clean_environment(context.work))
    check(done.code == 0, "the client does not mount: %s" % done.err)
    call([claudefs(), "umount", mount], 60, env=clean_environment(context.work))
