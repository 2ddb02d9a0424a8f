"""Lets every peer's client transfer a file at once over equal links, and compares the result with plain TCP."""

import time
from argparse import Namespace
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException
from io import BytesIO

from harness.cluster import Peer
from harness.files import MIB, random_bytes
from harness.links import LinkedPeer, Switch
from harness.processes import Scope, wait_until
from harness.segments import leaves

from experiments.fixture import REPLICAS, MeasuredCluster, held_by, progress, require_links, trial
from experiments.results import Lines, Result, by_size, column, number, ratio, span
from experiments.usage import cpu_ms

QUESTION = "Does each further peer add throughput?"
PHASES = {"upload": "All upload", "download": "All download different files", "one-file": "All download one file"}
GRAPHS = list(PHASES)
COUNTERS = ["shoal_download_hedges_total", "shoal_rpc_reads_served_total", "shoal_repair_bytes_total"]
# After a phase, the links count as idle below this share of the rate of plain TCP.
IDLE_SHARE = 0.05

Figures = dict[str, float | None]


class LinkedCluster(MeasuredCluster):
    def __init__(self, scope: Scope, size: int, options: Namespace) -> None:
        self.switch = Switch(size, options.mbit)
        self.tcp_rate = self.switch.tcp_rate()
        self.tcp_share = self.tcp_rate * 8 / (size * options.mbit * 1e6)
        progress(f"plain TCP carries {number(self.tcp_rate / 1e6)} MB/s, or {self.tcp_share:.2f} of the links' rate")
        self.file_bytes = options.file_mib * MIB
        self.contents: dict[str, bytes] = {}
        self.digests: dict[str, set[bytes]] = {}
        self.stored: set[str] = set()
        super().__init__(scope, f"--timeouts={options.timeouts}", size=size)

    def new_peer(self, scope: Scope, name: str, number: int) -> Peer:
        return LinkedPeer(scope, name, self.switch.hosts[number])

    def generate(self, name: str) -> None:
        self.contents[name] = random_bytes(name, self.file_bytes)
        self.digests[name] = leaves(self.contents[name])

    def upload(self, peer: Peer, name: str) -> None:
        self.http("PUT", f"/api/v1/objects/files/{name}", self.contents[name], peer)
        self.stored.add(name)

    def download(self, peer: Peer, name: str) -> None:
        # Allocating memory for whole responses would take processor time from the daemons.
        expected = BytesIO(self.contents[name])

        def compare(piece: bytes) -> None:
            assert piece == expected.read(len(piece)), "the content differs"

        self.get(f"files/{name}", through=peer, sink=compare)
        assert not expected.read(1), "the content is incomplete"

    def wait_for_uploads(self) -> None:
        self.wait_for_replicas(set[bytes]().union(*(self.digests[name] for name in self.stored)))

    def drain(self) -> int:
        """Waits for the transfers that outlast their requests, such as hedges, and returns the bytes sent so far."""

        def is_idle() -> bool:
            before = self.switch.bytes_sent()
            time.sleep(1)
            return self.switch.bytes_sent() - before < IDLE_SHARE * self.tcp_rate

        wait_until("the links to become idle", is_idle, 0)
        return self.switch.bytes_sent()

    def at_once(self, transfer: Callable[[Peer, str], None], names: Mapping[Peer, str]) -> list[Peer]:
        """Returns the peers whose transfers succeeded."""

        def succeeds(peer: Peer) -> bool:
            try:
                transfer(peer, names[peer])
            except (AssertionError, OSError, HTTPException) as error:
                progress(f"a transfer through {peer.name} failed: {error}")
                return False
            return True

        with ThreadPoolExecutor(len(names)) as pool:
            return [peer for peer, is_done in zip(names, pool.map(succeeds, names), strict=True) if is_done]

    def prepare_downloads(self, names: set[str]) -> None:
        """Uploads the files that are not stored yet. One that fails among the others is repeated alone."""
        if missing := sorted(names - self.stored):
            self.at_once(self.upload, dict(zip(self.peers, missing, strict=False)))
        for name in names - self.stored:
            self.upload(self.peers[0], name)
        self.wait_for_uploads()

    def run_phase(self, phase: str) -> Figures:
        size, is_upload = len(self.peers), phase == "upload"
        # The common file is a new one, because a peer may have cached the file that it downloaded before.
        choices = {"upload": range(size), "download": [*range(1, size), 0], "one-file": [size] * size}
        names = dict(zip(self.peers, map(str, choices[phase]), strict=True))
        for name in set(names.values()) - set(self.contents):
            self.generate(name)
        if not is_upload:
            self.prepare_downloads(set(names.values()))
        first_sent, first_counts = self.drain(), [self.total(it) for it in COUNTERS]
        held = {peer: held_by(peer) for peer in self.peers}
        first_cpu_ms, start = sum(map(cpu_ms, self.peers)), time.monotonic()
        succeeded = self.at_once(self.upload if is_upload else self.download, names)
        answered_s = time.monotonic() - start
        if is_upload:
            self.wait_for_uploads()
        seconds, used_cpu_ms = time.monotonic() - start, sum(map(cpu_ms, self.peers)) - first_cpu_ms
        sent = self.drain() - first_sent
        hedges, reads, repaired = (self.total(it) - first for it, first in zip(COUNTERS, first_counts, strict=True))
        if not is_upload:
            # Repair moves the replicas that earlier uploads left on other peers, at a time of its own.
            sent -= repaired
        # Each block must reach all its replicas or the one reader, but a copy on the client's own peer is free.
        copies, minimum = REPLICAS if is_upload else 1, 0
        for peer in succeeded:
            blocks, local = self.digests[names[peer]], held_by(peer) if is_upload else held[peer]
            minimum += (copies * len(blocks) - len(blocks & local)) * MIB
        megabytes = len(succeeded) * self.file_bytes / 1e6
        return {
            "Peers": size,
            "MB/s": megabytes / seconds,
            "Limit, MB/s": ratio(megabytes * self.tcp_rate, minimum),
            "Share of limit": minimum / self.tcp_rate / seconds if minimum else None,
            "Bytes over minimum": ratio(sent, minimum),
            "Failures": size - len(succeeded),
            "Hedges": hedges,
            "Remote reads": reads,
            "Hedges over reads": ratio(hedges, reads),
            "Repair, MB": repaired / 1e6,
            "Seconds": seconds,
            "Last response, s": answered_s,
            "Plain TCP, MB/s": self.tcp_rate / 1e6,
            "TCP over link rate": self.tcp_share,
            "Busy cores": used_cpu_ms / 1000 / seconds,
        }


