"""Accidents on either side end in a merge or a stop, and destroy nothing."""

import shutil
from functools import partial

from harness.processes import run

from two_way.computer import Computer, converge, numbered
from two_way.fixture import Fixture


def assert_stops(fixture: Fixture, computer: Computer, *flags: str) -> str:
    """Checks that repeated runs stop and change nothing, and returns the message."""
    files = computer.files()
    objects = fixture.objects()
    for _ in range(2):
        message = computer.sync(*flags, status=4).stderr
        assert f"shoal folder confirm {computer.folder_argument()}" in message, message
        computer.assert_files(files)
        assert fixture.objects() == objects
    return message


def test_trash(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"dir/edited": b"first", "deleted": b"deleted"})
    laptop.delete("deleted")
    for content in (b"second", b"third"):
        laptop.write({"dir/edited": content})
        converge(laptop, desktop, {"dir/edited": content})
    assert desktop.trashed("dir/edited") == {b"first", b"second"}, desktop.trashed("dir/edited")
    assert desktop.trashed("deleted") == {b"deleted"}
    assert set(fixture.objects()) == {"dir/edited"}


def test_lost_state(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(numbered(4))
    shutil.rmtree(laptop.folder / ".shoal")
    laptop.write({"file0": b"edit"})
    laptop.delete("file1")
    fixture.cluster.shoal("rm", f"{fixture.remote}/file2")
    laptop.answer("merge", laptop.sync(status=4).stderr)
    converge(laptop, desktop)
    (copy,) = laptop.conflicts()
    laptop.assert_files(numbered(4) | {copy: b"edit"})


def restore_old_copy(fixture: Fixture, in_place: bool) -> None:
    laptop, desktop = fixture.pair(numbered(3))
    backup = laptop.home / "backup"
    run("cp", "-a", laptop.folder, backup)
    laptop.write({"file0": b"newer", "added": b"added"})
    converge(laptop, desktop)
    if not in_place:
        shutil.rmtree(laptop.folder)
    run("cp", "-aT", backup, laptop.folder)
    laptop.write({"file1": b"after the restore"})
    laptop.answer("merge", laptop.sync(status=4).stderr)
    converge(laptop, desktop)
    assert desktop.read("file0") == b"newer" and desktop.read("added") == b"added"
    desktop.assert_keeps(b"after the restore", b"content 2")


test_restored_folder = partial(restore_old_copy, in_place=False)
test_restored_in_place = partial(restore_old_copy, in_place=True)


def test_recovered_cluster(fixture: Fixture) -> None:
    """Work that the cluster has forgotten returns to it, from a watch and from a one-off run."""
    fixture.use_own_cluster()
    laptop, desktop = fixture.pair(numbered(3))
    backup = fixture.scope.directory / "metadata.backup"
    fixture.cluster.shoal("cluster", "backup", backup)
    laptop.write({"file0": b"laptop's edit", "from laptop": b"laptop's file"})
    laptop.sync()
    desktop.write({"file1": b"desktop's edit", "from desktop": b"desktop's file"})
    watch = desktop.watch()
    desktop.wait_for_file("from laptop", b"laptop's file")
    desktop.wait_for_activity("up_to_date")

    fixture.cluster.recover(backup)
    laptop.write({"later": b"later"})
    # The watch may upload the same files at the same time.
    assert laptop.sync(status=None).returncode in (0, 4)
    laptop.assert_keeps(b"laptop's edit", b"laptop's file")
    desktop.wait_for_file("later", b"later")
    watch.stop()
    converge(laptop, desktop)
    laptop.assert_keeps(b"laptop's edit", b"laptop's file", b"desktop's edit", b"desktop's file", b"content 2")


def test_total_loss(fixture: Fixture) -> None:
    """An edit that is newer than the metadata keeps its name, because the older version has no content."""
    fixture.use_own_cluster()
    fixture.use_restricted_user()
    laptop, _ = fixture.pair(numbered(3))
    backup = fixture.scope.directory / "metadata.backup"
    fixture.cluster.shoal("cluster", "backup", backup)
    laptop.write({"file0": b"newer"})
    laptop.sync()
    fixture.cluster.recover(backup, loses_blocks=True)
    fixture.cluster.shoal("fsck", "--repair-from", laptop.folder, status=7)
    laptop.sync()
    laptop.assert_files(numbered(3) | {"file0": b"newer"})
    assert [fixture.get(name) for name in ("file0", "file1")] == [b"newer", b"content 1"]


def test_missing_directory(fixture: Fixture) -> None:
    # Two files are too few to count as a mass deletion.
    laptop, desktop = fixture.pair(numbered(2))
    away = laptop.folder.rename(laptop.home / "away")
    assert_stops(fixture, laptop)
    laptop.folder.mkdir()
    assert_stops(fixture, laptop)
    laptop.folder.rmdir()
    away.rename(laptop.folder)
    laptop.sync()

    laptop.folder.rename(away)
    assert_stops(fixture, laptop)
    laptop.shoal("folder", "confirm", laptop.folder)
    converge(laptop, desktop, numbered(2))


def test_missing_directory_behind_link(fixture: Fixture) -> None:
    """The confirmation works with the path that the message names, although that is not the canonical one."""
    laptop, desktop = fixture.pair(numbered(2))
    link = laptop.home.parent / "link"
    link.symlink_to(laptop.home)
    laptop.folder = link / laptop.folder.name
    laptop.sync()
    laptop.folder.rename(laptop.home / "away")
    assert_stops(fixture, laptop)
    laptop.shoal("folder", "confirm", laptop.folder)
    converge(laptop, desktop, numbered(2))


def test_mass_deletion_confirmed(fixture: Fixture) -> None:
    """Each computer needs a confirmation, which does not cover a later deletion."""
    kept = {"a": b"a", "b": b"b", "c": b"c"}
    laptop, desktop = fixture.pair(numbered(10) | kept)
    laptop.delete(*numbered(10))
    laptop.write({"a": b"edit"})
    for computer in (laptop, desktop):
        computer.sync(status=4)
        assert fixture.get("a") == computer.read("a") == b"edit", "only the deletions wait"
        assert f"shoal folder merge {computer.folder_argument()}" in assert_stops(fixture, computer)
        computer.shoal("folder", "confirm", computer.folder)
        computer.sync()
        computer.assert_files(kept | {"a": b"edit"})
    assert desktop.trashed("file0") == {b"content 0"}
    laptop.delete(*kept)
    assert_stops(fixture, laptop)


def test_mass_deletion_merged(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(numbered(3))
    for delete in (lambda: laptop.delete(*numbered(3)), lambda: fixture.cluster.shoal("rm", "-r", fixture.bucket)):
        delete()
        assert_stops(fixture, laptop)
        laptop.shoal("folder", "merge", laptop.folder)
        converge(laptop, desktop, numbered(3))


def test_max_delete(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(numbered(12))
    laptop.delete(*numbered(9))
    laptop.sync()
    assert_stops(fixture, desktop, "--max-delete=8")
    laptop.delete(*laptop.files())
    laptop.sync("--max-delete=3")
    assert not fixture.objects()


def full_test_over_500_deletions(fixture: Fixture) -> None:
    laptop = fixture.computer("laptop")
    laptop.write(numbered(1100))
    laptop.sync()
    laptop.delete(*numbered(501))
    assert "shoal folder confirm" in laptop.sync(status=4).stderr
    assert fixture.get("file0") == b"content 0"


def test_one_way_warning(fixture: Fixture) -> None:
    fixture.cluster.shoal("bucket", "create", fixture.bucket)
    laptop = fixture.computer("laptop")
    for content in (b"first", b"second"):
        fixture.put("note.txt", content)
        assert "--two-way" not in laptop.shoal("sync", laptop.remote, laptop.folder).stderr
    laptop.write({"note.txt": b"local edit"})
    fixture.put("note.txt", b"third")
    message = laptop.shoal("sync", laptop.remote, laptop.folder).stderr
    assert "--two-way" in message and "note.txt" in message
    assert laptop.read("note.txt") == b"third"
    laptop.shoal("sync", "--delete", laptop.remote, laptop.folder)
    assert any(path.read_bytes() == b"local edit" for path in laptop.home.rglob("*") if path.is_file())
