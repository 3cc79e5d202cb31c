"""Mappings, small writes and failed writes on two mounts lose nothing, and each descriptor uses the cache it should."""
import contextlib
import ctypes
import errno
import fcntl
import mmap
import multiprocessing
import os
import signal
import struct
import threading
import time
from pathlib import Path

import linux_aio
from lib import Playground, Skip, check, claudefs, clean_environment, mount_metrics, must, noise, stop_process
from page_cache_tools import CACHES_ALL, LIBC, cached_pages

SCENARIO = {"area": "client", "limit": 600, "gate": True}
FORK = multiprocessing.get_context("fork")
PAGE = 4096


def together(*jobs):
    """Runs each job in a process. It gets a barrier for all."""
    barrier = FORK.Barrier(len(jobs), timeout=60)
    children = [FORK.Process(target=job, args=(barrier,)) for job in jobs]
    for child in children:
        child.start()
    for child in children:
        child.join()
    check(not any(child.exitcode for child in children), "a process has failed")


@contextlib.contextmanager
def repeating(action):
    stop = FORK.Event()

    def repeat():
        while not stop.is_set():
            action()

    child = FORK.Process(target=repeat)
    child.start()
    try:
        yield
    finally:
        stop.set()
        child.join()
    check(child.exitcode == 0, "the background process has failed")


@contextlib.contextmanager
def descriptor(path, flags):
    fd = os.open(path, flags, 0o644)
    try:
        yield fd
    finally:
        os.close(fd)


def need_direct_descriptors():
    if CACHES_ALL:
        raise Skip("needs Linux 6.6 or later")


class Mounts:
    def __init__(self, pg):
        self.pg, self.names = pg, ("first", "second")
        self.tops = [pg.mount_again(name) for name in self.names]

    def paths(self, name, content=None):
        if content is not None:
            Path(self.tops[0], name).write_bytes(content)
        return [Path(top, name) for top in self.tops]

    def count(self, metric, mount=0):
        page = mount_metrics(f"{self.pg.directory}/{self.names[mount]}.log")
        return sum(value for name, value in page.items() if name.startswith(f"claudefs_{metric}_total"))


def replace(mounts):
    must([claudefs(), "mount", "--replace", mounts.tops[0]], env=clean_environment(mounts.pg.work))


def kill(mounts):
    os.kill(int(Path(mounts.pg.directory, "first.pid").read_text()), signal.SIGKILL)


CAN_RESEND = tuple(map(int, os.uname().release.split(".")[:2])) >= (6, 9)
ENDS = (replace, kill) if CAN_RESEND else (replace,)


