"""Busy logs never fill small fast devices. When attributes do, writers get ENOSPC, and `rm` frees the space."""
import errno
import os
import shutil
import signal
import subprocess
import sys
import threading
import time

from lib import IS_ROOT, Playground, Skip, call, check, claudefs, clean_environment, mib, must, noise, wait_for
from s3_gateways import S3Site, public_policy

SCENARIO = {"area": "space", "limit": 900, "gate": False}

NODES = (1, 2, 3)
DEVICE_BYTES = 224 << 20
RECORD_BYTES = 16 << 10
WRITERS = 8


def on_small_devices(context, name, work):
    pg = Playground(context.work, name, size="2GiB", fast_size="256MiB", trash_hours=24).up()
    pg.wait_level()
    pg.down()
    try:
        for node in NODES:
            os.rename(pg.fast(node), pg.fast(node) + ".before")
            os.mkdir(pg.fast(node))
            if call(["mount", "-t", "tmpfs", "-o", f"size={DEVICE_BYTES}", "none", pg.fast(node)], 20).code != 0:
                raise Skip("needs to mount small disks")
            must(["cp", "-a", pg.fast(node) + ".before/.", pg.fast(node)], 60)
        pg.up().wait_whole()
        pids = [pg.node_pid(node) for node in NODES]
        result = work(pg)
        check([pg.node_pid(node) for node in NODES] == pids, "a server has ended")
        pg.fsck()
        pg.down()
        return result
    finally:
        for node in NODES:
            call(["umount", "--lazy", pg.fast(node)], 20)


def append_records(path, count, errors):
    try:
        with open(path, "ab", buffering=0) as log:
            for number in range(count):
                log.write(noise(f"{os.path.basename(path)} {number}", RECORD_BYTES))
                os.fsync(log.fileno())
    except OSError as error:
        errors.append(error)


