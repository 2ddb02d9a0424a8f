"""A cluster whose peers share a port on separate loopback addresses, and checks of its files and certificates."""

import ssl
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from harness.cluster import CLUSTER_ROOT, LOCAL_NAME, Cluster, Peer
from harness.files import random_bytes
from harness.network import connect

PORT = 4780


def expiry(certificate):
    return ssl.cert_time_to_seconds(certificate["notAfter"])


def certificate_of(peer, host=LOCAL_NAME, root=CLUSTER_ROOT):
    with connect(peer.url, host, root) as stream:
        return stream.getpeercert()


class Machines(Cluster):
    def __init__(self, suite, *flags, size=3, **options):
        self.files = {}
        super().__init__(suite, *flags, size=size, **options)

    def new_peer(self, scope, name, number):
        return Peer(scope, name, f"127.0.0.{10 + number}", PORT)

    def restart_in_turn(self, *flags):
        for peer in self.peers:
            peer.daemon.stop()
            self.upload()
            self.assert_files(self.running())
            peer.start(*flags)
            self.upload(through=peer)
            self.assert_files(self.peers)

    def certificate_findings(self):
        return [it for it in self.query("doctor", status=None)["findings"] if it["check"] == "certificates"]

    def assert_certificates_are_healthy(self):
        findings = self.certificate_findings()
        assert {finding["severity"] for finding in findings} == {"ok"}, findings

    def upload(self, through=None):
        name = f"files/{len(self.files)}"
        self.files[name] = random_bytes(name, 300_000)
        Path("upload").write_bytes(self.files[name])
        self.shoal("upload", "upload", "--to", f"shoal://{name}", through=through)

    def assert_files(self, peers, **trust):
        assert self.files and peers
        for peer in peers:
            for key, content in self.files.items():
                assert self.get(key, through=peer, **trust) == content, f"{key} on {peer.name}"


@contextmanager
def never_failing(check):
    """Repeats a check for as long as the block runs, and fails if it ever did."""
    done = threading.Event()

    def repeat():
        check()
        while not done.wait(0.2):
            check()

    with ThreadPoolExecutor(1) as pool:
        checks = pool.submit(repeat)
        try:
            yield
        finally:
            done.set()
    checks.result()
