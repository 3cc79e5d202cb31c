"""The policy `page-cache` reaches running mounts, a mount's option overrides it, and `status` says what is in use."""
import os
import signal
from pathlib import Path

from lib import Playground, call, check, claudefs, free_ports, living, metrics, must, wait_for

SCENARIO = {"area": "client", "limit": 120, "gate": True}

POLICIES = ["readers", "mappings", "all"]


def run(context):
    pg = Playground(context.work, nodes=1, mount=False).up()
    pg.wait_level()

    def admin(*words):
        return must([claudefs(), *words, "--cluster", pg.cluster_file]).out

    def told(mount):
        return next((each for each in pg.status()["local_mounts"] if each["path"] == mount), {})

    def wait_wanted(mount, policy):
        wait_for(lambda: told(mount).get("page_cache_wanted") == policy, 30, f"page-cache={policy} at {mount}")

    admin("volume", "create", "v", "page-cache=all")
    address = f"127.0.0.1:{free_ports(1)[0]}"
    follows = pg.mount_again("follows", volume="v", options="metrics=" + address)
    chooses = pg.mount_again("chooses", volume="v", options="uring=off,page_cache=mappings")
    wait_wanted(follows, "all")
    for policy in ("mappings", "readers"):
        admin("volume", "set", "v", "page-cache=" + policy)
        wait_wanted(follows, policy)

    page = metrics(address)
    falls_back = not page["claudefs_fuse_maps_direct_descriptors"]
    used = "all" if falls_back else "readers"
    check(told(follows)["page_cache"] == used and page["claudefs_mount_page_cache"] == POLICIES.index(used),
          f"{told(follows)}")
    check(("note: it has page-cache=all instead of readers" in admin("status")) == falls_back, admin("status"))
    pg.wait_whole()
    log = Path(pg.directory, "follows.log")
    wait_for(lambda: log.read_text().count("has page-cache=all") == falls_back, 30, "one log line for a fallback")

    wait_wanted(chooses, "mappings")
    must([claudefs(), "mount", "--replace", chooses])
    wait_wanted(chooses, "mappings")
    if told(chooses)["survives"] == "everything":
        os.kill(living(os.path.join(pg.directory, "chooses.pid")), signal.SIGKILL)
        wait_for(lambda: told(chooses).get("restarts") == 1, 60, "a successor")
        wait_wanted(chooses, "mappings")

    for option in ("page_cache", "page-cache=some"):
        done = call([claudefs(), "mount", "--fake", pg.address(1), context.work, "-o", option,
                     "--cluster", pg.cluster_file])
        check(done.code != 0 and "give readers, mappings or all" in done.err, f"-o {option}: {done.err}")
    pg.destroy()
