"""Each of the first two volumes belongs to a tenant, with a quota (docs/tenants.md)."""
from product.feature import Feature, assume
from product.features.quotas import MARGINS, exceed
from product.model.users import ROOT
from product.violation import SPACE, eventually, require

feature = Feature(__name__)


def volumes_of(world, tenant):
    return [volume for volume in world.volumes if volume.policies.get("tenant") == tenant]


@feature.action(1.5)
def set_limit(world, pick):
    volume = world.pick_volume(pick, lambda each: "tenant" in each.policies)
    tenant, margin = volume.policies["tenant"], pick((0, 0, 0, *MARGINS))
    assume(not any(each.twin for each in volumes_of(world, tenant)))
    limit = margin and margin + sum(each.usage("volume", 0) for each in volumes_of(world, tenant))
    world.admin(volume.site, "tenant set", tenant, "--bytes", limit)
    volume.site.strained.add("quota")
    for each in volumes_of(world, tenant):
        each.tenant_limit = limit
        each.doubt_trash()
        each.has_unknown_charges |= each.has_trash
    if limit:
        exceed(world, volume, "overflow", ROOT, margin)


@feature.action(0.3)
def delete_in_use(world, pick):
    volume = world.pick_volume(pick, lambda each: "tenant" in each.policies)
    world.refused(volume.site, "tenant delete", volume.policies["tenant"])


def check_usage(world):
    for row in world.ask(world.sites[0], "tenant list"):
        volumes = volumes_of(world, row["name"])
        least = sum(volume.usage("volume", 0) for volume in volumes)
        require({each["name"] for each in row["volumes"]} == {volume.name for volume in volumes}
                and row["bytes"] >= least and all(row["limit_bytes"] == volume.tenant_limit for volume in volumes),
                SPACE, "a tenant's volumes, charge or limit are wrong", f"{row}; its files have {least} bytes")


@feature.hook
def check(world):
    eventually(lambda: check_usage(world))


@feature.hook
def clear(world):
    """A tenant without volumes can go."""
    for volume in volumes_of(world, "owner-of-two"):
        if volume.twin or volume.snapshots or "retention" in volume.policies:
            return
    for volume in volumes_of(world, "owner-of-two"):
        world.delete_volume(volume)
    eventually(lambda: world.admin(world.sites[0], "tenant delete", "owner-of-two"))
