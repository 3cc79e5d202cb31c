"""Nodes of an earlier release are upgraded one after the other under a mount, and one goes back. Then there is no way back."""
import os

from lib import Playground, Skip, call, check, claudefs, clean_environment, must, wait_for

SCENARIO = {"area": "admin", "limit": 180, "gate": True}


def restart(pg, node, executable):
    pg.kill(node)
    must([executable, "playground", "start", "--dir", pg.directory, str(node)], 60, env=clean_environment(pg.work))
    wait_for(lambda: pg.status()["cluster"]["state"] == "healthy", 60, "a healthy cluster after the restart of node %d" % node, 0.5)


def finish(pg):
    return call([claudefs(), "cluster", "upgrade", "--finish", "--cluster", pg.cluster_file], 60, env=clean_environment(pg.work))


def run(context):
    older, newer = os.environ.get("CLAUDEFS_OLDER"), claudefs()
    if not older:
        raise Skip("CLAUDEFS_OLDER does not name the executable of an earlier release")
    pg = Playground(context.work)
    os.environ["CLAUDEFS_BIN"] = older
    pg.up()
    os.environ["CLAUDEFS_BIN"] = newer
    written = []

    def write():
        path = os.path.join(pg.mount, "file%d" % len(written))
        content = os.urandom(300_000) + path.encode()
        with open(path, "wb") as f:
            f.write(content)
        written.append((path, content))

    write()
    for node, executable in ((1, newer), (1, older), (1, newer), (2, newer)):
        restart(pg, node, executable)
        write()
    refused = finish(pg)
    check(refused.code == 1 and "an older release: 3" in refused.err, "node 3 is not named: %s%s" % (refused.out, refused.err))
    restart(pg, 3, newer)
    write()
    check(pg.status()["upgrade"] == {"level": 1, "newest": 2, "older_nodes": [], "nodes_away": []}, "the level rose by itself at once")
    done = finish(pg)
    check(done.code == 0, "the upgrade does not end: %s" % done.err)
    check(pg.status()["upgrade"]["level"] == 2, "the cluster is not at level 2")
    pg.kill(2)
    back = call([older, "playground", "start", "--dir", pg.directory, "2"], 60, env=clean_environment(pg.work))
    check(back.code == 1 and "has format 2" in back.err, "the earlier release starts, or does not say why not: %s" % back.err)
    pg.start(2)
    pg.wait_whole()
    for path, content in written:
        check(open(path, "rb").read() == content, "%s has changed" % path)
    pg.fsck()
    return done.out.strip()
