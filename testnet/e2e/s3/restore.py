"""Follows the manual's restore procedure on three peers that hold rclone and restic data.

The data is uploaded again after the backup, so the restored metadata names uploads that have
released their blocks. Needs rclone and restic on PATH.
"""

import argparse
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

TIMEOUT_S = 600
PEERS = range(3)


def run(*command: str | Path, may_fail: bool = False) -> str:
    result = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )
    assert may_fail or not result.returncode, f"{command} exited with {result.returncode}:\n{result.stderr[-3000:]}"
    return result.stdout


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.2)


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [server.getsockname()[1] for server in sockets]


class Cluster:
    """Daemons that are started and stopped one by one, as an operator would."""

    def __init__(self, binaries: Path, directory: Path) -> None:
        self.binaries, self.directory = binaries, directory
        ports = free_ports(3 * len(PEERS))
        self.ports = [ports[3 * peer : 3 * peer + 3] for peer in PEERS]
        self.daemons: dict[int, subprocess.Popen[bytes]] = {}

    def data(self, peer: int) -> Path:
        return self.directory / f"p{peer}"

    def get(self, peer: int, path: str) -> str:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.ports[peer][0]}/{path}", timeout=60) as response:
                return str(response.read().decode())
        except OSError:
            assert self.daemons[peer].poll() is None, self.data(peer).with_suffix(".log").read_text()[-3000:]
            return ""

    def start(self, peer: int, *flags: str) -> None:
        http, s3, swarm = self.ports[peer]
        command = [str(self.binaries / "shoald"), f"--data-dir={self.data(peer)}", f"--name=p{peer}", "--mdns=false"]
        command += [f"--http=127.0.0.1:{http}", f"--s3=127.0.0.1:{s3}", f"--listen=/ip4/127.0.0.1/tcp/{swarm}"]
        with self.data(peer).with_suffix(".log").open("a") as log:
            self.daemons[peer] = subprocess.Popen([*command, *flags], stdout=log, stderr=log)

    def wait_until_ready(self, peer: int) -> None:
        wait_until(f"peer {peer}", lambda: bool(self.get(peer, "readyz")))

    def form(self, join_flag: str, *flags: str) -> None:
        self.start(0, *flags)
        self.wait_until_ready(0)
        for peer in PEERS[1:]:
            self.start(peer, join_flag, self.shoal("cluster", "invite").strip())
            self.wait_until_ready(peer)

        def voters() -> int:
            return sum(peer["raft"] == "voter" for peer in json.loads(self.shoal("cluster", "peers", "--json")))

        wait_until("three voters", lambda: voters() == len(PEERS))

    def stop(self) -> None:
        while self.daemons:
            _, daemon = self.daemons.popitem()
            daemon.kill()
            daemon.wait()

    def shoal(self, *arguments: str | Path, may_fail: bool = False) -> str:
        token = (self.data(0) / "admin-token").read_text().strip()
        endpoint = f"http://127.0.0.1:{self.ports[0][0]}"
        return run(self.binaries / "shoal", "--endpoint", endpoint, "--token", token, *arguments, may_fail=may_fail)

    def collect_after(self, *command: str) -> None:
        """Runs a command that makes a marker object garbage, and waits until every peer frees it."""

        def freed(peer: int) -> int:
            found = re.search(r"^shoal_collect_blocks_total (\d+)", self.get(peer, "metrics"), re.MULTILINE)
            return int(found[1]) if found else 0

        before = [freed(peer) for peer in PEERS]
        self.shoal(*command)
        wait_until("garbage collection", lambda: all(freed(peer) > before[peer] for peer in PEERS))
        # The marker may be freed before the rest of its batch or sweep.
        self.shoal("gc")
        time.sleep(3)


def drill(cluster: Cluster, tree: Path) -> None:
    cluster.form("--join", "--grace=1s")
    key = json.loads(cluster.shoal("key", "create", "--s3", "--json"))
    endpoint = f"http://127.0.0.1:{cluster.ports[0][1]}"
    os.environ.update(
        AWS_ACCESS_KEY_ID=key["access_key"],
        AWS_SECRET_ACCESS_KEY=key["secret_key"],
        RCLONE_S3_PROVIDER="Other",
        RCLONE_S3_ENV_AUTH="true",
        RCLONE_S3_ENDPOINT=endpoint,
        RCLONE_S3_UPLOAD_CUTOFF="5M",
        RESTIC_PASSWORD="test",
        RESTIC_REPOSITORY=f"s3:{endpoint}/restic",
    )
    run("rclone", "copy", "--transfers=16", tree, ":s3:tree")
    run("restic", "--no-cache", "init")
    run("restic", "--no-cache", "backup", tree)
    backup = cluster.directory / "metadata.backup"
    cluster.shoal("cluster", "backup", backup)

    repository = cluster.directory / "repository"
    run("rclone", "copy", ":s3:restic", repository)
    for source, target in [(tree, ":s3:tree"), (repository, ":s3:restic")]:
        run("rclone", "copy", "--transfers=16", "--ignore-times", source, target)
    for name in ["deleted", "forgotten"]:
        (cluster.directory / name).write_text(f"the marker that is {name}")
        cluster.shoal("upload", cluster.directory / name, "--to", f"markers/{name}")
    cluster.collect_after("rm", "markers/deleted")

    cluster.stop()
    for peer in PEERS:
        shutil.rmtree(cluster.data(peer) / "metadata")
    run(cluster.binaries / "shoald", "recover", "--data-dir", cluster.data(0), "--from", backup, "--yes")
    cluster.form("--rejoin")
    wait_until("fsck", lambda: fsck_passes(cluster))
    cluster.collect_after("gc", "--resume")

    cluster.stop()
    for peer in PEERS:
        cluster.start(peer)
    for peer in PEERS:
        cluster.wait_until_ready(peer)
    wait_until("fsck", lambda: fsck_passes(cluster))
    run("rclone", "check", "--download", tree, ":s3:tree")
    run("restic", "--no-cache", "check", "--read-data")


def fsck_passes(cluster: Cluster) -> bool:
    """Returns False while replicas are missing or unreachable, and fails at once on data loss."""
    report = json.loads(cluster.shoal("fsck", "--json", may_fail=True) or "null")
    if report is None:
        return False
    lost = [problem["key"] for problem in report["problems"] if problem["state"] == "lost"]
    assert not lost, f"{len(lost)} objects are lost, such as {lost[0]}"
    return not report["problems"] and not report["unreachable_peers"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="directory with shoal and shoald")
    parser.add_argument("tree", type=Path, nargs="?", default=Path("node"), help="directory to store")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with tempfile.TemporaryDirectory(prefix="shoal-restore-") as scratch:
        # The clients must not see the user's own credentials, configuration or proxies.
        path = os.environ["PATH"]
        os.environ.clear()
        os.environ.update(PATH=path, HOME=scratch, LC_ALL="C.UTF-8", AWS_EC2_METADATA_DISABLED="true")
        cluster = Cluster(arguments.binaries.resolve(), Path(scratch))
        try:
            drill(cluster, arguments.tree.resolve())
        finally:
            cluster.stop()
    print("restore: ok")
