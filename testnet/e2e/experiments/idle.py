"""Measures the CPU time and the traffic of peers that have no clients and no files."""

import shutil
import statistics
import time
from argparse import Namespace
from unittest import SkipTest

from experiments.fixture import MeasuredCluster, trial
from experiments.results import Lines, Result, by_size, column
from experiments.usage import bytes_by_socket, cpu_ms

QUESTION = "What does an idle peer cost?"
GRAPHS = ["idle-cpu", "idle-bytes"]


def observe(size: int, seconds: int) -> dict[str, float]:
    with trial(f"{size} peers") as scope:
        cluster = MeasuredCluster(scope, size=size)
        # The work that follows the last join ends meanwhile.
        time.sleep(seconds / 2)
        leader = cluster.leader()
        first_bytes, first_cpu, start = bytes_by_socket(), {it: cpu_ms(it) for it in cluster.peers}, time.monotonic()
        time.sleep(seconds)
        cpu = {peer: cpu_ms(peer) - first for peer, first in first_cpu.items()}
        last_bytes, elapsed = bytes_by_socket(), time.monotonic() - start
        assert cluster.leader() is leader, "the leader changed during the measurement"
    kilobytes = {}
    for peer in cluster.peers:
        sockets = [key for key in last_bytes if key[0] == peer.daemon.process.pid]
        assert sockets, f"ss lists no socket of {peer.name}"
        kilobytes[peer] = sum(last_bytes[key] - first_bytes.get(key, 0) for key in sockets) / 1000
    row: dict[str, float] = {"Peers": size}
    for unit, totals in (("ms/s", cpu), ("kB/s", kilobytes)):
        row[f"Follower, {unit}"] = statistics.median(totals[it] for it in totals if it is not leader) / elapsed
        row[f"Leader, {unit}"] = totals[leader] / elapsed
    return row


def measure(options: Namespace) -> Result:
    if not shutil.which("ss"):
        raise SkipTest("Counting bytes needs the program ss, from the package iproute2.")
    rows = [observe(size, options.idle_seconds) for size in options.peers]
    conditions = f"A cluster without clients or files, over {options.idle_seconds} s."

    def graph(title: str, axis: str, unit: str) -> Lines:
        roles = {"The median follower": "Follower", "The leader": "Leader"}
        series = {label: column(rows, "Peers", f"{role}, {unit}") for label, role in roles.items()}
        return Lines(title, conditions, "Peers", axis, series)

    return Result(
        f"{conditions} Federation is off, and the peers use TCP on loopback. Bytes are the payload of a peer's "
        "sockets, with encryption but without packet headers. A whole core has 1,000 ms of CPU time per second.",
        (
            f"The median follower's CPU time was {by_size(column(rows, 'Peers', 'Follower, ms/s'), 'ms/s')}.",
            f"It sent {by_size(column(rows, 'Peers', 'Follower, kB/s'), 'kB/s')}.",
        ),
        {
            "idle-cpu": graph("An idle peer's CPU time", "Milliseconds per second", "ms/s"),
            "idle-bytes": graph("An idle peer's traffic", "kB sent per second", "kB/s"),
        },
        {"Data": rows},
    )
