"""Operating a mount that survives its process: status, metrics, events, umount, SIGTERM, containers."""
import contextlib
import ctypes
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

from lib import (IS_ROOT, Playground, Skip, call, check, claudefs, clean_environment, enter_own_mounts, free_ports,
                 living, metrics, must, processes_of, wait_for)
from test_enrolment import Client

SCENARIO = {"area": "client", "limit": 600, "gate": ["reports", "umount_in_restart", "surroundings"]}

RESENDS = tuple(int(part) for part in os.uname().release.split("-")[0].split(".")[:2]) >= (6, 9)
WRITER = """
import os, sys
file = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT)
os.write(file, b"old"); os.fsync(file); print(); input()
os.write(file, b"new"); print(); sys.stdin.read()
os.close(file)
"""


class Mount:
    def __init__(self, pg, name, options=""):
        self.pg = pg
        self.path = pg.mount_again(name, options="uring=off," + options)
        self.log = Path(pg.directory, name + ".log")
        self.pid_file = os.path.join(pg.directory, name + ".pid")

    def pid(self):
        return wait_for(lambda: living(self.pid_file), 60, "a process of the mount", 0.02)

    def kill(self):
        """Returns when the successor has written the pid file."""
        old = self.pid()
        os.kill(old, signal.SIGKILL)
        wait_for(lambda: living(self.pid_file) not in (None, old), 60, "a successor", 0.02)

    def status(self, answers=True):
        """On a loaded machine, the process may miss the deadline of `status`."""
        def found():
            return [each for each in self.pg.status()["local_mounts"]
                    if each["path"] == self.path and (each["survives"] != "unknown") == answers]
        return wait_for(found, 60, "the mount's line in status")[0]

    def umount(self, *flags):
        return call([claudefs(), "umount", *flags, self.path], 120)

    def wait_ended(self):
        wait_for(lambda: not processes_of(self.path + "\0"), 60, "the end of the mount's processes")


def need_resend():
    if not RESENDS:
        raise Skip("needs Linux 6.9")


def is_listed(path):
    return f" {path} " in Path("/proc/self/mounts").read_text()


def metrics_if_open(address):
    with contextlib.suppress(OSError):  # a successor opens its page in the background
        return metrics(address)


def events(pg, kind):
    return json.loads(must([claudefs(), "events", "--kind", kind, "--json", "--cluster", pg.cluster_file]).out)


def reports(pg):
    need_resend()
    address = f"127.0.0.1:{free_ports(1)[0]}"
    mount, plain = Mount(pg, "reports", "metrics=" + address), Mount(pg, "plain", "recovery=off")
    wait_for(lambda: mount.status()["survives"] == "everything", 30, "a mount that survives everything")
    check(mount.status()["restarts"] == 0, f"{mount.status()}")
    check(plain.status()["survives"] == "nothing" and "recovery=off" in plain.status()["why"], f"{plain.status()}")
    Path(mount.path, "reports").write_text("kept")
    mount.kill()
    check(Path(mount.path, "reports").read_text() == "kept", "the file has changed")
    recorded = wait_for(lambda: events(pg, "mount_restarted"), 60, "the event")
    check(len(recorded) == 1 and mount.path in recorded[0]["text"] and recorded[0]["volume"] == "default",
          f"{recorded}")
    told = mount.status()
    check(told["restarts"] == 1 and told["survives"] == "everything" and not told["restarting"], f"{told}")
    line = f"mount {mount.path}: survives the death of its process; 1 restart"
    wait_for(lambda: line in must([claudefs(), "status", "--cluster", pg.cluster_file]).out, 60, line)
    page = wait_for(lambda: metrics_if_open(address), 60, "the metrics")
    check(page["claudefs_mount_restarts_total"] == 1 and page["claudefs_mount_survival"] == 2
          and page["claudefs_mount_restart_pause_seconds"] > 0 and page["claudefs_mount_recovery_bytes"] > 0, f"{page}")
    stopped = mount.pid()
    os.kill(stopped, signal.SIGSTOP)
    try:
        check("does not answer" in mount.status(answers=False)["why"], "status does not say why it knows nothing")
    finally:
        os.kill(stopped, signal.SIGCONT)
    for each in (mount, plain):
        pg.umount(each.path)


def umount_in_restart(pg):
    need_resend()
    for number in range(3):
        mount = Mount(pg, f"restart-{number}")
        Path(mount.path, f"restart-{number}").write_text("kept")
        os.kill(mount.pid(), signal.SIGKILL)
        done = mount.umount()
        check(done.code == 0 and not done.err, f"umount: exit {done.code}: {done.err}")
        mount.wait_ended()
    with pg.fresh_mount() as fresh:
        check(all(Path(fresh, f"restart-{n}").read_text() == "kept" for n in range(3)), "a file has changed")


