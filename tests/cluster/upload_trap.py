"""A TCP proxy in front of an S3 server. Once armed, it stalls large uploads halfway and passes other requests."""
import contextlib
import socket
import threading

from lib import free_ports

STALL_AFTER = 64 << 10  # bytes of a request


def spawn(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


class UploadTrap:
    def __init__(self, store):
        """Call it before the store starts."""
        store.own_port = free_ports(1)[0]
        self.server = (store.host, store.own_port)
        self.listener = socket.create_server((store.host, store.port))
        self.armed = False
        self.caught = threading.Event()
        spawn(self.accept)

    def accept(self):
        while True:
            spawn(self.serve, self.listener.accept()[0])

    def serve(self, client):
        with contextlib.suppress(OSError), client, socket.create_connection(self.server) as server:
            for end in (client, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            spawn(self.forward_responses, server, client)
            with contextlib.suppress(OSError):
                self.forward_requests(client, server)
            server.shutdown(socket.SHUT_RDWR)

    def forward_requests(self, client, server):
        received, stalled = 0, False
        while data := client.recv(STALL_AFTER):
            if data.startswith((b"GET /", b"HEAD /", b"PUT /", b"POST /", b"DELETE /")):
                received = 0
            received += len(data)
            stalled = stalled or (self.armed and received > STALL_AFTER)
            if stalled:
                self.caught.set()
            else:
                server.sendall(data)

    @staticmethod
    def forward_responses(server, client):
        with contextlib.suppress(OSError):
            while data := server.recv(1 << 20):
                client.sendall(data)
        with contextlib.suppress(OSError):
            client.shutdown(socket.SHUT_RDWR)
