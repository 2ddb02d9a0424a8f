"""Ignore files, modes, small disks, quotas and busy files on a real computer."""

import os
import shutil
from unittest import SkipTest

from harness.files import MIB, random_bytes
from harness.processes import wait_until

from two_way.computer import Computer, converge, numbered
from two_way.disks import Disk
from two_way.fixture import Fixture


def private_paths(computer: Computer) -> set[str]:
    return {name for name, path in computer.paths().items() if path.stat().st_mode & 0o077 == 0}


def small_laptop(fixture: Fixture) -> Computer:
    laptop = fixture.computer("laptop", relayed=True)
    laptop.folder = Disk(fixture, fixture.scope.directory / "disk.img", "ext4", 16 * MIB).path / "folder"
    return laptop


def test_ignore_files_at_any_level(fixture: Fixture) -> None:
    laptop = fixture.computer("laptop")
    fixture.cluster.put(f"{fixture.bucket}/.shoalignore", b"shared/above")
    synced = {".shoalignore": "Icon[\r]\nPers\u00f6nlich/".encode(), "docs/.shoalignore": b"/mine", "mine": b"1"}
    laptop.write(synced | dict.fromkeys(["above", "Icon\r", "Perso\u0308nlich/a", "docs/mine"], b"private"))
    laptop.sync()
    assert set(fixture.objects()) == set(synced), fixture.objects()

    laptop.write({"docs/.shoalignore": b"[mine", "other": b"2"})
    assert "docs/.shoalignore: line 1" in laptop.sync(status=2).stderr
    assert set(fixture.objects()) == {*synced, "other"}, fixture.objects()


