"""Measures `shoal mount` beside `weed mount` and `rclone mount`, if those programs are on PATH.

It needs root, and runs in new network and mount namespaces. Each part starts each system afresh. Traffic is that of
loopback, with its headers.
"""

import argparse
import filecmp
import os
import shutil
import signal
import socket
import statistics
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from harness.files import MIB, REPOSITORY, assert_same
from harness.processes import CLONE_NEWNET, Scope, memory_mib, run, unshare, wait_until
from harness.suite import Suite
from two_way.disks import enter_mount_namespace

from measure.mount_systems import Rclone, SeaweedFS, Shoal, System, mount
from measure.sync_speed import traffic_mib

SYSTEMS: dict[str, Callable[[Scope], System]] = {"shoal": Shoal, "weed": SeaweedFS, "rclone": Rclone}
LARGE_BYTES = 256 * MIB
# The sizes of the parts `copy` and `rename`, which options can change.
SIZES = {"copy_mib": 1024, "rename_files": 20_000}

Results = dict[str, float]


def seconds(call: Callable[[], object]) -> float:
    start = time.monotonic()
    call()
    return time.monotonic() - start


def write(path: Path, content: bytes, offset: int = 0) -> None:
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o644), "wb") as file:
        file.seek(offset)
        file.write(content)
        file.flush()
        os.fsync(file.fileno())


def settle() -> None:
    """Waits for a quiet second, because rclone uploads after `close` has returned."""
    while True:
        before = traffic_mib()
        time.sleep(1)
        if traffic_mib() - before < 0.05:
            return


