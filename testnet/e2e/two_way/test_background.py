"""Watches and registered folders sync by themselves, report their state and obey the `folder` commands."""

import os
import time

from harness.processes import wait_until

from two_way.computer import Computer, numbered
from two_way.fixture import Fixture

# How long a test looks for a change that must not happen. A slow machine cannot make that fail.
QUIET_S = 2


def test_watch(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(numbered(2))
    watches = [laptop.watch(), desktop.watch()]
    laptop.write({"new/deep/file": b"created"})
    desktop.wait_for_file("new/deep/file", b"created")
    laptop.sync(status=4)
    desktop.rename("new", "moved")
    laptop.wait_for_file("moved/deep/file", b"created")
    laptop.write({"moved/deep/file": b"edited"})
    desktop.wait_for_file("moved/deep/file", b"edited")
    fixture.s3("DELETE", f"{fixture.remote}/file1")
    for computer, watch in zip((laptop, desktop), watches, strict=True):
        computer.wait_for_file("file1", None)
        computer.wait_for_activity("up_to_date")
        wait_until("the file count", lambda computer=computer: computer.status()["files"] == 2)
        watch.stop()
        computer.assert_files({"file0": b"content 0", "moved/deep/file": b"edited"})


def test_watch_outage(fixture: Fixture) -> None:
    fixture.use_own_cluster()
    (peer,) = fixture.cluster.peers
    laptop, _ = fixture.pair({"file": b"first"})
    fixture.put("file", b"second")
    watch = laptop.watch()
    laptop.wait_for_file("file", b"second")
    peer.daemon.kill()
    laptop.write({"file": b"offline edit"})
    laptop.wait_for_activity("offline")
    peer.start()
    wait_until("the upload", lambda: fixture.get("file") == b"offline edit")
    watch.stop()


def test_watch_adds_up_deletions(fixture: Fixture) -> None:
    laptop, _ = fixture.pair(numbered(14))
    watch = laptop.watch()
    laptop.delete(*numbered(9))
    wait_until("the first deletions", lambda: len(fixture.objects()) == 5)
    laptop.delete("file9", "file10")
    laptop.wait_for_activity("stopped")
    assert len(fixture.objects()) == 5
    laptop.shoal("folder", "confirm", laptop.folder)
    wait_until("the confirmed deletions", lambda: len(fixture.objects()) == 3)
    watch.stop()


def wait_for_listing(computer: Computer, text: str) -> None:
    wait_until(f"`folder ls` to show {text!r}", lambda: text in computer.shoal("folder", "ls").stdout.lower(), 0.3)


def add_folder(fixture: Fixture) -> Computer:
    """Logs in with a restricted user's password, and registers a folder with one file."""
    user = fixture.use_restricted_user()
    fixture.cluster.shoal("user", "passwd", user, stdin="correct horse\n")
    laptop = Computer(fixture.scope, "laptop", fixture.remote)
    laptop.shoal("login", *fixture.cluster.urls(), "--user", user, stdin="correct horse\n")
    laptop.write({"note": b"local"})
    laptop.shoal("folder", "add", "--no-service", laptop.folder, laptop.remote)
    return laptop


def assert_not_syncing(fixture: Fixture, computer: Computer, name: str) -> None:
    computer.write({f"{name} up": b"up"})
    fixture.put(f"{name} down", b"down")
    time.sleep(QUIET_S)
    assert f"{name} up" not in fixture.objects() and computer.read(f"{name} down") is None


def test_folder_commands(fixture: Fixture) -> None:
    laptop = add_folder(fixture)
    fixture.put("note", b"remote")
    service = laptop.start("folder", "run")
    laptop.wait_for_file("note", b"remote")
    for text in (laptop.remote, "up to date", "note (conflict "):
        wait_for_listing(laptop, text)
    assert f"{laptop.folder}: conflict: note" in laptop.log.read_text()

    laptop.shoal("folder", "pause", laptop.folder)
    wait_for_listing(laptop, "paused")
    assert_not_syncing(fixture, laptop, "held")
    laptop.shoal("folder", "resume", laptop.folder)
    laptop.wait_for_file("held down", b"down")
    wait_until("the upload", lambda: "held up" in fixture.objects())

    files = laptop.files()
    laptop.shoal("folder", "rm", laptop.folder)
    assert laptop.remote not in laptop.shoal("folder", "ls").stdout
    laptop.assert_files(files)
    assert fixture.objects().keys() == files.keys()
    assert service.wait() == 0, "the service must exit when its last folder is removed"


def test_notice_for_each_conflict(fixture: Fixture) -> None:
    laptop = add_folder(fixture)
    notices = laptop.home / "notices"
    notices.touch()
    program = laptop.home / "notify-send"
    program.write_text('#!/bin/sh\necho "$*" >>"$HOME/notices"\n')
    program.chmod(0o755)
    laptop.variables["PATH"] = f"{laptop.home}:{os.environ['PATH']}"
    fixture.put("note", b"remote")
    laptop.start("folder", "run")
    wait_until("the first notice", lambda: "note (conflict " in notices.read_text())
    with (laptop.folder / "plan").open("wb", buffering=0) as plan:
        plan.write(b"local")
        fixture.put("plan", b"remote")
    wait_until("the second notice", lambda: "plan (conflict " in notices.read_text())
    assert len(notices.read_text().splitlines()) == 2


def test_revoked_device(fixture: Fixture) -> None:
    laptop = add_folder(fixture)
    service = laptop.start("folder", "run")
    wait_until("the upload", lambda: "note" in fixture.objects())
    tokens = fixture.cluster.query("key", "ls")["tokens"]
    (token,) = (token for token in tokens if token["user"].endswith(fixture.bucket) and "login" in token["label"])
    fixture.cluster.shoal("key", "revoke", token["id"])
    assert_not_syncing(fixture, laptop, "later")
    wait_for_listing(laptop, "token")
    assert laptop.read("note") == b"local"
    laptop.shoal("login", *fixture.cluster.urls(), "--user", token["user"], stdin="correct horse\n")
    laptop.wait_for_file("later down", b"down")
    service.stop()


def test_service_installation(fixture: Fixture) -> None:
    """A recording `systemctl` stands in for the user's service manager."""
    laptop, _ = fixture.pair({"file": b"first"})
    systemctl = laptop.home / "systemctl"
    systemctl.write_text('#!/bin/sh\necho "$2" >>"$HOME/calls"\n')
    systemctl.chmod(0o755)
    laptop.variables["PATH"] = f"{laptop.home}:{os.environ['PATH']}"
    unit = laptop.home / "config/systemd/user/shoal-folders.service"
    laptop.shoal("folder", "add", "--no-service", laptop.folder, laptop.remote)
    laptop.shoal("folder", "add", laptop.folder, laptop.remote)
    assert "folder run" in unit.read_text()
    laptop.shoal("folder", "rm", laptop.folder)
    assert not unit.exists()
    assert (laptop.home / "calls").read_text().split() == ["enable", "restart", "stop", "disable"]
