"""What every cluster test needs: commands with time limits, playgrounds, waiting, results of steps.

Nothing here waits without a limit. A test that fails raises Failure; one that cannot run here raises Skip.
"""
import contextlib
import ctypes
import glob
import hashlib
import http.client
import itertools
import json
import os
import random
import re
import select
import signal
import socket
import ssl
import subprocess
import sys
import time
import traceback
import urllib.request

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
IS_ROOT = os.geteuid() == 0
SEED = int(os.environ.get("TEST_SEED", "1"))  # run --seed
TIMED = bool(os.environ.get("TEST_TIMED"))  # run --timed


def claudefs():
    return os.environ.get("CLAUDEFS_BIN") or os.path.join(ROOT, "build", "release", "bin", "claudefs")


def guest_command(*arguments):
    """Boots a guest of $CLAUDEFS_LAB. It gets one processor, because an emulation of two can crash while Linux sets up its devices.
    Its check of the timer is off, because a busy host makes it fail. The other kernel options leave out work that is slow to emulate."""
    kernel = "no_timer_check cryptomgr.notests norandmaps init_on_alloc=0"
    return [os.environ["CLAUDEFS_LAB"], "run", "--cpus", "1", "--append", kernel, *arguments]


# Begins the script of a guest with `--share /:/host:ro`. Then `chroot $h` runs the programs of this machine.
HOST_ROOT = r"""
set -e
h=/host
# Without a cache, the guest fetches and translates a program each time that it runs.
tag=$(grep " $h " /proc/mounts | cut -d ' ' -f 1)
umount $h; mount -t 9p -o trans=virtio,version=9p2000.L,msize=524288,cache=loose,ro $tag $h
mount -t proc p $h/proc; mount -t sysfs s $h/sys; mount --bind /dev $h/dev
"""


class Failure(Exception):
    """What was tested does not hold."""


class Skip(Exception):
    """Cannot be tested on this machine; the text says what is missing."""


def release(variable):
    """The executable of the earlier release that this variable names."""
    if not os.environ.get(variable):
        raise Skip(f"{variable} does not name the executable of an earlier release")
    return os.environ[variable]


def check(condition, text):
    if not condition:
        raise Failure(text)


def check_timing(condition, text):
    """For a bound that a busy machine can break: a longest pause, or a lowest rate. Only `run --timed` enforces it."""
    if TIMED:
        check(condition, text)
    elif not condition:
        note("slow: " + text)


def note(text):
    print("    " + text, flush=True)


def mib(number):
    return "%.1f MiB" % (number / 2**20)


def noise(name, size):
    """Bytes that do not compress, and that the same name gives again. This takes half the time of random.randbytes()."""
    return hashlib.shake_128(str(name).encode()).digest(size)


def clean_environment(work):
    """Programs find neither the user's settings nor another playground. Only the number of reactors passes."""
    env = {k: v for k, v in os.environ.items() if k == "CLAUDEFS_REACTORS" or not k.startswith(("GIT_", "CLAUDEFS_", "PG"))}
    env.update(HOME=work, LC_ALL="C", GIT_CONFIG_NOSYSTEM="1", GIT_TERMINAL_PROMPT="0", TZ="UTC")
    return env


# --- commands ---------------------------------------------------------------------------------------------------------

class Done:
    def __init__(self, argv, code, out, err, seconds):
        self.argv, self.code, self.out, self.err, self.seconds = argv, code, out, err, seconds


def kill_group(process):
    try:
        os.killpg(process.pid, signal.SIGKILL)
    except (ProcessLookupError, PermissionError):
        pass


def call(argv, limit=60, cwd=None, env=None, data=None, preexec=None):
    """Runs a command in its own process group to its end; gives its code and output. Failure when it takes too long."""
    started = time.monotonic()
    argv = [str(a) for a in argv]

    def before():
        os.setsid()
        if preexec:
            preexec()

    process = subprocess.Popen(argv, stdin=subprocess.PIPE if data is not None else subprocess.DEVNULL, stdout=subprocess.PIPE,
                               stderr=subprocess.PIPE, cwd=cwd, env=env, preexec_fn=before)
    try:
        out, err = process.communicate(data, timeout=limit)
    except subprocess.TimeoutExpired:
        kill_group(process)
        try:
            out, err = process.communicate(timeout=5)
        except subprocess.TimeoutExpired:
            out, err = b"", b"(cannot be killed: it hangs in the kernel)"
        raise Failure("%s: not done after %.0f s\n%s%s" % (" ".join(argv), limit, tail(out), tail(err)))
    except BaseException:  # Ctrl-C does not reach a process group of its own
        kill_group(process)
        raise
    return Done(argv, process.returncode, out.decode(errors="replace"), err.decode(errors="replace"), time.monotonic() - started)


