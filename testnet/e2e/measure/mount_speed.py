"""Measures `shoal mount` beside `weed mount` and `rclone mount`, if those programs are on PATH.

It needs root, and runs in new network and mount namespaces. Each part starts each system afresh. Traffic is that of
loopback, with its headers.
"""

import os
import shutil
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


def test_link(scope: Scope, system: System) -> Results:
    """rclone is left out, because its `fsync` does not wait for the upload."""
    if isinstance(system, Rclone):
        return {}
    first, second = (mount(scope, system, name)[0] for name in ("first", "second"))
    content = os.urandom(LARGE_BYTES)
    run("ip", "link", "set", "lo", "mtu", "1500")
    run("tc", "qdisc", "add", "dev", "lo", "root", "tbf", "rate", "200mbit", "burst", "256k", "latency", "50ms")
    scope.stack.callback(run, "ip", "link", "set", "lo", "mtu", "65536")
    scope.stack.callback(run, "tc", "qdisc", "del", "dev", "lo", "root")
    link = seconds(partial(plain_tcp, content))
    written = seconds(partial(write, first / "large", content))
    read = seconds((second / "large").read_bytes)
    assert (second / "large").read_bytes() == content
    return {"Writing 256 MiB, share of 200 Mbit/s": link / written, "Reading it, likewise": link / read}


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


def main(suite: Suite) -> None:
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
