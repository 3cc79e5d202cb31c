"""rm -r of a tree, and back again byte for byte: on two mounts, with a server killed in the midst; then the space comes back."""
import json
import os
import stat
import subprocess
from pathlib import Path

import trees
from lib import Playground, call, check, claudefs, clean_environment, mib, must, note, tail, wait_for

SCENARIO = {"area": "space", "limit": 240, "gate": True}

def trash(pg, *arguments, code=0):
    done = call([claudefs(), "trash", arguments[0], "--cluster", pg.cluster_file] + list(arguments[1:]), 60,
                env=clean_environment(pg.work))
    check(done.code == code, "claudefs trash %s: exit %d, expected %d\n%s%s" % (" ".join(arguments), done.code, code,
                                                                             tail(done.out), tail(done.err)))
    return done


def listed(pg, *path):
    return json.loads(trash(pg, "list", "--json", *path).out)


def make_tree(top, files, sparse):
    """Real files and one of every shape, but for second names: only the last one of a file comes back."""
    trees.sample(top, files)
    for name in ("one, linked", "big, linked") + (() if sparse else ("sparse",)):
        os.unlink(os.path.join(top, "shapes", name))
    return sum(not stat.S_ISDIR(os.lstat(os.path.join(os.fsencode(top), p)).st_mode) for p in trees.walk(top))


def restore_all(pg, source, tree, other):
    """The tree comes back as it was, and the other mount sees it so."""
    done = trash(pg, "restore", "-r", tree)
    note(done.out.strip())
    for p in trees.walk(source):  # the time when a directory changed last: when rm took its last entry
        was, now = os.path.join(os.fsencode(source), p), os.path.join(os.fsencode(tree), p)
        if stat.S_ISDIR(os.lstat(was).st_mode):
            os.utime(now, ns=(os.lstat(was).st_atime_ns, os.lstat(was).st_mtime_ns))
    trees.compare(source, tree)
    trees.compare(source, other)
    check(listed(pg, tree) == [], "what was restored is still in the trash")


def own_files_come_back(pg):
    """A user who has no cluster file gets back what is the user's own, and learns nothing of others' files."""
    user = 4321
    home = os.path.join(pg.mount, "home")
    os.mkdir(home)
    os.chown(home, user, user)
    path, other = os.path.join(home, "notes"), os.path.join(pg.mount, "of root")
    for name, owner in ((path, user), (other, 0)):
        with open(name, "w") as f:
            f.write("kept")
        os.chown(name, owner, owner)
        os.unlink(name)

    def as_user(*arguments, code=0):
        done = call([claudefs(), "trash"] + list(arguments), 60, cwd="/",
                    preexec=lambda: (os.setgroups([]), os.setgid(user), os.setuid(user)))
        check(done.code == code, "a user's `trash %s`: exit %d\n%s" % (" ".join(arguments), done.code, tail(done.err)))
        return done

    seen = [r["path"] for r in json.loads(as_user("list", "--json", pg.mount).out)]
    check(seen == ["/home/notes"], "a user sees %s in the trash" % seen)
    as_user("restore", other, code=1)
    check(not os.path.exists(other), "a user restored a file of root's")
    as_user("restore", path)
    check(open(path).read() == "kept" and os.stat(path).st_uid == user, "a user's file came back changed")
    # The kernel may cache that a name is absent, and the mount itself does a user's restore.
    for name, make in (("file", Path.touch), ("directory", Path.mkdir)) * 8:
        entry = Path(home, name)
        make(entry)
        os.chown(entry, user, user)
        must(["rm", "-r", entry])
        must(["sync", home])
        check(not entry.exists(), f"the {name} was not removed")
        before = os.stat(home).st_mtime_ns
        as_user("restore", "--recursive", str(entry))
        check(os.stat(home).st_mtime_ns != before, f"the restore of a {name} leaves the old mtime")
        check(entry.exists(), f"a restored {name} is missing when the command has returned")
        entry.rename(f"{entry}-{before}")
    must(["rm", "-r", home], 30)


def run(context):
    source = os.path.join(context.work, "source")
    files = make_tree(source, context.pick(150, 2000, 20000), context.size != "quick")
    pg = Playground(context.work, nodes=3, size="512MiB", trash_hours=24).up()
    second = pg.mount_again()
    own_files_come_back(pg)  # first, while the mount has the leases that let the kernel cache names
    trash(pg, "empty")
    tree, other = os.path.join(pg.mount, "tree"), os.path.join(second, "tree")
    trees.copy(source, tree)

    must(["rm", "-r", other], 120)
    check(not os.path.exists(tree), "what one mount removed is there on the other")
    rows = listed(pg, tree)
    check(sum(not r["directory"] for r in rows) == files, "%d files removed, the trash lists %d" % (
        files, sum(not r["directory"] for r in rows)))
    check(all(r["path_known"] and (r["path"] + "/").startswith("/tree/") for r in rows), "some paths are not below /tree")
    status = pg.status()
    check(status["counts"]["trashed"] == files and status["space"]["trashed"] > 6 << 20, "status says %s, %s" % (
        status["counts"], status["space"]))
    restore_all(pg, source, tree, other)

    # A server dies while the tree goes, and another while it comes back.
    removing = subprocess.Popen(["rm", "-r", tree])
    pg.kill(2)
    check(removing.wait(60) == 0, "rm -r failed with a server killed in the midst")
    pg.start(2)
    pg.wait_whole()
    pg.kill(3)
    restore_all(pg, source, tree, other)
    pg.start(3)

    # A name that is taken stays; another place is found.
    big = os.path.join(tree, "shapes", "big")
    os.unlink(big)
    with open(os.path.join(other, "shapes", "big"), "w") as f:
        f.write("new")
    done = trash(pg, "restore", "/tree/shapes/big", code=3)
    check("--to" in done.err, "no mend is named: %s" % tail(done.err))
    check(open(big).read() == "new", "restore wrote over a file")
    trash(pg, "restore", "/tree/shapes/big", "--to", big + ".old")
    must(["cmp", os.path.join(source, "shapes", "big"), os.path.join(other, "shapes", "big.old")], 30)

    # Space comes back when it is emptied, not before.
    pg.wait_whole()
    must(["rm", "-r", tree], 120)
    full = pg.status()["space"]
    check(full["trashed"] > 6 << 20 and full["logical"] >= full["trashed"], "removed files do not count: %s" % full)
    trash(pg, "empty")
    check(listed(pg) == [], "the trash is not empty after `trash empty`")

    def is_back():
        now = pg.status()
        check(now["counts"]["inodes"] == 1 and now["space"]["stored"] < 1 << 20, "%s, %s" % (now["counts"], now["space"]))
        return True

    wait_for(is_back, 90, "the space of what was emptied comes back", 1)
    pg.fsck()
    return "%d entries twice there and back; %s freed by emptying" % (len(rows), mib(full["stored"]))
