"""With four reactors, the library and the gateways answer from loans, and follow each change that a mount makes."""
import base64
import hashlib
import hmac
import http.client
import json
import os
import re
import shutil
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib import ROOT, Playground, Skip, check, claudefs, clean_environment, free_ports, metrics, must, noise, wait_for
from nfs4_client import GETFH, LOOKUP, Session
from s3_gateways import S3Gateway
from test_libraries import environment
from test_nfs import Gateway, export

SCENARIO = {"area": "client", "limit": 300, "gate": True}
NAMES = [f"set/part/{number}" for number in range(24)]

LOADER = """
import os, sys
from concurrent.futures import ThreadPoolExecutor
import claudefs

mount, names = sys.argv[1], sys.argv[2:]

def expected(name):
    with open(f"{mount}/{name}", "rb") as file:
        return file.read()

def load(name):
    with client.open(name) as file:
        return client.stat(name).st_size, file.read()

def write(number):
    with client.open_raw(f"out{number}", "wb") as file:
        for block in range(200):
            file.pwrite(bytes([block]) * 1000, block * 1000)
        assert file.stat().st_size == 200_000

with claudefs.Client(root="library") as client, ThreadPoolExecutor(8) as pool:
    for change in range(3):
        wanted = [(len(content), content) for content in map(expected, names)]
        assert list(pool.map(load, names * 5)) == wanted * 5
        os.rename(f"{mount}/{names[0]}", f"{mount}/swap")
        os.rename(f"{mount}/{names[1]}", f"{mount}/{names[0]}")
        os.rename(f"{mount}/swap", f"{mount}/{names[1]}")
        with open(f"{mount}/{names[2]}", "ab") as file:
            file.write(b"more")
    large = expected("large")
    with client.open_raw("large") as file:
        for _ in range(3):
            reads = [(file, at * 7919 * 1021 % (len(large) - 4096), bytearray(4096)) for at in range(64)]
            assert client.read_batch(reads) == [4096] * 64
            assert all(buffer == large[at:at + 4096] for _, at, buffer in reads)
    assert [content for _, content in pool.map(load, ["large"] * 3)] == [large] * 3
    list(pool.map(write, range(4)))
    assert all(expected(f"out{n}") == b"".join(bytes([block]) * 1000 for block in range(200)) for n in range(4))
    os.rename(f"{mount}/set", f"{mount}/gone")
    assert not any(pool.map(client.exists, names))
"""


def fill(top: Path) -> Path:
    (top / "set/part").mkdir(parents=True)
    for number, name in enumerate(NAMES):
        (top / name).write_bytes(noise(name, 100 + 9000 * number))
    (top / "large").write_bytes(noise("large", 5 * 2**20))
    for path in (top, *top.rglob("*")):
        path.chmod(0o755)
    return top


def library(pg: Playground) -> str:
    top = fill(Path(pg.mount, "library"))
    env = dict(environment(pg), PYTHONPATH=os.path.join(ROOT, "python"), CLAUDEFS_LOG_LEVEL="info")
    log = must([sys.executable, "-c", LOADER, top, *NAMES], 120, env=env).err
    uses, calls = map(int, re.search(r"loan_uses=(\d+) main_calls=(\d+)", log).groups())
    check(uses > 200, f"only {uses} uses of loans")
    return f"{uses} uses of loans, {calls} calls of the main reactor"


