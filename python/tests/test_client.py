"""claudefs.Client beside a mount."""
import concurrent.futures
import errno
import fcntl
import mmap
import multiprocessing
import os
import pickle
import resource
import subprocess
import sys
import threading

import pytest

import claudefs


def fails_with(number, function, *arguments):
    with pytest.raises(OSError) as raised:
        function(*arguments)
    assert raised.value.errno == number, raised.value
    return str(raised.value)


def test_coherent_with_the_mount(client, mounted):
    with client.open("f", "w+b") as file:
        file.write(b"from the library")
        file.flush()
        assert (mounted / "f").read_bytes() == b"from the library"
        (mounted / "f").write_bytes(b"from the mount")
        assert file.raw.pread_into(buffer := bytearray(99), 5) == 9 and buffer[:9] == b"the mount"
    with client.open("f", "ab") as file:
        file.write(b"!")
    client.copy("f", "g")
    client.link("g", "h")
    client.symlink("h", "s")
    client.chmod("s", 0o640)
    client.utime("s", ns=(1, 2_000_000_003))
    client.setxattr("s", "user.a", b"\0b")
    there, here = (mounted / "g").stat(), client.stat("s")
    assert (there.st_mode, there.st_nlink, there.st_mtime_ns) == (0o100640, 2, 2_000_000_003)
    assert all(getattr(here, field) == getattr(there, field) for field in here._fields[:9])
    assert os.getxattr(mounted / "g", "user.a") == client.getxattr("g", "user.a") == b"\0b"
    assert client.listxattr("g") == ["user.a"] and client.readlink("s") == "h"
    assert client.open("s").read() == b"from the mount!"
    assert sorted(client.listdir()) == sorted(os.listdir(mounted)) and client.disk_usage().free > 0


def test_errors_name_their_cause(client, mounted):
    (mounted / "out").symlink_to("..")
    assert "'no' does not exist" in fails_with(errno.ENOENT, client.open, "no/f")
    assert "leaves the tree" in fails_with(errno.EXDEV, client.listdir, "out")
    assert "unknown" in fails_with(errno.EINVAL, claudefs.Client(chache=1).listdir)
    assert "default" in fails_with(errno.ENOENT, claudefs.Client("no-volume").listdir)
    assert "no cluster file" in fails_with(errno.EINVAL, claudefs.Client(cluster=mounted / "none").listdir)
    assert "option root" in fails_with(errno.EINVAL, claudefs.Client("default/data").listdir)
    assert "1TiB" in fails_with(errno.EINVAL, claudefs.Client(cache="2TiB").listdir)
    assert "whole number" in str(pytest.raises(ValueError, claudefs.Client, timeout=0.5).value)
    assert "no snapshot" in fails_with(errno.ENOENT, client.makedirs, ".snapshots/first")
    fails_with(errno.EROFS, claudefs.Client(read_only=True, cache="1GiB", timeout=60.0).mkdir, "d")
    with pytest.raises(ValueError):
        client.stat("a\0b")


def test_close_raises_if_the_file_is_not_saved(client, mounted):
    first, second = client.open("f", "xb", atomic=True), client.open("f", "xb", atomic=True)
    first.write(b"first")
    first.close()
    fails_with(errno.EEXIST, second.close)
    third = client.open("f", "wb", atomic=True)
    fails_with(errno.EFBIG, third.raw.pwrite, b"x", 2**62)
    fails_with(errno.EIO, third.close)
    assert (mounted / "f").read_bytes() == b"first"


def test_a_forgotten_file_is_whole_or_missing(client, mounted):
    client.open("whole", "wb", atomic=True).write(b"all")
    with pytest.warns(RuntimeWarning, match="not saved"):
        client.open_raw("half", "wb", atomic=True).write(b"some")
    assert os.listdir(mounted) == ["whole"] and (mounted / "whole").read_bytes() == b"all"


def test_batches_from_many_threads(client, mounted):
    def work(number):
        blocks = [os.urandom(1000) for _ in range(600)]
        with client.open_raw(str(number), "w+b") as file:
            client.write_batch([(file, 1000 * i, block) for i, block in enumerate(blocks)])
            reads = [(file, 1000 * i, bytearray(1000)) for i in range(601)]
            assert client.read_batch(reads) == [1000] * 600 + [0]
        assert [buffer for _, _, buffer in reads[:600]] == blocks
        assert (mounted / str(number)).read_bytes() == b"".join(blocks)

    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        list(pool.map(work, range(6)))


