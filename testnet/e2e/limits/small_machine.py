"""Measures a daemon and its children in a memory cgroup, while it does everything that takes memory at once."""

import os
import random
import re
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from threading import Event
from unittest import SkipTest

from harness.cluster import Cluster
from harness.network import fetch
from harness.processes import Scope, eventually, run, wait_until

# The operating system needs the rest.
PEAK_SHARE_MAX = 0.9
PASSWORD = "a shoal of herring"
PDF = Path(__file__).resolve().parents[3] / "node/extract/src/parent/programs/samples/word.pdf"


class MemoryGroup:
    """A cgroup of either version. It is below the caller's own group, so that group's limits still apply."""

    def __init__(self, scope: Scope, mebibytes: int) -> None:
        own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
        self.is_legacy = "memory" in own
        parent = f"memory{own['memory']}" if self.is_legacy else own[""].lstrip("/")
        self.path = Path("/sys/fs/cgroup", parent, f"shoal-{os.getpid()}")
        try:
            self.path.mkdir()
            scope.stack.callback(eventually, self.path.rmdir)
            (self.path / ("memory.limit_in_bytes" if self.is_legacy else "memory.max")).write_text(f"{mebibytes}M")
        except OSError as error:
            raise SkipTest(f"cannot limit memory in a cgroup: {error}") from error
        self.shoald = scope.directory / "limited-shoald"
        self.shoald.write_text(f'#!/bin/sh\necho $$ >"{self.path}/cgroup.procs" && exec shoald "$@"\n')
        self.shoald.chmod(0o755)

    def counters(self, file: str) -> dict[str, int]:
        return {name: int(value) for name, value in map(str.split, (self.path / file).read_text().splitlines())}

    def used_mib(self) -> int:
        """Leaves out the page cache, which grows to any limit and gives way."""
        stat = self.counters("memory.stat")
        return (stat["rss" if self.is_legacy else "anon"] + stat["shmem"] + stat.get("swap", 0)) >> 20

    def kills(self) -> int:
        return self.counters("memory.oom_control" if self.is_legacy else "memory.events")["oom_kill"]


def thumbnail(cluster: Cluster, name: str) -> None:
    """Every JPEG and HEIC photo gets a thumbnail. Another file may instead get an error that says to retry."""
    url = f"{cluster.peers[0].url}/api/v1/thumbnails/photos/{name}"
    reply = fetch(url, headers={"Authorization": f"Bearer {cluster.token}"})
    print(f"{name:30} {reply.status}")
    is_too_large = reply.status == 503 and b"can spare" in reply.body and not re.search(r"\.(jpg|heic)", name)
    assert reply.status == 200 or is_too_large, reply.body


def transfer(cluster: Cluster, name: str, content: bytes) -> None:
    cluster.put(name, content)
    assert cluster.get(name) == content


def recognise(cluster: Cluster, scan: bytes) -> None:
    """The page needs only to be read without a failure. Its one word is too large to be recognised."""
    cluster.put("papers/scan.png", scan)
    wait_until("the scan", lambda: any(map(cluster.api("GET", "indexing").get, ("indexed", "skipped"))), 1)
    assert not cluster.api("GET", "text-failures")["files"]


def repeat(done: Event, action: Callable[[], object]) -> None:
    while not done.wait(5):
        action()


def measure(scope: Scope, files: list[Path], mebibytes: int) -> None:
    group = MemoryGroup(scope, mebibytes)
    cluster = Cluster(scope, "--replicas=1", "--ocr=eng", program=str(group.shoald))
    for file in files:
        cluster.put(f"photos/{file.name}", file.read_bytes())
    cluster.api("PUT", "buckets/papers", {"index_contents": True})
    run("pdftoppm", "-scale-to", "3500", "-png", "-singlefile", PDF, "scan")

    load: list[Callable[[], object]] = []
    for number in range(4):
        load.append(partial(transfer, cluster, f"load/{number}", random.Random(number).randbytes(48 << 20)))
    for number in range(2):
        cluster.shoal("user", "create", f"user{number}")
        load.append(partial(cluster.api, "PUT", f"users/user{number}/password", {"password": PASSWORD}))
    work = [partial(thumbnail, cluster, file.name + query) for query in ("", "?large") for file in files]
    work.append(partial(recognise, cluster, Path("scan.png").read_bytes()))

    peak = 0
    done = Event()
    with ThreadPoolExecutor(len(load) + len(work)) as pool:
        loading = [pool.submit(repeat, done, action) for action in load]
        working = [pool.submit(action) for action in work]
        try:
            while not all(future.done() for future in working):
                peak = max(peak, group.used_mib())
                time.sleep(0.01)
        finally:
            done.set()
    print(f"In {mebibytes} MiB, the peak is {peak} MiB, and the kernel killed {group.kills()} processes")
    for future in loading + working:
        future.result()
    assert group.kills() == 0 and peak <= mebibytes * PEAK_SHARE_MAX
