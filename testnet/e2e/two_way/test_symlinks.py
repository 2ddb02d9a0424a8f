"""Symlinks sync like files. Nothing is read or written through one, and another user's link is confined."""

import os
import shutil
from urllib.parse import quote

from harness.processes import wait_until

from two_way.computer import Computer, converge, numbered
from two_way.fixture import Fixture
from two_way.test_groups import commit, git


def links(computer: Computer) -> dict[str, str]:
    paths = (path for path in computer.folder.rglob("*") if path.is_symlink() and ".shoal" not in path.parts)
    return {str(path.relative_to(computer.folder)): os.readlink(path) for path in paths}


def link(computer: Computer, targets: dict[str, str]) -> None:
    for name, target in targets.items():
        path = computer.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        path.symlink_to(target)


def test_symlinks_travel(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(numbered(3) | {"same bytes": b"file0"})
    targets = {"near": "file0", "only/dangling": "../none", "absolute": "/nowhere", "loop": "loop", "same bytes": "file0"}
    link(laptop, targets)
    converge(laptop, desktop, numbered(3))
    assert links(desktop) == targets and desktop.trashed("same bytes") == {b"file0"}

    link(desktop, {"near": "file1"})
    desktop.delete("loop", "same bytes")
    desktop.write({"same bytes": b"file0"})
    desktop.rename("only", "renamed")
    desktop.rename("absolute", "moved")
    converge(desktop, laptop, numbered(3) | {"same bytes": b"file0"})
    assert links(laptop) == links(desktop) == {"near": "file1", "renamed/dangling": "../none", "moved": "/nowhere"}

    link(laptop, {"near": "laptop"})
    link(desktop, {"near": "desktop"})
    converge(laptop, desktop)
    assert links(laptop) == links(desktop) and {"laptop", "desktop"} < set(links(laptop).values())


def test_symlinks_in_a_checkout(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"project/text": b"1"})
    git(laptop, "init", "--template=")
    link(laptop, {"project/readme": "text", "project/.git/hooks/pre-push": "../../text"})
    git(laptop, "add", "--all")
    commit(laptop, "first")
    converge(laptop, desktop)
    assert links(desktop) == links(laptop) and not git(desktop, "status", "--porcelain")


def test_watch_of_a_folder_of_symlinks(fixture: Fixture) -> None:
    laptop, _ = fixture.pair(numbered(3))
    link(laptop, {"bin/a": "../file0", "bin/b": "../file1"})
    laptop.watch()
    laptop.wait_for_activity("up_to_date")
    link(laptop, {"bin/c": "../file2"})
    wait_until("the new link", lambda: "bin/c" in fixture.objects())
    laptop.wait_for_activity("up_to_date")
    assert set(fixture.objects()) == {*numbered(3), "bin/a", "bin/b", "bin/c"}


def test_nothing_passes_through_a_symlink(fixture: Fixture) -> None:
    laptop, _ = fixture.pair({"replaced": b"file"})
    outside = laptop.home / "outside"
    outside.mkdir()
    (outside / "private").write_bytes(b"private")
    link(laptop, {"shortcut": str(outside), "replaced": str(outside / "private"), ".shoalignore": "none"})
    assert "skipped .shoalignore" in laptop.sync().stderr
    assert {name: fixture.get(name) for name in fixture.objects()} == {
        "shortcut": bytes(outside),
        "replaced": bytes(outside / "private"),
    }
    fixture.put("shortcut/planted", b"planted")
    fixture.put("replaced", b"planted")
    laptop.sync()
    laptop.assert_files({"shortcut/planted": b"planted", "replaced": b"planted"})
    assert {path.name: path.read_bytes() for path in outside.iterdir()} == {"private": b"private"}


def test_symlinks_of_another_user(fixture: Fixture) -> None:
    owner = fixture.computer("desktop")
    owner.write({"taxes": b"taxes", "team/plan": b"plan", "team/a/b/note": b"note"})
    owner.sync()
    fixture.token = fixture.cluster.add_restricted_user(fixture.bucket)
    fixture.cluster.shoal("share", "create", f"{fixture.remote}/team/", "--user", fixture.bucket, "--write")
    editor = fixture.computer("laptop")
    editor.remote = "shoal://Shared/team"
    editor.sync()
    allowed = {"near": "plan", "a/up": "../plan", "a/b/up": "../../plan"}
    planted = {"template": "../taxes", "keys": str(owner.home), "chain": "template"}
    link(editor, allowed | planted)
    editor.sync()
    stored = fixture.objects()
    assert "team/template: this symlink is a regular file here" in owner.sync().stderr
    assert links(owner) == {f"team/{name}": target for name, target in allowed.items()}
    assert all(owner.read(f"team/{name}") == target.encode() for name, target in planted.items())
    assert "team/keys: this symlink" in owner.shoal("folder", "ls", owner.folder).stdout

    os.utime(owner.folder / "team/keys", (1, 1))
    (owner.folder / "team/template").chmod(0o700)
    for _ in range(2):
        owner.sync()
        shutil.rmtree(owner.folder / ".shoal")
    owner.sync()
    assert fixture.objects() == stored, "the file of a confined link is no change"

    editor.rename("a/up", "up")
    editor.rename("a/b", "b")
    editor.sync()
    owner.sync()
    assert links(owner) == {"team/near": "plan"} and owner.read("team/b/up") == b"../../plan"

    link(owner, {"team/template": "../taxes"})
    owner.sync()
    editor.sync()
    assert links(owner)["team/template"] == links(editor)["template"] == "../taxes"


def test_files_that_became_symlinks(fixture: Fixture) -> None:
    """An earlier client wrote a stored symlink as a file. Deleting that file does not delete the link."""
    laptop = fixture.computer("laptop")
    for name in ("kept", "deleted"):
        fixture.put(name, b"target")
    laptop.sync()
    for name in ("kept", "deleted"):
        route = f"objects/{quote(f'{fixture.remote}/{name}')}?metadata=shoal-symlink=0:unsigned"
        fixture.cluster.api("PUT", route, b"target")
    stored = fixture.objects()
    laptop.delete("deleted")
    laptop.sync()
    assert fixture.objects() == stored
    laptop.assert_files({"kept": b"target", "deleted": b"target"})


def test_file_replaced_while_its_symlink_was_skipped(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"film": b"film", "photos/a": b"a"})
    shutil.rmtree(laptop.folder / "photos")
    link(laptop, {"film": "/disk/film", "photos": "/disk/photos"})
    # This leaves the state that an earlier client, which skips symlinks, leaves.
    laptop.sync("--exclude=film", "--exclude=photos")
    converge(laptop, desktop, {"film": b"film", "photos/a": b"a"})
    assert sorted(links(laptop).values()) == ["/disk/film", "/disk/photos"]
