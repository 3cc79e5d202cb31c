"""NVMe passthrough, data placement, atomic writes and zones, on the emulated devices of a guest.

nvme_guest.py has the steps. With CLAUDEFS_PREVIOUS, that release writes the device of the step `switch` first.
"""
import os

from lib import HERE, HOST_ROOT, Skip, call, check, claudefs, guest_command, note, tail

SCENARIO = {"area": "disks", "limit": 1500, "gate": False}

DISKS = ["--nvme", "512M,lba=512",
         "--nvme", "512M,atomic.dn=off,atomic.awun=15,atomic.awupf=15",
         "--nvme", "512M",
         "--nvme-fdp", "512M,nruh=4,runs=64M",
         "--nvme-zns", "384M,zone=32M,cap=17M,max_open=2,max_active=2"]
GUEST = r"""
mount -t tmpfs t $h/mnt
cp "$h$PROGRAM" $h/mnt/claudefs
[ -z "$PREVIOUS" ] || cp "$h$PREVIOUS" $h/mnt/previous
PATH=/usr/bin:/usr/sbin:$PATH chroot $h /usr/bin/python3 -B "$@"
"""


def run(context) -> None:
    if not os.environ.get("CLAUDEFS_LAB"):
        raise Skip("emulated NVMe devices are needed: set CLAUDEFS_LAB")
    previous = os.environ.get("CLAUDEFS_PREVIOUS", "")
    done = call(guest_command("--timeout", "1400", "--mem", "2G", "--net", "none", "--module", "fuse", *DISKS,
                              "--share", "/:/host:ro", "--env", f"PROGRAM={os.path.realpath(claudefs())}",
                              "--env", f"PREVIOUS={previous and os.path.realpath(previous)}",
                              "--", "sh", "-c", HOST_ROOT + GUEST, "sh", f"{HERE}/nvme_guest.py",
                              *(context.only or [])), 1450)
    for line in done.out.splitlines():
        note(line)
    check(done.code == 0, tail(done.err, 12000))
