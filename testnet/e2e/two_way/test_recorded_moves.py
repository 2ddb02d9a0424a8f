"""Offline work follows the moves that the cluster has recorded, and never equal content."""

import json
import os
import shutil
from functools import partial

from two_way.computer import Computer, converge
from two_way.fixture import Fixture
from two_way.test_groups import commit, git, waiting
from two_way.test_late_edits import link

TEMPLATE = {"form": b"form", ".nomedia": b""}


def folders(*names: str) -> dict[str, bytes]:
    return {f"{name}/{file}": content for name in names for file, content in TEMPLATE.items()}


def copy(computer: Computer, old: str, new: str) -> None:
    shutil.copytree(computer.folder / old, computer.folder / new)


def moves(computer: Computer) -> list[tuple[str | None, str, str | None]]:
    (row,) = json.loads(computer.shoal("folder", "ls", "--json", computer.folder).stdout)["folders"]
    listed = " ".join(computer.shoal("folder", "ls", computer.folder).stdout.split())
    assert all(move["message"] in listed for move in row["moves"]), listed
    return [(move["old_path"], move["path"], move["moved_to"]) for move in row["moves"]]


def rename_beside_a_copy(fixture: Fixture, through: str, new_folder: str = "Jones") -> None:
    laptop, desktop = fixture.pair(folders("Template", "Smith"))
    laptop.write({"Smith/contract": b"contract"})
    if through == "sync":
        desktop.rename("Smith", "Smith 2031")
    elif through == "mv":
        fixture.cluster.shoal("mv", "-r", f"{fixture.remote}/Smith", f"{fixture.remote}/Smith 2031")
        desktop.sync()
    else:
        url = f"{fixture.cluster.peers[0].url}/dav/{fixture.remote}"
        command = ["curl", "-sS", "--fail-with-body", "-u", f"admin:{fixture.cluster.token}", "-X", "MOVE"]
        desktop.run(*command, "-H", f"Destination: {url}/Smith%202031/", f"{url}/Smith/")
        desktop.sync()
    copy(desktop, "Template", new_folder)
    desktop.sync()
    assert "Smith/contract is now in Smith 2031/contract" in laptop.sync().stderr
    converge(laptop, desktop, folders("Template", "Smith 2031", new_folder) | {"Smith 2031/contract": b"contract"})
    assert moves(laptop) == [("Smith/contract", "Smith 2031/contract", None)]


test_renamed_by_sync = partial(rename_beside_a_copy, through="sync")
test_renamed_by_mv = partial(rename_beside_a_copy, through="mv")
test_renamed_by_webdav = partial(rename_beside_a_copy, through="webdav")
test_renamed_and_name_reused = partial(rename_beside_a_copy, through="sync", new_folder="Smith")


