"""Mounts the remote folder on a simulated computer."""

import errno
from collections.abc import Iterator
from contextlib import contextmanager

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

    def names(self) -> list[str]:
        return sorted(path.name for path in self.path.iterdir())


def mount(fixture: Fixture, name: str, *flags: str, relayed: bool = False) -> Mount:
    """Mounts as a restricted user, as in a home."""
    if not fixture.token:
        fixture.use_restricted_user()
    return Mount(fixture.computer(name, relayed), *flags)


@contextmanager
def failing_with(code: int) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        assert error.errno == code, f"expected {errno.errorcode[code]}: {error}"
    else:
        raise AssertionError(f"expected {errno.errorcode[code]}, but the call succeeded")
