"""A cluster with the settings that the manual gives for use behind a proxy."""

import os
from typing import Any

from harness import manual
from harness.cluster import Cluster, Peer
from harness.network import free_port
from harness.processes import Scope

from s3 import boto
from s3.proxies import HTTP, PAGE, S3, WEBSITE


class Site(Cluster):
    """Two peers that encrypt, and a restricted user whose S3 key is in the environment."""

    # The peers share their port numbers. The third is never started, so the proxies have an offline upstream.
    HOSTS = ("127.0.0.11", "127.0.0.12", "127.0.0.13")

    def __init__(self, scope: Scope) -> None:
        self.ports = {port: free_port() for port in (HTTP, S3, WEBSITE)}
        self.upstreams = {port: [f"{host}:{self.ports[port]}" for host in self.HOSTS] for port in self.ports}
        super().__init__(scope, size=2)
        self.endpoint = self.peers[0].s3_url
        self.add_restricted_user("app")
        self.key = self.create_s3_key("app")
        os.environ.update(AWS_ACCESS_KEY_ID=self.key[0], AWS_SECRET_ACCESS_KEY=self.key[1])

    def new_peer(self, scope: Scope, name: str, number: int) -> Peer:
        peer = Peer(scope, name, self.HOSTS[number], self.ports[HTTP], self.ports[S3])
        (settings,) = manual.code_blocks(PAGE, "Configure the peers", "toml")
        for port, addresses in self.upstreams.items():
            settings = settings.replace(f"0.0.0.0:{port}", addresses[number])
        assert "0.0.0.0" not in settings, f"not all on loopback: {settings}"
        assert f'http = "{peer.address}:{peer.port}"' in settings and f's3 = "{peer.s3_address}"' in settings, settings
        peer.data.with_suffix(".toml").write_text(settings.replace("192.0.2.10", "127.0.0.1"))
        peer.data.with_suffix(".key").write_text(os.urandom(32).hex())
        peer.flags += [f"--config={peer.data}.toml", f"--encryption-key-file={peer.data}.key"]
        return peer

    def client(self, endpoint: str | None = None) -> Any:
        return boto.client(endpoint or self.endpoint, self.key)
