"""Fills a cluster and adds one peer. Measures each peer's share, and the bytes that the join moves."""

from argparse import Namespace

from harness.processes import wait_until

from experiments.fixture import BLOCK_BYTES, REPLICAS, MeasuredCluster, held_by, progress, trial
from experiments.results import Bars, Result, Row, number, span

QUESTION = "Is data spread evenly, and how much moves?"
GRAPHS = ["shares", "join"]


def block_traffic(cluster: MeasuredCluster) -> int:
    return sum(cluster.total(f'shoal_net_bytes_sent_total{{class="{it}"}}') for it in ("bulk", "background"))


def measure(options: Namespace) -> Result:
    size, replicas = options.peers[-1], REPLICAS * options.blocks
    with trial(f"storing {options.blocks} blocks on {size - 1} peers") as scope:
        cluster = MeasuredCluster(scope, size=size - 1)
        digests = cluster.store_blocks(range(options.blocks))

        def counts() -> list[int]:
            return [round(cluster.metric("shoal_store_blocks", peer)) for peer in cluster.peers]

        def settled_counts() -> list[int]:
            cluster.wait_until_settled()
            wait_until("the peers to drop surplus replicas", lambda: sum(counts()) == replicas, 1)
            return counts()

        before = [*settled_counts(), 0]
        held = {peer: held_by(peer) for peer in cluster.peers}
        first_sent = block_traffic(cluster)
        progress("adding a peer, and waiting until the others have dropped what it took over")
        joiner = cluster.launch_peer(cluster.invite())
        cluster.wait_for_joins([joiner])
        joiner.daemon.wait_until("receive a block", lambda: held_by(joiner))
        after = settled_counts()
        sent = block_traffic(cluster) - first_sent
        between_old = sum(len((held_by(peer) - blocks) & digests) for peer, blocks in held.items())

    names, minimum = [peer.name for peer in cluster.peers], after[-1] * BLOCK_BYTES
    shares = {
        f"{title} the join (even: {number(100 / peers)}%)": [100 * count / replicas for count in values]
        for title, peers, values in (("Before", size - 1, before), ("After", size, after))
    }
    moved = {"Minimum": minimum / 1e6, "Sent": sent / 1e6}
    join: list[Row] = [{"Measure": f"{label}, MB", "Value": value} for label, value in moved.items()]
    join.append({"Measure": "Sent over minimum", "Value": sent / minimum})
    join.append({"Measure": "Replicas copied between earlier peers", "Value": between_old})
    conditions = f"{joiner.name} joins {size - 1} equal peers that hold {replicas:,} replicas."
    meaning = f"{conditions} The minimum is what it holds afterwards."
    return Result(
        f"Each of the {options.blocks:,} files is one block of {BLOCK_BYTES // 1000} kB with {REPLICAS} replicas. A "
        "block's hash selects its peers, so fewer blocks are spread less evenly. Bytes sent are all peers' bulk and "
        "background messages, until the earlier peers have dropped their surplus replicas.",
        (
            f"After the join, each peer held {span([count * size / replicas for count in after])} times an even share.",
            (
                f"The new peer took over {number(100 * after[-1] / replicas)}% of the replicas, for which the cluster "
                f"sent {number(sent / minimum)} times their size."
            ),
        ),
        {
            "shares": Bars("Each peer's share of the data", conditions, "Percent of all replicas", names, shares),
            "join": Bars("Bytes moved by a join", meaning, "MB", list(moved), {"MB": list(moved.values())}),
        },
        {
            "Replicas per peer": [
                {"Peer": name, "Before": old, "After": new} for name, old, new in zip(names, before, after, strict=True)
            ],
            "The join": join,
        },
    )
