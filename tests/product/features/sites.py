"""Two sites with paired volumes (docs/sites.md). A site acts only when it has the other's changes, except in
`conflict`; the promises then read both."""
from product.feature import Feature, assume
from product.model.tree import FILE, parent
from product.model.volume import Volume
from product.violation import DELETION, PATIENCE, TRUTH, require

feature = Feature(__name__, sites=2)


def pair_volume(world, volume):
    there = next(site for site in world.sites if site is not volume.site)
    token = world.admin(there, "site token", "--volume", volume.name).strip()
    world.name_output(f"TOKEN{world.number()}", token)
    world.admin(volume.site, "site pair", "--volume", volume.name, "--with", there.address(1), "--token", token)
    volume.twin = Volume(volume.name, there, {}, volume.root, buckets=volume.buckets, twin=volume)
    volume.is_ahead = True
    world.settle(volume)
    world.add_volume(volume.twin)
    for replica in volume.replicas:
        replica.has_unknown_charges |= replica.site.has_trash  # the other site's deletions


@feature.hook
def set_up(world):
    pair_volume(world, world.volumes[0])


@feature.action(0.5)
def pair(world, pick):
    """A volume that has files already."""
    volume = world.pick_volume(pick, lambda each: each.name == "two" and not each.twin)
    assume(not (volume.buckets or volume.limits or volume.tenant_limit or "retention" in volume.policies))
    assume(not volume.holders)
    pair_volume(world, volume)


def pause_pair(world, volume):
    world.settle(volume)
    world.admin(volume.site, "site pause", "--volume", volume.name)
    volume.twin.root, volume.twin.is_frozen = volume.root.copy(), True
    for site in world.sites:
        site.strained.add(f"{volume.name} is paused")


def resume_pair(world, volume):
    world.admin(volume.site, "site resume", "--volume", volume.name)
    volume.twin.root, volume.twin.is_frozen, volume.is_ahead = volume.root, False, True
    for site in world.sites:
        site.strained.discard(f"{volume.name} is paused")


@feature.action(1)
def pause(world, pick):
    pause_pair(world, world.pick_volume(pick, lambda each: each.twin and not each.is_paused))


@feature.action(3)
def resume(world, pick):
    resume_pair(world, world.pick_volume(pick, lambda each: each.is_paused))


@feature.action(0.7)
def conflict(world, pick):
    """Both sites write a file. The later version stays, and the earlier is kept until the conflict is resolved."""
    volume = world.pick_volume(pick, lambda each: each.twin and not each.is_paused and not each.limits)
    path, choice = pick(volume.root.paths(FILE)), pick(("winner", "loser", "both"))
    (first, earlier), (second, later), node = world.pick_data(pick), world.pick_data(pick), volume.root.find(path)
    assume(len({earlier, later, node.data}) == 3 and volume.root.links(node) == 1)
    pause_pair(world, volume)
    for replica, source in ((volume, first), (volume.twin, second)):
        world.must("dd", f"if={source}", f"of={replica.at(path)}", "bs=1M", "conv=fsync")
    resume_pair(world, volume)
    world.settle(volume)
    rows = world.ask(volume.site, "conflict list", "--volume", volume.name)
    require([row["path"] for row in rows] == ["/" + path], DELETION, "a losing version is not kept", f"{path}: {rows}")
    world.ask(volume.site, "conflict show", "/" + path, "--volume", volume.name)
    if choice == "both":
        world.admin(volume.site, "conflict both", "/" + path, "--volume", volume.name)
        world.must("sh", "-c", 'cmp "$0" "$1".conflict-* && rm "$1".conflict-*', first, volume.at(path))
    else:
        world.admin(volume.site, "conflict take", "/" + path, choice, "--volume", volume.name)
    node.write(earlier if choice == "loser" else later)
    node.version, volume.is_ahead = None, True
    volume.rewrite(parent(path))


@feature.hook
def check(world):
    for volume in world.volumes:
        if volume.twin and volume.site.name == "a" and not volume.is_paused:
            world.admin(volume.site, "site verify", "--volume", volume.name, "--timeout", PATIENCE)
            rows = world.ask(volume.site, "conflict list", "--volume", volume.name)
            require(not rows, TRUTH, "a conflict without concurrent changes", rows)


@feature.hook
def clear(world):
    for volume in world.volumes:
        if volume.twin and volume.site.name == "a":
            world.admin(volume.site, "site unpair", "--volume", volume.name, "--yes")
            if volume.name in (row["volume"] for row in world.ask(volume.twin.site, "site status")["pairs"]):
                world.attempt(volume.twin.site, "site unpair", "--volume", volume.name, "--yes")
