"""Each machine hashes each byte once, and a byte that changes in transit commits nothing."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

from harness.files import MIB, random_bytes
from harness.processes import Result

from two_way.fixture import Fixture


def hashed_by_peers(fixture: Fixture) -> list[int]:
    pages = [fixture.cluster.http("GET", "/metrics", through=peer) for peer in fixture.cluster.peers]
    return [int(re.findall(rb"(?m)^shoal_hashed_bytes_total (\d+)", page)[0]) for page in pages]


@contextmanager
def peers_hash_at_most_once(fixture: Fixture, size: int) -> Iterator[None]:
    before = hashed_by_peers(fixture)
    yield
    passes = [(after - start) / size for start, after in zip(before, hashed_by_peers(fixture), strict=True)]
    assert max(passes) < 1.2, f"the peers made {passes} passes"


def assert_one_pass(result: Result, size: int) -> None:
    passes = int(re.findall(r"hashed (\d+) bytes", result.stderr)[0]) / size
    assert 1 <= passes < 1.05, f"the client made {passes} passes"


def test_hash_passes(fixture: Fixture) -> None:
    fixture.use_own_cluster(size=3)
    laptop, desktop = fixture.computer("laptop"), fixture.computer("desktop")
    for computer in (laptop, desktop):
        computer.variables["SHOAL_TEST_HASHED_BYTES"] = "1"
    # A bucket that sync creates is indexed, and the indexer reads files too.
    fixture.cluster.shoal("bucket", "create", fixture.bucket)
    # Files of 32 MiB or more are sent block by block.
    for size in (12 * MIB + 1, 33 * MIB):
        for mode in ("plain", "one-way", "two-way"):
            name = f"{mode}-{size}"
            content = random_bytes(name, size)
            source, target, remote = laptop.home / name, desktop.home / name, f"{fixture.bucket}/{name}"
            source.mkdir()
            target.mkdir()
            (source / "file").write_bytes(content)
            upload, download = {
                "plain": (["upload", source / "file", "--to", f"shoal://{remote}"], ["download", remote, "-o", target / "file"]),
                "one-way": (["sync", source, f"shoal://{remote}"], ["sync", f"shoal://{remote}", target]),
                "two-way": [["sync", "--two-way", side, f"shoal://{remote}"] for side in (source, target)],
            }[mode]
            for computer, arguments in ((laptop, upload), (desktop, download)):
                with peers_hash_at_most_once(fixture, size):
                    assert_one_pass(computer.shoal(*arguments), size)
            assert (target / "file").read_bytes() == content


def test_flipped_byte(fixture: Fixture) -> None:
    laptop = fixture.computer("laptop", relayed=True)
    fixture.put("file", b"old")
    history = fixture.history("file")
    mark = b"<<flip this>>"
    fixture.relay.corrupts = mark
    for size in (1000, 3 * MIB, 33 * MIB):
        (laptop.home / "new").write_bytes(mark * (size // len(mark)))
        refused = laptop.shoal("upload", laptop.home / "new", "--to", f"{fixture.remote}/file", status=None)
        assert refused.returncode != 0 and "hash" in refused.stderr, refused.stderr
        assert fixture.history("file") == history
    name = f"{fixture.remote}/file"
    for size in (1000, 3 * MIB):
        text = mark.decode() * (size // len(mark))
        (laptop.home / "new").write_text(text)
        for source in ("-", str(laptop.home / "new")):
            for command in (
                ["append", name, source],
                ["write", name, source, "--offset", "0"],
                ["upload", source, "--to", name, "--replicas", "1"],
            ):
                refused = laptop.shoal(*command, stdin=text, status=None)
                assert refused.returncode != 0 and re.search("hash|checksum", refused.stderr), refused.stderr
                assert fixture.history("file") == history, command