def test_partly_ignored_repository(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({".shoalignore": b"*.idx", "paper/text": b"1"})
    git = ["git", "-C", laptop.folder / "paper", "-c", "user.name=Test", "-c", "user.email=test@example.com"]
    laptop.run(*git, "init", "--template=")
    laptop.run(*git, "commit", "--allow-empty", "-m", "First")
    converge(laptop, desktop)
    before = desktop.files()
    laptop.run(*git, "gc")
    assert "!**/*.git/objects/**" in laptop.sync(status=4).stderr
    desktop.sync()
    desktop.assert_files(before)
    laptop.write({".shoalignore": b"*.idx\n!**/*.git/objects/**"})
    laptop.sync()
    desktop.sync("--exclude=*.pack", status=4)
    desktop.run("git", "-C", desktop.folder / "paper", "fsck")
    converge(laptop, desktop)


def test_private_stays_private(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(dict.fromkeys(["later", "replaced", "both", "diary/page", "open/file"], b"1"))
    private = {"later", "replaced", "diary", "diary/page"}
    for name in private:
        (laptop.folder / name).chmod(0o700 if name == "diary" else 0o600)
    converge(laptop, desktop)
    assert private_paths(desktop) == private

    fixture.put("replaced", b"from a web page")
    new = fixture.computer("new")
    new.sync()
    assert private_paths(new) == private

    (desktop.folder / "later").chmod(0o644)
    desktop.write({"both": b"desktop"})
    laptop.write({"both": b"laptop"})
    (laptop.folder / "both").chmod(0o600)
    converge(desktop, laptop)
    assert private_paths(laptop) == {*private, "both", *laptop.conflicts()}
    assert "later" not in private_paths(desktop)


def test_group_of_the_folder(fixture: Fixture) -> None:
    if os.geteuid() != 0:
        raise SkipTest("This test needs root.")
    laptop, _ = fixture.pair({"team/old": b"1"})
    os.chown(laptop.folder / "team", -1, 4242)
    (laptop.folder / "team").chmod(0o2775)
    fixture.put("team/deep/new", b"2")
    laptop.sync()
    assert (laptop.folder / "team/deep/new").stat().st_gid == 4242


def test_deleted_folder_with_litter(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(numbered(3) | {"gone/deep/a": b"1", "kept/a": b"2"})
    desktop.write(dict.fromkeys(["gone/.DS_Store", "gone/deep/Thumbs.db", "kept/a~"], b"3"))
    for name in ("gone", "kept"):
        shutil.rmtree(laptop.folder / name)
    laptop.sync()
    desktop.sync()
    assert set(desktop.paths()) == {*numbered(3), "kept", "kept/a~"}


def test_trash_yields_only_stored_content(fixture: Fixture) -> None:
    fixture.use_restricted_user()
    fixture.cluster.shoal("bucket", "set", fixture.bucket, "--keep-versions=2")
    laptop = small_laptop(fixture)
    edit = random_bytes("local edit", 2 * MIB)
    laptop.write({"file": edit})
    fixture.put("file", b"first")
    laptop.shoal("sync", laptop.remote, laptop.folder)
    laptop.sync()
    for number in range(6):
        content = random_bytes(f"save {number}", 2 * MIB)
        fixture.put("file", content)
        laptop.sync()
        laptop.assert_files({"file": content})
    assert edit in laptop.trashed("file")


def test_disk_reserve(fixture: Fixture) -> None:
    laptop = small_laptop(fixture)
    laptop.write({"note": b"note"})
    ballast = laptop.folder.parent / "ballast"
    ballast.write_bytes(bytes(shutil.disk_usage(laptop.folder).free - 2 * MIB))
    photos = {f"photo{number}": random_bytes(f"photo {number}", 100_000) for number in range(30)}
    for name, content in photos.items():
        fixture.put(name, content)
    assert laptop.sync(status=None).returncode != 0
    assert len(laptop.files()) > 10 and fixture.get("note") == b"note"
    # A file that has just been written also counts as claimed, so a run can leave room for a few more.
    count = 0
    while count < (count := len(laptop.files())):
        laptop.sync(status=None)
    assert shutil.disk_usage(laptop.folder).free > MIB // 4
    with fixture.relay.traffic_below(300_000):
        assert ".shoal/trash" in laptop.sync(status=None).stderr
    ballast.unlink()
    laptop.sync()
    laptop.assert_files(photos | {"note": b"note"})


def test_quota_is_checked_first(fixture: Fixture) -> None:
    laptop, _ = fixture.pair({"note": b"1"}, relayed=True)
    fixture.cluster.shoal("bucket", "set", fixture.bucket, "--quota=1MiB")
    laptop.write({"large": random_bytes("large", 2 * MIB), "note": b"2"})
    with fixture.relay.traffic_below(MIB // 2):
        assert "quota" in laptop.sync(status=None).stderr
    assert fixture.get("note") == b"2"


def test_saved_faster_than_it_uploads(fixture: Fixture) -> None:
    laptop, _ = fixture.pair({"note": b"1"})
    content = random_bytes("busy", 16 * MIB)
    laptop.write({"busy": content})
    client = laptop.start_sync("--limit-upload=4MiB")

    def append_and_look() -> bool:
        with (laptop.folder / "busy").open("ab") as file:
            file.write(b"\n")
        return client.process.poll() is not None or "busy" in fixture.objects()

    wait_until("a version of the growing file", append_and_look)
    stored = fixture.get("busy")
    assert stored == content.ljust(len(stored), b"\n")


def test_labels_under_object_lock(fixture: Fixture) -> None:
    fixture.use_restricted_user()
    fixture.cluster.shoal("bucket", "versioning", "enable", fixture.bucket)
    fixture.cluster.shoal("bucket", "object-lock", "enable", fixture.bucket, "--mode=governance", "--days=1")
    files = {"small": b"1", "empty": b"", "large": random_bytes("locked", MIB + 1)}
    laptop, desktop = fixture.pair(files)
    laptop.write(files)
    (laptop.folder / "small").chmod(0o755)
    converge(laptop, desktop, files)


def test_short_trash_period(fixture: Fixture) -> None:
    fixture.cluster.shoal("bucket", "create", fixture.bucket, "--keep-deleted", "1h")
    assert "--keep-deleted 30d" in fixture.computer("laptop").sync().stderr
