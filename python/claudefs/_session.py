"""One claudefs_client of one process."""
from __future__ import annotations

import ctypes
import multiprocessing.util
import os
from collections.abc import Mapping

from claudefs._native import call, functions


def encode(text: str | bytes | os.PathLike[str]) -> bytes:
    encoded = os.fsencode(text)
    if b"\0" in encoded:
        raise ValueError("embedded null byte")
    return encoded


class Session:
    """Freed when nothing refers to it, so no thread can be left with a dangling handle."""

    def __init__(self, options: Mapping[str, str], error_prefix: str) -> None:
        self._error_prefix = error_prefix
        texts = [encode(f"{name}={value}") for name, value in options.items()]
        self.handle = ctypes.c_void_p()
        self.pid = os.getpid()
        call("connect", (ctypes.c_char_p * (len(texts) + 1))(*texts), ctypes.byref(self.handle))
        self._disconnect = functions()["disconnect"]
        # Workers of multiprocessing end with os._exit(). Without this, other clients would wait for their leases.
        multiprocessing.util.Finalize(self, _shut_down_worker, (self.handle,), exitpriority=-100)

    def call(self, name: str, *arguments: object, path: object = None) -> int:
        return call(name, self.handle, *arguments, path=self._error_prefix + path if isinstance(path, str) else path)

    def __del__(self) -> None:
        if self.handle:
            handle, self.handle.value = self.handle.value, None
            self._disconnect(handle)


def _shut_down_worker(handle: ctypes.c_void_p) -> None:
    if multiprocessing.parent_process() is not None:  # the main process has exit(), after its own atexit handlers
        call("shutdown", handle)
