"""Pebble, an ACME server for tests, and the DNS server through which it validates."""

import json
import signal
import ssl
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from harness import certificates
from harness.network import fetch
from harness.processes import eventually, run

from machines.peers import PORT, certificate_of

DOMAIN = "files.shoal.test"
ACME_ROOT = Path("acme-root.pem")
DNS = "127.0.0.1:8053"
DNS_API = "127.0.0.1:8055"
DNS_COMMAND = r"""#!/bin/sh
echo "$@" >>"$0.calls"
case $1 in present) action=set-txt ;; cleanup) action=clear-txt ;; *) exit 2 ;; esac
exec curl -fsS -d "{\"host\": \"$2\", \"value\": \"$3\"}" "http://DNS_API/$action"
""".replace("DNS_API", DNS_API)


class Pebble:
    def __init__(self, suite, validity_s=3600):
        certificates.create("pebble-ca")
        certificates.sign("pebble", "pebble-ca", "IP:127.0.0.1")
        settings = {
            "listenAddress": "127.0.0.1:14000",
            "managementListenAddress": "127.0.0.1:15000",
            "certificate": "pebble.pem",
            "privateKey": "pebble.key",
            "tlsPort": PORT,
            "certificateValidityPeriod": validity_s,
        }
        Path("pebble.json").write_text(json.dumps({"pebble": settings}))
        unused = ["-http01=", "-https01=", "-tlsalpn01=", "-defaultIPv6="]
        suite.start("dns", "pebble-challtestsrv", f"-dns01={DNS}", f"-management={DNS_API}", *unused)
        # By default, Pebble sleeps, rejects nonces and skips validations at random.
        variables = {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0", "PEBBLE_AUTHZREUSE": "0"}
        self.server = suite.start("pebble", "pebble", "-config=pebble.json", f"-dnsserver={DNS}", **variables)
        root_url = f"https://{settings['managementListenAddress']}/roots/0"
        eventually(lambda: run("curl", "-fsS", "--cacert", "pebble-ca.pem", "-o", ACME_ROOT, root_url))
        # No peer listens on this address.
        eventually(lambda: self.point_domain_at("127.0.0.1"))

        self.flags = [f"--acme-domain={DOMAIN}", f"--acme-directory=https://{settings['listenAddress']}/dir"]
        self.flags.append(f"--acme-ca-cert={suite.directory}/pebble-ca.pem")
        self.dns_command = suite.directory / "dns-command"
        self.dns_command.write_text(DNS_COMMAND)
        self.dns_command.chmod(0o755)
        self.dns_flags = [*self.flags, f"--acme-dns-command={self.dns_command}"]

    def point_domain_at(self, address):
        run("curl", "-fsS", "-d", json.dumps({"ip": address}), f"http://{DNS_API}/set-default-ipv4")

    def status(self, certificate: dict) -> str:
        return read_json(f"https://127.0.0.1:15000/cert-status-by-serial/{certificate['serialNumber']}")["Status"]

    def issued(self):
        return self.server.log.read_text().count("Issued certificate serial")

    @contextmanager
    def paused(self):
        """Holds back orders while the block runs."""
        self.server.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.server.process.send_signal(signal.SIGCONT)


def read_json(url: str) -> dict:
    return json.loads(fetch(url, root=Path("pebble-ca.pem")).body)


class Directory(ThreadingHTTPServer):
    """Adds what Pebble lacks: renewal information, which always says to renew now, and a rate limit."""

    URL = "https://127.0.0.1:14001"

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 14001), DirectoryHandler)
        self.is_limiting = False
        self.paths: list[str] = []
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain("pebble.pem", "pebble.key")
        self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()


class DirectoryHandler(BaseHTTPRequestHandler):
    server: Directory

    def do_GET(self) -> None:
        if self.path == "/dir":
            urls = read_json("https://127.0.0.1:14000/dir") | {"renewalInfo": f"{Directory.URL}/renewal"}
            self.reply(200, urls | ({"newOrder": f"{Directory.URL}/order"} if self.server.is_limiting else {}))
        else:
            self.reply(200, {"suggestedWindow": {"start": "2020-01-01T00:00:00Z", "end": "2020-01-02T00:00:00.5Z"}})

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.reply(429, {"type": "urn:ietf:params:acme:error:rateLimited"})

    def reply(self, status: int, document: dict) -> None:
        self.server.paths.append(self.path)
        body = json.dumps(document).encode()
        self.send_response_only(status)
        self.send_header("Retry-After", "86400")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def shared_certificate(peers, other_than=None):
    """Waits until all peers serve the same valid certificate from Pebble, and returns it."""
    served = []

    def check():
        served[:] = [certificate_of(peer, DOMAIN, ACME_ROOT) for peer in peers]
        assert other_than not in served, "a peer still serves the previous certificate"
        assert all(certificate == served[0] for certificate in served), served

    eventually(check)
    return served[0]
