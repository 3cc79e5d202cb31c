"""A directory is in use on one mount, and the other mount moves it."""
import contextlib
import os
import signal

from suite import *  # noqa

ROUNDS = 12


@contextlib.contextmanager
def all_the_time(work):
    child = os.fork()
    if child == 0:
        try:
            while True:
                work()
        finally:
            os._exit(1)
    try:
        yield
    finally:
        os.kill(child, signal.SIGKILL)
        status = os.waitpid(child, 0)[1]
    check(os.WIFSIGNALED(status), "the other program went on to the end")


def renaming_in(folder, name="f"):
    os.makedirs(folder + "/below", exist_ok=True)
    here, there = write_file(folder + "/" + name), folder + "/below/" + name

    def there_and_back():
        os.rename(here, there)
        os.rename(there, here)
    return all_the_time(there_and_back)


def moved_while_open(d, e):
    """Yields names in d/new. Each has come from d/old, and has an open file."""
    os.makedirs(d + "/old", 0o700, exist_ok=True)
    os.makedirs(d + "/new", 0o700, exist_ok=True)
    for number in range(ROUNDS):
        name = "job%d" % number
        os.mkdir(d + "/old/" + name)
        with open(write_file(d + "/old/" + name + "/log", b"text")):
            os.rename(e + "/old/" + name, e + "/new/" + name)
            if number % 2:
                check(not os.path.exists(d + "/old/" + name), "the old name is gone")
            if number % 3 == 0:
                check(name in os.listdir(d + "/new"), "the new name is listed")
            yield name


@test(mounts=2)
def it_can_be_moved_on(d, e):
    for name in moved_while_open(d, e):
        os.rename(d + "/new/" + name, d + "/" + name)
        equal(read_file(e + "/" + name + "/log"), b"text", "content")


@test(mounts=2)
def it_can_be_moved_back_by_a_single_name(d, e):
    for name in moved_while_open(d, e):
        old, new = os.open(d + "/old", os.O_RDONLY), os.open(d + "/new", os.O_RDONLY)
        os.rename(name, name, src_dir_fd=new, dst_dir_fd=old)
        os.close(old)
        os.close(new)
        equal(read_file(e + "/old/" + name + "/log"), b"text", "content")


@test(mounts=2)
def it_is_found_while_others_rename(d, e):
    with renaming_in(d + "/one"), renaming_in(d + "/one", "g"), renaming_in(d + "/two"):
        for name in moved_while_open(d, e):
            equal(read_file(d + "/new/" + name + "/log"), b"text", "content")


@test(mounts=2)
def it_is_found_while_another_works_in_its_old_parent(d, e):
    os.mkdir(d + "/old")
    with all_the_time(lambda: os.unlink(write_file(d + "/old/f"))):
        for name in moved_while_open(d, e):
            equal(read_file(d + "/new/" + name + "/log"), b"text", "content")