def signed(gateway: S3Gateway, key: dict[str, str], name: str, method: str = "GET",
           body: bytes = b"") -> tuple[int, bytes]:
    host, path = gateway.url.removeprefix("http://"), "/data/" + name
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    headers = {"host": host, "x-amz-content-sha256": "UNSIGNED-PAYLOAD", "x-amz-date": now}
    lines, scope = "".join(f"{each}:{value}\n" for each, value in headers.items()), now[:8] + "/r/s3/aws4_request"
    canonical = hashlib.sha256("\n".join([method, path, "", lines, ";".join(headers), "UNSIGNED-PAYLOAD"]).encode())
    digest = ("AWS4" + key["secret_key"]).encode()
    for part in (*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{canonical.hexdigest()}"):
        digest = hmac.digest(digest, part.encode(), "sha256")
    headers["authorization"] = (f"AWS4-HMAC-SHA256 Credential={key['access_key']}/{scope}, "
                                f"SignedHeaders={';'.join(headers)}, Signature={digest.hex()}")
    connection = http.client.HTTPConnection(host, timeout=60)
    if body:
        headers["content-md5"] = base64.b64encode(hashlib.md5(body).digest()).decode()
    connection.request(method, path, body or None, headers)
    with connection.getresponse() as response:
        return response.status, response.read()


def follows_mount(top: Path, get, uses) -> str:
    """`get` returns a file's content as another user than its owner, or None if that is refused."""
    def load_all() -> None:
        names = [*NAMES, "large"]
        with ThreadPoolExecutor(4) as pool:
            check(list(pool.map(get, names)) == [(top / name).read_bytes() for name in names], "wrong content")

    load_all()
    wait_for(lambda: load_all() or uses() > 100, 60, "uses of loans")
    name = NAMES[3]
    for path in (top / name, top / "set/part"):
        path.chmod(0o700)
        check(all(get(name) is None for _ in range(4)), f"the mode of {path} is ignored")
        path.chmod(0o755)
        check(all(get(name) == (top / name).read_bytes() for _ in range(7)), "wrong content")
    (top / name).write_bytes(b"new")
    check(all(get(name) == b"new" for _ in range(7)), "old content")
    return f"{uses():.0f} uses of loans"


def s3(pg: Playground) -> str:
    def admin(*words: str) -> str:
        return must([claudefs(), "s3", *words, "--cluster", pg.cluster_file], env=clean_environment(pg.work)).out

    def get(name: str) -> bytes | None:
        status, body = signed(gateway, key, name)
        check(status in (200, 403), f"{status} {body[:300]}")
        return body if status == 200 else None

    top = fill(Path(pg.mount, "s3"))
    admin("bucket", "add", "data", "default/s3")
    key = json.loads(admin("key", "create", "--json", "--user", "nobody"))
    gateway = S3Gateway(pg, "s3", "--http")
    try:
        outcome = follows_mount(top, get, lambda: metrics(gateway.metrics)["claudefs_s3_loan_uses_total"])
        check(signed(gateway, key, "large", "HEAD") == (200, b""), "HEAD fails")
        check(signed(gateway, key, ".snapshots/x")[0] == 404, "the main reactor does not take over")
        (top / "set").chmod(0o777)
        for size in (100, 20_000, 5 * 2**20 + 1):
            content = noise("upload", size)
            check(signed(gateway, key, "set/upload", "PUT", content) == (200, b""), f"a PUT of {size} bytes fails")
            check((top / "set/upload").read_bytes() == content, f"a PUT of {size} bytes stores others")
        admin("key", "remove", key["access_key"])
        check(all(get(NAMES[3]) is None for _ in range(4)), "a removed key still works")
    finally:
        gateway.stop()
    return outcome


def nfs(pg: Playground) -> str:
    def get(name: str) -> bytes | None:
        done = subprocess.run(["nfs-cat", gateway.url("/default/nfs/" + name, 4711)], capture_output=True, timeout=60,
                              check=False)
        return done.stdout if done.returncode == 0 else None

    def get_by_version_4(name: str) -> bytes | None:
        with turn:
            handle = root
            for part in name.split("/"):
                handle = handle and session.lookup(handle, part)
            return handle and session.read(handle)

    def uses() -> float:
        return metrics(page)["claudefs_nfs_loan_uses_total"]

    if shutil.which("nfs-cat") is None:
        raise Skip("there is no client library: install libnfs-utils")
    top, page = fill(Path(pg.mount, "nfs")), f"127.0.0.1:{free_ports(1)[0]}"
    export(pg, "add", "default/nfs", "--to", "127.0.0.1")
    gateway = Gateway(pg, options=("--metrics", page)).start()
    try:
        session, turn = Session(gateway.port, "default"), threading.Lock()
        root = session.must(session.next_sequence(), *session.walk(), (LOOKUP, "nfs"), (GETFH,))[76:]
        version_3, before = follows_mount(top, get, uses), uses()
        wait_for(lambda: get_by_version_4(NAMES[0]) and uses() > before + 20, 60, "the loan of a new session", 0.2)
        return f"NFS 3: {version_3}; NFS 4: {follows_mount(top, get_by_version_4, lambda: uses() - before)}"
    finally:
        gateway.stop()


def run(context) -> None:
    pg = Playground(context.work).up()
    os.environ["CLAUDEFS_REACTORS"] = "4"
    for step in (library, s3, nfs):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, pg, limit=150)
    pg.destroy()
