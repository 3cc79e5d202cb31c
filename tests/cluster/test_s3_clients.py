"""The aws CLI, rclone, s5cmd and restic work unchanged against S3 gateways, over HTTP and HTTPS."""
import shutil
from pathlib import Path

from lib import check, must, noise
from s3_gateways import S3Cluster

SCENARIO = {"area": "client", "limit": 900, "gate": False}


def make_tree(root: Path) -> None:
    sizes = {"empty": 0, "a b/c+d &é%41": 1000, "deep/er/large": 20 * 2**20 + 1}
    for name, size in (sizes | {f"many/{i}": i * 997 for i in range(30)}).items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_bytes(noise(name, size))


def check_copies(cluster: S3Cluster, tree: Path, uploaded: str, downloaded: Path) -> None:
    must(["diff", "-r", tree, cluster.directory / uploaded])
    must(["diff", "-r", tree, downloaded])
    shutil.rmtree(downloaded)


def aws(cluster: S3Cluster, url: str, tree: Path, back: Path) -> None:
    def s3(*words: object) -> str:
        return cluster.run("aws", "--endpoint-url", url, "--ca-bundle", cluster.certificate, "s3", *words)

    s3("sync", tree, "s3://data/aws")
    check(s3("sync", tree, "s3://data/aws") == "", "a second sync finds differences")
    s3("mb", "s3://made-by-aws")
    s3("cp", "--recursive", "s3://data/aws", "s3://made-by-aws")
    s3("sync", "s3://made-by-aws", back)
    check_copies(cluster, tree, "aws", back)
    s3("rb", "--force", "s3://made-by-aws")
    s3("rm", "--recursive", "s3://data/aws")


def rclone(cluster: S3Cluster, url: str, tree: Path, back: Path) -> None:
    def call(*words: object) -> str:
        return cluster.run("rclone", "--retries=1", "--s3-upload-cutoff=6M", *words, RCLONE_CONFIG_CFS_TYPE="s3",
                           RCLONE_CONFIG_CFS_PROVIDER="Other", RCLONE_CONFIG_CFS_ENV_AUTH="true",
                           RCLONE_CONFIG_CFS_ENDPOINT=url)

    call("sync", tree, "cfs:data/first")
    call("move", "cfs:data/first", "cfs:data/rclone")
    call("check", tree, "cfs:data/rclone")
    call("copy", "cfs:data/rclone", back)
    check(int((back / "empty").stat().st_mtime) == int((tree / "empty").stat().st_mtime), "the mtime is lost")
    check_copies(cluster, tree, "rclone", back)
    call("purge", "cfs:data/rclone")


def s5cmd(cluster: S3Cluster, url: str, tree: Path, back: Path) -> None:
    cluster.run("s5cmd", "--endpoint-url", url, "cp", "--part-size", 5, f"{tree}/", "s3://data/s5cmd/")
    cluster.run("s5cmd", "--endpoint-url", url, "cp", "--part-size", 5, "s3://data/s5cmd/*", back)
    check_copies(cluster, tree, "s5cmd", back)
    cluster.run("s5cmd", "--endpoint-url", url, "rm", "s3://data/s5cmd/*")


def restic(cluster: S3Cluster, url: str, tree: Path, back: Path) -> None:
    def call(repository: object, *words: object) -> str:
        return cluster.run("restic", "--no-cache", "--repo", repository, *words, RESTIC_PASSWORD="password")

    for words in (["init"], ["backup", tree], ["restore", f"latest:{tree}", "--target", back]):
        call(f"s3:{url}/data/restic", *words)
    must(["diff", "-r", tree, back])
    call(cluster.directory / "restic", "check", "--read-data")  # the same repository, through the mount
    shutil.rmtree(back)
    shutil.rmtree(cluster.directory / "restic")


def run(context) -> None:
    cluster = S3Cluster(context.work)
    tree = Path(context.work, "tree")
    make_tree(tree)

    def step(client, url: str) -> None:
        client(cluster, url, tree, Path(context.work, "back"))
        check(not list(cluster.directory.glob("[!.]*")), f"left in the bucket: {list(cluster.directory.iterdir())}")

    for client in (aws, rclone, s5cmd, restic):
        for url in (cluster.plain.url, cluster.secure.url):
            context.steps.run(f"{client.__name__}_{url.split(':')[0]}", step, client, url, limit=600)
    cluster.finish()
