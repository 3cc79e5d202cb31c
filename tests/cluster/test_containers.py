"""Permissions with PID and user namespaces, capabilities, ID-mapped mounts and root squash."""
import ctypes
import os
import re
import struct
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib import IS_ROOT, Playground, Skip, call, check, claudefs, must, wait_for

SCENARIO = {"area": "client", "limit": 400,
            "gate": ["pid_namespace", "rootless", "capability", "former_owner", "remote_chmod", "squashed_root",
                     "id_mapped"]}
USER, PROJECT, SUBORDINATE = 61001, 61500, 300000


def run(context):
    if not IS_ROOT:
        raise Skip("needs root, to be other users")
    pg = Playground(context.work, nodes=1).up()
    mounts = [pg.mount, pg.mount_again("with-uids", options="no_idmap")]
    for step in (pid_namespace, rootless, capability, former_owner, remote_chmod, chmod_beside_utimes, squashed_root,
                 id_mapped):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, pg, mounts)
    return f"{len(context.steps.results)} steps"


def directory(mount, name, uid, gid, mode):
    path = Path(mount, f"{name}-{Path(mount).name}")
    path.mkdir()
    os.chown(path, uid, gid)
    path.chmod(mode)
    return path


def as_user(script, *flags, uid=USER):
    return ["setpriv", f"--reuid={uid}", f"--regid={uid}", *(flags or ["--clear-groups"]), "sh", "-ec", script]


def denied(argv, cwd):
    done = call(argv, cwd=cwd)
    check(done.code != 0 and re.search("denied|not permitted", done.err), f"not denied: {argv[-1]}: {done.err}")


def expect(path, uid, gid, mode):
    info = path.lstat()
    found = (info.st_uid, info.st_gid, oct(info.st_mode & 0o7777))
    check(found == (uid, gid, oct(mode)), f"{path.name} has owner, group and mode {found}")


def user_namespace(mapping):
    """Returns a path to it. The process that holds it ends with the step."""
    holder = subprocess.Popen(["unshare", "-U", "sh", "-c", "echo; exec sleep 600"], stdout=subprocess.PIPE)
    holder.stdout.readline()
    for name in ("uid_map", "gid_map"):
        Path(f"/proc/{holder.pid}/{name}").write_text(mapping)
    return f"/proc/{holder.pid}/ns/user"


def pid_namespace(pg, _):
    """The mount process cannot see its callers, as in a CSI driver."""
    for options in ("defaults", "no_idmap", "root_squash"):
        where = Path(pg.work, options)
        where.mkdir()
        subprocess.Popen(["unshare", "-pf", "--kill-child", claudefs(), "mount", "--foreground", pg.address(1), where,
                          "--cluster", pg.cluster_file, "--log-file", f"{where}.log", "-o", options])
        wait_for(where.is_mount, 30, "the mount", 0.05)
        project = directory(pg.mount, options, 0, PROJECT, 0o1770)
        must(["install", "-m", "660", "-g", PROJECT, "/dev/null", project / "shared"])
        enter = f"umask 22; cd {project.name}; "
        work = f"ls; echo x >> shared; mkdir d; echo x > d/f; mv d/f f; rmdir d; chgrp {PROJECT} f; chmod 2755 f"
        must(as_user(enter + work, f"--groups={PROJECT}"), cwd=where)
        expect(project / "f", USER, PROJECT, 0o2755)
        denied(as_user(enter + "rm -f shared", f"--groups={PROJECT}"), where)
        denied(as_user(f"cat {project.name}/shared"), where)
        pg.umount(where)


