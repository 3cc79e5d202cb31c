"""Keeps a file open over SMB until standard input ends. It asks for a batch oplock, and reads the file if it may.

usage: smb_holder.py SMB.CONF HOST SHARE USER%PASSWORD FILE ACCESS SHARED CONNECTIONS     (modes: "", r, w or rw)
"""
import sys

from samba import NTSTATUSError, credentials  # type: ignore
from samba.samba3 import libsmb_samba_internal, param  # type: ignore

BATCH_OPLOCK = 6
MODES = {"": 0, "r": 1, "w": 2, "rw": 3}


def main(config: str, host: str, share: str, user: str, name: str, access: str, shared: str, count: str) -> None:
    settings = param.get_context()
    settings.load(config)
    identity = credentials.Credentials()
    identity.guess(settings)
    identity.parse_string(user)
    identity.set_kerberos_state(credentials.DONT_USE_KERBEROS)
    held = []
    try:
        for _ in range(int(count)):
            connection = libsmb_samba_internal.Conn(host, share, settings, identity)
            file = connection.create(name, BATCH_OPLOCK, MODES[access], ShareAccess=MODES[shared], CreateDisposition=1)
            held.append((connection, file))
            if "r" in access:
                connection.read(file, 0, 2**20)
        print("ok", flush=True)
    except NTSTATUSError as error:
        print(f"{error.args[0]:x}", flush=True)
    sys.stdin.read()
    for connection, file in held:
        connection.close(file)


if __name__ == "__main__":
    main(*sys.argv[1:])
