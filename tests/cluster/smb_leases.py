"""Checks which leases a share grants, and when it breaks them. Samba's client library cannot request leases.

usage: smb_leases.py SMB.CONF HOST USER%PASSWORD DIRECTORY CHECK     (DIRECTORY: the share through another mount)
"""
import os
import socket
import struct
import sys
import time
from pathlib import Path

from samba import credentials, gensec, param  # type: ignore

NEGOTIATE, SESSION_SETUP, TREE_CONNECT, CREATE, CLOSE, READ, BREAK = 0, 1, 3, 5, 6, 8, 18
PENDING, MORE_PROCESSING = 0x103, 0xc0000016
LEVEL_II, BATCH, LEASE = 1, 9, 255
READ_CACHING, ALL_CACHING = 1, 7
SHARE_READ, SHARE_ALL = 1, 7
HEADER = struct.Struct("<4sHHIHHIIQIIQ16x")
CONFIG, HOST, USER, DIRECTORY, CHECK = sys.argv[1:]
FILE = Path(DIRECTORY, CHECK)


class Client:
    """Speaks SMB 2.1, with one lease key."""

    def __init__(self, share: str = "data") -> None:
        self.stream = socket.create_connection((HOST, 445), 60).makefile("rwb")
        self.key, self.handle = os.urandom(16), b""
        self.sequence = self.tree = self.session = self.breaks = 0
        self.call(NEGOTIATE, struct.pack("<HHH6x16s8xH", 36, 1, 1, os.urandom(16), 0x210))
        self.log_in()
        path = f"\\\\{HOST}\\{share}".encode("utf-16le")
        self.call(TREE_CONNECT, struct.pack("<H2xHH", 9, 72, len(path)) + path)

    def log_in(self) -> None:
        settings, identity = param.LoadParm(), credentials.Credentials()
        settings.load(CONFIG)
        identity.guess(settings)
        identity.parse_string(USER)
        security = gensec.Security.start_client({"lp_ctx": settings, "target_hostname": HOST})
        security.set_credentials(identity)
        security.start_mech_by_name("ntlmssp")
        challenge = b""
        for _ in range(2):
            token = security.update(challenge)[1]
            challenge = self.call(SESSION_SETUP, struct.pack("<HxB8xHH8x", 25, 1, 88, len(token)) + token)[8:]

    def receive(self) -> bytes | None:
        """Returns the body of a final response."""
        packet = self.stream.read(int.from_bytes(self.stream.read(4), "big"))
        _, _, _, status, command, *_, tree, session = HEADER.unpack_from(packet)
        assert status in (0, PENDING, MORE_PROCESSING), f"command {command}: status {status:x}"
        self.breaks += command == BREAK
        if command == BREAK or status == PENDING:
            return None
        self.tree, self.session = tree if command == TREE_CONNECT else self.tree, session
        return packet[HEADER.size:]

    def call(self, command: int, body: bytes) -> bytes:
        packet = HEADER.pack(b"\xfeSMB", 64, 1, 0, command, 1, 0, 0, self.sequence, 0, self.tree, self.session) + body
        self.sequence += 1
        self.stream.write(len(packet).to_bytes(4, "big") + packet)
        self.stream.flush()
        while (response := self.receive()) is None:
            pass
        return response

    def open(self, shared: int, oplock: int = LEASE) -> int:
        """Opens FILE for reading. Returns the granted lease state or oplock level."""
        name = FILE.name.encode("utf-16le")
        padded = name + bytes(-len(name) % 8)
        lease = struct.pack("<4xHH2xHI8s16sI12x", 16, 4, 24, 32, b"RqLs", self.key, ALL_CACHING)
        request = struct.pack("<HxBI16xI4xII4xHHII", 57, oplock, 2, 0x120089, shared, 1, 120, len(name),
                              120 + len(padded), len(lease))
        response = self.call(CREATE, request + padded + lease)
        self.handle = response[64:80]
        return response[response.index(self.key) + 16] if response[2] == LEASE else response[2]

    def read(self) -> bytes:
        return self.call(READ, struct.pack("<H2xI8x16s17x", 49, 100, self.handle))[16:]

    def close(self) -> None:
        self.call(CLOSE, struct.pack("<H6x16s", 24, self.handle))

    def wait_for_break(self) -> None:
        while not self.breaks:
            self.receive()


def holder() -> Client:
    client = Client()
    assert client.open(SHARE_READ) == READ_CACHING
    return client


def granted() -> None:
    first, second, old = holder(), holder(), Client()
    assert old.open(SHARE_READ, BATCH) == LEVEL_II
    assert FILE.read_bytes() == first.read() == b"old"
    time.sleep(2.5)  # the leases must survive a revalidation
    for client in (first, second, old):
        try:
            FILE.write_bytes(b"lost")
        except PermissionError:
            client.close()
        else:
            raise AssertionError("a mount has written under a lease")
        assert client.breaks == 0
    FILE.write_bytes(b"new")


def refused() -> None:
    for share, shared in (("data", SHARE_ALL), ("loose", SHARE_READ), ("read-only-mount", SHARE_READ)):
        for oplock in (LEASE, BATCH, LEVEL_II):
            assert Client(share).open(shared, oplock) == 0, (share, oplock)


def mixed_opens() -> None:
    for order in ((SHARE_READ, SHARE_ALL), (SHARE_ALL, SHARE_READ)):
        client = Client()
        for shared in order:
            client.open(shared)
        client.wait_for_break()


def changed_mode() -> None:
    client = holder()
    FILE.chmod(0o444)
    client.wait_for_break()


def replaced() -> None:
    client = holder()
    FILE.with_suffix(".new").write_bytes(b"new")
    FILE.with_suffix(".new").rename(FILE)
    assert client.open(SHARE_READ) == 0
    assert client.read() == b"new"
    client.wait_for_break()


if __name__ == "__main__":
    FILE.write_bytes(b"old")
    globals()[CHECK]()
