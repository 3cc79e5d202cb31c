"""A loopback with a network's delay. Many kernels lack netem, so packets take a detour through delay_line.c."""
import socket
import statistics
import subprocess
from pathlib import Path

from on_playground import lib, timed

DEVICE = "delay0"
MTU = "65520"  # of the loopback too: a TUN device takes less than its default


def round_trip_ms() -> float:
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname(), 10) as near:
        with server.accept()[0] as far:
            far.settimeout(10)
            return 1000 * statistics.median(
                timed(lambda: (near.send(b"x"), far.send(far.recv(1)), near.recv(1))) for _ in range(51))


def enter_network(work: str, milliseconds: float) -> float:
    """Moves this process into a new network namespace, where each IPv4 round trip takes that much longer.

    Returns the measured round trip. lib.clear_up(work) ends the delay line.
    """
    lib.enter_own_network()
    program = f"{work}/delay_line"
    lib.must(["cc", "-O2", "-o", program, f"{lib.ROOT}/bench/delay_line.c"])
    # In a session of its own it outlasts Ctrl-C, so that the servers can still be stopped.
    line = subprocess.Popen([program, DEVICE, str(round(500 * milliseconds))], stdout=subprocess.PIPE,
                            start_new_session=True)
    if not line.stdout or not line.stdout.readline():
        raise lib.Failure("the delay needs a kernel with TUN devices")
    # The packets come back with local source addresses.
    for name, value in (("accept_local", "1"), ("route_localnet", "1"), ("rp_filter", "0")):
        for device in ("all", DEVICE):
            Path(f"/proc/sys/net/ipv4/conf/{device}/{name}").write_text(value)
    detour = f"protocol ip u32 match u32 0 0 action mirred egress redirect dev {DEVICE}"
    for command in (f"ip link set lo mtu {MTU}", f"ip link set {DEVICE} mtu {MTU} txqueuelen 10000 up",
                    "tc qdisc add dev lo clsact", f"tc filter add dev lo egress {detour}"):
        lib.must(command.split())
    return round_trip_ms()
