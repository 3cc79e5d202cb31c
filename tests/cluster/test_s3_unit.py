"""The unit claudefs-s3.service serves port 443 under a real systemd, restarts after a crash, and stops cleanly."""
import os
from pathlib import Path

from lib import HOST_ROOT, ROOT, Skip, call, check, claudefs, guest_command, tail

SCENARIO = {"area": "admin", "limit": 900, "gate": False}
# systemd gets a root of its own with this machine's /usr, and only the units in /units.
BOOT = r"""
mkdir /new; mount -t tmpfs -o mode=755 root /new; cd /new
mkdir -p usr etc proc sys dev run tmp var/tmp var/lib root old
for each in bin sbin lib lib64; do ln -s usr/$each .; done
mount --bind $h/usr usr; mount --rbind /dev dev; mount -t sysfs s sys
mount -t tmpfs bin usr/local; mkdir usr/local/bin; touch usr/local/bin/claudefs
mount --bind "$h$PROGRAM" usr/local/bin/claudefs
cp -r "$h$UNITS" units; cp -r "$h$DEPLOY" deploy; cp deploy/systemd/claudefs-s3.service units
echo root:x:0:0::/root:/bin/sh > etc/passwd; echo root:x:0: > etc/group
SYSTEMD_UNIT_PATH=/units container=test unshare -mpf sh -c \
  'cd /new; mount --move . /; exec chroot . /lib/systemd/systemd --unit=check.service' || true
cat /new/log
"""
CHECK_UNIT = """[Unit]
SuccessAction=exit-force
FailureAction=exit-force
[Service]
Type=oneshot
ExecStart=/bin/sh -ex /units/check.sh
StandardOutput=append:/log
"""
CHECK = r"""
systemd-sysusers /deploy/sysusers/claudefs.conf
systemd-tmpfiles --create /deploy/tmpfiles/claudefs.conf
CLAUDEFS_PLAYGROUND_SHARDS=4 claudefs playground up --dir /pg --nodes 1 --size 256MiB --mount none
install -o claudefs -m 600 /pg/cluster.toml /etc/claudefs
echo CLAUDEFS_ADDRESS=127.0.0.1:443 > /etc/claudefs/s3.env
claudefs s3 bucket add data default
eval "$(claudefs s3 key create --user 0:0)"
s3() {
  curl -sSf --retry 60 --retry-delay 1 --retry-all-errors --cacert /var/lib/claudefs-s3/certificate.pem \
    --aws-sigv4 aws:amz:r:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
    -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' https://127.0.0.1/data/key "$@"
}
systemctl start claudefs-s3
s3 -T /units/check.sh
test "$(stat -c %U /var/lib/claudefs-s3/key.pem)" = claudefs
systemctl kill --signal KILL claudefs-s3
s3 | cmp - /units/check.sh
systemctl stop claudefs-s3
systemctl show -p Result claudefs-s3
"""


def run(context) -> None:
    if "CLAUDEFS_LAB" not in os.environ or not os.path.exists("/lib/systemd/systemd"):
        raise Skip("needs CLAUDEFS_LAB and the package systemd")
    units = Path(context.work, "units")
    (units / "claudefs-s3.service.d").mkdir(parents=True)
    for name, text in {"check.service": CHECK_UNIT, "check.sh": CHECK, "sysinit.target": "[Unit]\n",
                       "claudefs-s3.service.d/log.conf": "[Service]\nStandardOutput=append:/log\n"}.items():
        (units / name).write_text(text)
    done = call(guest_command("--timeout", "800", "--share", "/:/host:ro", "--env", f"UNITS={units}",
                              "--env", f"PROGRAM={os.path.realpath(claudefs())}", "--env", f"DEPLOY={ROOT}/deploy",
                              "--", "sh", "-c", HOST_ROOT + BOOT), 850)
    check("Result=success" in done.out, tail(done.out, 4000) + tail(done.err))
