"""Mounting as mount(8), fstab, scripts and impatient people do it; and what signals and a lost majority do to those who wait."""
import ctypes
import fcntl
import os
import signal
import ssl
import stat
import subprocess
import time

from bad_cluster import one_line
from lib import (IS_ROOT, Playground, Skip, call, check, check_timing, children_of, claudefs, clean_environment,
                 free_ports, living, must, read_page, state_of, stop_process, tail, wait_for)

SCENARIO = {"area": "client", "limit": 120, "gate": ["again_at_once", "fstab", "ordinary_user", "busy", "metrics", "queues"]}

TABLE = [("again_at_once", 30), ("fstab", 60), ("ordinary_user", 30), ("signals", 30), ("busy", 30), ("metrics", 60),
         ("request_timeout", 60),
         ("pid_file_inside", 30), ("replaced_elsewhere", 60), ("moved_for_a_user", 30), ("hanging", 30), ("queues", 60), ("no_majority", 60)]
NEW_MOUNTS = 0x00020000  # CLONE_NEWNS
PIDFD_GETFD = 438


def run(context):
    tests = Mounting(context.work)
    for name, limit in TABLE:
        if not context.only or name in context.only:
            context.steps.run(name, getattr(tests, name), limit=limit)
    return "%d steps" % len(context.steps.results)


def entries(where):
    """(source, options) of each mount at `where`, the topmost last."""
    with open("/proc/self/mounts") as f:
        lines = [line.split() for line in f]
    return [(line[0], line[3].split(",")) for line in lines if line[1] == where]


def gone(pid):
    return state_of(pid) in ("Z", "X", "gone")


