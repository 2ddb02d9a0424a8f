"""Certificates from an ACME server, and the limits of the cluster's own root."""

import base64
import re
import subprocess
import time

from harness import certificates
from harness.cluster import CLUSTER_ROOT, LOCAL_NAME
from harness.processes import eventually, run, wait_until

from machines.pebble import ACME_ROOT, DOMAIN, Directory, Pebble, shared_certificate
from machines.peers import Machines, certificate_of, expiry, never_failing

# The last third must cover an election and the 10 s delay after an interrupted order.
VALIDITY_S = 120
# A PKCS#8 document for P-256 is a sequence of 135 bytes that starts with version 0.
PKCS8_KEY = re.compile(rb"\x30\x81\x87\x02\x01\x00.{132}", re.DOTALL)


def orders(peer):
    return peer.daemon.log.read_text().count("ordering an ACME certificate")


def keys_in_backup(cluster):
    """Returns the P-256 keys in a backup. Each page is a Zstandard frame, and zstd stops at the bytes after one."""
    backup = cluster.http("GET", "/api/v1/cluster/backup")
    frames = [backup[found.start() :] for found in re.finditer(re.escape(b"\x28\xb5\x2f\xfd"), backup)]
    pages = [subprocess.run(["zstd", "-dc"], input=frame, capture_output=True, check=False).stdout for frame in frames]
    return {key for page in pages for key in PKCS8_KEY.findall(page)}


def test_renewal(suite):
    pebble = Pebble(suite, VALIDITY_S)
    cluster = Machines(suite, "--tls=auto")
    cluster.upload()
    cluster.stop()
    with pebble.paused():
        cluster.start(*pebble.flags)
        # Another peer orders if the leader is still starting.
        wait_until("the first order", lambda: any(map(orders, cluster.peers)), 0.1)
        answering = next(peer for peer in cluster.peers if not orders(peer))
        pebble.point_domain_at(answering.address)
    first = shared_certificate(cluster.peers)
    assert "stored a new ACME certificate" not in answering.daemon.log.read_text()
    print(f"{answering.name} answered the challenge for another peer's order")

    leader = cluster.leader()
    # The challenge of the renewal must reach a survivor.
    pebble.point_domain_at(next(peer for peer in cluster.peers if peer is not leader).address)
    survivors = [peer for peer in cluster.peers if peer is not leader]
    with never_failing(lambda: cluster.assert_files(survivors, host=DOMAIN, root=ACME_ROOT)):
        with pebble.paused():
            before = orders(leader)
            wait_until("the leader to start renewing", lambda: orders(leader) > before, 0.5)
            leader.daemon.kill()
        second = shared_certificate(survivors, other_than=first)
    assert expiry(second) > expiry(first)
    assert pebble.issued() == 2, f"the peers got {pebble.issued()} certificates"
    print("the survivors renewed the certificate after the leader was killed during its order")

    leader.start(*pebble.flags)
    shared_certificate(cluster.peers, other_than=first)


def test_no_quorum(suite):
    pebble = Pebble(suite)
    cluster = Machines(suite, *pebble.dns_flags)
    certificate = shared_certificate(cluster.peers)
    last, *others = cluster.peers
    for peer in others:
        peer.daemon.kill()
    probe = ["curl", "-sS", "--cacert", CLUSTER_ROOT, "-o", "/dev/null", "-w", "%{http_code}", f"{last.url}/readyz"]
    wait_until("the loss of the quorum", lambda: run(*probe).stdout == "503", 0.5)
    assert certificate_of(last, DOMAIN, ACME_ROOT) == certificate

    last.daemon.kill()
    last.launch(*pebble.dns_flags)
    assert shared_certificate([last]) == certificate
    assert run(*probe).stdout == "503"


