"""A node with several addresses and RDMA interfaces gets strips on all of them, and starts even if one is missing."""
import os
import socket
from pathlib import Path

from lib import Playground, check, free_ports, noise, wait_for

SCENARIO = {"area": "nodes", "limit": 120, "gate": True}

MIB = 1 << 20


def hosts_in_use(pid):
    """The last byte of the local address of each established connection of the process."""
    own = {os.path.realpath(link).rpartition("/")[2] for link in Path(f"/proc/{pid}/fd").iterdir()}
    rows = [line.split() for line in Path(f"/proc/{pid}/net/tcp").read_text().splitlines()[1:]]
    return {int(row[1][:2], 16) for row in rows if row[3] == "01" and f"socket:[{row[9]}]" in own}


def run(context):
    pg = Playground(context.work, nodes=1, mount=False, size="2GiB")
    port = free_ports(1)[0]
    pg.variables = {"CLAUDEFS_REACTORS": "4", "CLAUDEFS_EXTRA_ADDRESS": f"127.0.0.2:{port}",
                    "CLAUDEFS_TRANSPORT": "rdma", "CLAUDEFS_RDMA_PROVIDER": "tcp",
                    "CLAUDEFS_RDMA_ADDRESS": "127.0.0.3,127.0.0.4"}
    pg.up()

    def write_until_used(mount, hosts):
        def is_used():
            with open(f"{mount}/stream", "wb") as file:
                file.write(os.urandom(16 * MIB))
                os.fsync(file.fileno())
            return hosts <= hosts_in_use(pg.node_pid(1))
        wait_for(is_used, 40, f"connections to the hosts {hosts}", 0.2)

    plain = pg.mount_again("plain", options="reactors=5")
    write_until_used(plain, {1, 2})
    fabric = pg.mount_again("fabric", options="reactors=5,transport=rdma,rdma-provider=tcp")
    write_until_used(fabric, {3, 4})
    Path(fabric, "file").write_bytes(noise("file", 8 * MIB))

    pg.kill(1)
    with socket.create_server(("127.0.0.2", port)):
        pg.start(1)  # returns once the main address accepts, which is before the node tries the others
        log = Path(pg.node_directory(1), "log")
        wait_for(lambda: "an extra address is not used" in log.read_text(), 60, "the warning of the missing address")
    check(Path(plain, "file").read_bytes() == noise("file", 8 * MIB), "the file has other bytes")
