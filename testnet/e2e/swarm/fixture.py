"""A cluster that remembers its acknowledged files, and clients that keep writing and reading them."""

import itertools
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.client import HTTPException

from harness.cluster import Cluster
from harness.files import random_bytes
from harness.network import fetch
from harness.processes import eventually, wait_until

# A file of this size is one block, so the file's holders are those of the block.
BLOCK_BYTES = 100_000
# The `leader` scenario allows as long. A failover's target is 3 s, but its time depends on the machine's load.
FAILOVER_MAX_S = 60
CLIENTS = 3


class Swarm(Cluster):
    simultaneous_writes = 1

    def __init__(self, scope, *flags, **options):
        super().__init__(scope, "--federate=false", *flags, **options)
        self.files = {}
        self.shoal("bucket", "create", "files")

    def store(self, count, size=BLOCK_BYTES):
        """Writes new files, and returns their names."""
        names = [f"files/{len(self.files) + number}" for number in range(count)]
        contents = {name: random_bytes(name, size) for name in names}
        with ThreadPoolExecutor(self.simultaneous_writes) as pool:
            list(pool.map(self.put, contents, contents.values()))
        # Running clients read any file in this list, so it has only acknowledged ones.
        self.files |= contents
        return names

    def assert_files(self):
        """Reads each file once, through the running peers in turn."""
        for (name, content), peer in zip(self.files.items(), itertools.cycle(self.running())):
            assert self.get(name, through=peer) == content, f"{name} differs on {peer.name}"

    def holders(self, name, confirmed=True):
        """Returns the names of the peers that hold a file, or else of the offline peers that should."""
        return {it["name"] for it in self.api("GET", f"holders/{name}")["holders"] if it["confirmed"] == confirmed}

    def voters(self):
        return {peer["name"] for peer in self.api("GET", "cluster")["peers"] if peer["raft"] == "voter"}

    def wait_until_settled(self, interval_s=1):
        """Waits until every peer is online and every file has all its copies."""

        def check():
            status = self.api("GET", "status")
            assert len(status["peers"]) == len(self.peers) and status["safety"]["settled"], status["safety"]

        eventually(check, interval_s)


class Load:
    """Each client writes a new file and reads an acknowledged one in turn, through one of `gateways`."""

    def __init__(self, cluster, gateways):
        self.cluster = cluster
        self.gateways = gateways
        self.done = threading.Event()
        self.rounds = [0] * CLIENTS
        # For each request since the last report, the seconds from its first attempt to its success.
        self.waits_s = []
        self.failures = []

    @contextmanager
    def running(self):
        with ThreadPoolExecutor(CLIENTS) as pool:
            self.clients = [pool.submit(self.run_client, number) for number in range(CLIENTS)]
            try:
                yield self
            finally:
                self.done.set()
        for client in self.clients:
            client.result()

    def run_client(self, number):
        files, choices = self.cluster.files, random.Random(number)
        while not self.done.wait(0.5):
            name = f"files/client{number}-{self.rounds[number]}"
            content = random_bytes(name, BLOCK_BYTES)
            self.request(number, "PUT", name, content)
            files[name] = content
            name = choices.choice(list(files))
            assert self.request(number, "GET", name) == files[name], f"{name} differs"
            self.rounds[number] += 1

    def request(self, number, method, name, body=b""):
        """Repeats a request while the cluster is unavailable. Any other error, such as a missing file, is final."""
        headers = {"Authorization": f"Bearer {self.cluster.token}", "Content-Type": "application/octet-stream"}
        start = time.monotonic()
        while True:
            gateways = self.gateways
            peer = gateways[(number + self.rounds[number]) % len(gateways)]
            try:
                status, _, reply = fetch(f"{peer.url}/api/v1/objects/{name}", method, body, headers)
            except (OSError, HTTPException) as error:
                status, reply = 503, repr(error)
            waited_s = time.monotonic() - start
            outcome = f"{method} {name} on {peer.name}: {status} {reply[:300] if status >= 300 else ''}"
            assert waited_s < FAILOVER_MAX_S and (status < 300 or status in (429, 503, 504)), outcome
            if status < 300:
                self.waits_s.append(waited_s)
                return reply
            self.failures.append(outcome)
            time.sleep(0.1)

    def report(self, phase):
        """Waits until each client has completed further requests, and prints the longest wait since the last report."""
        goals = [rounds + 3 for rounds in self.rounds]

        def has_progressed():
            for client in self.clients:
                if client.done():
                    client.result()
            return all(rounds >= goal for rounds, goal in zip(self.rounds, goals, strict=True))

        wait_until(f"requests to succeed {phase}", has_progressed)
        waits_s, self.waits_s, failures, self.failures = self.waits_s, [], self.failures, []
        retries = f"{len(failures)} attempts failed" + "".join(f", the last {it}" for it in failures[-1:])
        print(f"{phase}: {len(waits_s)} requests, the longest took {max(waits_s):.1f} s; {retries}", flush=True)