def surroundings(pg):
    """The search paths lead into the mount, and the directory of its configuration and its log is gone."""
    need_resend()
    path, scratch, link = (Path(pg.directory, name) for name in ("surroundings", "scratch", "apps"))
    path.mkdir()
    scratch.mkdir()
    link.symlink_to(path)
    (scratch / "mount.toml").write_text('log-level = "info"\n')
    pid_file = os.path.join(pg.directory, "surroundings.pid")
    environment = clean_environment(pg.directory)
    environment.update(CLAUDEFS_CONFIG=str(scratch / "mount.toml"), LD_LIBRARY_PATH=f"{link}/lib",
                       PATH=f"{link}/bin:/usr/bin:/bin")
    must([claudefs(), "mount", pg.address(1), path, "--cluster", pg.cluster_file, "-o", "uring=off",
          "--pid-file", pid_file, "--log-file", scratch / "mount.log"], 120, env=environment)
    try:
        shutil.rmtree(scratch)
        (path / "surroundings").write_text("kept")
        os.kill(living(pid_file), signal.SIGKILL)
        must(["sync", str(path / "surroundings")], 60)
        check((path / "surroundings").read_text() == "kept", "the file has changed")
    finally:
        call([claudefs(), "umount", "--force", str(path)], 120)


def covered_files(pg):
    """The cluster file and the log are beneath the mount, and named through a link."""
    need_resend()
    path, link = Path(pg.directory, "covering"), Path(pg.directory, "covered")
    path.mkdir()
    link.symlink_to("covering")
    shutil.copy(Client(pg, "covered", "--root").file, path / "cluster.toml")
    pid_file = os.path.join(pg.directory, "covering.pid")
    command = [claudefs(), "mount", pg.address(1), path, "--cluster", link / "cluster.toml", "-o", "uring=off,nonempty",
               "--log-file", link / "mount.log", "--pid-file"]
    try:
        refused = call([*command, link / "mount.pid"], 120, env=clean_environment(pg.directory))
        check(refused.code != 0 and "--pid-file" in refused.err, f"a pid file in the mount: {refused.err}")
        must([*command, pid_file], 120, env=clean_environment(pg.directory))
        time.sleep(6)  # an enrolled client reads its cluster file every 5 s
        must(["stat", "--file-system", path], 60)
        (path / "covered").write_text("kept")
        os.kill(living(pid_file), signal.SIGKILL)
        must(["sync", path / "covered"], 60)
    finally:
        call([claudefs(), "umount", "--force", path], 120)


def outage(pg):
    """A plain umount keeps the changes of a successor that waits for the cluster. --force ends that successor."""
    need_resend()
    if not IS_ROOT:
        raise Skip("needs root, to abort a connection")
    names = ("kept", "aborted", "forced", "at-once", "both")
    kept, aborted, forced, at_once, both = mounts = [Mount(pg, name) for name in names]
    # Not in this process, because each of its children would close the files, and so wait for the cluster.
    writers = [subprocess.Popen([sys.executable, "-uc", WRITER, os.path.join(mount.path, name)], stdin=subprocess.PIPE,
                                stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0)
               for mount, name in zip(mounts, names, strict=True)]
    check(all(writer.stdout.readline() for writer in writers), "a writer has failed")
    pg.kill(1)
    try:
        for writer in writers:
            writer.stdin.write(b"\n")
            check(writer.stdout.readline(), "a writer has failed")
        for mount in (kept, aborted, forced, both):
            mount.kill()
        for mount in (aborted, both):  # as on a kernel that cannot resend
            force = 1  # it aborts the connection, but the mount is busy and stays
            check(ctypes.CDLL(None).umount2(mount.path.encode(), force) != 0, "the mount is gone")
            mount.kill()
        wait_for(lambda: all("waits for the cluster" in mount.log.read_text() for mount in (kept, aborted)), 60,
                 "successors that wait")
        check("error=" in kept.log.read_text().partition("waits for the cluster")[2], "the log names no cause")
        for mount in (kept, aborted):
            done = mount.umount("--timeout", "3")
            check(done.code == 1 and "is still mounted" in done.err and is_listed(mount.path), f"umount: {done.err}")
        os.kill(at_once.pid(), signal.SIGKILL)
        for mount in (at_once, forced, both):
            check(mount.umount("--force").code == 0 and not is_listed(mount.path), "umount --force fails")
            mount.wait_ended()
    finally:
        pg.start(1)
        for writer in writers:
            writer.stdin.close()
    check([writer.wait(90) for writer in writers][0] == 0, "the writer of the surviving mount has failed")
    done = kept.umount()
    check(done.code == 0 and not done.err, f"umount: exit {done.code}: {done.err}")
    done = aborted.umount()
    check(done.code == 0, f"umount: exit {done.code}: {done.err}")
    with pg.fresh_mount() as fresh:
        for name in ("kept", "aborted"):
            check(Path(fresh, name).read_bytes() == b"oldnew", f"{name} has lost a write")


