"""Dynamic DNS for the emulated internet."""

import math
import socket
import struct
import threading
import time
from pathlib import Path

from harness.processes import run

TTL_S = 10
TYPE_A = 1


class Names:
    """Answers every machine's queries. A name follows the address of its router."""

    def __init__(self, internet, is_configured=True):
        self.routers = {}
        # The addresses to which names lead until `lag_ends`.
        self.stale, self.lag_ends = {}, 0
        # The router that each query was about, and the address that sent it.
        self.queries = set()
        with internet.gateway.entered():
            self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((internet.gateway_address, 53))
        Path("resolv.conf").write_text("")
        if is_configured:
            self.configure()
        # The test has a mount namespace of its own.
        run("mount", "--bind", "resolv.conf", "/etc/resolv.conf")
        threading.Thread(target=self.serve, daemon=True).start()

    def configure(self):
        Path("resolv.conf").write_text(f"nameserver {self.socket.getsockname()[0]}\noptions timeout:1\n")

    def lag(self, seconds):
        self.stale = {router: router.gateway.address for router in self.routers.values()}
        self.lag_ends = time.monotonic() + seconds

    def redirect(self, router, address):
        self.stale, self.lag_ends = {router: address}, math.inf

    def add(self, home, router):
        name = f"{home}.example.net"
        self.routers[b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))] = router
        return name

    def serve(self):
        while True:
            query, client = self.socket.recvfrom(1500)
            end = query.index(0, 12)
            router = self.routers.get(query[12:end].lower())
            self.queries.add((router, client[0]))
            answer = b""
            if router and query[end + 1 : end + 3] == TYPE_A.to_bytes(2):
                address = self.stale[router] if time.monotonic() < self.lag_ends else router.gateway.address
                answer = struct.pack(">HHHIH", 0xC00C, TYPE_A, 1, TTL_S, 4) + socket.inet_aton(address)
            header = struct.pack(">5H", 0x8180 if router else 0x8183, 1, bool(answer), 0, 0)
            self.socket.sendto(query[:2] + header + query[12 : end + 5] + answer, client)