def drop_caches():
    """The kernel forgets what it has read, also of mounts. Only root can do that."""
    os.sync()
    with contextlib.suppress(OSError), open("/proc/sys/vm/drop_caches", "w") as f:
        f.write("3")


def must(argv, limit=60, **more):
    """As call(), and Failure when the command fails."""
    done = call(argv, limit, **more)
    if done.code != 0:
        raise Failure("%s: exit %d\n%s%s" % (" ".join(done.argv), done.code, tail(done.out), tail(done.err)))
    return done


def enter_own_network():
    """Moves this process into a new network namespace that has only the loopback interface."""
    clone_newnet = 0x40000000
    if ctypes.CDLL(None).unshare(clone_newnet) != 0:
        raise Skip("needs root, for a network namespace")
    must(["ip", "link", "set", "lo", "up"])


def enter_own_mounts():
    """A mount lasts while any namespace has a copy. So root's mounts from here on are hidden from other scenarios."""
    clone_newns, mnt_detach = 0x20000, 2
    libc = ctypes.CDLL(None)
    if libc.unshare(clone_newns) != 0:
        return
    must(["mount", "--make-rprivate", "/"])
    with open("/proc/self/mounts", "rb") as table:
        for _, where, kind, *_ in map(bytes.split, table.readlines()):
            if kind == b"fuse.claudefs":
                libc.umount2(where, mnt_detach)


def tail(text, count=2000):
    if isinstance(text, bytes):
        text = text.decode(errors="replace")
    return text[-count:]


def wait_for(predicate, limit, what, every=0.2):
    """The first true value of predicate(); Failure after `limit` seconds, with what it said last if it raised Failure."""
    end = time.monotonic() + limit
    last = ""
    while True:
        try:
            value = predicate()
            if value:
                return value
        except Failure as failure:
            last = ": %s" % failure
        if time.monotonic() > end:
            raise Failure("%s: not within %.0f s%s" % (what, limit, last))
        time.sleep(every)


# --- metrics ----------------------------------------------------------------------------------------------------------

LANES = 4
LANE = int(os.environ.get("TEST_LANE", "0"))
given_ports = set()


def free_ports(count):
    """Neighbouring ports on 127.0.0.1 that nothing uses, and that this process has not got before.

    They and the ports a thousand above, where servers have their metrics, lie above those of playgrounds and below those that Linux
    gives to outgoing connections: one of these could take a port before the server that it is meant for. Each lane of
    tests/cluster/run has its own, so that none takes the port of a server that another one has stopped for a while.
    """
    lowest = (28200, 28700, 30200, 30700)[LANE]
    for _ in range(100):
        first = random.randrange(lowest, lowest + 500 - count)
        ports = list(range(first, first + count))
        if given_ports.intersection(ports):
            continue
        try:
            for port in ports:
                with socket.socket() as one:
                    one.bind(("127.0.0.1", port))
        except OSError:
            continue
        given_ports.update(ports)
        return ports
    raise Failure("no %d neighbouring ports are free on 127.0.0.1" % count)


def metrics(address):
    """The metrics page of a server or a mount: {name, with its labels: value}."""
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open("http://%s/metrics" % address, timeout=10) as answer:
        lines = answer.read().decode().splitlines()
    return {name: float(value) for name, value in (line.rsplit(" ", 1) for line in lines if line and line[0] != "#")}


def read_page(port, token=None, trust=None, path="/metrics"):
    """The status of a page of localhost, and what it shows; over HTTPS with the certificate in `trust`."""
    if trust:
        context = ssl.create_default_context(cadata=trust)
        reader = http.client.HTTPSConnection("localhost", port, timeout=10, context=context)
    else:
        reader = http.client.HTTPConnection("localhost", port, timeout=10)
    reader.request("GET", path, headers={"Authorization": "Bearer " + token} if token else {})
    answer = reader.getresponse()
    return answer.status, answer.read().decode()


