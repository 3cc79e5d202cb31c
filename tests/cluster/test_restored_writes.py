"""What is written after a disaster recovery can be read, also if the same content was lost with the old cluster."""
import os
import shutil
from pathlib import Path

from lib import check, claudefs, clean_environment, free_ports, must, noise
from test_backup_policies import FILES, BackedUp, has_content
from test_setup import Machine

SCENARIO = {"area": "store", "limit": 900, "gate": False}
LOST = FILES | {"large": noise("large", 12 << 20)}


def write_files(top):
    for name, content in LOST.items():
        with open(Path(top, name), "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())


def unreadable(top):
    return [name for name, content in LOST.items() if not has_content(Path(top, name), content)]


def lose_cluster(work, name):
    """Its backup lacks the content of the volume `scratch`."""
    cluster = BackedUp(work, name)
    cluster.admin("volume", "create", "scratch", "tier=tiered")
    with cluster.pg.fresh_mount(volume="scratch") as scratch:
        write_files(scratch)
    cluster.wait_for_backup()
    cluster.pg.down()
    return cluster


def after_setup(work):
    cluster, machine = lose_cluster(work, "setup"), Machine(work, 1, free_ports(1)[0])
    done = machine.setup("--restore", "--take-over", "--machines", "1", "--cluster", cluster.pg.cluster_file,
                         *cluster.bucket.options(), **cluster.bucket.environment())
    check(done.code == 0 and "are lost" in done.out, f"setup --restore: {done.out}{done.err}")
    cluster.pg.destroy()

    def on_new_mount(volume, action):
        where = Path(machine.place, "mnt")
        where.mkdir(exist_ok=True)
        must([claudefs(), "mount", f"{machine.address}/{volume}", where, "--cluster", machine.cluster_file],
             env=clean_environment(work))
        try:
            return action(where)
        finally:
            must([claudefs(), "umount", where], env=clean_environment(work))

    on_new_mount("default", write_files)
    for volume in ("default", "scratch"):
        wrong = on_new_mount(volume, unreadable)
        check(not wrong, f"in {volume}, these files cannot be read: {wrong}")


def after_repair(work):
    cluster = lose_cluster(work, "repair")
    pg = cluster.pg
    shutil.rmtree(pg.data(1))
    pg.start(1)
    pg.wait_level()
    cluster.admin("repair", "--from-s3", "--take-over", *cluster.bucket.options())
    pg.kill(1)
    pg.up()
    write_files(pg.mount)
    pg.remount()
    wrong = unreadable(pg.mount)
    check(not wrong, f"these new files cannot be read: {wrong}")
    check(not cluster.missing_in_next_backup("default", LOST), "a complete backup lacks the new files")
    pg.fsck()
    pg.destroy()


def opened(work):
    cluster, where = lose_cluster(work, "open"), Path(work, "opened")
    where.mkdir()
    done = must([claudefs(), "tier", "open", "--cluster", cluster.pg.cluster_file, *cluster.bucket.options(),
                 "--directory", work, "--volume", "scratch", where], 120,
                env=clean_environment(work) | cluster.bucket.environment())
    lost = unreadable(where)
    must([claudefs(), "umount", where])
    check(lost and "not in this backup" in done.err, f"{lost} cannot be read, and `tier open` says: {done.err}")
    cluster.pg.destroy()


def run(context):
    for step in (after_setup, after_repair, opened):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, context.work, limit=420)
