"""Open files, databases, repositories and suspicious changes wait as groups, and the rest goes on."""

import os
import shutil
import sqlite3
import time
from contextlib import closing
from pathlib import Path

from harness.files import random_bytes
from harness.processes import eventually, run, wait_until

from two_way.computer import Computer, converge, numbered
from two_way.fixture import Fixture


def waiting(computer: Computer) -> set[str]:
    return {path for group in computer.status().get("waiting", []) for path in group["paths"]}


def insert(computer: Computer, label: str, crash: bool = False) -> None:
    """After a crash, the row is only in the write-ahead log."""
    lines = ["pragma journal_mode=wal;", "create table if not exists t(label);", f"insert into t values('{label}');"]
    lines += [".dbconfig no_ckpt_on_close on"] * crash
    computer.run("sqlite3", "-bail", computer.folder / "a.db", stdin="\n".join(lines))


def rows(database: Path) -> list[str]:
    assert run("sqlite3", database, "pragma integrity_check").stdout == "ok\n"
    return run("sqlite3", database, "select label from t").stdout.split()


def git(computer: Computer, *arguments: str) -> str:
    options = ["-c", "user.name=Ann", "-c", "user.email=ann@example.net", "-c", "maintenance.auto=false"]
    return computer.run("git", "-C", computer.folder / "project", *options, *arguments).stdout


def commit(computer: Computer, label: str, count: int = 1) -> None:
    computer.write({f"project/{label}{number}": f"{label} {number}".encode() for number in range(count)})
    git(computer, "init", "--quiet", "--template=", "--initial-branch=main")
    git(computer, "add", ".")
    git(computer, "commit", "--quiet", "-m", label)


def test_open_database(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"note": b"first"})
    insert(laptop, "old", crash=True)
    converge(laptop, desktop)
    with closing(sqlite3.connect(laptop.folder / "a.db", isolation_level=None)) as database:
        database.execute("select * from t").fetchall()
        # Reading folds the log into the database.
        assert rows(desktop.folder / "a.db") == ["old"]
        desktop.write({"note": b"second"})
        desktop.sync()
        laptop.sync(status=4)
        assert "a.db" in waiting(laptop) and laptop.read("note") == b"second"
        database.execute("insert into t values('new')")
    converge(laptop, desktop)
    assert ["old", "new"] in [rows(path) for path in desktop.folder.glob("*.db")]


def test_database_open_by_another_user(fixture: Fixture) -> None:
    """If the tests run as root, the laptop's user cannot inspect the writer, as with a container."""
    laptop, desktop = fixture.pair({"note": b"note"})
    laptop.drop_privileges(61_000)
    insert(laptop, "old", crash=True)
    converge(laptop, desktop)
    with closing(sqlite3.connect(laptop.folder / "a.db", isolation_level=None)) as database:
        database.execute("select * from t").fetchall()
        assert rows(desktop.folder / "a.db") == ["old"]
        desktop.sync()
        laptop.sync(status=4)
        for _ in range(50):
            database.execute("insert into t values('new')")
    converge(laptop, desktop)
    assert ["old"] + ["new"] * 50 in [rows(path) for path in desktop.folder.glob("*.db")]


def test_database_conflict(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"note": b"note"})
    insert(laptop, "old")
    converge(laptop, desktop)
    insert(laptop, "laptop")
    insert(desktop, "desktop", crash=True)
    converge(laptop, desktop)
    assert sorted(rows(path) for path in laptop.folder.glob("*.db")) == [["old", "desktop"], ["old", "laptop"]]


def test_incomplete_database(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"note": b"note"})
    insert(laptop, "row", crash=True)
    laptop.sync()
    fixture.cluster.shoal("rm", f"{fixture.remote}/a.db-wal")
    desktop.sync(status=4)
    desktop.assert_files({"note": b"note"})
    laptop.answer("merge", laptop.sync(status=4).stderr)
    converge(laptop, desktop)
    assert rows(desktop.folder / "a.db") == ["row"]


