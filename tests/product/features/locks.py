"""Programs keep files open or locked while other steps go on (docs/limits.md, docs/top.md). Every seed has them.

Not in pairs, where they would hold up replication. A program ends before its mount, and after the step that deletes or
replaces its file, which would otherwise stay charged.
"""
import select
import shlex
import subprocess
from collections import Counter

from product.feature import Feature, assume
from product.model.tree import FILE
from product.model.volume import Holder
from product.violation import ACCESS, PATIENCE, TRUTH, eventually, require
from product.world import CALLS

feature = Feature(__name__, always=True)
LENGTH = 10


def conflicts(one, other):
    return (one.node is other.node and one.kind == other.kind != "open" and "exclusive" in (one.mode, other.mode)
            and abs(one.start - other.start) < LENGTH)


def start(world, volume, path, holder):
    """It must get its lock exactly if no other conflicts with it."""
    argv = [*CALLS, "hold", f"{holder.mount}/{path}", holder.kind, holder.mode, str(holder.start), str(LENGTH)]
    holder.label = f"HOLDER{world.number()}"
    world.record(f"{shlex.join(argv)} & {holder.label}=$!; sleep 1")
    holder.process = subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    require(select.select([holder.process.stdout], [], [], PATIENCE)[0], TRUTH, "a lock hangs", shlex.join(argv))
    answer = holder.process.stdout.readline().strip()
    if answer != "held":
        answer += holder.process.communicate(timeout=PATIENCE)[0]
    rivals = [each.label for each in volume.holders if conflicts(each, holder)]
    require(answer != "held" or not rivals, ACCESS, "a lock is granted twice", f"{holder.label} and {rivals}")
    require(answer == ("busy" if rivals else "held"), TRUTH, "a lock fails without a cause", f"{path}: {answer}")
    if answer == "held":
        volume.holders.append(holder)


def end(world, volume, holder):
    with world.recording(True):
        world.record(f"kill ${holder.label}; wait ${holder.label}")
    holder.process.terminate()
    holder.process.communicate(timeout=PATIENCE)
    volume.holders.remove(holder)


def path_of(volume, holder):
    return next((path for path, node in volume.root.walk() if node is holder.node), None)


@feature.action(4)
def take(world, pick):
    """Mostly on a file that has a holder."""
    volume = world.pick_volume(pick, lambda each: not each.twin and len(each.holders) < 4)
    path = pick(volume.root.paths(FILE) + [path_of(volume, each) for each in volume.holders] * 4)
    node, mount = volume.root.find(path), volume.mounts[pick((0, 1)) % len(volume.mounts)]
    kind, mode = pick(("open", "flock", "flock", "fcntl", "fcntl")), pick(("shared", "exclusive"))
    offset = pick((0, LENGTH - 1, LENGTH)) * (kind == "fcntl")
    assume(mode == "shared" or not node.protection)
    start(world, volume, path, Holder(node, mount, kind, mode, offset))


@feature.action(1.5, when_full=True)
def release(world, pick):
    volume = world.pick_volume(pick, lambda each: each.holders)
    end(world, volume, volume.holders[pick(range(len(volume.holders)))])


@feature.hook
def after_step(world):
    for volume in world.volumes:
        for holder in [each for each in volume.holders if not path_of(volume, each)]:
            end(world, volume, holder)


@feature.hook
def before_session_ends(world, mount):
    for volume in world.volumes:
        for holder in [each for each in volume.holders if each.mount == mount]:
            end(world, volume, holder)


def check_listing(world, volume):
    rows = world.ask(volume.site, "locks", "--volume", volume.name)
    listed = Counter((row["state"], row["kind"], row["exclusive"], row["start"], row["mount"].partition(":")[2])
                     for row in rows)
    expected = Counter(("held", each.kind, each.mode == "exclusive", each.start, each.mount)
                       for each in volume.holders if each.kind != "open")
    require(listed == expected, TRUTH, "`locks` is wrong", f"{volume.label} has {list(expected)}: {rows}")


@feature.hook
def check(world):
    """Each lock still keeps out a new mount, whatever has happened since it was taken."""
    for volume in (each for each in world.volumes if each.holders):
        eventually(lambda volume=volume: check_listing(world, volume))
        with world.fresh_mount(volume) as mount:
            for held in (each for each in volume.holders if each.kind != "open" and not each.node.protection):
                rival = Holder(held.node, mount, held.kind, "exclusive", held.start)
                start(world, volume, path_of(volume, held), rival)


@feature.hook
def clear(world):
    for volume in world.volumes:
        for holder in list(volume.holders):
            end(world, volume, holder)
