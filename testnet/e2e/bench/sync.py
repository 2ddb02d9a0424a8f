"""Measures two-way sync beside Syncthing, from a laptop through one server to a desktop.

It runs in a new network namespace with only loopback, so it needs root or `unshare --map-root-user`.
Each part starts each system afresh. Traffic counts both hops. TMPDIR selects the disk, which needs 4 GiB.
"""

import argparse
import filecmp
import os
import shutil
import statistics
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

from harness.files import MIB
from harness.processes import CLONE_NEWNET, memory_mib, run, unshare, wait_until
from harness.suite import Suite, absolute_path

from bench.sync_systems import Shoal, Syncthing, System

ARRIVAL_TIMEOUT_S = 3600
IDLE_S = 120
# Longer than the delays after which either system acts on an edit.
QUIET_S = 3
LIMIT_MIB = 4


class Measure(NamedTuple):
    """A row of the results. Its target is either a speedup over Syncthing or a maximum."""

    label: str
    speedup: float | None = None
    maximum: float | None = None

    def verdict(self, shoal: float, syncthing: float | None) -> str:
        if self.maximum:
            return f"at most {self.maximum}: {'met' if shoal <= self.maximum else 'MISSED'}"
        if self.speedup and syncthing:
            ratio = syncthing / shoal
            return f"{self.speedup} times as fast: {'met' if ratio >= self.speedup else 'MISSED'} ({ratio:.1f})"
        return "-"


Results = dict[Measure, float]


def wait_for(system: System, what: str, condition: Callable[[], bool], interval_s: float = 0.02) -> None:
    def check() -> bool:
        for client in system.clients:
            client.assert_running()
        return condition()

    wait_until(what, check, interval_s, ARRIVAL_TIMEOUT_S)


def settle(system: System) -> None:
    time.sleep(QUIET_S)
    wait_for(system, "the sync to finish", system.is_idle, 1)


def wait_for_files(system: System, folder: str, names: list[str]) -> None:
    """Both systems rename complete files into place, so this costs one `stat` per file and one per poll."""
    pending = list(names)

    def have_arrived() -> bool:
        while pending and (system.destination / folder / pending[-1]).exists():
            pending.pop()
        return not pending

    wait_for(system, f"the files in {folder}", have_arrived)


def send_files(system: System, folder: str, count: int, size: int) -> float:
    """Moves new random files into the source, 100 per directory, and returns the seconds until all have arrived."""
    staging = system.source.with_name("staging")
    names = [f"{number // 100}/{number}" for number in range(count)]
    for name in names:
        (staging / name).parent.mkdir(parents=True, exist_ok=True)
        (staging / name).write_bytes(os.urandom(size))
    run("sync", "--file-system", staging)
    start = time.monotonic()
    staging.rename(system.source / folder)
    wait_for_files(system, folder, names)
    elapsed = time.monotonic() - start
    settle(system)
    equal, _, _ = filecmp.cmpfiles(system.source / folder, system.destination / folder, names, shallow=False)
    assert len(equal) == count, f"{count - len(equal)} files differ"
    return elapsed


def send_edit(system: System, name: str, offset: int) -> float:
    """Overwrites 1 KiB of a file, and returns the seconds until that has arrived."""
    patch = os.urandom(1024)

    def has_arrived() -> bool:
        with suppress(FileNotFoundError), (system.destination / name).open("rb") as copy:
            return os.pread(copy.fileno(), len(patch), offset) == patch
        return False

    start = time.monotonic()
    with (system.source / name).open("r+b") as file:
        os.pwrite(file.fileno(), patch, offset)
    wait_for(system, f"the edit of {name}", has_arrived, 0.01)
    elapsed = time.monotonic() - start
    settle(system)
    assert filecmp.cmp(system.source / name, system.destination / name, shallow=False), f"{name} differs"
    return elapsed


def traffic_mib() -> float:
    return int(Path("/proc/self/net/dev").read_text().partition(" lo:")[2].split()[0]) / MIB


def cpu_seconds(pid: int) -> float:
    user, kernel = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(kernel)) / os.sysconf("SC_CLK_TCK")


