"""Open files."""
from __future__ import annotations

import ctypes
import errno
import fcntl
import io
import os
import posixpath
import stat
import time
import warnings
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from claudefs._native import NOREPLACE, CStat, Pinned, Stat
from claudefs._session import encode

if TYPE_CHECKING:
    from claudefs._client import Client

FLAGS = {"r": os.O_RDONLY, "w": os.O_WRONLY | os.O_CREAT | os.O_TRUNC, "x": os.O_WRONLY | os.O_CREAT | os.O_EXCL,
         "a": os.O_WRONLY | os.O_CREAT | os.O_APPEND}
SYMLINKS_MAX = 40
BUFFER_BYTES = 65536


def parse_mode(mode: str) -> int:
    letter = mode.replace("b", "", 1).replace("+", "", 1)
    if letter not in FLAGS or "b" not in mode:
        raise ValueError(f"invalid mode {mode!r}: give rb, wb, xb or ab, perhaps with +; for text use io.TextIOWrapper")
    return FLAGS[letter] & ~os.O_ACCMODE | os.O_RDWR if "+" in mode else FLAGS[letter]


class RawFile(io.RawIOBase):
    """An unbuffered file. Reads and writes are complete, at any size.

    A file that is open only for reading can be pickled, and works after fork().
    """

    def __init__(self, client: Client, path: str, mode: str, atomic: bool = False, autocommit: bool = True) -> None:
        self.fd = 0  # of libclaudefs, not of the kernel
        self.name, self.mode = path, mode
        self._client, self._session = client, client._connected()
        self._flags = parse_mode(mode)
        self._atomic = atomic and bool(self._flags & (os.O_TRUNC | os.O_EXCL))
        self._autocommit = autocommit or not self._atomic
        self._failed = False
        self._is_abandoned: Callable[[RawFile], bool] | None = None  # true: close() discards an atomic file
        if self._atomic:
            self._open_unnamed()
        else:
            self._session, self.fd = client._call_in_session("open", path, self._flags, 0o666)
        opened = self.stat()
        self._identity = (opened.st_ino, opened.st_birthtime_ns)
        self._position = opened.st_size if self._flags & os.O_APPEND else 0

    def _find_target(self) -> Stat | None:
        """Follows symbolic links, as a write in place would."""
        self._target = self.name
        for _ in range(SYMLINKS_MAX):
            try:
                found = self._client.stat(self._target, follow_symlinks=False)
            except FileNotFoundError:
                return None
            if self._flags & os.O_EXCL:
                raise OSError(errno.EEXIST, os.strerror(errno.EEXIST), self.name)
            if not stat.S_ISLNK(found.st_mode):
                return found
            link = self._client.readlink(self._target)
            if link.startswith("/"):
                raise OSError(errno.EXDEV, "a symbolic link with an absolute target leaves the volume", self.name)
            self._target = posixpath.join(posixpath.dirname(self._target), link)
        raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), self.name)

    def _open_unnamed(self) -> None:
        old = self._find_target()
        self._session = self._client._connected()  # the lookup may have connected again
        if old and old.is_dir():
            raise OSError(errno.EISDIR, os.strerror(errno.EISDIR), self.name)
        if old:
            self._session.call("access", encode(self._target), os.W_OK, path=self.name)
        directory = encode(posixpath.dirname(self._target))
        self.fd = self._session.call("open", directory, os.O_TMPFILE | os.O_RDWR, 0o666, path=self.name)
        self._failed = True  # until it is as private as the old file
        if old:
            try:
                self._call("copy_permissions", encode(self._target))
            except OSError as error:
                if error.errno not in (errno.ENOENT, errno.ESTALE):
                    raise
                self._call("fchmod", old.st_mode & 0o700)  # it has just gone, so its ACL is unknown
        self._failed = False

    def _reopen_after_fork(self) -> None:
        if self.writable():
            raise OSError(errno.EBADF, "the parent process has this file open for writing; open it again", self.name)
        again = _reopen(self._client, self.name, self._identity, 0)
        self._session, self.fd, again.fd = again._session, again.fd, 0

    def _usable_fd(self) -> int:
        if not self.fd:
            raise ValueError("I/O operation on closed file")
        if self._session.pid != os.getpid():
            self._reopen_after_fork()
        return self.fd

    def _call(self, function: str, *arguments: object) -> int:
        fd = self._usable_fd()
        return self._session.call(function, fd, *arguments, path=self.name)

    def __reduce_ex__(self, protocol: object) -> tuple[Any, ...]:
        if self.writable() or self.closed:
            raise TypeError("only a file that is open for reading can be pickled")
        return _reopen, (self._client, self.name, self._identity, self._position)

    def readable(self) -> bool:
        return self._flags & os.O_ACCMODE != os.O_WRONLY

    def writable(self) -> bool:
        return self._flags & os.O_ACCMODE != os.O_RDONLY

    def seekable(self) -> bool:
        return True

    def stat(self) -> Stat:
        found = CStat()
        self._call("fstat", ctypes.byref(found))
        return found.convert()

    def pread_into(self, buffer: Any, offset: int) -> int:
        """Fills any writable, contiguous buffer. Leaves the position alone, so threads may share the file."""
        with Pinned(buffer, writable=True) as (address, length):
            return self._call("pread", address, length, offset)

    def pwrite(self, data: Any, offset: int) -> int:
        with Pinned(data, writable=False) as (address, length):
            try:
                return self._call("pwrite", address, length, offset)
            except BaseException:
                self._failed = True
                raise

    def readinto(self, buffer: Any) -> int:
        count = self.pread_into(buffer, self._position)
        self._position += count
        return count

    def readall(self) -> bytes:
        # A buffered reader reads a large amount straight into the bytes that it returns.
        reader = io.BufferedReader(self)
        try:
            return reader.read(max(0, self.stat().st_size - self._position))
        finally:
            self._position = reader.tell()
            reader.detach()

    def write(self, data: Any) -> int:
        count = self.pwrite(data, self._position)
        self._position = self.stat().st_size if self._flags & os.O_APPEND else self._position + count
        return count

    def tell(self) -> int:
        return self._position

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        if whence not in (os.SEEK_SET, os.SEEK_CUR, os.SEEK_END):
            raise ValueError(f"invalid whence ({whence})")
        offset += self.stat().st_size if whence == os.SEEK_END else self._position if whence == os.SEEK_CUR else 0
        if not 0 <= offset < 2**63:
            raise OSError(errno.EINVAL, "the position is out of range", self.name)
        self._position = offset
        return offset

    def truncate(self, size: int | None = None) -> int:
        size = self._position if size is None else size
        self._call("ftruncate", size)
        return size

    def sync(self) -> None:
        self._call("fsync")

    def flock(self, operation: int) -> None:
        """As fcntl.flock. It polls, so that signals can end the wait."""
        while True:
            try:
                self._call("flock", operation | fcntl.LOCK_NB)
                return
            except BlockingIOError:
                if operation & fcntl.LOCK_NB:
                    raise
            time.sleep(0.05)

    def commit(self) -> None:
        """Makes the content durable, gives an atomic file its name, and closes it."""
        try:
            if self._atomic and self._failed:
                raise OSError(errno.EIO, "a write has failed, so the file was not saved", self.name)
            if self._atomic:
                self._call("publish", encode(self._target), NOREPLACE if self._flags & os.O_EXCL else 0)
            elif self.writable():
                self.sync()
        finally:
            self.discard()

    def discard(self) -> None:
        """Closes the file. An atomic file leaves no trace."""
        fd, self.fd = self.fd, 0
        super().close()
        if fd and self._session.pid == os.getpid():
            try:
                self._session.call("close", fd, path=self.name)
            except OSError as error:
                if error.errno != errno.ENOTCONN:  # the client has closed it
                    raise

    def close(self) -> None:
        if not self.fd or self._session.pid != os.getpid():
            self.discard()
        elif self._atomic and self._is_abandoned and self._is_abandoned(self):
            self.discard()
        elif self._autocommit:
            self.commit()
        else:
            super().close()

    def __exit__(self, failure: object, *_: object) -> None:
        if failure is not None and self._atomic:
            self.discard()
        self.close()

    def __del__(self) -> None:
        # The garbage collector may come here before a buffer above this file is flushed.
        if self.fd and self._atomic and self._session.pid == os.getpid():
            self.discard()
            warnings.warn(f"{self.name} was not saved, because it was never closed", RuntimeWarning, stacklevel=1)
        self.close()