def in_worker(client, reading, writing):
    assert reading.read(3) == b"345"
    with client.open_raw("data") as again:
        fails_with(errno.EWOULDBLOCK, again.flock, fcntl.LOCK_SH | fcntl.LOCK_NB)
    if writing:
        fails_with(errno.EBADF, writing.write, b"child")
        writing.close()
    reading.close()
    with client.open("workers", "ab") as file:
        file.write(b"x")


@pytest.mark.filterwarnings("ignore:.*multi-threaded")
@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_workers_reconnect_and_leave_the_parent_alone(client, mounted, method):
    (mounted / "data").write_bytes(b"0123456789")
    reading, writing = client.open_raw("data"), client.open_raw("out", "wb", atomic=True)
    reading.flock(fcntl.LOCK_EX)
    reading.seek(3)
    stop = threading.Event()

    def keep_busy():
        while not stop.wait(0.01):
            writing.pwrite(b"p" * 300_000, 0)
            writing.sync()

    arguments = (client, reading, writing if method == "fork" else None)
    workers = [multiprocessing.get_context(method).Process(target=in_worker, args=arguments) for _ in range(3)]
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        busy = pool.submit(keep_busy)
        try:
            for worker in workers:
                worker.start()
            for worker in workers:
                worker.join(90)
        finally:
            stop.set()
        busy.result()
    assert [worker.exitcode for worker in workers] == [0, 0, 0] and (mounted / "workers").read_bytes() == b"xxx"
    with open(mounted / "data") as other:
        fails_with(errno.EWOULDBLOCK, fcntl.flock, other, fcntl.LOCK_SH | fcntl.LOCK_NB)
        reading.close()
        fcntl.flock(other, fcntl.LOCK_SH | fcntl.LOCK_NB)
    assert not (mounted / "out").exists()
    writing.close()
    assert (mounted / "out").read_bytes() == b"p" * 300_000


def test_a_pickled_file_is_the_same_file(client, mounted):
    (mounted / "f").write_bytes(b"0123456789")
    with client.open("f") as file:
        file.read(4)
        pickled = pickle.dumps(file)
    assert pickle.loads(pickled).read() == b"456789"
    (mounted / "g").write_bytes(b"another")
    (mounted / "g").rename(mounted / "f")
    fails_with(errno.ESTALE, pickle.loads, pickled)


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_the_process_user_is_checked(name, mounted):
    (mounted / "secret").write_bytes(b"x")
    (mounted / "secret").chmod(0o600)
    (mounted / "ours").write_bytes(b"x")
    os.chown(mounted / "ours", 0, 77)
    (mounted / "ours").chmod(0o4770)
    program = f"""
import claudefs, os, pytest, tempfile
text = open(os.environ["CLAUDEFS_CLUSTER"], "rb").read()
claudefs.Client().listdir()
os.setgroups([77]), os.setgid(4321), os.setuid(4321)
with tempfile.NamedTemporaryFile(buffering=0) as cluster:
    cluster.write(text)
    client = claudefs.Client(root="{name}", cluster=cluster.name)
    client.listdir()
for path, mode in (("secret", "rb"), ("new", "wb")):
    pytest.raises(PermissionError, client.open, path, mode)
client.open("ours", "ab").write(b"y")
"""
    subprocess.run([sys.executable, "-c", program], check=True, timeout=120)
    assert (mounted / "ours").read_bytes() == b"xy" and (mounted / "ours").stat().st_mode == 0o100770


def test_one_write_of_over_2_gib(client, mounted):
    size = 2**31 + 12345
    with mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE) as data:  # pages that are only read take no memory
        marks = [0, 2**31 - 2, size - 4]
        for mark in marks:
            data[mark:mark + 4] = b"mark"
        before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
        with client.open("big", "wb", atomic=True) as file, memoryview(data) as view:
            assert file.write(view.toreadonly()) == size
        assert resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before < 512 * 1024
    with open(mounted / "big", "rb") as file:
        assert file.seek(0, os.SEEK_END) == size
        assert [os.pread(file.fileno(), 4, mark) for mark in marks] == [b"mark"] * 3
