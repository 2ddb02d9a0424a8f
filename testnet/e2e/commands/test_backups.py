"""A backup restores what it was given, and a one-way transfer destroys nothing without a trace."""

import os
import re
import shutil
import socket
import stat
from pathlib import Path
from random import Random
from typing import NamedTuple

from harness.processes import run

from commands.suite import Person

NAMES = ["a", "b", "c.txt", "d e", ".f", "größe", "x~", "#y#"]
FILE_MODES = [0o644, 0o600, 0o755, 0o700, 0o640, 0o444, 0o400, 0o664, 0o666]
FOLDER_MODES = [0o755, 0o755, 0o700, 0o750, 0o775]
TARGETS = ["a", "../b", "missing", ".", "/etc/hostname", "../../../outside", "a/../b"]


class Entry(NamedTuple):
    kind: int
    content: bytes
    mode: int
    modified: int


def tree(root: Path) -> dict[str, Entry]:
    """Describes a directory and everything in it, except the state of a sync."""
    found = {}
    pending = [root]
    while pending:
        path = pending.pop()
        facts = path.lstat()
        content = b""
        if path.is_symlink():
            content = os.fsencode(os.readlink(path))
        elif path.is_dir():
            pending += [child for child in path.iterdir() if child.name != ".shoal"]
        else:
            content = path.read_bytes()
        entry = Entry(stat.S_IFMT(facts.st_mode), content, stat.S_IMODE(facts.st_mode), facts.st_mtime_ns)
        found[str(path.relative_to(root))] = entry
    return found


def grow(random: Random, directory: Path, depth: int = 0) -> None:
    """Adds, replaces and removes random entries."""
    for name in random.sample(NAMES, random.randrange(2 if depth == 0 else 0, 6)):
        path = directory / name
        if path.is_dir() and not path.is_symlink():
            if random.random() < 0.7:
                path.chmod(random.choice(FOLDER_MODES))
                grow(random, path, depth + 1)
                continue
            shutil.rmtree(path)
        path.unlink(missing_ok=True)
        match random.choice(["file", "file", "link", "folder" if depth < 2 else "file", "nothing"]):
            case "file":
                path.write_bytes(random.randbytes(random.choice([0, 1, 300, 300, 300, (1 << 20) + 1])))
                path.chmod(random.choice(FILE_MODES))
            case "link":
                path.symlink_to(random.choice(TARGETS))
            case "folder":
                path.mkdir()
                path.chmod(random.choice(FOLDER_MODES))
                grow(random, path, depth + 1)
            case _:
                continue
        os.utime(path, ns=(0, random.randrange(2 * 10**18)), follow_symlinks=False)


def assert_restored(source: Path, copy: Path, is_exact: bool, context: object, is_new: bool = True) -> None:
    expected, actual = tree(source), tree(copy)
    assert actual.keys() == expected.keys(), (context, actual.keys() ^ expected.keys())
    for path, entry in expected.items():
        found = actual[path]
        assert found[:2] == entry[:2], (context, path)
        if is_new or path != ".":
            assert not is_exact or found[2:] == entry[2:], (context, path, found[2:], entry[2:])
        if is_new:
            modes = (context, path, oct(found.mode), oct(entry.mode))
            assert found.mode & ~entry.mode == 0 and found.mode & 0o700 == entry.mode & 0o700, modes