def mount_metrics(log):
    """The same of the mount that writes this log. After `mount --replace`, another mount may have taken its port."""
    with open(log) as f:
        address = re.findall(r"(?:mounted|took over the mount).*metrics=(\S+)", f.read())[-1]
    return metrics(address.strip('"'))


# --- steps: parts of a scenario that pass or fail for themselves ------------------------------------------------------

class Steps:
    """Runs functions each in a process of its own with a time limit, so that one that fails or hangs spoils no other."""

    def __init__(self):
        self.results = []

    def run(self, name, function, *args, limit=60):
        started = time.monotonic()
        sys.stdout.flush()
        sys.stderr.flush()
        read_end, write_end = os.pipe()
        pid = os.fork()
        if pid == 0:
            os.close(read_end)
            os.setsid()
            os.write(write_end, json.dumps(outcome_of(function, *args)).encode())
            os._exit(0)
        os.close(write_end)
        said, alive = read_until_closed(read_end, pid, started + limit)
        try:
            outcome = json.loads(said)
        except ValueError:
            outcome = {"status": "failed", "error": "not done after %.0f s" % limit if alive else "its process died"}
        outcome.update(name=name, seconds=time.monotonic() - started)
        self.results.append(outcome)
        print_outcome(outcome)
        return outcome


def read_until_closed(read_end, pid, end):
    said = b""
    alive = True
    while time.monotonic() < end:
        if not select.select([read_end], [], [], 0.2)[0]:
            continue
        chunk = os.read(read_end, 65536)
        if not chunk:
            alive = False
            break
        said += chunk
    os.close(read_end)
    try:
        os.killpg(pid, signal.SIGKILL)  # also what the step left running
    except ProcessLookupError:
        pass
    for _ in range(50):
        if os.waitpid(pid, os.WNOHANG)[0]:
            return said, alive
        time.sleep(0.1)
    raise Failure("a step hangs in the kernel and cannot be killed; its last words: %s" % tail(said))


def outcome_of(function, *args):
    try:
        figures = function(*args)
        return {"status": "passed", "figures": figures or ""}
    except Skip as skip:
        return {"status": "skipped", "error": str(skip)}
    except Failure as failure:
        return {"status": "failed", "error": str(failure)}
    except Exception as error:
        # Summaries show only the first line or the last.
        ours = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename.startswith(ROOT)]
        where = " > ".join(f"{frame.name}:{frame.lineno}" for frame in ours[1:])
        summary = f"{type(error).__name__} in {where}: {str(error).partition(chr(10))[0]}"
        return {"status": "failed", "error": f"{summary}\n{traceback.format_exc()}{summary}"}


def print_outcome(outcome):
    text = outcome.get("figures") or outcome.get("error", "")
    head = "  %-7s %-28s %6.1f s  " % (outcome["status"], outcome["name"], outcome["seconds"])
    print(head + text.strip().replace("\n", "\n" + " " * 12), flush=True)


# --- playgrounds ------------------------------------------------------------------------------------------------------