class Mounting:
    def __init__(self, work):
        self.work = work
        self.env = clean_environment(work)
        self.pg = Playground(work).up()

    def claudefs(self, *arguments, limit=30):
        return call([claudefs()] + list(arguments), limit, env=self.env, cwd="/")

    def pid_of(self, name):
        return living(os.path.join(self.pg.directory, name + ".pid"))

    def again_at_once(self):
        """The process of an old mount writes back for a while after it was unmounted. It leaves the next mount alone."""
        if not IS_ROOT:
            raise Skip("needs root, for umount")
        where = self.pg.mount_again("again")
        for how in (["umount"], ["umount", "-l"]):
            old = self.pid_of("again")
            with open(os.path.join(where, "file"), "w") as f:
                f.write("x" * 100000)
            # With -l a program sits in the old mount until after the new one is there.
            sitter = subprocess.Popen(["sleep", "60"], cwd=where if "-l" in how else "/")
            try:
                must(how + [where], 20)
                self.pg.mount_again("again")
                if "-l" in how:
                    os.kill(old, signal.SIGTERM)
            finally:
                sitter.kill()
                sitter.wait()
            wait_for(lambda: gone(old), 20, "the old mount's process ends", 0.05)
            check(os.path.ismount(where), "after `%s` the old mount's process unmounted the new mount" % " ".join(how))
            check(os.path.getsize(os.path.join(where, "file")) == 100000, "the new mount does not have the file")
        self.pg.umount(where)

    def own_namespace(self):
        """From here on this step's mounts are its own."""
        if not IS_ROOT:
            raise Skip("needs root, for mounts of its own")
        if ctypes.CDLL(None, use_errno=True).unshare(NEW_MOUNTS) != 0 or call(["mount", "--make-rprivate", "/"], 10).code != 0:
            raise Skip("no mount namespaces here")

    def fstab(self):
        """As mount(8) calls its helper, in a mount namespace where this build is installed and has its line in fstab."""
        self.own_namespace()
        helpers, table, where = (os.path.join(self.work, name) for name in ("helpers", "table", "by fstab"))
        for directory in (helpers, where):
            os.makedirs(directory)
        for name in ("mount.claudefs", "mount.fuse.claudefs"):
            os.symlink(os.path.abspath(claudefs()), os.path.join(helpers, name))
        source = self.pg.address(1) + "/default"
        with open(table, "w") as f:
            f.write("%s %s claudefs cluster=%s,metrics=off,user,exec,_netdev,nofail,x-systemd.automount 0 0\n"
                    % (source, where.replace(" ", "\\040"), self.pg.cluster_file))
        must(["mount", "--bind", helpers, os.path.realpath("/sbin")], 10)
        must(["mount", "--bind", table, "/etc/fstab"], 10)
        try:
            self.by_fstab(source, where)
        finally:
            call(["umount", "-l", where], 10)

    def by_fstab(self, source, where):
        shown = where.replace(" ", "\\040")
        must(["mount", "-f", where], 20)
        check(not entries(shown), "mount -f mounts")
        for _ in range(2):
            must(["mount", "-a"], 40)
            check([e[0] for e in entries(shown)] == [source], "after mount -a there is %s" % entries(shown))
        options = entries(shown)[0][1]
        check("nosuid" in options and "nodev" in options and "noexec" not in options, "`user,exec` gives %s" % options)
        program = os.path.join(where, "program")
        with open(program, "w") as f:
            f.write("#!/bin/sh\n")
        os.chmod(program, 0o755)
        must([program], 10)
        must(["mount", "-o", "remount,ro,noexec", where], 20)
        check(not runs(program), "a program runs in spite of noexec")
        check(call(["touch", where + "/new"], 10).code != 0, "a file is made in spite of ro")
        must(["mount", "-o", "remount,rw", where], 20)
        must(["touch", where + "/new"], 10)
        # This namespace has copies of other tests' mounts. If one of them vanished during umount -a, that would fail.
        with open("/proc/self/mounts") as f:
            copies = [line[1] for line in map(str.split, f) if line[2] == "fuse.claudefs" and line[1] != shown]
        for copy in copies:
            call(["umount", "--lazy", "--no-canonicalize", copy], 10)
        must(["umount", "-a", "-t", "fuse.claudefs"], 20)
        check(not entries(shown), "umount -a -t fuse.claudefs leaves the mount")
        failed = call(["mount", "-t", "claudefs", "-o", "nosiud", source, where], 20)
        check(failed.code == 32 and "nosiud" in failed.err, "a misspelt option: exit %d\n%s" % (failed.code, tail(failed.err)))

    def ordinary_user(self):
        """Who may not use /dev/fuse is told so. Who may mounts through fusermount3, with the options that count there."""
        self.own_namespace()
        nobody = 65534
        device, where, cluster = (os.path.join(self.work, name) for name in ("fuse", "by nobody", "nobody.toml"))
        os.mkdir(where)
        os.mknod(device, 0o600 | stat.S_IFCHR, os.makedev(10, 229))
        must(["install", "-m", "600", "-o", str(nobody), self.pg.cluster_file, cluster], 10)
        os.chown(where, nobody, nobody)
        must(["mount", "--bind", device, "/dev/fuse"], 10)
        user = ["setpriv", "--reuid", str(nobody), "--regid", str(nobody), "--clear-groups", claudefs()]
        mount = user + ["mount", self.pg.address(1), where, "--cluster", cluster, "--metrics", "off",
                        "-o", "noexec,noatime,uring=off"]
        one_line(call(mount, 20, env=self.env, cwd="/"), "may not use /dev/fuse", "chmod", code=1)
        os.chmod(device, 0o666)
        must(mount, 30, env=self.env, cwd="/")
        options = entries(where.replace(" ", "\\040"))[0][1]
        check({"nosuid", "nodev", "noexec", "noatime"} <= set(options), "a user's mount has the options %s" % options)
        # Root must not write the log and the pid file that this user has chosen.
        one_line(self.claudefs("mount", "--replace", where), f"sudo -u '#{nobody}' claudefs mount --replace", code=1)
        must(user + ["mount", "--replace", where], 60, env=self.env, cwd="/")
        must(user + ["umount", where], 20, env=self.env, cwd="/")

    def signals(self):
        """Only SIGTERM and SIGINT end a server or a mount; SIGHUP opens its log anew, as logrotate wants."""
        for pid, log in ((self.pg.node_pid(1), os.path.join(self.pg.node_directory(1), "log")),
                         (self.pg.client_pid(), os.path.join(self.pg.directory, "client.log"))):
            for number in (signal.SIGUSR1, signal.SIGUSR2, signal.SIGALRM, signal.SIGPIPE, signal.SIGWINCH):
                os.kill(pid, number)
            os.rename(log, log + ".1")
            os.kill(pid, signal.SIGHUP)
            wait_for(lambda: os.path.exists(log) and "opened anew" in open(log).read(), 10, "%s after SIGHUP" % log, 0.02)
            check(not gone(pid), "a signal ended process %d" % pid)
        os.kill(self.pg.node_pid(1), signal.SIGTERM)
        wait_for(lambda: self.pg.node_pid(1) is None, 20, "end of the server after SIGTERM", 0.05)
        check("signal=15" in open(os.path.join(self.pg.node_directory(1), "log")).read(), "the log does not say which signal ended it")
        self.pg.start(1)

    def metrics(self):
        """The page of a mount over HTTPS, for those who have the token: also with a renewed token, and in the mount's next process."""
        where, log, pid_file, token, wrong = (os.path.join(self.work, name) for name in ("few", "few.log", "few.pid", "token", "no-token"))
        os.mkdir(where)
        port = free_ports(1)[0]

        def write_token(text):
            with open(token, "w") as f:
                f.write(text + "\n")

        def mount(options):
            return self.claudefs("mount", self.pg.address(1), where, "--cluster", self.pg.cluster_file, "--log-file", log, "--pid-file",
                                 pid_file, "--metrics", "127.0.0.1:%d" % port, "-o", options + ",uring=off")  # else it cannot be replaced
        write_token("first")
        one_line(mount("metrics-token-file=" + wrong), wrong, code=1)
        check(not os.path.ismount(where), "a mount without the page that was asked for")
        done = mount("metrics-tls,metrics-token-file=" + token)
        check(done.code == 0, "mount: exit %d\n%s" % (done.code, tail(done.err)))
        trust = must([claudefs(), "cluster", "certificate", "--cluster", self.pg.cluster_file], 10, env=self.env).out

        def shows(text):
            status, page = read_page(port, text, trust)
            return status == 200 and "claudefs_fuse_requests_total" in page
        check(shows("first"), "the page with its token")
        check(not shows("second") and not shows(None), "the page is shown without its token")
        write_token("second")
        os.kill(living(pid_file), signal.SIGHUP)

        def is_renewed():
            try:
                return shows("second")
            except (ConnectionError, ssl.SSLEOFError):  # the reload closes open connections
                return False
        wait_for(is_renewed, 10, "the renewed token", 0.05)
        if IS_ROOT:
            must([claudefs(), "mount", "--replace", where], 40, env=self.env)
            check(shows("second") and not shows("first"), "the page of the mount's next process")
        must([claudefs(), "umount", where], 20, env=self.env)

    def request_timeout(self):
        """A file stands in for the sysctl, which would end other mounts."""
        sysctl, value = "/proc/sys/fs/fuse/max_request_timeout", os.path.join(self.work, "timeout")
        if not IS_ROOT or not os.path.exists(sysctl):
            raise Skip("needs root, and Linux 6.15")
        where = os.path.join(self.work, "timed")
        os.mkdir(where)
        with open(value, "w") as file:
            file.write("30\n")
        script = 'mount --bind "$1" "$2" && "$0" mount "$3" "$4" --cluster "$5" && "$0" umount "$4"'
        done = must(["unshare", "--mount", "sh", "-c", script, claudefs(), value, sysctl, self.pg.address(1), where,
                     self.pg.cluster_file], 40, env=self.env)
        check("after 30 s: set fs.fuse.max_request_timeout to 0" in done.err, f"there is no warning: {done.err}")

    def pid_file_inside(self):
        where = os.path.join(self.work, "with pid")
        os.mkdir(where)
        done = self.claudefs("mount", self.pg.address(1), where, "--cluster", self.pg.cluster_file, "--pid-file", where + "/pid")
        one_line(done, "--pid-file", "in the mount itself", code=1)

    def replaced_elsewhere(self):
        """A mount has moved, and another one has its first place. The end of its next process leaves that other one alone."""
        self.own_namespace()
        first, elsewhere = self.pg.mount_again("first", options="uring=off"), os.path.join(self.work, "elsewhere")
        os.mkdir(elsewhere)
        must(["mount", "--move", first, elsewhere], 10)
        self.pg.mount_again("first")
        must([claudefs(), "mount", "--replace", elsewhere], 40, env=self.env)
        successor = self.pid_of("first")
        self.pg.umount(elsewhere)
        wait_for(lambda: gone(successor), 20, "the end of the moved mount's process", 0.05)
        os.mkdir(os.path.join(first, "goes on"))
        self.pg.umount(first)

    def moved_for_a_user(self):
        """The mount's process brings a moved directory to its new place, although root may not search the path."""
        if not IS_ROOT:
            raise Skip("needs root, to be another user")
        where = self.pg.mount_again("squashed", options="root_squash")
        must(["install", "-d", "-m", "700", "-o", "61001", os.path.join(self.pg.mount, "private")], 10)
        script = 'mkdir -p "$1"/a/d "$1"/b && cd "$1"/a/d && mv "$2"/a/d "$2"/b/d && mv "$1"/b/d "$1"/d'
        must(["setpriv", "--reuid", "61001", "--regid", "61001", "--clear-groups", "sh", "-c", script, "sh", where + "/private",
              self.pg.mount + "/private"], 20)
        self.pg.umount(where)

    def busy(self):
        """A mount that is in use stays, and umount names who uses it."""
        where = self.pg.mount_again("busy")
        sitter = subprocess.Popen(["sleep", "60"], cwd=where)
        try:
            one_line(self.claudefs("umount", where), "in use", "sleep", str(sitter.pid), "--lazy", code=1)
            check(os.path.ismount(where), "a refused umount unmounts")
            must([claudefs(), "umount", "--lazy", where], 20, env=self.env)
            check(not os.path.ismount(where), "umount --lazy leaves the mount")
        finally:
            sitter.kill()
            sitter.wait()

    def hanging(self):
        """The daemon is dead, but the kernel still takes the connection for alive: `umount --force` frees who waits."""
        if not IS_ROOT:
            raise Skip("needs root, for a descriptor of another process")
        where = self.pg.mount_again("hanging", options="recovery=off")
        pid = self.pid_of("hanging")
        stop_process(pid)  # or it would replace its supervisor
        for supervisor in children_of(pid):
            os.kill(supervisor, signal.SIGKILL)
        device = next(int(n) for n in os.listdir("/proc/%d/fd" % pid) if os.readlink("/proc/%d/fd/%s" % (pid, n)) == "/dev/fuse")
        held = ctypes.CDLL(None).syscall(PIDFD_GETFD, os.pidfd_open(pid), device, 0)
        check(held >= 0, "the device of another process cannot be had here")
        os.kill(pid, signal.SIGKILL)
        wait_for(lambda: gone(pid), 10, "end of a killed mount", 0.02)
        waits = subprocess.Popen(["ls", "-l", where], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        wait_for(lambda: waits.poll() is not None or "fuse" in stack_of(waits.pid), 10, "a program that waits for the dead mount", 0.02)
        check(waits.poll() is None, "nothing hangs, so nothing is tested")
        must([claudefs(), "umount", "--force", where], 20, env=self.env)
        wait_for(lambda: waits.poll() is not None, 10, "end of the program that waited", 0.02)
        check(not os.path.ismount(where), "umount --force leaves the mount")
        os.close(held)

    def queues(self):
        """Over io_uring, each CPU has a queue. Many programs there that wait for a lock keep no other program waiting."""
        parameter = "/sys/module/fuse/parameters/enable_uring"
        if not os.path.exists(parameter) or open(parameter).read().strip() != "Y":
            raise Skip("%s is not on" % parameter)
        where = self.pg.mount_again("queues")
        log = open(os.path.join(self.pg.directory, "queues.log")).read()
        check("requests come over io_uring" in log, "the mount does without io_uring: %s" % tail(log))
        path, pid = os.path.join(where, "lock"), self.pid_of("queues")
        held = os.open(path, os.O_RDWR | os.O_CREAT)
        fcntl.flock(held, fcntl.LOCK_EX)
        begin, begun = os.pipe()

        def on_one_cpu(work):
            child = os.fork()
            if child == 0:
                os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
                lock = os.open(path, os.O_RDWR)
                os.close(begun)
                os.read(begin, 1)
                work(lock)
                os._exit(0)
            return child

        def make_later(_):
            time.sleep(0.3)
            os.mkdir(os.path.join(where, "behind"))

        waiting = [on_one_cpu(lambda lock: fcntl.flock(lock, fcntl.LOCK_EX)) for _ in range(70)]  # more than a queue has entries at first
        other = on_one_cpu(make_later)
        time.sleep(1)  # until all have the file open
        os.kill(pid, signal.SIGSTOP)  # so that they all come at once
        os.close(begun)
        try:
            time.sleep(0.8)
        finally:
            os.kill(pid, signal.SIGCONT)
        wait_for(lambda: os.waitpid(other, os.WNOHANG)[0] == other, 10, "mkdir behind programs that wait for a lock", 0.02)
        fcntl.flock(held, fcntl.LOCK_UN)  # the children have the same open file
        os.close(held)
        for child in waiting:
            wait_for(lambda: os.waitpid(child, os.WNOHANG)[0] == child, 20, "end of a program that waited for a lock", 0.005)
        self.pg.umount(where)

    def no_majority(self):
        """Who mounts waits as long as he said, and who is killed meanwhile leaves nothing."""
        self.pg.kill(2)
        self.pg.kill(3)
        try:
            self.without_majority()
        finally:
            self.pg.start(2)
            self.pg.start(3)

    def without_majority(self):
        where = os.path.join(self.work, "late")
        os.makedirs(where)
        mount = ["mount", self.pg.address(1), where, "--cluster", self.pg.cluster_file, "--metrics", "off", "--timeout"]
        done = self.claudefs(*mount, "2")
        one_line(done, "cluster", code=1)
        check(done.seconds > 1, "mount --timeout 2 took %.1f s" % done.seconds)
        check_timing(done.seconds < 5, "mount --timeout 2 took %.1f s" % done.seconds)
        killed = subprocess.Popen([claudefs()] + mount + ["300"], env=self.env, stderr=subprocess.DEVNULL)
        background = wait_for(lambda: children_of(killed.pid), 10, "the background process of a mount", 0.02)
        killed.kill()
        killed.wait()
        wait_for(lambda: all(gone(pid) for pid in background), 10, "end of what a killed mount left", 0.05)


def stack_of(pid):
    """Where it is in the kernel, for root."""
    with open("/proc/%d/stack" % pid) as f:
        return f.read()


def runs(program):
    try:
        return subprocess.run([program], timeout=10).returncode == 0
    except PermissionError:
        return False
