"""Users' files are read as Windows editors save them, and keys that were stored with a byte order mark still unlock."""
import base64
import json
import os
from pathlib import Path
from typing import Any
from unittest.mock import patch

from gateway import Gateway
from key_steps import PASSPHRASE, admin, keys
from lib import Playground, check, claudefs, clean_environment, free_ports, must, noise, read_page, release, wait_for
from s3_gateways import S3Gateway
from stores import Store
from test_keys import Server
from test_restore import copies_of

SCENARIO = {"area": "admin", "limit": 600, "gate": ["servers", "commands", "released_keys"]}
ENCODINGS = ("utf-8", "utf-16-le", "utf-16-be")
WORDS = PASSPHRASE + " \u00e4\U0001f511"


def saved(work: str, name: str, text: str, encoding: str) -> str:
    """With a byte order mark and CRLF."""
    path = Path(work, name)
    path.write_bytes(("\ufeff" + text.replace("\n", "\r\n")).encode(encoding))
    path.chmod(0o600)
    return str(path)


def certificate(work: str) -> tuple[str, str]:
    files = Path(work, "plain.pem"), Path(work, "plain.key")
    must(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=localhost", "-out", files[0],
          "-keyout", files[1], "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1"])
    return files[0].read_text(), files[1].read_text()


def unlocks(pg: Playground, server: Server, *options: str, **variables: str) -> None:
    server.kill()
    server.start("is locked")
    admin(pg, "unlock", *options, **variables)
    server.wait("serving")


def servers(work: str) -> None:
    """What is set from such a file must also work with the plain text."""
    pg = Playground(work, "servers", nodes=1, size="512MiB", mount=False).up()
    pg.down()
    server, (pem, key), cluster = Server(pg), certificate(work), Path(pg.cluster_file).read_text()
    port, closed = free_ports(2)
    server.arguments[server.arguments.index("off")] = f"127.0.0.1:{port}"
    operator_key = noise("key", 32).hex()
    texts = {"metrics-certificate": pem, "metrics-key": key, "metrics-token-file": "token\n",
             "alert-secret-file": base64.b64encode(noise("secret", 32)).decode() + "\n",
             "operator-key-file": operator_key + "\n",
             "store-credentials": "[default]\naws_access_key_id = a\naws_secret_access_key = b\n"}
    for encoding in ENCODINGS:
        lines = [f'{option} = "{saved(work, option, text, encoding)}"' for option, text in texts.items()]
        lines += ["metrics-tls = true", f'alert-webhook = "http://127.0.0.1:{closed}/"']
        saved(work, server.config.name, "\n".join(lines), encoding)
        saved(pg.directory, "cluster.toml", cluster, encoding)
        server.start()
        check(read_page(port, "token", pem)[0] == 200, f"the metrics token in {encoding} is misread")
        keys(pg, "rewrap", "--to", "key-file")
        server.kill()
        Path(work, "operator-key-file").write_text(operator_key)
        server.start()
        file = saved(work, "passphrase", WORDS + "\n", encoding)
        keys(pg, "rewrap", "--to", "passphrase", "--passphrase-file", file)
        unlocks(pg, server, CLAUDEFS_PASSPHRASE=WORDS)
        keys(pg, "rewrap", "--to", "cluster-file")
        server.kill()
    server.start()
    pg.wait_level()
    admin(pg, "keys", "secret", "begin")
    server.kill()


