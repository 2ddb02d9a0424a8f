"""A recipient syncs a shared folder while its owner renames it, changes the access and revokes it."""

from harness.files import MIB, random_bytes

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
    fixture.cluster.shoal("mv", "-r", f"{fixture.remote}/", renamed)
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
