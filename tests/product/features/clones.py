"""Clones, and the deletion of volumes whose data others share (docs/snapshots.md, docs/volumes.md)."""
from product.feature import Feature, assume
from product.model.volume import Volume

feature = Feature(__name__)
NOT_INHERITED = ("changes", "index", "retention", "retention-max")


@feature.action(2.5)
def clone(world, pick):
    source = world.pick_volume(pick)
    key, name = pick(["", *source.snapshots]), pick(("copy1", "copy2"))
    assume(all(volume.name != name for volume in world.volumes) and not source.tenant_limit)
    snapshot = source.snapshots.get(key)
    world.admin(source.site, "clone", source.name + (f"@{snapshot.name}" if snapshot else ""), name, "--wait")
    root = (snapshot or source).root.copy()
    for node in root.nodes():
        node.protection = set()
    policies = {key: value for key, value in source.policies.items() if key not in NOT_INHERITED}
    world.add_volume(Volume(name, source.site, policies, root))


@feature.action(0.7)
def delete(world, pick):
    volume = world.pick_volume(pick, lambda each: each.name != "one" and not each.twin and not each.buckets)
    is_held = any(snapshot.is_held for snapshot in volume.snapshots.values())
    assume(is_held or "retention" not in volume.policies)
    if volume.root.entries:
        world.refused(volume.site, "volume delete", volume.name, "--yes")
    if is_held:
        return world.refused(volume.site, "volume delete", volume.name, "--purge", "--yes")
    world.delete_volume(volume)
