"""Linux's native asynchronous I/O, one request at a time. FUSE serves it as it does io_uring."""
import ctypes
import os
import platform
import struct

LIBC = ctypes.CDLL(None, use_errno=True)
SETUP, SUBMIT, GET_EVENTS = {"x86_64": (206, 209, 208), "aarch64": (0, 2, 4)}[platform.machine()]
READ, WRITE = 0, 1


def system_call(*arguments):
    while (result := LIBC.syscall(*map(ctypes.c_long, arguments))) < 0:
        error = OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        if not isinstance(error, InterruptedError):
            raise error
    return result


class Context:
    def __init__(self):
        self.id = ctypes.c_long()
        system_call(SETUP, 1, ctypes.addressof(self.id))

    def transfer(self, opcode, fd, address, length, offset):
        fields = struct.pack("QIIHhIQQq16x", 0, 0, 0, opcode, 0, fd, address, length, offset)
        request = ctypes.create_string_buffer(fields)
        requests, event = ctypes.c_void_p(ctypes.addressof(request)), ctypes.create_string_buffer(32)
        system_call(SUBMIT, self.id.value, 1, ctypes.addressof(requests))
        system_call(GET_EVENTS, self.id.value, 1, 1, ctypes.addressof(event), 0)
        result = struct.unpack("QQqq", event)[2]
        if result < 0:
            raise OSError(-result, os.strerror(-result))
        return result

    def read(self, fd, length, offset):
        buffer = ctypes.create_string_buffer(length)
        count = self.transfer(READ, fd, ctypes.addressof(buffer), length, offset)
        return buffer.raw[:count]
