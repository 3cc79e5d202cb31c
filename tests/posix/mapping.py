"""mmap, shared and private, beside read and write."""
import mmap
import os

from suite import *  # noqa


@test()
def shared_is_coherent_with_read_and_write(d):
    fd = os.open(d + "/f", os.O_CREAT | os.O_RDWR)
    os.ftruncate(fd, 3 * 4096)
    m = mmap.mmap(fd, 3 * 4096)
    os.pwrite(fd, b"written", 5000)
    equal(m[5000:5007], b"written", "a write seen in the mapping")
    m[100:106] = b"mapped"
    equal(os.pread(fd, 6, 100), b"mapped", "the mapping seen by a read")
    m.flush()
    m.close()
    os.close(fd)
    data = read_file(d + "/f")
    equal((data[100:106], data[5000:5007], len(data)), (b"mapped", b"written", 12288), "content")


@test()
def who_only_writes_a_new_file_is_coherent_with_maps_and_readers(d):
    writer = os.open(d + "/f", os.O_CREAT | os.O_WRONLY, 0o600)
    model = bytearray(b"." * 10000)
    os.write(writer, model)
    other = os.open(d + "/f", os.O_RDWR)
    m = mmap.mmap(other, len(model))
    for at in range(0, 9900, 330):
        m[at:at + 6] = model[at:at + 6] = b"mapped"
        os.pwrite(writer, b"written", at + 50)
        model[at + 50:at + 57] = b"written"
        os.write(writer, b"end")
        model += b"end"
        equal(m[:], model[:10000], "the mapping after a write at %d" % at)
        equal(os.pread(other, 20000, 0), model, "a read after a write at %d" % at)
    m.close()
    os.close(other)
    os.close(writer)
    equal(read_file(d + "/f"), model, "content")


@test()
def private_changes_nothing(d):
    path = write_file(d + "/f", b"x" * 8192)
    fd = os.open(path, os.O_RDONLY)
    m = mmap.mmap(fd, 8192, mmap.MAP_PRIVATE, mmap.PROT_READ | mmap.PROT_WRITE)
    m[0:5] = b"yyyyy"
    m.close()
    os.close(fd)
    equal(read_file(path), b"x" * 8192, "content")


@test()
def a_mapping_outlives_descriptor_and_name(d):
    path = write_file(d + "/f", b"a" * 4096)
    fd = os.open(path, os.O_RDWR)
    m = mmap.mmap(fd, 4096)
    os.close(fd)
    os.unlink(path)
    m[0:3] = b"bbb"
    equal(m[0:4], b"bbba", "content")
    m.flush()
    m.close()
