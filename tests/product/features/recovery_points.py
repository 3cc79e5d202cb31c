"""Recovery points, and a promotion from one (docs/sites.md). A held point joins the model's snapshots."""
import time

from product.feature import Feature, assume
from product.features.sites import pause_pair
from product.features.snapshots import roll_back
from product.model.volume import Snapshot
from product.violation import TRUTH, eventually, require

feature = Feature(__name__, needs=("sites", "snapshots"))


@feature.hook
def set_up(world):
    for site in world.sites:
        world.admin(site, "site set", "--volume", "one", "--recovery-interval", "2s")


def newest_point(world, volume):
    (pair,) = world.ask(volume.site, "site status", "--volume", volume.name)["pairs"]
    return pair["recovery_point"]


def await_point(world, volume):
    """Until this site has a point with all changes so far. Returns its name."""
    world.settle(volume)
    began = time.time()

    def current():
        waited, point = time.time() - began, newest_point(world, volume)
        require(point.get("age_seconds", waited) < waited, TRUTH, "no new recovery point", point)
        return point["snapshot"]

    name = eventually(current)
    world.record(f"sleep 10; claudefs site status --volume {volume.name} --json --cluster {volume.site.cluster_file}")
    world.name_output(f"POINT{world.number()}", name, "jq -r .pairs[0].recovery_point.snapshot")
    return name


def pick_replica(world, pick):
    return world.pick_volume(pick, lambda each: each.name == "one" and not each.is_paused)


@feature.action(2)
def hold(world, pick):
    volume, key = pick_replica(world, pick), pick(("point1", "point2"))
    assume(key not in volume.snapshots)

    def hold_newest():  # it fails if the point has just been replaced
        name = await_point(world, volume)
        assume(all(snapshot.name != name for snapshot in volume.snapshots.values()))
        world.admin(volume.site, "snapshot hold", f"{volume.name}@{name}")
        return name

    volume.snapshots[key] = Snapshot(eventually(hold_newest), volume.root.copy(), True, is_recovery_point=True)


@feature.action(2)
def lose_other_site(world, pick):
    volume = pick_replica(world, pick)
    await_point(world, volume)
    pause_pair(world, volume)
    world.state[feature.name] = volume.twin.root


@feature.action(5)
def promote(world, pick):
    """The point has what the other site had at the pause."""
    volume = world.pick_volume(pick, lambda each: each.is_paused and each.twin.root is world.state.get(feature.name))

    def command():
        before = {row["name"] for row in world.ask(volume.site, "snapshot list", volume.name, "--no-space")}
        world.admin(volume.site, "site promote", "--volume", volume.name, "--from-recovery-point")
        made = [row["name"] for row in world.ask(volume.site, "snapshot list", volume.name, "--no-space")
                if row["name"].startswith("before-restore-") and row["name"] not in before]
        require(made, TRUTH, "a promotion keeps no snapshot of what it replaces", before)
        return made[0]

    roll_back(world, volume, volume.twin.root, "", command)
