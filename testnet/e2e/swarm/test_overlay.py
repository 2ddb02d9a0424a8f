"""Clusters rejoin the overlay through the peers that they saved, and pass on each other's catalogs."""

import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness.cluster import Cluster
from harness.processes import wait_until

SAVE_INTERVAL_S = 5
UNAVAILABLE = 6


def finds(cluster, word, *flags):
    return cluster.query("search", word, *flags)["total"] > 0


def bootstrap_at(cluster):
    return f"--bootstrap={cluster.api('GET', 'cluster')['peers'][0]['addrs'][0]}"


def publish(origin, word, readers):
    """Publishes a file, and waits until each reader finds it."""
    origin.shoal("bucket", "create", word)
    origin.put(f"{word}/{word}", word.encode())
    origin.shoal("publish", f"{word}/{word}")
    for reader in readers:
        wait_until(f"{reader.peers[0].name} to find {word}", partial(finds, reader, word), 0.5)


def test_lost_bootstrap_peer(scope, _suite):
    """Only the bootstrap peer publishes, so no stored catalog gives the others an address of each other."""
    hub = Cluster(scope, prefix="hub")
    bootstrap = bootstrap_at(hub)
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


def publish_many(origin, count):
    origin.shoal("bucket", "create", "many")
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda number: origin.put(f"many/chart-{number}", b"chart"), range(count)))
    origin.shoal("publish", "--bucket", "many")
    wait_until("the catalog", lambda: origin.api("GET", "catalog/clusters")["own"]["entries"] >= count, 0.2)


def wait_for_names(cluster, count):
    def has_all():
        return all(cluster.query("search", "chart", through=it)["total"] == count for it in cluster.peers)

    wait_until(f"{cluster.peers[0].name} to find {count} names", has_all, 0.2)


def test_origin_off(scope, _suite):
    """A name, and then its withdrawal, reach clusters that never meet the origin while it has them."""
    ann = Cluster(scope, prefix="ann")
    bob = Cluster(scope, bootstrap_at(ann), prefix="bob")
    cat = Cluster(scope, bootstrap_at(ann), "--catalog-budget=0", prefix="cat")
    publish(ann, "almanac", [bob, cat])
    publish(ann, "gazette", [bob, cat])
    cat.stop()
    ann.shoal("unpublish", "gazette/gazette")
    wait_until("bob to lose the name", lambda: not finds(bob, "gazette"), 0.2)
    ann.stop()

    cat.start(bootstrap_at(bob), "--catalog-budget=0")
    start = time.monotonic()
    wait_until("cat to lose the name", lambda: not finds(cat, "gazette"), 0.5)
    print(f"a returning cluster learnt of a withdrawal after {time.monotonic() - start:.0f} s")
    dan = Cluster(scope, bootstrap_at(cat), prefix="dan")
    wait_until("dan to find the name", partial(finds, dan, "almanac"), 0.5)
    [hit] = dan.query("search", "almanac")["hits"]
    assert hit["last_heard"] and not finds(dan, "gazette"), hit
    assert bob.metric("shoal_catalog_passed_on_bytes_total") > cat.metric("shoal_catalog_passed_on_bytes_total") == 0
    start = time.monotonic()
    dan.shoal("download", hit["cid"], "-o", "almanac", status=UNAVAILABLE)
    print(f"a download that nobody can serve failed after {time.monotonic() - start:.0f} s")


def test_no_audience(scope, _suite):
    """A cluster that has chosen no audience still passes on the catalog of a publisher that is off."""
    ann = Cluster(scope, prefix="ann")
    bob = Cluster(scope, bootstrap_at(ann), prefix="bob", audience=None)
    publish(ann, "almanac", [bob])
    ann.stop()
    cat = Cluster(scope, bootstrap_at(bob), prefix="cat", audience=None)
    wait_until("cat to find the name", partial(finds, cat, "almanac"), 0.5)


def test_once_per_cluster(scope, _suite):
    origin = Cluster(scope, prefix="origin")
    publish_many(origin, 300)
    lone = Cluster(scope, bootstrap_at(origin), prefix="lone")
    wait_for_names(lone, 300)
    one_copy = lone.metric("shoal_catalog_pulled_bytes_total")
    trio = Cluster(scope, size=3, prefix="trio")
    trio.stop()
    trio.start(bootstrap_at(origin))
    wait_for_names(trio, 300)
    copies = sum(trio.metric("shoal_catalog_pulled_bytes_total", it) for it in trio.peers) / one_copy
    assert copies < 1.5, f"the catalog crossed to three members {copies:.1f} times"


def full_test_thirty_readers(scope, _suite):
    """Prints how often an origin sends its catalog to clusters that join through it, one after another."""
    origin = Cluster(scope, prefix="origin")
    publish_many(origin, 5000)
    readers = []
    for number in range(30):
        readers.append(Cluster(scope, bootstrap_at(origin), prefix=f"reader{number}-"))
        wait_for_names(readers[-1], 5000)
    copies = origin.metric("shoal_catalog_told_bytes_total") / readers[0].metric("shoal_catalog_pulled_bytes_total")
    print(f"the origin's responses add up to {copies:.1f} copies of its catalog")
    assert copies <= 5