def failover(pg):
    """Such a mount survives only with its changes."""
    other = Playground(pg.work, "other", nodes=1, mount=False).up()
    mount = Mount(pg, "failover", "failover=" + other.cluster_file)
    told = mount.status()
    check(told["survives"] == "changes" and "--failover" in told["why"], f"{told}")
    Path(mount.path, "failover").write_text("kept")
    os.kill(mount.pid(), signal.SIGKILL)
    check(mount.umount().code == 0, "umount fails")
    with pg.fresh_mount() as fresh:
        check(Path(fresh, "failover").read_text() == "kept", "the file has changed")
    check(any(mount.path in event["text"] for event in events(pg, "mount_ended")), "there is no event")
    other.destroy()


def older(pg):
    if "CLAUDEFS_LATEST" not in os.environ:
        raise Skip("CLAUDEFS_LATEST is not set")
    own = Playground(pg.work, "older", nodes=1, mount=False).up().admit_older_clients()
    where = Path(pg.work, "older.mnt")
    where.mkdir()
    must([os.environ["CLAUDEFS_LATEST"], "mount", own.address(1), where, "--cluster", own.cluster_file])
    told, = own.status()["local_mounts"]
    check(told["survives"] == "nothing" and "older release" in told["why"], f"{told}")
    own.umount(str(where))
    own.destroy()


def wait_for_users(pg):
    need_resend()
    patient, usual = Mount(pg, "patient", "wait-for-users"), Mount(pg, "usual")
    must([claudefs(), "mount", "--replace", patient.path])
    patient.kill()
    with open(os.path.join(patient.path, "patient"), "wb", 0) as file:
        other = os.open(usual.path, os.O_RDONLY)
        os.kill(patient.pid(), signal.SIGTERM)
        wait_for(lambda: not is_listed(patient.path), 30, "the detach")
        time.sleep(2)  # so that the other mount's 10 s end later
        os.kill(usual.pid(), signal.SIGTERM)
        usual.wait_ended()
        os.close(other)
        file.write(b"late")
        os.fsync(file.fileno())
    patient.wait_ended()


def container(pg):
    need_resend()
    if not IS_ROOT:
        raise Skip("needs root, for a PID namespace")
    where, log = Path(pg.work, "container.mnt"), Path(pg.directory, "container.log")
    where.mkdir()
    box = subprocess.Popen(["unshare", "--pid", "--fork", "--mount-proc", "--kill-child", claudefs(), "mount",
                            pg.address(1), where, "--foreground", "-o", "uring=off", "--cluster", pg.cluster_file,
                            "--log-file", log], env=clean_environment(pg.work))

    def children(pid):
        return [int(word) for word in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]

    wait_for(lambda: log.exists() and "mounted" in log.read_text(), 60, "the mount")
    init, = children(box.pid)
    with open(f"/proc/{init}/root{where}/container", "wb", 0) as file:
        file.write(b"kept")
        os.kill(children(init)[0], signal.SIGKILL)
        os.fsync(file.fileno())
    os.kill(init, signal.SIGTERM)
    check(box.wait(60) == 0, f"the container ends with {box.returncode}")
    with pg.fresh_mount() as fresh:
        check(Path(fresh, "container").read_bytes() == b"kept", "the file has changed")


def playground(work):
    pg = Playground(work, "own", nodes=1).up()
    for verbs in (["up"], ["down", "up"]):
        Path(pg.mount, verbs[0]).write_text("kept")
        os.kill(wait_for(pg.client_pid, 60, "the mount's process"), signal.SIGKILL)
        for verb in verbs:
            getattr(pg, verb)()
        check(Path(pg.mount, verbs[0]).read_text() == "kept", "the file has changed")
    pg.kill(1)
    os.kill(pg.client_pid(), signal.SIGKILL)
    pg.destroy()
    wait_for(lambda: not processes_of(pg.mount), 30, "the end of the mount's processes")


def run(context):
    enter_own_mounts()
    pg = Playground(context.work, nodes=1, mount=False).up()
    pg.wait_level()
    for step in (reports, umount_in_restart, surroundings, covered_files, wait_for_users, container, failover, older,
                 outage):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, pg, limit=180)
    if not context.only or "playground" in context.only:
        context.steps.run("playground", playground, context.work, limit=180)
    pg.destroy()
