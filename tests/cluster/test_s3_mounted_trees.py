"""Six S3 clients copy, sync and remove trees over HTTPS that a mount writes and then edits."""
import os
import time
from pathlib import Path

from lib import HERE, ROOT, Failure, Skip, check, must, noise
from s3_gateways import PROGRAMS, S3Cluster

SCENARIO = {"area": "client", "limit": 900, "gate": False}
S3FS = Path(ROOT, "build/s3fs")  # apart from build/conda, because it pins another botocore
SIZES = {"empty": 0, "a b/c+d &é": 1000, "deep/er/still/large": 9 * 2**20 + 1, "many/0": 10, "many/1": 5000}


def aws(cluster: S3Cluster, verb: str, prefix: str, tree: object = "") -> None:
    remote = "s3://data/" + prefix
    # Without --exact-timestamps, it never downloads a newer object of the same size.
    words = {"sync": ["sync", "--delete", "--exact-timestamps", remote, tree],
             "upload": ["cp", "--recursive", tree, remote], "remove": ["rm", "--recursive", remote]}[verb]
    cluster.run("aws", "--endpoint-url", cluster.secure.url, "--ca-bundle", cluster.certificate, "s3", *words)


def run_rclone(cluster: S3Cluster, *words: object) -> None:
    cluster.run("rclone", "--retries=1", "--s3-upload-cutoff=6M", *words, RCLONE_CONFIG_CFS_TYPE="s3",
                RCLONE_CONFIG_CFS_PROVIDER="Other", RCLONE_CONFIG_CFS_ENV_AUTH="true",
                RCLONE_CONFIG_CFS_ENDPOINT=cluster.secure.url)


def rclone(cluster: S3Cluster, verb: str, prefix: str, tree: object = "") -> None:
    remote = "cfs:data/" + prefix
    run_rclone(cluster, *{"sync": ["sync", remote, tree], "upload": ["copy", tree, remote],
                          "remove": ["purge", remote]}[verb])


def s5cmd(cluster: S3Cluster, verb: str, prefix: str, tree: object = "") -> None:
    remote = f"s3://data/{prefix}/"
    words = {"sync": ["sync", "--delete", remote + "*", f"{tree}/"], "upload": ["cp", f"{tree}/", remote],
             "remove": ["rm", remote + "*"]}[verb]
    cluster.run("s5cmd", "--endpoint-url", cluster.secure.url, *words)


def library(name: str):
    def call(cluster: S3Cluster, *words: object) -> None:
        cluster.run(str(S3FS / "bin/python") if name == "s3fs" else "python", "-B",
                    os.path.join(HERE, "s3_libraries.py"), name, cluster.secure.url, *words)
    return call


def edit(tree: Path) -> None:
    for name in ("a b/c+d &é", "deep/er/still/large"):  # the sizes stay
        with (tree / name).open("r+b") as file:
            file.write(os.urandom(16))
    with (tree / "empty").open("ab") as file:
        file.write(b"appended")
    first = min((tree / "many").iterdir())
    first.rename(f"{first}-renamed")


def round_trip(cluster: S3Cluster, name: str, client) -> None:
    if name == "s3fs" and not S3FS.exists():
        raise Skip("there is no s3fs: install micromamba, then run ./check client-setup")
    if name in ("rclone", "s5cmd") and not (PROGRAMS / name).exists():
        raise Skip(f"{name} is not installed: run tools/setup")
    written, uploaded = name + "-written", name + "-uploaded"  # the second has the client's own metadata
    for path, size in SIZES.items():
        file = cluster.directory / written / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(noise(path, size))

    def sync(prefix: str) -> None:
        client(cluster, "sync", prefix, Path(cluster.pg.work, prefix))
        must(["diff", "-r", cluster.directory / prefix, Path(cluster.pg.work, prefix)])

    sync(written)
    client(cluster, "upload", uploaded, Path(cluster.pg.work, written))
    must(["diff", "-r", cluster.directory / written, cluster.directory / uploaded])
    sync(uploaded)
    time.sleep(2)  # S3 has whole seconds
    for prefix in (written, uploaded):
        edit(cluster.directory / prefix)
        sync(prefix)
        client(cluster, "remove", prefix)
        check(not (cluster.directory / prefix).exists(), f"{prefix} is still there")


def file_becomes_directory(cluster: S3Cluster) -> None:
    """rclone's default order meets a conflict that loses nothing, and the error's advice works."""
    tree, stored = Path(cluster.pg.work, "kinds"), cluster.directory / "kinds"
    (tree / "directory").mkdir(parents=True)
    for name in ("file", "directory/file"):
        (tree / name).write_text(name)
    run_rclone(cluster, "sync", tree, "cfs:data/kinds")
    for old, new in (("file", "swap"), ("directory", "file"), ("swap", "directory")):
        (tree / old).rename(tree / new)
    try:
        run_rclone(cluster, "sync", tree, "cfs:data/kinds")
    except Failure as error:
        check("--delete-before" in str(error) and (stored / "file").read_text() == "file", str(error))
    run_rclone(cluster, "sync", "--delete-before", tree, "cfs:data/kinds")
    must(["diff", "-r", tree, stored])


def run(context) -> None:
    cluster = S3Cluster(context.work)
    clients = {"aws": aws, "rclone": rclone, "s5cmd": s5cmd} | {
        name: library(name) for name in ("boto3", "s3fs", "pyarrow")}
    for name, client in clients.items():
        context.steps.run(name, round_trip, cluster, name, client, limit=300)
    context.steps.run("file_becomes_directory", file_becomes_directory, cluster, limit=300)
    cluster.finish()
