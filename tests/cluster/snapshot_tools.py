"""The commands for snapshots and clones, for the scenarios that use them."""
import json
from typing import Any

from lib import call, check, claudefs, clean_environment, tail, wait_for


def admin(pg, *arguments, code=0, limit=180):
    done = call([claudefs(), *arguments, "--cluster", pg.cluster_file], limit, env=clean_environment(pg.work))
    check(done.code == code, f"claudefs {arguments}: exit {done.code}\n{tail(done.out)}{tail(done.err)}")
    return done


def snapshot(pg, *arguments):
    return json.loads(admin(pg, "snapshot", *arguments, "--json").out)


def refused(pg, reason, *arguments):
    said = admin(pg, *arguments, code=1).err
    check(reason in said, f"claudefs {arguments} says {said!r}, not {reason!r}")


def audit_records(pg: Any, *volume: str) -> list[dict[str, Any]]:
    lines = admin(pg, "audit", "show", *volume, "--json", "--last", "100000").out.splitlines()
    return [json.loads(line)["record"] for line in lines]


def wait_for_audit(pg: Any, action: str, *outcomes: str) -> None:
    """Waits until the log has just these outcomes of the action, in any order."""
    def is_recorded() -> bool:
        found = [each["outcome"] for each in audit_records(pg) if each["action"] == action]
        check(sorted(each for each in found if each != "started") == sorted(outcomes), f"the log has {found}")
        return True

    wait_for(is_recorded, 60, f"the audit records of `{action}`", 1)


def new_volume(pg, name, *policy):
    """Returns its mount point."""
    admin(pg, "volume", "create", name, *policy)
    return pg.mount_again(name, volume=name)