def test_deleted_beside_a_copy(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(folders("Smith") | {"note": b"note"})
    work = {"Smith/form": b"filled in", "Smith/scan": b"scan"}
    laptop.write(work)
    copy(desktop, "Smith", "Jones")
    shutil.rmtree(desktop.folder / "Smith")
    converge(desktop, laptop, folders("Jones") | work | {"note": b"note"})
    assert moves(laptop) == [(None, "Smith/", None)]


def test_merged_folder(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(folders("Smith") | {"note": b"note"})
    laptop.write({"Smith/scan": b"scan"})
    fixture.put("All/other", b"other")
    fixture.cluster.shoal("mv", "-r", "--merge", f"{fixture.remote}/Smith", f"{fixture.remote}/All")
    converge(laptop, desktop, folders("All") | {"All/other": b"other", "Smith/scan": b"scan", "note": b"note"})


def test_ignored_file_beside_a_backup(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(folders("site") | {".shoalignore": b".env\n"})
    laptop.write({"site/.env": b"key"})
    watch = laptop.watch()
    laptop.wait_for_activity("up_to_date")
    copy(desktop, "site", "backup")
    desktop.rename("site", "shop")
    desktop.sync()
    laptop.wait_for_file("shop/.env", b"key")
    watch.stop()
    assert "site" not in laptop.paths() and "shop/.env" not in fixture.objects()


def test_nested_and_chained_renames(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(folders("a", "a/sub", "c"))
    laptop.write({"a/1": b"1", "a/sub/2": b"2", "c/3": b"3", "c/form": b"4"})
    for old, new in (("a/sub", "a/inner"), ("a", "b"), ("c", "a"), ("b/inner", "d")):
        desktop.rename(old, new)
        desktop.sync()
    converge(laptop, desktop, folders("a", "b", "d") | {"b/1": b"1", "d/2": b"2", "a/3": b"3", "a/form": b"4"})


def test_reused_file_name(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(folders("Smith", "Jones") | {"offer": b"blank"})
    link(fixture, "Jones/")
    laptop.write({"offer": b"for Smith"})
    for name in ("Smith", "Jones"):
        desktop.rename("offer", f"{name}/offer")
        desktop.sync()
        desktop.write({"offer": b"blank"})
        desktop.sync()
    offers = {"Smith/offer": b"for Smith", "Jones/offer": b"blank", "offer": b"blank"}
    converge(laptop, desktop, folders("Smith", "Jones") | offers)
    assert moves(laptop) == [("offer", "Smith/offer", None)]


def commit_beside_a_rename(fixture: Fixture, is_recorded: bool) -> None:
    if not is_recorded:
        fixture.s3("PUT", fixture.bucket)
    laptop, desktop = fixture.pair({})
    commit(laptop, "first")
    git(laptop, "branch", "old")
    converge(laptop, desktop)
    commit(laptop, "second")
    git(desktop, "branch", "-d", "old")
    desktop.rename("project", "app")
    desktop.sync()
    assert "conflict" in laptop.sync().stderr
    converge(laptop, desktop)
    assert ("project" in laptop.paths()) != is_recorded
    assert is_recorded or (None, "project/.git/", None) in moves(laptop)


test_commit_follows = partial(commit_beside_a_rename, is_recorded=True)
test_commit_that_cannot_follow = partial(commit_beside_a_rename, is_recorded=False)


def test_two_folders_get_one_name(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"Open/menu": b"menu", "Private/diary": b"diary"})
    link(fixture, "Open/")
    desktop.rename("Open", "2031")
    desktop.sync()
    laptop.rename("Private", "2031")
    laptop.write({"2031/new": b"new"})
    for _ in range(2):
        message = laptop.sync(status=4).stderr
        assert fixture.objects().keys() == {"2031/menu", "Private/diary"} and "2031/new" in waiting(laptop)
    laptop.answer("confirm", message)
    converge(laptop, desktop, {"2031/menu": b"menu", "2031/diary": b"diary", "2031/new": b"new"})


def test_one_folder_gets_two_names(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(folders("old"))
    desktop.rename("old", "desk")
    laptop.rename("old", "lap")
    converge(desktop, laptop, folders("desk", "lap"))
    assert moves(laptop) == [("old/", "lap/", "desk/")]


def test_swapped_folders(fixture: Fixture) -> None:
    """Neither directory can move, so the work must not replace an equal file or reach the other's link."""
    laptop, desktop = fixture.pair(folders("a", "b"))
    laptop.write({"a/form": b"filled in", "a/new": b"new", "b/other": b"other"})
    for old, new in (("a", "c"), ("b", "a"), ("c", "b")):
        desktop.rename(old, new)
        desktop.sync()
    converge(laptop, desktop)
    assert laptop.read("a/form") == b"form" and (None, "a/", "b/") in moves(laptop)
    laptop.assert_keeps(b"filled in", b"new", b"other")


def test_recipient(fixture: Fixture) -> None:
    owner = fixture.computer("owner")
    owner.write(folders("a", "b"))
    owner.sync()
    user = f"user-{fixture.bucket}"
    fixture.token = fixture.cluster.add_restricted_user(user)
    fixture.cluster.shoal("share", "create", f"{fixture.remote}/", "--user", user, "--write")
    editor = fixture.computer("editor")
    editor.remote = "shoal://Shared/shared"
    editor.sync()
    for mover, worker, name in ((owner, editor, "a"), (editor, owner, "b")):
        worker.write({f"{name}/new": b"new"})
        mover.rename(name, name * 2)
        converge(mover, worker)
    owner.assert_files(folders("aa", "bb") | {"aa/new": b"new", "bb/new": b"new"})


def test_unusual_renames(fixture: Fixture) -> None:
    """The directory's identity decides: beside hard links, after a save, and with many empty folders."""
    laptop, desktop = fixture.pair({f"{name}/form": name.encode() for name in "abc"})
    for number in range(300):
        (desktop.folder / f"c/{number}").mkdir()
    converge(desktop, laptop)
    laptop.write({"a/form": b"edit", "b/new": b"new", "c/new": b"new"})
    shutil.copytree(desktop.folder / "a", desktop.folder / "backup", copy_function=os.link)
    for name in "abc":
        desktop.rename(name, f"z{name}")
    desktop.delete("zb/form")
    desktop.write({"zb/form": b"saved"})
    renamed = {"za/form": b"edit", "zb/form": b"saved", "zb/new": b"new", "zc/form": b"c", "zc/new": b"new"}
    converge(desktop, laptop, renamed | {"backup/form": b"a"})


def rotate(fixture: Fixture, is_recorded: bool) -> None:
    laptop, desktop = fixture.pair({"current/x": b"2", "previous/x": b"1", "note": b"note"})
    laptop.write({"current/contract": b"contract"})
    shutil.rmtree(desktop.folder / "previous")
    if is_recorded:
        desktop.sync()
    desktop.rename("current", "previous")
    desktop.write({"current/z": b"3"})
    desktop.sync()
    link(fixture, "current/")
    laptop.sync(status=0 if is_recorded else 4)
    expected = {"current/z", "previous/x", "note"} | ({"previous/contract"} if is_recorded else set())
    assert fixture.objects().keys() == expected and laptop.read("previous/x") == b"2"


test_rotation = partial(rotate, is_recorded=True)
test_rotation_in_one_sync = partial(rotate, is_recorded=False)


def test_edit_beside_a_new_file(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"a/y": b"y", "o/k": b"k"})
    laptop.write({"a/y": b"edit", "a/new": b"new"})
    desktop.rename("a/y", "o/y")
    (desktop.folder / "a").rmdir()
    converge(desktop, laptop, {"o/y": b"edit", "o/k": b"k", "a/new": b"new"})


def test_watch_during_a_long_rename(fixture: Fixture) -> None:
    """A watch may see the subfolders leave one after another."""
    files = {f"{number // 100}/{number}": str(number).encode() for number in range(228)}
    laptop, desktop = fixture.pair({f"old/{name}": content for name, content in files.items()})
    watch = laptop.watch()
    laptop.wait_for_activity("up_to_date")
    desktop.rename("old", "new")
    desktop.sync()
    for name, content in files.items():
        laptop.wait_for_file(f"new/{name}", content)
    laptop.wait_for_activity("up_to_date")
    watch.stop()
    converge(laptop, desktop, {f"new/{name}": content for name, content in files.items()})
    assert "old" not in laptop.paths()


def test_renamed_beside_a_swap_file(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(folders("Old"))
    laptop.write({"Old/draft": b"draft"})
    desktop.rename("Old", "New")
    desktop.sync()
    with (laptop.folder / "Old/.draft.swp").open("wb"):
        laptop.sync(status=4)
        assert waiting(laptop) == {"Old/.draft.swp"} and set(fixture.objects()) == set(folders("New"))
    laptop.delete("Old/.draft.swp")
    converge(laptop, desktop, folders("New") | {"New/draft": b"draft"})
    assert not (desktop.folder / "Old").exists()