def test_log_from_another_client(fixture: Fixture) -> None:
    """The other client's log belongs to an earlier state of the database."""
    laptop, desktop = fixture.pair({"note": b"note"})
    insert(laptop, "old")
    converge(laptop, desktop)
    insert(desktop, "stale", crash=True)
    insert(laptop, "new")
    laptop.sync()
    fixture.put("a.db-wal", desktop.read("a.db-wal"))
    laptop.answer("merge", laptop.sync(status=4).stderr)
    laptop.sync()
    assert rows(laptop.folder / "a.db") == ["old", "new"] and "a.db-wal" not in fixture.objects()


def test_open_log(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"log": b"1", "note": b"note"})
    with (laptop.folder / "log").open("ab", buffering=0) as log:
        desktop.delete("log")
        desktop.sync()
        laptop.sync(status=4)
        log.write(b"2")
        converge(laptop, desktop, {"log": b"12", "note": b"note"})


def test_document_being_saved(fixture: Fixture) -> None:
    """During a save, only its lock file shows that LibreOffice uses a document. A stale one holds nothing."""
    laptop, desktop = fixture.pair({"a/letter": b"old", "crashed": b"old"})
    laptop.write({"a/.~lock.letter#": b"ann", ".~lock.crashed#": b"ann"})
    os.utime(laptop.folder / ".~lock.crashed#", (0, time.time() - 3600))
    desktop.write({"a/letter": b"desktop", "crashed": b"new"})
    desktop.sync()
    laptop.sync(status=4)
    assert waiting(laptop) == {"a/letter"} and laptop.read("crashed") == b"new"
    laptop.write({"a/letter": b"laptop"})
    laptop.delete("a/.~lock.letter#", ".~lock.crashed#")
    converge(laptop, desktop)
    assert set(desktop.files().values()) == {b"desktop", b"laptop", b"new"}


def test_repository(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"note": b"note"})
    commit(laptop, "first", count=30)
    converge(laptop, desktop)
    for label, order in (("second", (desktop, laptop)), ("third", (laptop, desktop))):
        git(desktop, "status")
        commit(laptop, label)
        git(laptop, "gc", "--quiet")
        converge(*order)
        assert not laptop.conflicts() and not git(laptop, "--no-optional-locks", "status", "--porcelain")
    git(laptop, "switch", "--quiet", "--orphan", "empty")
    converge(laptop, desktop)
    assert desktop.read("project/first0") is None

    commit(laptop, "laptop")
    commit(desktop, "desktop")
    converge(laptop, desktop)
    subjects = []
    for repository in sorted(laptop.folder.glob("project/.git*")):
        run("git", "--git-dir", repository, "fsck", "--strict")
        subjects += run("git", "--git-dir", repository, "log", "--format=%s").stdout.split()
    assert subjects == ["laptop", "desktop"], subjects
    assert "conflict" not in git(desktop, "clean", "-nd")
    laptop.rename("project", "renamed")
    for computer in (laptop, desktop):
        summary = computer.sync_json()
        assert summary["moved"] and not summary["transferred"], summary
    converge(laptop, desktop)


def test_packed_objects_are_not_moved_to_a_copy(fixture: Fixture) -> None:
    """Each directory of loose objects seems to have moved to the copy, but the desktop's commit still needs it."""
    laptop, desktop = fixture.pair({"note": b"note"})
    commit(laptop, "first")
    converge(laptop, desktop)
    shutil.copytree(laptop.folder / "project", laptop.folder / "copy")
    git(laptop, "gc", "--quiet")
    commit(desktop, "second")
    converge(laptop, desktop)
    repositories = [*desktop.folder.glob("project/.git*"), desktop.folder / "copy/.git"]
    assert len(repositories) == 3, repositories
    for repository in repositories:
        run("git", "--git-dir", repository, "fsck", "--strict")


