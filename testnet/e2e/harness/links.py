"""Hosts on one switch whose links have the same rate in both directions, and what plain TCP carries between them."""

import itertools
import json
import selectors
import socket
import struct
import time
from contextlib import AbstractContextManager, ExitStack

from harness.cluster import Peer
from harness.files import MIB
from harness.namespaces import Namespace
from harness.processes import Scope, run

# The kernel handles this many packets as one. Single packets would make the processor the limit.
SEGMENTS_MAX = 8
# On slow links, the connections take several seconds to recover from the losses of slow start.
TCP_WARM_UP_S = 5
TCP_WINDOW_S = 8
# Closing a socket with this option discards its unsent data, which would otherwise occupy the links.
RESET_ON_CLOSE = (socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


class Host(Namespace):
    def __init__(self, switch: Namespace, number: int, mbit: int) -> None:
        super().__init__()
        # This range is reserved for documentation.
        self.address = f"203.0.113.{number}"
        self.mac = f"02:00:00:00:00:{number:02x}"
        switch.ip(f"link add {self.name} master switch type veth peer eth0 address {self.mac} netns {self.name}")
        self.ip(f"address add {self.address}/24 dev eth0")
        for side, device in ((self, "eth0"), (switch, self.name)):
            side.ip(f"link set {device} gso_max_segs {SEGMENTS_MAX} up")
            run(*f"tc -n {side.name} qdisc add dev {device} root tbf rate {mbit}mbit burst 72k latency 50ms".split())

    def limit_uplink(self, rate: str) -> None:
        run(*f"tc -n {self.name} qdisc change dev eth0 root tbf rate {rate} burst 72k latency 50ms".split())

    def bytes_sent(self) -> int:
        """Includes the headers. Unlike a device, a queue counts those of each segment."""
        queue = run(*f"tc -n {self.name} -json -statistics qdisc show dev eth0".split())
        return int(json.loads(queue.stdout)[0]["bytes"])


class LinkedPeer(Peer):
    """Its clients run on its own host, so only the traffic between peers uses its link."""

    def __init__(self, scope: Scope, name: str, host: Host) -> None:
        super().__init__(scope, name, host.address)
        self.host = host
        self.flags.append(f"--listen=/ip4/{host.address}/udp/4779/quic-v1")

    def on_machine(self) -> AbstractContextManager[None]:
        return self.host.entered()


class Switch(Namespace):
    def __init__(self, size: int, mbit: int) -> None:
        super().__init__()
        self.ip("link add switch up type bridge")
        self.hosts = [Host(self, number + 1, mbit) for number in range(size)]
        # All namespaces share the kernel's limit on learned neighbours, which by default fits only 32 hosts.
        neighbours = "".join(f"neighbour add {it.address} lladdr {it.mac} dev eth0\n" for it in self.hosts)
        for host in self.hosts:
            run("ip", "-n", host.name, "-batch", "-", stdin=neighbours)

    def bytes_sent(self) -> int:
        return sum(it.bytes_sent() for it in self.hosts)

    def tcp_rate(self) -> float:
        """Returns the payload in bytes per second that arrives in total while every host sends to all others."""
        with ExitStack() as stack, selectors.DefaultSelector() as selector:
            for source, target in itertools.permutations(self.hosts, 2):
                with target.entered(), socket.create_server((target.address, 0)) as listener, source.entered():
                    sender = socket.create_connection(listener.getsockname(), 10)
                    receiver = listener.accept()[0]
                for end, event in ((sender, selectors.EVENT_WRITE), (receiver, selectors.EVENT_READ)):
                    stack.enter_context(end).setblocking(False)
                    end.setsockopt(*RESET_ON_CLOSE)
                    # Waking for every packet would make this process the limit.
                    end.setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, 16384)
                    selector.register(end, event, end)
            exchange(selector, TCP_WARM_UP_S)
            return exchange(selector, TCP_WINDOW_S)


def exchange(selector: selectors.BaseSelector, seconds: float) -> float:
    """Writes to and reads from the sockets that are ready, and returns the bytes received per second."""
    buffer, received, start = bytearray(MIB), 0, time.monotonic()
    while time.monotonic() < start + seconds:
        for key, event in selector.select(0.1):
            if event == selectors.EVENT_READ:
                received += key.data.recv_into(buffer)
            else:
                key.data.send(buffer)
    return received / (time.monotonic() - start)
