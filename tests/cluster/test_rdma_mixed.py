"""Mounts and nodes with RDMA work with those of the previous release."""
import os
from pathlib import Path
from typing import Any
from unittest.mock import patch

from lib import Playground, Skip, check, noise
from test_rdma import MIB, RDMA, connect, figure

SCENARIO = {"area": "client", "limit": 200, "gate": False}


def run(context: Any) -> None:
    if not os.environ.get("CLAUDEFS_PREVIOUS"):
        raise Skip("the previous release is needed: set CLAUDEFS_PREVIOUS")
    pg = Playground(context.work, mount=False, size="1GiB")
    with patch.dict(os.environ, CLAUDEFS_BIN=os.environ["CLAUDEFS_PREVIOUS"]):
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
