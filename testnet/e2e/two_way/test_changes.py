"""Each kind of change travels in both directions, whichever API made it and whatever the bucket's mode."""

import os
import shutil

from harness.files import random_bytes

from two_way.computer import Computer, converge, numbered
from two_way.fixture import Fixture


def exchange_changes(fixture: Fixture) -> None:
    question = "" if fixture.windows_client else "?"
    kept = {"empty": b"", f"odd/größe 100% #1{question} 🐟": b"odd", ".hidden": b"hidden"}
    laptop, desktop = fixture.pair(kept | numbered(6))
    laptop.write({"file0": b"laptop's edit", "new/laptop": b"laptop's file"})
    laptop.delete("file1")
    laptop.rename("file2", "moved2")
    desktop.write({"file3": b"desktop's edit", "new/desktop": b"desktop's file"})
    desktop.delete("file4")
    desktop.rename("file5", "moved5")
    expected = kept | {"file0": b"laptop's edit", "new/laptop": b"laptop's file", "moved2": b"content 2"}
    expected |= {"file3": b"desktop's edit", "new/desktop": b"desktop's file", "moved5": b"content 5"}
    converge(laptop, desktop, expected)
    assert fixture.objects().keys() == expected.keys()

    desktop.write({"file1": b"created again", "file0": b"second"})
    laptop.write({"file0": b"first"})
    converge(laptop, desktop)
    (copy,) = laptop.conflicts()
    laptop.assert_files(expected | {"file1": b"created again", "file0": b"first", copy: b"second"})


def exchange_case_renames(laptop: Computer, desktop: Computer) -> None:
    """On a file system that ignores case, the old name of each of these files still appears to exist."""
    laptop.write({"up": b"1", "down": b"2", "sent/file": b"3", "received/file": b"4", "edited": b"5"})
    laptop.sync()
    desktop.sync()
    for computer, names in [(laptop, ["up", "sent", "edited"]), (desktop, ["down", "received"])]:
        for name in names:
            computer.rename(name, name.upper())
    laptop.write({"EDITED": b"longer"})
    for computer in (laptop, desktop, laptop, desktop):
        computer.sync()
    for computer in (laptop, desktop):
        computer.assert_files({"UP": b"1", "DOWN": b"2", "SENT/file": b"3", "RECEIVED/file": b"4", "EDITED": b"longer"})
        assert len(computer.paths()) == 7, list(computer.paths())


def test_native_bucket(fixture: Fixture) -> None:
    exchange_changes(fixture)


def test_versioned_bucket(fixture: Fixture) -> None:
    fixture.s3("PUT", fixture.bucket)
    fixture.cluster.shoal("bucket", "versioning", "enable", fixture.bucket)
    exchange_changes(fixture)


def test_unversioned_bucket(fixture: Fixture) -> None:
    fixture.s3("PUT", fixture.bucket)
    exchange_changes(fixture)


def test_restricted_user(fixture: Fixture) -> None:
    fixture.use_restricted_user()
    exchange_changes(fixture)


def test_swapped_names(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"left": b"1", "right": b"2"})
    for old, new in [("left", "spare"), ("right", "left"), ("spare", "right")]:
        laptop.rename(old, new)
    converge(laptop, desktop, {"left": b"2", "right": b"1"})


def test_empty_folders(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"kept": b"1", "emptied/file": b"2", "removed/deep/file": b"3"})
    (laptop.folder / "new/nested").mkdir(parents=True)
    desktop.delete("emptied/file")
    shutil.rmtree(desktop.folder / "removed")
    converge(laptop, desktop)
    assert set(laptop.paths()) == {"kept", "emptied", "new", "new/nested"}, list(laptop.paths())
    (laptop.folder / "emptied").rmdir()
    desktop.rename("new", "renamed")
    converge(laptop, desktop)
    assert set(laptop.paths()) == {"kept", "renamed", "renamed/nested"}, list(laptop.paths())


def test_file_becomes_folder(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"name": b"file"})
    laptop.delete("name")
    laptop.write({"name/child": b"child"})
    converge(laptop, desktop, {"name/child": b"child"})
    shutil.rmtree(desktop.folder / "name")
    desktop.write({"name": b"file again"})
    converge(desktop, laptop, {"name": b"file again"})


def test_times(fixture: Fixture) -> None:
    """An edit travels even with an older time or the same time and size. So does a time alone."""
    laptop, desktop = fixture.pair({"file": b"0"})
    for content, seconds in [(b"1", 1_000_000_000.25), (b"2", 1_000_000_000.25), (b"2", 2_100_000_000)]:
        laptop.write({"file": content})
        os.utime(laptop.folder / "file", (seconds, seconds))
        converge(laptop, desktop, {"file": content})
        times = {(computer.folder / "file").stat().st_mtime for computer in (laptop, desktop)}
        assert times == {seconds}, f"{times} instead of {seconds}"


def test_executable_bit(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"old": b"old"})
    laptop.write({"new": b"new"})
    for name in ("old", "new"):
        (laptop.folder / name).chmod(0o755)
    converge(laptop, desktop)
    assert desktop.executables() == {"old", "new"}
    (desktop.folder / "old").chmod(0o644)
    desktop.write({"new": b"edited"})
    converge(desktop, laptop)
    assert laptop.executables() == {"new"}


def test_other_apis(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(numbered(7))
    cluster = fixture.cluster
    dav = f"/dav/{fixture.remote}"
    fixture.s3("PUT", f"{fixture.remote}/file0", "S3")
    fixture.s3("DELETE", f"{fixture.remote}/file1")
    fixture.s3("PUT", f"{fixture.remote}-sibling/file", "outside the prefix")
    cluster.http("PUT", f"{dav}/file2", b"WebDAV")
    cluster.http("DELETE", f"{dav}/file3")
    cluster.http("MOVE", f"{dav}/file4", headers={"Destination": f"{cluster.peers[0].url}{dav}/moved"})
    cluster.http("MKCOL", f"{dav}/collection")
    fixture.put("file5", b"HTTP")
    cluster.api("DELETE", f"objects/{fixture.remote}/file6")
    before = fixture.objects()
    converge(laptop, desktop, {"file0": b"S3", "file2": b"WebDAV", "moved": b"content 4", "file5": b"HTTP"})
    assert (laptop.folder / "collection").is_dir()
    assert fixture.objects() == before, "downloading created versions"


def test_quota(fixture: Fixture) -> None:
    """An edit that exceeds the quota is kept, and does not block downloads."""
    fixture.cluster.shoal("bucket", "create", fixture.bucket, "--quota=100kB")
    laptop, desktop = fixture.pair({"grows": b"small"})
    expected = {"grows": random_bytes("quota", 200_000), "incoming": b"incoming"}
    laptop.write({"grows": expected["grows"]})
    fixture.put("incoming", b"incoming")
    assert "quota" in laptop.sync(status=5).stderr
    laptop.assert_files(expected)
    assert fixture.get("grows") == b"small"
    fixture.cluster.shoal("bucket", "set", fixture.bucket, "--quota=0")
    converge(laptop, desktop, expected)
