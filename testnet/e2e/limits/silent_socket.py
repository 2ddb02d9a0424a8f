"""Times uploads after the packets of the block sockets begin to vanish, in a network namespace of its own.

Three daemons share the loopback interface. It finally becomes a slow link, which must cost no socket.
"""

import argparse
import os
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Cluster, Peer
from harness.namespaces import UNSHARE
from harness.processes import run, wait_until
from harness.suite import Suite

FIREWALL = """
table inet test {
    set dead { type inet_service; }
    chain input { type filter hook input priority 0; tcp sport @dead drop; tcp dport @dead drop; }
}
"""
MIB = 1 << 20


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=2, help="uploads through each peer (default: 2)")


def upload(cluster: Cluster, peer: Peer, size: int = 4 * MIB) -> float:
    start = time.monotonic()
    cluster.http("PUT", f"/api/v1/objects/files/{time.time_ns()}", os.urandom(size), through=peer)
    return time.monotonic() - start


def received_by_ports() -> dict[tuple[int, int], int]:
    found = re.findall(r":(\d+) +\S+:(\d+) .*bytes_received:(\d+)", run("ss", "-tinHO", "state", "established").stdout)
    return {(int(local), int(remote)): int(count) for local, remote, count in found}


def wait_for_sockets(cluster: Cluster) -> None:
    def has_all(peer: Peer) -> bool:
        return b"block_sockets 4\n" in cluster.http("GET", "/metrics", through=peer)

    wait_until("the block sockets", lambda: all(map(has_all, cluster.peers)), 0.5)


def ports_of_sockets(cluster: Cluster, peer: Peer) -> str:
    """Returns the dialling port, which is the higher one, of each connection that carries an upload's blocks."""
    before = received_by_ports()
    upload(cluster, peer)
    time.sleep(2)
    busy = {max(ports) for ports, count in received_by_ports().items() if count - before.get(ports, 0) > MIB // 2}
    assert busy
    return ",".join(map(str, busy))


def replacements(cluster: Cluster) -> int:
    return sum(peer.daemon.log.read_text().count("replacing a block socket") for peer in cluster.peers)


def measure(suite: Suite) -> None:
    run("ip", "link", "set", "lo", "up", "mtu", "1500", "gso_max_segs", "1")
    run("nft", "-f", "-", stdin=FIREWALL)
    cluster = Cluster(suite, size=3)
    cluster.shoal("bucket", "create", "files")
    for number in range(suite.options.rounds):
        for peer in cluster.peers:
            wait_for_sockets(cluster)
            ports = ports_of_sockets(cluster, peer)
            size, is_midway = (32 * MIB, True) if number % 2 else (4 * MIB, False)
            usual = upload(cluster, peer, size)
            time.sleep(2)
            with ThreadPoolExecutor(1) as pool:
                dropping = pool.submit(drop, ports, usual / 2 if is_midway else 0)
                if not is_midway:
                    dropping.result()
                took = upload(cluster, peer, size)
                dropping.result()
            moment = "during" if is_midway else "before"
            print(f"{peer.name}, dropped {moment} the upload: {took:.1f} s instead of {usual:.1f} s", flush=True)
            run("nft", "flush", "set", "inet", "test", "dead")

    time.sleep(5)
    wait_for_sockets(cluster)
    before = replacements(cluster)
    run("tc", "qdisc", "add", "dev", "lo", "root", "tbf", "rate", "4mbit", "burst", "16k", "latency", "2s")
    with ThreadPoolExecutor() as pool:
        took = max(pool.map(lambda peer: upload(cluster, peer, MIB), cluster.peers))
    replaced = replacements(cluster) - before
    print(f"at 4 Mbit/s with a queue of 2 s: {took:.1f} s, {replaced} sockets replaced")
    assert not replaced


def drop(ports: str, delay_s: float) -> None:
    time.sleep(delay_s)
    run("nft", "add", "element", "inet", "test", "dead", f"{{ {ports} }}")


def main(suite: Suite) -> None:
    if os.getpid() == 1:
        measure(suite)
    else:
        command = [*UNSHARE, sys.executable, "-u", *sys.argv]
        subprocess.run(command, cwd=suite.caller_directory, env=suite.caller_environment, check=True)