def test_fetch_beside_commit(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"note": b"note"})
    origin = fixture.computer("origin")
    commit(origin, "first")
    git(origin, "branch", "merged")
    laptop.run("git", "clone", "--template=", origin.folder / "project", laptop.folder / "project")
    git(origin, "branch", "--delete", "merged")
    converge(laptop, desktop)
    for label, order in (("a", (desktop, laptop)), ("b", (laptop, desktop)), ("c", (desktop, laptop))):
        commit(origin, f"upstream-{label}")
        git(origin, "tag", f"tag-{label}")
        git(desktop, "fetch", "--prune")
        git(desktop, "status")
        if label == "c":
            git(laptop, "switch", "--create", "topic")
        commit(laptop, label)
        git(laptop, "repack", "-ad")
        converge(*order)
        assert not laptop.conflicts() and not git(desktop, "--no-optional-locks", "status", "--porcelain")
        git(desktop, "fsck", "--strict")
        subjects = [git(desktop, "log", "-1", "--format=%s", ref) for ref in ("HEAD", "origin/main", f"tag-{label}")]
        assert subjects == [f"{label}\n", f"upstream-{label}\n", f"upstream-{label}\n"]

    desktop.write({"project/staged": b"staged"})
    git(desktop, "add", "staged")
    commit(laptop, "last")
    converge(laptop, desktop)
    assert laptop.conflicts(), "staging is not a fetch"


def test_tags_deleted_by_another_client(fixture: Fixture) -> None:
    """A mount or a network drive deletes a tag's file, and writes nothing."""
    laptop = fixture.computer("laptop")
    commit(laptop, "first")
    for tag in "ab":
        git(laptop, "tag", tag)
    laptop.sync()
    for tag, remaining in (("a", ["b"]), ("b", ["c"]), ("c", [])):
        if tag == "b":
            fixture.put("project/.git/refs/tags/c", fixture.get("project/.git/refs/tags/b"))
        fixture.cluster.shoal("rm", f"{fixture.remote}/project/.git/refs/tags/{tag}")
        for computer in (laptop, fixture.computer(f"new-{tag}")):
            computer.sync()
            assert git(computer, "tag").split() == remaining
    needed = next(name for name in fixture.objects() if "/objects/" in name)
    fixture.cluster.shoal("rm", f"{fixture.remote}/{needed}")
    laptop.sync(status=4)
    git(laptop, "fsck", "--strict")


def test_bare_repository(fixture: Fixture) -> None:
    """One branch is a file where the other needs a directory."""
    laptop, desktop = fixture.pair({"note": b"note"})
    commit(laptop, "first")
    git(laptop, "clone", "--quiet", "--bare", "--template=", ".", "../hub")
    converge(laptop, desktop)
    for computer, branch in ((laptop, "x"), (desktop, "x/y")):
        git(computer, "--git-dir=../hub", "branch", branch)
    converge(laptop, desktop)
    copies = sorted(laptop.folder.glob("hub*"))
    assert [git(laptop, f"--git-dir={path}", "branch", "--list", "x*").strip() for path in copies] == ["x", "x/y"]


