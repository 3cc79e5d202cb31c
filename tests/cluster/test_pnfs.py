"""A stock kernel reads and writes through three NFS servers at once: seen in what each serves and in what a mount finds. One hangs
and is killed under load, and comes back."""
import hashlib
import os
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor

from lib import Skip, call, check, check_timing, free_ports, guest_command, metrics, note, tail, wait_for
from test_nfs import Gateway, exported_cluster

SCENARIO = {"area": "nfs", "limit": 300, "gate": False}

MOUNT = r"""
set -e
modprobe nfs_layout_flexfiles
mount -t nfs -o vers=4.2,proto=tcp,port=PORT,retry=0 10.0.2.2:/default/tree /mnt
cd /mnt
"""
# Twelve files are written, and three far parts of one that is there already are read.
SPREAD = MOUNT + r"""
for i in $(seq 12); do dd if=/dev/urandom of=new$i bs=256k count=4 conv=fsync 2>/dev/null; done
for part in 0 64 128; do dd if=big bs=1M skip=$part count=1 2>/dev/null | sha256sum; done
echo 3 > /proc/sys/vm/drop_caches
sha256sum new* > sums
awk '/ mounted on \/mnt /{on=1} on && /^[ \t]+(READ|WRITE|COMMIT|LAYOUTGET|GETDEVICEINFO):/{print "here:", $1, $2}' /proc/self/mountstats
cd /; umount /mnt
"""
# Files are written for a while. What the longest round took is kept.
LOOP = MOUNT + r"""
rm -rf loop; mkdir loop
now() { cut -d' ' -f1 /proc/uptime; }
# Six files stay open meanwhile, and get a line after the other. Clients use other servers for large files only.
grow() {
  truncate -s 2M loop/open$1; exec 9>> loop/open$1; last=$(now); longest=0
  while [ ! -e /tmp/end ]; do
    echo "a line" | dd conv=fsync >&9 2>/dev/null; sleep 0.3
    new=$(now); longest=$(echo "$new $last $longest" | awk '{d = $1 - $2; print (d > $3 ? d : $3)}'); last=$new
  done
  echo "open file $1: longest $longest"
}
for i in $(seq 6); do grow $i & done
began=$(now); i=0; last=$began; longest=0
while [ $(echo "$last $began" | awk '{print ($1 - $2 < SECONDS)}') = 1 ]; do
  i=$((i+1))
  dd if=/dev/urandom of=loop/$i bs=1M count=1 conv=fsync 2>/dev/null
  sha256sum loop/$i >> /tmp/sums
  new=$(now); longest=$(echo "$new $last $longest" | awk '{d = $1 - $2; print (d > $3 ? d : $3)}'); last=$new
done
touch /tmp/end; wait
cp /tmp/sums sums
cd /; umount /mnt
echo "rounds: $i, longest $longest"
"""


def start_gateways(pg):
    ports = free_ports(3)
    out = []
    for number, port in enumerate(ports, 1):
        options = ["--metrics", "127.0.0.1:%d" % (port + 1000), "--address", "10.0.2.2:%d" % port]
        out.append(Gateway(pg, "nfs%d" % number, options, port).start())
    wait_for(lambda: all(figure(one, "gateways") == 3 for one in out), 20, "gateways that know each other")
    return out


def figure(gateway, name):
    return metrics("127.0.0.1:%d" % (gateway.port + 1000))["claudefs_nfs_" + name]


def in_guest(script, gateway, limit, **values):
    script = script.replace("PORT", str(gateway.port))
    for name, value in values.items():
        script = script.replace(name, str(value))
    done = call(guest_command("--", "sh", "-c", script), limit)
    check(done.code == 0, "a stock kernel: exit %d\n%s%s" % (done.code, tail(done.out), tail(done.err)))
    return done.out


def check_sums(tree):
    """The mount finds what the guest wrote."""
    with open(os.path.join(tree, "sums")) as f:
        lines = [line.split() for line in f]
    for expected, name in lines:
        with open(os.path.join(tree, name), "rb") as f:
            check(hashlib.sha256(f.read()).hexdigest() == expected, "the mount finds something else in %s" % name)
    return len(lines)


def spreads(tree, gateways):
    parts = []
    with open(os.path.join(tree, "big"), "wb") as f:
        for part in (0, 64, 128):
            parts.append(os.urandom(1 << 20))
            f.seek(part << 20)
            f.write(parts[-1])
    before = [(figure(one, "read_bytes_total"), figure(one, "written_bytes_total")) for one in gateways]
    out = in_guest(SPREAD, gateways[0], 240)
    for part in parts:
        check(hashlib.sha256(part).hexdigest() in out, "the guest reads something else:\n" + out)
    check(check_sums(tree) == 12, "files are missing")
    for one, (read, written) in zip(gateways, before):
        read, written = figure(one, "read_bytes_total") - read, figure(one, "written_bytes_total") - written
        note("%s: %d KiB read, %d KiB written by the guest" % (one.name, read // 1024, written // 1024))
        check(read >= 1 << 20 and written >= 1 << 20, "%s was not used" % one.name)
    here = dict(re.findall(r"here: (\w+): (\d+)", out))
    note("operations at the mounted server: %s" % here)
    check(int(here["LAYOUTGET"]) > 0, "the guest asked for no layout")


def survives(tree, gateways, seconds, what, lose, bring_back):
    """The guest goes on while a server is lost, and uses it when it is there again."""
    victim = gateways[1]
    wait_for(lambda: all(figure(one, "gateways") == 3 for one in gateways), 30, "servers that know each other again")
    before = figure(victim, "written_bytes_total")

    def disturb():
        wait_for(lambda: figure(victim, "written_bytes_total") > before + (2 << 20), 120, "writes of the guest at the server to be lost")
        lose(victim)
        time.sleep(seconds / 3)
        bring_back(victim)

    with ThreadPoolExecutor(1) as pool:
        disturbance = pool.submit(disturb)
        out = in_guest(LOOP, gateways[0], 200, SECONDS=seconds)
        disturbance.result()
    count = check_sums(tree)
    note("a server %s: %s" % (what, out.strip()))
    longest = [float(time) for time in re.findall(r"longest:? ([\d.]+)", out)]
    # What the lost server was writing is free after 4 s. An emulated guest on a busy machine adds some: the note above says how long it took.
    check(len(longest) == 7 and count > 3, "the guest wrote %d files, and reported these pauses: %s" % (count, longest))
    check_timing(max(longest) < 20, "the guest stood still for %s s" % longest)


def run(context):
    if not os.environ.get("CLAUDEFS_LAB"):
        raise Skip("a stock kernel is needed: set CLAUDEFS_LAB")
    pg, tree = exported_cluster(context)
    gateways = start_gateways(pg)
    spreads(tree, gateways)
    seconds = context.pick(24, 45, 90)
    if context.pick(False, True, True):
        survives(tree, gateways, seconds, "hangs", lambda one: one.process.send_signal(signal.SIGSTOP),
                 lambda one: one.process.send_signal(signal.SIGCONT))
    survives(tree, gateways, seconds, "is killed", Gateway.kill, Gateway.start)
    # Its new process counts from zero.
    check(figure(gateways[1], "written_bytes_total") > 0, "the server that came back is not used")
    for one in gateways:
        one.stop()
    pg.destroy()
