"""Clusters that turn on HTTPS after an upgrade, or start after their certificates have expired."""

import time

from pebble import ACME_ROOT, DOMAIN, Pebble, shared_certificate
from peers import Cluster, expiry
from processes import eventually, wait_until

LIFETIME_S = 45


def restart_in_turn(cluster, *flags):
    for peer in cluster.peers:
        peer.daemon.stop()
        cluster.upload()
        cluster.assert_files(cluster.running())
        peer.start(*flags)
        peer.wait_until_ready()
        cluster.upload(through=peer)
        cluster.assert_files(cluster.peers)


def test_rolling(fixture):
    released = fixture.environment.get("SHOAL_RELEASED")
    cluster = Cluster(fixture, program=released or "shoald")
    cluster.upload()
    if released:
        print(f"starting on {released}, at feature level {cluster.query('cluster', 'config')['feature_level']}")
        restart_in_turn(cluster)
    else:
        print("SHOAL_RELEASED is not set: starting on this build without TLS, so no older version is tested")
    # The command is refused until the leader has heard from the restarted peer.
    eventually(lambda: cluster.shoal("cluster", "upgrade"))
    assert cluster.query("cluster", "config")["feature_level"] >= 5
    restart_in_turn(cluster, "--tls=auto")
    eventually(cluster.assert_certificates_are_healthy)


def test_expired(fixture):
    pebble = Pebble(fixture, LIFETIME_S)
    flags = [*pebble.flags, f"--tls-lifetime={LIFETIME_S}s"]
    pebble.point_domain_at("127.0.0.10")
    cluster = Cluster(fixture, *flags)
    cluster.upload()
    old = [shared_certificate(cluster.peers), *(peer.certificate() for peer in cluster.peers)]
    cluster.stop()
    # A peer may have renewed a certificate just before it stopped.
    expired_at = time.time() + LIFETIME_S + 1
    assert max(map(expiry, old)) < expired_at, old
    wait_until("the certificates to expire", lambda: time.time() > expired_at, 1, 2 * LIFETIME_S)

    cluster.start(*flags)
    cluster.assert_files(cluster.peers)
    shared_certificate(cluster.peers)
    cluster.assert_files(cluster.peers, DOMAIN, ACME_ROOT)
    eventually(cluster.assert_certificates_are_healthy)
