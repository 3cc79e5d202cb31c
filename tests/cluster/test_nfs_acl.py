"""Access control lists over NFS: a stock kernel shows, sets and obeys what a mount of the same cluster does."""
import os
import shutil

from lib import Playground, Skip, call, check, guest_command, must, note, tail
from test_nfs import Gateway, export

SCENARIO = {"area": "nfs", "limit": 300, "gate": False}

OWNER, GROUP = 1000, 2000

# What users may do with each file here, found by trying. The same script runs on the mount and in the guest.
PROBE = r"""
for who in 1000:1000 1001:1001 1002:2000 1003:2001 1004:2001,2000 1005:1005; do
  groups=${who#*:}
  setpriv --reuid ${who%:*} --regid ${groups%%,*} --groups $groups sh -c '
    for file in *; do
      may=
      if [ -d "$file" ]; then
        ls "$file" > /dev/null 2>&1 && may=r
        mkdir "$file/probe" 2> /dev/null && rmdir "$file/probe" && may=${may}w
      else
        cat "$file" > /dev/null 2>&1 && may=r
        (: >> "$file") 2> /dev/null && may=${may}w
      fi
      [ -x "$file" ] && may=${may}x
      echo "$0 $file: $may"
    done' $who
done
"""

# name: what setfacl is told on the mount, and what nfs4_getfacl shows of it
BY_MOUNT = {
    "plain": ([], ["A::OWNER@:rwatTcCy", "A::GROUP@:rtcy", "A::EVERYONE@:tcy"]),
    "user": (["-m", "u:1001:rw"], ["A::OWNER@:rwatTcCy", "A::1001:rwatcy", "A::GROUP@:rtcy", "A::EVERYONE@:tcy"]),
    "masked": (["-m", "u:1001:rwx,m::r"], ["A::OWNER@:rwatTcCy", "A::1001:rtcy", "A::GROUP@:rtcy", "A::EVERYONE@:tcy"]),
    "shut out": (["-m", "u:1001:-,g:2001:-,o::r"],
                 ["A::OWNER@:rwatTcCy", "A::1001:tcy", "D::1001:r", "A::GROUP@:rtcy", "A:g:2001:tcy", "D:g:2001:r", "A::EVERYONE@:rtcy"]),
    "dir": (["-m", "u:1001:rwx,d:u:1001:rw"],
            ["A::OWNER@:rwaDxtTcCy", "A::1001:rwaDxtcy", "A::GROUP@:rxtcy", "A::EVERYONE@:tcy",
             "A:fdi:OWNER@:rwaDxtTcCy", "A:fdi:1001:rwaDtcy", "D:fdi:1001:x", "A:fdi:GROUP@:rxtcy", "A:fdi:EVERYONE@:tcy"]),
}
# name: what nfs4_setfacl is told in the guest, and what getfacl shows of it on the mount
BY_NFS = {
    "nfs user": (["-a A::1001:RW"], "user::rw- user:1001:rw- group::r-- mask::rw- other::---"),
    "nfs group": (["-a A:g:2001:rx"], "user::rw- group::r-- group:2001:r-x mask::r-x other::---"),
    "nfs denied": (["-s A::OWNER@:RW,D::1001:r,A::EVERYONE@:R"], "user::rw- user:1001:--- group::r-- mask::r-- other::r--"),
    "nfs shut out": (["-a D::1001:rx"], "user::rw- user:1001:--- group::r-- mask::r-- other::---"),
    "nfs mode": (["-s A::OWNER@:RWX,A::GROUP@:RX"], "user::rwx group::r-x other::---"),
    "nfs dir": (["-a A:fd:1001:RWX,A:fdi:OWNER@:RWX,A:fdi:GROUP@:RX"],
                "user::rwx user:1001:rwx group::r-x mask::rwx other::--- "
                "default:user::rwx default:user:1001:rwx default:group::r-x default:mask::rwx default:other::---"),
}

GUEST = r"""
set -e
mount -t nfs -o vers=4.2,proto=tcp,port=PORT,retry=0 10.0.2.2:/default/tree /mnt
cd /mnt
as() { who=$1; shift; setpriv --reuid $who --regid $who --clear-groups "$@"; }
SETS
(umask 077; as 1000 touch dir/by_nfs; as 1000 mkdir dir/deep; as 1000 touch 'nfs dir/by_nfs')
if as 1001 nfs4_setfacl -a A::1001:RW plain 2> /dev/null; then echo "another user sets a list"; exit 1; fi
if as 1000 nfs4_setfacl -a A::1001:w plain 2> /dev/null; then echo "half a right is taken"; exit 1; fi
if as 1000 nfs4_setfacl -a D::1001:R plain 2> /dev/null; then echo "attributes are denied"; exit 1; fi
if as 1000 nfs4_setfacl -a U:S:1001:r plain 2> /dev/null; then echo "an audit entry is taken"; exit 1; fi
as 1000 nfs4_getfacl masked | grep -v '^#' > /tmp/masked
as 1000 nfs4_setfacl -S /tmp/masked masked
for file in *; do echo "= $file"; nfs4_getfacl "$file" | grep -v '^#' | grep .; done

mkdir /tmp/by3
mount -t nfs -o vers=3,proto=tcp,port=PORT,mountproto=tcp,mountport=PORT,nolock,retry=0 10.0.2.2:/default/tree /tmp/by3
(cd /tmp/by3
 as 1000 setfacl -m u:1001:rw,g:2001:r 'by 3'; as 1000 setfacl -m u:1001:rx,d:u:1001:rwx,d:o::r '3 dir'; as 1000 setfacl -b 'by 3 plain'
 for file in *; do echo "= 3: $file"; getfacl -cEp "$file"; done)
umount /tmp/by3
echo "= probe"
sh /lab/probe
cd /; umount /mnt
"""


