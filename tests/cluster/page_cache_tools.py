"""What this kernel and a mount do with the page cache."""
import ctypes
import mmap
import os
import re

LIBC = ctypes.CDLL(None, use_errno=True)
# The kernels that run these tests have no backport of FUSE_DIRECT_IO_ALLOW_MMAP.
CACHES_ALL = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (6, 6)


def cached_pages(path):
    """The number of the file's pages in the page cache."""
    with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY) as view:
        states = ctypes.create_string_buffer(-(-len(view) // mmap.PAGESIZE))
        start = ctypes.c_char.from_buffer(view)
        failed = LIBC.mincore(ctypes.byref(start), ctypes.c_size_t(len(view)), states)
        del start
    if failed:
        raise OSError(ctypes.get_errno(), "mincore")
    return sum(state & 1 for state in states.raw)
