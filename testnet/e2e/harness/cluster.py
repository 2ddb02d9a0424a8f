"""A cluster on loopback whose peers can be killed and restarted, and its administrator's clients."""

import hashlib
import json
import re
import shutil
from contextlib import AbstractContextManager, nullcontext
from functools import cached_property
from pathlib import Path
from typing import Any

from harness.network import fetch, free_port
from harness.processes import Scope, eventually, run, wait_until

CLUSTER = "family"
LOCAL_NAME = f"{CLUSTER}.local"
CLUSTER_ROOT = Path("cluster-root.pem")
QUIC = "--listen=/ip4/127.0.0.1/udp/0/quic-v1"


class Peer:
    def __init__(self, scope: Scope, name: str, address: str = "127.0.0.1", port: int = 0, s3_port: int = 0) -> None:
        self.scope = scope
        self.name = name
        self.data = scope.directory / name
        self.address = address
        self.port = port or free_port()
        self.s3_address = f"{address}:{s3_port or free_port()}"
        self.s3_url = f"http://{self.s3_address}"
        self.flags = [f"--data-dir={self.data}", f"--name={name}", "--mdns=false", f"--http={address}:{self.port}"]
        self.flags += [f"--s3={self.s3_address}", f"--listen=/ip4/{address}/tcp/{free_port()}"]

    def on_machine(self) -> AbstractContextManager[None]:
        """Puts the sockets and programs that the block starts in this peer's network namespace, if it has one."""
        return nullcontext()

    def launch(self, *flags: str, program: str = "shoald") -> None:
        """Starts the daemon without waiting for it. The flags apply only to this start."""
        self.has_tls = any(flag.startswith(("--tls=auto", "--acme-domain")) for flag in flags)
        self.url = f"{'https' if self.has_tls else 'http'}://{self.address}:{self.port}"
        # On a network, a new peer would otherwise choose HTTPS.
        scheme = [] if any(flag.startswith(("--tls", "--acme-domain")) for flag in flags) else ["--tls=manual"]
        with self.on_machine():
            self.daemon = self.scope.start(self.name, program, *self.flags, *scheme, *flags)

    def start(self, *flags: str, program: str = "shoald") -> None:
        self.launch(*flags, program=program)
        self.daemon.wait_until("be ready", self.is_ready)

    def is_ready(self) -> bool:
        # The root is fetched only once, so a peer that creates another fails the test.
        if self.has_tls and not CLUSTER_ROOT.exists():
            reply = fetch(f"http://{self.address}:{self.port}/ca.crt")
            if reply.status != 200:
                return False
            CLUSTER_ROOT.write_bytes(reply.body)
        with self.on_machine():
            return fetch(f"{self.url}/readyz", host=LOCAL_NAME, root=CLUSTER_ROOT).status == 200


