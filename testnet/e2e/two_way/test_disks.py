"""A power cut or a full disk during a sync leaves no partial file under a real name, and loses no edit."""

from functools import partial

from harness.files import MIB, random_bytes
from harness.processes import wait_until

from two_way.computer import Computer, Files, converge, numbered
from two_way.disks import Disk, VolatileDisk
from two_way.fixture import Fixture
from two_way.test_changes import exchange_case_renames


class Exchange:
    """A laptop with its folder on a faulty disk, and a healthy desktop."""

    def __init__(self, fixture: Fixture, disk: Disk) -> None:
        self.fixture = fixture
        self.disk = disk
        self.laptop = fixture.computer("laptop", relayed=True)
        self.laptop.folder = disk.path / "folder"
        self.desktop = fixture.computer("desktop")
        self.turn = 0
        self.expected = self.new_contents() | {"note": b"note"}
        self.previous: Files = {}
        self.saved: Files = {}
        self.laptop.write(self.expected)
        converge(self.laptop, self.desktop)

    def new_contents(self) -> dict[str, bytes]:
        sizes = {"large": 2 * MIB + 1} | {f"small{number}": 100_000 for number in range(6)}
        sizes |= {f"new{self.turn}/file{number}": 100_000 for number in range(4)}
        return {name: random_bytes(f"{self.fixture.bucket} {self.turn} {name}", size) for name, size in sizes.items()}

    def edit(self, sender: Computer) -> int:
        """Makes large changes on `sender` and a small one on the other computer. Returns the bytes to transfer."""
        self.turn += 1
        large = self.new_contents()
        small = {"note": f"note {self.turn}".encode()}
        self.previous = self.expected
        self.expected = self.expected | large | small
        self.saved = large if sender is self.laptop else small
        self.laptop.write(self.saved)
        self.disk.flush()
        self.desktop.write(small if sender is self.laptop else large)
        self.desktop.sync()
        return sum(map(len, large.values()))

    def assert_intact(self) -> None:
        self.desktop.sync()
        assert self.desktop.paths().keys() >= self.previous.keys(), "the interrupted sync deleted remote files"
        for computer in (self.laptop, self.desktop):
            for name, content in computer.files().items():
                is_whole = content in (self.previous.get(name), self.expected.get(name))
                is_temporary = name.endswith(".part") and computer is self.laptop
                assert is_whole or is_temporary, f"{name} on {computer.home.name} is partial in turn {self.turn}"
        for name, content in self.saved.items():
            assert self.laptop.read(name) == content, f"the edit of {name} was lost in turn {self.turn}"

    def finish(self) -> None:
        converge(self.laptop, self.desktop, self.expected)


def power_cut(fixture: Fixture, file_system: str) -> None:
    disk = VolatileDisk(fixture, file_system)
    exchange = Exchange(fixture, disk)
    for sender in (exchange.desktop, exchange.laptop):
        for percent in (10, 30, 50, 70, 90, 99) if fixture.full else (80,):
            with fixture.relay.stalling_after(exchange.edit(sender) * percent // 100):
                client = exchange.laptop.start_sync()
                wait_until(f"{percent}% of the transfer", fixture.relay.is_stalled)
                disk.cut_power(client)
            exchange.assert_intact()
            exchange.finish()

        # A run that has reported success must be durable.
        exchange.edit(sender)
        client = exchange.laptop.start_sync()
        assert client.wait() == 0
        disk.cut_power(client)
        exchange.laptop.assert_files(exchange.expected)
        exchange.finish()


def full_disk(fixture: Fixture, file_system: str) -> None:
    disk = Disk(fixture, fixture.scope.directory / "disk.img", file_system)
    exchange = Exchange(fixture, disk)
    for sender in (exchange.desktop, exchange.laptop):
        with fixture.relay.stalling_after(exchange.edit(sender) // 4):
            client = exchange.laptop.start_sync()
            wait_until("the transfer to start", fixture.relay.is_stalled)
            disk.fill()
        status = client.wait()
        assert 0 <= status <= 7, f"the client crashed with {status}"
        # An upload may need no new space.
        assert status != 0 or sender is exchange.laptop, "the download succeeded on a full disk"
        exchange.assert_intact()
        disk.fill()
        assert 0 <= exchange.laptop.sync(status=None).returncode <= 7
        exchange.assert_intact()
        disk.free()
        exchange.finish()


def test_nightly_copy_on_a_small_disk(fixture: Fixture) -> None:
    """The trash makes room for ordinary changes, but keeps the only good files after a mass change."""
    disk = Disk(fixture, fixture.scope.directory / "disk.img", "ext4", 32 * MIB)
    computer, names = fixture.computer("laptop"), [f"file{number}" for number in range(16)]
    fixture.cluster.shoal("bucket", "create", fixture.bucket, "--keep-versions=1", "--keep-deleted=default")
    computer.folder, expected = disk.path / "copy", {}

    def night(changed: list[str], seed: str, status: int = 0) -> dict[str, bytes]:
        files = {name: random_bytes(seed + name, MIB) for name in changed}
        for name, content in files.items():
            fixture.put(name, content)
        computer.shoal("sync", "--delete", computer.remote, computer.folder, status=status)
        return files

    for number, changed in enumerate([names, *[names[:4]] * 5]):
        expected |= night(changed, f"night {number}")
        computer.assert_files(expected)
    for _ in range(2):
        night(names, "encrypted", status=5)
        assert all(content in {computer.read(name), *computer.trashed(name)} for name, content in expected.items())


def test_unmounted_disk(fixture: Fixture) -> None:
    disk = Disk(fixture, fixture.scope.directory / "disk.img", "ext4")
    laptop = fixture.computer("laptop")
    laptop.folder = disk.path
    laptop.write(numbered(2))
    laptop.sync()
    disk.unmount()
    assert "shoal folder confirm" in laptop.sync(status=4).stderr
    assert not any(disk.path.iterdir()) and len(fixture.objects()) == 2
    disk.mount()
    laptop.delete("file1")
    laptop.sync()
    assert set(fixture.objects()) == {"file0"}


test_power_cut_ext4 = partial(power_cut, file_system="ext4")
test_full_disk_ext4 = partial(full_disk, file_system="ext4")
full_test_power_cut_xfs = partial(power_cut, file_system="xfs")
full_test_full_disk_xfs = partial(full_disk, file_system="xfs")
full_test_power_cut_btrfs = partial(power_cut, file_system="btrfs")
full_test_full_disk_btrfs = partial(full_disk, file_system="btrfs")


def full_test_exfat(fixture: Fixture) -> None:
    """The file system of memory cards ignores case, and has no modes, hard links or precise times."""
    laptop = fixture.computer("laptop")
    desktop = fixture.computer("desktop")
    laptop.folder = Disk(fixture, fixture.scope.directory / "card.img", "exfat").path / "folder"
    exchange_case_renames(laptop, desktop)
    assert not desktop.executables()
