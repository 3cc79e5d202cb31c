"""Temporary credentials come from an instance role, web identity or a command, and are renewed before they expire.

Every profile and environment here names the mock issuer on loopback, so nothing asks a real metadata service.
"""
import json
import threading
import time
from http.server import ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs

from bad_cluster import one_line
from lib import Playground, call, check, claudefs, clean_environment, wait_for
from tier_steps import Handler, MockBucket

SCENARIO = {"area": "store", "limit": 300, "gate": True}

ROLE, IDENTITY = "arn:aws:iam::1:role/cold", "header.a+b/c=.signature"
ROLES = "/latest/meta-data/iam/security-credentials/"


class IssuerHandler(Handler):
    def do_PUT(self):
        self.server.requests += 1
        if self.path != "/latest/api/token" or "X-aws-ec2-metadata-token-ttl-seconds" not in self.headers:
            return self.reply(400)
        self.reply(200, b"session")

    def do_GET(self):
        if self.path == "/container" and self.headers["Authorization"] == IDENTITY:
            return self.reply(200, json.dumps(self.server.issue("Token")).encode())
        if self.headers["X-aws-ec2-metadata-token"] != "session":
            return self.reply(401)
        if not self.server.has_role or self.path not in (ROLES, ROLES + "cold"):
            return self.reply(404)
        self.reply(200, b"cold" if self.path == ROLES else json.dumps(self.server.issue("Token")).encode())

    def do_POST(self):
        form = parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
        if form != {"Action": ["AssumeRoleWithWebIdentity"], "Version": ["2011-06-15"], "RoleArn": [ROLE],
                    "RoleSessionName": ["claudefs"], "WebIdentityToken": [IDENTITY]}:
            return self.refuse(400, "InvalidIdentityToken")
        fields = "".join(f"<{name}>{value}</{name}>" for name, value in self.server.issue("SessionToken").items())
        self.reply(200, f"<Result><Credentials>{fields}</Credentials></Result>".encode())


class Issuer(ThreadingHTTPServer):
    """Has another address than the bucket, so that `no_proxy` can tell them apart."""

    def __init__(self, work, lifetime):
        super().__init__(("127.0.0.2", 0), IssuerHandler)
        self.work, self.lifetime, self.requests, self.issued, self.has_role = work, lifetime, 0, 0, True
        self.time_format = "%Y-%m-%dT%H:%M:%SZ"
        self.url = f"http://127.0.0.2:{self.server_port}"
        self.variables = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": self.url, "AWS_ENDPOINT_URL_STS": self.url,
                          "AWS_EC2_METADATA_DISABLED": "true", "no_proxy": "*"}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def issue(self, token_name):
        self.issued += 1
        return {"AccessKeyId": f"KEY{self.issued}", "SecretAccessKey": "secret", token_name: f"token+/{self.issued}",
                "Expiration": time.strftime(self.time_format, time.gmtime(time.time() + self.lifetime))}

    def profile(self, lines):
        path = Path(self.work, "profile")
        path.write_text(f"[default]\nec2_metadata_service_endpoint = {self.url}\n{lines}\n")
        return str(path)

    def run(self, *arguments, profile="", **variables):
        plain = {name: value for name, value in clean_environment(self.work).items() if not name.startswith("AWS_")}
        return call([claudefs(), *arguments], 120, env=plain | self.variables | variables |
                    {"AWS_SHARED_CREDENTIALS_FILE": self.profile(profile)})


