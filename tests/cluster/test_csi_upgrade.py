"""The CSI driver upgrades a mount of 0.4.0, and unstaging still reports the writes that it had lost."""
import contextlib
import os
import shutil
import signal
from pathlib import Path
from types import SimpleNamespace

from csi_driver import Driver, need_driver, refused
from lib import Playground, must, processes_of, release, wait_for
from test_csi import Claim, stopped
from test_unmount import lose_write

SCENARIO = {"area": "kubernetes", "limit": 600, "gate": ["driver_killed"]}


def run(context):
    need_driver()
    older = release("CLAUDEFS_0_4_0")
    pg = Playground(context.work, nodes=1, size="1GiB").up().admit_older_clients()
    for step in (driver_stays, driver_killed, command_killed, state_disk_full):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, report_of_loss, pg, older, step, limit=140)
    pg.destroy()
    return f"{len(context.steps.results)} steps"


def report_of_loss(pg, older, first_upgrade):
    name = first_upgrade.__name__
    if first_upgrade is state_disk_full:
        state = Path(pg.work, f"{name}.sock.state")
        state.mkdir()
        must(["mount", "-t", "tmpfs", "-o", "size=1m,mode=700", "state", state])
    driver = Driver(pg.work, name, "--cluster", pg.cluster_file)
    driver.kill()
    driver.start(older)
    claim = Claim(SimpleNamespace(controller=driver, kubelet=Path(pg.work, "kubelet")), "default", driver).stage()
    (claim.staging / name).mkdir()
    lose_write(pg, driver.mount_pid(claim.id), claim.staging / name / "contested", Path(pg.mount, name, "contested"))
    driver.kill()
    first_upgrade(driver, claim)
    driver.start()  # the same driver would try again only after a minute
    wait_for(lambda: "is upgraded" in driver.log.read_text(), 60, "the upgrade")
    with refused("DATA_LOSS"):
        claim.unstage()
    claim.stage().unstage()  # the loss is reported once
    driver.kill()
    if first_upgrade is state_disk_full:
        must(["umount", state])
    for recovery in Path(pg.mount).glob("lost+found-*"):
        shutil.rmtree(recovery)


def driver_stays(driver, _):
    driver.start()
    wait_for(lambda: "changes conflicted" in driver.log.read_text(), 60, "the refusal of the upgrade")
    driver.kill()


def replacing(claim):
    return processes_of(f"--replace\0{claim.staging}")


def driver_killed(driver, claim):
    """The command outlasts the driver, and only then learns of the loss."""
    with stopped(driver.mount_pid(claim.id)):
        driver.start()
        wait_for(lambda: replacing(claim), 60, "the start of the upgrade")
        driver.kill()
    wait_for(lambda: not replacing(claim), 60, "the refusal of the upgrade")


def command_killed(driver, claim):
    """Nobody learns what the old mount would have answered, so the driver must assume a loss."""
    with stopped(driver.mount_pid(claim.id)):
        driver.start()
        (command,) = wait_for(lambda: replacing(claim), 60, "the start of the upgrade")
        os.kill(command, signal.SIGKILL)
        wait_for(lambda: "may be lost" in driver.record(claim.id).read_text(), 60, "the record of a possible loss")
        driver.kill()
    driver_stays(driver, claim)


def state_disk_full(driver, claim):
    filler = driver.state / "filler"
    with stopped(driver.mount_pid(claim.id)):  # the driver does not start on a full disk
        driver.start()
        with contextlib.suppress(OSError):
            filler.write_bytes(bytes(2 << 20))
    wait_for(lambda: "default:" in driver.log.read_text(), 60, "the first attempt")
    driver.kill()
    filler.unlink()
