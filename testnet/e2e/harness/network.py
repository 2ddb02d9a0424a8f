"""Free ports, and an HTTP client that neither retries nor follows redirects."""

import http.client
import random
import socket
import ssl
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from harness.processes import TIMEOUT_S

# These ports are below the kernel's ephemeral range, so no outgoing connection takes one while a peer restarts.
CANDIDATE_PORTS = random.sample(range(10_000, 32_000), 1000)


def free_port() -> int:
    while True:
        port = CANDIDATE_PORTS.pop()
        with suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return port


class Reply(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes


def connect(url: str, host: str | None, root: Path | None, source: str = "127.0.0.1") -> socket.socket:
    """Connects from the address `source`. Over HTTPS, the server must have a certificate for `host` from `root`."""
    parts = urlsplit(url)
    stream = socket.create_connection((parts.hostname, parts.port or 0), TIMEOUT_S, (source, 0))
    if parts.scheme == "https":
        return ssl.create_default_context(cafile=root).wrap_socket(stream, server_hostname=host)
    return stream


def fetch(
    url: str,
    method: str = "GET",
    body: bytes = b"",
    headers: Mapping[str, str] | None = None,
    host: str | None = None,
    root: Path | None = None,
    source: str = "127.0.0.1",
    sink: Callable[[bytes], None] | None = None,
) -> Reply:
    """Sends one request on a new connection. `host` is the name to ask the server at `url` for.

    If there is a `sink`, it receives a successful response's body in pieces, and the reply has none.
    """
    parts = urlsplit(url)
    with closing(http.client.HTTPConnection(host or str(parts.hostname), parts.port)) as connection:
        connection.sock = connect(url, connection.host, root, source)
        # `request` would add Accept-Encoding, which hides what a proxy does without it.
        connection.putrequest(method, url.partition(parts.netloc)[2] or "/", skip_accept_encoding=True)
        for name, value in {**(headers or {}), "Content-Length": str(len(body))}.items():
            connection.putheader(name, value)
        connection.endheaders(body)
        response = connection.getresponse()
        while sink and response.status < 300 and (piece := response.read(1 << 16)):
            sink(piece)
        return Reply(response.status, response.headers, response.read())
