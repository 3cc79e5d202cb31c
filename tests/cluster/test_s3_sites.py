"""Buckets at two sites: versions keep their IDs, settings stay with their directory, and replication goes on."""
import os
import shutil
from pathlib import Path

from lib import Playground, Skip, check
from s3_gateways import S3Site, public_policy
from site_tools import wait_for_sync

SCENARIO = {"area": "sites", "limit": 600, "gate": False}


def shared_bucket(a: S3Site, b: S3Site) -> None:
    there = Path(b.pg.mount, "shared")
    a.request("PUT", "shared")
    a.request("PUT", "shared/limited/key")
    a.request("POST", "shared/upload?uploads=")
    wait_for_sync(a.pg, b.pg)
    b.admin("quota", "set", "--directory", there / "limited", "--bytes", "1MiB")
    b.admin("s3", "bucket", "add", "shared", "default/shared")
    b.request("GET", "shared?uploads=")  # this protects the gateway's directory there too
    a.request("DELETE", "shared/limited/key")
    a.request("DELETE", "shared")
    wait_for_sync(a.pg, b.pg)
    check((there / "limited").is_dir(), "the directory with the quota is gone")
    check("limited" not in b.request("GET", "shared").body, "the emptied directory is listed")
    a.request("PUT", "shared")


def add_at_both(a: S3Site, b: S3Site, name: str, versioned: bool = False, policy: str = "") -> None:
    Path(a.pg.mount, name).mkdir()
    wait_for_sync(a.pg, b.pg)
    for site in (a, b):
        site.add_bucket(name, versioned, policy)


def version_ids(a: S3Site, b: S3Site, name: str = "models", writer: S3Site | None = None) -> None:
    add_at_both(a, b, name, versioned=True)
    first = {f"{name}/{n}": (writer or a).request("PUT", f"{name}/{n}", "first") for n in range(12)}
    wait_for_sync(a.pg, b.pg)
    for n, (path, stored) in enumerate(first.items()):
        check(b.request("GET", path).version == stored.version, f"{path} has another ID at the second site")
        if n % 2:
            b.request("PUT", path, "second")
        else:
            b.request("DELETE", f"{path}?tagging=")
    wait_for_sync(a.pg, b.pg)
    for path, stored in first.items():
        here, there = (site.request("GET", f"{path}?versionId={stored.version}") for site in (a, b))
        check(here.body == there.body == "first", f"{path} has another version's content")
        check(here.headers["etag"] == stored.headers["etag"], f"{path} has lost its MD5")


def released_version_ids(a: S3Site, b: S3Site) -> None:
    if not os.environ.get("CLAUDEFS_0_4_0"):
        raise Skip("CLAUDEFS_0_4_0 does not name the executable of an earlier release")
    older = S3Site(a.pg, "s3-older", os.environ["CLAUDEFS_0_4_0"])
    try:
        version_ids(a, b, "released", older)
    finally:
        older.gateway.stop()


def replaced_directory(a: S3Site, b: S3Site) -> None:
    add_at_both(a, b, "share", policy=public_policy("share"))
    check(b.anonymous("share").status == 200, "the bucket is not public")
    share = Path(a.pg.mount, "share")
    a.admin("site", "pause")
    shutil.rmtree(share)
    share.mkdir(0o700)
    (share / "salaries").write_text("private")
    a.admin("site", "resume")
    wait_for_sync(a.pg, b.pg)
    statuses = [site.anonymous("share/salaries").status for site in (a, b)]
    check(statuses == [403, 403], f"requests without a key get {statuses}")


def locked_version(a: S3Site, b: S3Site) -> None:
    add_at_both(a, b, "records", versioned=True)
    a.admin("volume", "set", "default", "retention=on")
    first = a.request("PUT", "records/report", "first").version
    a.admin("retention", "hold", Path(a.pg.mount, "records/report"))
    wait_for_sync(a.pg, b.pg)
    b.request("PUT", "records/report", "corrected")
    wait_for_sync(a.pg, b.pg)
    check(a.request("GET", "records/report").body == "corrected", "the locked version is still the latest")
    kept = a.request("GET", f"records/report?versionId={first}")
    check(kept.headers["x-amz-object-lock-legal-hold"] == ["ON"], "the old version has lost its hold")


def run(context) -> None:
    a, b = Playground(context.work), Playground(context.work, "pg/site-2")
    a.verb("up", "--sites", "2", "--mount", a.mount, "--size", "1GiB")
    b.mount = a.mount + "-2"
    a.admit_older_clients()
    sites = S3Site(a), S3Site(b)
    for step in (shared_bucket, version_ids, released_version_ids, replaced_directory, locked_version):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, *sites, limit=300)
    for site in sites:
        site.gateway.stop()
    a.destroy()
