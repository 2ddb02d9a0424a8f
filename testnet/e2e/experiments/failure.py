"""Kills the leader while clients read and write, and follows their requests and the repair."""

import itertools
import statistics
import threading
import time
from argparse import Namespace
from collections import Counter
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException

from harness.cluster import Peer
from harness.processes import wait_until

from experiments.fixture import BLOCK_BYTES, REPLICAS, MeasuredCluster, block, progress, trial
from experiments.results import Lines, Points, Result, column, number

QUESTION = "What does a failure cost?"
GRAPHS = ["requests", "replicas"]
AWAY_S = 10
# The load runs for this long before the failure, and after the repair.
CALM_S = 8
CLIENTS = 3
PAUSE_S = 0.2


class Clients:
    def __init__(self, cluster: MeasuredCluster, blocks: int) -> None:
        self.cluster = cluster
        self.blocks = blocks
        self.done = threading.Event()
        self.successes: list[float] = []
        self.failures: list[float] = []
        self.waits_s: list[float] = []

    def run(self, client: int, peer: Peer) -> None:
        """Reads and writes in turn. A failed request is not repeated."""
        for turn in itertools.count(client, CLIENTS):
            if self.done.wait(PAUSE_S):
                return
            stored, start, content = turn % self.blocks, time.monotonic(), None
            try:
                if turn % 2:
                    self.cluster.http("PUT", f"/api/v1/objects/files/new-{turn}", block(self.blocks + turn), peer)
                else:
                    content = self.cluster.get(f"files/{stored}", through=peer)
                self.successes.append(time.monotonic())
            except (AssertionError, OSError, HTTPException) as error:
                progress(f"a request failed: {error}")
                self.failures.append(time.monotonic())
            self.waits_s.append(time.monotonic() - start)
            assert content in (None, block(stored)), f"{peer.name} returned the wrong content for files/{stored}"


def measure(options: Namespace) -> Result:
    size = statistics.median_low(options.peers)
    with trial(f"storing {options.blocks} blocks on {size} peers") as scope, ThreadPoolExecutor(CLIENTS) as pool:
        cluster = MeasuredCluster(scope, f"--away={AWAY_S}s", size=size)
        digests = cluster.store_blocks(range(options.blocks))
        leader, clients = cluster.leader(), Clients(cluster, options.blocks)
        survivors = [peer for peer in cluster.peers if peer is not leader]
        start = time.monotonic()
        missing: list[tuple[float, int]] = []

        def sample() -> int:
            missing.append((time.monotonic() - start, cluster.missing_replicas(digests)))
            return missing[-1][1]

        running = [pool.submit(clients.run, client, survivors[client]) for client in range(CLIENTS)]
        try:
            sample()
            time.sleep(CALM_S)
            progress(f"killing the leader, {leader.name}, and waiting for the repair")
            leader.daemon.kill()
            killed_s, lost = time.monotonic() - start, sample()
            wait_until("the repair", lambda: not sample(), 1)
            repair_s = number(missing[-1][0] - killed_s)
            time.sleep(CALM_S)
            sample()
        finally:
            clients.done.set()
        for client in running:
            client.result()

    outcomes = {"Succeeded": clients.successes, "Failed": clients.failures}
    counts = {label: Counter(int(it - start) for it in times) for label, times in outcomes.items()}
    rows = [{"Second": at} | {label: counts[label][at] for label in counts} for at in range(int(missing[-1][0]))]
    requests = {label: column(rows, "Second", label) for label in counts}

    def graph(title: str, axis: str, series: Mapping[str, Points]) -> Lines:
        conditions = f"{size} peers, {CLIENTS} paced clients. Repair may start after a peer is offline for {AWAY_S} s."
        return Lines(title, conditions, "Seconds", axis, series, True, {"The leader is killed": killed_s})

    return Result(
        f"Each client reads and writes files of {BLOCK_BYTES // 1000} kB in turn through a surviving peer, pauses for "
        f"{PAUSE_S} s between requests, and never retries. Missing replicas are counted on the survivors' disks, for "
        f"the {options.blocks:,} blocks stored beforehand. The wait before repair is shortened with --away={AWAY_S}s.",
        (
            (
                f"Of {len(clients.waits_s):,} requests around the leader's death, {len(clients.failures)} failed, "
                f"and the slowest took {number(max(clients.waits_s))} s."
            ),
            f"The leader held {lost:,} of {REPLICAS * options.blocks:,} replicas, restored after {repair_s} s.",
        ),
        {
            "requests": graph("Requests when the leader dies", "Requests per second", requests),
            "replicas": graph("Missing replicas when the leader dies", "Replicas", {"Missing replicas": missing}),
        },
        {"Requests": rows, "Missing replicas": [{"Seconds": at, "Missing": count} for at, count in missing]},
    )