class Playground:
    """A cluster of its own: servers, loopback sockets, a FUSE mount, all below one directory."""

    fresh_mounts = itertools.count()
    made = []
    # Each lane has its own, for the same reason as in free_ports().
    first_ports = itertools.cycle(random.sample(range(17700 + 2480 * LANE, 20180 + 2480 * LANE, 20), 100))

    # No trash unless asked for: scenarios expect space back at once.
    def __init__(self, work, name="pg", nodes=3, size=None, mount=True, trash_hours=0, fast_size=None, reduce_minutes=None):
        self.directory = os.path.join(work, name)
        self.mount = os.path.join(work, name + ".mnt") if mount else None
        self.nodes = nodes
        self.size = size
        self.fast_size = fast_size
        self.trash_hours = trash_hours
        self.reduce_minutes = reduce_minutes
        self.variables = {}  # for the environment of its processes
        self.work = work
        self.first_port = next(Playground.first_ports)
        Playground.made.append(self)

    def verb(self, *arguments, limit=120):
        # Older releases lack these flags, and ignore the variables.
        variables = {name: value for name, value in os.environ.items() if name == "CLAUDEFS_PLAYGROUND_SHARDS"}
        variables |= self.variables
        variables["CLAUDEFS_FIRST_PORT"] = str(self.first_port)
        return must([claudefs(), "playground", arguments[0], "--dir", self.directory] + list(arguments[1:]), limit,
                    env=clean_environment(self.work) | variables)

    def up(self):
        more = ["--nodes", str(self.nodes), "--mount", self.mount or "none", "--trash-hours", str(self.trash_hours)]
        if self.size:
            more += ["--size", self.size]
        if self.fast_size:
            more += ["--fast-size", self.fast_size]
        if self.reduce_minutes:
            more += ["--reduce-minutes", str(self.reduce_minutes)]
        self.verb("up", *more)
        if self.mount:
            check(os.path.ismount(self.mount), "playground up is done, but %s is no mount point" % self.mount)
        return self

    def down(self):
        self.verb("down")
        if self.mount:
            check(not os.path.ismount(self.mount), "playground down is done, but %s is still mounted" % self.mount)
        for n in range(1, self.nodes + 1):
            check(self.node_pid(n) is None, "playground down is done, but node %d still runs" % n)

    def kill(self, node):
        self.verb("kill", str(node))

    def start(self, node):
        self.verb("start", str(node))

    def status(self, limit=30):
        done = call([claudefs(), "playground", "status", "--dir", self.directory, "--json"], limit, env=clean_environment(self.work))
        try:
            told = json.loads(done.out)
        except ValueError:
            raise Failure("status --json: exit %d, and no JSON:\n%s%s" % (done.code, tail(done.out), tail(done.err)))
        state = told["cluster"]["state"]
        check(done.code == (3 if state == "unavailable" else 0), "status of a cluster that is %s: exit %d" % (state, done.code))
        return told

    # Paths and processes

    @property
    def cluster_file(self):
        return os.path.join(self.directory, "cluster.toml")

    def node_directory(self, node):
        return os.path.join(self.directory, "node-%d" % node)

    def data(self, node):
        return os.path.join(self.node_directory(node), "data")

    def fast(self, node):
        return os.path.join(self.node_directory(node), "fast")

    def address(self, node):
        found = [line.split('"')[1] for line in open(self.cluster_file) if line.strip().startswith("address")]
        return found[node - 1]

    def node_pid(self, node):
        return living(os.path.join(self.node_directory(node), "pid"))

    def client_pid(self):
        return living(os.path.join(self.directory, "client.pid"))

    def node_metrics(self, node):
        host, port = self.address(node).split(":")
        return metrics("%s:%d" % (host, int(port) + self.nodes))

    def raft_entries(self):
        """Committed so far, in all shards. Each replica counts them, so the one that is ahead counts."""
        entries = {}
        for node in range(1, self.nodes + 1):
            for name, value in self.node_metrics(node).items():
                if name.startswith("claudefs_raft_commit_index_total"):
                    entries[name] = max(value, entries.get(name, 0))
        return sum(entries.values())

    def client_metrics(self):
        return mount_metrics(os.path.join(self.directory, "client.log"))

    def kill_everything(self):
        """kill -9 of the client and all servers, as close together as a loop can."""
        pids = [p for p in [self.client_pid()] + [self.node_pid(n) for n in range(1, self.nodes + 1)] if p]
        with without_recovery(self.client_pid()):
            for pid in pids:
                os.kill(pid, signal.SIGKILL)
        for pid in pids:
            wait_for(lambda: not os.path.exists("/proc/%d" % pid) or state_of(pid) == "Z", 20, "end of process %d" % pid, 0.02)
        return len(pids)

    # Mounts

    def remount(self):
        """A mount keeps what it has read or written in memory. Only a new one shows what the nodes have."""
        must([claudefs(), "umount", self.mount], 60, env=clean_environment(self.work))
        check(not os.path.ismount(self.mount), "umount is done, but %s is still mounted" % self.mount)
        wait_for(lambda: self.client_pid() is None, 20, "end of the client after umount")
        self.up()

    def mount_again(self, name="second", node=1, volume="default", options=None):
        """Another mount of the same cluster; gives its directory. Unmounted with everything else at the end."""
        where = os.path.join(self.work, name + ".mnt")
        os.makedirs(where, exist_ok=True)
        must([claudefs(), "mount", self.address(node) + "/" + volume, where, "--cluster", self.cluster_file, "--log-file",
              os.path.join(self.directory, name + ".log"), "--pid-file", os.path.join(self.directory, name + ".pid")]
             + (["-o", options] if options else []),
             60, env=clean_environment(self.work))
        check(os.path.ismount(where), "claudefs mount is done, but %s is no mount point" % where)
        return where

    def umount(self, where):
        must([claudefs(), "umount", where], 60, env=clean_environment(self.work))

    @contextlib.contextmanager
    def fresh_mount(self, node=1, volume="default"):
        """A mount with nothing in memory, to read what the nodes have while other mounts stay."""
        where = self.mount_again("fresh-%d" % next(self.fresh_mounts), node, volume)
        yield where
        self.umount(where)

    # Health

    def is_whole(self):
        status = self.status()
        r = status["redundancy"]
        if status["cluster"]["state"] == "healthy" and r["degraded"] == 0 and r["at_risk"] == 0:
            return status
        raise Failure("state %s, redundancy %s, alerts %s" % (status["cluster"]["state"], r, status["alerts"]))

    def wait_whole(self, limit=90):
        """Full redundancy, every node there. Gives (seconds, status)."""
        started = time.monotonic()
        status = wait_for(self.is_whole, limit, "full redundancy", 0.5)
        return time.monotonic() - started, status

    def wait_level(self):
        """Until the cluster knows that no older release is there, and may use all that this one can."""
        argv = [claudefs(), "status", "--cluster", self.cluster_file]
        wait_for(lambda: is_at_newest_level(call(argv, env=clean_environment(self.work)).out), 60, "the newest level", 0.5)

    def admit_older_clients(self):
        """As an upgraded cluster does. It must store no data yet."""
        self.wait_level()
        must([claudefs(), "cluster", "min-client", "any", "--cluster", self.cluster_file], env=clean_environment(self.work))
        return self

    def wait_settled(self, limit=60):
        """Until what is stored has stopped moving: packing and reclaiming are done. Gives the status."""
        seen = []

        def settled():
            status = self.is_whole()
            seen.append((status["space"]["logical"], status["space"]["stored"]))
            return status if len(seen) >= 3 and seen[-1] == seen[-2] == seen[-3] else None

        return wait_for(settled, limit, "space figures that stand still", 1.5)

    def fsck(self):
        """Nothing is wrong. Gives what was counted."""
        done = call([claudefs(), "fsck", self.address(1), "--cluster", self.cluster_file, "--json"], 180,
                    env=clean_environment(self.work))
        check(done.code == 0, "claudefs fsck: exit %d\n%s%s" % (done.code, tail(done.out, 4000), tail(done.err)))
        told = json.loads(done.out)
        check(told["found"] == 0 and told["inodes"] > 0, "claudefs fsck: %s" % tail(done.out, 4000))
        note("fsck: nothing wrong in %d inodes, %d extents, %d chunks, %d segments; %.1f s" % (
            told["inodes"], told["extents"], told["chunks"], told["segments"], done.seconds))
        return told

    def destroy(self):
        self.verb("destroy")
        check(not os.path.exists(self.directory), "playground destroy left %s" % self.directory)
        Playground.made.remove(self)


