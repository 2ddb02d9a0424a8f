"""A question about a mass change covers only its cause, and ordinary work raises none."""

import time

from two_way.computer import converge, numbered
from two_way.fixture import Fixture
from two_way.test_groups import commit, git

# Longer than the pause that ends a burst.
REST_S = 62


def folder(name: str, count: int, text: str) -> dict[str, bytes]:
    return {f"{name}/{number}": f"{text} {name} {number}".encode() for number in range(count)}


def test_build_beside_a_document(fixture: Fixture) -> None:
    laptop = fixture.computer("laptop")
    built = folder("build", 520, "old")
    laptop.write(built | {"letters/offer": b"draft"})
    laptop.sync()
    laptop.write(folder("build", 520, "new") | {"letters/offer": b"final"})
    message = laptop.sync(status=4).stderr
    assert fixture.get("letters/offer") == b"final" and fixture.get("build/0") == built["build/0"]
    assert "both sides (520 in build/), run" in message and "the changes (520 in build/), run" in message, message
    laptop.answer("merge", message)
    laptop.write({"letters/offer": b"signed"})
    laptop.sync()
    laptop.assert_files(built | {"letters/offer": b"signed"})


def test_damage_spreads_after_the_answer(fixture: Fixture) -> None:
    """An undo covers later damage in its folder. Damage elsewhere needs a new answer."""
    files = folder("a", 30, "old") | folder("b", 12, "old")
    laptop, desktop = fixture.pair(files)
    laptop.write(folder("a", 25, "noise"))
    laptop.answer("merge", laptop.sync(status=4).stderr)
    laptop.write(folder("a", 30, "noise"))
    converge(laptop, desktop, files)

    laptop.write(folder("a", 30, "noise"))
    laptop.answer("merge", laptop.sync(status=4).stderr)
    laptop.write(folder("b", 10, "noise"))
    message = laptop.sync(status=4).stderr
    assert "not applied" in message and "(30 in a/, 10 in b/)" in message, message
    assert fixture.get("b/0") == files["b/0"] != laptop.read("b/0")
    laptop.answer("merge", message)
    converge(laptop, desktop, files)


def test_returning_computer(fixture: Fixture) -> None:
    """Of 20 notes, one laptop misses 11 edits and another 11 deletions, with a pause among them."""
    laptop, desktop = fixture.pair(numbered(20))
    tidier, spare = (fixture.computer(name) for name in ("tidier", "spare"))
    tidier.write(numbered(20))
    for computer in (tidier, spare):
        computer.remote += "-tidied"
        computer.sync()
    for name in numbered(11):
        if name == "file6":
            time.sleep(REST_S)
        desktop.write({name: f"edit of {name}".encode()})
        desktop.sync()
        tidier.delete(name)
        tidier.sync()
    converge(laptop, desktop, desktop.files())
    converge(spare, tidier, tidier.files())


def switch_branches(fixture: Fixture, count: int, index_version: int) -> None:
    """The first switch rewrites the files, and the second deletes them."""
    laptop, desktop = fixture.pair({})
    commit(laptop, "first")
    for branch in ("one", "two"):
        git(laptop, "switch", "--quiet", "--create", branch)
        laptop.write(folder(f"project/{'long' * 40}", count, branch))
        commit(laptop, branch)
    git(laptop, "gc", "--quiet")
    git(laptop, "update-index", f"--index-version={index_version}")
    converge(laptop, desktop)
    for branch in ("one", "main"):
        git(laptop, "switch", "--quiet", branch)
        converge(laptop, desktop)
        assert git(desktop, "--no-optional-locks", "status", "--short", "--branch") == f"## {branch}\n"


def test_large_checkout(fixture: Fixture) -> None:
    switch_branches(fixture, 520, index_version=2)


def test_checkout_with_a_compressed_index(fixture: Fixture) -> None:
    switch_branches(fixture, 40, index_version=4)
