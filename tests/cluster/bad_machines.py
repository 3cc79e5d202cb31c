"""Steps of bad_input in which the machine is at fault: its crypto policy, services, routes or credentials."""
import errno
import os
import threading
import time
from pathlib import Path

from bad_cluster import one_line
from lib import HERE, IS_ROOT, Playground, Skip, check, claudefs, enter_own_network, free_ports, must, noise, wait_for
from test_enrolment import Client

FIPS_CONFIG = "openssl_conf = init\n[init]\nalg_section = algorithms\n[algorithms]\ndefault_properties = fips=yes\n"
# The empty directories hide the real service manager and configuration.
MOCK_SYSTEMD = """
for each in /run /etc /var/lib; do mount -t tmpfs none $each; done
mkdir -p /run/systemd/system /run/bin /etc/claudefs
touch /etc/claudefs/server.toml
ln -s /bin/echo /run/bin/systemctl
ln -s /var/tmp /var/lib/link
PATH=/run/bin exec "$@"
"""


def with_mock_systemd():
    if not IS_ROOT:
        raise Skip("needs root, for a mount namespace")
    return ["unshare", "--mount", "--net", "sh", "-ec", MOCK_SYSTEMD, "sh"]


def fips_mode(v):
    config, place = Path(v.work, "fips.cnf"), Path(v.work, "fips")
    config.write_text(FIPS_CONFIG)
    client, node = (must([claudefs(), *words, "--cluster", v.pg.cluster_file], env=v.env).out.strip()
                    for words in (["client", "token", "--name", "fips"], ["node", "token"]))
    setup = ["setup", "--address", f"127.0.0.1:{free_ports(1)[0]}", "--directory", place, "--data", place / "data"]
    for arguments in (["status", "--cluster", v.pg.cluster_file], setup,
                      ["enroll", v.pg.address(1), "--token", client, "--out", place / "client.toml"],
                      [*setup, "--join", v.pg.address(1), "--token", node]):
        one_line(v.claudefs(*arguments, prefix=["env", f"OPENSSL_CONF={config}"]), "Ed25519", "FIPS mode")
        check(not any(path.is_file() for path in place.rglob("*")), f"{arguments[0]} leaves files behind")


def temporary_data(v):
    def setup(data):
        return v.claudefs("setup", "--address", "127.0.0.1", "--data", data, prefix=with_mock_systemd())

    for data in ("/tmp", "/var/tmp/data", "/var/lib/link/data", "/var/lib/../tmp/data", "/run/data", "/home/data"):
        one_line(setup(data), "cannot keep data below", "choose another directory")
    for data in ("/var/lib/claudefs/data", "/tmpdisk/data"):
        one_line(setup(data), "has been set up before")  # the next check, so nothing is created


def package_removal(_):
    """The arguments are those of dpkg and of rpm."""
    for argument, stops in (("remove", True), ("0", True), ("upgrade", False), ("1", False)):
        calls = must([*with_mock_systemd(), f"{HERE}/../../deploy/debian/prerm", argument]).out
        check(calls == ("stop claudefs-*\n" if stops else ""), f"prerm {argument} runs systemctl {calls!r}")


def revoked_during_fsync(v):
    where = Client(v.pg, "revoked", "--root").mount()
    running, errors = set(), []

    def append(size):
        descriptor = os.open(f"{where}/log-{size}", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        try:
            while True:
                os.write(descriptor, os.urandom(size))
                os.fsync(descriptor)
                running.add(size)
        except OSError as error:
            errors.append(error.errno)

    sizes = (2, 5000, 100_000)
    for size in sizes:
        threading.Thread(target=append, args=(size,), daemon=True).start()
    wait_for(lambda: len(running) == len(sizes), 30, "all writers run")
    check(not errors, f"errors before the revocation: {errors}")
    check(v.claudefs("client", "revoke", "revoked", "--cluster", v.pg.cluster_file).code == 0, "revoke fails")
    wait_for(lambda: len(errors) == len(sizes), 30, "every fsync returns")
    check(set(errors) <= {errno.EIO, errno.EACCES}, f"the writers got {errors}")


def blocked_routes(v):
    """These routes to a dead node make connect fail with EINVAL, EACCES and ENETUNREACH."""
    enter_own_network()
    must("ip rule add pref 9 lookup local".split())
    must("ip rule del pref 0".split())
    pg = Playground(v.work, "routes").up()
    files = {}

    def write_files():
        for number in range(len(files), len(files) + 30):
            name = str(number)
            files[name] = noise(name, 900 if number % 5 else 100_000)
            Path(pg.mount, name).write_bytes(files[name])
            time.sleep(0.1)  # spans several attempts to reconnect

    for node, route in enumerate(("blackhole", "prohibit", "unreachable"), 1):
        write_files()
        pg.kill(node)
        must(["ip", "rule", "add", "pref", "1", "dport", pg.address(node).split(":")[1], route])
        write_files()
        must(["sync", *files], cwd=pg.mount)
        must("ip rule del pref 1".split())
        pg.start(node)
        pg.wait_whole()
    check(pg.client_metrics()["claudefs_sessions_lost_total"] == 0, "a routing error has ended the session")
    with pg.fresh_mount() as fresh:
        for name, content in files.items():
            check(Path(fresh, name).read_bytes() == content, f"file {name} differs")
    pg.destroy()