def test_random_trees(ann: Person) -> None:
    for seed in range(40 if ann.full else 4):
        random = Random(seed)
        source = ann.directory / f"tree{seed}"
        source.mkdir(random.choice(FOLDER_MODES))
        grow(random, source)
        (source / "locked/empty").mkdir(parents=True)
        (source / "locked").chmod(0o555)
        remote = f"shoal://{ann.home}/{source.name}"
        is_exact, *store = [
            (True, "backup", source, "--to", f"shoal://{ann.home}/"),
            (False, "sync", source, remote),
            (False, "upload", source, "--to", remote),
            (True, "upload", source, "--to", remote, "--preserve"),
        ][seed % 4]
        ann.shoal(*store)
        ann.shoal("sync", remote, f"{remote}-mirror")
        restores = [("sync", remote), ("download", "-r", remote, "-o"), ("sync", f"{remote}-mirror")]
        for number, restore in enumerate(restores):
            for options in [[], ["--preserve"]]:
                copy = ann.directory / f"copy{seed}-{number}-{len(options)}"
                os.umask(random.choice([0o022, 0o077]))
                ann.shoal(*restore, copy, *options)
                os.umask(0o022)
                assert_restored(source, copy, is_exact and bool(options), (seed, restore, options))
        copy = ann.directory / f"copy{seed}-0-1"
        for _ in range(2):
            before = tree(copy)
            grow(random, source)
            ann.shoal("sync", "--preserve", "--delete", "--trust-source", source, remote)
            ann.shoal("sync", "--preserve", "--delete", remote, copy)
            assert_restored(source, copy, True, seed, is_new=False)
            trashed = {entry[:2] for batch in copy.glob(".shoal/trash/*") for entry in tree(batch).values()}
            for path in before.keys() - tree(copy).keys():
                assert before[path].kind == stat.S_IFDIR or before[path][:2] in trashed, (seed, path)
        for sides in [(source, remote), (remote, copy)]:
            assert ann.shoal("sync", "--preserve", *sides).stdout.startswith("0 transferred"), (seed, sides)


def test_git_repository(ann: Person) -> None:
    def git(directory: str, *arguments: str) -> str:
        identity = ["-c", "user.name=ann", "-c", "user.email=ann@example.org"]
        return run("git", *identity, *arguments, cwd=ann.directory / directory).stdout

    ann.write("project/run.sh").chmod(0o755)
    (ann.directory / "project/latest").symlink_to("run.sh")
    for arguments in [["init"], ["add", "."], ["commit", "-m", "First"], ["branch", "fix/a"]]:
        git("project", *arguments)
    # The second run finds the branches packed, and their old files in the copy.
    for _ in range(2):
        ann.shoal("backup", "project", "--to", "Backups")
        ann.shoal("sync", "project", "shoal://Mirror", "--delete")
        git("project", "commit", "--allow-empty", "-m", "More")
        git("project", "gc")
    ann.shoal("backup", "project", "--to", "Backups")
    ann.shoal("download", "Backups/project", "restored")
    git("restored", "fsck", "--strict")
    assert git("restored", "status", "--porcelain") == ""
    assert git("restored", "show-ref", "--head") == git("project", "show-ref", "--head")


def test_changed_kinds(ann: Person) -> None:
    backup = ["backup", "work", "--to", "."]
    old = [ann.write("work/was-folder/file"), ann.write("work/was-file")]
    ann.shoal(*backup)
    shutil.rmtree(old[0].parent)
    old[1].unlink()
    ann.write("work/was-folder")
    ann.write("work/was-file/file")
    commands = re.findall("`shoal (.*?)`", ann.shoal(*backup, status=4).stderr)
    assert len(commands) == 2, commands
    for command in commands:
        ann.shoal(*command.split())
    ann.shoal("check", "work", "shoal://./work")
    ann.shoal(*backup)


def test_wrong_sides(ann: Person) -> None:
    backup = ["backup", "Documents", "--to", f"{ann.home}/"]
    ann.write("Documents/plan", "first")
    (ann.directory / "Documents").chmod(0o700)
    ann.shoal(*backup)

    ann.write("Wrong/only-copy", "precious")
    (ann.directory / "Wrong/link").symlink_to("only-copy")
    mistake = ["sync", f"shoal://{ann.home}/Documents", "Wrong", "--delete"]
    assert "no file in common" in ann.shoal(*mistake, status=4).stderr
    assert ".shoal/trash" in ann.shoal(*mistake, "--trust-source").stderr
    assert [it.read_text() for it in ann.directory.glob("Wrong/.shoal/trash/*/only-copy")] == ["precious"]
    assert (ann.directory / "Wrong/link").is_symlink()

    (ann.directory / "Documents").rename(ann.directory / "Unmounted")
    (ann.directory / "Documents").mkdir()
    assert "is empty" in ann.shoal(*backup, status=4).stderr
    ann.shoal("download", "-r", f"{ann.home}/Documents", "-o", "restored")
    assert tree(ann.directory / "restored")["."].mode == 0o700

    ann.write("Documents/plan", "from the second computer")
    second = {"HOME": str(ann.scope.directory)}
    assert "backup of another directory" in ann.shoal(*backup, status=4, **second).stderr
    assert ann.shoal("cat", f"{ann.home}/Documents/plan").stdout == "first"
    ann.shoal(*backup, "--trust-source", **second)
    ann.shoal(*backup, **second)
    ann.shoal(*backup, status=4)


