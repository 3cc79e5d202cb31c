"""Mounts and nodes with RDMA work with those of earlier releases."""
import os
from pathlib import Path
from typing import Any
from unittest.mock import patch

from lib import Playground, check, noise, release
from test_rdma import MIB, RDMA, connect, figure

SCENARIO = {"area": "client", "limit": 300, "gate": False}


def with_older_rdma(context: Any) -> None:
    """0.3.0 has connected links, and no others."""
    pg = Playground(context.work, name="latest", mount=False, size="1GiB")
    pg.variables = {"CLAUDEFS_TRANSPORT": "rdma", "CLAUDEFS_RDMA_PROVIDER": "tcp"}
    with patch.dict(os.environ, CLAUDEFS_BIN=os.environ["CLAUDEFS_LATEST"]):
        pg.up()
        old = pg.mount_again("old-rdma", options=RDMA)
        pg.kill(2)
    pg.start(2)
    pg.wait_whole()
    new = pg.mount_again("new-rdma", options=RDMA)
    other = pg.mount_again("new-rdm", options=RDMA.replace("=tcp", "=tcp-rdm"))
    for mount in (old, new):
        connect(pg, mount, 3)
    for name, writer, reader in (("a", old, new), ("b", new, other), ("c", other, old)):
        Path(writer, name).write_bytes(noise(name, 12 * MIB))
        check(Path(reader, name).read_bytes() == noise(name, 12 * MIB), f"{reader} reads other bytes")
    check(min(figure(pg, mount, "received_bytes_total") for mount in (old, new)) > MIB, "reads did not use RDMA")
    check("its --rdma-provider is tcp" in str(pg.status()["alerts"]), "no alert names the nodes' provider")
    for mount in (old, new, other):
        pg.umount(mount)
    pg.down()


def run(context: Any) -> None:
    older = release("CLAUDEFS_LATEST")
    with_older_rdma(context)
    pg = Playground(context.work, mount=False, size="1GiB")
    with patch.dict(os.environ, CLAUDEFS_BIN=older):
        pg.up()
        old = pg.mount_again("old")
        pg.kill(2)
    pg.variables = {"CLAUDEFS_TRANSPORT": "rdma", "CLAUDEFS_RDMA_PROVIDER": "tcp"}
    pg.start(2)
    pg.wait_whole()
    new = pg.mount_again("new", options=RDMA)
    connect(pg, new, 1)
    for name, writer, reader in (("a", old, new), ("b", new, old)):
        Path(writer, name).write_bytes(noise(name, 12 * MIB))
        check(Path(reader, name).read_bytes() == noise(name, 12 * MIB), f"{reader} reads other bytes")
    check(figure(pg, new, "sent_bytes_total") > MIB, "the new node got nothing by RDMA")
    check(figure(pg, new, "failures_total") == 0, "an older node counts as a failure of the fabric")
    pg.fsck()
