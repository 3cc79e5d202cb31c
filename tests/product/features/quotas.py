"""Limits on the bytes of volumes, users, groups and directories (docs/quotas.md)."""
import contextlib

from product.feature import Feature, assume
from product.features.aliases import pick_spelling, spelled
from product.model.tree import DIRECTORY, SETGID, join
from product.model.users import PEOPLE, ROOT
from product.promises.space import QUOTAS
from product.violation import SPACE, eventually, require
from product.world import QUOTA_ERROR

feature = Feature(__name__)
MARGINS = (50_000, 400_000, 3_000_000, 3_000_000)


@contextlib.contextmanager
def selection(world, volume, quota, path, how):
    """The options that name a quota."""
    if path:
        with spelled(world, volume, path, how) as where:
            yield ["--directory", where]
    else:
        yield ["--volume", volume.name, *[f"--{quota[0]}", quota[1]] * (quota[0] != "volume")]


def note_limit(volume, quota, limit):
    volume.set_limit(quota, limit)
    volume.doubt_trash()  # it gives way to writes
    volume.site.strained.add("quota")


def change(world, pick, new_limit):
    """A pair gets the same limits at both sites, and none on directories, which replication can exceed."""
    volume, how = world.pick_volume(pick, lambda each: not each.is_paused), pick_spelling(world, pick)
    path = pick([""] + ([] if volume.twin else volume.root.paths(DIRECTORY)))
    quota = ("directory", volume.root.find(path).identity) if path else QUOTAS[pick([0, 0, *range(len(QUOTAS))])]
    assume(not path or not volume.root.find(path).shares_links_with(volume.root))
    limit = new_limit(volume, quota)
    world.settle(volume)
    for replica in volume.replicas:
        with selection(world, replica, quota, path, how) as options:
            world.admin(replica.site, "quota set" if limit else "quota clear", *options,
                        *["--bytes", limit] * bool(limit))
        note_limit(replica, quota, limit or None)


@feature.action(4)
def set_limit(world, pick):
    change(world, pick, lambda volume, quota: volume.usage(*quota) + pick(MARGINS))


@feature.action(2, when_full=True)
def clear_limit(world, pick):
    change(world, pick, lambda volume, quota: assume(volume.limits.get(quota)) or 0)


def exceed(world, volume, path, user, room):
    """A write of more than the room must fail. It uses a new mount, since others learn of a limit after a delay."""
    with world.fresh_mount(volume) as mount:
        done = world.run("dd", "if=/dev/urandom", f"of={join(mount, path)}", "bs=1M", f"count={max(room, 0) + 4096}",
                         "iflag=count_bytes,fullblock", "conv=fsync", user=user)
        require(QUOTA_ERROR.search(done.err), SPACE, "a limit is not enforced", f"{world.transcript[-1]}: {done.err}")
        world.must("rm", "-f", join(mount, path))
    volume.has_unknown_charges |= volume.has_trash


@feature.action(2)
def overflow(world, pick):
    volume = world.pick_volume(pick, lambda each: any(each.limits.values()))
    directory, user = pick(["", *volume.root.paths(DIRECTORY)]), (ROOT, *PEOPLE)[pick(range(4))]
    path = join(directory, "overflow")
    assume(volume.root.may_change_name(user, path))
    above = volume.root.find(directory)
    quotas = [("volume", 0), ("user", user.uid), ("group", above.gid if above.mode & SETGID else user.gid),
              *(("directory", node.identity) for node in volume.quota_directories(path))]
    rooms = [volume.limits[quota] - volume.usage(*quota) for quota in quotas if volume.limits.get(quota)]
    assume(rooms)
    exceed(world, volume, path, user, min(rooms))


def check_directory(world, volume, path, quota):
    rows = world.ask(None, "quota report", volume.at(path))
    limits = [row["limit_bytes"] for row in rows if row["kind"] == "directory"]
    require(volume.limits[quota] in limits, SPACE, "a directory has lost its limit",
            f"{volume.at(path)} has the limits {limits}, not {volume.limits[quota]}")
    (row,) = world.ask(volume.site, "quota show", "--directory", volume.at(path))
    require(row["bytes"] >= volume.usage(*quota), SPACE, "a directory is charged too little",
            f"{volume.at(path)} holds {volume.usage(*quota)} bytes: {row}")


@feature.hook
def check(world):
    for volume in world.volumes:
        for path, node in volume.root.walk():
            if volume.limits.get(quota := ("directory", node.identity)):
                eventually(lambda where=(volume, path, quota): check_directory(world, *where), 60)