def test_left_out(ann: Person) -> None:
    remote = f"shoal://{ann.home}/work"
    for path in ["work/kept", "work/old.log", "work/sub/secret", "work/sub/kept"]:
        ann.write(path)
    ann.shoal("sync", "work", remote)
    ann.write("work/.shoalignore", "*.log\r\n")
    ann.write("work/sub/.shoalignore", "/secret\n")
    (ann.directory / "work/old.log").rename(ann.directory / "work/new.log")
    ann.write("work/build/out")
    for number, command in enumerate([["upload", "work", "--to"], ["backup", "work", "--to"], ["sync", "work"]]):
        result = ann.shoal(*command, f"{remote}{number}/", "--exclude", "build/")
        assert "left out build/, new.log, sub/secret" in result.stdout + result.stderr
        listed = ann.shoal("ls", "-r", f"{remote}{number}/").stdout
        assert "kept" in listed and not any(word in listed for word in [".log", "secret", "build"])
    # A stored ignore file neither deletes what it matches nor keeps it from a restore.
    ann.shoal("sync", "--delete", "work", remote)
    for _ in range(2):
        ann.shoal("sync", "--delete", remote, "restored")
        (ann.directory / "restored/old.log").unlink()
        (ann.directory / "restored/sub/secret").unlink()

    with socket.socket(socket.AF_UNIX) as agent:
        agent.bind(f"/proc/self/fd/{os.open(ann.directory / 'work', os.O_PATH)}/agent")
        assert "socket" in ann.shoal("sync", "work", remote).stderr
    os.mkfifo(ann.directory / "work/queue")
    assert "FIFO" in ann.shoal("sync", "work", remote, status=4).stderr
    ann.shoal("sync", "work", remote, "--exclude", "queue")

    # The directory has moved to another disk.
    (ann.directory / "work/sub").rename(ann.directory / "moved")
    (ann.directory / "work/sub").symlink_to("../moved")
    refused = ann.shoal("sync", "--delete", "work", remote, "--exclude", "queue", status=4)
    assert "--follow-symlinks" in refused.stderr
    ann.shoal("stat", f"{remote}/sub/kept")


def test_empty_input(ann: Person) -> None:
    name = f"{ann.home}/db.sql"
    ann.shoal("upload", "-", "--to", name, stdin="dump")
    for command in [["upload", "-", "--to", name], ["update", "-", name]]:
        assert "--force" in ann.shoal(*command, status=4).stderr
    assert ann.shoal("cat", name).stdout == "dump"
    ann.shoal("upload", "-", "--to", name, "--force")
    assert ann.shoal("cat", name).stdout == ""


def test_planted_symlinks(ann: Person) -> None:
    bob = Person(ann.scope, ann.cluster, "planter")
    ann.write("files/taxes/return")
    ann.write("files/team/plan")
    (ann.directory / "files/team/own").symlink_to("../taxes")
    ann.shoal("sync", "files", f"shoal://{ann.home}/files")
    ann.shoal("share", "create", f"{ann.home}/files/team/", "--user", bob.name, "--write")
    planted = {"absolute": "/etc/hostname", "beyond": "../taxes/return", "through": "own/return"}
    for name, target in (planted | {"inside": "plan"}).items():
        (bob.write("team/note").parent / name).symlink_to(target)
    bob.shoal("sync", "team", "shoal://Shared/team")
    ann.shoal("sync", f"shoal://{ann.home}/files", "restored", status=4)
    found = tree(ann.directory / "restored/team")
    assert {name for name, entry in found.items() if entry.kind == stat.S_IFLNK} == {"own", "inside"}
    assert {name: found[name].content.decode() for name in planted} == planted
