"""A volume with three copies in three racks survives the loss of a rack, and can be deleted."""
from pathlib import Path

from lib import Playground, check, claudefs, clean_environment, must, noise, wait_for
from test_racks import is_spread, label
from test_redundancy import write

SCENARIO = {"area": "nodes", "limit": 200, "gate": True}


def run(context):
    def volume(*arguments):
        command = [claudefs(), "volume", *arguments, "--cluster", pg.cluster_file]
        return must(command, env=clean_environment(pg.work)).out

    pg = Playground(context.work, mount=False).up()
    pg.wait_level()
    label(pg, "abc")
    volume("create", "safe", "ec=1+2")
    content = noise("placement", 8 << 20)
    expected = pg.status()["space"]["raw_used"] + 2.9 * len(content)
    with pg.fresh_mount(volume="safe") as mount:
        write(Path(mount, "file"), content)
    wait_for(lambda: is_spread(pg)["space"]["raw_used"] >= expected, 90, "three copies in three racks", 1)
    pg.kill(1)
    with pg.fresh_mount(node=2, volume="safe") as mount:
        check(Path(mount, "file").read_bytes() == content, "the file differs after the loss of a rack")
    volume("delete", "safe", "--purge")
    wait_for(lambda: "safe" not in volume("list"), 60, "the end of the deleted volume", 1)
