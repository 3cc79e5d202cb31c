"""No volume, snapshot or entry of the trash is gone that nothing removed. content.py notices missing files."""
from collections import Counter

from product.violation import DELETION, TRUTH, require


def listed_trash(world, volume):
    world.commit(volume)
    return world.ask(volume.site, "trash list", "--volume", volume.name)


def check_trash(world, volume):
    listed = Counter((row["path"], row["bytes"]) for row in listed_trash(world, volume) if not row["directory"])
    expected = Counter(("/" + entry.path, len(entry.node.data)) for entry in volume.trash
                       if entry.is_certain and not entry.node.is_directory)
    require(not expected - listed, DELETION, "the trash lacks a file", f"{volume.label}: {list(expected - listed)}")


def check_snapshots(world, volume):
    rows = world.ask(volume.site, "snapshot list", volume.name, "--no-space")
    listed = {row["name"]: row["held"] for row in rows}
    for snapshot in volume.snapshots.values():
        require(snapshot.name in listed, DELETION, "a snapshot is gone", f"{volume.label}@{snapshot.name}")
        require(listed[snapshot.name] == snapshot.is_held, TRUTH, "a hold is wrong", f"{volume.label}: {rows}")


def check(world):
    for site in world.sites:
        listed = {row["name"]: row for row in world.ask(site, "volume list") if row["state"] == "active"}
        for volume in (each for each in world.volumes if each.site is site):
            require(volume.name in listed, DELETION, "a volume is gone", volume.label)
            wrong = {key: value for key, value in volume.policies.items()
                     if listed[volume.name].get(key, "off") != value}
            require(not wrong, TRUTH, "a policy is wrong", f"expected {wrong} in {listed[volume.name]}")
            if volume.trash:
                check_trash(world, volume)
            if volume.snapshots:
                check_snapshots(world, volume)
