"""A playground with two S3 gateways, one for HTTP and one for HTTPS, and the environment for their clients."""
import json
import os
import re
import subprocess
from pathlib import Path
from typing import NamedTuple

from lib import HERE, ROOT, Playground, Skip, check, claudefs, clean_environment, free_ports, must, wait_for

PROGRAMS = Path(ROOT, "build/conda/bin")
VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


class S3Gateway:
    def __init__(self, pg: Playground, name: str, *options: str, executable: str = "") -> None:
        self.log = Path(pg.directory, name + ".log")
        address, self.metrics = (f"127.0.0.1:{port}" for port in free_ports(2))
        self.url = ("http://" if "--http" in options else "https://") + address
        self.command = [executable or claudefs(), "s3", "serve", "--cluster", pg.cluster_file, "--address", address,
                        "--metrics", self.metrics, "--domain", "s3.test", *options]
        self.environment = clean_environment(pg.work)
        self.start()

    def start(self) -> None:
        with self.log.open("w") as log:
            self.process = subprocess.Popen(self.command, stderr=log, stdin=subprocess.DEVNULL, env=self.environment)
        wait_for(lambda: self.process.poll() is not None or "serving" in self.log.read_text(), 60, "a gateway")
        check(self.process.poll() is None, self.log.read_text())

    def stop(self) -> None:
        self.process.terminate()
        check(self.process.wait(60) == 0, f"the gateway ended with {self.process.returncode}")


class Reply(NamedTuple):
    status: int
    body: str
    headers: dict[str, list[str]]

    @property
    def version(self) -> str:
        return self.headers.get("x-amz-version-id", ["null"])[0]


def public_policy(bucket: str, *denied: str) -> str:
    rows = [("Allow", "ListBucket", ""), ("Allow", "GetObject", "/*")]
    rows += [("Deny", "GetObject", keys) for keys in denied]
    return json.dumps({"Statement": [
        {"Effect": effect, "Principal": "*", "Action": f"s3:{action}", "Resource": f"arn:aws:s3:::{bucket}{keys}"}
        for effect, action, keys in rows]})


class S3Site:
    """A playground's gateway, called by curl with a key for root."""

    def __init__(self, pg: Playground, name: str = "s3", executable: str = "") -> None:
        self.pg, self.gateway = pg, S3Gateway(pg, name, "--http", executable=executable)
        self.key = json.loads(self.admin("s3", "key", "create", "--json", "--user", "root"))

    def admin(self, *words: object) -> str:
        return must([claudefs(), *words, "--cluster", self.pg.cluster_file], env=clean_environment(self.pg.work)).out

    def anonymous(self, path: str, *options: str) -> Reply:
        done = must(["curl", "-sS", "--noproxy", "*", "-w", "%{stderr}%{http_code} %{header_json}", *options,
                     f"{self.gateway.url}/{path}"], 150)
        status, headers = done.err.split(" ", 1)
        return Reply(int(status), done.out, json.loads(headers))

    def request(self, method: str, path: str, body: str = "", *headers: str) -> Reply:
        """It must succeed."""
        options = [word for header in ("x-amz-content-sha256: UNSIGNED-PAYLOAD", *headers) for word in ("-H", header)]
        reply = self.anonymous(path, "--aws-sigv4", "aws:amz:us-east-1:s3", "-X", method, "--data-binary", body,
                               "--user", "{access_key}:{secret_key}".format(**self.key), *options)
        check(reply.status < 300, f"{method} {path}: {reply.status} {reply.body}")
        return reply

    def add_bucket(self, name: str, versioned: bool = False, policy: str = "") -> None:
        self.admin("s3", "bucket", "add", name, f"default/{name}")
        if versioned:
            self.request("PUT", f"{name}?versioning=", VERSIONING)
        if policy:
            self.request("DELETE", f"{name}?publicAccessBlock=")
            self.request("PUT", f"{name}?policy=", policy)


class S3Cluster:
    """The bucket `data` is the directory `data` of the playground's mount."""

    def __init__(self, work: str) -> None:
        if not (PROGRAMS / "aws").exists():
            raise Skip("there are no S3 clients: install micromamba, then run tools/setup")
        self.pg = Playground(work, size="2GiB").up()
        self.directory = Path(self.pg.mount, "data")
        self.admin("bucket", "add", "data", "default/data")
        self.directory.chmod(0o777)
        self.key = self.create_key("root")
        self.plain, self.secure = S3Gateway(self.pg, "s3-http", "--http"), S3Gateway(self.pg, "s3-https")
        self.certificate = os.path.join(self.pg.directory, "s3/certificate.pem")

    def admin(self, *words: str) -> str:
        return must([claudefs(), "s3", *words, "--cluster", self.pg.cluster_file],
                    env=clean_environment(self.pg.work)).out

    def create_key(self, user: str, *options: str) -> dict[str, str]:
        return json.loads(self.admin("key", "create", "--json", "--user", user, *options))

    def environment(self, **more: str) -> dict[str, str]:
        """With a key, a region and no proxy, so that clients reach nothing but the gateways."""
        inherited = {name: value for name, value in clean_environment(self.pg.work).items()
                     if not re.match(r"AWS_|RCLONE_|PYTHON|\w*_proxy$|\w*_CA_BUNDLE$", name, re.I)}
        return dict(inherited, AWS_ACCESS_KEY_ID=self.key["access_key"], AWS_SECRET_ACCESS_KEY=self.key["secret_key"],
                    AWS_REGION="us-east-1", AWS_DEFAULT_REGION="us-east-1", AWS_EC2_METADATA_DISABLED="true",
                    SSL_CERT_FILE=self.certificate, **more)

    def run(self, program: str, *arguments: object, **variables: str) -> str:
        return must([PROGRAMS / program, *arguments], 600, env=self.environment(**variables), cwd=self.pg.work).out

    def boto3(self, step: str, names: int = 0) -> str:
        """Runs a function of s3_steps.py, in the Python that has boto3."""
        setup = {"http": self.plain.url, "https": self.secure.url, "certificate": self.certificate,
                 "metrics": self.plain.metrics, "pid": self.plain.process.pid, "mount": self.pg.mount,
                 "cluster": self.pg.cluster_file, "names": names}
        return self.run("python", "-B", os.path.join(HERE, "s3_steps.py"), step, S3_SETUP=json.dumps(setup),
                        CLAUDEFS_BIN=claudefs())

    def finish(self) -> None:
        self.plain.stop()
        self.secure.stop()
        self.pg.fsck()
        self.pg.destroy()
