"""Plain daemons, each on its own loopback address, and clients that verify their certificates."""

import http.client
import json
import random
import socket
import ssl
import threading
from contextlib import closing, contextmanager
from pathlib import Path

from harness.processes import TIMEOUT_S, eventually, run, wait_until

CLUSTER = "family"
LOCAL_NAME = f"{CLUSTER}.local"
PORT = 4780
CLUSTER_ROOT = Path("cluster-root.pem")


def expiry(certificate):
    return ssl.cert_time_to_seconds(certificate["notAfter"])


class Peer:
    def __init__(self, fixture, number):
        self.fixture = fixture
        self.name = f"peer{number}"
        self.address = f"127.0.0.{10 + number}"
        self.data = fixture.directory / self.name

    def start(self, *flags, program="shoald"):
        self.has_tls = any(flag.startswith(("--tls=auto", "--acme-domain")) for flag in flags)
        self.url = f"{'https' if self.has_tls else 'http'}://{self.address}:{PORT}"
        command = [program, f"--data-dir={self.data}", f"--name={self.name}", "--mdns=false", "--s3=off"]
        command += [f"--http={self.address}:{PORT}", f"--listen=/ip4/{self.address}/tcp/4779"]
        self.daemon = self.fixture.start(self.name, *command, *flags)

    def restart(self, *flags):
        self.daemon.stop()
        self.start(*flags)
        self.wait_until_ready()

    def wait_until_ready(self):
        def check():
            if (status := self.daemon.process.poll()) is not None:
                raise RuntimeError(f"{self.name} exited with {status}")
            # The root is fetched only once, so a peer that creates another fails the test.
            if self.has_tls and not CLUSTER_ROOT.exists():
                CLUSTER_ROOT.write_text(run("curl", "-fsS", f"http://{self.address}:{PORT}/ca.crt").stdout)
            self.get("/readyz")

        eventually(check)

    def connect(self, name, root):
        stream = socket.create_connection((self.address, PORT), TIMEOUT_S)
        if not self.has_tls:
            return stream
        return ssl.create_default_context(cafile=root).wrap_socket(stream, server_hostname=name)

    def certificate(self, name=LOCAL_NAME, root=CLUSTER_ROOT):
        with self.connect(name, root) as stream:
            return stream.getpeercert()

    def get(self, path, name=LOCAL_NAME, root=CLUSTER_ROOT, token=None):
        """Sends one request on a new connection, without retries."""
        with closing(http.client.HTTPConnection(name, PORT)) as connection:
            connection.sock = self.connect(name, root)
            connection.request("GET", path, headers={"Authorization": f"Bearer {token}"} if token else {})
            response = connection.getresponse()
            body = response.read()
        assert response.status == 200, f"{self.name} answered {path} with {response.status}: {body[:500]}"
        return body


class Cluster:
    def __init__(self, fixture, *flags, size=3, program="shoald"):
        self.files = {}
        self.peers = []
        for number in range(size):
            origin = f"--join={self.shoal('cluster', 'invite').strip()}" if number else f"--cluster={CLUSTER}"
            peer = Peer(fixture, number)
            peer.start(origin, *flags, program=program)
            peer.wait_until_ready()
            self.peers.append(peer)
            self.token = (self.peers[0].data / "admin-token").read_text().strip()
        wait_until("the voters", lambda: all(peer["raft"] == "voter" for peer in self.query("cluster", "peers")), 0.5)

    def running(self):
        return [peer for peer in self.peers if peer.daemon.process.poll() is None]

    def stop(self):
        for peer in self.running():
            peer.daemon.stop()

    def start(self, *flags):
        for peer in self.peers:
            peer.start(*flags)
        for peer in self.peers:
            peer.wait_until_ready()

    def restart_in_turn(self, *flags):
        for peer in self.peers:
            peer.daemon.stop()
            self.upload()
            self.assert_files(self.running())
            peer.start(*flags)
            peer.wait_until_ready()
            self.upload(through=peer)
            self.assert_files(self.peers)

    def shoal(self, *arguments, through=None, status=0):
        peer = through or self.running()[0]
        trust = [f"--ca-cert={CLUSTER_ROOT}"] if peer.has_tls else []
        variables = {"SHOAL_ENDPOINT": peer.url, "SHOAL_TOKEN": self.token}
        return run("shoal", *trust, *arguments, status=status, variables=variables).stdout

    def query(self, *arguments, **options):
        return json.loads(self.shoal("--json", *arguments, **options))

    def leader(self):
        found = []

        def find():
            status = self.query("cluster", "status")
            names = [peer["name"] for peer in status["peers"] if peer["peer_id"] == status["leader"]]
            found.extend(peer for peer in self.running() if peer.name in names)
            assert found, "no running peer is the leader"

        eventually(find)
        return found[0]

    def certificate_findings(self):
        return [it for it in self.query("doctor", status=None)["findings"] if it["check"] == "certificates"]

    def assert_certificates_are_healthy(self):
        findings = self.certificate_findings()
        assert {finding["severity"] for finding in findings} == {"ok"}, findings

    def upload(self, through=None):
        name = f"files/{len(self.files)}"
        self.files[name] = random.Random(name).randbytes(300_000)
        Path("upload").write_bytes(self.files[name])
        self.shoal("upload", "upload", "--to", name, through=through)

    def assert_files(self, peers, name=LOCAL_NAME, root=CLUSTER_ROOT):
        assert self.files and peers
        for peer in peers:
            for key, content in self.files.items():
                assert peer.get(f"/api/v1/objects/{key}", name, root, self.token) == content, f"{key} on {peer.name}"


@contextmanager
def never_failing(check):
    """Repeats a check for as long as the block runs, and fails if it ever did."""
    done = threading.Event()
    outcomes = []

    def repeat():
        while not done.wait(0.2):
            try:
                check()
                outcomes.append(None)
            except Exception as error:  # noqa: BLE001 - reported by the main thread
                outcomes.append(repr(error))

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
    failures = [outcome for outcome in outcomes if outcome]
    assert outcomes and not failures, f"{len(failures)} of {len(outcomes)} rounds failed: {failures[:5]}"
    print(f"{len(outcomes)} rounds of requests, none failed")
