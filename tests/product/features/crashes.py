"""Processes are killed or replaced, and nothing that a call has acknowledged is lost (docs/mount.md)."""
import os
import signal

from lib import living, state_of, wait_for

from product.feature import Feature, assume
from product.violation import PATIENCE

feature = Feature(__name__)


def pick_mount(world, pick):
    """One that survives the death of its process, which depends on the kernel."""
    volume = world.pick_volume(pick)
    where = volume.mounts[pick((0, 1)) % len(volume.mounts)]
    assume(not volume.site.broken)
    mounts = world.ask(volume.site, "status")["local_mounts"]
    assume(any(each["path"] == where and each["survives"] == "everything" for each in mounts))
    return volume, where


def kill(world, pid_file):
    pid = living(pid_file)
    world.record(f"kill -9 $(cat {pid_file})")
    os.kill(pid, signal.SIGKILL)
    wait_for(lambda: state_of(pid) in ("Z", "gone"), PATIENCE, "the end of a killed process", 0.02)


@feature.action(2)
def kill_mount(world, pick):
    _, where = pick_mount(world, pick)
    kill(world, where + ".pid")
    world.must("ls", where)
    wait_for(lambda: living(where + ".pid"), PATIENCE, "the pid file of the mount's new process")


@feature.action(1)
def replace_mount(world, pick):
    world.must("claudefs", "mount", "--replace", pick_mount(world, pick)[1])


@feature.action(0.5)
def evict(world, pick):
    volume, where = pick_mount(world, pick)
    world.run_hooks("before_session_ends", where)
    world.commit(volume)
    for session in world.ask(volume.site, "client list")["sessions"]:
        if session["mount"].endswith(":" + where):
            world.admin(volume.site, "client evict", session["session"])


@feature.action(0.7)
def restart_node(world, pick):
    site = world.pick_volume(pick, lambda each: not each.site.broken).site
    node = pick((1, 2, 3)) % site.nodes + 1
    for verb in ("kill", "start"):
        world.must("claudefs", "playground", verb, "--dir", site.directory, node)


@feature.action(1)
def kill_gateway(world, pick):
    assume("s3" in world.features)
    gateway = world.state["s3"][pick(world.state["s3"])].gateway
    world.record(f"# kill -9 the gateway at {gateway.url}, and start it again")
    gateway.process.kill()
    gateway.process.wait()
    gateway.start()
