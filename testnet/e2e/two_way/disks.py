"""Loop-mounted images that can fill up or lose power."""

import errno
import os
import shutil
import signal
from contextlib import suppress
from pathlib import Path
from unittest import SkipTest

from harness.files import MIB
from harness.processes import Background, enter_private_mounts, run, wait_until

from two_way.fixture import Fixture


def enter_mount_namespace() -> bool:
    """Returns whether this process can now mount images that the rest of the system does not see."""
    return os.access("/dev/loop-control", os.W_OK) and enter_private_mounts()


class Disk:
    def __init__(self, fixture: Fixture, image: Path, file_system: str, size: int = 320 * MIB) -> None:
        if not fixture.can_mount or not shutil.which(f"mkfs.{file_system}"):
            raise SkipTest(f"This test needs root, loop devices and mkfs.{file_system}.")
        self.image = image
        # Not every kernel has an exFAT driver.
        self.driver = "exfat-fuse" if file_system == "exfat" else file_system
        self.path = fixture.scope.directory / image.stem
        self.path.mkdir()
        with image.open("xb") as file:
            file.truncate(size)
            # The client runs as root, so it could otherwise use the reserved blocks.
            options = ["-m", "0", "-b", "4096"] if file_system == "ext4" else []
            run(f"mkfs.{file_system}", *options, image)
            os.fsync(file.fileno())
        self.mount()
        fixture.scope.stack.callback(self.unmount)

    def mount(self) -> None:
        run("mount", "-t", self.driver, "-o", "loop", self.image, self.path)

    def device(self) -> str:
        """Returns the name of the device at the mount point, or an empty string."""
        return Path(run("findmnt", "-no", "SOURCE", "--mountpoint", self.path, status=None).stdout.strip()).name

    def is_attached_to(self, device: str) -> bool:
        with suppress(OSError):
            return Path(f"/sys/block/{device}/loop/backing_file").read_text().strip() == str(self.image)
        return False

    def verified_path(self) -> Path:
        """Returns the mount point. A fault in a plain directory would hit the host's file system."""
        assert self.is_attached_to(self.device()), f"{self.image} is not mounted at {self.path}"
        return self.path

    def unmount(self) -> None:
        """Unmounts and waits for the loop device to detach, so that no cached page survives."""
        if device := self.device():
            wait_until(f"{self.path} to unmount", lambda: run("umount", self.path, status=None).returncode == 0)
            wait_until(f"{device} to detach", lambda: not self.is_attached_to(device))

    def flush(self) -> None:
        run("sync", "--file-system", self.verified_path())

    def fill(self) -> None:
        with (self.verified_path() / "ballast").open("ab") as ballast:
            step = 64 * MIB
            while step >= 4096:
                try:
                    os.posix_fallocate(ballast.fileno(), os.fstat(ballast.fileno()).st_size, step)
                except OSError as error:
                    if error.errno != errno.ENOSPC:
                        raise
                    step //= 2

    def free(self) -> None:
        os.truncate(self.verified_path() / "ballast", 0)
        self.flush()


class VolatileDisk(Disk):
    """A disk whose image is on an outer XFS image. The outer page cache acts as the drive's write cache."""

    def __init__(self, fixture: Fixture, file_system: str) -> None:
        self.outer = Disk(fixture, fixture.scope.directory / "outer.img", "xfs", 1024 * MIB)
        super().__init__(fixture, self.outer.path / "disk.img", file_system)
        self.outer.flush()

    def cut_power(self, client: Background) -> None:
        # The client must not get to react to the I/O errors that follow.
        client.process.send_signal(signal.SIGSTOP)
        # Another program's fsync commits the journal, which exposes files that were renamed before they were synced.
        with (self.path / "unrelated").open("ab", buffering=0) as file:
            file.write(b"x")
            os.fsync(file.fileno())
        run("xfs_io", "-x", "-c", "shutdown", self.outer.verified_path())
        client.kill()
        self.unmount()
        self.outer.unmount()
        self.outer.mount()
        self.mount()
