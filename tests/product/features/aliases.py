"""Commands get their paths through symbolic links, bind mounts and mounts with `fsname=` (docs/trash.md)."""
import contextlib

from product.feature import Feature, assume
from product.model.tree import join, parent, parts

feature = Feature(__name__)


def pick_spelling(world, pick):
    how = pick(("plain", "link", "bind", "fsname"))
    return how if feature.name in world.features and not world.is_full else "plain"


@contextlib.contextmanager
def spelled(world, volume, path, how):
    """Yields another path for the same entry, whose parent must exist."""
    assume(volume.root.find(parent(path)))
    if how == "link":
        link = f"{volume.site.mount}/link{world.number()}"  # in another volume
        world.must("ln", "-s", volume.at(""), link)
        yield join(link, path)
    elif how == "bind":
        bound = f"{world.work}/bound{world.number()}"
        world.must("mkdir", bound)
        world.must("mount", "--bind", volume.at(parent(path)), bound)
        yield join(bound, *parts(path)[-1:])
        world.must("umount", "--internal-only", bound)
    elif how == "fsname":
        mount = world.mount(volume, "-o", "fsname=storage")
        yield join(mount, path)
        world.must("claudefs", "umount", mount)
    else:
        yield volume.at(path)
