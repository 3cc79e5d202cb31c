"""All nodes are lost in the midst of writes, and the cluster file. New, empty ones get every file back from the object store, by a
passphrase."""
import errno
import hashlib
import json
import multiprocessing
import os
import random
import re
import shutil
import signal
import time

from lib import IS_ROOT, Failure, Playground, call, check, claudefs, clean_environment, processes_of, wait_for
from snapshot_tools import admin, audit_records, snapshot
from stores import CheckingStore
from test_tier import refused, tier_of

SCENARIO = {"area": "store", "limit": 720, "gate": False}

PASSPHRASE = "not to be seen either"


def write_tree(top, number):
    """Files of all sizes, links, attributes and names of all kinds."""
    chance = random.Random(number)
    for directory in range(12):
        where = os.path.join(top, "directory %d" % directory, "ä\n%d" % directory)
        os.makedirs(where)
        for file in range(25):
            path = os.path.join(where, "file %d" % file)
            with open(path, "wb") as out:
                out.write(chance.randbytes(chance.choice([0, 10, 3000, 70_000, 900_000])))
            os.chmod(path, chance.choice([0o600, 0o644, 0o755]))
            os.utime(path, (1_600_000_000 + file, 1_700_000_000 + file))
        os.symlink("file 1", os.path.join(where, "a symbolic link"))
        os.link(os.path.join(where, "file 2"), os.path.join(where, "a second name"))
        os.setxattr(os.path.join(where, "file 3"), "user.note", b"kept")


def describe(top):
    out = {}
    for where, directories, files in os.walk(top):
        for name in directories + files:
            path = os.path.join(where, name)
            look = os.lstat(path)
            content = None
            if os.path.islink(path):
                content = os.readlink(path)
            elif os.path.isfile(path):
                with open(path, "rb") as file:
                    content = hashlib.sha256(file.read()).hexdigest(), os.listxattr(path)
            out[os.path.relpath(path, top)] = look.st_mode, look.st_nlink, look.st_mtime_ns, content
    return out


class Writer:
    """Writes one file after the other until its mount dies. It has a process of its own, since it then has a file open."""

    def __init__(self, where, work):
        self.where, self.log = where, os.path.join(work, "written")
        os.mkdir(where)
        self.process = multiprocessing.Process(target=self.run, daemon=True)
        self.process.start()

    @staticmethod
    def content_of(number):
        return random.Random(number).randbytes((100, 5000, 70_000, 400_000)[number % 4])

    def run(self):
        with open(self.log, "w", buffering=1) as log:
            for number in range(5000):
                try:
                    with open(os.path.join(self.where, str(number)), "wb") as out:
                        out.write(self.content_of(number))
                        out.flush()
                        os.fsync(out.fileno())
                except OSError:
                    return
                log.write("%f\n" % time.time())
                time.sleep(0.1)

    def compare(self, copied):
        """What was synced before the moment of the copy is there, and nothing is missing in between. Gives (files back, written)."""
        with open(self.log) as log:
            synced = [float(line) for line in log]
        there = sorted(int(name) for name in os.listdir(self.where))
        check(there == list(range(len(there))), "files are missing between others: %s" % there)
        due = sum(at < copied for at in synced)
        check(0 < due <= len(there) < len(synced), "%d files were synced before the copy, %d in all; %d are back" % (due, len(synced), len(there)))
        for number in there:
            with open(os.path.join(self.where, str(number)), "rb") as f:
                found = f.read()
            check(found == self.content_of(number) or number == there[-1] >= due and not found, "file %d comes back as something else" % number)
        return len(there), len(synced)


def lose_everything(pg, writer):
    check(writer.process.is_alive(), "the writer has ended before the cluster")
    pg.kill_everything()
    writer.process.join(30)
    call(["umount", "-l", pg.mount] if IS_ROOT else ["fusermount3", "-uz", pg.mount], 30)
    for node in (1, 2, 3):
        shutil.rmtree(pg.data(node))


def use_store(pg, store, verb, prefix, *more, **variables):
    """A command that reads the copies in the store, and needs no cluster for that."""
    return call([claudefs(), *verb.split(), "--cluster", pg.cluster_file, *store.options(), "--prefix", prefix, *more], 240,
                env=store.environment(**variables))


def restore(pg, store, prefix, *more, **variables):
    return use_store(pg, store, "repair --from-s3", prefix, *more, **variables)


def bring_back_file(pg, store):
    """The cluster file is lost as well: the passphrase brings it back."""
    with open(pg.cluster_file) as f:
        before = f.read()
    os.unlink(pg.cluster_file)
    refused(restore(pg, store, "b/", CLAUDEFS_PASSPHRASE=PASSPHRASE), "the store has no keys under a passphrase")
    refused(restore(pg, store, "a/"), "give the passphrase")
    refused(restore(pg, store, "a/", CLAUDEFS_PASSPHRASE="something else"), "this is not the passphrase")
    check(not os.path.exists(pg.cluster_file), "a wrong passphrase writes a cluster file")
    done = restore(pg, store, "a/", CLAUDEFS_PASSPHRASE=PASSPHRASE)
    check(done.code == 0 and "run this command again" in done.out, "repair without the cluster file: %s%s" % (done.out, done.err))
    with open(pg.cluster_file) as f:
        check(f.read() == before, "another cluster file comes back")
    check(os.stat(pg.cluster_file).st_mode & 0o777 == 0o600, "others may read the cluster file")


