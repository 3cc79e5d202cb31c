"""fsspec's generic tests, and what checkpoints and pyarrow need."""
import errno
import os
import pickle
import subprocess
import sys
import time

import fsspec
import pyarrow
import pyarrow.parquet
import pytest
from fsspec.tests import abstract

import claudefs


class Fixtures(abstract.AbstractFixtures):
    @pytest.fixture(scope="class")
    @classmethod
    def fs(cls):
        return fsspec.filesystem("claudefs")

    @pytest.fixture
    def fs_path(self, fs, name):
        fs.mkdir(f"default/{name}")
        return f"default/{name}"


class TestCopy(abstract.AbstractCopyTests, Fixtures):
    pass


class TestGet(abstract.AbstractGetTests, Fixtures):
    pass


class TestPut(abstract.AbstractPutTests, Fixtures):
    pass


class TestOpen(abstract.AbstractOpenTests, Fixtures):
    pass


class TestPipe(abstract.AbstractPipeTests, Fixtures):
    pass


fs = fsspec.filesystem("claudefs")


def test_parquet(url, mounted):
    table = pyarrow.table({"n": range(200_000), "text": [f"row {n}" for n in range(200_000)]})
    path = url.removeprefix("claudefs://") + "/table.parquet"
    pyarrow.parquet.write_table(table, path, filesystem=fs, row_group_size=30_000)
    assert pyarrow.parquet.read_table(mounted / "table.parquet").equals(table)
    pyarrow.parquet.write_table(table.slice(5), mounted / "table.parquet")
    assert pyarrow.parquet.read_table(path, columns=["n"], filesystem=fs).equals(table.slice(5).select(["n"]))


def test_text_compression_and_pickling(url, mounted):
    with fsspec.open(url + "/new/lines.gz", "wt", compression="gzip") as file:
        file.write("a\nb\n")
    assert (mounted / "new/lines.gz").read_bytes()[:2] == b"\x1f\x8b"
    with pickle.loads(pickle.dumps(fsspec.open(url + "/new/lines.gz", "rt", compression="infer"))) as file:
        assert list(file) == ["a\n", "b\n"]


def test_ranges(url, mounted):
    (mounted / "f").write_bytes(b"0123456789")
    paths = [url + "/f"] * 4
    assert fs.cat_ranges(paths, [0, -3, 8, 20], [2, None, 99, 30]) == [b"01", b"789", b"89", b""]
    found, missing = fs.cat_ranges([url + "/f", url + "/missing"], 1, 3)
    assert found == b"12" and isinstance(missing, FileNotFoundError)


def test_an_exception_keeps_the_old_checkpoint(url, mounted):
    fs.pipe(url + "/ckpt", b"old")
    (mounted / "ckpt").chmod(0o600)
    with pytest.raises(KeyError), fs.open(url + "/ckpt", "wb") as file:
        file.write(b"half")
        raise KeyError
    with pytest.raises(KeyError), fs.transaction, fs.open(url + "/ckpt", "wb") as file:
        file.write(b"half")
        file.close()
        raise KeyError
    assert (mounted / "ckpt").read_bytes() == b"old"
    with fs.transaction:
        fs.pipe(url + "/ckpt", b"new")
        assert (mounted / "ckpt").read_bytes() == b"old"
    assert (mounted / "ckpt").read_bytes() == b"new"
    assert (mounted / "ckpt").stat().st_mode & 0o777 == 0o600
    assert os.listdir(mounted) == ["ckpt"]


def test_a_killed_rank_leaves_whole_checkpoints(url, mounted):
    """close() was durable, the replacement that was under way leaves no trace, and no shared memory can leak."""
    program = f"""
import fsspec, os, re
with fsspec.open("{url}/ckpt", "wb") as file:
    file.write(b"1" * 3_000_000)
with fsspec.open("{url}/ckpt", "wb") as file:
    file.write(b"2" * 3_000_000)
    file.raw.sync()
    assert not re.search("/dev/shm|SYSV|memfd", open("/proc/self/maps").read())
    os.kill(os.getpid(), 9)
"""
    assert subprocess.run([sys.executable, "-c", program], timeout=120).returncode == -9
    assert (mounted / "ckpt").read_bytes() == b"1" * 3_000_000
    assert os.listdir(mounted) == ["ckpt"]


def test_links_are_not_followed_by_walks_or_removal(url, mounted):
    (mounted / "kept").mkdir()
    (mounted / "kept/f").write_bytes(b"12345")
    (mounted / "tree[1]").mkdir()
    (mounted / "tree[1]/up").symlink_to("../kept")
    (mounted / "tree[1]/file").symlink_to("../kept/f")
    assert fs.size(url + "/tree[1]/file") == 5 and fs.isdir(url + "/tree[1]/up")
    assert len(fs.find(url + "/tree[1]")) == 2
    fs.rm(url + "/tree[1]", recursive=True)
    assert os.listdir(mounted) == ["kept"] and os.listdir(mounted / "kept") == ["f"]


def test_mv_renames(url, mounted):
    fs.pipe(url + "/a/f", b"x")
    inode = (mounted / "a/f").stat().st_ino
    fs.mv(url + "/a", url + "/b", recursive=True)
    assert (mounted / "b/f").stat().st_ino == inode and not (mounted / "a").exists()


def run(*words: object) -> str:
    return subprocess.run(words, check=True, timeout=120, stdout=subprocess.PIPE, text=True).stdout


def test_a_timeout_is_not_a_missing_file(url, monkeypatch):
    def time_out(*_, **__):
        raise OSError(errno.ETIMEDOUT, "no answer")

    assert fs.isdir(url) and not fs.isfile(url) and not fs.isdir(url + "/none")
    monkeypatch.setattr(claudefs.Client, "stat", time_out)
    for question in (fs.isdir, fs.isfile, fs.exists):
        pytest.raises(TimeoutError, question, url)


def test_an_overwrite_keeps_the_permissions(url, mounted):
    for file, mode in (("with", 0o600), ("without", 0o640)):
        (mounted / file).touch(mode)
        if os.geteuid() == 0:
            os.chown(mounted / file, 1500, 1500)
    run("setfacl", "-m", "u:1501:rw", mounted / "with")
    run("setfacl", "-m", "d:u:1502:rw", mounted)
    for file in ("with", "without"):
        before = run("getfacl", "-p", mounted / file)
        fs.pipe(f"{url}/{file}", b"new")
        assert run("getfacl", "-p", mounted / file) == before


def test_mv_into_a_quota(url, mounted):
    (mounted / "quota").mkdir()
    run(os.environ["TEST_CLAUDEFS"], "quota", "set", "--directory", mounted / "quota", "--bytes", "30MiB")
    fs.pipe(url + "/f", b"x")
    fs.chmod(url + "/f", 0o600)
    fs.mv(url + "/f", url + "/quota/f")
    assert os.listdir(mounted) == ["quota"] and fs.cat(url + "/quota/f") == b"x"
    assert (mounted / "quota/f").stat().st_mode == 0o100600


def test_a_volume_that_is_created_again(name):
    for _ in range(2):
        run(os.environ["TEST_CLAUDEFS"], "volume", "create", name)
        deadline = time.monotonic() + 30  # a session hears of the deletion with its next keep-alive
        while fs.exists(name + "/f") and time.monotonic() < deadline:
            time.sleep(0.1)
        fs.pipe(name + "/f", b"x", mode="create")
        assert pytest.raises(FileNotFoundError, fs.cat, name + "/a").value.filename == name + "/a"
        run(os.environ["TEST_CLAUDEFS"], "volume", "delete", "--purge", name)
