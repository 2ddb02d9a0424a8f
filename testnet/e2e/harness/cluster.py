"""A cluster on loopback whose peers can be killed and restarted, and its administrator's clients."""

import hashlib
import json
import socket
import urllib.request
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any
from urllib.parse import quote

from harness.processes import TIMEOUT_S, Background, run, wait_until


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


class Peer:
    def __init__(self, data: Path, stack: ExitStack) -> None:
        self.data = data
        self.stack = stack
        self.port, self.s3_port, self.swarm_port = free_ports(3)
        self.url = f"http://127.0.0.1:{self.port}"

    def start(self, *flags: str) -> None:
        command = ["shoald", f"--data-dir={self.data}", f"--name={self.data.name}", "--mdns=false", *flags]
        command += [f"--http=127.0.0.1:{self.port}", f"--s3=127.0.0.1:{self.s3_port}"]
        command += [f"--listen=/ip4/127.0.0.1/tcp/{self.swarm_port}"]
        self.daemon = Background(command, self.data.with_suffix(".log"), self.stack)
        wait_until(f"{self.data.name} to be ready", self.is_ready)

    def is_ready(self) -> bool:
        self.daemon.assert_running()
        with suppress(OSError), urllib.request.urlopen(f"{self.url}/readyz", timeout=TIMEOUT_S):
            return True
        return False


class Cluster:
    def __init__(self, directory: Path, stack: ExitStack, size: int = 1) -> None:
        self.peers = [Peer(directory / "peer0", stack)]
        self.peers[0].start()
        self.token = (self.peers[0].data / "admin-token").read_text().strip()
        for number in range(1, size):
            peer = Peer(directory / f"peer{number}", stack)
            peer.start("--join", self.shoal("cluster", "invite").strip())
            self.peers.append(peer)
        wait_until("the voters", lambda: all(peer["raft"] == "voter" for peer in self.query("cluster", "peers")), 0.3)
        self.s3_key = self.query("key", "create", "--s3")

    def urls(self) -> list[str]:
        return [peer.url for peer in self.peers]

    def shoal(self, *arguments: str | Path, stdin: str = "", status: int = 0) -> str:
        variables = {"SHOAL_ENDPOINT": self.peers[0].url, "SHOAL_TOKEN": self.token}
        return run("shoal", *arguments, stdin=stdin, status=status, variables=variables).stdout

    def query(self, *arguments: str) -> Any:
        return json.loads(self.shoal("--json", *arguments))

    def leader(self) -> Peer:
        status: dict[str, Any] = {}

        def has_leader() -> bool:
            status.update(self.query("cluster", "status"))
            return bool(status["leader"])

        wait_until("a leader", has_leader, 0.3)
        name = next(peer["name"] for peer in status["peers"] if peer["peer_id"] == status["leader"])
        return next(peer for peer in self.peers if peer.data.name == name)

    def http(self, method: str, path: str, body: bytes | None = None, query: str = "", **headers: str) -> bytes:
        headers["Authorization"] = f"Bearer {self.token}"
        if body is not None:
            headers["Content-Type"] = "application/octet-stream"
        request = urllib.request.Request(f"{self.peers[0].url}/{quote(path)}{query}", body, headers, method=method)
        with urllib.request.urlopen(request, timeout=TIMEOUT_S) as response:
            return bytes(response.read())

    def s3(self, method: str, path: str, text: str = "") -> None:
        command = ["curl", "-sS", "--fail-with-body", "--aws-sigv4", "aws:amz:us-east-1:s3", "-X", method]
        command += ["--user", f"{self.s3_key['access_key']}:{self.s3_key['secret_key']}", "--data-raw", text]
        command += ["-H", f"x-amz-content-sha256: {hashlib.sha256(text.encode()).hexdigest()}"]
        run(*command, "-H", "Content-Type: text/plain", f"http://127.0.0.1:{self.peers[0].s3_port}/{quote(path)}")
