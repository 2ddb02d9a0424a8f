"""Mounts the remote folder on a simulated computer."""

import errno
import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.processes import run
from two_way.computer import Computer
from two_way.fixture import Fixture


class Mount:
    def __init__(self, computer: Computer, *flags: str) -> None:
        self.computer = computer
        self.path = computer.folder
        self.flags = flags
        computer.run("mkdir", self.path)
        computer.scope.stack.callback(self.detach)
        self.start()

    def start(self) -> None:
        self.process = self.computer.start("mount", self.computer.remote, self.path, *self.flags)
        self.process.wait_until("mount", self.is_mounted)

    def is_mounted(self) -> bool:
        return run("findmnt", "--mountpoint", self.path, status=None).returncode == 0

    def detach(self) -> None:
        run("umount", "--lazy", "--no-canonicalize", self.path, status=None)

    def kill(self) -> None:
        self.process.kill()
        self.detach()

    def restart(self) -> None:
        """Also empties the kernel's cache."""
        self.process.stop()
        assert not self.is_mounted()
        self.start()

    def unsent(self) -> dict[str, str]:
        """Returns why each unsent file was refused."""
        listed = self.computer.shoal("mount", self.computer.remote, self.path, *self.flags, "--list-unsent", "--json")
        return {file["path"]: file["error"] for file in json.loads(listed.stdout)["unsent"]}

    def names(self) -> list[str]:
        return sorted(path.name for path in self.path.iterdir())


def mount(fixture: Fixture, name: str, *flags: str, relayed: bool = False) -> Mount:
    """Mounts as a restricted user, as in a home."""
    if not fixture.token:
        fixture.use_restricted_user()
    return Mount(fixture.computer(name, relayed), *flags)


def contents(fixture: Fixture) -> list[bytes]:
    return sorted(fixture.get(name) for name in fixture.objects())


def fill_quota(fixture: Fixture) -> None:
    """Starts no program, which would commit this process's open files when it closed its copies of them."""
    fixture.cluster.api("PATCH", f"buckets/{fixture.bucket}", {"quota_bytes": 100})


def small_disk(fixture: Fixture, mib: int) -> Path:
    disk = fixture.scope.directory / "small"
    disk.mkdir()
    run("mount", "-t", "tmpfs", "-o", f"size={mib}m", "tmpfs", disk)
    fixture.scope.stack.callback(run, "umount", "--lazy", disk)
    return disk


@contextmanager
def failing_with(code: int) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        assert error.errno == code, f"expected {errno.errorcode[code]}: {error}"
    else:
        raise AssertionError(f"expected {errno.errorcode[code]}, but the call succeeded")
