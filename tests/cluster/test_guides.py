"""The opening example of each guide works as it is printed. Each guide is a step, on a cluster of its own.

A guide gets only what its text takes for granted, such as a volume or a file. The reader fills in `...`.
"""
import contextlib
import ctypes
import dataclasses
import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import guides
from example_site import HOST1, HOSTS, Site, connect, overlay
from guides import Block, filled
from lib import HERE, ROOT, Skip, check, claudefs, clear_up, must, wait_for
from s3_gateways import PROGRAMS
from stores import MINIO

SCENARIO = {"area": "admin", "limit": 1800, "gate": False}
LIMIT = 900  # seconds for a block; the benchmark in tuning.md writes 4 GiB

NOT_RUN = {
    "kubernetes": "the scenario `kubernetes_guide` runs it",
    "outages": "has no commands to try; the scenario `client_outage` causes its conflicts",
    "shared-cluster": "the scenario `shared_cluster` runs the whole page",
    "slurm": "the scenario `slurm` runs it",
    "smb": "the scenario `smb` runs it",
}
NODES = {"install": 0, "devices": 0, "sites": 0, "cluster": 3, "recovery": 3, "volumes": 3}  # the others have one

HOME_MOUNT = "mkdir ~/claudefs; claudefs mount host1:7700 ~/claudefs; "
IN_MOUNT = "mkdir /mnt/claudefs; claudefs mount host1:7700 /mnt/claudefs; cd /mnt/claudefs; "
GIVEN = {
    "addresses": "claudefs volume create projects; claudefs export add projects --to 10.0.0.0/8;"
                 "ip link add lan type veth; ip address add 10.0.0.1/24 dev lan;"
                 "ip link set lan up; ip link set veth0 up",
    "audit": "claudefs volume create projects; echo ann:x:61003:61003::/:/bin/sh >> /etc/passwd",
    "changes": IN_MOUNT + "mkdir results; claudefs volume set default changes=1d;"
                          "claudefs snapshot create default@monday",
    "migration": "mkdir -p /mnt/lustre/project/run; echo data > /mnt/lustre/project/run/result",
    "mount": "claudefs volume create projects; mkdir /mnt/claudefs /mnt/projects",
    "nfs": "claudefs volume create projects",
    "purge": "claudefs volume create scratch; mkdir /mnt/scratch; claudefs mount host1:7700/scratch /mnt/scratch",
    "qos": "claudefs tenant create physics",
    "quotas": HOME_MOUNT + "mkdir ~/claudefs/project; claudefs volume create home; echo team:x:61010: >> /etc/group",
    "retention": IN_MOUNT + "mkdir results case-4711; touch report.pdf results/a case-4711/b;"
                            "claudefs snapshot create default@monday",
    "s3": "mkdir images; echo picture > images/cat.jpg",
    "s3-settings": "claudefs s3 bucket add datasets default/datasets; systemctl start claudefs-s3;"
                   'eval "$(claudefs s3 key create --user root)";'
                   "AWS_ENDPOINT_URL=https://host1:9000 AWS_CA_BUNDLE=/var/lib/claudefs-s3/certificate.pem",
    "search": IN_MOUNT + "mkdir projects; echo weights > projects/model.ckpt; cd /",
    "security": "claudefs volume create home",
    "snapshots": IN_MOUNT + "mkdir -p projects/a; echo text | tee report.txt projects/a/notes",
    "trash": HOME_MOUNT + "mkdir ~/claudefs/project; touch ~/claudefs/project/{notes.txt,data};"
                          "rm -r ~/claudefs/project",
    "tuning": "mkdir /mnt/a /mnt/b",
    "volumes": "mkdir /mnt/projects",
}