def is_at_newest_level(status_text):
    """Below the newest level, the line goes on to say what the cluster waits for."""
    return re.search(r"^level: \d+$", status_text, re.M) is not None


def state_of(pid):
    """Linux says Z as soon as the first thread has ended. Here it means that all have, and that the files of the process are closed."""
    try:
        with open("/proc/%d/stat" % pid) as f:
            fields = f.read().rsplit(")", 1)[1].split()
    except OSError:
        return "gone"
    state, threads = fields[0], int(fields[17])
    return "R" if state == "Z" and threads > 1 else state


def living(pid_file):
    """The pid in the file when that process lives."""
    try:
        pid = int(open(pid_file).read().split()[0])
    except (OSError, ValueError, IndexError):
        return None
    return pid if state_of(pid) not in ("Z", "X", "gone") else None


def children_of(pid):
    found = []
    for path in glob.glob(f"/proc/{pid}/task/*/children"):
        with contextlib.suppress(OSError), open(path) as file:
            found += map(int, file.read().split())
    return found


def supervisors_of(pid):
    """A mount's process has started its supervisor, or was started by it."""
    found, relatives = [], children_of(pid)
    with contextlib.suppress(OSError), open(f"/proc/{pid}/status") as file:
        relatives.append(int(file.read().split("\nPPid:")[1].split()[0]))
    for other in relatives:
        with contextlib.suppress(OSError), open(f"/proc/{other}/cmdline", "rb") as file:
            if b"fuse-watchdog" in file.read().split(b"\0"):
                found.append(other)
    return found


