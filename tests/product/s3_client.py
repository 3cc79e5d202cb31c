"""Requests to a site's S3 gateway as any caller. Signed here, since a check makes hundreds; printed for curl."""
import contextlib
import hashlib
import hmac
import http.client
import shlex
import time
from typing import NamedTuple
from urllib.parse import quote, urlencode
from xml.etree import ElementTree

from s3_gateways import S3Gateway

from product.model.users import USERS
from product.violation import PATIENCE, TRUTH, require

PAYLOAD = "UNSIGNED-PAYLOAD"


class Reply(NamedTuple):
    status: int
    body: bytes
    headers: object
    command: str

    @property
    def error(self):
        return f"{self.command}: {self.status} {self.body[-400:].decode(errors='replace')}" * (self.status >= 300)

    def texts(self, tag):
        return [element.text for element in ElementTree.fromstring(self.body).iterfind(".//{*}" + tag)]


def authorization(key, method, path, query, headers):
    """Signature version 4."""
    names, scope = ";".join(sorted(headers)), f"{headers['x-amz-date'][:8]}/us-east-1/s3/aws4_request"
    lines = "".join(f"{name}:{headers[name]}\n" for name in sorted(headers))
    request = hashlib.sha256("\n".join((method, path, query, lines, names, PAYLOAD)).encode()).hexdigest()
    signature = ("AWS4" + key["secret_key"]).encode()
    for text in (*scope.split("/"), f"AWS4-HMAC-SHA256\n{headers['x-amz-date']}\n{scope}\n{request}"):
        signature = hmac.digest(signature, text.encode(), "sha256")
    return (f"AWS4-HMAC-SHA256 Credential={key['access_key']}/{scope}, SignedHeaders={names}, "
            f"Signature={signature.hex()}")


class Client:
    def __init__(self, world, site):
        self.world, self.site = world, site
        self.keys = {user.name: self.create_key(user) for user in USERS.values()}
        self.gateway = self.serve("s3")

    def serve(self, name, *options):
        gateway = S3Gateway(self.site, name, "--http", *options)
        self.world.record(shlex.join(["claudefs", *gateway.command[1:]]) + " & sleep 2")
        return gateway

    def create_key(self, user, *options):
        """The users have no accounts, so a key has only the primary group."""
        key = self.world.admin(self.site, "s3 key create", "--user", f"{user.uid}:{user.gid}", *options, "--json")
        name = f"KEY{self.world.number()}"
        self.world.name_output(name, "{access_key}:{secret_key}".format(**key),
                               """jq -r '.access_key + ":" + .secret_key'""")
        self.world.variables |= {key["access_key"]: f"${{{name}%:*}}", key["secret_key"]: f"${{{name}#*:}}"}
        return key

    def send(self, user, method, path, query=None, body=b"", source=None, headers=None, key=None):
        """`source` is a local file that holds the body."""
        key, headers = key or user and self.keys[user.name], dict(headers or {})
        path, query = "/" + quote(path), urlencode(sorted((query or {}).items()), quote_via=quote)
        target, address = path + ("?" + query) * bool(query), self.gateway.url.removeprefix("http://")
        words = ["curl", "-X", method, self.gateway.url + target]
        if key:
            headers["x-amz-content-sha256"] = PAYLOAD
            words += ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "{access_key}:{secret_key}".format(**key)]
        words += [word for name, value in headers.items() for word in ("-H", f"{name}: {value}")]
        words += ["--data-binary", f"@{source}" if source else body.decode()] if source or body else []
        command = f"{shlex.join(words)}  # {user.name if user else 'anonymous'}"
        self.world.record(command)
        if key:
            headers |= {"host": address, "x-amz-date": time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())}
            headers["authorization"] = authorization(key, method, path, query, headers)
        with contextlib.closing(http.client.HTTPConnection(address, timeout=PATIENCE)) as connection:
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):  # a refusal may come before the body
                connection.request(method, target, body, headers)
            response = connection.getresponse()
            return Reply(response.status, response.read(), response.headers, command)

    def must(self, user, method, path, query=None, *more, **options):
        reply = self.send(user, method, path, query, *more, **options)
        require(not reply.error, TRUTH, f"S3 {method} {' '.join(query or ())} fails without a cause", reply.error)
        return reply
