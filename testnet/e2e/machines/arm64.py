"""Runs an arm64 shoald under qemu-user, with 16 KiB pages, in a cluster with two native peers.

`testnet/tools/arm64` builds it and runs this suite. qemu emulates neither seccomp nor Landlock, so no parser runs.
"""

import argparse
import json
import random
import re
import shlex
from functools import partial
from pathlib import Path

from harness.cluster import Cluster, Peer
from harness.processes import eventually
from harness.suite import Suite, absolute_path

# Inside the index, in a segment, and several blocks that are written with direct I/O.
SIZES = (1000, 100_000, 5_000_001)
# Every read must reach the disks.
FLAGS = ("--cache=0",)
PHOTO = Path(__file__).resolve().parents[3] / "node/tests/fixtures/images/phone.jpg"


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("shoald", type=absolute_path, help="the arm64 build")
    parser.add_argument("--libraries", type=absolute_path, required=True, help="the root of its shared libraries")


def upload(cluster: Cluster, peer: Peer, name: str, content: bytes) -> str:
    """Returns the CID. Unlike the client, a plain PUT leaves all hashing and coding to the peer."""
    return json.loads(cluster.http("PUT", f"/api/v1/objects/{name}", content, through=peer))["cid"]


def main(suite: Suite) -> None:
    emulated = suite.directory / "shoald-arm64"
    qemu = ["qemu-aarch64", "-p", "16384", "-L", str(suite.options.libraries), str(suite.options.shoald)]
    emulated.write_text(f'#!/bin/sh\nexec {shlex.join(qemu)} "$@"\n')
    emulated.chmod(0o755)

    cluster = Cluster(suite, *FLAGS, size=2)
    arm = Peer(suite, "arm64")
    arm.start(f"--join={cluster.shoal('cluster', 'invite').strip()}", *FLAGS, program=str(emulated))
    cluster.peers.append(arm)
    cluster.wait_for_voters()
    native, spare, _ = cluster.peers

    files: dict[str, bytes] = {}
    generator = random.Random(1)
    for bucket, storage_class in (("copies", "replicated"), ("coded", "2+1")):
        cluster.put(f"{bucket}/empty", b"")
        eventually(partial(cluster.shoal, "bucket", "set", bucket, "--class", storage_class))
        for size in SIZES:
            for writer, other in ((arm, native), (native, arm)):
                name = f"{bucket}/{writer.name}-{size}"
                # Half of it compresses.
                files[name] = generator.randbytes(size // 2) + b"shoal" * (size // 10)
                cid = upload(cluster, writer, name, files[name])
                assert cid == upload(cluster, other, f"{bucket}/again", files[name]), f"the CIDs of {name} differ"
    cluster.put("copies/photo.jpg", PHOTO.read_bytes())
    assert cluster.http("GET", "/api/v1/thumbnails/copies/photo.jpg", through=arm).startswith(b"RIFF")
    eventually(lambda: cluster.shoal("fsck"))
    metrics = cluster.http("GET", "/metrics", through=arm).decode()
    assert re.search(r"^shoal_coding_direct_blocks_total\S* [1-9]", metrics, re.MULTILINE), "the peer coded nothing"

    # With one peer gone, every coded read needs a fragment that the arm64 peer has read back after a restart.
    arm.daemon.stop()
    arm.start(*FLAGS, program=str(emulated))
    spare.daemon.stop()
    for name, content in files.items():
        for reader in (arm, native):
            read = eventually(partial(cluster.get, name, through=reader))
            assert read == content, f"{reader.name} returned other bytes for {name}"
    print(f"{len(files)} files have the same CIDs and bytes on both architectures")
