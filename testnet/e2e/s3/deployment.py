"""A cluster with the settings that the manual gives for use behind a proxy, and ways to send it requests."""

import http.client
import json
import os
import socket
import socketserver
import ssl
import subprocess
import threading
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

import boto3
from botocore.config import Config

from s3.proxies import HTTP, PAGE, S3, WEBSITE, code_blocks, running

TIMEOUT_S = 600
# Client addresses. The proxies connect from 127.0.0.1.
ALLOWED, OTHER = "127.0.0.2", "127.0.0.3"


class Reply(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes


def run(*command: str | Path, cwd: Path | None = None, **variables: str) -> str:
    options: dict[str, Any] = {"cwd": cwd, "env": os.environ | variables, "stdin": subprocess.DEVNULL}
    result = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False, **options)
    assert not result.returncode, f"{command} failed:\n{result.stdout[-3000:]}\n{result.stderr[-3000:]}"
    return str(result.stdout)


def fetch(
    url: str,
    method: str = "GET",
    body: bytes = b"",
    headers: Mapping[str, str] | None = None,
    host: str | None = None,
    source: str = OTHER,
) -> Reply:
    """Sends one unsigned request from the address `source`. `host` is the name to ask the server at `url` for."""
    parts = urlsplit(url)
    host = host or str(parts.hostname)
    with closing(http.client.HTTPConnection(host, parts.port)) as connection:
        connection.sock = socket.create_connection((parts.hostname, parts.port or 0), TIMEOUT_S, (source, 0))
        if parts.scheme == "https":
            connection.sock = ssl.create_default_context().wrap_socket(connection.sock, server_hostname=host)
        # `request` would add Accept-Encoding, which hides what a proxy does without it.
        connection.putrequest(method, url.partition(parts.netloc)[2] or "/", skip_accept_encoding=True)
        for name, value in {**(headers or {}), "Content-Length": str(len(body))}.items():
            connection.putheader(name, value)
        connection.endheaders(body)
        response = connection.getresponse()
        return Reply(response.status, response.headers, response.read())


def is_up(url: str) -> bool:
    try:
        return fetch(url).status == 200
    except OSError:
        return False


@contextmanager
def refusing_proxy() -> Iterator[tuple[str, list[bytes]]]:
    """Yields the URL of an HTTP proxy that forwards nothing, and the requests that it has refused."""
    refused: list[bytes] = []

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            refused.append(self.rfile.readline())

    with socketserver.TCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_address[1]}", refused
        finally:
            server.shutdown()


class Site:
    """Two peers that encrypt, and a restricted user whose S3 key is in the environment."""

    # The peers share their port numbers. The third is never started, so the proxies have an offline upstream.
    HOSTS = ("127.0.0.11", "127.0.0.12", "127.0.0.13")

    def __init__(self, binaries: Path, directory: Path, stack: ExitStack) -> None:
        self.binaries, self.directory = binaries, directory
        self.upstreams: dict[int, list[str]] = {}
        with ExitStack() as probes:
            for port in (HTTP, S3, WEBSITE):
                probe = probes.enter_context(socket.create_server((self.HOSTS[0], 0)))
                self.upstreams[port] = [f"{host}:{probe.getsockname()[1]}" for host in self.HOSTS]
        self.endpoint = self.url(0, S3)
        self.start(0, stack)
        self.token = (directory / "peer0" / "admin-token").read_text().strip()
        self.start(1, stack, f"--join={self.shoal('cluster', 'invite').strip()}")
        self.shoal("user", "create", "app", "--restricted")
        key = json.loads(self.shoal("key", "create", "--s3", "--user", "app", "--json"))
        self.key = key["access_key"], key["secret_key"]
        os.environ.update(AWS_ACCESS_KEY_ID=self.key[0], AWS_SECRET_ACCESS_KEY=self.key[1])

    def url(self, peer: int, port: int) -> str:
        return f"http://{self.upstreams[port][peer]}"

    def start(self, peer: int, stack: ExitStack, *flags: str) -> None:
        data = self.directory / f"peer{peer}"
        (settings,) = code_blocks(PAGE, "Configure the peers", "toml")
        for port, addresses in self.upstreams.items():
            settings = settings.replace(f"0.0.0.0:{port}", addresses[peer])
        assert "0.0.0.0" not in settings, f"not all on loopback: {settings}"
        config, key = data.with_suffix(".toml"), data.with_suffix(".key")
        config.write_text(settings.replace("192.0.2.10", "127.0.0.1"))
        key.write_text(os.urandom(32).hex())
        command = [str(self.binaries / "shoald"), f"--config={config}", f"--data-dir={data}", f"--name={data.name}"]
        command += [f"--encryption-key-file={key}", "--listen=/ip4/127.0.0.1/tcp/0", "--mdns=false", *flags]
        is_ready = partial(is_up, f"{self.url(peer, HTTP)}/readyz")
        stack.enter_context(running(command, data.with_suffix(".log"), is_ready))

    def shoal(self, *arguments: str) -> str:
        return run(self.binaries / "shoal", *arguments, SHOAL_ENDPOINT=self.url(0, HTTP), SHOAL_TOKEN=self.token)

    def client(self, endpoint: str | None = None, key: tuple[str, str] | None = None) -> Any:
        # Threads cannot share a session.
        session = boto3.Session(*(key or self.key), region_name="us-east-1")
        options = {"verify": os.environ["SSL_CERT_FILE"], "config": Config(signature_version="s3v4")}
        return session.client("s3", endpoint_url=endpoint or self.endpoint, **options)
