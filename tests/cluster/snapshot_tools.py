"""The commands for snapshots and clones, for the scenarios that use them."""
import json

from lib import call, check, claudefs, clean_environment, tail


def admin(pg, *arguments, code=0, limit=180):
    done = call([claudefs(), *arguments, "--cluster", pg.cluster_file], limit, env=clean_environment(pg.work))
    check(done.code == code, f"claudefs {arguments}: exit {done.code}\n{tail(done.out)}{tail(done.err)}")
    return done


def snapshot(pg, *arguments):
    return json.loads(admin(pg, "snapshot", *arguments, "--json").out)


def refused(pg, reason, *arguments):
    said = admin(pg, *arguments, code=1).err
    check(reason in said, f"claudefs {arguments} says {said!r}, not {reason!r}")


def new_volume(pg, name, *policy):
    """Returns its mount point."""
    admin(pg, "volume", "create", name, *policy)
    return pg.mount_again(name, volume=name)