def test_small(system: System) -> Results:
    return {Measure("5,000 files of 4 KiB, s", speedup=5): send_files(system, "small", 5000, 4096)}


def test_large(system: System) -> Results:
    return {Measure("512 MiB in files of 4 MiB, s", speedup=2.5): send_files(system, "large", 128, 4 * MIB)}


def test_edit(system: System) -> Results:
    send_files(system, "edit", 1, 4096)
    median = statistics.median(send_edit(system, "edit/0/0", 0) for _ in range(9))
    return {Measure("One edit, median s", speedup=3): median}


def test_blocks(system: System) -> Results:
    send_files(system, "image", 1, 256 * MIB)
    before = traffic_mib()
    send_edit(system, "image/0/0", 100 * MIB + 4096)
    return {Measure("1 KiB changed in 256 MiB, MiB sent", maximum=3): traffic_mib() - before}


def test_rename(system: System) -> Results:
    send_files(system, "old", 128, 4 * MIB)
    before = traffic_mib()
    new = (system.source / "old").rename(system.source / "new")
    wait_for_files(system, "new", [str(path.relative_to(new)) for path in new.rglob("*")])
    wait_for(system, "the old name to disappear", lambda: not (system.destination / "old").exists())
    settle(system)
    return {Measure("A 512 MiB folder renamed, MiB sent", maximum=1): traffic_mib() - before}


def test_idle(system: System) -> Results:
    """Reports the higher figure of the two clients, which keep running after they have transferred the files."""
    send_files(system, "idle", 100_000, 64)
    time.sleep(30)
    before = {client.process.pid: cpu_seconds(client.process.pid) for client in system.clients}
    time.sleep(IDLE_S)
    used = max(cpu_seconds(pid) - seconds for pid, seconds in before.items())
    return {
        Measure("100,000 idle files, % of a core", maximum=1): 100 * used / IDLE_S,
        Measure("100,000 idle files, MiB resident", maximum=150): max(memory_mib(pid, "VmRSS") for pid in before),
        Measure("100,000 files, peak MiB in the first sync"): max(memory_mib(pid, "VmHWM") for pid in before),
    }


def limited(system: System, direction: str) -> Results:
    rate = 64 / send_files(system, "limited", 16, 4 * MIB)
    return {Measure(f"{direction} limited to {LIMIT_MIB} MiB/s, MiB/s"): rate}


test_limit_upload = partial(limited, direction="Upload")
test_limit_download = partial(limited, direction="Download")


def run_part(suite: Suite, part: str, syncthing: Path | None) -> Results:
    """Runs one part on Syncthing if its program is given, and otherwise on Shoal."""
    results: Results = {}
    flags = [f"--{part.replace('_', '-')}={LIMIT_MIB}MiB"] if part.startswith("limit_") else []
    with suite.case(f"{part}-syncthing" if syncthing else part) as scope:
        system = Syncthing(scope, syncthing) if syncthing else Shoal(scope, *flags)
        settle(system)
        # The first file proves that both hops are connected.
        send_files(system, "warm-up", 1, 1)
        results.update(suite.tests[part](system))
    shutil.rmtree(scope.directory)
    return results


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--syncthing", type=absolute_path, metavar="PATH", help="Syncthing 2 (default: only Shoal)")


def main(suite: Suite) -> None:
    syncthing = suite.options.syncthing
    if not unshare(CLONE_NEWNET):
        sys.exit("cannot create a network namespace; run this as root or under `unshare --map-root-user`")
    run("ip", "link", "set", "lo", "up")
    for program in filter(None, ["shoal", syncthing]):
        print(run(program, "--version").stdout, end="")
    rows = []
    for part in suite.tests:
        ours = run_part(suite, part, None)
        theirs = run_part(suite, part, syncthing) if syncthing and not part.startswith("limit_") else {}
        for measure, value in ours.items():
            other = f"{theirs[measure]:.2f}" if theirs else "-"
            rows.append(f"| {measure.label} | {value:.2f} | {other} | {measure.verdict(value, theirs.get(measure))} |")
    print("\n| Measure | Shoal | Syncthing | Target |", "|---|---|---|---|", *rows, "", sep="\n")
