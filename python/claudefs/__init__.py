"""The files of a ClaudeFS volume, without a mount. It calls libclaudefs, which the package `claudefs` installs.

    with claudefs.Client("default") as client, client.open("hello.txt", "wb") as file:
        file.write(b"hello")

The fsspec back end for `claudefs://VOLUME/PATH` is in `claudefs.fsspec`.
"""
from claudefs._client import Client
from claudefs._file import File, RawFile
from claudefs._kv import KVCache
from claudefs._native import Stat, Usage

__all__ = ["Client", "File", "KVCache", "RawFile", "Stat", "Usage"]
