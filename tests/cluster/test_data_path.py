"""A stream costs few requests and Raft entries, only ciphertext leaves TLS, and older clients are refused clearly."""
import os
import subprocess
import time
from pathlib import Path

from lib import Playground, Skip, call, check, claudefs, clean_environment, mount_metrics, must, noise, wait_for

SCENARIO = {"area": "client", "limit": 400, "gate": True}

MIB = 2**20
STREAM_MIB = 192


def admin(pg, line):
    return call([claudefs(), *line.split(), "--cluster", pg.cluster_file], env=clean_environment(pg.work))


def write(path, content):
    with open(path, "wb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())


def counter(pg, mount, name):
    return mount_metrics(f"{pg.directory}/{mount}.log")[f"claudefs_{name}_total"]


def until_indexed(pg):
    """The reference counts and hooks of a write follow its commit within seconds."""
    seen = []

    def is_quiet():
        seen.append(pg.raft_entries())
        return len(seen) > 5 and seen[-1] - seen[-6] < 10

    wait_for(is_quiet, 90, "an idle Raft log", 1)


def stream(pg):
    content = noise("stream", STREAM_MIB * MIB)
    where = pg.mount_again("writer")
    until_indexed(pg)
    entries, calls, began = pg.raft_entries(), counter(pg, "writer", "rpc_calls"), time.monotonic()
    write(f"{where}/stream", content)
    keep_alives = 6 * (time.monotonic() - began)
    calls = (counter(pg, "writer", "rpc_calls") - calls - keep_alives) / STREAM_MIB
    until_indexed(pg)
    entries = (pg.raft_entries() - entries) / STREAM_MIB
    check(calls <= 3 and entries <= 2, f"each MiB took {calls:.2f} RPCs and {entries:.2f} Raft entries")
    check(counter(pg, "writer", "tls_bypassed_bytes") > len(content), "encrypted strips were encrypted again")

    check(admin(pg, "volume create second").code == 0, "no second volume")
    shifted = b"a header" + content
    write(pg.mount_again("copier", volume="second") + "/copy", shifted)
    share = counter(pg, "copier", "chunks_deduplicated") / counter(pg, "copier", "chunks_stored")
    check(share > 0.9, f"only {share:.2f} of the copy's chunks were found")
    check(Path(pg.mount_again("reader", volume="second"), "copy").read_bytes() == shifted, "the copy differs")
    check(counter(pg, "reader", "tls_bypassed_bytes") > len(content) / 2, "reads were encrypted again")
    pg.fsck()
    return f"{calls:.2f} RPCs and {entries:.2f} Raft entries per MiB; {share:.3f} deduplicated"


def stays_in_tls(pg, volume):
    content = noise(volume, 8 * MIB)
    write(pg.mount_again(f"{volume}-writer", volume=volume) + "/file", content)
    check(Path(pg.mount_again(f"{volume}-reader", volume=volume), "file").read_bytes() == content, "the file differs")
    for mount in (f"{volume}-writer", f"{volume}-reader"):
        check(counter(pg, mount, "tls_bypassed_bytes") == 0, f"{mount} moved bytes outside TLS")


def full_tls(pg):
    check(admin(pg, "volume create plain encryption=off").code == 0, "no unencrypted volume")
    stays_in_tls(pg, "plain")
    check(admin(pg, "cluster strip-transport tls").code == 0, "the setting is refused")
    check(admin(pg, "volume create strict").code == 0, "no volume")
    stays_in_tls(pg, "strict")


def older_client(work):
    older = os.environ.get("CLAUDEFS_LATEST")
    if not older:
        raise Skip("CLAUDEFS_LATEST does not name the executable of an earlier release")
    pg = Playground(work, "mixed", nodes=1, size="1GiB").up()
    pg.wait_level()
    where = Path(work, "older.mnt")
    where.mkdir()
    mount = [older, "mount", pg.address(1), where, "--cluster", pg.cluster_file, "--timeout", "5", "--log-file",
             f"{pg.directory}/older.log"]
    refused = call(mount)
    check(refused.code != 0 and "upgrade this client" in refused.err, f"a new cluster answers: {refused.err}")
    log = Path(pg.node_directory(1), "log")
    changes = log.read_text().count("the list of nodes has changed")
    with subprocess.Popen([claudefs(), "cluster", "min-client", "any", "--cluster", pg.cluster_file],
                          env=clean_environment(pg.work), stdout=subprocess.DEVNULL) as change:
        wait_for(lambda: log.read_text().count("the list of nodes has changed") > changes, 30, "the pause", 0.05)
        change.kill()
    wait_for(lambda: "any" in admin(pg, "cluster min-client").out, 30, "the cluster to finish the interrupted change")
    must(mount)
    content = noise("older", 12 * MIB)
    write(f"{pg.mount}/before", content)
    check((where / "before").read_bytes() == content, "the older mount reads other bytes")
    check("upgrade it first" in admin(pg, "cluster min-client 0.4.0 --yes").err, "a connected client is locked out")
    must([older, "umount", where])
    wait_for(lambda: admin(pg, "cluster min-client 0.4.0 --yes").code == 0, 30, "the new setting")
    check(call(mount).code != 0, "the older client still mounts")
    check("already stores data" in admin(pg, "cluster min-client any").err, "the setting was reverted over data")


def run(context):
    pg = Playground(context.work, size="1GiB", mount=False)
    pg.variables = {"CLAUDEFS_PLAYGROUND_SHARDS": "256"}
    pg.up().wait_level()
    context.steps.run("stream", stream, pg, limit=300)
    context.steps.run("full_tls", full_tls, pg, limit=120)
    context.steps.run("older_client", older_client, context.work, limit=120)
