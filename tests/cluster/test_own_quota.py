"""Users without the cluster file see their own quotas through a mount, and nothing of others."""
import json
import os
import resource

from lib import IS_ROOT, Playground, Skip, call, check, claudefs, clean_environment, must, tail

SCENARIO = {"area": "space", "limit": 60, "gate": True}

ALICE, BOB, TEAM = 60001, 60002, 60010
MIB = 1 << 20


def as_alice():
    os.setgroups([TEAM])
    os.setgid(ALICE)
    os.setuid(ALICE)


def run(context):
    if not IS_ROOT:
        raise Skip("needs root, to be other users")
    pg = Playground(context.work, nodes=3, size="512MiB").up()

    def quota(*arguments):
        must([claudefs(), "quota", *arguments, "--cluster", pg.cluster_file], 60, env=clean_environment(pg.work))

    def own(*arguments, code=0, where=pg.mount):
        done = call([claudefs(), "quota", *arguments], 60, env=clean_environment("/"), cwd=where, preexec=as_alice)
        check(done.code == code, "quota %s of a user: exit %d\n%s%s" % (arguments, done.code, tail(done.out), tail(done.err)))
        return done

    def rows(*arguments, where=pg.mount):
        return {(row["kind"], row["id"]): row for row in json.loads(own(*arguments, "--json", where=where).out)}

    project, secret = os.path.join(pg.mount, "project"), os.path.join(pg.mount, "secret")
    os.mkdir(project)
    os.makedirs(os.path.join(secret, "inner"))
    os.chmod(secret, 0o700)
    quota("set", "--user", str(ALICE), "--bytes", "8MiB")
    quota("set", "--user", str(BOB), "--bytes", "9MiB")
    quota("set", "--group", str(TEAM), "--inodes", "30")
    quota("set", "--directory", project, "--bytes", "4MiB", "--soft-bytes", "64KiB")
    for owner, size in ((ALICE, MIB), (BOB, 2 * MIB)):
        path = os.path.join(project, str(owner))
        with open(path, "wb") as file:
            file.write(os.urandom(size // 2))
        os.chown(path, owner, TEAM)

    # In the directory: all that counts for her there.
    number = os.stat(project).st_ino
    seen = rows("report", project)
    check(set(seen) == {("volume", 0), ("user", ALICE), ("group", TEAM), ("directory", number)}, "she sees %s" % sorted(seen))
    alice, team = seen["user", ALICE], seen["group", TEAM]
    check((alice["bytes"], alice["inodes"], alice["limit_bytes"]) == (MIB // 2, 1, 8 * MIB), "her own: %s" % alice)
    check((team["inodes"], team["limit_inodes"], team["volume_name"]) == (2, 30, "default"), "her group's: %s" % team)
    check(seen["directory", number]["bytes"] == 3 * MIB // 2, "the directory's: %s" % seen["directory", number])
    # Elsewhere, without a path, and as a table.
    check(set(rows("report")) == {("volume", 0), ("user", ALICE), ("group", TEAM)}, "at the top: %s" % sorted(rows("report")))
    check("8.00 MiB" in own("report").out, own("report").out)
    check(set(rows("show", "--user", str(ALICE))) == {("user", ALICE)}, "show")
    check(set(rows("show", "--directory", project)) == {("directory", number)}, "show of a directory")

    # Nothing of others, no way into their directories, and clear words outside of a mount.
    check("quotas of others" in own("show", "--user", str(BOB), code=1).err, "another user's quota")
    check("quotas of others" in own("show", "--group", "0", code=1).err, "another group's quota")
    own("report", os.path.join(secret, "inner"), code=1)
    check("no ClaudeFS mount" in own("report", "/", code=1).err, "outside of a mount")
    own("set", "--user", str(ALICE), "--bytes", "1TiB", code=1)

    # The mount answers again after a time without free descriptors. Linux has reserved one for the first question.
    limits = resource.prlimit(pg.client_pid(), resource.RLIMIT_NOFILE)
    resource.prlimit(pg.client_pid(), resource.RLIMIT_NOFILE, (0, limits[1]))
    call([claudefs(), "quota", "report"], 60, env=clean_environment("/"), cwd=pg.mount, preexec=as_alice)
    resource.prlimit(pg.client_pid(), resource.RLIMIT_NOFILE, limits)
    check(("user", ALICE) in rows("report"), "no quota is shown after a lack of descriptors")
    return "a user sees %d quotas of her own" % len(seen)
