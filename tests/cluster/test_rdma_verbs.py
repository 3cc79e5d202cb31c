"""A mount in one guest reaches a server in another over soft RoCE, through a kill and an outage of the fabric."""
import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from lib import HERE, Skip, claudefs, guest_command, must

SCENARIO = {"area": "client", "limit": 1500, "gate": False}


def run(context: Any) -> str:
    if not os.environ.get("CLAUDEFS_LAB"):
        raise Skip("soft RoCE is needed: set CLAUDEFS_LAB")
    shared = os.path.join(context.work, "shared")
    os.mkdir(shared)
    shutil.copy(os.path.join(HERE, "rdma_guest.sh"), shared)
    must([claudefs(), "cluster", "init", "--node=1=10.77.0.1:7700", "--shards=2", f"--out={shared}/cluster.toml"])

    def guest(number: int, role: str, *more: str) -> str:
        try:
            return str(must(guest_command(
                "--timeout=1400", "--mem=2G", "--net=none", f"--link={number}:{context.work}/wire", "--mtu=4200",
                "--rdma", f"--share={shared}:/shared", f"--bring={claudefs()}:/lab/bin/claudefs", *more,
                "--", "bash", "/shared/rdma_guest.sh", role, str(context.pick(12, 24, 64))), 1450).out)
        finally:
            Path(shared, "end").touch()  # ends the other guest

    with ThreadPoolExecutor() as pool:
        server = pool.submit(guest, 1, "server")
        client = pool.submit(guest, 2, "client", "--bring=fio", "--bring=setpriv", "--module=fuse")
        return server.result() + client.result()
