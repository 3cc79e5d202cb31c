"""The NIXL plugin under NIXL's own agent: reposting, release in flight, and a full cluster."""
import os
from typing import Any

from lib import Playground, Skip, check, must
from test_libraries import environment
from test_tier_policy import volume

SCENARIO = {"area": "client", "limit": 300, "gate": False}


def run(context: Any) -> None:
    build = os.environ.get("CLAUDEFS_NIXL_BUILD", "")
    if not build or not os.path.exists(build + "/agent_test"):
        raise Skip("build nixl/ with NIXL installed (docs/kv-cache.md), and set CLAUDEFS_NIXL_BUILD to that directory")
    pg = Playground(context.work, nodes=1, size="256MiB").up()
    pg.wait_level()
    volume(pg, "create", "kv", "cache=1TiB")
    done = must([build + "/agent_test", str(pg.node_pid(1))], 240, env=dict(environment(pg), NIXL_PLUGIN_DIR=build))
    check("No space left" in done.err, "the last write failed for another reason:\n" + done.err)
