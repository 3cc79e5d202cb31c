"""The change feed and the audit log (docs/changes.md): applying the changes in order reproduces the tree's names."""
import json

from product.feature import Feature
from product.model.tree import is_within
from product.violation import CONTENT, eventually, require
from product.world import succeeded

feature = Feature(__name__, policies=("changes=1d", "audit=on"))


def replay(changes):
    paths = set()
    for change in changes:
        path = change.get("path", "")[1:]
        if change["change"] in ("created", "linked"):
            paths.add(path)
        elif change["change"] == "removed":
            paths.discard(path)
        elif change["change"] == "renamed":
            old = change["old_path"][1:]
            paths = {path + each[len(old):] if is_within(each, old) else each for each in paths}
    return {path for path in paths if ".claudefs-" not in path}


def check_feed(world, volume):
    lines = succeeded(world.attempt(volume.site, "changes", volume.name, "--json")).out.splitlines()
    wrong = replay(map(json.loads, lines)) ^ set(volume.root.paths())
    require(not wrong, CONTENT, "the change feed does not reproduce the tree", f"{volume.label}: {sorted(wrong)}")


@feature.hook
def check(world):
    for volume in (each for each in world.volumes if "changes" in each.policies):
        world.commit(volume)
        eventually(lambda volume=volume: check_feed(world, volume), 60)


@feature.hook
def last_check(world):
    world.admin(world.sites[0], "audit verify")
    for volume in (each for each in world.volumes if "audit" in each.policies):
        world.admin(volume.site, "audit verify", volume.name)
