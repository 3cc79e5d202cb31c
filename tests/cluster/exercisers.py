"""Programs that compare every answer of a file system with a model in memory. They have the form of wl_apps.py's."""
import ctypes
import mmap
import os
import random
import shutil
from pathlib import Path
from typing import Any

from lib import check, must

LARGEST_FILE, LARGEST_RANGE = 3 << 20, 200_000
PUNCH_HOLE = 3  # with FALLOC_FL_KEEP_SIZE


def one_file(directory: str, _: str, context: Any) -> None:
    """Does what fsx does: reads, writes, maps, truncates, allocates and punches holes at random."""
    dice, model, path = random.Random(context.seed), bytearray(), Path(directory, "exercised")
    fallocate = ctypes.CDLL(None, use_errno=True).fallocate
    fallocate.argtypes = (ctypes.c_int, ctypes.c_int, ctypes.c_int64, ctypes.c_int64)
    fd = os.open(path, os.O_CREAT | os.O_EXCL | os.O_RDWR)
    for number in range(context.operations):
        kind = dice.choice(("read", "write") * 4 + ("map read", "map write", "truncate", "allocate", "punch", "reopen"))
        at, size = dice.randrange(LARGEST_FILE), 1 + int(dice.random() ** 3 * LARGEST_RANGE)
        if kind in ("read", "map read", "map write", "punch"):
            if not model:
                continue
            at %= len(model)
            size = min(size, len(model) - at)
        where, end = f"seed {context.seed}, operation {number}: {kind} of {size} bytes at {at}", at + size
        if kind in ("write", "allocate", "truncate"):
            model.extend(bytes(max(0, end - len(model))))
        if kind in ("write", "map write"):
            model[at:end] = dice.randbytes(size)
        if kind == "read":
            check(os.pread(fd, size, at) == model[at:end], f"{where}: other bytes")
        elif kind == "write":
            check(os.pwrite(fd, model[at:end], at) == size, f"{where}: short")
        elif kind.startswith("map"):
            with mmap.mmap(fd, len(model)) as view:
                if kind == "map write":
                    view[at:end] = model[at:end]
                check(view[at:end] == model[at:end], f"{where}: other bytes")
        elif kind == "truncate":
            os.ftruncate(fd, end)
            del model[end:]
        elif kind == "reopen":
            os.close(fd)
            fd = os.open(path, os.O_RDWR)
        else:
            code = fallocate(fd, PUNCH_HOLE * (kind == "punch"), at, size)
            check(code == 0, f"{where}: {os.strerror(ctypes.get_errno())}")
            if kind == "punch":
                model[at:end] = bytes(size)
        check(os.fstat(fd).st_size == len(model), f"{where}: another size")
    os.close(fd)
    check(path.read_bytes() == model, f"seed {context.seed}: the file has other bytes at the end")


def fsx(directory: str, scratch: str, context: Any) -> None:
    """The original too, if it is installed. No distribution packages it."""
    one_file(directory, scratch, context)
    if shutil.which("fsx"):
        must(["fsx", "-N", context.operations, "-S", context.seed % 10**6 + 1, "-P", scratch, f"{directory}/fsx"], 600)


def exactly_once(directory: str, _: str, context: Any) -> None:
    """Each of these calls fails, or leaves a trace, if it takes effect twice or never."""
    top, count = Path(directory), context.operations // 8
    log = os.open(top / "log", os.O_CREAT | os.O_EXCL | os.O_WRONLY | os.O_APPEND)
    for number in range(count):
        folder = top / f"d{number}"
        folder.mkdir()
        with open(folder / "new", "x") as file:
            file.write(str(number))
        os.setxattr(folder / "new", "user.once", b"1", os.XATTR_CREATE)
        os.link(folder / "new", folder / "link")
        os.symlink("new", folder / "symlink")
        os.rename(folder / "new", top / str(number))
        os.write(log, b"%d\n" % number)
        os.removexattr(folder / "link", "user.once")
        check(os.stat(folder / "link").st_nlink == 2, f"file {number} has another number of links")
        for name in ("link", "symlink"):
            os.unlink(folder / name)
        folder.rmdir()
        if number % 16 == 0:
            os.fsync(log)
    os.close(log)
    numbers = [str(number) for number in range(count)]
    check((top / "log").read_text().split() == numbers, "an append is lost or repeated")
    check(sorted(os.listdir(top)) == sorted([*numbers, "log"]), "the directory has other names")
    check(all((top / name).read_text() == name for name in numbers), "a closed file has other content")