def copies_of(pg):
    """The times of all copies, as the cluster lists them."""
    return [copy["time"] for copy in json.loads(tier_of(pg, "copies", "--json").out)["copies"]]


def differences(before, after):
    wrong = [name for name in before if before[name] != after.get(name)] + [name for name in after if name not in before]
    return "%d of %d names differ: %s" % (len(wrong), len(before), [(name, before.get(name), after.get(name)) for name in wrong[:3]]) \
        if wrong else ""


def look_back(pg, store, copy, before):
    """An earlier copy is mounted beside the cluster, or without it."""
    where = os.path.join(pg.work, "before")
    os.makedirs(where, exist_ok=True)
    done = use_store(pg, store, "tier open", "a/", where, "--copy", copy, "--directory", pg.work, "--log-file",
                     os.path.join(pg.work, "open.log"))
    check(done.code == 0 and copy in done.err, "tier open: %s%s" % (done.out, done.err))
    try:
        wrong = differences(before, describe(os.path.join(where, "tree")))
        check(not wrong, "the files of %s: %s" % (copy, wrong))
        try:
            os.mkdir(os.path.join(where, "new"))
            raise Failure("an earlier copy can be changed")
        except OSError as error:
            check(error.errno == errno.EROFS, "an earlier copy refuses a change with %s" % error)
    finally:
        pg.umount(where)
    wait_for(lambda: not [name for name in os.listdir(pg.work) if name.startswith("claudefs-copy-")], 60, "an end of the copy's server")


def ends_with_its_process(pg, store, copy):
    """The copy's server is in the mount's process, so no successor could serve it."""
    scratch = os.path.join(pg.work, "killed")  # the server's directory stays behind
    where = os.path.join(scratch, "mnt")
    os.makedirs(where)
    done = use_store(pg, store, "tier open", "a/", where, "--copy", copy, "--directory", scratch)
    check(done.code == 0, f"tier open: {done.out}{done.err}")
    for pid in processes_of(where + "\0"):
        os.kill(pid, signal.SIGKILL)
    check(call(["stat", os.path.join(where, "absent")], 30).code != 0, "a killed mount answers")
    pg.umount(where)


def change(top):
    """Removes, renames, changes and adds."""
    shutil.rmtree(os.path.join(top, "directory 3"))
    os.rename(os.path.join(top, "directory 4"), os.path.join(top, "another name"))
    with open(os.path.join(top, "directory 5", "ä\n5", "file 7"), "wb") as file:
        file.write(b"changed" * 30_000)
    write_tree(os.path.join(top, "added"), 3)


def object_of_unread_file(pg, store):
    """Files that are read again return to flash, and would survive the loss of their objects."""
    older = store.objects()
    with open(os.path.join(pg.mount, "unread"), "wb") as file:
        file.write(os.urandom(16 << 20))
        os.fsync(file.fileno())

    def new():
        return [name for name, size in store.objects().items()
                if re.fullmatch("a/[0-9a-f]+/[0-9a-f]{16}", name) and name not in older and size > 4 << 20]
    wait_for(new, 180, "an object of a new file", 0.5)
    return new()[0]


def lose_an_object(pg, store, lost):
    """`fsck --store` names the files that need it. All others can be read."""
    store.lose(lost)
    for node in (1, 2, 3):  # they remember what they have read
        pg.kill(node)
    for node in (1, 2, 3):
        pg.start(node)
    pg.remount()
    done = call([claudefs(), "fsck", "--store", "--json", "--cluster", pg.cluster_file], 180, env=clean_environment(pg.work))
    check(done.code == 3, "fsck: exit %d\n%s%s" % (done.code, done.out, done.err))
    findings = json.loads(done.out)["findings"]
    check([one for one in findings if one["kind"] == "object" and "is lost" in one["text"]], "fsck does not find the lost object: %s" % findings)
    named = {one["text"].split(" has lost ")[0].replace("default/", "", 1) for one in findings if one["kind"] == "lost_content"}
    tried = sorted(named)[:5]  # each takes a while
    damaged, whole = [], 0
    for at, _, names in os.walk(pg.mount):
        for path in [os.path.join(at, name) for name in names]:
            name = os.path.relpath(path, pg.mount)
            if not os.path.isfile(path) or os.path.islink(path) or name in named and name not in tried:
                continue
            try:
                with open(path, "rb") as file:
                    file.read()
                whole += 1
            except OSError:
                damaged.append(name)
    check(tried and whole and sorted(damaged) == tried, "these files cannot be read: %s; fsck names %s" % (damaged, tried))
    snapshot(pg, "create", "default@damaged")
    os.truncate(os.path.join(pg.mount, tried[0]), 1)  # now only snapshots have the rest
    snapshot(pg, "create", "default@truncated")
    findings = json.loads(admin(pg, "fsck", "--store", "--json", code=3).out)["findings"]
    check([one for one in findings if one["kind"] == "snapshot_content"], "fsck does not say that a snapshot is damaged")
    return len(named), whole


