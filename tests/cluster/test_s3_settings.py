"""Bucket settings open only live objects, outlast an upgrade, and can be changed on a full cluster."""
import errno
import itertools
import json
import os
from pathlib import Path

from lib import Playground, Skip, check, wait_for
from s3_gateways import VERSIONING, S3Site, public_policy
from snapshot_tools import admin

SCENARIO = {"area": "client", "limit": 600, "gate": ["snapshots", "copied_versions"]}
EXPIRE_TMP = ("<LifecycleConfiguration><Rule><Status>Enabled</Status><Prefix>tmp/</Prefix>"
              "<Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration></Rule></LifecycleConfiguration>")


def snapshots(site: S3Site) -> None:
    site.add_bucket("web", policy=public_policy("web", "/private/*"))
    for key in ("index", "draft", "private/salaries"):
        site.request("PUT", f"web/{key}", key)
    site.admin("snapshot", "create", "default@daily")
    site.request("DELETE", "web/draft")
    check(site.anonymous("web/index").body == "index", "the bucket is not public")
    for key in (".snapshots/daily/draft", ".snapshots/daily/private/salaries"):
        check(site.anonymous(f"web/{key}").status == 404, f"anybody reads {key}")
    check("daily" not in site.anonymous("web?prefix=.snapshots/").body, "anybody lists the snapshots")

    site.admin("s3", "bucket", "add", "daily", "default/.snapshots/daily/web")
    site.request("DELETE", "daily?publicAccessBlock=")
    site.request("PUT", "daily?policy=", public_policy("daily"))
    check(site.anonymous("daily/private/salaries").status == 200, "a snapshot's own bucket cannot be published")
    site.request("DELETE", "daily?policy=")
    public = {each["name"]: each["public"] for each in json.loads(site.admin("s3", "bucket", "list", "--json"))}
    check((public["web"], public["daily"]) == ("yes", "possible"), f"the buckets are listed as {public}")
    warnings = admin(site.pg, "s3", "bucket", "list").err
    check("web is public" in warnings and "daily is public" not in warnings, f"the list warns: {warnings}")
    site.admin("snapshot", "delete", "default@daily")


def copied_versions(site: S3Site) -> None:
    site.add_bucket("kept", versioned=True)
    versions = {site.request("PUT", "kept/key", body).version: body for body in ("first", "second")}
    site.admin("snapshot", "create", "default@before")
    site.admin("clone", "default@before", "cloned", "--wait")
    site.admin("s3", "bucket", "add", "cloned", "cloned/kept")
    site.request("PUT", "cloned?versioning=", VERSIONING)
    site.request("PUT", "kept/key", "third")
    site.admin("snapshot", "restore", "default/kept@before")
    for bucket, (version, body) in itertools.product(("cloned", "kept"), versions.items()):
        check(site.request("GET", f"{bucket}/key?versionId={version}").body == body, f"{bucket} has lost '{body}'")


def released_state(site: S3Site) -> None:
    """A gateway of 0.4.0 and a current one each read what the other has stored."""
    if not os.environ.get("CLAUDEFS_0_4_0"):
        raise Skip("CLAUDEFS_0_4_0 does not name the executable of an earlier release")
    older = S3Site(site.pg, "s3-older", os.environ["CLAUDEFS_0_4_0"])
    try:
        for name, writer, reader in (("older", older, site), ("newer", site, older)):
            writer.add_bucket(name, versioned=True, policy=public_policy(name, "/private"))
            writer.request("PUT", f"{name}?lifecycle=", EXPIRE_TMP)
            for key, body in (("key", "first"), ("key", "second"), ("private", "third")):
                writer.request("PUT", f"{name}/{key}", body)
            for path in (f"{name}?versions=", f"{name}?lifecycle=", f"{name}?policy="):
                check(reader.request("GET", path).body == writer.request("GET", path).body, f"{path} differs")
            statuses = [reader.anonymous(f"{name}/{key}").status for key in ("key", "private")]
            check(statuses == [200, 403], f"requests without a key get {statuses}")
    finally:
        older.gateway.stop()


def fill(directory: Path) -> None:
    directory.mkdir()
    numbers = itertools.count()
    for size in (8 << 20, 1 << 20, 4000):
        try:
            for number in itertools.islice(numbers, 3000):
                with (directory / str(number)).open("wb", buffering=0) as file:
                    file.write(os.urandom(size))
                    os.fsync(file.fileno())
        except OSError as error:
            check(error.errno == errno.ENOSPC, str(error))


def full_cluster(site: S3Site) -> None:
    site.add_bucket("full", policy=public_policy("full"))
    directory = Path(site.pg.mount, "full/tmp")
    fill(directory)
    later = S3Site(site.pg, "s3-later")  # it has reserved no space, and applies rules a minute after its start
    try:
        later.request("PUT", "full?policy=", public_policy("full", *(f"/{number:0100}" for number in range(90))))
        later.request("DELETE", "full?policy=")
        check(site.anonymous("full").status == 403, "the bucket is still public")
        later.request("PUT", "full?lifecycle=", EXPIRE_TMP)
        wait_for(lambda: not (directory / "0").exists(), 180, "a due object expires", 1)
    finally:
        later.gateway.stop()


def run(context) -> None:
    pg = Playground(context.work, nodes=1, size="256MiB").up().admit_older_clients()
    site = S3Site(pg)
    for step in (snapshots, copied_versions, released_state, full_cluster):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, site, limit=400)
    site.gateway.stop()
    pg.destroy()
