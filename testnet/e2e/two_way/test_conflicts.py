"""Concurrent changes to one path keep the work of both sides."""

import os
import re
import shutil

from harness.files import MIB, random_bytes
from harness.processes import wait_until

from two_way.computer import converge
from two_way.fixture import Fixture


def test_both_edit(fixture: Fixture) -> None:
    """The remote file keeps the name whichever is newer, and each copy gets its own name."""
    laptop, desktop = fixture.pair({"notes/plan.txt": b"base"})
    expected = {}
    for seconds in (1_000_000_000, 2_100_000_000):
        first = {"notes/plan.txt": f"laptop {seconds}".encode()}
        second = f"desktop {seconds}".encode()
        laptop.write(first)
        laptop.sync()
        desktop.write({"notes/plan.txt": second})
        os.utime(desktop.folder / "notes/plan.txt", (seconds, seconds))
        (copy,) = desktop.sync_json()["conflicts"]
        assert re.fullmatch(r"notes/plan \(conflict .+ \d{4}-\d\d-\d\d( 2)?\)\.txt", copy), copy
        assert copy not in expected and fixture.get(copy) == second
        expected |= first | {copy: second}
        converge(laptop, desktop, expected)


def test_both_create(fixture: Fixture) -> None:
    """Equal content is no conflict. A name of the maximum length still gets a valid copy."""
    laptop, desktop = fixture.pair({"edited": b"base"})
    name = "é" * 125 + "x.txt"
    same = {"edited": b"same edit", "created": b"same file"}
    laptop.write(same | {name: b"laptop"})
    desktop.write(same | {name: b"desktop"})
    laptop.sync()
    assert "conflict" in desktop.sync().stderr
    (copy,) = desktop.conflicts()
    converge(laptop, desktop, same | {name: b"laptop", copy: b"desktop"})


def test_file_against_folder(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({})
    laptop.write({"one": b"remote file", "two/child": b"remote child"})
    desktop.write({"one/child": b"local child", "two": b"local file"})
    laptop.sync()
    assert "conflict" in desktop.sync().stderr
    converge(laptop, desktop)
    one, two = laptop.conflicts()
    children = {"one/child": b"local child", "two/child": b"remote child"}
    laptop.assert_files(children | {one: b"remote file", two: b"local file"})


def test_edit_against_deletion(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"one": b"1", "two": b"2", "dir/edited": b"3", "dir/untouched": b"4"})
    edits = {"two": b"edit 2", "dir/edited": b"edit 3", "dir/new": b"new"}
    laptop.write({"one": b"edit 1"})
    laptop.delete("two")
    shutil.rmtree(laptop.folder / "dir")
    desktop.write(edits)
    desktop.delete("one")
    converge(laptop, desktop, edits | {"one": b"edit 1"})


def test_edit_against_rename(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"one": b"1", "two": b"2"})
    laptop.rename("one", "moved one")
    laptop.write({"two": b"edit 2"})
    desktop.rename("two", "moved two")
    desktop.write({"one": b"edit 1"})
    converge(laptop, desktop, {"moved one": b"edit 1", "moved two": b"edit 2"})


def test_edit_during_transfer(fixture: Fixture) -> None:
    """A transfer does not overwrite an edit that is made at its destination while it runs."""
    laptop, desktop = fixture.pair({"up": b"1", "down": b"2"}, relayed=True)

    def save(name: str, content: bytes) -> None:
        laptop.write({name: content})

    for name, write_source, write_destination in [("up", save, fixture.put), ("down", fixture.put, save)]:
        large = random_bytes(name, 2 * MIB)
        write_source(name, large)
        with fixture.relay.stalling_after(MIB):
            client = laptop.start_sync()
            wait_until("the transfer to start", fixture.relay.is_stalled)
            write_destination(name, name.encode())
        assert client.wait() in (0, 4)
        converge(laptop, desktop)
        desktop.assert_keeps(large, name.encode())
