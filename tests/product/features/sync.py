"""`claudefs sync` between directories of any volumes, run by root (docs/migration.md)."""
import os

from product.feature import Feature, assume
from product.model.tree import DIRECTORY, FILE, Node, is_within, join
from product.model.volume import DIRECTORY_NAMES, is_removable

feature = Feature(__name__)


def copy_into(target, source, deletes, spared, copies):
    """`spared` has the source and its ancestors, which may be inside the target."""
    for name, old in list(target.entries.items()):
        if deletes and name not in source.entries:
            if old not in spared:
                assume(is_removable(old))
                del target.entries[name]
            else:
                assume(old is spared[-1])
    for name, node in source.entries.items():
        old = target.entries.get(name)
        assume(not old or old.kind == node.kind and old not in spared and not old.protection)
        if node.is_directory:
            copy_into(target.entries.setdefault(name, Node(DIRECTORY, 0, 0, 0)), node, deletes, spared, copies)
            continue
        new = target.entries[name] = copies.setdefault(node, Node(node.kind, 0, 0, 0, node.data))
        new.take_attributes(node)
        new.may_be_public = node.may_be_public or bool(old and old.may_be_public)
    target.take_attributes(source)
    target.made_by_s3 |= source.made_by_s3


def looks_alike(data, old):
    return old is not None and old != data and len(old) == len(data)


def assume_other_time(source, copy):
    """In nanoseconds. Downloads have whole seconds, so different files can coincide in size and mtime."""
    assume(copy != source - source % 10**9)


def location(volume, path, is_mounted):
    return volume.at(path) if is_mounted else f"claudefs://{volume.name}/{path}"


@feature.action(6)
def copy_tree(world, pick):
    volume = world.pick_volume(pick)
    origin = world.pick_volume(pick, lambda each: each.site is volume.site)
    source = pick(path for path in origin.root.paths(DIRECTORY) if origin.root.find(path).entries)
    target = pick(volume.root.paths(DIRECTORY) * 2 + volume.free_paths(DIRECTORY_NAMES))
    option = pick(("--verify", "--checksum", "--delete", "--delete", "--delete-before", "--dry-run"))
    from_mount, to_mount = pick((False, True)), pick((False, True))
    assume(not (origin is volume and is_within(target, source)) and len(volume.root.paths()) < 40)
    root = volume.root.copy()
    if not root.find(target):
        root.put(target, Node(DIRECTORY, 0, 0, 0))
    assume(all(root.links(node) == 1 for node in root.find(target).nodes()))
    assume(not any(("directory", node.identity) in volume.limits for node in root.find(target).nodes()[1:]))
    size = sum(node.charge for node in origin.root.find(source).nodes())
    assume(volume.has_room(size + 100_000))
    world.assume_affordable(size)
    for path in origin.root.find(source).paths(FILE):
        old = root.find(join(target, path))
        if option != "--checksum" and old and looks_alike(origin.root.find(join(source, path)).data, old.data):
            assume_other_time(os.lstat(origin.at(join(source, path))).st_mtime_ns,
                              os.lstat(volume.at(join(target, path))).st_mtime_ns)
    spared = [node for path, node in root.walk() if origin is volume and is_within(source, path)]
    assume(option != "--verify" or not spared or root.find(target) not in spared)
    copy_into(root.find(target), origin.root.find(source), option.startswith("--delete"), spared, {})
    world.must("claudefs", "sync", option, location(origin, source, from_mount) + "/",
               location(volume, target, to_mount), "--cluster", volume.site.cluster_file)
    if option != "--dry-run":
        volume.root.put(target, root.find(target))
        volume.rewrite(target)
    world.last_volume = volume
