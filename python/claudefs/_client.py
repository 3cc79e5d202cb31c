"""Calls by path."""
from __future__ import annotations

import contextlib
import ctypes
import errno
import os
import threading
from collections.abc import Iterator, Sequence
from typing import Any, Union

from claudefs import _native
from claudefs._file import File, RawFile, buffered
from claudefs._native import NOFOLLOW, NOREPLACE, CStat, Stat, Usage
from claudefs._session import Session, encode

Path = Union[str, "os.PathLike[str]"]
QUEUE_DEPTH = 256
XATTR_BYTES_MAX = 65536

_connecting = threading.Lock()


def _after_fork() -> None:
    global _connecting
    _connecting = threading.Lock()  # a thread of the parent may have held it


os.register_at_fork(after_in_child=_after_fork)


class Client:
    """A connection to one volume. Threads may share it.

    It connects at its first use in each process, so it can be pickled and used after fork(). `options` are those of
    claudefs_connect(), such as `cluster`, `root`, `read_only` and `timeout`. Failures raise OSError.
    """

    def __init__(self, volume: str = "default", **options: str | float | os.PathLike[str]) -> None:
        self._options = {"volume": volume}
        for name, value in options.items():
            if isinstance(value, float):
                if not value.is_integer():
                    raise ValueError(f"option {name}={value}: give a whole number")
                value = int(value)
            number = "{:o}" if name == "umask" else "{:d}"
            self._options[name] = number.format(value) if isinstance(value, int) else os.fspath(value)
        self._session: Session | None = None
        self._error_prefix = ""  # of the paths in exceptions

    def __getstate__(self) -> dict[str, object]:
        return vars(self) | {"_session": None}

    def __enter__(self) -> Client:
        self._connected()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _connected(self) -> Session:
        session = self._session
        if session is not None and session.pid == os.getpid():
            return session
        with _connecting:
            if self._session is None or self._session.pid != os.getpid():
                self._session = Session(self._options, self._error_prefix)
            return self._session

    def _call(self, function: str, path: Path, *arguments: object) -> int:
        return self._call_in_session(function, path, *arguments)[1]

    def _call_in_session(self, function: str, path: Path, *arguments: object) -> tuple[Session, int]:
        """Connects again if the volume was deleted, because a new one may have its name."""
        session = self._connected()
        try:
            return session, session.call(function, encode(path), *arguments, path=os.fspath(path))
        except OSError as error:
            if error.errno != errno.ESTALE or f"volume '{self._options['volume']}' was deleted" not in str(error):
                raise
        with _connecting:
            if self._session is session:
                self._session = None
        session = self._connected()
        return session, session.call(function, encode(path), *arguments, path=os.fspath(path))

    def _read_bytes(self, function: str, path: Path, *arguments: object) -> bytes:
        buffer = ctypes.create_string_buffer(XATTR_BYTES_MAX)
        return ctypes.string_at(buffer, self._call(function, path, *arguments, buffer, len(buffer)))

    def close(self) -> None:
        """Ends the session and closes its files. A later call connects again."""
        session, self._session = self._session, None
        if session is not None:
            session.call("shutdown")

    def sync(self) -> None:
        self._connected().call("sync")

    def open(self, path: Path, mode: str = "rb", *, atomic: bool = False, autocommit: bool = True) -> File:
        """Opens a file in a binary mode.

        With `atomic`, "wb" and "xb" write a file that gets its name at close(), or without `autocommit` at commit().
        An exception in its `with` block discards it.
        """
        return buffered(RawFile(self, os.fspath(path), mode, atomic, autocommit))

    def open_raw(self, path: Path, mode: str = "rb", *, atomic: bool = False) -> RawFile:
        return RawFile(self, os.fspath(path), mode, atomic)

    def read_batch(self, reads: Sequence[tuple[RawFile, int, Any]]) -> list[int]:
        """Runs reads of (file, offset, writable buffer) concurrently. Returns their lengths."""
        return self._run_batch(_native.READ, reads)

    def write_batch(self, writes: Sequence[tuple[RawFile, int, Any]]) -> None:
        """Runs writes of (file, offset, buffer) concurrently, in no order."""
        try:
            self._run_batch(_native.WRITE, writes)
        except BaseException:
            for file, _, _ in writes:
                file._failed = True
            raise

    def _run_batch(self, opcode: int, batch: Sequence[tuple[RawFile, int, Any]]) -> list[int]:
        session, queue = self._connected(), ctypes.c_void_p()
        requests = (_native.Request * len(batch))()
        with contextlib.ExitStack() as held:
            for index, (file, offset, buffer) in enumerate(batch):
                fd = file._usable_fd()
                if file._session is not session:
                    raise ValueError(f"{file.name} is open in another client")
                address, length = held.enter_context(_native.Pinned(buffer, opcode == _native.READ))
                requests[index] = _native.Request(opcode, 0, fd, address, length, offset, index)
            held.callback(_native.call, "queue_destroy", queue)  # waits, before the buffers are released
            session.call("queue_create", QUEUE_DEPTH, ctypes.byref(queue))
            results = _drain(queue, requests)
        for (file, _, _), result in zip(batch, results):  # noqa: B905 (Python 3.9)
            if result < 0:
                raise OSError(-result, os.strerror(-result), file.name)
        return results

    def stat(self, path: Path, *, follow_symlinks: bool = True) -> Stat:
        found = CStat()
        self._call("stat", path, ctypes.byref(found), 0 if follow_symlinks else NOFOLLOW)
        return found.convert()

    def exists(self, path: Path, *, follow_symlinks: bool = True) -> bool:
        """Raises if the answer is not known, for example during an outage."""
        try:
            self.stat(path, follow_symlinks=follow_symlinks)
        except (FileNotFoundError, NotADirectoryError):
            return False
        return True

    def scandir(self, path: Path = "") -> Iterator[tuple[str, Stat]]:
        """Yields names with their attributes, in no order. Symbolic links are not followed."""
        entries = (_native.Dirent * 256)()
        session, directory = self._call_in_session("opendir", path)
        try:
            while count := session.call("readdir", directory, entries, len(entries), path=os.fspath(path)):
                yield from ((os.fsdecode(entry.name), entry.stat.convert()) for entry in entries[:count])
        finally:
            with contextlib.suppress(OSError):
                session.call("close", directory)

    def listdir(self, path: Path = "") -> list[str]:
        return [name for name, _ in self.scandir(path)]

    def mkdir(self, path: Path, mode: int = 0o777) -> None:
        self._call("mkdir", path, mode)

    def makedirs(self, path: Path, mode: int = 0o777, exist_ok: bool = False) -> None:
        if not exist_ok:
            self._call("mkdirs", os.fspath(path).rstrip("/").rpartition("/")[0], 0o777)
        self._call("mkdirs" if exist_ok else "mkdir", path, mode)

    def rmdir(self, path: Path) -> None:
        self._call("rmdir", path)

    def unlink(self, path: Path) -> None:
        self._call("unlink", path)

    def rename(self, source: Path, destination: Path, *, replace: bool = True) -> None:
        self._call("rename", source, encode(destination), 0 if replace else NOREPLACE)

    def link(self, existing: Path, path: Path) -> None:
        self._call("link", existing, encode(path))

    def symlink(self, target: Path, path: Path) -> None:
        self._connected().call("symlink", encode(target), encode(path), path=os.fspath(path))

    def readlink(self, path: Path) -> str:
        return os.fsdecode(self._read_bytes("readlink", path))

    def copy(self, source: Path, destination: Path, *, permissions: bool = False) -> None:
        """Copies a file's content atomically, without moving its bytes."""
        with self.open_raw(source) as reading, self.open_raw(destination, "wb", atomic=True) as writing:
            if permissions:
                writing._call("copy_permissions", encode(source))
            reading._call("copy_range", 0, writing.fd, 0, reading.stat().st_size)

    def chmod(self, path: Path, mode: int) -> None:
        self._call("chmod", path, mode)

    def chown(self, path: Path, uid: int, gid: int, *, follow_symlinks: bool = True) -> None:
        if not (-1 <= uid < 2**32 and -1 <= gid < 2**32):
            raise OSError(errno.EINVAL, "the user or group is out of range", os.fspath(path))
        self._call("chown", path, uid, gid, 0 if follow_symlinks else NOFOLLOW)

    def utime(self, path: Path, *, ns: tuple[int, int] | None = None, follow_symlinks: bool = True) -> None:
        times = None if ns is None else (ctypes.c_int64 * 4)(*divmod(ns[0], 10**9), *divmod(ns[1], 10**9))
        self._call("utimens", path, times, 0 if follow_symlinks else NOFOLLOW)

    def getxattr(self, path: Path, name: str) -> bytes:
        return self._read_bytes("getxattr", path, encode(name))

    def setxattr(self, path: Path, name: str, value: bytes, flags: int = 0) -> None:
        self._call("setxattr", path, encode(name), value, len(value), flags)

    def listxattr(self, path: Path) -> list[str]:
        return [os.fsdecode(name) for name in self._read_bytes("listxattr", path).split(b"\0")[:-1]]

    def removexattr(self, path: Path, name: str) -> None:
        self._call("removexattr", path, encode(name))

    def disk_usage(self, path: Path = "") -> Usage:
        figures = (ctypes.c_uint64 * 8)()
        self._call("statfs", path, figures)
        return Usage(figures[0], figures[0] - figures[1], figures[1])


def _drain(queue: ctypes.c_void_p, requests: ctypes.Array[_native.Request]) -> list[int]:
    """Keeps the queue full until all requests have completed."""
    results = [0] * len(requests)
    completions = (_native.Completion * QUEUE_DEPTH)()
    submitted = reaped = 0
    while reaped < len(requests):
        if count := min(len(requests), reaped + QUEUE_DEPTH) - submitted:
            _native.call("submit", queue, ctypes.byref(requests[submitted]), count)
            submitted += count
        for done in completions[:_native.call("reap", queue, completions, QUEUE_DEPTH, QUEUE_DEPTH // 2, -1)]:
            results[done.user_data] = done.result
            reaped += 1
    return results