def busy_logs(pg):
    """Together they are larger than a device."""
    count, errors, most = DEVICE_BYTES // RECORD_BYTES // WRITERS + 1, [], 0
    writers = [threading.Thread(target=append_records, args=(f"{pg.mount}/log{n}", count, errors), daemon=True)
               for n in range(WRITERS)]
    for writer in writers:
        writer.start()
    while any(writer.is_alive() for writer in writers):
        status = pg.status()
        most = max(most, status["space"]["inline"])
        check(most < DEVICE_BYTES // 4, f"{mib(most)} of the logs are in the metadata: {status['alerts']}")
        time.sleep(2)
    check(not errors, f"a writer failed, though the data disks have room: {errors}")
    with pg.fresh_mount() as other:
        for n in range(WRITERS):
            with open(f"{other}/log{n}", "rb") as log:
                for number in range(count):
                    check(log.read(RECORD_BYTES) == noise(f"log{n} {number}", RECORD_BYTES),
                          f"record {number} of log{n} is wrong")
    return f"at most {mib(most)} inline"


def is_refused(change):
    try:
        change()
    except OSError as error:
        check(error.errno == errno.ENOSPC, f"a change failed with {error}")
        return True
    return False


def save(path):
    with open(path, "ab", buffering=0) as file:
        file.write(b"record")
        os.fsync(file.fileno())


def tag(path):
    save(path)
    for number in range(4):  # an inode holds 256 KiB
        os.setxattr(path, f"user.{number}", noise(f"{path} {number}", 60_000))


def full_of_attributes(pg):
    def admin(*arguments):
        must([claudefs(), *arguments, "--cluster", pg.cluster_file], 60, env=clean_environment(pg.work))

    def full_alerts():
        return [text for text in pg.status()["alerts"]
                if "ENOSPC" in text and any(pg.fast(node) in text for node in NODES)]

    other = pg.mount_again()
    save(f"{other}/log")
    admin("snapshot", "create", "default@early")
    os.mkdir(f"{pg.mount}/tagged")
    files = 0
    # A compaction takes space only for a moment, and so may refuse a change before the device stays full.
    while not (is_refused(lambda n=files: tag(f"{pg.mount}/tagged/{n}")) and stays(full_alerts)):
        files += 1
        check(files * 240_000 < DEVICE_BYTES, "more attributes were accepted than a device holds")
    check(pg.status()["cluster"]["state"] == "degraded", "writers get ENOSPC, and status does not say degraded")
    check(any(is_refused(lambda: save(f"{other}/log")) for _ in range(5)), "another mount still writes")
    check(any(is_refused(lambda n=n: os.mkdir(f"{other}/new{n}")) for n in range(3000)),
          "another mount still makes directories")
    os.truncate(f"{other}/log", 1)
    shutil.rmtree(f"{other}/tagged")
    admin("snapshot", "delete", "default@early", "--yes")
    admin("trash", "empty", "--volume", "default", "--yes")
    wait_for(lambda: not full_alerts(), 180, "space to return", 1)
    wait_for(lambda: not is_refused(lambda: tag(f"{pg.mount}/afterwards")), 30, "writes to succeed again", 1)
    pg.umount(other)
    return f"ENOSPC after {mib(files * 240_000)} of attributes"


def fill_with_other_data(pg):
    for node in NODES:
        free = shutil.disk_usage(pg.fast(node)).free
        must(["fallocate", "--length", str(free - (60 << 20)), f"{pg.fast(node)}/other"])
    wait_for(lambda: stays(lambda: any("ENOSPC" in text for text in pg.status()["alerts"])), 90, "full devices")


def fenced_writer(pg):
    """The devices fill while a mount with a buffered write is stopped."""
    program = ("import os, sys; file = os.open(sys.argv[1], os.O_CREAT | os.O_WRONLY); os.write(file, b'a');"
               "os.fsync(file); os.write(file, b'b' * 5000); print(flush=True); input(); os.fsync(file)")
    other, client = pg.mount_again(), pg.client_pid()
    writer = subprocess.Popen([sys.executable, "-c", program, f"{pg.mount}/buffered"],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    writer.stdout.readline()
    os.kill(client, signal.SIGSTOP)
    try:
        fill_with_other_data(pg)
        os.stat(f"{other}/buffered")  # fences it
    finally:
        os.kill(client, signal.SIGCONT)
    writer.communicate(b"\n", 60)
    check(writer.returncode == 0 and os.stat(f"{other}/buffered").st_size == 5001, "the buffered write is lost")
    pg.umount(other)


def withdraw_access(pg):
    """Other data fills the devices. Owners can still close and delete what they have."""
    def hold(*words):
        site.admin("retention", "hold", *words, held)

    site, held = S3Site(pg), f"{pg.mount}/held"
    site.admin("volume", "set", "default", "retention=on")
    site.add_bucket("open", policy=public_policy("open"))
    site.request("PUT", "open/shared", "text", "x-amz-acl: public-read")
    for path in (held, *(f"{pg.mount}/open/{n}" for n in range(8))):
        save(path)
    os.setxattr(held, "user.note", b"long")
    pg.remount()  # it has no leases now
    fill_with_other_data(pg)
    check(is_refused(lambda: os.setxattr(held, "user.note", b"longer")), "an attribute still grows")
    os.setxattr(held, "user.note", b"x")
    site.request("DELETE", "open?policy=")
    site.request("PUT", "open/shared?acl=", "", "x-amz-acl: private")
    check(site.anonymous("open/shared").status == 403, "the object is still public")
    for n in range(8):
        site.request("DELETE", f"open/{n}")
    hold()
    hold("--release")
    os.unlink(held)
    site.gateway.stop()


def stays(condition):
    for _ in range(4):
        time.sleep(3)
        if not condition():
            return False
    return True


def run(context):
    if not IS_ROOT:
        raise Skip("needs root, to mount small disks")
    for step in (busy_logs, full_of_attributes, fenced_writer, withdraw_access):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, on_small_devices, context, step.__name__, step, limit=450)