class Example:
    """A guide's opening example, and its reader at host1."""

    def __init__(self, page: str, work: Path):
        self.page, self.work = page, work
        self.blocks = guides.opening_example(page + ".md")
        self.site = Site(str(work), NODES.get(page, 1))
        overlay("/var/lib")
        check(ctypes.CDLL(None).unshare(0x04000000) == 0, "there is no UTS namespace")
        socket.sethostname("host1")
        (work / "bin/systemctl").symlink_to(Path(HERE, "systemctl"))
        (work / "bin/aws").symlink_to(PROGRAMS / "aws")
        (work / "reader").mkdir()
        environment = {name: value for name, value in self.site.environment.items()
                       if not re.match(r"AWS_|\w*_proxy$|\w*_CA_BUNDLE$|SSL_CERT_|XDG_", name, re.I)}
        environment |= {"AWS_EC2_METADATA_DISABLED": "true", "CLAUDEFS_PLAYGROUND_SHARDS": "4"}
        self.reader = guides.Reader(work / "reader", environment)

    def type(self, script: str, on: list[str] | None = None) -> str:
        return self.run(Block(f"preparing {self.page}", "", script), on)

    def run(self, block: Block, on: list[str] | None = None) -> str:
        return self.reader.follow([block], lambda _: on or [])

    def follow(self) -> None:
        check(self.blocks, "the guide has no example")
        self.reader.follow(self.blocks, limit=LIMIT)

    def transcript(self, code: int = 0) -> None:
        """The block has a command after `$`, and then what that prints."""
        command, *expected = self.blocks[0].script.splitlines()
        done = self.reader.type(dataclasses.replace(self.blocks[0], script=command.removeprefix("$ ")), [], 120)
        check(done.code == code and set(expected) <= set(done.out.splitlines()),
              f"{self.blocks[0].place}: exit {done.code}\n{done.out}{done.err}")


def tokens_in(printed: str) -> list[str]:
    return list(dict.fromkeys(re.findall(r"cfs1-\S+", printed)))


def needs(path: Path | str) -> None:
    if not os.path.exists(path):
        raise Skip(f"there is no {path}")


# --- guides that need more than a shell on host1 ----------------------------------------------------------------------

def install(example: Example) -> None:
    first, join, mount = guides.lines_of(example.blocks[0])
    with contextlib.ExitStack() as running:
        host2, host3 = (running.enter_context(example.site.boot(name, HOSTS[name])) for name in ("host2", "host3"))
        connect(host2, HOSTS["host2"], host3, HOSTS["host3"], "between")
        for name, on in zip(HOSTS, ([], host2, host3), strict=True):
            example.type(f"mkdir -p /run/systemd/system /var/lib/claudefs ~/{name};"
                         f"mount --bind ~/{name} /var/lib/claudefs", on)
        for on, token in zip((host2, host3), tokens_in(example.run(first)), strict=True):
            example.run(filled(join, "cfs1-...", token), on)
        example.run(mount)
        example.type("echo hello > /mnt/file; claudefs umount /mnt")


def security(example: Example) -> None:
    create, enroll, change = example.blocks
    with example.site.boot("web1", "10.1.0.17") as client:
        example.run(filled(enroll, "cfs1-...", *tokens_in(example.run(create))), client)
        example.run(change)


def libraries(example: Example) -> None:
    library = Path(claudefs()).resolve().parent.parent / "lib/libclaudefs.so.1"
    needs(library)
    program = re.search(r"```python\n(.*?)```", Path(ROOT, "docs/libraries.md").read_text(), re.S)[1]
    printed = example.type(shlex.join(["env", f"CLAUDEFS_LIBRARY={library}", f"PYTHONPATH={ROOT}/python",
                                       sys.executable, "-B", "-c", program]))
    check("hello.txt" in printed, printed)


def lists_export(address: str) -> None:
    """libnfs stands in for `mount -t nfs`, because this kernel may have no NFS client."""
    must(["nfs-ls", f"nfs://{address}/projects"])


def nfs(example: Example) -> None:
    example.run(example.blocks[0])
    lists_export(HOST1)


def addresses(example: Example) -> None:
    settings, start, show, _ = example.blocks
    Path("/etc/claudefs/address.toml").write_text(settings.script)
    example.run(start)
    command = show.script.splitlines()[0].strip("# ")
    wait_for(lambda: re.search(r"10\.0\.0\.100 +host1 ", example.type(command)), 60, "an owner", 1)
    wait_for(lambda: "10.0.0.100" in must(["ip", "address"]).out, 60, "the address")
    lists_export("10.0.0.100")


