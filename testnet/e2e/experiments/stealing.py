"""Gives a slow peer a backlog of repairs, in two clusters that differ only in whether peers steal jobs."""

import statistics
import time
from argparse import Namespace
from dataclasses import dataclass

from harness.cluster import Peer
from harness.processes import Scope, eventually, wait_until
from harness.segments import records

from experiments.fixture import BLOCK_BYTES, REPLICAS, MeasuredCluster, held_by, trial
from experiments.results import Lines, Result, Row, number

QUESTION = "What does work stealing gain?"
GRAPHS = ["stealing"]
# These limits, in bytes per second, make the time depend on the peers' rates instead of this machine's processor.
SLOW_RATE = 256 << 10
SPEEDUP = 4
# One run of each arm cannot show a smaller difference.
NOISE = 1.15


class UnevenCluster(MeasuredCluster):
    def new_peer(self, scope: Scope, name: str, number: int) -> Peer:
        peer = Peer(scope, name)
        peer.flags.append(f"--repair-rate={SLOW_RATE if number == 1 else SPEEDUP * SLOW_RATE}")
        return peer


@dataclass
class Arm:
    backlog: list[tuple[float, int]]
    seconds: float
    stolen: int


def drain_backlog(size: int, jobs: int, is_stealing: bool) -> Arm:
    with trial(f"{jobs} jobs on one of {size} peers, with stealing {'on' if is_stealing else 'off'}") as scope:
        cluster = UnevenCluster(scope, f"--steal={str(is_stealing).lower()}", size=size)
        slow, stored = cluster.peers[1], 0
        while (lacking := jobs - len(held_by(slow))) > 0:
            stored += len(cluster.store_blocks(range(stored, stored + lacking * size // REPLICAS)))
        cluster.wait_until_settled()

        def jobs_given() -> int:
            return sum(it["jobs"] for it in cluster.api("GET", "queue", through=slow)["given"])

        given, corrupt = jobs_given(), set(sorted(held_by(slow))[:jobs])
        for record in records(slow):
            if record.digest in corrupt:
                record.corrupt()
        backlog, start = [(0.0, jobs)], time.monotonic()
        cluster.shoal("scrub", "start", through=slow)

        def is_repaired() -> bool:
            intact = eventually(lambda: {it.digest for it in records(slow) if it.digest in corrupt and it.is_intact()})
            if intact:
                corrupt.difference_update(intact)
                backlog.append((time.monotonic() - start, len(corrupt)))
            return not corrupt

        wait_until("the backlog to end", is_repaired, 0.25)
        return Arm(backlog, backlog[-1][0], jobs_given() - given)


def measure(options: Namespace) -> Result:
    size, jobs = statistics.median_low(options.peers), options.jobs
    first, second = (drain_backlog(size, jobs, it) for it in (not options.no_stealing, False))
    labels = ("Stealing off, first run", "Stealing off, second run")
    arms = dict(zip(labels if options.no_stealing else ("Stealing on", "Stealing off"), (first, second), strict=True))
    gain = second.seconds / first.seconds
    verdict = f"was {number(gain)} times as fast" if gain > 1 else f"took {number(1 / gain)} times as long"
    if 1 / NOISE < gain < NOISE:
        verdict = f"showed no gain, as the times are within {NOISE - 1:.0%} of each other"
    subject = "The first run" if options.no_stealing else "The run with stealing"
    times = " and ".join(f"{number(arm.seconds)} s ({label.lower()})" for label, arm in arms.items())
    conditions = f"One of {size} peers has {jobs} blocks to repair. The others may copy {SPEEDUP} times as fast."
    series = {f"{label}: {number(arm.seconds)} s": arm.backlog for label, arm in arms.items()}
    tables: dict[str, list[Row]] = {
        "Data": [{"Run": label, "Seconds": arm.seconds, "Jobs stolen": arm.stolen} for label, arm in arms.items()],
        "Samples": [{"Run": key, "Seconds": x, "Jobs left": y} for key, arm in arms.items() for x, y in arm.backlog],
    }
    return Result(
        f"The experiment corrupts {jobs} blocks of {BLOCK_BYTES // 1000} kB on the slow peer's disk. A scrub then "
        f"queues a job for each on that peer, whose repair rate is {SLOW_RATE >> 10} KiB/s. A job counts as finished "
        "when the block on disk matches its hash again. Each run has a new cluster.",
        (
            f"The backlog took {times}.",
            f"{subject} {verdict}, and other peers took {first.stolen} of the slow peer's jobs in it.",
        ),
        {"stealing": Lines("Time to finish a slow peer's backlog", conditions, "Seconds", "Jobs left", series, True)},
        tables,
    )
