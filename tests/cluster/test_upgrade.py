"""Nodes of an earlier release are upgraded one after the other under a mount, and one goes back. Then there is no way back."""
import json
import os

from lib import Playground, Skip, call, check, claudefs, clean_environment, must, wait_for

SCENARIO = {"area": "admin", "limit": 360, "gate": True}
NEWEST = 5


def restart(pg, node, executable):
    pg.kill(node)
    must([executable, "playground", "start", "--dir", pg.directory, str(node)], 60, env=clean_environment(pg.work))
    wait_for(lambda: pg.status()["cluster"]["state"] == "healthy", 60, "a healthy cluster after the restart of node %d" % node, 0.5)


def finish(pg):
    return call([claudefs(), "cluster", "upgrade", "--finish", "--cluster", pg.cluster_file], 60, env=clean_environment(pg.work))


def admin(pg, *arguments):
    return must([claudefs(), *arguments, "--cluster", pg.cluster_file], 60, env=clean_environment(pg.work)).out


def require_tls(pg, mount_has_tls):
    """An upgraded cluster keeps its setting, and says so. Requiring TLS ends the connections without it."""
    def sessions():
        return [(each["version"], each["tls"]) for each in json.loads(admin(pg, "client", "list", "--json"))["sessions"]]

    check(any("TLS is not required" in alert for alert in pg.status()["alerts"]), "status does not warn")
    check(sessions() == [("<0.3.0", mount_has_tls)], "client list shows %s" % sessions())
    admin(pg, "cluster", "tls", "required")
    wait_for(lambda: admin(pg, "cluster", "tls") == "tls: required\n", 30, "all nodes require TLS")
    wait_for(lambda: bool(sessions()) == mount_has_tls, 30, "only a mount with TLS is connected")
    admin(pg, "cluster", "tls", "offered")


def upgrade_from(work, variable, level):
    older, newer = os.environ.get(variable), claudefs()
    if not older:
        raise Skip("%s does not name the executable of an earlier release" % variable)
    pg = Playground(work, "level-%d" % level)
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
    check(pg.status()["upgrade"] == {"level": level, "newest": NEWEST, "older_nodes": [], "nodes_away": []}, "the level rose by itself at once")
    done = finish(pg)
    check(done.code == 0, "the upgrade does not end: %s" % done.err)
    check(pg.status()["upgrade"]["level"] == NEWEST, "the cluster is not at the newest level")
    pg.kill(2)
    back = call([older, "playground", "start", "--dir", pg.directory, "2"], 60, env=clean_environment(pg.work))
    check(back.code == 1 and "has format %d" % NEWEST in back.err, "the earlier release starts, or does not say why not: %s" % back.err)
    pg.start(2)
    pg.wait_whole()
    for path, content in written:
        check(open(path, "rb").read() == content, "%s has changed" % path)
    pg.fsck()
    if level < 3:  # later clusters require it from the start
        require_tls(pg, mount_has_tls=level > 1)
    pg.destroy()


def run(context):
    upgrade_from(context.work, "CLAUDEFS_OLDER", 1)
    upgrade_from(context.work, "CLAUDEFS_PREVIOUS", 2)
    upgrade_from(context.work, "CLAUDEFS_LATEST", 3)
    upgrade_from(context.work, "CLAUDEFS_0_4_0", 4)
    return "from levels 1 to 4"
