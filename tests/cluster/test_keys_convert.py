"""A cluster of 0.2.0 is encrypted online, although a node crashes meanwhile."""
import os
import shutil
from pathlib import Path
from typing import Any

from bad_cluster import one_line
from key_steps import admin, attempt, check_samples, data_directories, keys, leaks, of_nodes, write_sample
from lib import Playground, Prober, check, claudefs, release
from test_upgrade import restart

SCENARIO = {"area": "admin", "limit": 600, "gate": False}


def replace_disk(pg: Playground, state: str) -> None:
    pg.kill(3)
    shutil.rmtree(pg.data(3))
    pg.start(3)
    pg.wait_whole(200)
    check(of_nodes(keys(pg, "status"), "state") == {state}, f"an empty node is not {state} like its peers")


def run(context: Any) -> str:
    previous, current = release("CLAUDEFS_PREVIOUS"), claudefs()
    os.environ["CLAUDEFS_BIN"] = previous
    pg = Playground(context.work, size="600MiB").up()
    write_sample(pg.mount, "old")
    pg.down()
    # A busy node has spare log files with old records. One is reused at the next start, and one stays.
    spare = Path(pg.data(1), "raft", "00000001.log").read_bytes()
    pg.up()
    pg.down()
    os.environ["CLAUDEFS_BIN"] = current
    for name in ("spare.000000fe", "spare.000000ff"):
        Path(pg.data(1), "raft", name).write_bytes(spare)
    pg.up()
    pg.wait_whole()
    replace_disk(pg, "plaintext")
    one_line(attempt(pg, "keys", "encrypt"), "cluster upgrade", "Nothing was changed")
    admin(pg, "cluster", "upgrade", "--finish")
    found = leaks(data_directories(pg), "old")
    check({path[-4:] for path in found} >= {".sst", ".log"}, f"the search finds plaintext only in {found}")

    prober = Prober(pg.mount + "/probe")
    keys(pg, "encrypt", "--no-wait")
    restart(pg, 2, current)
    write_sample(pg.mount, "meanwhile")
    check(of_nodes(keys(pg, "encrypt"), "state") == {"encrypted"}, "the conversion has not ended")
    probed = prober.stop()
    check(not probed["errors"], f"operations failed: {probed['errors']}")
    found = leaks(data_directories(pg), "old", "meanwhile")
    check(not found, f"plaintext in {found}")

    replace_disk(pg, "encrypted")
    pg.kill_everything()
    pg.up()
    check_samples(pg.mount, "old", "meanwhile")
    keys(pg, "rotate")
    pg.fsck()
    return f"the longest pause was {probed['longest_gap']:.1f} s"
