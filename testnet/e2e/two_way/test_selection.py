"""Paths that are ignored, skipped or only planned stay as they are on both sides."""

from harness.processes import wait_until

from two_way.computer import converge, numbered
from two_way.fixture import Fixture


def test_ignore_file(fixture: Fixture) -> None:
    files = {"edited.log": b"1", "deleted.log": b"2", "build/output": b"3", "kept": b"4"}
    laptop, desktop = fixture.pair(files)
    rules = {".shoalignore": "\ufeff*.log\r\n\r\n# Generated files\r\n/build/\r\n".encode()}
    laptop.write(rules | {"edited.log": b"edit", "build/new": b"new"})
    laptop.delete("deleted.log")
    local = laptop.files()
    laptop.sync()
    desktop.sync()
    laptop.assert_files(local)
    desktop.assert_files(files | rules)
    assert {name: fixture.get(name) for name in fixture.objects()} == files | rules

    laptop.delete(".shoalignore")
    laptop.sync()
    desktop.sync()
    converge(laptop, desktop)
    desktop.assert_keeps(b"edit", b"new", b"3")


def test_exclude(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"synced.iso": b"synced"})
    laptop.write({"local.iso": b"local"})
    fixture.put("remote.iso", b"remote")
    laptop.sync("--exclude=*.iso")
    assert set(laptop.files()) == {"synced.iso", "local.iso"}
    assert set(fixture.objects()) == {"synced.iso", "remote.iso"}
    converge(laptop, desktop, {"synced.iso": b"synced", "local.iso": b"local", "remote.iso": b"remote"})


def test_default_ignores(fixture: Fixture) -> None:
    ignored = [".a.txt.swp", "dir/.a.txt.swo", "a.txt~", ".~lock.a.odt#", "lu1234ab.tmp", "~$a.docx", "dir/.DS_Store"]
    ignored += ["lost+found/file", "repo/.git/index.lock", "repo/.git/refs/heads/main.lock"]
    synced = ["a.txt", "repo/Cargo.lock", "repo/.git/HEAD"]
    files = {name: name.encode() for name in ignored + synced}
    laptop = fixture.computer("laptop")
    laptop.write(files)
    assert ".lock: in use" in laptop.sync(status=4).stderr
    laptop.assert_files(files)
    assert set(fixture.objects()) == {"a.txt", "repo/Cargo.lock"}, "a repository waits while it has lock files"
    laptop.delete(*ignored[-2:])
    laptop.sync()
    assert set(fixture.objects()) == set(synced), fixture.objects()


def test_says_what_it_left_out(fixture: Fixture) -> None:
    laptop, _ = fixture.pair({".shoalignore": b"build/", "drawing": b"1"})
    laptop.write(dict.fromkeys([".DS_Store", "Bracket.RevB.part", "#A-101#", "build/a", "build/b", "a.iso"], b"2"))
    fixture.put("Hinge.RevA.part", b"3")
    excluded = ["#A-101#", "Bracket.RevB.part", "Hinge.RevA.part", "a.iso", "build/", ".DS_Store"]
    for flags in ([], ["--dry-run"]):
        assert laptop.sync_json("--exclude=*.iso", *flags)["excluded"] == excluded
    assert "left out #A-101#, Bracket.RevB.part" in laptop.sync("--exclude=*.iso").stdout
    listed = laptop.shoal("folder", "ls", laptop.folder).stdout
    assert all(name in listed for name in excluded), listed

    laptop.watch()
    excluded.remove("a.iso")
    wait_until("the first round", lambda: laptop.status().get("excluded") == excluded)
    laptop.rename("#A-101#", ".Trash-1")
    wait_until("the new name", lambda: laptop.status().get("excluded") == [".Trash-1", *excluded[1:]])


def test_dry_run(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(numbered(4))
    laptop.write({"file0": b"up"})
    laptop.delete("file1")
    fixture.put("file2", b"down")
    fixture.cluster.shoal("rm", f"{fixture.remote}/file3")
    files = laptop.files()
    objects = fixture.objects()
    plan = {step["path"]: step["action"] for step in laptop.sync_json("--dry-run")["planned"]}
    assert plan == {"file0": "upload", "file1": "delete remotely", "file2": "download", "file3": "delete locally"}, plan
    laptop.assert_files(files)
    assert fixture.objects() == objects
    converge(laptop, desktop, {"file0": b"up", "file2": b"down"})


def test_first_dry_run(fixture: Fixture) -> None:
    """A dry run creates no state, bucket or directory."""
    laptop = fixture.computer("laptop")
    laptop.write({"file": b"content"})
    assert "would upload file" in laptop.sync("--dry-run").stdout
    assert not (laptop.folder / ".shoal").exists()
    fixture.cluster.shoal("bucket", "show", fixture.bucket, status=3)
    laptop.sync()
    desktop = fixture.computer("desktop")
    assert "would download file" in desktop.sync("--dry-run").stdout
    assert not desktop.folder.exists()


def test_unsafe_keys(fixture: Fixture) -> None:
    laptop, _ = fixture.pair({"kept": b"kept"})
    for key in ["../escaped", "dir/../../escaped", "./dot", "double//slash", "x" * 300, ".shoal/planted"]:
        fixture.put(key, b"unsafe")
    fixture.put("safe", b"safe")
    before = fixture.objects()
    # The second run must not mistake the absent files for deletions.
    for _ in range(2):
        assert laptop.sync_json(status=4)["omitted"]
        laptop.assert_files({"kept": b"kept", "safe": b"safe"})
        assert fixture.objects() == before
    assert not (laptop.home / "escaped").exists() and not (laptop.folder / ".shoal/planted").exists()


def test_conflicting_ignore_files(fixture: Fixture) -> None:
    laptop = fixture.computer("laptop")
    desktop = fixture.computer("desktop")
    laptop.write({".shoalignore": b"*.iso", "disk.iso": b"large"})
    desktop.write({".shoalignore": b"secret", "secret": b"private"})
    laptop.sync()
    assert ".shoalignore" in desktop.sync("--dry-run").stderr
    for computer in (desktop, laptop, desktop):
        computer.sync()
    (copy,) = laptop.conflicts()
    assert set(fixture.objects()) == {".shoalignore", copy}
    laptop.write({".shoalignore": b"*.iso\nsecret"})
    laptop.delete(copy)
    laptop.sync()
    desktop.sync()
    assert set(fixture.objects()) == {".shoalignore"}


def test_invalid_ignore_file_stays_local(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({".shoalignore": b"*.iso"})
    laptop.write({".shoalignore": b"*.iso\n[a", "disk.iso": b"large"})
    assert "line 2" in laptop.sync(status=2).stderr
    desktop.sync()
    desktop.assert_files({".shoalignore": b"*.iso"})


def test_uploads_leave_out_the_state(fixture: Fixture) -> None:
    laptop = fixture.computer("laptop")
    laptop.folder = laptop.home / "parent/folder"
    laptop.write({"file": b"content"})
    laptop.sync()
    laptop.shoal("upload", laptop.folder, "--to", f"{fixture.remote}/uploaded/")
    laptop.shoal("sync", laptop.folder.parent, f"{laptop.remote}/synced")
    assert set(fixture.objects()) == {"file", "uploaded/folder/file", "synced/folder/file"}, fixture.objects()


def test_private_folder(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"file": b"content"})
    laptop.write({"private/deep/file": b"secret"})
    (laptop.folder / "private").chmod(0o700)
    converge(laptop, desktop)
    assert (desktop.folder / "private/deep/file").stat().st_mode & 0o077 == 0
