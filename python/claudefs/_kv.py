"""Values by key in a cache volume."""
from __future__ import annotations

import contextlib
import ctypes
import errno
import math
import os
from collections.abc import Sequence
from typing import Union

from claudefs._client import Client, Path
from claudefs._native import KvEntry, Pinned, call, functions
from claudefs._session import Session, encode

Key = Union[str, bytes]
_REASONS = {errno.ERANGE: "The value is larger than its buffer",
            errno.ENAMETOOLONG: "The key is too long; hash it",
            errno.EFBIG: "A value has at most 256 MiB",
            errno.ESTALE: "The cache's directory or volume was deleted"}


class _Handle:
    """Freed when nothing refers to it, like its session."""

    def __init__(self, session: Session, path: str) -> None:
        self.session, self.pointer, self._close = session, ctypes.c_void_p(), functions()["kv_close"]
        session.call("kv_open", encode(path), ctypes.byref(self.pointer), path=path)

    def __del__(self) -> None:
        self._close(self.pointer)


class KVCache:
    """The values in one directory of a cache volume. Like its client, it can be shared, pickled and forked.

    Values and buffers are any contiguous host memory, such as bytes, a bytearray or a NumPy array. `timeout` is the
    deadline of each batch in seconds. What is late is a miss; other failures raise OSError.
    """

    def __init__(self, client: Client, path: Path = "/", *, timeout: float = 5.0) -> None:
        self.timeout = timeout
        self._client, self._path = client, os.fspath(path)
        self._handle: _Handle | None = _Handle(client._connected(), self._path)

    def __getstate__(self) -> dict[str, object]:
        return {**self.__dict__, "_handle": None}

    def put(self, keys: Sequence[Key], values: Sequence[object]) -> list[bool]:
        """Stores or replaces each value. False: it was not confirmed in time."""
        return [size is not None for size in self._run("kv_put", keys, values)]

    def get(self, keys: Sequence[Key], buffers: Sequence[object]) -> list[int | None]:
        """Reads each value into its buffer, and returns its size. A miss is None, and leaves the buffer untouched."""
        return self._run("kv_get", keys, buffers)

    def lookup(self, keys: Sequence[Key]) -> list[int | None]:
        """Returns each value's size, or None. A later get() may still miss it."""
        return self._run("kv_longest_prefix", keys, None)

    def longest_prefix(self, keys: Sequence[Key]) -> int:
        """Returns the number of keys before the first miss."""
        return [*self.lookup(keys), None].index(None)

    def _run(self, function: str, keys: Sequence[Key], buffers: Sequence[object] | None) -> list[int | None]:
        if isinstance(keys, (str, bytes)) or not all(isinstance(key, (str, bytes)) for key in keys):
            raise TypeError("keys must be a sequence of str or bytes")
        if buffers is not None and len(buffers) != len(keys):
            raise ValueError(f"{len(keys)} keys, but {len(buffers)} buffers")
        if not 0 < self.timeout <= 86400:
            raise ValueError("timeout must be positive, and at most a day")
        session, handle = self._client._connected(), self._handle
        if handle is None or handle.session is not session:
            handle = self._handle = _Handle(session, self._path)
        encoded = [key.encode() if isinstance(key, str) else key for key in keys]
        entries = (KvEntry * len(keys))(*(KvEntry(key, len(key)) for key in encoded))
        with contextlib.ExitStack() as pins:
            for i, buffer in enumerate(() if buffers is None else buffers):
                entries[i].buffer, entries[i].length = pins.enter_context(Pinned(buffer, function == "kv_get"))
            call(function, handle.pointer, entries, len(entries), math.ceil(self.timeout * 1000))
        return [_size_or_miss(key, entries[i].result) for i, key in enumerate(keys)]


def _size_or_miss(key: Key, result: int) -> int | None:
    if result >= 0:
        return result
    if -result in (errno.ENOENT, errno.ETIMEDOUT):
        return None
    text = _REASONS.get(-result, os.strerror(-result)) if key else "The key is empty"
    raise OSError(-result, text, key)