def measure(options: Namespace) -> Result:
    require_links(options)
    tables: dict[str, list[Figures]] = {phase: [] for phase in PHASES if phase in options.phases}
    for size in options.peers:
        with trial(f"{size} peers on links of {options.mbit} Mbit/s") as scope:
            cluster = LinkedCluster(scope, size, options)
            for phase, rows in tables.items():
                rows.append(cluster.run_phase(phase))
                progress(f"{PHASES[phase]}: " + "; ".join(f"{key} {number(it)}" for key, it in rows[-1].items()))

    conditions = (
        f"Every peer has a link of {options.mbit} Mbit/s and transfers {options.file_mib} MiB, "
        f"with {REPLICAS} replicas and the {options.timeouts} timeouts."
    )
    graphs = {}
    for phase, rows in tables.items():
        keys = {"Shoal": "MB/s", "The links' limit, from plain TCP": "Limit, MB/s"}
        series = {label: column(rows, "Peers", key) for label, key in keys.items()}
        note = conditions if phase == "upload" else f"{conditions} Blocks on the reader's own disk need no link."
        graphs[phase] = Lines(f"Throughput: {PHASES[phase].lower()}", note, "Peers", "Total MB/s", series)
    every_row = [row for rows in tables.values() for row in rows]
    shares, excess = ([y for _, y in column(every_row, "Peers", it)] for it in ("Share of limit", "Bytes over minimum"))
    failures = round(sum(count for _, count in column(every_row, "Peers", "Failures")))
    phase, graph = next(iter(graphs.items()))
    efficiency = "No completed transfer needed the links"
    if shares:
        efficiency = f"The peers reached {span(shares)} of the links' limit and sent {span(excess)} times the minimum"
    return Result(
        f"{conditions} Its client runs on the same host. An upload ends when every replica is on disk. The minimum is "
        "the bytes that must enter a peer, given where the blocks are. The limit is the throughput if only those were "
        "sent, at the rate that plain TCP reached from every host to all others. Bytes sent include headers, and are "
        "counted until the links are idle again. Those of a download leave out the blocks that repair copied "
        "meanwhile. If the daemons keep nearly every core busy, the processor is the limit instead. Small files "
        "understate the share of the limit, because chance gives one peer more blocks than the others.",
        (
            f"When {PHASES[phase].lower()}, the total was {by_size(graph.series['Shoal'], 'MB/s')}.",
            f"{efficiency}, and {failures} of {sum(options.peers) * len(tables)} transfers failed.",
        ),
        graphs,
        {PHASES[phase]: rows for phase, rows in tables.items()},
        f"{failures} of the transfers failed." if failures else "",
    )