def s3(example: Example) -> None:
    needs(PROGRAMS / "aws")
    on_node, on_client = example.blocks
    keys = re.findall(r"AWS_\w+=\S+", example.run(on_node))
    example.type(f"export {' '.join(keys)}; cp /var/lib/claudefs-s3/certificate.pem .")
    check("cat.jpg" in example.run(on_client), "nothing was uploaded")


def s3_settings(example: Example) -> None:
    needs(PROGRAMS / "aws")
    example.follow()


def tier(example: Example) -> None:
    needs(MINIO)
    example.type("""echo 127.0.0.1 s3.example.com >> /etc/hosts; mkdir -p ~/certs ~/minio/cold
                    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=s3.example.com -keyout ~/certs/private.key \
                        -addext subjectAltName=DNS:s3.example.com -out ~/certs/public.crt
                    cat ~/certs/public.crt >> /etc/ssl/certs/ca-certificates.crt
                    CLAUDEFS_PASSPHRASE='in place of the prompt'""")
    variables = {"MINIO_ROOT_USER": "tester", "MINIO_ROOT_PASSWORD": "not-to-be-seen", "MINIO_UPDATE": "off",
                 "MINIO_BROWSER": "off", "HOME": str(example.work)}
    with open(example.work / "minio.log", "w") as log:
        subprocess.Popen([MINIO, "server", "--quiet", "--address", "127.0.0.1:443",
                          "--certs-dir", example.work / "certs", example.work / "minio"],
                         env=variables, stdout=log, stderr=log)
    wait_for(lambda: example.type("curl -fsS https://s3.example.com/minio/health/cluster; echo up"), 90, "MinIO", 1)
    example.run(filled(example.blocks[0], "...", "tester", "not-to-be-seen"))


def audit(example: Example) -> None:
    enable, read = example.blocks
    example.run(enable)
    example.type("claudefs mount host1:7700/projects /mnt; mkdir /mnt/results")
    wait_for(lambda: "/results" in example.type("claudefs audit show projects"), 60, "the record", 1)
    example.run(read)


def devices(example: Example) -> None:
    example.site.create_cluster(1)
    settings = example.blocks[0].script
    Path("/etc/claudefs/server.toml").write_text("node = 1\n" + settings)
    for disk in re.findall(r'"(/mnt/\w+)/', settings):
        must(["mount", "--mkdir", "-t", "tmpfs", "-o", "size=2G", "own", disk])
    example.type("systemctl start claudefs-server; claudefs status --wait healthy")


def stop(node: subprocess.Popen[bytes]) -> None:
    node.terminate()
    node.wait(60)


def upgrade(example: Example) -> None:
    stop(example.site.nodes[0])
    Path("/etc/claudefs/server.toml").write_text(f'node = 1\ndata = "{example.work}/data1"\n')
    example.follow()


def recovery(example: Example) -> None:
    stop(example.site.nodes[2])
    wait_for(lambda: example.transcript(code=3) or True, 60, "the diagnosis", 1)


SPECIAL: dict[str, Callable[[Example], None]] = {
    "addresses": addresses, "audit": audit, "devices": devices, "install": install, "keys": Example.transcript,
    "libraries": libraries, "nfs": nfs, "recovery": recovery, "s3": s3, "s3-settings": s3_settings,
    "security": security, "tier": tier, "upgrade": upgrade,
}


def try_guide(page: str, work: Path) -> None:
    work.mkdir()
    try:
        example = Example(page, work)
        with contextlib.closing(example.site):
            example.type(GIVEN.get(page, ""))
            SPECIAL.get(page, Example.follow)(example)
    finally:
        clear_up(str(work))
    shutil.rmtree(work)


def listed_guides() -> list[str]:
    section = Path(ROOT, "docs/README.md").read_text().split("## Guides")[1].split("\n## ")[0]
    return ["install", *re.findall(r"\]\(([\w-]+)\.md\)", section)]


def run(context: Any) -> None:
    pages = listed_guides()
    unknown = {*NOT_RUN, *NODES, *GIVEN, *SPECIAL} - set(pages)
    check(not unknown, f"docs/README.md does not list the guides {unknown}")
    for page in pages:
        name = guides.step_name(page)
        if page not in NOT_RUN and (not context.only or name in context.only):
            context.steps.run(name, try_guide, page, Path(context.work, name + ".site"), limit=2 * LIMIT)
