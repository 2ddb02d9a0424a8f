"""A TCP proxy on loopback that records a client's traffic and tokens, and can stall, corrupt or refuse requests."""

import re
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from email.utils import formatdate


class Relay:
    def __init__(self, port: int | None, stack: ExitStack) -> None:
        """Forwards to a loopback port. Without one, it keeps the start of each request in `refused`."""
        self.port = port
        self.refused: list[bytes] = []
        self.tokens: set[str] = set()
        self.server = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        stack.callback(self.server.shutdown, socket.SHUT_RDWR)
        self.url = f"http://127.0.0.1:{self.server.getsockname()[1]}"
        self.bytes = 0
        self.requests = 0
        self.limit: int | None = None
        # The first of these sequences in each packet gets a flipped bit.
        self.corrupts = b""
        # How far ahead the `Date` of each response is.
        self.clock_offset_s = 0
        self.changed = threading.Condition()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self.server.accept()
                threading.Thread(target=self.serve, args=[client], daemon=True).start()

    def serve(self, client: socket.socket) -> None:
        if self.port is None:
            with client:
                self.refused.append(client.recv(200))
            return
        with suppress(OSError), client, socket.create_connection(("127.0.0.1", self.port)) as peer:
            responses = threading.Thread(target=self.forward, args=[peer, client], daemon=True)
            responses.start()
            self.forward(client, peer)
            responses.join()

    def forward(self, source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                with self.changed:
                    self.bytes += len(data)
                    self.requests += data.count(b" HTTP/1.1\r\n")
                    self.tokens.update(token.decode() for token in re.findall(rb"Bearer ([!-~]+)\r\n", data))
                    self.changed.wait_for(lambda: not self.is_stalled())
                if self.corrupts:
                    data = data.replace(self.corrupts, bytes([self.corrupts[0] ^ 1]) + self.corrupts[1:], 1)
                if self.clock_offset_s:
                    date = formatdate(time.time() + self.clock_offset_s, usegmt=True)
                    data = re.sub(rb"(?<=\r\ndate: )[^\r]+", date.encode(), data)
                target.sendall(data)
        with suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def is_stalled(self) -> bool:
        return self.limit is not None and self.bytes >= self.limit

    @contextmanager
    def stalling_after(self, count: int) -> Iterator[None]:
        """Forwards `count` more bytes, and holds back the rest until the block ends."""
        self.limit = self.bytes + count
        try:
            yield
        finally:
            with self.changed:
                self.limit = None
                self.changed.notify_all()

    @contextmanager
    def traffic_below(self, limit: int) -> Iterator[None]:
        before = self.bytes
        yield
        count = self.bytes - before
        assert 0 < count < limit, f"{count} bytes crossed the network; the limit is {limit}"