def commands(work: str) -> None:
    pg = Playground(work, "commands", nodes=1, size="512MiB", mount=False).up()
    pg.wait_level()
    web, (pem, key) = Gateway(pg), certificate(work)
    admin(pg, "s3", "bucket", "add", "cold", "default/cold")
    access = json.loads(admin(pg, "s3", "key", "create", "--user", "0:0", "--json"))
    credentials = {"AWS_ACCESS_KEY_ID": access["access_key"], "AWS_SECRET_ACCESS_KEY": access["secret_key"]}
    export, trust = admin(pg, "audit", "export"), Path(web.state, "certificate.pem")
    share = ("# Start of `claudefs smb share`, which overwrites changes.\n[lab]\n  path = /lab\n"
             "# End of `claudefs smb share`.\n")
    for encoding in ENCODINGS:
        own = saved(work, "own.pem", pem, encoding)
        s3 = S3Gateway(pg, "s3", "--certificate", own, "--key", saved(work, "own.key", key, encoding))
        must([claudefs(), "tier", "test", "--endpoint", s3.url, "--bucket", "cold", "--size", "64KiB",
              "--ca-file", own], 120, env=clean_environment(work) | credentials | {"no_proxy": "*"})
        s3.stop()
        web.restart("--certificate", saved(work, "web.pem", trust.read_text(), encoding),
                    "--key", saved(work, "web.key", trust.with_name("key.pem").read_text(), encoding))
        body = saved(work, "body", json.dumps({"name": "admin", "password": web.password}, indent=1), encoding)
        must(["curl", "--noproxy", "*", "--fail-with-body", "--cacert", trust, "--data-binary", f"@{body}",
              "-H", "Content-Type: application/json", web.url + "api/v1/session"])
        admin(pg, "audit", "verify", "--file", saved(work, "export", export, encoding))
        listed = must([claudefs(), "smb", "list", "--smb-conf", saved(work, "smb.conf", share, encoding)]).out
        check("/lab" in listed, f"smb.conf in {encoding} is misread: {listed}")
    token = admin(pg, "client", "token", "--name", "gpu-17").split()[0]
    must([claudefs(), "enroll", pg.address(1), "--token", f"\ufeff{token}\r", "--out", Path(work, "client.toml")])
    pg.destroy()


def released_keys(work: str) -> None:
    """The release took the mark and the bytes of UTF-16 for a part of the key."""
    older, key = release("CLAUDEFS_0_4_0"), noise("key", 32).hex()
    for encoding in ENCODINGS[:2]:
        with patch.dict(os.environ, CLAUDEFS_BIN=older):
            pg = Playground(work, encoding, nodes=1, size="512MiB", mount=False).up()
            pg.down()
            server = Server(pg)
            server.config.write_text(f'operator-key-file = "{saved(work, "key", key + chr(10), encoding)}"')
            server.start()
            keys(pg, "rewrap", "--to", "key-file")
            server.kill()
        server.start()
        file = saved(work, "passphrase", WORDS + "\n", encoding)
        if encoding == "utf-8":  # a new first key takes over the mark
            server.kill()
            saved(work, "key", f"{key[::-1]}\n{key}\n", encoding)
            server.start()
        with patch.dict(os.environ, CLAUDEFS_BIN=older):
            keys(pg, "rewrap", "--to", "passphrase", "--passphrase-file", file)
        unlocks(pg, server, "--passphrase-file", file)
        if encoding == "utf-8":
            unlocks(pg, server, CLAUDEFS_PASSPHRASE=WORDS)
        server.kill()


def store_passphrases(work: str) -> None:
    store = Store(work).start()
    pg = Playground(work, "tier", nodes=1, size="512MiB", mount=False).up().admit_older_clients()
    plain = Path(work, "plain")
    plain.write_text(WORDS)
    for program in (claudefs(), release("CLAUDEFS_0_4_0")):
        for encoding in ENCODINGS:
            file = saved(work, "passphrase", WORDS + "\n", encoding)
            must([program, "tier", "set", *store.options(), "--cluster", pg.cluster_file, "--key-file", file], 120,
                 env=store.environment())
            wait_for(lambda: copies_of(pg), 180, "a backup", 0.5)
            for given in (file, plain) if program == claudefs() or encoding == "utf-8" else (file,):
                done = store.tier("copies", "--key-file", given)
                check(done.code == 0, f"{given} does not open what {program} stored from {encoding}: {done.err}")
    pg.destroy()
    store.stop()


def run(context: Any) -> None:
    for step in (servers, commands, released_keys, store_passphrases):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, context.work, limit=300)
