"""Charges equal the model's (docs/quotas.md, "Accounting"), and end when everything is deleted."""
from product.model.users import GUESTS, LAB, PEOPLE, STAFF
from product.model.volume import counts_towards
from product.violation import SPACE, eventually, require

QUOTAS = [("volume", 0), *(("user", user.uid) for user in PEOPLE), *(("group", gid) for gid in (STAFF, LAB, GUESTS))]


def bounds(volume, kind, number):
    """They are equal unless the manual leaves open what is in the trash."""
    trash = [entry for entry in volume.trash if counts_towards(entry.node, kind, number)]
    live = volume.usage(kind, number)
    least = live + sum(entry.node.charge for entry in trash if entry.is_certain)
    return least, float("inf") if volume.has_unknown_charges else live + sum(entry.node.charge for entry in trash)


def check_charges(world, site):
    rows = {(row["volume_name"], row["kind"], row["id"]): row for row in world.ask(site, "quota report")}
    for volume in (each for each in world.volumes if each.site is site):
        for quota in QUOTAS:
            row, (least, most) = rows.get((volume.name, *quota), {}), bounds(volume, *quota)
            require(least <= row.get("bytes", 0) <= most, SPACE, "a charge is wrong",
                    f"{quota} of {volume.label} has {row.get('bytes', 0)} bytes, not {least} to {most}")
            if not row and quota not in volume.own_limits:  # who has no files is not listed for a default alone
                row = rows.get((volume.name, f"default-{quota[0]}", 0), {})
            require(row.get("limit_bytes", 0) == volume.limits.get(quota, 0), SPACE, "a limit is wrong",
                    f"{quota} of {volume.label} is {row}, not limited to {volume.limits.get(quota, 0)}")
        inodes, nodes = rows[volume.name, "volume", 0]["inodes"], volume.root.nodes()
        is_exact = not (site.has_trash or volume.twin or any(node.history is not None for node in nodes))
        require(inodes == len(nodes) or inodes > len(nodes) and not is_exact, SPACE, "an inode count is wrong",
                f"{volume.label} is charged {inodes} inodes, and has {len(nodes)}")


def check(world):
    for volume in world.volumes:
        world.commit(volume)
    for site in world.sites:
        eventually(lambda site=site: check_charges(world, site))


def check_return(world):
    """Chunks may stay pinned for ten minutes more, so features/full.py checks that the disks can be filled again."""
    for volume in list(world.volumes):
        world.delete_volume(volume)

    def check_site(site):
        left = [row for row in world.ask(site, "quota report")
                if row["volume_name"] not in ("default", "claudefs.s3") and (row["bytes"] or row["inodes"])]
        require(not left, SPACE, "charges outlast their volume", left)
        left = [row["name"] for row in world.ask(site, "volume list") if row["state"] != "active"]
        require(not left, SPACE, "a deleted volume is not reclaimed", left)

    for site in world.sites:
        eventually(lambda site=site: check_site(site))
