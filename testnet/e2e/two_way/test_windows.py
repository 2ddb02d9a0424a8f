"""A Windows laptop shares a folder with a Linux desktop, whose names and modes it cannot all represent."""

from two_way.fixture import Fixture
from two_way.test_changes import exchange_case_renames

REFUSED = ["..\\escaped", "C:escaped", "file:stream", "nul.txt", "dot.", "what?/file"]


def test_windows_names(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"file": b"file"})
    files = {"file": b"file", "Case": b"upper", "case": b"lower"} | dict.fromkeys(REFUSED, b"refused")
    desktop.write(files)
    desktop.sync()
    for _ in range(2):
        message = laptop.sync(status=None).stderr
        assert all(word in message for word in ("escaped", "nul.txt", "dot.", "what?", "case")), message
    laptop.assert_files({"file": b"file", "Case": b"upper"})
    laptop.shoal("sync", laptop.remote, laptop.home / "one-way", status=None)
    assert (laptop.home / "one-way/file").exists() and not list(laptop.home.rglob("*escaped"))
    desktop.sync()
    desktop.assert_files(files)


def test_windows_case_renames(fixture: Fixture) -> None:
    exchange_case_renames(fixture.computer("laptop"), fixture.computer("desktop"))


def test_windows_keeps_executable_bit(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"script": b"first"})
    (desktop.folder / "script").chmod(0o755)
    desktop.sync()
    laptop.sync()
    laptop.write({"script": b"second"})
    laptop.sync()
    desktop.sync()
    assert desktop.read("script") == b"second" and desktop.executables() == {"script"}


def test_windows_watch(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"old/file": b"first"})
    laptop.watch()
    desktop.watch()
    desktop.write({"old/file": b"second"})
    laptop.wait_for_file("old/file", b"second")
    laptop.write({"old/file": b"third"})
    desktop.wait_for_file("old/file", b"third")
    laptop.rename("old", "new")
    desktop.wait_for_file("new/file", b"third")
    desktop.wait_for_file("old/file", None)