def commands(work):
    bucket, issuer = MockBucket(work), Issuer(work, 3600)
    instance, token = "credential_source = Ec2InstanceMetadata", Path(work, "token")
    web = f"web_identity_token_file = {token}"

    def test(profile="", **variables):
        return issuer.run("tier", "test", *bucket.options(), "--size", "4KiB", profile=profile, **variables)

    def signs_with(key, done):
        check(done.code == 0 and "credentials expire in" in done.err, f"tier test: {done.err}")
        check(bucket.writers == {key} and bucket.tokens == {"token+/" + key[3:]}, f"{bucket.writers} {bucket.tokens}")
        bucket.writers.clear()
        bucket.tokens.clear()

    one_line(test(), "set AWS_ACCESS_KEY_ID")
    one_line(test(f"{instance}\nrole_arn = {ROLE}"), "second role")
    keys = "aws_access_key_id = base\naws_secret_access_key = secret"
    one_line(test(f"{keys}\nrole_arn = {ROLE}\nsource_profile = default"), "second role")
    Path(work, "config").write_text(f"[default]\nrole_arn = {ROLE}\nsource_profile = default\n")
    one_line(test(keys, AWS_CONFIG_FILE=f"{work}/config"), "second role")
    one_line(test(web), "needs role_arn")
    check(issuer.requests == 0, "the metadata service was asked although no profile names it")
    # As a proxy, the mock gets whole URLs, and refuses them.
    signs_with("KEY1", test(instance, http_proxy=issuer.url, no_proxy=bucket.host))
    issuer.has_role = False
    one_line(test(instance), "attach a role")

    token.write_text(IDENTITY + "\n")
    signs_with("KEY2", test(f"{web}\nrole_arn = {ROLE}"))
    signs_with("KEY3", test(AWS_WEB_IDENTITY_TOKEN_FILE=str(token), AWS_ROLE_ARN=ROLE))
    token.write_text("expired")
    one_line(test(f"{web}\nrole_arn = {ROLE}"), "InvalidIdentityToken")

    issuer.has_role, issuer.time_format = True, "%Y-%m-%d %H:%M:%S+00:00"
    signs_with("KEY4", test(instance))
    issuer.time_format = "%d %b %Y"
    one_line(test(instance), "Expiration must have the form")

    issuer.time_format = "%Y-%m-%dT%H:%M:%SZ"
    container = {"AWS_CONTAINER_CREDENTIALS_FULL_URI": issuer.url + "/container"}
    token.write_text(IDENTITY)
    signs_with("KEY6", test(**container, AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=str(token)))
    signs_with("KEY7", test("credential_source = EcsContainer", **container,
                            AWS_CONTAINER_AUTHORIZATION_TOKEN=IDENTITY))
    one_line(test(**container), "container role")


def long_command(work, also=""):
    """The bucket holds back its first answer until the command has run its credential_process again."""
    bucket, issuer, runs = MockBucket(work), Issuer(work, 4), Path(work, "runs")
    script = Path(work, "print-keys")
    runs.write_text("")
    script.write_text(f"""echo >> {runs}
{also}
printf '{{"AccessKeyId": "RUN%s", "SecretAccessKey": "s", "Expiration": "%s"}}' \\
    $(wc -l < {runs}) $(date -u -d '4 sec' +%FT%TZ)
""")
    bucket.before_put = lambda: wait_for(lambda: len(runs.read_text()) >= 3, 60, "two renewals")
    done = issuer.run("tier", "test", *bucket.options(), "--size", "4KiB", profile=f"credential_process = sh {script}")
    check(done.code == 0 and bucket.last_signer not in ("RUN1", None), f"signed by {bucket.last_signer}: {done.err}")


def lingering_child(work):
    """The first renewal leaves a process behind that holds its output open, as an agent may."""
    child = f"timeout 150 sh -c 'while [ -f {work}/runs ]; do sleep 1; done' 2> /dev/null"
    try:
        long_command(work, f"if [ $(wc -l < {work}/runs) = 2 ]; then {child} & fi")
    finally:
        Path(work, "runs").unlink()


def server(work):
    bucket, issuer = MockBucket(work), Issuer(work, 4)
    instance = "credential_source = Ec2InstanceMetadata"
    own = Path(issuer.profile(instance)).rename(Path(work, "own"))
    pg = Playground(work, nodes=1, mount=False, size="400MiB")
    pg.variables = issuer.variables | {"CLAUDEFS_STORE_CREDENTIALS": str(own)}
    pg.up()
    done = bucket.tier("set", "--cluster", pg.cluster_file)
    check(done.code == 0, f"tier set: {done.err}")
    issuer.has_role = False
    log = Path(pg.node_directory(1), "log")
    wait_for(lambda: "cannot renew the credentials" in log.read_text(), 60, "a warning")
    before = issuer.issued
    issuer.has_role = True
    wait_for(lambda: any(key.startswith("KEY") and int(key[3:]) > before for key in set(bucket.writers)), 150,
             "a backup with renewed credentials", 0.5)
    check("token+/" not in log.read_text(), "the log shows a token")
    pg.destroy()


def run(context):
    for step in (commands, long_command, server) + (() if context.size == "quick" else (lingering_child,)):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, context.work, limit=240)
    return ""
