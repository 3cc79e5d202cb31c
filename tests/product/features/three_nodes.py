"""Three nodes at each site. With one down, everything works, and `status` says so (docs/recovery.md)."""
from product.feature import Feature, assume
from product.violation import PATIENCE, TRUTH, eventually, require

feature = Feature(__name__, nodes=3)


@feature.action(1)
def stop_node(world, pick):
    """Not the first, whose address the commands give."""
    site, node, is_planned = world.pick_volume(pick).site, pick((2, 3)), pick((False, True))
    assume(not site.broken)
    world.admin(site, "status", "--wait", "healthy", "--timeout", PATIENCE)
    if is_planned:
        world.admin(site, "node maintenance", node)
    world.must("claudefs", "playground", "kill", "--dir", site.directory, node)
    site.broken.add((node, is_planned))

    def check_alert():
        alerts = world.ask(site, "alert list")
        require(is_planned or any(each["kind"] == "node_down" for each in alerts), TRUTH, "no alert for a dead node",
                alerts)

    eventually(check_alert)


def start(world, site):
    node, was_planned = site.broken.pop()
    world.must("claudefs", "playground", "start", "--dir", site.directory, node)
    if was_planned:
        world.admin(site, "node use", node)


@feature.action(2)
def start_node(world, pick):
    site = world.pick_volume(pick, lambda each: each.site.broken).site
    start(world, site)
    world.admin(site, "status", "--wait", "healthy", "--timeout", PATIENCE)


@feature.hook
def clear(world):
    for site in world.sites:
        if site.broken:
            start(world, site)
