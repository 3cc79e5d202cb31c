"""Export options as libnfs sees them, and the standard RPC tools against the port mapper, with and without rpcbind."""
import json
import os
import shutil
from pathlib import Path

from lib import Playground, Skip, call, check, claudefs, enter_own_network, free_ports
from test_nfs import Gateway, export

SCENARIO = {"area": "nfs", "limit": 120, "gate": True}

UNPRIVILEGED = ["setpriv", "--reuid", "1002", "--regid", "1002", "--clear-groups"]
# In the scenario's own network, with an empty /run, so that the machine's rpcbind is never involved.
PORT_MAPPER = r"""
set -e
mount -t tmpfs none /run
mkdir /run/rpcbind
serve() {
  "$1" nfs --cluster "$2" --metrics off --pnfs off --log-file /run/nfs.log &
  until grep -qs 'nfs serving' /run/nfs.log; do kill -0 $!; sleep 0.1; done
  cat /run/nfs.log
}
if [ "$3" = rpcbind ]; then
  rpcbind -f &
  until rpcinfo -p 127.0.0.1 >/dev/null 2>&1; do sleep 0.1; done
  serve "$@"
  kill -9 $!; wait $! || true; rm /run/nfs.log
fi
serve "$@"
rpcinfo -p 127.0.0.1 | grep '100021.*2049'
rpcinfo 127.0.0.1 | grep 100003
rpcinfo -t 127.0.0.1 100003 3
rpcinfo -T tcp 127.0.0.1 100021 4
rpcinfo -u 127.0.0.1 100000 2
showmount -a 127.0.0.1
showmount -e 127.0.0.1
"""


def port_mapper(pg):
    export(pg, "add", "default", "--to", "127.0.0.0/24", "--ro-to", "127.0.1.0/24")
    for mode in ("own", "rpcbind"):
        done = call(["unshare", "--mount", "--pid", "--kill-child", "sh", "-c", PORT_MAPPER, "sh",
                     claudefs(), pg.cluster_file, mode], 40)
        check(done.code == 0 and "no port mapper" not in done.out, f"port mapper ({mode}): {done.out}{done.err}")
        listed = done.out.partition("Export list for 127.0.0.1:")[2].split()
        check(listed == ["/default", "127.0.0.0/24,127.0.1.0/24"], f"showmount -e ({mode}) lists {listed}")


def reserved_ports(pg, gateway, tree):
    (tree / "private").write_text("secret")
    os.chown(tree / "private", 1001, 1001)
    (tree / "private").chmod(0o600)
    read = ["nfs-cat", gateway.url("/default/tree/private", 1001)]
    export(pg, "add", "default/tree", "--to", "127.0.0.1", ports=None)
    check(call(read, 30).out == "secret", "a request from a reserved port is refused")
    check("secret" not in call(UNPRIVILEGED + read, 30).out, "an unprivileged user can claim another uid")
    export(pg, "add", "default/tree", "--to", "127.0.0.1", ports="any")
    check(call(UNPRIVILEGED + read, 30).out == "secret", "--client-ports any has no effect")


def access_rules(pg, gateway, tree):
    copy = ["nfs-cp", __file__, gateway.url("/default/tree/copy")]
    export(pg, "add", "default/tree", "--to", "192.0.2.1", "--ro-to", "127.0.0.0/8")
    check("private" in call(["nfs-ls", gateway.url("/default/tree")], 30).out, "--ro-to allows no reading")
    check(call(copy, 30).code != 0, "--ro-to allows writing")
    export(pg, "add", "default/tree", "--to", "127.0.0.1", "--ro-to", "127.0.0.0/8",
           "--anon-uid", "7", "--anon-gid", "8")
    check(call(copy, 30).code == 0, "--to does not take precedence over --ro-to")
    made = (tree / "copy").stat()
    check((made.st_uid, made.st_gid) == (7, 8), f"squashed root is {made.st_uid}:{made.st_gid}")


def missing_directory(pg, tree):
    check(not json.loads(export(pg, "list", "--json").out)[0]["missing"], "an existing export is marked missing")
    tree.rename(tree.with_name("moved"))
    check("missing" in export(pg, "list").out, "a renamed export is not marked")
    error = export(pg, "add", "default/tree", "--to", "127.0.0.1", code=1).err
    check("tree does not exist" in error, f"export add says: {error}")


def run(context):
    if os.geteuid() != 0 or not all(map(shutil.which, ("nfs-cat", "rpcbind", "showmount"))):
        raise Skip("needs root, libnfs-utils, rpcbind and nfs-common")
    enter_own_network()
    pg = Playground(context.work, nodes=1, size="512MiB").up()
    tree = Path(pg.mount, "tree")
    tree.mkdir()
    tree.chmod(0o777)
    gateway = Gateway(pg, mapper=f"127.0.0.1:{free_ports(1)[0]}").start()
    reserved_ports(pg, gateway, tree)
    access_rules(pg, gateway, tree)
    missing_directory(pg, tree)
    gateway.stop()
    port_mapper(pg)
    pg.destroy()
