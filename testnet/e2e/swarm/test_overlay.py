"""Clusters rejoin the overlay through the peers that they saved."""

import time
from functools import partial

from harness.cluster import Cluster
from harness.processes import wait_until

SAVE_INTERVAL_S = 5


def finds(cluster, word):
    return cluster.query("search", word)["total"] > 0


def publish(origin, word, readers):
    """Publishes a file, and waits until each reader finds it."""
    origin.shoal("bucket", "create", "shared")
    origin.put(f"shared/{word}", word.encode())
    origin.shoal("publish", f"shared/{word}")
    for reader in readers:
        wait_until(f"{reader.peers[0].name} to find {word}", partial(finds, reader, word), 0.5)


def test_lost_bootstrap_peer(scope, _suite):
    """Only the bootstrap peer publishes, so no stored catalog gives the others an address of each other."""
    hub = Cluster(scope, prefix="hub")
    bootstrap = f"--bootstrap={hub.api('GET', 'cluster')['peers'][0]['addrs'][0]}"
    clusters = [Cluster(scope, bootstrap, prefix=name) for name in ("ann", "bob", "cat")]
    publish(hub, "almanac", clusters)
    time.sleep(2 * SAVE_INTERVAL_S + 1)
    for cluster in (hub, *clusters):
        cluster.stop()
    for cluster in clusters:
        cluster.start(bootstrap)
    start = time.monotonic()
    wait_until("connections", lambda: all(it.metric("shoal_net_connections") for it in clusters), 0.2)
    print(f"every cluster had a connection after {time.monotonic() - start:.0f} s")
    publish(clusters[0], "gazette", clusters[1:])
