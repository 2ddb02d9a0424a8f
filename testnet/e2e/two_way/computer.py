"""A simulated computer, with its own home directory and one synced folder."""

import json
import os
import re
import shlex
import shutil
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from harness.processes import Background, Result, Scope, run, transcript, wait_until

Files = Mapping[str, bytes]


def numbered(count: int) -> dict[str, bytes]:
    return {f"file{number}": f"content {number}".encode() for number in range(count)}


class Computer:
    def __init__(self, scope: Scope, name: str, remote: str) -> None:
        self.home = home = scope.directory / name
        self.remote = f"shoal://{remote}"
        self.scope = scope
        self.client = ["shoal"]
        # The command that runs a program as this computer's user.
        self.as_user: list[str] = []
        self.folder = home / "folder"
        self.log = home.with_suffix(".log")
        self.variables = {"HOME": str(home), "XDG_RUNTIME_DIR": str(home / "runtime")}
        for kind in ("config", "cache", "data", "state"):
            self.variables[f"XDG_{kind.upper()}_HOME"] = str(home / kind)
        for directory in self.variables.values():
            Path(directory).mkdir(mode=0o700)

    def drop_privileges(self, user_id: int) -> None:
        """If the tests run as root, hands the home to an ordinary user, who runs every later command."""
        if os.geteuid() != 0:
            return
        for directory in self.home.parents[:2]:
            directory.chmod(0o711)
        # The build directory may be private.
        client = self.scope.directory / "shoal"
        if not client.exists():
            shutil.copy(shutil.which("shoal") or "shoal", client)
        self.client = [str(client)]
        run("chown", "-R", f"{user_id}:{user_id}", self.home)
        self.as_user = ["setpriv", f"--reuid={user_id}", f"--regid={user_id}", "--clear-groups"]

    def run(self, *command: str | Path, status: int | None = 0, stdin: str = "") -> Result:
        result = run(*self.as_user, *command, status=status, stdin=stdin, cwd=None, **self.variables)
        with self.log.open("a") as log:
            log.write(transcript(result))
        return result

    def shoal(self, *arguments: str | Path, status: int | None = 0, stdin: str = "") -> Result:
        return self.run(*self.client, *arguments, status=status, stdin=stdin)

    def start(self, *arguments: str | Path) -> Background:
        return self.scope.start(self.home.name, *self.as_user, *self.client, *arguments, **self.variables)

    def sync(self, *flags: str, status: int | None = 0) -> Result:
        return self.shoal("sync", "--two-way", *flags, self.folder, self.remote, status=status)

    def sync_json(self, *flags: str, status: int = 0) -> Any:
        return json.loads(self.sync("--json", *flags, status=status).stdout)

    def start_sync(self, *flags: str) -> Background:
        return self.start("sync", "--two-way", *flags, self.folder, self.remote)

    def watch(self) -> Background:
        return self.start_sync("--watch", "--settle=100ms")

    def answer(self, verb: str, message: str = "") -> Result:
        """Runs the first `shoal folder VERB` that a message names, word for word. The default is `folder ls`."""
        message = message or self.shoal("folder", "ls", self.folder).stdout
        found = re.search(rf"`shoal (folder {verb} [^`]+)`", message)
        assert found, f"no `shoal folder {verb}` in: {message}"
        return self.shoal(*shlex.split(found[1]))

    def folder_argument(self) -> str:
        """Returns the folder as the client spells it in a suggested command."""
        return f'"Z:{self.folder}"'.replace("/", "\\") if "wine" in self.client else str(self.folder)

    def status(self) -> Any:
        with suppress(FileNotFoundError):
            return json.loads((self.folder / ".shoal/status.json").read_text())
        return {}

    def wait_for_activity(self, *activities: str) -> None:
        what = f"{self.home.name} to be {' or '.join(activities)}"
        wait_until(what, lambda: self.status().get("activity") in activities)

    def wait_for_file(self, name: str, content: bytes | None) -> None:
        wait_until(f"{name} to change on {self.home.name}", lambda: self.read(name) == content)

    def write(self, files: Files) -> None:
        for name, content in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_bytes(content)

    def read(self, name: str) -> bytes | None:
        with suppress(FileNotFoundError):
            return (self.folder / name).read_bytes()
        return None

    def delete(self, *names: str) -> None:
        for name in names:
            (self.folder / name).unlink()

    def rename(self, old: str, new: str) -> None:
        (self.folder / old).rename(self.folder / new)

    def paths(self) -> dict[str, Path]:
        """Returns everything in the folder by relative name, except symlinks and the sync's own state."""
        paths = []
        for parent, directories, files in os.walk(self.folder):
            if parent == str(self.folder) and ".shoal" in directories:
                directories.remove(".shoal")
            paths += [Path(parent, name) for name in directories + files]
        return {str(path.relative_to(self.folder)): path for path in paths if not path.is_symlink()}

    def files(self) -> dict[str, bytes]:
        return {name: path.read_bytes() for name, path in self.paths().items() if not path.is_dir()}

    def executables(self) -> set[str]:
        return {name for name, path in self.paths().items() if path.is_file() and path.stat().st_mode & 0o100}

    def conflicts(self) -> list[str]:
        return sorted(name for name in self.paths() if " (conflict " in name)

    def trashed(self, name: str) -> set[bytes]:
        return {path.read_bytes() for path in self.folder.glob(f".shoal/trash/*/{name}")}

    def assert_files(self, expected: Files) -> None:
        actual = self.files()
        differences = [
            f"{name}: {actual.get(name)!r:.60} instead of {expected.get(name)!r:.60}"
            for name in sorted({*actual, *expected})
            if actual.get(name) != expected.get(name)
        ]
        assert not differences, "\n".join([f"wrong files on {self.home.name}:", *differences[:10]])

    def assert_keeps(self, *contents: bytes) -> None:
        """Checks that each content is in the folder under some name."""
        lost = set(contents) - set(self.files().values())
        assert not lost, f"{self.home.name} has lost {[content[:40] for content in lost]}"


def assert_identical(first: Computer, *others: Computer) -> None:
    for other in others:
        other.assert_files(first.files())
        different = (first.paths().keys() ^ other.paths().keys()) | (first.executables() ^ other.executables())
        assert not different, f"folders or executable bits differ on {other.home.name}: {different}"


def converge(first: Computer, second: Computer, expected: Files | None = None) -> None:
    """Exchanges the changes of two computers, starting with those of `first`, and checks that no work remains."""
    for computer in (first, second, first):
        computer.sync()
    summary = second.sync_json()
    assert not any(summary.get(field) for field in ("transferred", "deleted", "moved", "conflicts")), summary
    assert_identical(first, second)
    if expected is not None:
        first.assert_files(expected)
