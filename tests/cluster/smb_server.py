"""An smbd with all its state in the work directory, in a private network, and clients for it."""
import contextlib
import ctypes
import os
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

from lib import HERE, IS_ROOT, ROOT, Done, Skip, call, check, claudefs, clean_environment, must, wait_for

PASSWORD = "not-to-be-seen"
USER = "daemon"  # an unprivileged account that every system has
CLONE_NEWNET = 0x40000000
# Runs smbd with the directory $0 laid over its modules, so that nothing has to be installed.
WITH_MODULE = """vfs=$(echo /usr/lib/*/samba/vfs)
mount -t overlay -o "lowerdir=$0:$vfs" modules "$vfs" && exec /usr/sbin/smbd "$@"
"""


def prepare() -> None:
    """Builds the module, and enters a network namespace: most clients can use no other port than 445."""
    if not IS_ROOT:
        raise Skip("smbd needs root")
    done = call([Path(ROOT, "samba/build")], 600)
    if done.code == 3:
        raise Skip(done.err)
    check(done.code == 0, done.err)
    if ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0:
        raise Skip("cannot create a network namespace")
    must(["ip", "link", "set", "lo", "up"])
    must(["ip", "address", "add", "127.0.0.2/8", "dev", "lo"])


class Samba:
    """It sees only the mounts that exist when it starts."""

    def __init__(self, work: str, host: str = "127.0.0.1") -> None:
        self.directory, self.host = Path(work, "smb" + host[-1]), host
        self.directory.mkdir()
        os.chmod(work, 0o755)
        self.config = self.directory / "smb.conf"
        places = ("private dir", "lock directory", "state directory", "cache directory", "pid directory", "ncalrpc dir")
        self.config.write_text(f"""[global]
  server role = standalone server
  interfaces = {host}/8
  bind interfaces only = yes
  smb ports = 445
  disable netbios = yes
  multicast dns register = no
  load printers = no
  printcap name = /dev/null
""" + "".join(f"  {place} = {self.directory}\n" for place in places))
        for user in ("root", USER):
            must(["pdbedit", "-s", self.config, "-a", "-t", "-u", user], data=f"{PASSWORD}\n".encode() * 2)
        self.process = subprocess.Popen(["unshare", "--mount", "sh", "-c", WITH_MODULE, f"{ROOT}/build/samba",
                                         "-F", "-s", self.config, "-l", self.directory], stdin=subprocess.DEVNULL)
        wait_for(self.is_listening, 60, "smbd")

    def is_listening(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((self.host, 445)) == 0

    def admin(self, *words: object) -> Done:
        return call([claudefs(), "smb", *words, "--smb-conf", self.config], env=clean_environment(str(self.directory)))

    def share(self, name: str, directory: Path, *options: str) -> None:
        done = self.admin("share", name, directory, *options)
        check(done.code == 0, done.err)

    def command(self, program: str, share: str = "data", user: str = USER) -> list[str]:
        return [program, f"//{self.host}/{share}", f"--configfile={self.config}",
                "-U", f"{user}%{PASSWORD}", "--use-kerberos=off"]

    def client(self, commands: str, share: str = "data", user: str = USER, error: str = "") -> str:
        """Runs smbclient, which must report this NT status, any (*), or none."""
        done = call([*self.command("smbclient", share, user), "-c", commands], 600, cwd=self.directory,
                    env=clean_environment(str(self.directory)))
        said: str = done.out + done.err
        check("NT_STATUS_" + error.strip("*") in said if error else done.code == 0 and "NT_STATUS" not in said,
              f"smbclient {commands[:200]!r}, expected {error or 'success'}: {said[-1000:]}")
        return said

    def put(self, name: str, content: bytes, **how: str) -> None:
        (self.directory / "transfer").write_bytes(content)
        self.client(f'put transfer "{name}"', **how)

    def get(self, name: str) -> bytes:
        self.client(f'get "{name}" transfer')
        return (self.directory / "transfer").read_bytes()

    @contextlib.contextmanager
    def opened(self, name: str, access: str, shared: str, count: int = 1, share: str = "data") -> Iterator[str]:
        """Yields "ok" or the NT status in hex. See smb_holder.py."""
        with subprocess.Popen(["/usr/bin/python3", f"{HERE}/smb_holder.py", str(self.config), self.host, share,
                               f"{USER}%{PASSWORD}", name, access, shared, str(count)],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as holder:
            assert holder.stdout is not None
            yield holder.stdout.readline().strip()
        check(holder.returncode == 0, "the client that held the file has failed")

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(60)
        check("PANIC" not in (self.directory / "log.smbd").read_text(errors="replace"), "smbd has crashed")