def _reopen(client: Client, path: str, identity: tuple[int, int], position: int) -> RawFile:
    file = RawFile(client, path, "rb")
    if file._identity != identity:
        file.close()
        raise OSError(errno.ESTALE, "the file was replaced since it was opened", path)
    file.seek(position)
    return file


if TYPE_CHECKING:
    Buffered = io.BufferedIOBase
else:
    Buffered = object  # the subclasses add one of the three buffered classes


class File(Buffered):
    """A buffered file. When close() returns, what was written is durable."""

    raw: RawFile

    @property
    def size(self) -> int:
        self.flush()
        return self.raw.stat().st_size

    def commit(self) -> None:
        if not self.closed:
            self.flush()
        self.raw.commit()

    def discard(self) -> None:
        self.raw.discard()

    def __exit__(self, failure: object, *_: object) -> None:
        if failure is not None and self.raw._atomic:
            self.discard()
        self.close()

    def __reduce_ex__(self, protocol: object) -> tuple[Any, ...]:
        _, (client, path, identity, _) = self.raw.__reduce_ex__(protocol)
        return _reopen_buffered, (client, path, identity, self.tell())


class Reader(File, io.BufferedReader):  # type: ignore[misc]
    pass


class Writer(File, io.BufferedWriter):  # type: ignore[misc]
    pass


class Random(File, io.BufferedRandom):  # type: ignore[misc]
    pass


def buffered(raw: RawFile) -> File:
    if not raw.writable():
        return Reader(raw, BUFFER_BYTES)
    if not raw.readable():
        return Writer(raw, BUFFER_BYTES)
    return Random(raw, BUFFER_BYTES)


def _reopen_buffered(client: Client, path: str, identity: tuple[int, int], position: int) -> File:
    return buffered(_reopen(client, path, identity, position))
