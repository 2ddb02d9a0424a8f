"""A share stays with what was shared, while its owner renames, replaces, restores and revokes it."""

import shutil
import socket
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime

from harness.files import MIB, random_bytes
from harness.relay import Relay

from two_way.computer import Computer, numbered
from two_way.fixture import Fixture

# Too few files for a mass deletion, whose confirmation would hide a wrong plan.
FILES = numbered(2)


def give(fixture: Fixture, *flags: str) -> str:
    """Shares the fixture's remote folder with the recipient, and returns the share's id."""
    return str(fixture.cluster.query("share", "create", f"{fixture.remote}/", "--user", fixture.bucket, *flags)["id"])


def recipient(fixture: Fixture, *flags: str) -> Computer:
    """Returns the computer of a restricted user who has synced the shared folder."""
    for name, content in FILES.items():
        fixture.put(name, content)
    fixture.token = fixture.cluster.add_restricted_user(fixture.bucket)
    give(fixture, *flags)
    computer = fixture.computer("laptop")
    fixture.token = None
    computer.remote = "shoal://Shared/shared"
    computer.sync()
    computer.assert_files(FILES)
    return computer


def test_share_moves(fixture: Fixture) -> None:
    laptop = recipient(fixture, "--write")
    renamed = f"{fixture.bucket}/renamed/"
    fixture.cluster.shoal("mv", f"{fixture.remote}/file0", renamed)
    assert "being moved" in laptop.sync(status=4).stderr
    laptop.assert_files(FILES)
    fixture.cluster.shoal("mv", "-r", "--merge", f"{fixture.remote}/", renamed)
    laptop.write({"file1": b"edited"})
    laptop.sync()
    laptop.assert_files({**FILES, "file1": b"edited"})
    assert fixture.cluster.shoal("cat", f"{renamed}file1") == "edited"


def test_share_watch(fixture: Fixture) -> None:
    laptop = recipient(fixture)
    owner = fixture.computer("desktop")
    owner.remote = f"shoal://{fixture.bucket}"
    owner.sync()
    laptop.watch()
    fixture.put("before", b"before")
    laptop.wait_for_file("before", b"before")
    owner.sync()
    owner.rename("shared", "renamed")
    owner.write({"renamed/after": b"after"})
    owner.sync()
    laptop.wait_for_file("after", b"after")
    laptop.assert_files({**FILES, "before": b"before", "after": b"after"})
    assert not laptop.trashed("file0")


def test_share_emptied(fixture: Fixture) -> None:
    """Moving every file into a new folder is not a rename, so that folder stays private."""
    laptop = recipient(fixture)
    owner = fixture.computer("desktop")
    owner.remote = f"shoal://{fixture.bucket}"
    owner.sync()
    owner.write({"private/diary": b"secret"})
    for name in FILES:
        owner.rename(f"shared/{name}", f"private/{name}")
    (owner.folder / "shared").rmdir()
    owner.sync()
    laptop.sync(status=4)
    laptop.assert_files(FILES)


def test_share_nested(fixture: Fixture) -> None:
    """A share follows a folder that holds only a subfolder, but does not follow that subfolder."""
    laptop = recipient(fixture)
    for name in FILES:
        fixture.cluster.shoal("mv", f"{fixture.remote}/{name}", f"{fixture.remote}/2024/07/")
    nested = {f"2024/07/{name}": content for name, content in FILES.items()}
    owner = fixture.computer("desktop")
    owner.remote = f"shoal://{fixture.bucket}"
    owner.sync()
    owner.rename("shared", "renamed")
    owner.sync()
    laptop.sync()
    laptop.assert_files(nested)
    owner.write({"private/diary": b"secret"})
    owner.rename("renamed/2024", "private/2024")
    (owner.folder / "renamed").rmdir()
    owner.sync()
    laptop.sync(status=4)
    laptop.assert_files(nested)


def test_share_replaced(fixture: Fixture) -> None:
    laptop = recipient(fixture, "--write")
    fixture.cluster.shoal("share", "rm", give(fixture))
    assert "your files are kept" in laptop.sync(status=4).stderr
    fixture.cluster.shoal("rm", f"{fixture.remote}/file0")
    give(fixture, "--write")
    assert "shoal folder confirm" in laptop.sync(status=4).stderr
    laptop.shoal("folder", "confirm", laptop.folder)
    laptop.sync()
    laptop.assert_files(FILES)
    assert fixture.objects().keys() == FILES.keys()


def test_share_read_only(fixture: Fixture) -> None:
    laptop = recipient(fixture)
    large = random_bytes("large", 3 * MIB)
    fixture.put("large", large)
    objects = fixture.objects()
    laptop.delete("file0")
    laptop.write({"file1": b"edited"})
    assert "file1: the share is read-only" in laptop.sync(status=5).stderr
    laptop.assert_files({**FILES, "file1": b"edited", "large": large})
    assert fixture.objects() == objects
    give(fixture, "--write")
    laptop.write({"large": large + b"more"})
    laptop.sync()
    assert fixture.get("file1") == b"edited"
    assert fixture.get("large") == large + b"more"


