"""The differential fuzzer on a stock kernel: NFS 3 and 4.2 must answer as ext4 does there."""
import os
import sys

from lib import SEED, Skip, call, check, guest_command, note, tail
from test_kerberos import HOST_PROGRAMS
from test_nfs import Gateway, exported_cluster
from test_nfs_work import OPTIONS
from test_posix import POSIX

SCENARIO = {"area": "nfs", "limit": 900, "gate": False}

FUZZ = r"""
mkdir $h/mnt/local; there mkfs.ext4 -q /dev/lab/nvme0; there mount /dev/lab/nvme0 /mnt/local
mount_nfs proto=tcp,port=PORT,retry=0,lookupcache=none,{options} server.test:/default/tree
there {python} -B {posix}/fuzz /mnt/nfs /mnt/local --nfs {version} --processes 1 --length 200 --operations 1000000000 --seconds {seconds} --seed {seed}
"""


def run(context):
    if not os.environ.get("CLAUDEFS_LAB"):
        raise Skip("there is no stock kernel: CLAUDEFS_LAB is not set")
    pg, _ = exported_cluster(context)
    gateway = Gateway(pg).start()
    seconds = context.pick(30, 150, 900)
    for version in context.only or ("3", "4.2"):
        script = FUZZ.format(options=OPTIONS[version], python=sys.executable, posix=POSIX, version=version, seconds=seconds,
                             seed=SEED)
        done = call(guest_command("--timeout", str(seconds + 200), "--share", "/:/host:ro", "--nvme", "1G", "--", "sh", "-c",
                                  HOST_PROGRAMS + script.replace("PORT", str(gateway.port))), seconds + 260)
        check(done.code == 0, "NFS %s: exit %d\n%s%s" % (version, done.code, tail(done.out, 6000), tail(done.err)))
        note("NFS %s: %s" % (version, done.out.strip()))
    gateway.stop()
    pg.destroy()
