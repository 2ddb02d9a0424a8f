"""Measures how long a large folder takes to move, copy, delete and restore, and what that costs other writers.

Shoal has three peers. MinIO is one process with three drives, and rclone uses 32 transfers.
"""

import argparse
import os
import random
import re
import statistics
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from harness.cluster import Cluster
from harness.network import fetch, free_port
from harness.processes import Scope, run
from harness.suite import Suite, absolute_path

IDLE_WRITES = 1000
# The benchmark's own requests, and those that only ask for progress.
UNCOUNTED = re.compile(r'route="/metrics"|method="GET",route="/api/v1/operations/\{id\}"')


class Cost(NamedTuple):
    seconds: float
    requests: int | None = None

    def __str__(self) -> str:
        return f"{self.seconds:.1f} s" + ("" if self.requests is None else f"; {self.requests:,} requests")


Results = dict[str, Cost | str]


def make_tree(root: Path, count: int) -> None:
    rng = random.Random(count)
    for number in range(count):
        path = root / str(number // 100) / f"{number}.bin"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(rng.randbytes(rng.randint(200, 16 << 10)))


def timed(action: Callable[..., object], *arguments: object) -> float:
    start = time.monotonic()
    action(*arguments)
    return time.monotonic() - start


def request_count(cluster: Cluster) -> int:
    lines = [line for peer in cluster.peers for line in cluster.http("GET", "/metrics", through=peer).splitlines()]
    series = [line.decode() for line in lines if line.startswith(b"shoal_http_requests_total")]
    return sum(int(line.split()[-1]) for line in series if not UNCOUNTED.search(line))


def write_latency(cluster: Cluster) -> str:
    """Compares the p99 of one client's writes during a move with that on the idle cluster."""

    def write() -> float:
        return timed(cluster.put, f"other/{random.randbytes(8).hex()}", random.randbytes(4096))

    idle = [write() for _ in range(IDLE_WRITES)]
    busy = [write()]
    with ThreadPoolExecutor() as pool:
        move = pool.submit(cluster.shoal, "mv", "-r", "bench/moved/", "bench/first/")
        while not move.done():
            busy.append(write())
        move.result()
    idle_ms, busy_ms = (1000 * statistics.quantiles(each, n=100, method="inclusive")[-1] for each in (idle, busy))
    return f"{busy_ms:.0f} ms; {busy_ms / idle_ms:.1f} times idle"


def measure_shoal(scope: Scope, programs: Path, tree: Path, count: int) -> Results:
    scope.stack.callback(os.environ.__setitem__, "PATH", os.environ["PATH"])
    os.environ["PATH"] = f"{programs}:{os.environ['PATH']}"
    cluster = Cluster(scope, size=3, audience=None)
    for bucket in ("bench", "other"):
        cluster.shoal("bucket", "create", bucket)
    cluster.shoal("bucket", "set", "bench", "--keep-deleted", "30d")
    cluster.shoal("sync", tree, "shoal://bench/first/")
    results: Results = {}
    for label, command, expected in (
        ("Move", "mv -r bench/first/ bench/moved/", {"first": 0, "moved": count}),
        ("Copy", "cp -r bench/moved/ bench/copy/", {"moved": count, "copy": count}),
        ("Delete", "rm -r bench/copy/", {"copy": 0}),
        ("Restore", "restore -r bench/copy/", {"copy": count}),
    ):
        before = request_count(cluster)
        results[label] = Cost(timed(cluster.shoal, *command.split()), request_count(cluster) - before)
        keys = [row["key"] for row in cluster.query("ls", "-r", "bench")["objects"]]
        found = {folder: sum(key.startswith(f"{folder}/") for key in keys) for folder in expected}
        assert found == expected, f"`{command}` left {found}"
    results["p99 of small writes during a move"] = write_latency(cluster)
    return results


def measure_minio(scope: Scope, program: Path, tree: Path, count: int) -> Results:
    address, user, password = f"127.0.0.1:{free_port()}", "benchmark", os.urandom(16).hex()
    # Without `MINIO_CI_CD`, MinIO refuses drives on the root file system.
    settings = {"MINIO_CI_CD": "1", "MINIO_BROWSER": "off", "MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off"}
    settings |= {"MINIO_ROOT_USER": user, "MINIO_ROOT_PASSWORD": password}
    server = scope.start("minio", program, "server", "--address", address, f"{scope.directory}/{{1...3}}", **settings)
    server.wait_until("be ready", lambda: fetch(f"http://{address}/minio/health/cluster").status == 200)
    options = ["--s3-provider=Minio", f"--s3-endpoint=http://{address}", "--transfers=32", "--checkers=32"]
    options += [f"--s3-access-key-id={user}", f"--s3-secret-access-key={password}"]
    run("rclone", *options, "copy", tree, ":s3:bench/first")
    results: Results = {}
    for label, command, expected in (
        ("Move", "move :s3:bench/first :s3:bench/moved", count),
        ("Copy", "copy :s3:bench/moved :s3:bench/copy", 2 * count),
        ("Delete", "delete :s3:bench/copy", count),
    ):
        results[label] = Cost(timed(run, "rclone", *options, *command.split()))
        found = run("rclone", *options, "lsf", "-R", "--files-only", ":s3:bench").stdout.count("\n")
        assert found == expected, f"`{command}` left {found} files"
    return results


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--files", type=int, default=20_000, metavar="N", help="files of 0.2 to 16 KiB (default: 20000)")
    parser.add_argument("--earlier", type=absolute_path, metavar="DIR", help="another build's shoal and shoald")
    parser.add_argument("--minio", type=absolute_path, metavar="PATH", help="MinIO's server; needs rclone too")


def main(suite: Suite) -> None:
    options, tree = suite.options, suite.directory / "tree"
    make_tree(tree, options.files)
    columns: dict[str, Results] = {}
    for name, measure, program in (
        ("Shoal", measure_shoal, options.binaries),
        ("Earlier", measure_shoal, options.earlier),
        ("MinIO", measure_minio, options.minio),
    ):
        if program:
            with suite.case(name) as scope:
                columns[name] = measure(scope, program, tree, options.files)
    print("", f"| {options.files:,} files | {' | '.join(columns)} |", "|---" * (len(columns) + 1) + "|", sep="\n")
    for label in columns.get("Shoal", {}):
        print(f"| {label} | {' | '.join(str(column.get(label, '')) for column in columns.values())} |", flush=True)
