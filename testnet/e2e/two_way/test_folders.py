"""Registering, removing and answering a folder does what the messages say, and no more."""

import json
import os
import shutil
import time

from harness.processes import wait_until

from two_way.computer import Computer, converge, numbered
from two_way.fixture import Fixture
from two_way.test_background import add_folder, wait_for_listing

# Longer than the service needs to notice a cause.
NOTICE_S = 10


def register(computer: Computer, *flags: str) -> None:
    computer.shoal("folder", "add", "--no-service", *flags, computer.folder, computer.remote)


def test_added_again(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(numbered(6))
    files = numbered(6) | {"file5": b"edit"}
    # A folder that is no longer registered may still have its state.
    laptop.delete("file0")
    laptop.write({"file5": b"edit"})
    register(laptop)
    converge(laptop, desktop, files)

    laptop.shoal("folder", "rm", laptop.folder)
    laptop.delete("file1")
    assert "would download file1" in laptop.sync("--dry-run").stdout
    converge(laptop, desktop, files)

    shutil.rmtree(laptop.folder)
    register(laptop)
    converge(laptop, desktop, files)
    laptop.delete("file5")
    converge(laptop, desktop, numbered(5))


def test_exclusions_hold(fixture: Fixture) -> None:
    laptop = fixture.computer("laptop")
    laptop.write(dict.fromkeys(["public", "full/a", "tilde/a", "linked/a"], b"content"))
    (laptop.home / "link").symlink_to(laptop.folder)
    flags = [f"--exclude={laptop.folder}/full/", "--exclude=~/folder/tilde", f"--exclude={laptop.home}/link/linked/*"]
    laptop.sync(*flags)
    register(laptop, *flags)
    laptop.sync()
    laptop.shoal("sync", *flags, laptop.folder, f"{laptop.remote}/pushed")
    laptop.shoal("upload", *flags, laptop.folder, "--to", f"{fixture.remote}/uploaded")
    assert set(fixture.objects()) == {"public", "pushed/public", "uploaded/public"}, fixture.objects()


def test_nested_sync(fixture: Fixture) -> None:
    laptop, _ = fixture.pair({"top": b"top", "inner/file": b"inner"})
    inner = laptop.folder / "inner"
    for command, directory in (("sync --two-way", inner), ("sync --two-way", laptop.home), ("folder add", inner)):
        assert "cannot be nested" in laptop.shoal(*command.split(), directory, laptop.remote, status=4).stderr
    assert fixture.objects().keys() == laptop.files().keys() == {"top", "inner/file"}
    register(laptop)
    laptop.shoal("sync", "--two-way", inner, f"{laptop.remote}/inner", status=4)
    laptop.shoal("folder", "rm", laptop.folder)
    laptop.shoal("sync", "--two-way", inner, f"{laptop.remote}/inner")


def test_moved_remote_folder(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(numbered(2))
    register(laptop, "--exclude=private")
    laptop.write({"new": b"new", "private": b"private"})
    renamed = f"{fixture.bucket}/renamed/"
    fixture.cluster.shoal("mv", "-r", f"{fixture.remote}/", renamed)
    laptop.start("folder", "run")
    wait_for_listing(laptop, f"moved to shoal://{renamed}")
    laptop.answer("confirm")
    wait_for_listing(laptop, "up to date")
    assert renamed in desktop.answer("confirm", desktop.sync(status=4).stderr).stdout
    desktop.remote = f"shoal://{renamed}"
    desktop.sync()
    desktop.assert_files(numbered(2) | {"new": b"new"})
    assert not fixture.objects()


def test_separate_questions(fixture: Fixture) -> None:
    """An answer covers neither another reason nor a path that began to wait after it."""
    laptop, _ = fixture.pair(numbered(12) | {".shoalignore": b"mine/"})
    laptop.write({"mine/first": b"private"})
    laptop.sync()
    fixture.put(".shoalignore", b"other/")
    laptop.delete(*numbered(11))
    laptop.sync(status=4)
    (row,) = json.loads(laptop.shoal("folder", "ls", "--json", laptop.folder).stdout)["folders"]
    assert row["state"] == "stopped" and row["hold"] == {"deletions": {"local": 0, "remote": 11}}, row
    assert [group["reason"] for group in row["waiting"]] == ["deleted-locally", "unignored"], row
    laptop.shoal("folder", "confirm", laptop.folder)
    message = laptop.sync(status=4).stderr
    laptop.shoal("folder", "confirm", laptop.folder, status=4)

    laptop.answer("confirm", message)
    laptop.write({"mine/second": b"unseen"})
    assert "not applied" in laptop.sync(status=4).stderr
    assert set(fixture.objects()) == {".shoalignore", "file11"}
    laptop.answer("confirm")
    laptop.sync()
    assert fixture.get("mine/second") == b"unseen"


def test_changing_file_is_named(fixture: Fixture) -> None:
    laptop, _ = fixture.pair(numbered(1))
    fixture.put("ready", b"ready")
    laptop.start_sync("--watch", "--settle=1h")
    laptop.wait_for_file("ready", b"ready")
    laptop.write({"unsettled.log": b"line"})
    wait_until("the name", lambda: "unsettled.log" in laptop.shoal("folder", "ls", laptop.folder).stdout)
    assert laptop.status()["activity"] != "up_to_date"


def test_unreadable_state_is_listed(fixture: Fixture) -> None:
    laptop = add_folder(fixture)
    laptop.delete(".shoal/state")
    (laptop.folder / ".shoal/state").mkdir()
    laptop.start("folder", "run")
    wait_for_listing(laptop, "cannot read")


def test_notices(fixture: Fixture) -> None:
    """A recording `notify-send` stands in for the desktop."""
    laptop = add_folder(fixture)
    notices = laptop.home / "notices"
    notices.touch()
    program = laptop.home / "notify-send"
    program.write_text('#!/bin/sh\necho "$*" >>"$HOME/notices"\n')
    program.chmod(0o755)
    laptop.variables["PATH"] = f"{laptop.home}:{os.environ['PATH']}"
    laptop.write(numbered(2) | {"<b>": b"markup"})
    laptop.start("folder", "run")
    wait_for_listing(laptop, "up to date")

    for token in fixture.cluster.query("key", "ls")["tokens"]:
        if token["user"].endswith(fixture.bucket) and "login" in token["label"]:
            fixture.cluster.shoal("key", "revoke", token["id"])
    laptop.write({"note": b"edit"})
    wait_until("the notice", lambda: "run `shoal login` again" in notices.read_text())
    laptop.shoal("login", stdin="wrong horse\n", status=5)
    laptop.shoal("login", stdin="correct horse\n")
    wait_until("the upload", lambda: fixture.get("note") == b"edit")

    laptop.shoal("folder", "pause", laptop.folder)
    laptop.delete(*laptop.files())
    laptop.shoal("folder", "resume", laptop.folder)
    wait_until("the notice", lambda: "&lt;b&gt;" in notices.read_text())
    time.sleep(NOTICE_S)
    _, question = notices.read_text().splitlines()
    laptop.answer("merge", question)
    laptop.wait_for_file("note", b"edit")
