"""Network namespaces, which need no root where the kernel allows user namespaces."""

import ctypes
import itertools
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.processes import CLONE_NEWNET, run

# When a test's process ends, the kernel removes its children, mounts and network.
UNSHARE = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", *(["--map-root-user"] if os.getuid() else [])]


def prepare_namespaces() -> None:
    """Lets a process that `UNSHARE` started create a `Namespace`."""
    assert os.getpid() == 1, "a test must not change the machine's own network and mounts"
    run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "/run")
    os.environ["PATH"] += ":/usr/sbin"


def enter(path: str) -> None:
    with Path(path).open() as namespace:
        assert ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET) == 0, f"cannot enter {path}"


class Namespace:
    numbers = itertools.count()

    def __init__(self) -> None:
        self.name = f"net{next(self.numbers)}"
        run("ip", "netns", "add", self.name)
        self.ip("link set lo up")

    def ip(self, arguments: str) -> str:
        return run("ip", "-n", self.name, *arguments.split()).stdout

    def set(self, setting: str, value: str) -> None:
        with self.entered():
            Path("/proc/sys/net", setting).write_text(value)

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Puts the sockets and programs that the block starts in this namespace."""
        with Path("/proc/thread-self/ns/net").open() as previous:
            enter(f"/run/netns/{self.name}")
            try:
                yield
            finally:
                enter(f"/proc/self/fd/{previous.fileno()}")