def test_slow_deletion_merged(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(numbered(20))
    watch = laptop.watch()
    laptop.delete(*numbered(8))
    wait_until("the first deletions to be sent", lambda: len(fixture.objects()) == 12)
    watch.kill()
    desktop.sync()
    laptop.delete(*laptop.files())
    laptop.write({"new": b"new"})
    message = laptop.sync(status=4).stderr
    assert "new" in fixture.objects()
    laptop.answer("merge", message)
    converge(laptop, desktop, numbered(20) | {"new": b"new"})


def test_rewrites_beside_other_work(fixture: Fixture) -> None:
    """A repository does not hide the damage, and undoing it spares an edit from another hour."""
    laptop, desktop = fixture.pair(numbered(12) | {"thesis": b"draft"})
    commit(laptop, "first", count=6)
    laptop.sync()
    laptop.write({"thesis": b"final"})
    expected = laptop.files()
    for name in numbered(12):
        laptop.write({name: b"noise"})
        os.utime(laptop.folder / name, (0, time.time() + 3600))
    laptop.answer("merge", laptop.sync(status=4).stderr)
    converge(laptop, desktop, expected)


def test_deletion_beside_a_checkout(fixture: Fixture) -> None:
    laptop, _ = fixture.pair({"note": b"note"})
    commit(laptop, "first")
    untracked = {f"project/{name}": content for name, content in numbered(30).items()}
    laptop.write(untracked)
    laptop.sync()
    git(laptop, "switch", "--quiet", "--create", "other")
    laptop.delete(*untracked)
    laptop.sync(status=4)
    assert waiting(laptop) == set(untracked)


def test_deleted_objects(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({"note": b"note"})
    for label in "abcdefghijkl":
        commit(laptop, label)
    laptop.sync()
    shutil.rmtree(laptop.folder / "project/.git/objects")
    laptop.answer("merge", laptop.sync(status=4).stderr)
    converge(laptop, desktop)
    git(desktop, "fsck", "--strict")


def test_backdated_rewrites(fixture: Fixture) -> None:
    """Older times are a restore only if the bucket had that content."""
    laptop, desktop = fixture.pair(numbered(12))
    for contents, modified, status in ((dict.fromkeys(numbered(12), b"noise"), 2e8, 4), (numbered(12), 1e8, 0)):
        laptop.write(contents)
        for name in contents:
            os.utime(laptop.folder / name, (0, modified))
        laptop.sync("--max-delete=12")
        message = desktop.sync(status=status).stderr
        desktop.assert_files(numbered(12))
        if status:
            desktop.answer("confirm", message)
            converge(laptop, desktop, contents)


def test_receiver_puts_back(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair(numbered(12))
    watch = laptop.watch()
    for name in numbered(12):
        fixture.put(name, b"")
        if name == "file2":
            laptop.wait_for_file(name, b"")
    wait_until("the laptop to hold every file", lambda: waiting(laptop) == set(numbered(12)))
    eventually(lambda: laptop.assert_files(numbered(12)))
    watch.stop()
    laptop.answer("merge")
    converge(laptop, desktop, numbered(12))


def test_unignored(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({".shoalignore": b"mine/\n", "note": b"note"})
    laptop.write({"mine/salary": b"secret"})
    desktop.delete(".shoalignore")
    desktop.sync()
    for _ in range(2):
        laptop.sync(status=4)
        assert set(fixture.objects()) == {"note"} and waiting(laptop) == {"mine/salary"}
    laptop.rename("mine", "renamed")
    laptop.answer("confirm", laptop.sync(status=4).stderr)
    converge(laptop, desktop, {"renamed/salary": b"secret", "note": b"note"})


def test_renamed_directory(fixture: Fixture) -> None:
    laptop, desktop = fixture.pair({".shoalignore": b"/diary/key\n", "diary/2026/entry": b"entry"})
    laptop.write({"diary/key": b"secret"})
    inode = (laptop.folder / "diary").stat().st_ino
    desktop.rename("diary", "journal")
    desktop.sync()
    laptop.sync(status=4)
    assert (laptop.folder / "journal").stat().st_ino == inode and waiting(laptop) == {"journal/key"}


def test_outdated_copy(fixture: Fixture) -> None:
    laptop, _ = fixture.pair(numbered(3) | {"old/file": b"moved"})
    new = fixture.computer("new")
    shutil.copytree(laptop.folder, new.folder)
    new.write({"own": b"own"})
    laptop.rename("old", "renamed")
    laptop.delete("file0")
    laptop.write({"file1": b"edit"})
    laptop.sync()
    new.sync(status=4)
    assert waiting(new) == {"file0", "file1", "old/file"} and "own" in fixture.objects()
    new.answer("confirm")
    converge(new, laptop, laptop.files() | {"own": b"own"})
    assert "old" not in new.paths()


def test_new_file_passes(fixture: Fixture) -> None:
    laptop, _ = fixture.pair({"note": b"note"})
    laptop.write({"film": random_bytes("film", 40 << 20)})
    laptop.start_sync("--watch", "--limit-upload=2MiB")
    wait_until("the upload to begin", lambda: laptop.status().get("done_bytes"))
    laptop.write({"photo": random_bytes("photo", 5 << 20)})
    wait_until("the photo to be stored", lambda: "photo" in fixture.objects())
    assert "film" not in fixture.objects()
