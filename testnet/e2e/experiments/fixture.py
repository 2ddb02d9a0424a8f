"""The cluster that the experiments measure, and their progress messages."""

import shutil
import time
from argparse import Namespace
from collections import Counter
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from tempfile import mkdtemp
from unittest import SkipTest

from harness.cluster import Cluster, Peer
from harness.files import random_bytes
from harness.processes import Scope, eventually, wait_until
from harness.segments import leaves, records

REPLICAS = 3
# A file of this size is one block, and just large enough to be stored in a segment.
BLOCK_BYTES = 66_000
START = time.monotonic()


def progress(message: str) -> None:
    print(f"  {time.monotonic() - START:4.0f} s  {message}", flush=True)


def require_links(options: Namespace) -> None:
    if options.namespace_error:
        raise SkipTest(f"Links of a given rate need root or user namespaces. {options.namespace_error}")
    if not shutil.which("tc"):
        raise SkipTest("Links of a given rate need the program tc, from the package iproute2.")


@contextmanager
def trial(message: str) -> Iterator[Scope]:
    """Gives one measurement its own directory, and kills its daemons afterwards. A failure leaves their logs."""
    progress(message)
    scope = Scope(Path(mkdtemp(dir=Path.cwd())))
    with scope.stack:
        yield scope
    shutil.rmtree(scope.directory)


class MeasuredCluster(Cluster):
    simultaneous_joins = 4

    def __init__(self, scope: Scope, *flags: str, size: int) -> None:
        self.scope = scope
        self.flags = ["--federate=false", *flags]
        super().__init__(scope, *self.flags, size=size)
        self.shoal("bucket", "create", "files")
        self.wait_until_settled()

    def invite(self) -> str:
        return eventually(lambda: self.shoal("cluster", "invite")).strip()

    def launch_peer(self, ticket: str) -> Peer:
        peer = self.new_peer(self.scope, f"peer{len(self.peers)}", len(self.peers))
        peer.launch(f"--join={ticket}", *self.flags)
        self.peers.append(peer)
        return peer

    def wait_until_settled(self) -> None:
        """Waits until every peer is a member and has found that no replica is missing."""

        def check() -> None:
            status = self.api("GET", "status")
            assert len(status["peers"]) == len(self.peers) and status["safety"]["settled"], status["safety"]

        eventually(check, 1)

    def total(self, metric: str) -> int:
        return round(sum(self.metric(metric, peer) for peer in self.peers))

    def store_blocks(self, numbers: Iterable[int]) -> set[bytes]:
        """Writes a file of one block for each number, waits for all replicas, and returns the blocks' digests."""

        def store(number: int) -> set[bytes]:
            self.put(f"files/{number}", content := block(number))
            return leaves(content)

        with ThreadPoolExecutor(16) as pool:
            digests = set[bytes]().union(*pool.map(store, numbers))
        self.wait_for_replicas(digests)
        return digests

    def missing_replicas(self, digests: set[bytes]) -> int:
        copies = Counter(digest for peer in self.running() for digest in held_by(peer))
        return sum(max(0, REPLICAS - copies[digest]) for digest in digests)

    def wait_for_replicas(self, digests: set[bytes]) -> None:
        wait_until(f"{REPLICAS} replicas of every block", lambda: not self.missing_replicas(digests), 0.1)


def block(number: int) -> bytes:
    return random_bytes(str(number), BLOCK_BYTES)


def held_by(peer: Peer) -> set[bytes]:
    return eventually(lambda: {record.digest for record in records(peer)})
