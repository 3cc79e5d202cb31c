"""Users say what lies where: volumes keep their content out of the S3 server, and pinned files stay on flash."""
import json
import os

from lib import Playground, call, check, claudefs, clean_environment, must, note, wait_for
from test_cold import SIZE, compare, write
from test_tier import Store, status_of

SCENARIO = {"area": "store", "limit": 600, "gate": False}


def run(context):
    store = Store(context.work).start()
    try:
        pg = Playground(context.work, size="480MiB").up()  # the files that stay need under half of what df shows
        done = store.tier("set", "--cluster", pg.cluster_file)
        check(done.code == 0, "tier set: %s%s" % (done.out, done.err))
        kept_back = policies(context, pg)
        figures = pins(context, pg)
        advice(pg)
        pg.destroy()
        return "%d files kept out of the store; %s" % (kept_back, figures)
    finally:
        store.stop()


def volume(pg, *words, code=0):
    done = call([claudefs(), "volume", words[0], "--cluster", pg.cluster_file] + list(words[1:]), 60, env=clean_environment(pg.work))
    check(done.code == code, "claudefs volume %s: exit %d\n%s%s" % (" ".join(words), done.code, done.out, done.err))
    return done.out + done.err


def policies(context, pg):
    volume(pg, "create", "secret", "tier=off")
    volume(pg, "create", "scans", "tier=tiered", "tier-after=90")
    check("shares stored content" in volume(pg, "set", "default", "tier=off", code=1), "a volume that shares content is kept out of the store")
    check("tier=cache" in volume(pg, "set", "default", "tier-after=5", code=1), "a time that means nothing is taken")
    known = {one["name"]: one for one in json.loads(volume(pg, "list", "--json"))}
    check((known["secret"]["tier"], known["secret"]["dedupe"]) == ("off", "volume"), "list shows %s" % known["secret"])
    check((known["scans"]["tier"], known["scans"]["tier-after"]) == ("tiered", "90"), "list shows %s" % known["scans"])
    check((known["default"]["tier"], known["default"].get("tier-after")) == ("cache", None), "list shows %s" % known["default"])

    for name in ("secret", "scans"):
        where = pg.mount_again(name, volume=name)
        names = ["%s-%d" % (name, n) for n in range(2)]
        write(where, names)
        pg.umount(where)
        with pg.fresh_mount(volume=name) as fresh:
            compare(fresh, names)
    write(pg.mount, ["default"])
    # It is written last, so the others had the time to get there as well.
    wait_for(lambda: status_of(pg)["stored"] >= SIZE, 150, "content in the store", 2)
    stored = status_of(pg)["stored"]
    check(stored < 2 * SIZE, "%d bytes are in the store, and only one file of %d may be" % (stored, SIZE))
    if context.pick(False, True, True):
        volume(pg, "set", "scans", "tier=cache")
        wait_for(lambda: status_of(pg)["stored"] >= 3 * SIZE, 150, "content of a volume that may go now", 2)
    return 2


def advice(pg: Playground) -> None:
    tier, env = [claudefs(), "tier"], dict(clean_environment(pg.work), CLAUDEFS_CLUSTER=pg.cluster_file)
    must([*tier, "prices", "--currency", "EUR", "--read", "0.01", "--stored", "0.02"], env=env)
    with pg.fresh_mount() as fresh:
        compare(fresh, ["default"])
        note(wait_for(lambda: must([*tier, "advise"], env=env).out, 60, "reported reads", 2))
    told = json.loads(must([*tier, "advise", "--json", "--flash", "1MiB,1TiB", "--flash-price", "1"], env=env).out)
    small, _, large = told["sizes"]
    check(small["hit_rate"] < large["hit_rate"] == 1 and small["store_cost"] > large["store_cost"] > 0, f"{told}")
    check(round(large["flash_cost"]) == 1100, f"{told}")


def flash(verb, path, code=0):
    """These need no cluster file."""
    done = call([claudefs(), verb, path, "--json"], 150, env=dict(os.environ, CLAUDEFS_CLUSTER="/nonexistent"))
    check(done.code == code, "claudefs %s %s: exit %d\n%s%s" % (verb, path, done.code, done.out, done.err))
    return json.loads(done.out) if code == 0 else done.err


def only_stored(path):
    return flash("where", path)[0]["only_stored_bytes"]


def pins(context, pg):
    about = os.statvfs(pg.mount)
    room = about.f_bavail * about.f_frsize
    pinned, other = os.path.join(pg.mount, "pinned"), os.path.join(pg.mount, "other")
    os.mkdir(pinned)
    check(flash("pin", pinned)["returned_bytes"] == 0, "an empty directory comes back")
    os.mkdir(os.path.join(pinned, "below"))
    first = ["below/file-%d" % n for n in range(4)]
    write(pinned, first)
    check(os.getxattr(os.path.join(pinned, first[0]), "user.claudefs.pin") == b"1", "what is made in a pinned directory is not pinned")
    os.mkdir(other)
    names = ["file-%d" % n for n in range(int(1.5 * room) // SIZE)]
    write(other, names)
    wait_for(lambda: only_stored(other) > room // 4, 60, "unpinned files to leave flash", 2)
    left = only_stored(other)
    row = flash("where", pinned)[0]
    check((row["files"], row["pinned_files"], row["flash_bytes"], row["only_stored_bytes"]) == (4, 4, 4 * SIZE, 0),
          "pinned files left flash, though they are the oldest: %s" % row)
    if context.pick(False, True, True):
        check("no room" in flash("warm", other, code=1), "more comes back than flash holds")

    # A pin travels with the file, and works without the command that made it.
    cold = next(name for name in names if only_stored(os.path.join(other, name)) > 0)
    for name in names:
        if name != cold:
            os.unlink(os.path.join(other, name))
    pg.kill(1)
    pg.start(1)
    live = len(first) + 1 + context.pick(1, 3, 3)  # pinned, cold, and those that policies() let into the store
    wait_for(lambda: status_of(pg)["stored"] < min(room // 2, (live + 0.5) * SIZE), 120,
             "deleted files to leave the figures", 2)
    back = flash("warm", os.path.join(other, cold))["returned_bytes"]
    check(only_stored(other) == 0, "a warmed file lies only in the store")
    compare(other, [cold])
    must(["tar", "--xattrs", "--xattrs-include=*", "-C", pinned, "-cf", os.path.join(pg.work, "pinned.tar"), "below"], 60)
    must(["tar", "--xattrs", "--xattrs-include=*", "-C", other, "-xf", os.path.join(pg.work, "pinned.tar")], 60)
    check(flash("where", other)[0]["pinned_files"] == 4, "tar does not carry pins")
    flash("unpin", other)
    check(flash("where", other)[0]["pinned_files"] == 0, "files stay pinned")
    pg.fsck()
    note("%d files of %d MiB written" % (len(names), SIZE >> 20))
    return "pinned files stayed on flash while %d MiB left it, %d KiB came back" % (left >> 20, back >> 10)