def stop_process(pid):
    """Returns when none of its threads runs. Those that wait in the kernel stop before they would return."""
    os.kill(pid, signal.SIGSTOP)
    end = time.monotonic() + 5
    while time.monotonic() < end:
        if all(state_of(int(os.path.basename(task))) not in ("R", "S") for task in glob.glob(f"/proc/{pid}/task/*")):
            return
        time.sleep(0.001)


@contextlib.contextmanager
def without_recovery(pid):
    """Stops this mount process, kills its supervisor, and aborts its connection at the end. The body kills the process."""
    with contextlib.ExitStack() as at_end:
        if pid and supervisors_of(pid):
            stop_process(pid)  # or it would start another supervisor
        for supervisor in supervisors_of(pid):
            for path in glob.glob(f"/proc/{supervisor}/fd/*"):
                with contextlib.suppress(OSError):
                    if os.readlink(path).endswith("/abort"):
                        at_end.enter_context(open(path, "wb")).write(b"1")  # buffered until it is closed
            with contextlib.suppress(ProcessLookupError):
                os.kill(supervisor, signal.SIGKILL)
        yield


def kill_mount(pid):
    """As a crash of its machine would: no successor starts, and programs get ENOTCONN. Any other process is just killed."""
    with without_recovery(pid):
        os.kill(pid, signal.SIGKILL)


# --- clearing up ------------------------------------------------------------------------------------------------------

def mounts_below(work):
    with open("/proc/self/mounts") as f:
        found = [line.split()[1].encode().decode("unicode_escape") for line in f]
    return sorted((m for m in found if m.startswith(work + "/")), reverse=True)


def processes_of(work):
    """Every process with this run's own temporary directory in its command line, but not this one."""
    out = []
    for entry in os.listdir("/proc"):
        if not entry.isdigit() or int(entry) == os.getpid():
            continue
        try:
            with open("/proc/%s/cmdline" % entry, "rb") as f:
                if work.encode() in f.read() and state_of(int(entry)) != "Z":
                    out.append(int(entry))
        except OSError:
            pass
    return out


def playgrounds_below(work):
    """Returns their directories. Does not look into mounts, because they may hang."""
    folders = set(glob.glob(os.path.join(work, "*"))) - set(mounts_below(work))
    return sorted(folder for folder in folders if os.path.exists(os.path.join(folder, "playground.json")))


def clear_up(work):
    """Ends every process and mount below this temporary directory, whatever state they are in. Gives what would not go."""
    for directory in playgrounds_below(work):
        try:
            call([claudefs(), "playground", "destroy", "--dir", directory], 60)
        except (Failure, OSError):
            pass
    for _ in range(3):
        for pid in processes_of(work):  # the end of a mount's daemon also frees who waits for it
            try:
                kill_mount(pid)
            except ProcessLookupError:
                pass
        for mount in mounts_below(work):
            command = ["umount", "-l", mount] if IS_ROOT else ["fusermount3", "-uz", mount]
            subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, timeout=30)
        end = time.monotonic() + 5
        while processes_of(work) and time.monotonic() < end:
            time.sleep(0.1)
    return mounts_below(work) + ["process %d" % p for p in processes_of(work)]


# --- the prober -------------------------------------------------------------------------------------------------------

class Prober:
    """Does a small operation on a mount every 20 ms, in a process of its own, and knows the longest time without one."""

    def __init__(self, directory):
        os.makedirs(directory, exist_ok=True)
        self.process = subprocess.Popen([sys.executable, os.path.join(HERE, "prober.py"), directory], stdout=subprocess.PIPE,
                                        stdin=subprocess.DEVNULL, start_new_session=True)
        ready = select.select([self.process.stdout], [], [], 30)[0]
        check(ready and self.process.stdout.readline() == b"ready\n", "the prober does not get its first operations done in 30 s")

    def stop(self):
        """{operations, longest_gap (s), errors[]}"""
        self.process.send_signal(signal.SIGTERM)
        try:
            out, _ = self.process.communicate(timeout=60)
        except subprocess.TimeoutExpired:
            kill_group(self.process)
            raise Failure("the prober's last operation hangs for more than 60 s")
        return json.loads(out)
