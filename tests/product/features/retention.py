"""Governance periods and legal holds (docs/retention.md). The promises try to change each protected file.

Only in volumes without a pair, where a protection would hold up replication.
"""
from product.feature import Feature, assume
from product.model.tree import FILE
from product.model.users import ROOT, pick_user
from product.violation import TRUTH, require

feature = Feature(__name__)


def protect(world, volume, path, kind, user):
    if kind == "period":
        return world.attempt(None, "retention set", volume.at(path), "--for", "1d", user=user)
    return world.attempt(None, "retention hold", volume.at(path), user=user)


def release(world, volume, path, kind):
    if kind == "period":
        world.admin(None, "retention clear", volume.at(path), "--bypass-governance")
    else:
        world.admin(None, "retention hold", volume.at(path), "--release")
    volume.root.find(path).protection.discard(kind)


@feature.action(4)
def retain(world, pick):
    volume = world.pick_volume(pick, lambda each: not each.twin)
    root, path, kind = volume.root, pick(volume.root.paths(FILE)), pick(("period", "hold"))
    user = pick_user(pick, lambda each: root.may_administer(each, path))
    assume(kind not in root.find(path).protection)
    if "retention" not in volume.policies:
        world.admin(volume.site, "volume set", volume.name, "retention=on", "retention-max=2d", "--yes")
        volume.policies["retention"] = "on"
    done, is_owner = protect(world, volume, path, kind, user), user.uid in (0, root.find(path).uid)
    if world.judge(volume, f"setting a {kind}", done.code and done.err, is_owner and root.may(user, path)):
        root.find(path).protection.add(kind)
        world.refused(None, "retention set", volume.at(path), "--for", "3d")
        world.refused(volume.site, "volume set", volume.name, "retention=off", "--yes")


@feature.action(2)
def end(world, pick):
    volume = world.pick_volume(pick, lambda each: "retention" in each.policies)
    path = pick(path for path, node in volume.root.walk() if node.protection)
    kind, user = pick(sorted(volume.root.find(path).protection)), pick_user(pick)
    if user != ROOT:
        world.refused(None, "retention hold" if kind == "hold" else "retention clear", volume.at(path),
                      "--release" if kind == "hold" else "--bypass-governance", user=user)
    release(world, volume, path, kind)


@feature.hook
def check(world):
    for volume in (each for each in world.volumes if "retention" in each.policies):
        rows = world.ask(volume.site, "retention status")
        require(volume.name in str(rows), TRUTH, "`retention status` omits a volume", rows)
        for path in volume.root.paths(FILE):
            if "period" in volume.root.find(path).protection:
                shown = world.ask(None, "retention show", volume.at(path))
                require("governance" in str(shown), TRUTH, "`retention show` omits a period", shown)


@feature.hook
def clear(world):
    for volume in (each for each in world.volumes if "retention" in each.policies):
        for path, node in volume.root.walk():
            for kind in sorted(node.protection):
                release(world, volume, path, kind)
        world.admin(volume.site, "volume set", volume.name, "retention=off", "--yes")