def make(path, arguments):
    if path.endswith("dir"):
        os.mkdir(path)
    else:
        with open(path, "w") as f:
            f.write("text\n")
    os.chmod(path, 0o750 if path.endswith("dir") else 0o640)
    os.chown(path, OWNER, GROUP)
    if arguments:
        must(["setfacl"] + arguments + [path], 20)


def list_of(path):
    return must(["getfacl", "-cEp", path], 20).out.split()


def over_nfs3(tree, shown):
    """getfacl shows the same to clients of NFS 3 as on the mount, also of what they have set."""
    there = {name[3:]: lines for name, lines in shown.items() if name.startswith("3: ")}
    check(sorted(there) == sorted(os.listdir(tree)), "NFS 3 shows lists of %s" % sorted(there))
    for name, lines in there.items():
        here = list_of(os.path.join(tree, name))
        check([line for line in lines if line] == here, "'%s' by NFS 3:\n%s\non the mount:\n%s" % (name, "\n".join(lines), "\n".join(here)))
    check("user:1001:rw-" in there["by 3"] and "default:user:1001:rwx" in there["3 dir"], "setfacl by NFS 3 did nothing")
    check("user:1001:rw-" not in there["by 3 plain"], "setfacl -b by NFS 3 did nothing")
    note("%d lists are the same by NFS 3 and on the mount" % len(there))


def sections(text):
    found = {}
    lines = found.setdefault("", [])  # what the tools say while they work
    for line in text.splitlines():
        if line.startswith("= "):
            lines = found.setdefault(line[2:], [])
        else:
            lines.append(line)
    return found


def run(context):
    if not os.environ.get("CLAUDEFS_LAB"):
        raise Skip("there is no stock kernel: CLAUDEFS_LAB is not set")
    if shutil.which("setfacl") is None:
        raise Skip("there is no setfacl: install acl")
    pg = Playground(context.work, nodes=1, size="512MiB").up()
    tree = os.path.join(pg.mount, "tree")
    os.mkdir(tree)
    os.chmod(tree, 0o755)
    for name, (arguments, _) in BY_MOUNT.items():
        make(os.path.join(tree, name), arguments)
    for name in list(BY_NFS) + ["by 3", "3 dir"]:
        make(os.path.join(tree, name), [])
    make(os.path.join(tree, "by 3 plain"), ["-m", "u:1001:rw"])
    gateway = Gateway(pg).start()
    export(pg, "add", "default/tree", "--to", "127.0.0.1", "--squash", "none")
    probe = os.path.join(context.work, "probe")
    with open(probe, "w") as f:
        f.write(PROBE)

    sets = "\n".join("as %d nfs4_setfacl %s '%s'" % (OWNER, arguments, name) for name, (all_of, _) in BY_NFS.items() for arguments in all_of)
    done = call(guest_command("--bring", "setpriv", "--bring", probe + ":/lab/probe", "--", "sh", "-c",
                              GUEST.replace("PORT", str(gateway.port)).replace("SETS", sets)), 300)
    check(done.code == 0, "a stock kernel: exit %d\n%s%s" % (done.code, tail(done.out), tail(done.err)))
    shown = sections(done.out)
    for name, (_, entries) in BY_MOUNT.items():
        check(shown[name] == entries, "NFS shows for '%s':\n%s" % (name, "\n".join(shown[name])))
    for name, (_, entries) in BY_NFS.items():
        there = list_of(os.path.join(tree, name))
        check(" ".join(there) == entries, "the mount shows for '%s': %s" % (name, " ".join(there)))
    masked = list_of(os.path.join(tree, "masked"))
    check("user:1001:rwx" in masked, "a list that was only written back has changed: %s" % masked)
    over_nfs3(tree, shown)
    must(["sh", "-c", "cd '%s' && umask 077 && setpriv --reuid 1000 --regid 1000 --clear-groups touch dir/by_mount" % tree], 20)
    made = [list_of(os.path.join(tree, "dir", one)) for one in ("by_nfs", "by_mount")]
    check(made[0] == made[1] and "user:1001:rw-" in made[0], "a new file gets by NFS %s, and on the mount %s" % tuple(made))
    here = must(["sh", "-c", "cd '%s' && sh '%s'" % (tree, probe)], 60).out.splitlines()
    differ = ["%s, by NFS%s" % (one, other[other.rindex(":"):]) for one, other in zip(here, shown["probe"]) if one != other]
    check(here and len(here) == len(shown["probe"]) and not differ, "rights differ:\n%s" % "\n".join(differ))
    note("%d rights of users and files are the same by NFS and on the mount" % len(here))
    gateway.stop()
    pg.destroy()
