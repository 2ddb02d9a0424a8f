"""Starts a cluster's peers at once with only the founder's address, and waits until each knows all the others."""

import time
from argparse import Namespace
from functools import partial

from harness.cluster import Peer
from harness.processes import wait_until

from experiments.fixture import MeasuredCluster, trial
from experiments.results import Lines, Result, by_size, column

QUESTION = "How fast do peers find each other from one address?"
GRAPHS = ["discovery"]


def form_cluster(size: int) -> dict[str, float]:
    with trial(f"{size} peers") as scope:
        cluster = MeasuredCluster(scope, size=1)
        tickets = [cluster.invite() for _ in range(size - 1)]
        start = time.monotonic()
        for ticket in tickets:
            cluster.launch_peer(ticket)

        def states(peer: Peer) -> list[str]:
            for other in cluster.peers:
                other.daemon.assert_running()
            return [it["state"] for it in cluster.api("GET", "cluster", through=peer)["peers"]]

        def has_full_view(peer: Peer) -> bool:
            if not peer.is_ready() or states(peer) != ["alive"] * size:
                return False
            # A member can count as alive before this peer has heard from it, so the connections must exist too.
            return cluster.metric("shoal_net_peers", peer) >= size - 1

        # No view can be full before this, and polling every peer meanwhile would slow them down.
        wait_until("the founder to admit every peer", lambda: len(states(cluster.peers[0])) == size, 0.2)
        admitted_s = time.monotonic() - start
        for peer in cluster.peers:
            peer.daemon.wait_until("see all the others", partial(has_full_view, peer))
        return {
            "Peers": size,
            "Admitted, s": admitted_s,
            "Full view, s": time.monotonic() - start,
            "Messages per peer": round(cluster.total("shoal_net_frames_sent_total") / size),
        }


def measure(options: Namespace) -> Result:
    rows = [form_cluster(size) for size in options.peers]
    full_views = column(rows, "Peers", "Full view, s")
    series = {"Every peer has a full view": full_views, "All are admitted": column(rows, "Peers", "Admitted, s")}
    conditions = "All peers start at once, knowing only the founder. A full view is a connection to every other member."
    return Result(
        "The founder is running, and has issued a ticket for each other peer. The time includes starting the daemons "
        "and committing their tickets. A peer must also be ready, and list every member as alive. Messages are those "
        "of Shoal's own protocols until the last full view, without Kademlia's.",
        (
            f"Every peer had a full view after {by_size(full_views, 's')}.",
            f"By then, the average peer had sent {by_size(column(rows, 'Peers', 'Messages per peer'), 'messages')}.",
        ),
        {"discovery": Lines("Time to a full view of the cluster", conditions, "Peers", "Seconds", series)},
        {"Data": rows},
    )
