"""Does random operations on a few shared files, and prints each as a line of JSON for consistency_model.py.

usage: consistency_worker.py SETUP-JSON
"""
import contextlib
import errno
import faulthandler
import fcntl
import json
import mmap
import os
import random
import struct
import sys
import time

from consistency_model import CELL, cells_of, content_of
from linux_aio import Context

ROUND_SECONDS = 2  # then all turn to new files, so that files keep growing and stay small
CELLS_PER_SECOND = 60
KINDS = ("blocks", "truncated", "mapped", "log")
WHOLE = 1 << 20


class Worker:
    PAUSES = (0, 0, 0.001, 0.01)
    APPENDED_CELLS = (1, 1, 3, 10)

    def __init__(self, setup):
        self.setup, self.top = setup, setup["top"]
        self.random = random.Random(f"{setup['seed']} {setup['process']}")
        self.values = 0
        self.round = -1
        self.opened = contextlib.ExitStack()
        self.files = {}

    def now(self):
        return time.monotonic() - self.setup["start"]

    def new_value(self):
        self.values += 1
        return f"{self.setup['process']}.{self.values}"

    @contextlib.contextmanager
    def record(self, kind, file, **fields):
        op = dict(fields, kind=kind, file=file, client=self.setup["client"], process=self.setup["process"])
        op["begin"] = self.now()
        try:
            yield op
        except OSError as error:
            op.update(kind="error", value=f"{kind}: {error}")
        print(json.dumps(op | {"end": self.now()}))

    def name(self, kind):
        return f"{kind}-{self.round}"

    def place(self):
        """Mostly near an end that moves with the time."""
        end = 1 + int(self.now() % ROUND_SECONDS * CELLS_PER_SECOND)
        at = self.random.randrange(end) if self.random.random() < 0.3 else max(0, end - self.random.randrange(8))
        return at, self.random.choice((1, 1, 2, 5, 20))

    def write(self, kind, at, count):
        with self.record("write", self.name(kind), at=at, count=count, value=self.new_value()) as op:
            self.pwrite(self.files[kind], content_of(op["value"], count), at * CELL)

    def plain_way(self):
        return "pread"

    def read(self, kind, at, count, how=None):
        how = how or self.plain_way()
        with self.record("read", self.name(kind), at=at, count=count, how=how) as op:
            op["cells"] = cells_of(getattr(self, how)(self.files[kind], count * CELL, at * CELL))

    def write_blocks(self):
        self.write(self.random.choice(("blocks", "blocks", "truncated")), *self.place())

    def read_any(self):
        kind = self.random.choice(KINDS)
        at, count = self.place() if kind != "log" else (self.random.randrange(40), 400)
        self.read(kind, max(0, at - 3), count + 6)

    def append(self):
        count = self.random.choice(self.APPENDED_CELLS)
        with self.record("append", self.name("log"), count=count, value=self.new_value()) as op:
            self.write_to_end(content_of(op["value"], count))

    def truncate(self):
        with self.record("truncate", self.name("truncated"), at=self.place()[0]) as op:
            self.ftruncate(self.files["truncated"], op["at"] * CELL)

    def replace(self):
        temporary = f"{self.top}/new-{self.setup['process']}"
        with self.record("write", "current", count=1, value=self.new_value(), how="rename") as op:
            with self.open(temporary, "wb") as file:
                file.write(content_of(op["value"]))
            self.rename(temporary, f"{self.top}/current")

    def read_replaced(self):
        with self.record("read", "current", count=2, how="open") as op, self.open(f"{self.top}/current", "rb") as file:
            op["cells"] = cells_of(file.read())

    def claim(self):
        name = f"claim-{int(self.now() * 10)}"
        with self.record("claim", name, value="lost") as op, contextlib.suppress(FileExistsError):
            self.open(f"{self.top}/{name}", "xb").close()
            op["value"] = "won"

    def actions(self):
        return {self.write_blocks: 10, self.read_any: 20, self.append: 4, self.truncate: 1, self.replace: 0.5,
                self.read_replaced: 1, self.claim: 0.5}

    def run(self):
        actions = self.actions()
        while (now := self.now()) < self.setup["seconds"]:
            if self.round != int(now // ROUND_SECONDS):
                self.round = int(now // ROUND_SECONDS)
                self.opened.close()
                self.open_files()
            self.random.choices(list(actions), list(actions.values()))[0]()
            time.sleep(self.random.choice(self.PAUSES))
        self.opened.close()


class KernelWorker(Worker):
    open, rename, pread, pwrite, ftruncate = map(staticmethod, (open, os.rename, os.pread, os.pwrite, os.ftruncate))

    def __init__(self, setup):
        super().__init__(setup)
        self.aio, self.next_early = Context(), {}

    def open_early(self):
        """Opens the files of the next round before their writers, so that these descriptors use the page cache."""
        self.early_files = self.next_early.pop(self.round, None) or {}
        for fd in self.early_files.values():
            self.opened.callback(os.close, fd)
        paths = {kind: f"{self.top}/{kind}-{self.round + 1}" for kind in KINDS}
        for path in paths.values():
            os.close(os.open(path, os.O_RDONLY | os.O_CREAT, 0o644))
            os.utime(path, (0, 0))
        self.next_early[self.round + 1] = {kind: os.open(path, os.O_RDONLY) for kind, path in paths.items()}

    def descriptor(self, name, flags):
        fd = os.open(f"{self.top}/{name}", flags, 0o644)
        self.opened.callback(os.close, fd)
        return fd

    def open_files(self):
        self.open_early()
        self.files = {kind: self.descriptor(self.name(kind), os.O_RDWR | os.O_CREAT) for kind in KINDS}
        self.appender = self.descriptor(self.name("log"), os.O_WRONLY | os.O_APPEND)
        self.copy = self.descriptor(f"copy-{self.setup['process']}", os.O_RDWR | os.O_CREAT)

    def write_to_end(self, data):
        os.write(self.appender, data)

    def early(self, fd, length, offset):
        kind = next(kind for kind, writable in self.files.items() if writable == fd)
        return os.pread(self.early_files.get(kind, fd), length, offset)

    def plain_way(self):
        return self.random.choice(("pread", "pread", "early"))

    # These do not make Linux ask for the size, so they follow a lock or fstat.

    def asynchronous(self, fd, length, offset):
        return self.aio.read(fd, length, offset)

    def sendfile(self, fd, length, offset):
        with open(os.memfd_create("target"), "rb") as target:
            return os.pread(target.fileno(), os.sendfile(target.fileno(), fd, offset, length), 0)

    def splice(self, fd, length, offset):
        source, sink = os.pipe()
        with open(source, "rb") as pipe:
            with open(sink, "wb"):
                os.splice(fd, sink, length, offset)
            return pipe.read()

    def copy_file_range(self, fd, length, offset):
        return os.pread(self.copy, os.copy_file_range(fd, self.copy, length, offset, 0), 0)

    def load(self, fd, length, offset):
        size = os.fstat(fd).st_size
        if size <= offset:
            return b""
        # The kernel copies, so a page beyond its size makes a short read for the model to judge, not SIGBUS.
        with mmap.mmap(fd, size, prot=mmap.PROT_READ) as view, open(os.memfd_create("target"), "rb") as target:
            try:
                copied = os.write(target.fileno(), memoryview(view)[offset:offset + length])
            except OSError as error:
                if error.errno != errno.EFAULT:
                    raise
                copied = 0
            return os.pread(target.fileno(), copied, 0)

    def direct(self, fd, length, offset):
        with open(os.open(f"/proc/self/fd/{fd}", os.O_RDONLY | os.O_DIRECT), "rb") as file:
            return os.pread(file.fileno(), length, offset)

    def any_way(self):
        return self.random.choice(("pread", "sendfile", "splice", "copy_file_range", "load", "direct", "early",
                                   "asynchronous"))

    def read_after_stat(self):
        kind = self.random.choice(("blocks", "mapped", "log"))
        (at, count), how = self.place(), self.any_way()
        with self.record("read", self.name(kind), at=at, count=count, how=how) as op:
            os.fstat(self.files[kind])
            op["cells"] = cells_of(getattr(self, how)(self.files[kind], count * CELL, at * CELL))

    @contextlib.contextmanager
    def locked(self, kind, at, count):
        def lock(how):
            request = struct.pack("hhqqi4x", how, 0, at * CELL, count * CELL, 0)
            fcntl.fcntl(self.files[kind], fcntl.F_OFD_SETLKW, request)

        lock(fcntl.F_WRLCK)
        with self.record("lock", self.name(kind), at=at, count=count):
            yield
        lock(fcntl.F_UNLCK)

    def sieve(self):
        """As MPI-IO changes a part of a block. Writes without a lock may come in between."""
        at, count = self.place()
        with self.locked("blocks", at, count):
            self.read("blocks", at, count)
            self.write("blocks", at, 1)

    def store(self, kind, at, count):
        fd = self.files[kind]
        with self.record("write", self.name(kind), at=at, count=count, value=self.new_value(), how="msync") as op:
            size = os.fstat(fd).st_size
            if size < (at + count) * CELL:
                op["how"] = ""
                return os.pwrite(fd, content_of(op["value"], count), at * CELL)
            with mmap.mmap(fd, size) as view:
                view[at * CELL:(at + count) * CELL] = content_of(op["value"], count)
                view.flush()

    def change_mapped(self):
        at, count = self.place()
        with self.locked("mapped", 0, WHOLE):
            self.read("mapped", at, count, self.any_way())
            self.store("mapped", at, count)

    def store_blocks(self):
        """Without a lock, so others write to the same pages meanwhile."""
        self.store("blocks", *self.place())

    def change_mode(self):
        with self.record("chmod", self.name("log")):
            os.fchmod(self.files["log"], self.random.choice((0o644, 0o664)))

    def use_lock_file(self):
        """As Python's lock libraries do."""
        with self.record("create", "lock-file"):
            os.close(os.open(f"{self.top}/lock-file", os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o644))
            with contextlib.suppress(FileNotFoundError):
                os.unlink(f"{self.top}/lock-file")

    def actions(self):
        return super().actions() | {self.sieve: 4, self.change_mapped: 2, self.store_blocks: 3,
                                    self.read_after_stat: 4, self.change_mode: 0.3, self.use_lock_file: 1}


class ShrinkingWorker(KernelWorker):
    """The file changes only in a part of each period, so that most reads after a truncation overlap no change."""

    def change_or_read(self):
        period, phase = divmod(self.now() * 12, 1)
        if phase < 0.3:
            self.write("truncated", self.random.randrange(100), 1)
        elif period % 6 == self.setup["process"] and period != self.truncated_in:
            self.truncated_in = period
            with self.record("truncate", self.name("truncated"), at=self.random.randrange(30)) as op:
                self.ftruncate(self.files["truncated"], op["at"] * CELL)
        else:
            self.read("truncated", self.random.randrange(60), 30)

    def actions(self):
        self.truncated_in = None
        return {self.change_or_read: 1}


class AppendingWorker(KernelWorker):
    """All append to one log and read it, so that replies with different sizes overtake each other."""
    PAUSES = (0, 0, 0, 0.001)
    APPENDED_CELLS = (1, 1, 3)

    def actions(self):
        return {self.append: 1, (lambda: self.read("log", 0, WHOLE)): 2}


class DirectoryWorker(KernelWorker):
    """All create and remove files in one directory, so fast that their mounts share it."""

    def open_files(self):
        pass

    def make(self):
        with self.record("make", ".", value=self.new_value()) as op:
            with open(f"{self.top}/{op['value']}", "xb") as file:
                file.write(content_of(op["value"]))
            self.made.append(op["value"])

    def remove(self):
        if self.made:
            with self.record("remove", ".", value=self.made.pop(0)) as op:
                os.unlink(f"{self.top}/{op['value']}")

    def find(self):
        name = f"{self.random.randrange(6)}.{max(1, self.values + self.random.randrange(-20, 5))}"
        with self.record("find", ".", value=name) as op, contextlib.suppress(FileNotFoundError):
            os.stat(f"{self.top}/{name}")
            op["cells"] = [name]

    def list_names(self):
        with self.record("list", ".") as op:
            op["cells"] = os.listdir(self.top)

    def stat_directory(self):
        with self.record("mtime", ".") as op:
            op["count"] = os.stat(self.top).st_mtime_ns

    def actions(self):
        self.made = []
        return {self.make: 30, self.remove: 25, self.find: 10, self.stat_directory: 15, self.claim: 2,
                self.list_names: 0.3}


class LibraryWorker(Worker):
    def __init__(self, setup):
        import claudefs
        super().__init__(setup)
        self.client = claudefs.Client("default")
        self.open, self.rename = self.client.open, self.client.rename

    def open_files(self):
        def raw(kind, mode):
            return self.opened.enter_context(self.client.open_raw(f"{self.top}/{self.name(kind)}", mode))

        appenders = {kind: raw(kind, "ab") for kind in KINDS}  # the only mode that creates without truncating
        self.write_to_end = appenders["log"].write
        self.files = {kind: raw(kind, "r+b") for kind in KINDS}

    def pread(self, file, length, offset):
        file.seek(offset)
        return file.read(length)

    def pwrite(self, file, data, offset):
        file.seek(offset)
        file.write(data)

    def ftruncate(self, file, size):
        file.truncate(size)


if __name__ == "__main__":
    faulthandler.enable()  # a mapping beyond the kernel's size ends in SIGBUS
    given = json.loads(sys.argv[1])
    {"library": LibraryWorker, "kernel": KernelWorker, "shrinking": ShrinkingWorker,
     "appending": AppendingWorker, "directory": DirectoryWorker}[given["worker"]](given).run()