def fill(directory: Path, count: int) -> None:
    """Creates small files, 100 per folder."""

    def fill_folder(number: int) -> None:
        (directory / str(number)).mkdir()
        for name in range(100):
            (directory / f"{number}/{name}").write_text(f"{number} {name}")

    with ThreadPoolExecutor(16) as pool:
        list(pool.map(fill_folder, range(count // 100)))
    settle()


def test_edit(scope: Scope, system: System) -> Results:
    first, _ = mount(scope, system, "first")
    offsets = {"edit": 20 * MIB, "append": 64 * MIB}
    for name in offsets:
        write(first / name, os.urandom(64 * MIB))
    settle()
    run("umount", first)
    second, _ = mount(scope, system, "second")
    os.listdir(second)
    results = {}
    for name, offset in offsets.items():
        before = traffic_mib()
        write(second / name, os.urandom(4096), offset)
        settle()
        results[f"4 KiB {name} in an uncached 64 MiB file, KiB"] = (traffic_mib() - before) * 1024
    return results


def test_list(scope: Scope, system: System) -> Results:
    """The first count includes the start of the mount."""
    if not system.relay:
        return {}
    fill(mount(scope, system, "first")[0], 2000)
    second, _ = mount(scope, system, "second", is_relayed=True)
    results, before = {}, 0
    for label in ("first", "second"):
        assert run("ls", "-lR", second).stdout.count("\n-") == 2000
        results[f"`ls -lR` of 2,000 files, requests the {label} time"] = float(system.relay.requests - before)
        before = system.relay.requests
    return results


def test_visibility(scope: Scope, system: System) -> Results:
    first, second = (mount(scope, system, name)[0] for name in ("first", "second"))

    def delay(name: str) -> float:
        os.listdir(second)
        (first / name).write_text(name)
        return seconds(lambda: wait_until("the new file", lambda: name in os.listdir(second), 0.005))

    # rclone lists a folder every five minutes.
    samples = 1 if isinstance(system, Rclone) else 9
    return {"A second mount lists a new file, slowest s": max(delay(str(number)) for number in range(samples))}


def plain_tcp(content: bytes) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor() as pool:
        with socket.create_connection(server.getsockname()) as sender:
            received = pool.submit(server.accept()[0].makefile("rb").read)
            sender.sendall(content)
        assert len(received.result()) == len(content)


def limit_link(scope: Scope) -> None:
    run("ip", "link", "set", "lo", "mtu", "1500")
    run("tc", "qdisc", "add", "dev", "lo", "root", "tbf", "rate", "200mbit", "burst", "256k", "latency", "50ms")
    scope.stack.callback(run, "ip", "link", "set", "lo", "mtu", "65536")
    scope.stack.callback(run, "tc", "qdisc", "del", "dev", "lo", "root")


def test_link(scope: Scope, system: System) -> Results:
    """rclone is left out, because its `fsync` does not wait for the upload."""
    if isinstance(system, Rclone):
        return {}
    first, second = (mount(scope, system, name)[0] for name in ("first", "second"))
    content = os.urandom(LARGE_BYTES)
    limit_link(scope)
    link = seconds(partial(plain_tcp, content))
    written = seconds(partial(write, first / "large", content))
    read = seconds((second / "large").read_bytes)
    assert (second / "large").read_bytes() == content
    return {"Writing 256 MiB, share of 200 Mbit/s": link / written, "Reading it, likewise": link / read}


def test_copy(scope: Scope, system: System) -> Results:
    """Copies a file through a local disk of 128 MiB, and then interrupts a second copy over it."""
    if not isinstance(system, Shoal):
        return {}
    mib, disk, source = SIZES["copy_mib"], scope.directory / "first-cache", scope.directory / "source"
    disk.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=128m", "tmpfs", disk)
    scope.stack.callback(run, "umount", "--lazy", disk)
    run("dd", "if=/dev/urandom", f"of={source}", "bs=1M", f"count={mib}", "iflag=fullblock", "conv=fsync")
    first, process = mount(scope, system, "first")
    limit_link(scope)
    link = seconds(partial(plain_tcp, bytes(LARGE_BYTES))) * mib * MIB / LARGE_BYTES
    free = []
    with ThreadPoolExecutor() as pool:
        copied = pool.submit(seconds, partial(run, "cp", source, first / "large"))
        while not copied.done():
            free.append(shutil.disk_usage(disk).free)
            time.sleep(0.05)

    before = traffic_mib()
    copy = scope.start("cp", "env", "--default-signal=INT", "cp", source, first / "large")
    copy.wait_until("send a part", lambda: traffic_mib() - before > mib / 4)
    copy.process.send_signal(signal.SIGINT)
    ended = seconds(copy.wait)
    assert copy.wait() == -signal.SIGINT
    process.stop()
    assert filecmp.cmp(source, mount(scope, system, "second")[0] / "large", shallow=False)
    return {
        f"Copying {mib:,} MiB with 128 MiB free, share of plain TCP at 200 Mbit/s": link / copied.result(),
        "That copy, Mbit/s": mib * MIB * 8 / 1e6 / copied.result(),
        "Least free local space during it, MiB": min(free) / MIB,
        "From Ctrl-C to the end of `cp`, s": ended,
    }


def test_rename(scope: Scope, system: System) -> Results:
    if not isinstance(system, Shoal):
        return {}
    first, count = mount(scope, system, "first")[0], SIZES["rename_files"] // 100 * 100
    (first / "old").mkdir()
    fill(first / "old", count)
    renamed = seconds(partial(os.rename, first / "old", first / "new"))
    opened = seconds((first / "new/0/0").read_bytes)
    second, _ = mount(scope, system, "second")
    assert os.listdir(second) == ["new"] and run("ls", "-lR", second).stdout.count("\n-") == count
    return {f"Renaming a folder of {count:,} files, s": renamed, "The next `open`, s": opened}


def test_unpack(scope: Scope, system: System) -> Results:
    directory, _ = mount(scope, system, "first")
    archive = scope.directory / "source.tar"
    run("tar", "-cf", archive, "-C", REPOSITORY, "protocol")
    times = []
    for number in range(3):
        (directory / str(number)).mkdir()
        times.append(seconds(partial(run, "tar", "--no-same-owner", "-xf", archive, "-C", directory / str(number))))
    assert_same(REPOSITORY / "protocol", directory / "0/protocol")
    return {"Unpacking Shoal's `protocol/`, median s": statistics.median(times)}


def test_memory(scope: Scope, system: System) -> Results:
    """Only Shoal is measured, because the others take long to fill."""
    if not isinstance(system, Shoal):
        return {}
    fill(mount(scope, system, "first")[0], 100_000)
    second, process = mount(scope, system, "second")
    assert run("ls", "-lR", second).stdout.count("\n-") == 100_000
    return {"Peak MiB after `ls -lR` of 100,000 files": memory_mib(process.process.pid)}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    for name, size in SIZES.items():
        parser.add_argument(f"--{name.replace('_', '-')}", type=int, default=size, help=f"default: {size}")


def main(suite: Suite) -> None:
    SIZES.update({name: getattr(suite.options, name) for name in SIZES})
    if not unshare(CLONE_NEWNET) or not enter_mount_namespace():
        sys.exit("cannot create namespaces; run this as root")
    run("ip", "link", "set", "lo", "up")
    names = [name for name in SYSTEMS if shutil.which(name)]
    rows: dict[str, dict[str, str]] = {}
    for part, test in suite.tests.items():
        for name in names:
            with suite.case(f"{part}-{name}") as scope:
                for label, value in test(scope, SYSTEMS[name](scope)).items():
                    rows.setdefault(label, {})[name] = f"{value:.2f}"
            shutil.rmtree(scope.directory)
    print(f"\n| Measure | {' | '.join(names)} |\n|---|{'---|' * len(names)}")
    for label, cells in rows.items():
        print(f"| {label} | {' | '.join(cells.get(name, '-') for name in names)} |")
