"""Follows the manual's restore procedure on three peers that hold rclone and restic data.

The data is uploaded again after the backup, so the restored metadata names uploads that have
released their blocks. Needs rclone and restic on PATH.
"""

import json
import os
import re
import time

from harness.cluster import Cluster, Peer
from harness.files import REPOSITORY
from harness.processes import run, wait_until
from harness.suite import Suite


def collect_after(cluster: Cluster, *command: str) -> None:
    """Runs a command that makes a marker object garbage, and waits until every peer frees it."""

    def freed(peer: Peer) -> int:
        found = re.search(rb"(?m)^shoal_collect_blocks_total (\d+)", cluster.http("GET", "/metrics", through=peer))
        return int(found[1]) if found else 0

    before = {peer: freed(peer) for peer in cluster.peers}
    cluster.shoal(*command)
    wait_until("garbage collection", lambda: all(freed(peer) > before[peer] for peer in cluster.peers), 0.5)
    # The marker may be freed before the rest of its batch or sweep.
    cluster.shoal("gc")
    time.sleep(3)


def main(suite: Suite) -> None:
    cluster = Cluster(suite, "--grace=1s", size=3)
    tree = REPOSITORY / "node"
    endpoint = cluster.peers[0].s3_url
    os.environ.update(
        AWS_ACCESS_KEY_ID=cluster.s3_key[0],
        AWS_SECRET_ACCESS_KEY=cluster.s3_key[1],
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
    backup = suite.directory / "metadata.backup"
    cluster.shoal("cluster", "backup", backup)

    repository = suite.directory / "repository"
    run("rclone", "copy", ":s3:restic", repository)
    for source, target in [(tree, ":s3:tree"), (repository, ":s3:restic")]:
        run("rclone", "copy", "--transfers=16", "--ignore-times", source, target)
    cluster.shoal("bucket", "create", "markers", "--keep-deleted", "default")
    for name in ["deleted", "forgotten"]:
        (suite.directory / name).write_text(f"the marker that is {name}")
        cluster.shoal("upload", suite.directory / name, "--to", f"shoal://markers/{name}")
    collect_after(cluster, "rm", "markers/deleted")

    cluster.recover(backup)
    wait_until("fsck", lambda: fsck_passes(cluster), 0.5)
    collect_after(cluster, "gc", "--resume")

    cluster.kill()
    cluster.start()
    wait_until("fsck", lambda: fsck_passes(cluster), 0.5)
    run("rclone", "check", "--download", tree, ":s3:tree")
    run("restic", "--no-cache", "check", "--read-data")


def fsck_passes(cluster: Cluster) -> bool:
    """Returns False while replicas are missing or unreachable, and fails at once on data loss."""
    report = json.loads(cluster.shoal("fsck", "--json", status=None) or "null")
    if report is None:
        return False
    lost = [problem["key"] for problem in report["problems"] if problem["state"] == "lost"]
    assert not lost, f"{len(lost)} objects are lost, such as {lost[0]}"
    return not report["problems"] and not report["unreachable_peers"]