def interleaved_records(mounts):
    """As IOR's MMAP: the records are not aligned, and half of their bytes equal those that they replace."""
    size, count = 47008, 40
    records = [b"".join(struct.pack("<II", n + 1, word) for word in range(size // 8)) for n in range(count)]
    paths = mounts.paths("records", bytes(size * count))

    def rank(me):
        def job(barrier):
            with open(paths[me], "r+b") as file, mmap.mmap(file.fileno(), 0) as view:
                barrier.wait()
                for n in range(me, count, 2):
                    view[n * size:(n + 1) * size] = records[n]
                barrier.wait()
                view.flush()
        return job

    before = mounts.pg.raft_entries()
    together(rank(0), rank(1))
    for path in paths:
        check(path.read_bytes() == b"".join(records), f"{path} has lost stores")
    return f"{mounts.pg.raft_entries() - before:.0f} Raft entries for {size * count // PAGE} pages"


def write_beside_remote_mapping(mounts):
    """The mapping's mount also writes, so its invalidations wait."""
    pages = 32
    paths = mounts.paths("remote", bytes((pages + 8) * PAGE))
    place = (pages - 1) * PAGE + 100
    with descriptor(paths[0], os.O_RDWR) as fd, descriptor(paths[1], os.O_RDWR) as other, \
            mmap.mmap(fd, pages * PAGE) as view, repeating(lambda: os.pwrite(fd, b"log", (pages + 4) * PAGE)):
        for n in range(1, 11):
            for page in range(pages):
                view[page * PAGE] = n
            os.pwrite(other, b"%08d" % n, place)
            os.fsync(other)
            view.flush()
            check(os.pread(other, 8, place) == b"%08d" % n, f"a mapping has undone write {n}")
            check(os.pread(other, pages * PAGE, 0)[::PAGE] == bytes([n]) * pages, f"a store of round {n} is lost")


def write_beside_local_mapping(mounts):
    path = mounts.paths("local")[0]
    with descriptor(path, os.O_WRONLY | os.O_CREAT) as writer:
        os.ftruncate(writer, PAGE)
        with descriptor(path, os.O_RDWR) as fd, mmap.mmap(fd, PAGE) as view:
            def store():
                view[0] = (view[0] + 1) % 256

            with repeating(store):
                for n in range(1, 1000):
                    os.pwrite(writer, b"%04d" % n, 4 * n)
    check(path.read_bytes()[4:4000] == b"".join(b"%04d" % n for n in range(1, 1000)), "a mapping has undone a write")


def zeros_after_remote_append(mounts):
    """After a truncation or chmod, the mount is not certain of the kernel's size."""
    for number, prepare in enumerate((lambda fd: os.ftruncate(fd, 100), lambda fd: os.fchmod(fd, 0o600))):
        for size in (200, 8 * PAGE):
            local, remote = mounts.paths(f"zeros-{number}-{size}", b"l" * 100)
            with descriptor(local, os.O_RDWR) as fd, descriptor(remote, os.O_WRONLY | os.O_APPEND) as other:
                prepare(fd)
                os.write(other, b"r" * size)
                with mmap.mmap(fd, 0) as view:
                    view[100:] = bytes(size)
                    view.flush()
            check(remote.read_bytes() == b"l" * 100 + bytes(size), f"{remote.name}: stores of zeros are lost")


def store_zeros(fd, size, before):
    """Unlike the module mmap, this calls no fstat, which could make the mount certain of the size."""
    map_file = ctypes.CFUNCTYPE(ctypes.c_void_p, *[ctypes.c_long] * 6)(("mmap", LIBC))
    address = map_file(0, size, mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED, fd, 0)
    before()
    ctypes.memset(address, 0, size)
    LIBC.munmap(ctypes.c_void_p(address), ctypes.c_size_t(size))
    os.fsync(fd)


def zeros_at_uncertain_size(mounts):
    """A program has seen the size once, and the mount has since lost or never had the proof that Linux has it."""
    size, lost = 8 * PAGE + 100, []

    def case(name, prepare=lambda fd, other: None, then=lambda fd: None, is_remote=True):
        local, remote = mounts.paths("uncertain-" + name, b"")
        with descriptor(local, os.O_RDWR) as fd, descriptor(remote, os.O_WRONLY) as other:
            prepare(fd, other)
            os.pwrite(other if is_remote else fd, b"r" * size, 0)
            store_zeros(fd, os.fstat(fd).st_size, lambda: then(fd))
        if remote.read_bytes() != bytes(size):
            lost.append(name)

    def after(end):
        def end_and_wait(fd):
            end(mounts)
            os.fsync(fd)
        return end_and_wait

    case("write", lambda fd, other: together(lambda _: os.ftruncate(fd, 100)), lambda fd: os.pwrite(fd, b"l", 0))
    case("chmod", lambda fd, other: os.fchmod(other, 0o600))
    case("chown", lambda fd, other: os.fchown(other, -1, 1 if os.geteuid() == 0 else -1))
    for end in ENDS:
        case(end.__name__, then=after(end))
        case(end.__name__ + "-first", lambda fd, other, end=end: after(end)(fd))
        case(end.__name__ + "-own", then=after(end), is_remote=False)
    check(not lost, f"stores of zeros are lost: {lost}")


def stores_before_remote_truncation(mounts):
    for number in range(5):
        local, remote = mounts.paths(f"emptied-{number}", b"." * PAGE * 16)
        with descriptor(local, os.O_RDWR) as fd, descriptor(remote, os.O_RDWR) as other, mmap.mmap(fd, 0) as view:
            view[::PAGE] = b"m" * 16
            os.ftruncate(other, 0)
            view.flush()
            check(os.fstat(other).st_size == 0, "a writeback has extended a truncated file")


def large_shared_mapping(mounts):
    """The mount does not keep a copy of all that a mapping reads without a lease."""
    size, stride, head = 512 << 20, 64 * PAGE, noise("large", 1 << 20)
    local, remote = mounts.paths("large", b"")
    places = range(size // 16, size, size // 8)
    with descriptor(local, os.O_WRONLY) as fd:
        for offset in places:
            os.pwrite(fd, head, offset)
        os.ftruncate(fd, size)
    status = Path("/proc", Path(mounts.pg.directory, "first.pid").read_text().strip(), "status")

    def resident():
        return int(status.read_text().split("RssAnon:")[1].split()[0]) << 10

    before = resident()
    with descriptor(local, os.O_RDWR) as fd, descriptor(remote, os.O_RDWR) as other, mmap.mmap(fd, 0) as view:
        # Dirty pages make the invalidation long.
        view[:2048 * PAGE:PAGE] = bytes([1]) * 2048
        with repeating(lambda: (os.pwrite(other, b"w", 100), time.sleep(0.005))):
            while os.pread(other, 1, 100) != b"w":
                time.sleep(0.001)
            for offset in range(0, size, stride):
                view[offset] = 1
            growth = resident() - before
            view.flush()
        check(all(os.pread(other, 1, offset) == b"\1" for offset in range(0, size, stride)), "a store is lost")
        expected = bytearray(head)
        expected[::stride] = b"\1" * (len(head) // stride)
        check(all(os.pread(other, len(head), offset) == expected for offset in places), "other bytes have changed")
    local.unlink()
    check(growth < size // 2, f"the mount has grown by {growth >> 20} MiB")
    return f"{growth >> 20} MiB for a mapping of {size >> 20}"


def read_into_mapping(mounts):
    """A slow one keeps its bytes if nothing else uses the mapped file, or if its source has page-cache=all."""
    content = noise("source", 8 * PAGE)
    mounts.paths("source", content)

    def read_slowly(name, options, meanwhile):
        top = mounts.pg.mount_again(name, options=options)
        daemon = int(Path(mounts.pg.directory, name + ".pid").read_text())
        local, remote = mounts.paths(name)
        with descriptor(Path(top, "source"), os.O_RDWR) as source, descriptor(local, os.O_RDWR | os.O_CREAT) as fd:
            os.ftruncate(fd, len(content))
            with mmap.mmap(fd, 0) as view:
                reader = threading.Thread(target=os.readv, args=(source, [view]))
                stop_process(daemon)
                try:
                    reader.start()
                    time.sleep(0.2)  # stale pages would go meanwhile
                    meanwhile(fd)
                finally:
                    os.kill(daemon, signal.SIGCONT)
                reader.join()
                view.flush()
        mounts.pg.umount(top)
        check(remote.read_bytes() == content, f"{name}: the bytes are lost")

    read_slowly("undisturbed", None, os.fstat)
    read_slowly("mapped-again", "page_cache=all", lambda fd: mmap.mmap(fd, 0).close())


def mapping_outlives_process(mounts):
    """The next process merges the stores that the kernel still has."""
    for end in ENDS:
        paths = mounts.paths(end.__name__, b"." * PAGE * 8)
        with descriptor(paths[0], os.O_RDWR) as fd, descriptor(paths[1], os.O_RDWR) as other, mmap.mmap(fd, 0) as view:
            os.posix_fallocate(fd, 0, PAGE * 9)
            os.fsync(fd)
            view[::PAGE] = b"m" * 8
            end(mounts)
            os.pwrite(other, b"w", 7 * PAGE + 1)
            view.flush()
            expected = (b"m" + b"." * (PAGE - 1)) * 7 + b"mw" + b"." * (PAGE - 2)
            check(os.pread(other, PAGE * 8, 0) == expected, f"{end.__name__}: a write or a store is lost")
            os.ftruncate(fd, PAGE)


def small_writes(mounts):
    """Those that cross a page boundary are whole too."""
    need_direct_descriptors()
    logs, blocks = mounts.paths("log", b""), mounts.paths("block", bytes(2 * PAGE))

    def rank(me):
        def job(barrier):
            with descriptor(logs[me], os.O_RDWR | os.O_APPEND) as log, descriptor(blocks[me], os.O_RDWR) as block:
                for _ in range(60):
                    barrier.wait()
                    os.write(log, b"%d" % me * 1499 + b"\n")
                    os.pwrite(block, b"%d" % me * 200, PAGE - 100)
                    barrier.wait()
                    check(len(set(os.pread(block, 200, PAGE - 100))) == 1, "a write is torn")
        return job

    together(rank(0), rank(1))
    check(sorted(logs[0].read_bytes().splitlines()) == [b"0" * 1499] * 60 + [b"1" * 1499] * 60, "an append is torn")


def failed_writes(mounts):
    """Linux follows a write from an invalid buffer with a truncation to the size that it has cached."""
    aio, invalid, beyond = linux_aio.Context(), PAGE, 1 << 20

    def synchronous(fd):
        check(LIBC.pwrite(fd, ctypes.c_void_p(invalid), PAGE, ctypes.c_long(beyond)) < 0, "the write has succeeded")

    def asynchronous(fd):
        with contextlib.suppress(OSError):
            aio.transfer(linux_aio.WRITE, fd, invalid, PAGE, beyond)

    def after_fcntl(fd):
        fcntl.fcntl(fd, fcntl.F_SETFL, os.O_DIRECT)
        synchronous(fd)

    def after_allocation(fd):
        os.posix_fallocate(fd, 0, 1)
        asynchronous(fd)

    cases = [(flags | direct, fail) for flags in (os.O_WRONLY, os.O_RDWR) for direct in (0, os.O_DIRECT)
             for fail in (synchronous, asynchronous, after_fcntl, after_allocation)
             if not (CACHES_ALL and flags | direct == os.O_RDWR and fail is after_fcntl)]
    for number, (flags, fail) in enumerate(cases):
        local, remote = mounts.paths(f"failed-{number}", b"l" * PAGE)
        with descriptor(local, flags) as fd, descriptor(remote, os.O_WRONLY | os.O_APPEND) as other:
            with repeating(lambda: os.fstat(fd)) if number % 2 else contextlib.nullcontext():
                for _ in range(10):
                    os.write(other, b"r" * 100)
                    fail(fd)
        check(remote.read_bytes() == b"l" * PAGE + b"r" * 1000, f"{fail.__name__}, flags {flags:o}: bytes are lost")


def truncations(mounts):
    """A program's truncation works even where its request is exactly that of a rollback."""
    for flags in (os.O_WRONLY, os.O_RDWR):
        local, remote = mounts.paths(f"truncated-{flags}", b"l" * 10)
        with descriptor(local, flags) as fd, descriptor(remote, os.O_WRONLY | os.O_APPEND) as other:
            os.write(other, b"remote")
            os.ftruncate(fd, 10)
            check(remote.stat().st_size == 10, "the truncation has no effect")
            os.posix_fallocate(fd, 0, 1000)
            os.write(other, b"remote")
            os.ftruncate(fd, 500)
            check(os.lseek(other, 0, os.SEEK_END) == 500, "the truncation after an allocation has no effect")
            os.posix_fallocate(fd, 0, 1000)
            os.write(other, b"remote")
            try:
                os.ftruncate(fd, 1000)
            except OSError as error:
                check(error.errno == errno.EBUSY, f"ftruncate: {error}")
                os.ftruncate(fd, 1000)
            check(remote.stat().st_size == 1000, "the repeated truncation has no effect")


def truncation_of_own_file(mounts):
    """It never fails where no other mount has written."""
    for flags in (os.O_WRONLY, os.O_RDWR):
        path = mounts.paths(f"own-{flags}", b"l" * 1000)[0]
        time.sleep(0.05)  # the kernel releases a descriptor after its close
        with descriptor(path, flags) as fd:
            os.posix_fallocate(fd, 0, 10)
            os.ftruncate(fd, 500)
        check(path.stat().st_size == 500, "the truncation has no effect")


def who_caches(mounts):
    need_direct_descriptors()
    content = noise("weights", 64 * PAGE)
    path = mounts.paths("weights", content)[0]
    with descriptor(path, os.O_RDWR) as fd:
        check(os.read(fd, len(content)) == content == path.read_bytes(), "the content differs")
        check(cached_pages(path) == 0, "a writable descriptor, or a reader beside it, fills the page cache")
        requests, calls = mounts.count("fuse_requests"), mounts.count("rpc_calls")
        for n in range(640):
            os.pread(fd, PAGE, n * 7 % 64 * PAGE)
        requests, calls = mounts.count("fuse_requests") - requests, mounts.count("rpc_calls") - calls
        check(requests < 700 and calls < 64, f"640 warm reads take {requests} requests and {calls} RPCs")
    for _ in range(100):  # the kernel releases a descriptor after its close
        path.read_bytes()
        if cached_pages(path) == 64:
            return
        time.sleep(0.05)
    check(False, "a reader does not fill the page cache")


def written_by_level(mounts):
    """As netCDF: each write of a level follows a read of its chunk."""
    need_direct_descriptors()
    chunk, chunks, levels = 32 * 1024, 60, 4
    before = mounts.count("client_read_bytes")
    with descriptor(mounts.paths("levels")[0], os.O_RDWR | os.O_CREAT) as fd:
        os.ftruncate(fd, chunk * chunks)
        for level in range(levels):
            for n in range(chunks):
                os.pread(fd, chunk // levels, n * chunk + level * chunk // levels)
                os.pwrite(fd, b"x" * (chunk // levels), n * chunk + level * chunk // levels)
    read = mounts.count("client_read_bytes") - before
    check(0 < read <= 2 * chunk * chunks, f"{read} bytes were read of a file of {chunk * chunks}")


def run(context):
    mounts = Mounts(Playground(context.work, nodes=1, mount=False).up())
    for step in (interleaved_records, write_beside_remote_mapping, write_beside_local_mapping, small_writes,
                 zeros_after_remote_append, stores_before_remote_truncation, large_shared_mapping, failed_writes,
                 truncations, truncation_of_own_file, who_caches, written_by_level, read_into_mapping,
                 mapping_outlives_process, zeros_at_uncertain_size):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, mounts, limit=150)
    return "; ".join(f"{step['name']}: {step['figures']}" for step in context.steps.results if step.get("figures"))