def test_dns_after_failed_order(suite):
    pebble = Pebble(suite)
    cluster = Machines(suite, *pebble.flags, size=1)

    def doctor_explains():
        problems = str([it for it in cluster.certificate_findings() if it["severity"] != "ok"])
        assert f"cannot get a certificate for {DOMAIN}" in problems, problems
        # Pebble's reason names the address that it could not reach.
        assert "127.0.0.1:4780" in problems, problems

    eventually(doctor_explains)
    assert pebble.issued() == 0

    cluster.stop()
    cluster.start(*pebble.dns_flags)
    shared_certificate(cluster.peers)
    calls = [line.split() for line in pebble.dns_command.with_suffix(".calls").read_text().splitlines()]
    record = [f"_acme-challenge.{DOMAIN}.", calls[0][-1]]
    assert calls == [["present", *record], ["cleanup", *record]], calls
    eventually(cluster.assert_certificates_are_healthy)


def test_lost_machine(suite):
    pebble = Pebble(suite)
    cluster = Machines(suite, *pebble.dns_flags)
    first = shared_certificate(cluster.peers)
    lost = cluster.peers.pop()
    lost.daemon.kill()
    eventually(lambda: cluster.shoal("cluster", "remove", lost.name, "--force"))
    wait_until("the advice", lambda: "had the key" in str(cluster.certificate_findings()), 0.5)

    def keys():
        return keys_in_backup(cluster)

    exposed = keys()
    assert len(exposed) == 3, "expected the keys of the root, the account and the certificate"
    with never_failing(lambda: certificate_of(cluster.peers[1], DOMAIN, ACME_ROOT)):
        with pebble.paused():
            CLUSTER_ROOT.write_text(eventually(lambda: cluster.query("cluster", "ca", "--replace", "--yes"))["pem"])
            eventually(lambda: certificate_of(cluster.peers[0]))
            wait_until("the notice", lambda: "not revoked yet" in str(cluster.certificate_findings()), 0.5)
        second = shared_certificate(cluster.peers, other_than=first)
    eventually(cluster.assert_certificates_are_healthy)
    assert [pebble.status(first), pebble.status(second)] == ["Revoked", "Valid"]
    assert not keys() & exposed


def test_server_requests(suite):
    pebble = Pebble(suite)
    directory = Directory()
    flags = [flag.replace("https://127.0.0.1:14000", Directory.URL) for flag in pebble.dns_flags]
    cluster = Machines(suite, *flags, size=1)
    first = shared_certificate(cluster.peers)

    def restart():
        """A peer that has just ordered would otherwise wait an hour for an early renewal."""
        cluster.stop()
        cluster.start(*flags)

    restart()
    shared_certificate(cluster.peers, other_than=first)
    (asked,) = (path for path in directory.paths if path.startswith("/renewal/"))
    assert int(base64.urlsafe_b64decode(asked.split(".")[1] + "==").hex(), 16) == int(first["serialNumber"], 16)

    directory.is_limiting = True
    restart()
    wait_until("the refusal", lambda: "asks to wait until" in str(cluster.certificate_findings()), 0.5)
    restart()
    # Without the server's delay, the next order would come after 10 s.
    time.sleep(15)
    assert (directory.paths.count("/order"), pebble.issued()) == (1, 2), directory.paths


def test_name_constraints(suite):
    cluster = Machines(suite, "--tls=auto", size=1)
    assert cluster.shoal("cluster", "ca").strip() == CLUSTER_ROOT.read_text().strip()
    keys = keys_in_backup(cluster)
    assert len(keys) == 1, f"the backup has {len(keys)} P-256 keys"
    CLUSTER_ROOT.with_suffix(".key").write_bytes(keys.pop())

    def verify(name, status):
        certificates.sign("site", CLUSTER_ROOT.stem, name)
        return run("openssl", "verify", "-trusted", CLUSTER_ROOT, "-purpose", "sslserver", "site.pem", status=status)

    for name in (f"DNS:{LOCAL_NAME}", "IP:192.168.1.2"):
        verify(name, 0)
    for name in ("DNS:example.com", "DNS:printer.local", f"DNS:other{LOCAL_NAME}", "IP:203.0.113.1", "IP:2001:db8::1"):
        assert "permitted subtree violation" in verify(name, 2).stderr, name
