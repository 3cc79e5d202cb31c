"""S3 servers that the tests run, with the bucket `cold`: s3rver, and MinIO and Swift, which check signatures."""
import os
import pickle
import subprocess
import urllib.parse
from xml.etree import ElementTree

from lib import HERE, ROOT, Skip, call, claudefs, clean_environment, free_ports, kill_group, must, wait_for

S3RVER = os.path.join(ROOT, "build/npm/node_modules/.bin/s3rver")
MINIO = os.path.join(ROOT, "build/conda/bin/minio")


class Store:
    """s3rver knows access keys, and does not check signatures."""

    key, secret = "S3RVER", "not-to-be-seen"
    says_to_wrong_key = "does not know this access key"
    host = "127.0.0.1"

    def __init__(self, work):
        self.work = work
        self.process = None
        self.port = free_ports(5)[0]  # where clients reach it: a test may put a relay before the server
        self.own_port = self.port
        self.check_installed()

    def check_installed(self):
        if not os.path.exists(S3RVER):
            raise Skip("there is no s3rver: install npm, then run tools/setup")

    def command(self):
        return ["node", "--openssl-legacy-provider",  # s3rver encrypts the continuation tokens of listings with DES
                S3RVER, "--directory", os.path.join(self.work, "s3"), "--port", str(self.own_port), "--address", self.host,
                "--configure-bucket", "cold"]

    def start(self):
        log = open(os.path.join(self.work, "s3.log"), "a")
        self.process = subprocess.Popen(self.command(), stdout=log, stderr=log, stdin=subprocess.DEVNULL, start_new_session=True)
        wait_for(lambda: self.tier("test", "--size", "4KiB").code == 0, 90, "an S3 server")
        return self

    def stop(self):
        kill_group(self.process)
        self.process.wait(20)

    def environment(self, **more):
        return dict(clean_environment(self.work), AWS_ACCESS_KEY_ID=self.key, AWS_SECRET_ACCESS_KEY=self.secret, **more)

    def options(self, bucket="cold"):
        return ["--endpoint", "http://%s:%d" % (self.host, self.port), "--bucket", bucket]

    def tier(self, verb, *more, bucket="cold", **variables):
        """`claudefs tier VERB` with this store."""
        return call([claudefs(), "tier", verb] + self.options(bucket) + list(more), 60, env=dict(self.environment(), **variables))

    def objects(self):
        """Name -> size."""
        top = os.path.join(self.work, "s3", "cold")
        return {os.path.relpath(os.path.join(at, name), top).removesuffix("._S3rver_object"): os.path.getsize(os.path.join(at, name))
                for at, _, names in os.walk(top) for name in names if name.endswith("._S3rver_object")}


class MinioStore(Store):
    """MinIO. It also has conditional writes, versioning and object lock."""

    key, secret = "tester", "not-to-be-seen"
    says_to_wrong_key = "the secret key does not belong to the access key"

    def check_installed(self):
        if not os.path.exists(MINIO):
            raise Skip("there is no MinIO: install micromamba, then run tools/setup")

    def command(self):
        data = os.path.join(self.work, "minio")
        os.makedirs(os.path.join(data, "cold"), exist_ok=True)
        return ["env", "HOME=" + self.work, "MINIO_ROOT_USER=" + self.key, "MINIO_ROOT_PASSWORD=" + self.secret,
                "MINIO_UPDATE=off", "MINIO_BROWSER=off",
                MINIO, "server", "--quiet", "--address", "%s:%d" % (self.host, self.own_port), data]

    def request(self, method, path, query=None, body=None, curl=()):
        """Sends a signed request for BUCKET[/KEY], past any relay. Returns the response as text."""
        url = "http://%s:%d/%s?%s" % (self.host, self.own_port, urllib.parse.quote(path),
                                      urllib.parse.urlencode(sorted((query or {}).items()), quote_via=urllib.parse.quote))
        upload = [] if body is None else ["--data-binary", "@-", "-H", "Content-Type: application/octet-stream"]
        return must(["curl", "-sS", "--fail-with-body", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3",
                     "--user", self.key + ":" + self.secret, "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD",
                     "-X", method, *upload, *curl, url.rstrip("?")], data=body).out

    def objects(self, bucket="cold"):
        sizes = {}
        while True:
            page = ElementTree.fromstring(self.request("GET", bucket, {"list-type": 2, "start-after": max(sizes, default="")}))
            sizes.update((item.findtext("{*}Key"), int(item.findtext("{*}Size"))) for item in page.findall("{*}Contents"))
            if page.findtext("{*}IsTruncated") != "true":
                return sizes

    def lose(self, name):
        self.request("DELETE", "cold/" + name)


class CheckingStore(Store):
    """OpenStack Swift."""

    key, secret = "test:tester", "testing"
    says_to_wrong_key = "the secret key does not belong to the access key"

    def check_installed(self):
        if not os.path.exists("/usr/lib/python3/dist-packages/swift"):
            raise Skip("there is no Swift: install the package python3-swift")

    def command(self):
        return [os.path.join(HERE, "swift_store.py"), os.path.join(self.work, "swift"), str(self.own_port), "cold"]

    def objects(self):
        return {name: size for name, (size, _) in self.files().items()}

    def lose(self, name):
        """As if its disk had: nobody has deleted it."""
        os.unlink(self.files()[name][1])

    def files(self):
        """Name -> size, path."""
        out = {}
        for at, _, names in os.walk(os.path.join(self.work, "swift", "devices", "disk", "objects")):
            for path in [os.path.join(at, name) for name in names if name.endswith(".data")]:
                try:
                    name = pickle.loads(os.getxattr(path, "user.swift.metadata"))[b"name"]
                    out[name.decode().split("/cold/", 1)[1]] = os.path.getsize(path), path
                except FileNotFoundError:  # deleted meanwhile
                    pass
        return out
