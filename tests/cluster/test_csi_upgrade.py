"""The CSI driver upgrades a mount of 0.4.0, and unstaging still reports the writes that it had lost."""
from pathlib import Path
from types import SimpleNamespace

from csi_driver import Driver, need_driver, refused
from lib import Playground, release, wait_for
from test_csi import Claim
from test_unmount import lose_write

SCENARIO = {"area": "kubernetes", "limit": 200, "gate": True}


def run(context):
    need_driver()
    older = release("CLAUDEFS_0_4_0")
    pg = Playground(context.work, nodes=1, size="1GiB").up().admit_older_clients()
    driver = Driver(context.work, "node", "--cluster", pg.cluster_file)
    driver.kill()
    driver.start(older)
    lab = SimpleNamespace(controller=driver, kubelet=Path(context.work, "kubelet"))
    claim = Claim(lab, "default", driver).stage()
    directory = claim.staging / "job"
    directory.mkdir()
    lose_write(pg, driver.mount_pid(claim.id), directory / "contested", Path(pg.mount, "job", "contested"))
    driver.kill()
    driver.start()
    wait_for(lambda: "changes conflicted" in driver.log.read_text(), 60, "the refusal of the upgrade")
    driver.kill()
    driver.start()  # or it would try again only after a minute
    wait_for(lambda: "is upgraded" in driver.log.read_text(), 60, "the upgrade")
    with refused("DATA_LOSS"):
        claim.unstage()
    driver.kill()
    pg.destroy()
    return "the loss is reported"
