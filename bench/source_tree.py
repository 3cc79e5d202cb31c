"""A tree of files with the sizes of source code, for the benches that unpack, read and copy one."""
import os
import shutil
import tarfile


def make(path: str, content: bytes = b"") -> None:
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    if content:
        os.write(fd, content)
    os.close(fd)


def sizes_like_sources(count: int) -> list[int]:
    """Half of the files of a source tree are below 4 KiB, a few are large."""
    return [200 + (i * 7919 % 97) ** 2 * 3 if i % 40 else 150_000 for i in range(count)]


def archive_of(scratch: str, count: int) -> str:
    """A tar file of the directory `sources`, with 15 files a directory. It is made once, in `scratch`."""
    path = os.path.join(scratch, "sources.tar")
    if not os.path.exists(path):
        tree = os.path.join(scratch, "sources")
        for i, size in enumerate(sizes_like_sources(count)):
            where = f"{tree}/d{i // 200}/e{i // 15}"
            os.makedirs(where, exist_ok=True)
            make(f"{where}/file{i}.c", os.urandom(size))
        with tarfile.open(path, "w") as tar:
            tar.add(tree, "sources")
        shutil.rmtree(tree)
    return path
