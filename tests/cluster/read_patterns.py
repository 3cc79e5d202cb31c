"""Ways in which programs read large files, for test_reads.py and bench/read-patterns.

Each reads the files that make_files() has made in a directory, and gives a checksum of what it got, and how many bytes.
"""
import os
import random
import zlib

FILES = 16
MIB = 2**20


def make_files(place, mebibytes):
    """So many MiB of noise in all."""
    source = random.Random(1)
    for number in range(FILES):
        with open(f"{place}/file{number}", "wb") as f:
            for _ in range(mebibytes // FILES):
                f.write(source.randbytes(MIB))
            f.flush()
            os.fsync(f.fileno())


def read_all(place, reads):
    """`reads` has the file's number, an offset and a length for each."""
    files = [os.open(f"{place}/file{number}", os.O_RDONLY) for number in range(FILES)]
    checksum = total = 0
    try:
        for number, offset, length in reads:
            got = os.pread(files[number], length, offset)
            checksum, total = zlib.crc32(got, checksum), total + len(got)
    finally:
        for descriptor in files:
            os.close(descriptor)
    return checksum, total


def steps(place, step):
    return range(0, os.path.getsize(f"{place}/file0"), step)


def stream(place):
    """one file after the other"""
    return read_all(place, ((number, at, MIB) for number in range(FILES) for at in steps(place, MIB)))


def merge(place):
    """16 files side by side, 128 KiB of each in turn"""
    return read_all(place, ((number, at, MIB // 8) for at in steps(place, MIB // 8) for number in range(FILES)))


def records(place):
    """the head of a record and then its 20 kB, in no order, as from a zip or tar file"""
    order = random.Random(2)
    places = [(number, at + order.randrange(MIB)) for number in range(FILES) for at in steps(place, 2 * MIB)]
    order.shuffle(places)
    return read_all(place, (read for number, at in places for read in ((number, at, 30), (number, at + 30, 20_000))))


def heads(place):
    """the first 4 KiB of each file"""
    return read_all(place, ((number, 0, 4096) for number in range(FILES)))


def back(place):
    """one file backwards, 8 KiB at a time"""
    return read_all(place, ((0, at, 8192) for at in reversed(steps(place, 8192))))
