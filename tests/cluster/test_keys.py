"""A new node's disk shows no names or contents, and only the operator's key unlocks it."""
import subprocess
from pathlib import Path
from typing import Any

from bad_cluster import one_line
from key_steps import PASSPHRASE, admin, attempt, check_samples, data_directories, keys, leaks, of_nodes, write_sample
from lib import Playground, check, claudefs, clean_environment, noise, wait_for
from snapshot_tools import wait_for_audit
from test_damaged_log import checksums

SCENARIO = {"area": "admin", "limit": 240, "gate": True}


class Server:
    """Runs the playground's only node with a configuration file."""

    def __init__(self, pg: Playground) -> None:
        self.pg = pg
        self.config, self.log = Path(pg.work, "server.toml"), Path(pg.work, "server.log")
        self.arguments = ["server", "--config", str(self.config), "--data", pg.data(1), "--size", pg.size,
                          "--metrics", "off", "--log-file", str(self.log)]
        self.config.write_text("")

    def start(self, until: str = "serving") -> None:
        self.log.write_text("")
        self.process = subprocess.Popen([claudefs(), *self.arguments, "--cluster", self.pg.cluster_file],
                                        env=clean_environment(self.pg.work), stdin=subprocess.DEVNULL)
        self.wait(until)

    def wait(self, text: str) -> None:
        wait_for(lambda: text in self.log.read_text(), 60, f"'{text}' in the server's log", 0.05)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait(30)

    def refuses(self, *words: str) -> None:
        before = checksums(Path(self.pg.data(1)))
        one_line(attempt(self.pg, *self.arguments), *words, "Nothing was changed", code=1)
        check(checksums(Path(self.pg.data(1))) == before, "a refused start has changed files")


def key_file_and_command(pg: Playground, server: Server) -> None:
    file = Path(pg.work, "operator's key")
    old, new = noise("old", 32).hex(), noise("new", 32).hex()
    one_line(attempt(pg, "keys", "rewrap", "--to", "key-file"), "option operator-key-file", "Nothing was changed")
    server.config.write_text(f'operator-key-file = "{file}"\nkey-command = "cat /proc/sys/kernel/random/uuid"\n')
    one_line(attempt(pg, "keys", "rewrap", "--to", "key-command"), "same key each time")
    file.write_text("short\n")
    one_line(attempt(pg, "keys", "rewrap", "--to", "key-file"), "at least 32")
    file.write_text(old)
    check(of_nodes(keys(pg, "rewrap", "--to", "key-file"), "source") == {"key-file"}, "the key file is not used")

    file.unlink()
    check("at its next start" in admin(pg, "keys", "status"), "keys status misses the lost key")
    check(any("at its next start" in alert for alert in pg.status()["alerts"]), "status misses the lost key")
    server.kill()
    server.refuses("operator's key")
    file.write_text(new)
    server.refuses("key-file is not the one")
    file.write_text(f"{new}\n{old}\n")
    server.start()

    server.config.write_text(f'key-command = "head -1 \\"{file}\\""\n')
    keys(pg, "rewrap", "--to", "key-command")
    server.kill()
    Path(pg.data(1), "meta", "keyring").write_text("damaged")
    server.start()


def passphrase(pg: Playground, server: Server) -> None:
    keys(pg, "rewrap", "--to", "passphrase", CLAUDEFS_PASSPHRASE=PASSPHRASE)
    server.kill()
    server.start("is locked")
    server.process.terminate()
    check(server.process.wait(30) == 0, "a locked server does not stop cleanly")
    server.start("is locked")
    one_line(attempt(pg, "unlock", "--node", pg.address(1), CLAUDEFS_PASSPHRASE="wrong"), "passphrase is not the one")
    check(of_nodes(keys(pg, "status"), "state") == {"locked"}, "the node is not shown as locked")
    admin(pg, "unlock", CLAUDEFS_PASSPHRASE=PASSPHRASE)
    server.wait("serving")
    wait_for_audit(pg, "unlock", "failed", "done")


def run(context: Any) -> None:
    pg = Playground(context.work, nodes=1, size="512MiB").up()
    check(of_nodes(keys(pg, "status"), "state") == {"encrypted"}, "a new cluster is not encrypted")
    write_sample(pg.mount, "first")
    pg.down()
    down = attempt(pg, "keys", "status")
    check(down.code == 1 and "1 of 1 nodes are unreachable" in down.err, f"keys status without nodes: {down.err}")
    found = leaks(data_directories(pg), "first")
    check(not found, f"plaintext in {found}")
    server = Server(pg)
    server.start()
    key_file_and_command(pg, server)
    passphrase(pg, server)
    with pg.fresh_mount() as mount:
        check_samples(mount, "first")
    server.kill()
