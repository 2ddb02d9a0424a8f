"""Publishes a name, and counts the clusters that find it. Some of them start only after its origin has stopped."""

import time
from argparse import Namespace

from harness.cluster import Cluster
from harness.processes import TIMEOUT_S, wait_until

from experiments.fixture import progress, trial
from experiments.results import Lines, Result, number

QUESTION = "How fast does a name spread?"
GRAPHS = ["gossip"]
# The time in which Gossipsub's heartbeats add new connections to the mesh.
MESH_S = 5
SPREAD_MAX_S = min(120, TIMEOUT_S)


def bootstrap_at(cluster: Cluster) -> str:
    return f"--bootstrap={cluster.api('GET', 'cluster')['peers'][0]['addrs'][0]}"


def measure(options: Namespace) -> Result:
    late = (options.clusters - 1) // 2
    early = options.clusters - 1 - late
    with trial(f"starting the origin and {early} other clusters") as scope:
        origin = Cluster(scope, prefix="origin")
        readers: list[Cluster] = []
        found: set[Cluster] = set()
        samples: list[dict[str, float]] = []

        def add_reader() -> None:
            readers.append(Cluster(scope, bootstrap_at([origin, *readers][-1]), prefix=f"reader{len(readers)}-"))

        def sample() -> bool:
            found.update([it for it in readers if it not in found and it.api("GET", "search?q=almanac")["total"]])
            counts = {"Running": len(readers), "Find the name": len(found)}
            if not samples or any(samples[-1][key] != count for key, count in counts.items()):
                samples.append({"Seconds": time.monotonic() - start, **counts})
            return len(found) == len(readers)

        def spread() -> float:
            """Returns the time at which every reader found the name, or at which the wait ended."""
            deadline = time.monotonic() + SPREAD_MAX_S
            wait_until("the name to spread", lambda: sample() or time.monotonic() > deadline, 0.1, SPREAD_MAX_S * 2)
            return time.monotonic() - start

        for _ in range(early):
            add_reader()
        origin.shoal("bucket", "create", "files")
        origin.put("files/almanac", b"tides")
        time.sleep(MESH_S)
        progress("publishing")
        start = time.monotonic()
        sample()
        origin.shoal("publish", "files/almanac")
        early_s, found_early = spread(), len(found)
        origin.kill()
        stopped_s = time.monotonic() - start
        progress(f"killed the origin; starting {late} more clusters")
        for _ in range(late):
            add_reader()
            sample()
        late_s = spread() - stopped_s
        # A cluster that had the name must not have lost it with the origin.
        found.clear()
        sample()
        samples.append(samples[-1] | {"Seconds": time.monotonic() - start})

    labels = {"Find the name": "Clusters that find the name", "Running": "Clusters running, besides the origin"}
    series = {label: [(it["Seconds"], it[key]) for it in samples] for key, label in labels.items()}
    conditions = f"One cluster publishes a file. After it is killed, {late} more start, which have never met it."
    title, axis = "Clusters whose search finds a new name", "Seconds since publishing"
    return Result(
        "Every cluster has one peer, and starts with only the address of the previous cluster. The late clusters start "
        "one after another, so their time includes starting the daemons. Each search runs on the cluster's own index.",
        (
            f"{found_early} of {early} other clusters found the name within {number(early_s)} s of its publication.",
            (
                f"With the origin stopped and {late} more started, {len(found)} of {len(readers)} found it "
                f"{number(late_s)} s later."
            ),
        ),
        {"gossip": Lines(title, conditions, axis, "Clusters", series, True, {"The origin is killed": stopped_s})},
        {"Data": samples},
        "" if (found_early, len(found)) == (early, len(readers)) else "The name did not reach every cluster in time.",
    )
