"""Default quotas with their exceptions, and imports (docs/quotas.md). A pair gets the same limits at both sites."""
import shlex
from pathlib import Path

from product.feature import Feature, assume
from product.features.quotas import MARGINS, note_limit
from product.model.volume import FOLLOWERS
from product.promises.space import QUOTAS

feature = Feature(__name__, needs=("quotas",))
DEFAULTS = [("default-user", 0), ("default-group", 0)]
BAD_ROWS = ('user,61001,"1,500"', "user,61001,1.07E+11", "planet,1,1GiB")


def pick_volume(world, pick):
    volume = world.pick_volume(pick, lambda each: not each.is_paused)
    world.settle(volume)
    return volume


def pick_limit(pick, volume, quota):
    """Above the usage of all whom it binds."""
    return max(volume.usage(*each) for each in FOLLOWERS.get(quota, [quota])) + pick(MARGINS)


@feature.action(4)
def set_default(world, pick):
    volume, quota = pick_volume(world, pick), DEFAULTS[pick((0, 1))]
    limit = pick_limit(pick, volume, quota)
    for replica in volume.replicas:
        world.admin(replica.site, "quota set", "--volume", volume.name, f"--{quota[0]}", "--bytes", limit)
        note_limit(replica, quota, limit)


@feature.action(1, when_full=True)
def clear_default(world, pick):
    volume, quota = pick_volume(world, pick), DEFAULTS[pick((0, 1))]
    assume(quota in volume.own_limits)
    for replica in volume.replicas:
        world.admin(replica.site, "quota clear", "--volume", volume.name, f"--{quota[0]}")
        note_limit(replica, quota, None)


@feature.action(1.5)
def exempt(world, pick):
    volume, quota = pick_volume(world, pick), QUOTAS[pick(range(1, len(QUOTAS)))]
    assume((f"default-{quota[0]}", 0) in volume.own_limits)
    for replica in volume.replicas:
        world.admin(replica.site, "quota set", "--volume", volume.name, f"--{quota[0]}", quota[1], "--bytes", 0)
        note_limit(replica, quota, 0)


def write_table(world, text):
    file = Path(world.work, "data", f"quotas{world.number()}.csv")
    file.write_text(text)
    world.record(f"printf %s {shlex.quote(text)} > {file}")
    return file


@feature.action(3)
def import_table(world, pick):
    """All rows or none. An empty limit removes an exception."""
    volume, how, limits = pick_volume(world, pick), pick(("apply", "apply", "apply", "dry run", "bad row")), {}
    for _ in range(pick((1, 2, 4))):
        quota = (QUOTAS + DEFAULTS)[pick(range(len(QUOTAS + DEFAULTS)))]
        is_empty = quota[0] in ("user", "group") and pick((False, False, True))
        limits[quota] = None if is_empty else pick_limit(pick, volume, quota)
    rows = [f"{kind},{number or ''},{limit or ''}" for (kind, number), limit in limits.items()]
    file = write_table(world, "\n".join(["kind,id,limit_bytes", *rows, *[pick(BAD_ROWS)] * (how == "bad row"), ""]))
    for replica in volume.replicas:
        if how == "bad row":
            world.refused(replica.site, "quota import", file, "--volume", volume.name)
            continue
        world.admin(replica.site, "quota import", file, "--volume", volume.name, *["--dry-run"] * (how == "dry run"))
        for quota, limit in limits.items() if how == "apply" else ():
            note_limit(replica, quota, limit)


@feature.action(1)
def import_report(world, pick):
    """It changes nothing: who follows a default goes on doing so."""
    volume = pick_volume(world, pick)
    world.commit(volume)
    table = world.admin(volume.site, "quota report", "--volume", volume.name, "--csv")
    world.admin(volume.site, "quota import", write_table(world, table))