class Cluster:
    """Commands and requests go through the first running peer, unless they name another."""

    simultaneous_joins = 1

    def __init__(
        self,
        scope: Scope,
        *flags: str,
        size: int = 1,
        program: str = "shoald",
        prefix: str = "peer",
        audience: str | None = "everyone",
    ) -> None:
        self.peers = [self.new_peer(scope, f"{prefix}{number}", number) for number in range(size)]
        self.peers[0].start(f"--cluster={CLUSTER}", *flags, program=program)
        self.join_others("--join", *flags, program=program)
        if audience:
            self.api("PATCH", "cluster/options", {"audience": audience})

    def new_peer(self, scope: Scope, name: str, number: int) -> Peer:
        return Peer(scope, name)

    def join_others(self, option: str, *flags: str, program: str = "shoald") -> None:
        first, *others = self.peers
        self.token = (first.data / "admin-token").read_text().strip()
        for start in range(0, len(others), self.simultaneous_joins):
            group = others[start : start + self.simultaneous_joins]
            tickets = [eventually(lambda: self.shoal("cluster", "invite", through=first)).strip() for _ in group]
            for peer, ticket in zip(group, tickets, strict=True):
                peer.launch(f"{option}={ticket}", *flags, program=program)
            self.wait_for_joins(group)
        self.wait_for_voters()

    def wait_for_joins(self, group: list[Peer]) -> None:
        for peer in group:
            peer.daemon.wait_until("be ready", peer.is_ready)

    def wait_for_voters(self) -> None:
        def voters() -> int:
            return sum(peer["raft"] == "voter" for peer in self.api("GET", "cluster")["peers"])

        wait_until("the voters", lambda: len(self.peers) < 3 or voters() >= 3, 0.3)

    def running(self) -> list[Peer]:
        return [peer for peer in self.peers if peer.daemon.process.poll() is None]

    def urls(self) -> list[str]:
        return [peer.url for peer in self.peers]

    def start(self, *flags: str) -> None:
        for peer in self.peers:
            peer.launch(*flags)
        for peer in self.peers:
            peer.daemon.wait_until("be ready", peer.is_ready)

    def stop(self) -> None:
        for peer in self.running():
            peer.daemon.stop()

    def kill(self) -> None:
        for peer in self.peers:
            peer.daemon.kill()

    def recover(self, backup: str | Path, *flags: str, loses_blocks: bool = False) -> None:
        """Kills the peers, deletes their metadata or everything, and restores a backup as the manual describes."""
        self.kill()
        for peer in self.peers:
            shutil.rmtree(peer.data if loses_blocks else peer.data / "metadata")
        run("shoald", "recover", "--data-dir", self.peers[0].data, "--from", backup, "--yes")
        self.peers[0].start(*flags, *["--reset-admin-token"] * loses_blocks)
        self.join_others("--join" if loses_blocks else "--rejoin", *flags)

    def leader(self) -> Peer:
        def find() -> Peer:
            status = self.query("cluster", "status")
            names = [peer["name"] for peer in status["peers"] if peer["peer_id"] == status["leader"]]
            leaders = [peer for peer in self.running() if peer.name in names]
            assert leaders, "no running peer is the leader"
            return leaders[0]

        return eventually(find)

    def shoal(self, *arguments: str | Path, through: Peer | None = None, token: str = "", **options: Any) -> str:
        peer = through or self.running()[0]
        command = ["shoal", f"--ca-cert={CLUSTER_ROOT}"] if peer.has_tls else ["shoal"]
        with peer.on_machine():
            return run(*command, *arguments, SHOAL_ENDPOINT=peer.url, SHOAL_TOKEN=token or self.token, **options).stdout

    def query(self, *arguments: str | Path, **options: Any) -> Any:
        return json.loads(self.shoal("--json", *arguments, **options))

    def http(self, method: str, path: str, body: Any = None, through: Peer | None = None, **options: Any) -> bytes:
        """Sends bytes or a JSON document in a request that must succeed. The options are those of `fetch`."""
        peer = through or self.running()[0]
        headers = {"Authorization": f"Bearer {self.token}", **options.pop("headers", {})}
        if isinstance(body, dict):
            body = json.dumps(body).encode()
            headers["Content-Type"] = "application/json"
        elif body is not None:
            headers["Content-Type"] = "application/octet-stream"
        trust: dict[str, Any] = {"host": LOCAL_NAME, "root": CLUSTER_ROOT} if peer.has_tls else {}
        with peer.on_machine():
            reply = fetch(peer.url + path, method, body or b"", headers, **trust | options)
        assert reply.status < 300, f"{peer.name} answered {method} {path} with {reply.status}: {reply.body[:500]!r}"
        return reply.body

    def api(self, method: str, route: str, body: Any = None, through: Peer | None = None) -> Any:
        return json.loads(self.http(method, f"/api/v1/{route}", body, through=through) or "null")

    def metric(self, name: str, peer: Peer | None = None) -> float:
        """Returns the sum of a peer's series of that name."""
        text = self.http("GET", "/metrics", through=peer).decode()
        values = re.findall(rf"^{name}(?:{{.*}})? (\S+)$", text, re.MULTILINE)
        assert values, f"there is no metric {name}"
        return sum(map(float, values))

    def put(self, name: str, content: bytes) -> None:
        self.api("PUT", f"objects/{name}", content)

    def get(self, name: str, **options: Any) -> bytes:
        return self.http("GET", f"/api/v1/objects/{name}", **options)

    def add_restricted_user(self, name: str) -> str:
        """Returns a token of the new user."""
        self.shoal("user", "create", name, "--restricted")
        return self.shoal("key", "create", "--user", name).strip()

    def create_s3_key(self, user: str = "admin") -> tuple[str, str]:
        key = self.query("key", "create", "--s3", "--user", user)
        return key["access_key"], key["secret_key"]

    def s3_request(self, method: str, target: str, body: bytes = b"", *flags: str) -> str:
        """Sends a request that must succeed with curl, which also gets the flags."""
        file = self.peers[0].scope.directory / "s3-body"
        file.write_bytes(body)
        command = ["curl", "-sS", "--fail-with-body", "--aws-sigv4", "aws:amz:us-east-1:s3", "-X", method, *flags]
        command += ["--user", ":".join(self.s3_key), "--data-binary", f"@{file}", "-H", "Content-Type: text/plain"]
        command += ["-H", f"x-amz-content-sha256: {hashlib.sha256(body).hexdigest()}"]
        return run(*command, f"{self.peers[0].s3_url}/{target}").stdout

    @cached_property
    def s3_key(self) -> tuple[str, str]:
        return self.create_s3_key()
