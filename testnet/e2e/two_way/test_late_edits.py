"""An edit goes where its file went, and waits if it would gain readers."""

from functools import partial

from harness.files import MIB, random_bytes

from two_way.computer import converge
from two_way.fixture import Fixture
from two_way.test_groups import commit, git, insert, waiting
from two_way.test_shares import assert_open, open_to_others

KEPT = {"Smith/offer": b"offer", "Private/notes": b"notes"}
FILES = KEPT | {"Smith/costing": b"costing"}
EDIT = {"Smith/costing": b"our margin"}


def link(fixture: Fixture, name: str) -> None:
    fixture.cluster.shoal("share", "create", f"{fixture.remote}/{name}")


def test_moved_out_before_a_link(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(FILES)
    laptop.write(EDIT)
    desktop.rename("Smith/costing", "Private/costing")
    desktop.sync()
    link(fixture, "Smith/")
    converge(laptop, desktop, KEPT | {"Private/costing": b"our margin"})
    assert len(fixture.history("Private/costing")) == 2


def test_deleted_before_a_link(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(FILES)
    desktop.delete("Smith/costing")
    desktop.sync()
    link(fixture, "Smith/")
    for content in (b"our margin", b"saved again"):
        laptop.write({"Smith/costing": content, "Private/notes": content})
        laptop.sync(status=4)
        assert waiting(laptop) == {"Smith/costing"} and fixture.get("Private/notes") == content
        for verb in ("merge", "confirm"):
            laptop.shoal("folder", verb, laptop.folder, status=4)
    # The link follows the folder, and so does the hold.
    laptop.rename("Smith", "Smith Ltd")
    message = laptop.sync(status=4).stderr
    assert fixture.objects().keys() == {"Smith Ltd/offer", "Private/notes"}
    laptop.answer("confirm", message)
    converge(laptop, desktop)
    assert desktop.read("Smith Ltd/costing") == b"saved again"


def test_saved_and_renamed_while_held(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(FILES)
    laptop.write(EDIT)
    desktop.delete("Smith/costing")
    desktop.sync()
    link(fixture, "Smith/")
    laptop.sync(status=4)
    for name in ("Smith/second", "Smith/third"):
        laptop.write({name: name.encode()})
        laptop.delete(*waiting(laptop))
        laptop.sync(status=4)
        assert waiting(laptop) == {name} and fixture.objects().keys() == KEPT.keys()


def test_new_files_in_a_deleted_folder_and_database(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(KEPT)
    insert(laptop, "old")
    converge(laptop, desktop)
    insert(laptop, "only in the log", crash=True)
    laptop.write({"Private/diary": b"diary"})
    desktop.delete("a.db", "Private/notes")
    (desktop.folder / "Private").rmdir()
    desktop.sync()
    link(fixture, "")
    for _ in range(2):
        message = laptop.sync(status=4).stderr
        assert fixture.objects().keys() == {"Smith/offer"} and "a.db" in waiting(laptop)
    laptop.answer("confirm", message)
    converge(laptop, desktop)
    assert desktop.files().keys() >= {"a.db", "a.db-wal", "Private/diary"}


def test_repository_moved_out_before_a_link(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(KEPT)
    commit(laptop, "first")
    laptop.rename("project", "Smith/project")
    converge(laptop, desktop)
    laptop.rename("Smith/project", "project")
    commit(laptop, "second")
    expected = laptop.files()
    laptop.rename("project", "Smith/project")
    desktop.rename("Smith/project", "project")
    desktop.sync()
    link(fixture, "Smith/")
    converge(laptop, desktop, expected)


def test_deleted_after_a_link(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(FILES)
    link(fixture, "Smith/")
    edit = {"Smith/costing": random_bytes("costing", 3 * MIB)}
    laptop.write(edit)
    desktop.delete("Smith/costing")
    converge(desktop, laptop, KEPT | edit)


def test_replaced_before_a_link(fixture: Fixture) -> None:
    """No conflict copy reaches the link, and the advice to move the file works under a watch."""
    laptop, desktop = fixture.pair(FILES)
    laptop.write(EDIT)
    fixture.cluster.shoal("mv", f"{fixture.remote}/Smith/costing", f"{fixture.bucket}/unsynced")
    fixture.put("Smith/costing", b"for Smith")
    link(fixture, "Smith/")
    watch = laptop.watch()
    laptop.wait_for_activity("stopped")
    assert fixture.objects().keys() == FILES.keys()
    laptop.rename("Smith/costing", "Private/costing")
    laptop.wait_for_activity("up_to_date")
    watch.stop()
    converge(laptop, desktop, KEPT | {"Smith/costing": b"for Smith", "Private/costing": b"our margin"})


def test_moved_by_another_user(fixture: Fixture) -> None:
    fixture.use_restricted_user()
    laptop, desktop = fixture.pair(KEPT)
    link(fixture, "Smith/")
    laptop.write({"Private/notes": b"frank words"})
    fixture.cluster.shoal("mv", f"{fixture.remote}/Private/notes", f"{fixture.remote}/Smith/")
    message = laptop.sync(status=4).stderr
    assert fixture.get("Smith/notes") == b"notes" and waiting(laptop) == {"Smith/notes"}
    laptop.answer("confirm", message)
    converge(laptop, desktop, {"Smith/offer": b"offer", "Smith/notes": b"frank words"})


def rename_shared_folder(fixture: Fixture, renames_first: bool) -> None:
    laptop, desktop = fixture.pair({"old/edited": b"1", "old/both": b"2", "old/same": b"3"})
    open_to_others(fixture, "old/")
    desktop.rename("old", "new")
    desktop.write({"new/both": b"desktop"})
    laptop.write({"old/edited": b"edit", "old/both": b"laptop"})
    converge(*((desktop, laptop) if renames_first else (laptop, desktop)))
    (copy,) = laptop.conflicts()
    assert laptop.paths().keys() == {"new", "new/edited", "new/both", "new/same", copy}
    assert laptop.read("new/edited") == b"edit"
    laptop.assert_keeps(b"laptop", b"desktop")
    assert_open(fixture, "new/")


test_rename_then_edit = partial(rename_shared_folder, renames_first=True)
test_edit_then_rename = partial(rename_shared_folder, renames_first=False)


def test_unversioned_rename_then_edit(fixture: Fixture) -> None:
    """The bucket has no record of the rename, so the edit stays."""
    fixture.s3("PUT", fixture.bucket)
    laptop, desktop = fixture.pair({"old/edited": b"1", "old/same": b"2"})
    desktop.rename("old", "new")
    laptop.write({"old/edited": b"edit"})
    converge(desktop, laptop, {"old/edited": b"edit", "new/edited": b"1", "new/same": b"2"})


def rename_project(fixture: Fixture, renames_first: bool) -> None:
    laptop, desktop = fixture.pair({})
    commit(laptop, "first")
    converge(laptop, desktop)
    commit(laptop, "second")
    expected = {name.replace("project", "renamed", 1): content for name, content in laptop.files().items()}
    desktop.rename("project", "renamed")
    first, second = (desktop, laptop) if renames_first else (laptop, desktop)
    converge(first, second, expected)
    assert "project" not in laptop.paths()
    desktop.rename("renamed", "project")
    git(desktop, "fsck", "--strict")


test_rename_then_commit = partial(rename_project, renames_first=True)
test_commit_then_rename = partial(rename_project, renames_first=False)


def test_new_file_follows_into_a_link(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(KEPT)
    link(fixture, "Smith/")
    laptop.write({"Private/diary": b"diary"})
    desktop.rename("Private", "Smith/Notes")
    desktop.sync()
    laptop.sync(status=4)
    assert waiting(laptop) == {"Smith/Notes/diary"}
    assert fixture.objects().keys() == {"Smith/offer", "Smith/Notes/notes"}


def test_moved_to_a_hidden_folder(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(FILES)
    laptop.write(EDIT)
    (desktop.folder / ".trash").mkdir()
    desktop.rename("Smith/costing", ".trash/costing")
    desktop.sync()
    assert "moved to .trash/costing on another computer" in laptop.sync().stderr
    converge(laptop, desktop, KEPT | EDIT | {".trash/costing": b"costing"})