def test_share_twice(fixture: Fixture) -> None:
    laptop = recipient(fixture)
    fixture.cluster.shoal("group", "create", "editors")
    fixture.cluster.shoal("group", "add-user", "editors", fixture.bucket)
    fixture.cluster.shoal("share", "create", f"{fixture.remote}/", "--group", "editors", "--write")
    laptop.write({"file1": b"edited"})
    laptop.sync()
    assert fixture.get("file1") == b"edited"


def test_share_handed_over(fixture: Fixture) -> None:
    """A group's share takes the place of the user's own between two syncs."""
    laptop = recipient(fixture)
    fixture.cluster.shoal("group", "create", "family")
    fixture.cluster.shoal("group", "add-user", "family", fixture.bucket)
    fixture.cluster.shoal("share", "create", f"{fixture.remote}/", "--group", "family", "--write")
    fixture.cluster.shoal("share", "rm", give(fixture))
    laptop.write({"file1": b"edited"})
    laptop.sync()
    laptop.assert_files({**FILES, "file1": b"edited"})
    assert fixture.get("file1") == b"edited"


def test_share_giver_removed(fixture: Fixture) -> None:
    laptop = recipient(fixture, "--write")
    token = fixture.cluster.add_restricted_user("leaver")
    fixture.cluster.shoal("bucket", "set", fixture.bucket, "--owner", "leaver")
    give(fixture, "--write", "--token", token)
    laptop.sync()
    assert "passed share" in fixture.cluster.shoal("user", "rm", "leaver", "--to", "admin")
    laptop.write({"file1": b"edited"})
    laptop.sync()
    laptop.assert_files({**FILES, "file1": b"edited"})
    assert fixture.get("file1") == b"edited"


def open_to_others(fixture: Fixture, name: str) -> None:
    """Shares a file or folder by link, and with a new user."""
    user = f"{fixture.bucket}-{name.strip('/').replace('/', '-')}"
    fixture.cluster.add_restricted_user(user)
    for flags in ([], ["--user", user]):
        fixture.cluster.shoal("share", "create", f"{fixture.remote}/{name}", *flags)


def assert_open(fixture: Fixture, *names: str) -> None:
    """Checks where the active links and shares lead, oldest first."""
    for route, field in (("shares", "shares"), ("file-grants", "grants")):
        rows = fixture.cluster.api("GET", f"{route}?bucket={fixture.bucket}")[field]
        found = [row["key"].removeprefix("shared/") for row in rows if row["state"] == "active"]
        assert found == list(names), f"the {route} lead to {found}"


def reuse_folder_names(fixture: Fixture, *flags: str) -> str:
    """Renames one shared folder and deletes another, and reuses both names before one sync."""
    owner = fixture.computer("desktop")
    owner.write({"client/offer": b"offer", "client/notes": b"notes", "club/list": b"list", "rival/list": b"secret"})
    owner.shoal("sync", *flags, owner.folder, owner.remote)
    for name in ("client/", "club/"):
        open_to_others(fixture, name)
    owner.rename("client", "archive")
    owner.write({"client/offer": b"private offer", "client/new": b"private"})
    shutil.rmtree(owner.folder / "club")
    owner.rename("rival", "club")
    result = owner.shoal("sync", *flags, owner.folder, owner.remote)
    assert {name: fixture.get(name) for name in fixture.objects()} == owner.files()
    return result.stderr


def test_share_name_reused(fixture: Fixture) -> None:
    warnings = reuse_folder_names(fixture, "--two-way")
    assert_open(fixture, "archive/")
    assert "club/" in warnings


def test_share_name_reused_one_way(fixture: Fixture) -> None:
    warnings = reuse_folder_names(fixture, "--delete")
    assert_open(fixture)
    assert "client/" in warnings


def test_share_recreated_one_way(fixture: Fixture) -> None:
    """A new subdirectory inherits no shares. An emptied or rebuilt one keeps them, and so does a new source."""
    owner = fixture.computer("desktop")
    owner.write({"client/offer": b"offer", "outbox/readme": b"readme", "site/index": b"old"})
    owner.shoal("sync", owner.folder, owner.remote)
    for name in ("client/", "outbox/", "site/"):
        open_to_others(fixture, name)
    for name in ("client", "outbox"):
        shutil.rmtree(owner.folder / name)
    owner.delete("site/index")
    owner.write({"outbox/readme": b"readme", "outbox/salary": b"private", "site/home": b"new"})
    assert "outbox/" in owner.shoal("sync", owner.folder, owner.remote).stderr
    owner.write({"client/offer": b"private"})
    assert "client/" in owner.shoal("sync", owner.folder, owner.remote).stderr
    shutil.rmtree(owner.folder / "site")
    owner.write({"site/index": b"rebuilt", "site/home": b"rebuilt", "site/assets/2": b"new"})
    owner.shoal("sync", owner.folder, owner.remote)
    shutil.rmtree(owner.folder)
    owner.write({"site/other": b"new"})
    owner.shoal("sync", owner.folder, owner.remote)
    assert_open(fixture, "site/")