def run(context):
    store = CheckingStore(context.work).start()
    try:
        pg = Playground(context.work, size="600MiB").up()
        top = os.path.join(pg.mount, "tree")
        write_tree(top, 1)
        first = describe(top)
        done = store.tier("set", "--cluster", pg.cluster_file, "--prefix", "a/", CLAUDEFS_PASSPHRASE="short")
        refused(done, "needs 12 characters")
        done = store.tier("set", "--cluster", pg.cluster_file, "--prefix", "a/")
        check(done.code == 0 and "only the cluster file" in done.out, "tier set: %s%s" % (done.out, done.err))
        done = store.tier("set", "--cluster", pg.cluster_file, "--prefix", "a/", CLAUDEFS_PASSPHRASE=PASSPHRASE)
        check(done.code == 0 and "the passphrase brings" in done.out, "tier set: %s%s" % (done.out, done.err))
        done = store.tier("set", "--cluster", pg.cluster_file, "--prefix", "a/")  # as with new keys of the store
        check(done.code == 0 and "the passphrase brings" in done.out, "tier set: %s%s" % (done.out, done.err))
        wait_for(lambda: copies_of(pg), 180, "a copy of the metadata", 0.5)
        copy = copies_of(pg)[0]
        unread = object_of_unread_file(pg, store)
        writer = Writer(os.path.join(pg.mount, "going on"), context.work)
        snapshot(pg, "create", "default@first")
        admin(pg, "clone", "default@first", "clone")
        change(top)
        before = describe(top)
        changed = time.time()
        wait_for(lambda: json.loads(tier_of(pg, "copies", "--json").out)["copies"][-1]["seconds"] > changed, 180, "a copy of the changes", 0.5)
        delay = time.time() - changed
        check("newest copy of the metadata" in tier_of(pg, "status").out, "tier status does not say how old the copy is")
        look_back(pg, store, copy, first)
        ends_with_its_process(pg, store, copy)
        done = restore(pg, store, "a/")
        check(done.code == 1 and "has files already" in done.err, "a living cluster is restored: %s%s" % (done.out, done.err))
        copied = json.loads(tier_of(pg, "copies", "--json").out)["copies"][-1]["seconds"]

        lose_everything(pg, writer)
        bring_back_file(pg, store)
        look_back(pg, store, copy, first)
        for node in (1, 2, 3):
            pg.start(node)
        pg.wait_level()
        check(restore(pg, store, "b/").code == 1, "a copy is found where there is none")
        done = restore(pg, store, "a/", "--copy", "2020-01-01")
        check(done.code == 1 and "no copy" in done.err, "a copy of 2020 is found: %s%s" % (done.out, done.err))
        done = store.tier("set", "--cluster", pg.cluster_file, "--prefix", "a/")
        check(done.code == 1 and "repair --from-s3" in done.err, "a new cluster takes the place of the lost one: %s%s" % (done.out, done.err))
        done = restore(pg, store, "a/")
        check(done.code == 0 and "lost" not in done.out, "repair: %s%s" % (done.out, done.err))
        for node in (1, 2, 3):
            pg.kill(node)
        for node in (1, 2, 3):
            pg.start(node)
        pg.up()
        wait_for(lambda: any((each["action"], each["outcome"]) == ("repair", "done") for each in audit_records(pg)), 60,
                 "the audit record of the restore", 1)
        wrong = differences(before, describe(top))
        check(not wrong, wrong)
        with pg.fresh_mount(volume="clone") as clone:
            for old in (top + "/.snapshots/first", clone + "/tree"):
                wrong = differences(first, describe(old))
                check(not wrong, "%s: %s" % (old, wrong))
        admin(pg, "volume", "delete", "--purge", "clone")
        back, written = writer.compare(copied)
        write_tree(os.path.join(pg.mount, "another"), 2)
        pg.fsck()
        wait_for(lambda: len(copies_of(pg)) > 1 and copies_of(pg)[0] == copy, 30, "the copies of the lost cluster", 0.5)
        damaged, whole = lose_an_object(pg, store, unread)
        pg.destroy()
    finally:
        store.stop()
    return ("%d names back, and the first %d of %d files of a writer; the last change was safe after %.0f s; one object lost: fsck names all %d "
            "files that need it, %d can be read" % (len(before), back, written, delay, damaged, whole))
