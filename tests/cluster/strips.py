"""Finds the strips in a data directory: docs/formats/arena.md, device.md and shard.md."""
import os
import struct
from pathlib import Path
from typing import NamedTuple

BLOCK = 4096
UNIT = 16 << 10
TABLE_AT = 1 << 20
TABLE = 4 << 20
GROUP = TABLE + TABLE // 32 * UNIT


class Strip(NamedTuple):
    path: Path
    name: tuple[int, int, int]  # segment, generation, index
    length: int                 # of its content
    offset: int = 0
    entry: int = 0              # the offset of its table entry; 0 for a strip file

    @property
    def table_end(self) -> int:
        return 64 + 4 * -(-self.length // BLOCK)

    @property
    def size(self) -> int:
        return -(-self.table_end // BLOCK) * BLOCK + self.length

    def read(self) -> bytes:
        with open(self.path, "rb") as f:
            return os.pread(f.fileno(), self.size, self.offset)

    def write(self, at: int, content: bytes) -> None:
        with open(self.path, "r+b") as f:
            os.pwrite(f.fileno(), content, self.offset + at)
            os.fsync(f.fileno())


def arenas(data: str) -> list[Path]:
    return sorted(Path(data).glob("shards/arenas/*.arena"))


def in_arena(path: Path) -> list[Strip]:
    found = []
    with open(path, "rb") as f:
        size = os.fstat(f.fileno()).st_size
        for group in range(TABLE_AT, size - TABLE, GROUP):
            units = min(size - group - TABLE, GROUP - TABLE) // UNIT
            table = os.pread(f.fileno(), 32 * units, group)
            for unit, (length, segment, generation, index, kind) in enumerate(struct.iter_unpack("<4xIQIBB10x", table)):
                if kind == 1:
                    found.append(Strip(path, (segment, generation, index), length, group + TABLE + unit * UNIT,
                                       group + 32 * unit))
    return found


def strips(data: str) -> list[Strip]:
    """Those of arena files come first, in the order of their places. A removed one is listed for another second."""
    found = [strip for path in arenas(data) for strip in in_arena(path)]
    for path in sorted(Path(data).glob("shards/shards/*/*.*.*.*")):
        segment, generation, index, length = (int(part, 16) for part in path.name.split("."))
        found.append(Strip(path, (segment, generation, index), length))
    return found


def strip_bytes(data: str) -> int:
    return sum(strip.size for strip in strips(data))


def allocated_bytes(data: str) -> int:
    return sum(512 * path.stat().st_blocks for path in arenas(data))
