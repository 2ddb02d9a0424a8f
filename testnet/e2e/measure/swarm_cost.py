"""Measures what an idle cluster costs, and the messages for one small read, in this build and then in a baseline.

The peers have default settings, but use only TCP on loopback. A follower is a learner, so this needs at least 8 peers.
A message is a frame of Shoal's own protocols, so a request and its response are two. Bytes are the TCP payload of a
peer's sockets, and include libp2p's pings and encryption.
"""

import argparse
import os
import re
import statistics
import time
from pathlib import Path

from harness.cluster import Cluster, Peer
from harness.processes import Scope, run, wait_until
from harness.suite import Suite, absolute_path

VOTERS = 7
READS = 500


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--baseline", type=absolute_path, help="directory with the shoald to compare with")
    parser.add_argument("--peers", type=int, default=48, help="size of the cluster (default: 48)")
    parser.add_argument("--settle", type=int, default=60, help="seconds to wait before measuring (default: 60)")
    parser.add_argument("--seconds", type=int, default=30, help="length of the idle measurement (default: 30)")


def cpu_ms(peer: Peer) -> float:
    fields = Path(f"/proc/{peer.daemon.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) * 1000 / os.sysconf("SC_CLK_TCK")


def bytes_by_socket() -> dict[tuple[int, str], int]:
    """Maps each socket's process and inode to the bytes sent. The `wchar` of /proc/PID/io omits `send` calls."""
    sockets = re.findall(r"pid=(\d+),.* ino:(\d+) .* bytes_sent:(\d+)", run("ss", "-tinpeOH").stdout)
    return {(int(pid), inode): int(sent) for pid, inode, sent in sockets}


class Messages:
    """Counts each peer's messages from now on. Asking all peers takes a while, so each has its own start time."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.first = {peer: self.sample(peer) for peer in cluster.peers}

    def sample(self, peer: Peer) -> tuple[float, float]:
        return self.cluster.metric("shoal_net_frames_sent_total", peer), time.monotonic()

    def sent(self, peer: Peer) -> tuple[float, float]:
        """Returns the messages and the seconds since the start."""
        (count, now), (first_count, start) = self.sample(peer), self.first[peer]
        return count - first_count, now - start


def measure(scope: Scope, program: Path, options: argparse.Namespace) -> dict[str, float]:
    cluster = Cluster(scope, size=options.peers, program=str(program))

    def learners() -> list[Peer]:
        names = {peer["name"] for peer in cluster.api("GET", "cluster")["peers"] if peer["raft"] != "voter"}
        return [peer for peer in cluster.peers if peer.name in names]

    wait_until("seven voters", lambda: len(learners()) == options.peers - VOTERS, 1)
    cluster.shoal("bucket", "create", "files")
    cluster.put("files/small", bytes(1000))
    leader, followers = cluster.leader(), learners()
    time.sleep(options.settle)

    messages = Messages(cluster)
    first_bytes, first_cpu, start = bytes_by_socket(), {it: cpu_ms(it) for it in cluster.peers}, time.monotonic()
    time.sleep(options.seconds)
    last_bytes, last_cpu = bytes_by_socket(), {it: cpu_ms(it) for it in cluster.peers}
    seconds = time.monotonic() - start
    idle_rates = {}
    for peer in cluster.peers:
        count, elapsed = messages.sent(peer)
        idle_rates[peer] = count / elapsed

    def cpu_rate(peer: Peer) -> float:
        return (last_cpu[peer] - first_cpu[peer]) / seconds

    def byte_rate(peer: Peer) -> float:
        sockets = [key for key in last_bytes if key[0] == peer.daemon.process.pid]
        assert sockets, f"ss lists no socket of {peer.name}"
        return sum(last_bytes[key] - first_bytes.get(key, 0) for key in sockets) / seconds

    messages, start = Messages(cluster), time.monotonic()
    for _ in range(READS):
        assert cluster.get("files/small", through=followers[-1]) == bytes(1000)
    read_ms = (time.monotonic() - start) * 1000 / READS
    for_reads = 0.0
    for peer in cluster.peers:
        count, elapsed = messages.sent(peer)
        for_reads += count - idle_rates[peer] * elapsed
    assert (cluster.leader(), learners()) == (leader, followers), "the roles changed during the measurement"
    return {
        "An idle follower's CPU time, ms/s": statistics.median(map(cpu_rate, followers)),
        "An idle follower's bytes sent, kB/s": statistics.median(map(byte_rate, followers)) / 1000,
        "The idle leader's CPU time, ms/s": cpu_rate(leader),
        "Its messages per other member and second": idle_rates[leader] / (options.peers - 1),
        "The cluster's messages for one small read": for_reads / READS,
        "The time of one small read, ms": read_ms,
    }


def main(suite: Suite) -> None:
    options = suite.options
    assert options.peers > VOTERS, f"a cluster has learners only with more than {VOTERS} peers"
    results = {}
    for name, directory in {"build": options.binaries, "baseline": options.baseline}.items():
        if directory:
            with suite.case(name) as scope:
                results[name] = measure(scope, directory / "shoald", options)
    has_ratio = len(results) == 2
    print(f"At {options.peers} peers".ljust(44), *(f"{it:>9}" for it in [*results, *["ratio"] * has_ratio]))
    for label in next(iter(results.values()), {}):
        values = [figures[label] for figures in results.values()]
        ratio = [f"{values[0] / values[1]:9.2f}"] if has_ratio else []
        print(f"{label:44}", *(f"{value:9.1f}" for value in values), *ratio)
