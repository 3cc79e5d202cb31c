"""The declarations of claudefs.h for ctypes, which releases the GIL during each call."""
from __future__ import annotations

import ctypes
import errno
import functools
import os
import stat
from ctypes import c_char_p, c_int, c_int64, c_size_t, c_ssize_t, c_uint32, c_uint64, c_void_p
from typing import Any, NamedTuple

NOFOLLOW, NOREPLACE = 1, 2
READ, WRITE = 1, 2


class Stat(NamedTuple):
    st_ino: int
    st_mode: int
    st_nlink: int
    st_uid: int
    st_gid: int
    st_size: int
    st_atime_ns: int
    st_mtime_ns: int
    st_ctime_ns: int
    st_birthtime_ns: int
    data_version: int

    @property
    def st_mtime(self) -> float:
        return self.st_mtime_ns / 1e9

    def is_dir(self) -> bool:
        return stat.S_ISDIR(self.st_mode)


class Usage(NamedTuple):
    total: int
    used: int
    free: int


class CStat(ctypes.Structure):
    _fields_ = [("inode", c_uint64), ("size", c_uint64), ("allocated", c_uint64), ("data_version", c_uint64),
                ("rdev", c_uint64), ("mode", c_uint32), ("nlink", c_uint32), ("uid", c_uint32), ("gid", c_uint32),
                ("times", c_int64 * 8), ("reserved", c_uint64 * 4)]

    def convert(self) -> Stat:
        times = self.times[:]
        atime, mtime, ctime, btime = (times[i] * 10**9 + times[i + 1] for i in (0, 2, 4, 6))
        return Stat(self.inode, self.mode, self.nlink, self.uid, self.gid, self.size, atime, mtime, ctime, btime,
                    self.data_version)


class Dirent(ctypes.Structure):
    _fields_ = [("stat", CStat), ("name", ctypes.c_char * 256)]


class Request(ctypes.Structure):
    _fields_ = [("opcode", c_uint32), ("flags", c_uint32), ("file", c_int64), ("buffer", c_void_p),
                ("length", c_uint64), ("offset", c_uint64), ("user_data", c_uint64)]


class Completion(ctypes.Structure):
    _fields_ = [("user_data", c_uint64), ("result", c_int64)]


class KvEntry(ctypes.Structure):
    _fields_ = [("key", c_char_p), ("key_length", c_uint64), ("buffer", c_void_p), ("length", c_uint64),
                ("offset", c_uint64), ("result", c_int64)]


# The result, then the parameters after the first, which is always a pointer.
SIGNATURES: dict[str, tuple[Any, ...]] = {
    "connect": (c_int, c_void_p),
    "shutdown": (c_int,),
    "disconnect": (c_int,),
    "sync": (c_int,),
    "statfs": (c_int, c_char_p, c_void_p),
    "stat": (c_int, c_char_p, c_void_p, c_uint32),
    "access": (c_int, c_char_p, c_int),
    "mkdir": (c_int, c_char_p, c_uint32),
    "mkdirs": (c_int, c_char_p, c_uint32),
    "rmdir": (c_int, c_char_p),
    "unlink": (c_int, c_char_p),
    "rename": (c_int, c_char_p, c_char_p, c_uint32),
    "link": (c_int, c_char_p, c_char_p),
    "symlink": (c_int, c_char_p, c_char_p),
    "readlink": (c_int64, c_char_p, c_void_p, c_size_t),
    "chmod": (c_int, c_char_p, c_uint32),
    "chown": (c_int, c_char_p, c_uint32, c_uint32, c_uint32),
    "utimens": (c_int, c_char_p, c_void_p, c_uint32),
    "setxattr": (c_int, c_char_p, c_char_p, c_char_p, c_size_t, c_int),
    "removexattr": (c_int, c_char_p, c_char_p),
    "getxattr": (c_int64, c_char_p, c_char_p, c_void_p, c_size_t),
    "listxattr": (c_int64, c_char_p, c_void_p, c_size_t),
    "opendir": (c_int64, c_char_p),
    "readdir": (c_int64, c_int64, c_void_p, c_size_t),
    "open": (c_int64, c_char_p, c_int, c_uint32),
    "close": (c_int, c_int64),
    "pread": (c_int64, c_int64, c_void_p, c_size_t, c_uint64),
    "pwrite": (c_int64, c_int64, c_void_p, c_size_t, c_uint64),
    "fsync": (c_int, c_int64),
    "fstat": (c_int, c_int64, c_void_p),
    "fchmod": (c_int, c_int64, c_uint32),
    "ftruncate": (c_int, c_int64, c_uint64),
    "flock": (c_int, c_int64, c_int),
    "copy_range": (c_int64, c_int64, c_uint64, c_int64, c_uint64, c_uint64),
    "copy_permissions": (c_int, c_int64, c_char_p),
    "publish": (c_int, c_int64, c_char_p, c_uint32),
    "kv_open": (c_int, c_char_p, c_void_p),
    "kv_close": (None,),
    "kv_put": (c_int64, c_void_p, c_size_t, c_int),
    "kv_get": (c_int64, c_void_p, c_size_t, c_int),
    "kv_longest_prefix": (c_int64, c_void_p, c_size_t, c_int),
    "queue_create": (c_int, c_uint32, c_void_p),
    "queue_destroy": (None,),
    "submit": (c_int, c_void_p, c_size_t),
    "reap": (c_int64, c_void_p, c_size_t, c_size_t, c_int),
}


@functools.cache
def functions() -> dict[str, Any]:
    name = os.environ.get("CLAUDEFS_LIBRARY") or "libclaudefs.so.1"
    try:
        library = ctypes.CDLL(name)
    except OSError as error:
        raise RuntimeError(f"{error}: install the claudefs package, or set CLAUDEFS_LIBRARY to the file") from None
    found = {"last_error": library.claudefs_last_error}
    found["last_error"].restype = c_char_p
    for short, (result, *parameters) in SIGNATURES.items():
        found[short] = library["claudefs_" + short]
        found[short].restype, found[short].argtypes = result, [c_void_p, *parameters]
    return found


def call(name: str, *arguments: object, path: object = None) -> int:
    """Raises the OSError of a negative result."""
    table = functions()
    result: int = table[name](*arguments) or 0
    if result < 0:
        text = os.fsdecode(table["last_error"]())
        if -result == errno.ETIMEDOUT and text.startswith("shard "):
            text = f"the cluster does not answer; see `claudefs status` ({text})"
        raise OSError(-result, text.removesuffix("; unmount it"), path)
    return result


class PyBuffer(ctypes.Structure):
    _fields_ = [("buf", c_void_p), ("obj", c_void_p), ("len", c_ssize_t), ("itemsize", c_ssize_t), ("readonly", c_int),
                ("ndim", c_int), ("pointers", c_void_p * 5)]


get_buffer = ctypes.PYFUNCTYPE(c_int, ctypes.py_object, c_void_p, c_int)(("PyObject_GetBuffer", ctypes.pythonapi))
release_buffer = ctypes.PYFUNCTYPE(None, c_void_p)(("PyBuffer_Release", ctypes.pythonapi))


class Pinned:
    """The address of any contiguous buffer. ctypes itself would copy a read-only one."""

    def __init__(self, data: object, writable: bool) -> None:
        self._data, self._writable, self._view = data, writable, PyBuffer()

    def __enter__(self) -> tuple[int, int]:
        get_buffer(self._data, ctypes.byref(self._view), self._writable)
        return self._view.buf, self._view.len

    def __exit__(self, *_: object) -> None:
        release_buffer(ctypes.byref(self._view))
