"""What this kernel and a mount do with the page cache."""
import ctypes
import mmap
import os
import re

LIBC = ctypes.CDLL(None, use_errno=True)
# The kernels that run these tests have no backport of FUSE_DIRECT_IO_ALLOW_MMAP.
CACHES_ALL = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (6, 6)


def resident_pages(view):
    """The number of a mapping's pages in the page cache."""
    states = ctypes.create_string_buffer(-(-len(view) // mmap.PAGESIZE))
    start = ctypes.c_char.from_buffer(view)
    failed = LIBC.mincore(ctypes.byref(start), ctypes.c_size_t(len(view)), states)
    del start
    if failed:
        raise OSError(ctypes.get_errno(), "mincore")
    return sum(state & 1 for state in states.raw)


def cached_pages(path):
    with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY) as view:
        return resident_pages(view)
