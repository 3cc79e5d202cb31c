"""Several times what fits on flash goes over a bad line to an S3 server, with a node killed and the server away for a while."""
import multiprocessing
import os
import random
import subprocess
import sys
import threading
import time

from lib import HERE, Playground, check, kill_group, mib, noise, note, wait_for
from stores import CheckingStore, Store
from test_tier import status_of

SCENARIO = {"area": "store", "limit": 420, "gate": False}

FILE = 8 << 20
SMALL = 40_000


class BadLine:
    """Every request to the store waits for 0.2 s, and a tenth of them break off."""

    def __init__(self, store):
        self.process = subprocess.Popen([sys.executable, os.path.join(HERE, "relay.py"), str(store.own_port + 4), str(store.own_port), "0.2",
                                         "0.1"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True, text=True)
        self.process.stdout.readline()
        store.port = store.own_port + 4

    def order(self, what):
        """How many requests there were so far, and how many broke off."""
        self.process.stdin.write(what + "\n")
        self.process.stdin.flush()
        return [int(number) for number in self.process.stdout.readline().split()]

    def stop(self):
        kill_group(self.process)
        self.process.wait(20)


def content_of(name):
    return noise(name, FILE if name.startswith("large") else SMALL)


class Load:
    """Threads that write files, and one that reads back what lies there already. An error of theirs ends the test.

    They have a process of their own: whoever starts a command while a file is open here waits until its content is stored.
    """

    def __init__(self, where, names):
        self.where, self.names = where, names
        self.lock = threading.Lock()
        self.written = multiprocessing.Value("i")
        self.refused = multiprocessing.Value("i")  # reads, while the store was away
        self.store_away, self.done = multiprocessing.Event(), multiprocessing.Event()
        self.errors = multiprocessing.SimpleQueue()
        self.process = multiprocessing.Process(target=self.run, daemon=True)
        self.process.start()

    def run(self):
        threads = [threading.Thread(target=self.guard, args=(work,)) for work in [self.write] * 3 + [self.read]]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

    def guard(self, work):
        try:
            work()
        except Exception as error:  # else nobody would hear of it
            self.errors.put(repr(error))
            self.done.set()

    def write(self):
        while not self.done.is_set():
            with self.lock:
                if not self.names:
                    return
                name = self.names.pop(0)
            with open(os.path.join(self.where, name), "wb") as out:
                out.write(content_of(name))
                out.flush()
                os.fsync(out.fileno())
            with self.written.get_lock():
                self.written.value += 1

    def read(self):
        chance = random.Random(2)
        while not self.done.wait(0.2):
            there = sorted(os.listdir(self.where))
            was_away = self.store_away.is_set()
            try:
                compare(self.where, chance.choice(there), whole=False)
            except OSError:
                if not was_away:
                    raise
                self.refused.value += 1
            except IndexError:  # nothing is there
                pass

    def wait_until(self, written, limit):
        def there():
            check(self.errors.empty(), "under load: %s" % ("" if self.errors.empty() else self.errors.get()))
            return self.written.value >= written
        wait_for(there, limit, "%d files" % written)

    def stop(self):
        self.done.set()
        self.process.join(120)
        check(not self.process.is_alive(), "an operation hangs for two minutes")
        check(self.errors.empty(), "under load: %s" % ("" if self.errors.empty() else self.errors.get()))


def compare(where, name, whole=True):
    """With whole=False the file may be in the making."""
    with open(os.path.join(where, name), "rb") as f:
        found = f.read()
    expected = content_of(name)
    check(found == (expected if whole else expected[:len(found)]), "%s reads back as something else" % name)


def compare_all(where, names):
    """By eight threads: each waits for the line."""
    left, wrong = list(names), []

    def work():
        while left and not wrong:
            try:
                compare(where, left.pop())
            except IndexError:
                return
            except Exception as error:  # else nobody would hear of it
                wrong.append(repr(error))

    threads = [threading.Thread(target=work) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    check(not wrong, str(wrong))


def run(context):
    """With `--steps s3rver` the other server takes the place of Swift."""
    store = (Store if context.only == ["s3rver"] else CheckingStore)(context.work).start()
    line = BadLine(store)
    try:
        return fill(context, store, line)
    finally:
        line.stop()
        store.stop()


def fill(context, store, line):
    pg = Playground(context.work, size=context.pick("256MiB", "300MiB", "512MiB")).up()
    done = store.tier("set", "--cluster", pg.cluster_file)
    check(done.code == 0, "tier set: %s%s" % (done.out, done.err))
    about = os.statvfs(pg.mount)
    room = about.f_bavail * about.f_frsize
    size = context.pick(3 * room // 2, 4 * room, 10 << 30)
    names = [name for n in range(size // FILE) for name in ("large-%d" % n, "small-%d" % n)]
    count = len(names)
    sample = names[::context.pick(3, 1, 1)]

    began = time.monotonic()
    load = Load(pg.mount, names)
    load.wait_until(count // 3, 1200)
    pg.kill(2)
    load.wait_until(count // 2, 1200)
    pg.start(2)
    load.store_away.set()
    line.order("away")
    time.sleep(context.pick(10, 60, 150))
    requests, broken = line.order("back")
    load.wait_until(min(count, load.written.value + 1), 240)
    time.sleep(context.pick(0, 25, 25))  # reads share requests, and some of these are about to give up
    load.store_away.clear()
    load.wait_until(count, 2400)
    load.stop()
    written = time.monotonic() - began
    status = status_of(pg)
    note("%s written on %s of flash in %.0f s; only in the store %s; %d of %d requests broke off; %d reads refused while it was away" % (
        mib(size), mib(room), written, mib(status["only_there"]), broken, requests, load.refused.value))
    check(status["only_there"] > size // 4 and broken > requests // 30, "it was no test: %s" % status)
    pg.wait_whole(120)

    pg.remount()
    began = time.monotonic()
    compare_all(pg.mount, sample)
    read = time.monotonic() - began
    pg.fsck()
    pg.destroy()
    return "%s on %s of flash; written at %s/s, read at %s/s" % (mib(size), mib(room), mib(size / written), mib(size * len(sample) / count / read))
