"""Only changed blocks cross the network."""

from functools import partial

from harness.files import MIB, random_bytes

from two_way.computer import converge, numbered
from two_way.fixture import Fixture

# An allowance for requests, listings and interior blocks.
OVERHEAD = MIB // 4


def test_renames(fixture: Fixture) -> None:
    """A rename keeps the history, sends no content and is not a mass deletion."""
    laptop, desktop = fixture.pair({f"old/{name}": text for name, text in numbered(12).items()}, relayed=True)
    laptop.write({"old/file0": random_bytes("renames", 2 * MIB + 1)})
    converge(laptop, desktop)
    history = fixture.history("old/file0")
    assert len(history) == 2
    laptop.rename("old/file0", "old/film")
    with fixture.relay.traffic_below(OVERHEAD):
        assert laptop.sync_json()["moved"] == 1
        desktop.sync()
    desktop.rename("old", "new")
    with fixture.relay.traffic_below(2 * OVERHEAD):
        converge(desktop, laptop, desktop.files())
    assert "old" not in laptop.paths()
    assert fixture.history("new/film") == history


def send_changed_blocks(fixture: Fixture, two_way: bool, restricted: bool) -> None:
    if restricted:
        fixture.use_restricted_user()
    laptop = fixture.computer("laptop", relayed=True)
    desktop = fixture.computer("desktop", relayed=True)
    # Files of 32 MiB or more use resumable uploads.
    original = random_bytes(fixture.bucket, (40 if fixture.full else 6) * MIB + 100)
    edited = original[: 3 * MIB] + bytes(1024) + original[3 * MIB + 1024 :]
    for content, limit in [(original, 2 * len(original)), (edited, MIB), (edited + b"appended", MIB)]:
        laptop.write({"image": content})
        for computer, sides in [(laptop, [laptop.folder, laptop.remote]), (desktop, [desktop.remote, desktop.folder])]:
            with fixture.relay.traffic_below(limit + OVERHEAD):
                if two_way:
                    computer.sync()
                else:
                    computer.shoal("sync", *sides)
        desktop.assert_files({"image": content})


test_blocks = partial(send_changed_blocks, two_way=True, restricted=False)
test_blocks_restricted = partial(send_changed_blocks, two_way=True, restricted=True)
test_blocks_one_way = partial(send_changed_blocks, two_way=False, restricted=False)
test_blocks_one_way_restricted = partial(send_changed_blocks, two_way=False, restricted=True)


def test_bandwidth_limits(fixture: Fixture) -> None:
    """Transfers finish under a limit of less than one block per second. The benchmark measures the rate."""
    laptop, desktop = fixture.pair({})
    files = {"file": random_bytes("limits", MIB + 1)}
    laptop.write(files)
    laptop.sync("--limit-upload=900kB")
    desktop.sync("--limit-download=900kB")
    desktop.assert_files(files)
