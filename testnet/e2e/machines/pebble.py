"""Pebble, an ACME server for tests, and the DNS server through which it validates."""

import json
import signal
from contextlib import contextmanager
from pathlib import Path

from harness import certificates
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


def shared_certificate(peers, other_than=None):
    """Waits until all peers serve the same valid certificate from Pebble, and returns it."""
    served = []

    def check():
        served[:] = [certificate_of(peer, DOMAIN, ACME_ROOT) for peer in peers]
        assert other_than not in served, "a peer still serves the previous certificate"
        assert all(certificate == served[0] for certificate in served), served

    eventually(check)
    return served[0]
