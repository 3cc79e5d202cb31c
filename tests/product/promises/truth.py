"""`status` is healthy exactly when nothing is broken. That a failed command has changed nothing follows from the other
promises, because it leaves the model as it was."""
import json

from product.violation import TRUTH, eventually, require


def check_status(world, site):
    status = json.loads(world.attempt(site, "status", "--json").out)
    state, detail = status["cluster"]["state"], f"site {site.name}: {status['alerts']}"
    if site.broken:
        require(state != "healthy" and status["alerts"], TRUTH, "status hides a fault", f"{site.broken}; {detail}")
        require(world.attempt(site, "why").code == 3, TRUTH, "`why` hides a fault", f"{site.broken}; {detail}")
    elif not site.strained:
        require(state == "healthy", TRUTH, "status is not healthy", f"{state}; {detail}")


def check(world):
    for site in world.sites:
        eventually(lambda site=site: check_status(world, site))


def check_consistency(world):
    for site in world.sites:
        if not site.broken:
            world.admin(site, "fsck", "--quiet")
