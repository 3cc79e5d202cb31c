"""A minimal NFSv4.2 client that acts as root by default. libnfs has only version 4.0, which the gateway lacks."""
import socket

from lib import check

LINK, LOOKUP, OPEN, PUTROOTFH, REMOVE, RENAME, SAVEFH, SETATTR, WRITE = 11, 15, 18, 24, 28, 29, 32, 34, 38
GETFH, PUTFH, READ = 10, 22, 25
EXCHANGE_ID, CREATE_SESSION, SEQUENCE, RECLAIM_COMPLETE = 42, 43, 53, 58
ALLOCATE, COPY, DEALLOCATE, CLONE, SETXATTR, REMOVEXATTR = 59, 60, 62, 71, 73, 75
SIZE, ACL, MODE, OWNER, TIME_MODIFY_SET = 4, 12, 33, 36, 54
LAST_FRAGMENT = 1 << 31

Field = int | str | bytes  # 32 bits, a string, or encoded already
Operation = tuple[Field, ...]


def u64(value: int) -> bytes:
    return value.to_bytes(8)


def opaque(data: bytes) -> bytes:
    return len(data).to_bytes(4) + data + bytes(-len(data) % 4)


def xdr(*fields: Field) -> bytes:
    return b"".join(field.to_bytes(4) if isinstance(field, int) else
                    opaque(field.encode()) if isinstance(field, str) else field for field in fields)


def attribute(number: int, *value: Field) -> bytes:
    high, low = divmod(1 << number, 1 << 32)
    return xdr(2, low, high, opaque(xdr(*value)))


class Session:
    def __init__(self, port: int, export: str) -> None:
        self.stream = socket.create_connection(("127.0.0.1", port), 60).makefile("rwb")
        self.export, self.xid, self.sequence = export, 0, 0
        self.uid, self.gid, self.groups = 0, 0, ()
        client_and_sequence = self.must((EXCHANGE_ID, bytes(8), "test", 0, 0, 0))[8:20]
        limits = xdr(0, 100_000, 100_000, 10_000, 16, 1, 0)
        self.id = self.must((CREATE_SESSION, client_and_sequence, 0, limits, limits, 0, 1, 0))[8:24]
        self.must(self.next_sequence(), (RECLAIM_COMPLETE, 0))

    def compound(self, *operations: Operation) -> tuple[int, bytes]:
        """Returns the status of the last operation, and the encoded results of all."""
        self.xid += 1
        credential = xdr(0, "test", self.uid, self.gid, len(self.groups), *self.groups)
        header = xdr(self.xid, 0, 2, 100003, 4, 1, 1, opaque(credential), 0, 0)
        request = xdr(header, "", 2, len(operations), *(xdr(*operation) for operation in operations))
        self.stream.write(xdr(LAST_FRAGMENT | len(request), request))
        self.stream.flush()
        reply = self.stream.read(int.from_bytes(self.stream.read(4)) ^ LAST_FRAGMENT)
        check(reply[:24] == xdr(self.xid, 1, 0, 0, 0, 0), f"the RPC is rejected: {reply.hex()}")
        status, count = int.from_bytes(reply[24:28]), int.from_bytes(reply[32:36])
        check(count == len(operations), f"operation {count} of {operations} fails with {status}")
        return status, reply[36:]

    def must(self, *operations: Operation) -> bytes:
        status, results = self.compound(*operations)
        check(status == 0, f"{operations[-1]} fails with {status}")
        return results

    def next_sequence(self) -> Operation:
        self.sequence += 1
        return SEQUENCE, self.id, self.sequence, 0, 0, 0

    def walk(self, name: str = "") -> list[Operation]:
        return [(PUTROOTFH,), *((LOOKUP, part) for part in (self.export, name) if part)]

    def open(self, name: str) -> bytes:
        """For reading and writing. Returns the state ID."""
        results = self.must(self.next_sequence(), *self.walk(), (OPEN, 0, 3, 0, u64(0), "first", 0, 0, name))
        return results[68:84]  # SEQUENCE takes 44 bytes, and each further operation's header 8

    def lookup(self, directory: bytes, name: str) -> bytes | None:
        """Takes and returns an encoded handle."""
        operations = (PUTFH, directory), (LOOKUP, name)
        if self.compound(self.next_sequence(), *operations)[0] != 0:
            return None
        return self.must(self.next_sequence(), *operations, (GETFH,))[68:]

    def read(self, handle: bytes) -> bytes | None:
        """The whole file, with the anonymous state ID."""
        content = bytearray()
        while True:
            status, results = self.compound(self.next_sequence(), (PUTFH, handle),
                                            (READ, bytes(16), u64(len(content)), 90_000))
            if status != 0:
                return None
            content += results[68:68 + int.from_bytes(results[64:68])]
            if int.from_bytes(results[60:64]):
                return bytes(content)

    def status(self, operation: Operation, current: str = "", saved: str = "") -> int:
        """Sends it with the handles of these names; without a name, that of the export."""
        return self.compound(self.next_sequence(), *self.walk(saved), (SAVEFH,), *self.walk(current), operation)[0]
