"""Administration that must change no file: storage policies, keys, scrubs and rate limits."""
from product.feature import Feature
from product.violation import TRUTH, require

feature = Feature(__name__)
POLICIES = ("compression=off", "compression=zstd:9", "compression=lz4", "encryption=off", "encryption=on",
            "names=sync", "names=fast")


def pick_site(world, pick):
    return world.pick_volume(pick, lambda volume: not volume.site.broken).site


@feature.action(3)
def set_policy(world, pick):
    """With one that the cluster cannot have, none is applied."""
    volume, policy = world.pick_volume(pick), pick(POLICIES)
    if pick((False, False, True)):
        return world.refused(volume.site, "volume set", volume.name, policy, "ec=16+4", "--yes")
    world.admin(volume.site, "volume set", volume.name, policy, "--yes")
    volume.policies.update([policy.split("=")])


@feature.action(1)
def create_isolated(world, pick):
    policy = pick(("dedupe=volume", "dedupe=off"))
    if any(volume.name == "three" for volume in world.volumes):
        return world.refused(world.sites[0], "volume create", "three", "compression=zstd:19", "--yes")
    world.create_volume("three", policy)


@feature.action(1)
def change_keys(world, pick):
    site, rewrites = pick_site(world, pick), pick((False, True))
    world.admin(site, "keys rotate", "--no-wait")
    if rewrites:
        world.admin(site, "keys reencrypt", "--no-wait")
    world.admin(site, "keys status")


@feature.action(0.5)
def scrub(world, pick):
    world.admin(pick_site(world, pick), "scrub", "--quiet")


@feature.action(0.5)
def set_transport(world, pick):
    world.admin(pick_site(world, pick), "cluster strip-transport", pick(("tls", "authenticated")))


@feature.action(1)
def limit_rates(world, pick):
    volume = world.pick_volume(pick)
    if any(volume.name in row.values() for row in world.ask(volume.site, "qos list")):
        world.admin(volume.site, "qos clear", "--volume", volume.name)
    else:
        world.admin(volume.site, "qos set", "--volume", volume.name, "--max-write", "4MiB", "--max-ops", "2000")
        rows = world.ask(volume.site, "qos list")
        require(any(volume.name in row.values() for row in rows), TRUTH, "a QoS rule is not listed", rows)