def rootless(_, mounts):
    """Root of a user namespace has its capabilities over the mapped owners, and no others."""
    inside = ["nsenter", "--user=" + user_namespace(f"0 {USER} 1\n1 {SUBORDINATE} 100\n"), "sh", "-ec"]
    for mount, other in zip(mounts, reversed(mounts), strict=True):
        layer = directory(mount, "layer", USER, USER, 0o755)
        (layer / "foreign").touch(0o600)
        must([*inside, "umask 22; mkdir -m 555 usr; echo x > usr/f; mkdir usr/d; ln -s f usr/l; mkfifo usr/p;"
              "echo x > owned; chown 5:6 owned; chmod 2710 owned; touch -d 2020-01-01 owned; cat owned;"
              "mkdir -m 1777 tmp; touch tmp/f; chown 7 tmp tmp/f; mv tmp/f tmp/g; rm tmp/g"], cwd=layer)
        # The write clears the set-user-ID bit without the kernel seeing the new mode.
        by_descriptor = "f = os.open('s', os.O_CREAT | os.O_RDWR, 0o4755); os.write(f, b'x'); os.fchown(f, 5, 5)"
        must([*inside, f'/usr/bin/python3 -c "import os; {by_descriptor}"'], cwd=layer)
        seen = Path(other, layer.name)
        for name, mode in (("f", 0o644), ("d", 0o755), ("l", 0o777), ("p", 0o644)):
            expect(seen / "usr" / name, USER, USER, mode)
        expect(seen / "owned", SUBORDINATE + 4, SUBORDINATE + 5, 0o2710)
        for script in ("cat foreign", "chown 0 foreign", "chmod 666 foreign"):
            denied([*inside, script], layer)


def capability(_, mounts):
    backup = ["--clear-groups", "--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"]
    for mount, other in zip(mounts, reversed(mounts), strict=True):
        private = directory(other, "private", 0, 0, 0o700)
        (private / "f").touch(0o600)
        must(as_user(f"ls {private.name}; cat {private.name}/f", *backup), cwd=mount)
        denied(as_user(f"touch {private.name}/g", *backup), mount)


def former_owner(_, mounts):
    """Linux checks fchmod against the owner that it has cached, even after an invalidation."""
    for mount, other in zip(mounts, reversed(mounts), strict=True):
        home = directory(mount, "home", USER, USER, 0o755)
        must(as_user("umask 22; touch f"), cwd=home)
        with open(home / "f") as file:
            os.chown(Path(other, home.name, "f"), 0, 0)
            os.seteuid(USER)
            for change, arguments in ((os.fchmod, [0o4755]), (os.fchown, [USER, -1])):
                try:
                    change(file.fileno(), *arguments)
                except PermissionError:
                    continue
                check(False, f"the former owner may {change.__name__}")
            os.seteuid(0)
        expect(home / "f", 0, 0, 0o644)