def test_share_file_identity(fixture: Fixture) -> None:
    owner = fixture.computer("desktop")
    owner.write({"form": b"blank", "scan1": b"first", "scan2": b"second", "offer": b"offer", "pay": b"private"})
    owner.sync()
    for name in ("form", "scan1", "offer"):
        open_to_others(fixture, name)
    owner.delete("form")
    owner.rename("pay", "offer")
    owner.write({"health/claim": b"blank"})
    owner.rename("scan1", "scan0")
    owner.rename("scan2", "scan1")
    owner.sync()
    assert_open(fixture, "scan0")
    assert fixture.get("scan0") == b"first"


def send_late_changes(fixture: Fixture, new_file: str, status: int = 0) -> list[str]:
    """An offline computer changes a renamed folder whose namesake is shared. Returns where its new file arrives."""
    laptop, desktop = fixture.pair({"tax/return": b"return", "trip/a": b"a", "trip/b": b"b"})
    open_to_others(fixture, "trip/")
    laptop.write({"tax/receipt": b"private", "trip/c": b"c"})
    desktop.rename("tax", "archive")
    (desktop.folder / "best").mkdir()
    desktop.rename("trip/a", "best/a")
    desktop.sync()
    fixture.put(new_file, b"for the adviser")
    open_to_others(fixture, "tax/")
    assert "tax/" in laptop.sync(status=status).stderr
    return [name for name in fixture.objects() if name.endswith("receipt")]


def test_share_late_changes(fixture: Fixture, new_file: str = "tax/form") -> None:
    assert send_late_changes(fixture, new_file) == ["archive/receipt"]
    assert_open(fixture, "trip/", "tax/")


def test_share_late_changes_same_names(fixture: Fixture) -> None:
    test_share_late_changes(fixture, "tax/return")


def test_share_late_changes_wait_without_a_record(fixture: Fixture) -> None:
    # An unversioned bucket records no renames.
    fixture.s3("PUT", fixture.bucket)
    assert send_late_changes(fixture, "tax/form", status=4) == []
    assert_open(fixture, "trip/", "tax/")


def test_share_late_changes_end_the_shares(fixture: Fixture) -> None:
    """Without a record, a folder with the old file names could be the old one."""
    fixture.s3("PUT", fixture.bucket)
    assert send_late_changes(fixture, "tax/return") == ["tax/receipt"]
    assert_open(fixture, "trip/")


def test_share_restored(fixture: Fixture) -> None:
    owner = fixture.computer("desktop")
    owner.write({"tax/return": b"private", "trip/photo": b"photo"})
    owner.sync()
    open_to_others(fixture, "trip/")
    restore = ["restore", "-r", fixture.remote, "--at", datetime.now(UTC).isoformat(timespec="milliseconds")]
    for name in ("tax", "trip"):
        owner.rename(name, f"old-{name}")
    owner.write({"tax/return": b"for the adviser"})
    owner.sync()
    open_to_others(fixture, "tax/")
    forecast = owner.shoal(*restore, "--dry-run")
    assert_open(fixture, "old-trip/", "tax/")
    for result in (forecast, owner.shoal(*restore)):
        assert_open(fixture, "trip/")
        assert "ends the shares of shared/tax/" in result.stderr
    assert fixture.get("tax/return") == b"private"


class OvertakingRelay(Relay):
    """Runs `overtake` once, just before it forwards a move."""

    overtake: Callable[[], None] | None = None

    def forward(self, source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            while data := source.recv(1 << 16):
                if b'"op":"move"' in data and self.overtake:
                    self.overtake()
                    self.overtake = None
                target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)


def test_share_move_overtaken(fixture: Fixture) -> None:
    fixture.relay = relay = OvertakingRelay(fixture.cluster.peers[0].port, fixture.scope.stack)
    owner = fixture.computer("desktop", relayed=True)
    owner.write({"inbox/scan": b"menu", "public/hours": b"hours"})
    owner.sync()
    open_to_others(fixture, "public/")
    owner.rename("inbox/scan", "public/menu")
    relay.overtake = lambda: fixture.put("inbox/scan", b"payslip")
    assert "new-readers" in owner.sync(status=4).stderr
    assert fixture.get("inbox/scan") == b"payslip" and "public/menu" not in fixture.objects()
    assert owner.read("public/menu") == b"menu"
