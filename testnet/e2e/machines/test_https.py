"""Clusters that turn on HTTPS while they run, or start after their certificates have expired."""

import time

from harness.processes import eventually, wait_until

from machines.pebble import ACME_ROOT, DOMAIN, Pebble, shared_certificate
from machines.peers import Machines, certificate_of, expiry

LIFETIME_S = 45


def test_turn_on(suite):
    cluster = Machines(suite)
    cluster.upload()
    cluster.restart_in_turn("--tls=auto")
    eventually(cluster.assert_certificates_are_healthy)


def test_expired(suite):
    pebble = Pebble(suite, LIFETIME_S)
    flags = [*pebble.flags, f"--tls-lifetime={LIFETIME_S}s"]
    pebble.point_domain_at("127.0.0.10")
    cluster = Machines(suite, *flags)
    cluster.upload()
    old = [shared_certificate(cluster.peers), *(certificate_of(peer) for peer in cluster.peers)]
    cluster.stop()
    # A peer may have renewed a certificate just before it stopped.
    expired_at = time.time() + LIFETIME_S + 1
    assert max(map(expiry, old)) < expired_at, old
    wait_until("the certificates to expire", lambda: time.time() > expired_at, 1)

    cluster.start(*flags)
    cluster.assert_files(cluster.peers)
    shared_certificate(cluster.peers)
    cluster.assert_files(cluster.peers, host=DOMAIN, root=ACME_ROOT)
    eventually(cluster.assert_certificates_are_healthy)
