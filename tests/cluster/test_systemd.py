"""The package's units, a mount unit, autofs and the CSI plugin run under systemd with cgroup v2, in a virtual machine.

Without `run --package`, it installs a package of the executable, the units and the scripts of the sources.
"""
import os
import shutil
from pathlib import Path

from csi_driver import need_driver
from lib import HERE, HOST_ROOT, ROOT, Skip, call, check, claudefs, guest_command, must, tail

SCENARIO = {"area": "client", "limit": 3000, "gate": False}

# The machine's root is this one's, without its services and packages, and with changes on the guest's disk.
GUEST = HOST_ROOT + r"""
mkfs.ext4 -q /dev/lab/nvme0
mount /dev/lab/nvme0 /mnt
mkdir /mnt/upper /mnt/work /mnt/data /machine
mount -t overlay -o lowerdir=$h,upperdir=/mnt/upper,workdir=/mnt/work overlay /machine
cd /machine
mount -t proc p proc; mount -t sysfs s sys; mount --rbind /dev dev; mount -t cgroup2 c sys/fs/cgroup
for each in etc/systemd/system var/lib/dpkg var/log tmp; do mount -t tmpfs t $each; done
mkdir -p var/lib/claudefs; mount --bind /mnt/data var/lib/claudefs
# As the real root, since a service's own mount namespace would leave a chroot.
exec unshare -m sh -c 'mount --move . / && exec chroot . /usr/bin/python3 -B "$@"' sh "$@"
"""


def make_package(work: str) -> Path:
    root, program = Path(work, "package"), Path(claudefs()).resolve()
    for source, target in (("systemd", "usr/lib/systemd/system"), ("sysusers", "usr/lib/sysusers.d"),
                           ("tmpfiles", "usr/lib/tmpfiles.d"), ("debian", "DEBIAN")):
        shutil.copytree(Path(ROOT, "deploy", source), root / target)
    shutil.copytree(program.parent.parent / "lib/claudefs", root / "usr/lib/claudefs")
    for folder in ("bin", "sbin"):
        (root / "usr" / folder).mkdir()
    must(["strip", "-o", root / "usr/bin/claudefs", program])
    for name in ("mount.claudefs", "mount.fuse.claudefs", "umount.fuse.claudefs"):
        (root / "usr/sbin" / name).symlink_to("../bin/claudefs")
    (root / "DEBIAN/control").write_text(
        "Package: claudefs\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: for a test\n")
    must(["dpkg-deb", "-Znone", "--build", root, f"{root}.deb"], 300)
    return Path(f"{root}.deb")


def run(context):
    if not os.environ.get("CLAUDEFS_LAB"):
        raise Skip("CLAUDEFS_LAB is not set")
    if not (os.path.exists("/lib/systemd/systemd") and os.path.exists("/usr/sbin/automount")):
        raise Skip("needs systemd and autofs")
    need_driver()
    package = os.environ.get("CLAUDEFS_PACKAGE") or make_package(context.work)
    modules = [f"--module={name}" for name in ("fuse", "autofs4", "overlay", "ext4")]
    done = call(guest_command("--timeout", "2900", "--mem", "3G", "--net", "none", "--nvme", "8G", *modules, "--share",
                              "/:/host:ro", "--", "sh", "-c", GUEST, "sh", f"{HERE}/systemd_machine.py", str(package)),
                2950)
    check(done.code == 0, tail(done.out, 8000) + tail(done.err, 3000))
    return "; ".join(done.out.splitlines())