def opens_after_chmods(here, there, changes, uses):
    """Returns the opens of another user that followed the old mode, while threads repeat `uses`."""
    done = threading.Event()

    def repeat(use):
        while not done.is_set():
            use()

    opens = as_user("while read -r _; do if true 2>/dev/null <f; then echo opened; else echo denied; fi; done")
    wrong = []
    with (subprocess.Popen(opens, cwd=here, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as user,
          open(there / "f", "wb", buffering=0) as file, ThreadPoolExecutor() as pool):
        users = [pool.submit(repeat, use) for use in uses]
        try:
            for n, (path, public, private) in enumerate(changes):
                os.fchmod(file.fileno(), 0o644)
                for mode, expected in ((public, "opened"), (private, "denied")):
                    time.sleep(n % 5 / 1000)
                    path.chmod(mode)
                    if expected == "denied":
                        file.write(b"private")
                    user.stdin.write(b"\n")
                    if (found := user.stdout.readline().decode().strip()) != expected:
                        wrong.append(f"{found} with mode {mode:o}")
        finally:
            done.set()
    for future in users:
        future.result()
    return wrong


def remote_chmod(_, mounts):
    """While others use the file or its directory, Linux may ignore the reply to a user's permission check. The old
    mode then never allows an open, and rarely denies one."""
    here = directory(mounts[0], "modes", 0, 0, 0o755)
    there = Path(mounts[1], here.name)
    (there / "f").touch()
    os.link(there / "f", there / "link")
    changes = [(there / "f", 0o644, 0o600)] * 150 + [(there, 0o755, 0o700)] * 50
    wrong = opens_after_chmods(here, there, changes, ((here / "link").read_bytes, here.stat) * 2)
    allowed = [each for each in wrong if each.startswith("opened")]
    check(not allowed, f"the old mode allowed {len(allowed)} opens: {sorted(set(allowed))}")
    check(len(wrong) <= len(changes) // 10, f"the old mode denied {len(wrong)} of {len(changes)} opens")
    return f"the old mode denied {len(wrong)} of {len(changes)} opens"


def chmod_beside_utimes(_, mounts):
    """Linux applies the old mode in the reply to `utimes` however late. That may deny an open, but not allow one."""
    here = directory(mounts[0], "times", 0, 0, 0o755)
    there = Path(mounts[1], here.name)
    with open(here / "f", "wb") as file:
        changes = [(there / "f", 0o644, 0o600)] * 300
        wrong = opens_after_chmods(here, there, changes, [lambda: os.utime(file.fileno())] * 2)
    check("opened with mode 600" not in wrong, f"{wrong.count('opened with mode 600')} opens followed the old mode")


def squashed_root(pg, _):
    """What another user has brought into the caches stays closed to root."""
    where = pg.mount_again("squashed", options="root_squash")
    name = directory(pg.mount, "closed", USER, USER, 0o700).name
    must(as_user("umask 0; mkdir open; echo x | tee f open/f; ln f open/link"), cwd=Path(where, name))
    for script in ("cat f", "stat f", "cat open/f", "echo x > open/new"):
        must(as_user("cat f open/f open/link"), cwd=Path(where, name))
        denied(["sh", "-c", script], Path(where, name))
    pg.umount(where)


def id_mapped(pg, _):
    if tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (6, 12):
        raise Skip("needs Linux 6.12")
    open_tree, mount_setattr, at_cwd, clone, empty_path, idmap = 428, 442, -100, 1, 0x1000, 0x100000
    syscall = ctypes.CDLL(None, use_errno=True).syscall
    volume = directory(pg.mount, "volume", 0, 50, 0o1775)
    (volume / "of-root").touch(0o600)
    tree = syscall(open_tree, at_cwd, bytes(volume), clone)
    attributes = struct.pack("4Q", idmap, 0, 0, os.open(user_namespace(f"0 {SUBORDINATE} 100\n"), os.O_RDONLY))
    mapped = syscall(mount_setattr, tree, b"", empty_path, attributes, ctypes.c_size_t(len(attributes)))
    check(mapped == 0, "mount_setattr: " + os.strerror(ctypes.get_errno()))
    view = Path(f"/proc/{os.getpid()}/fd/{tree}")
    member = f"--groups={SUBORDINATE + 50}"
    must(as_user("echo x > a; chmod 600 a; mv a f; cat f; mkdir d; rmdir d", member, uid=SUBORDINATE + 9), cwd=view)
    expect(volume / "f", 9, 9, 0o600)
    expect(view / "f", SUBORDINATE + 9, SUBORDINATE + 9, 0o600)
    # The mount must not take a mode that these change in passing for another mount's chmod.
    for script in (f"exec 3>log; setfacl -m u:{SUBORDINATE + 3}:r log; touch -c -d 2020-01-01 log; cat log",
                   "echo x > program; chmod u+s program; echo y > program; cat program"):
        must(as_user("umask 77; " + script, member, uid=SUBORDINATE + 9), cwd=view)
    expect(view / "log", SUBORDINATE + 9, SUBORDINATE + 9, 0o640)
    for script in ("cat of-root", "rm -f of-root"):
        denied(as_user(script, member, uid=SUBORDINATE + 9), view)
