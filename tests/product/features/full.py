"""A site fills up (docs/recovery.md, "The cluster is full"). Only actions marked `when_full` go on. They must work,
except that writes may lack space. Once the ballast is deleted, half as much must fit again."""
import os

from product.feature import Feature, assume
from product.features.files import store
from product.model.tree import FILE
from product.model.users import ROOT
from product.violation import SPACE, eventually, require
from product.world import CALLS

feature = Feature(__name__)
feature.habit(1, "full.fill", "full.overwrite_mapped", "files.edit")


def write_ballast(world, site, *count):
    return world.run("dd", "if=/dev/urandom", f"of={site.mount}/ballast", "bs=1M", "oflag=sync", *count)


@feature.action(1.5)
def fill(world, pick):
    """Once in a run, and only without a store, to which data would be evicted."""
    site = world.pick_volume(pick, lambda each: not each.twin or not each.is_paused).site
    assume(feature.name not in world.state and "backups" not in world.features and site.nodes == 1)
    for volume in world.volumes:
        world.settle(volume)
        world.commit(volume)
    done = write_ballast(world, site)
    require("No space left" in done.err, SPACE, "a full cluster gives another error", done.err)
    world.run("dd", "if=/dev/urandom", f"of={site.mount}/ballast", "bs=20K", "oflag=sync,append", "conv=notrunc")
    world.state[feature.name], world.is_full = site, True
    site.strained.add("full")
    for volume in world.volumes:
        volume.doubt_trash()


@feature.action(1, when_full=True)
def overwrite_mapped(world, pick):
    """The stores of `mappings` are so small that they still fit."""
    volume = world.pick_volume(pick)
    path = pick(volume.root.paths(FILE))
    node, (source, data) = volume.root.find(path), world.pick_data(pick)
    assume(world.is_full and 0 < len(data) <= len(node.data))
    store(world, volume, ROOT, not node.protection, path, data + node.data[len(data):],
          *CALLS, "overwrite", volume.at(path), source)


@feature.action(1, when_full=True)
def free(world, pick):
    assume(world.is_full)
    site = world.state[feature.name]
    half = os.stat(f"{site.mount}/ballast").st_size >> 21

    def write_again():
        world.must("truncate", "--size=0", f"{site.mount}/ballast")
        done = write_ballast(world, site, f"count={half}")
        require(not done.code, SPACE, "space does not return", done.err)

    eventually(write_again)
    world.must("truncate", "--size=0", f"{site.mount}/ballast")
    world.is_full = False
    for volume in world.volumes:
        volume.doubt_trash()
