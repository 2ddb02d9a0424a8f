"""Tests two-way sync with real clients and peers. Needs curl, git and vim; the disk tests also need root.

Exits with 1 if a test failed, or else with 77 if one was skipped. TWO_WAY_TIMEOUT_S sets each wait (default: 60).
"""

import argparse
import importlib
import os
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from unittest import SkipTest

from harness.cluster import Cluster
from harness.processes import isolate, print_logs

from two_way.disks import enter_mount_namespace
from two_way.fixture import Fixture

GROUPS = ["changes", "conflicts", "selection", "safety", "shares", "traffic", "background", "editors", "disks"]
# These need `--wine`, and run only when they are named.
WINE_GROUPS = ["windows"]
Test = Callable[[Fixture], None]


def tests_in(group: str, full: bool) -> dict[str, Test]:
    """Returns the functions `test_NAME` of a group's module, and with `full` also `full_test_NAME`."""
    prefixes = ("test_", "full_test_") if full else "test_"
    members = vars(importlib.import_module(f"two_way.test_{group}"))
    return {name.partition("test_")[2]: test for name, test in members.items() if name.startswith(prefixes)}


def run_test(test: Test, fixture: Fixture) -> str:
    fixture.directory.mkdir()
    try:
        with fixture.stack:
            test(fixture)
    except SkipTest as reason:
        print(reason)
        return "skipped"
    except Exception:  # noqa: BLE001 - no failure may stop the other tests
        traceback.print_exc(file=sys.stdout)
        print_logs(fixture.directory)
        return "FAILED"
    return "ok"


def main() -> None:
    groups = GROUPS + WINE_GROUPS
    known = {name: test for group in groups for name, test in tests_in(group, True).items()}
    listing = "\n".join(f"{group}: {' '.join(tests_in(group, True))}" for group in groups)
    parser = argparse.ArgumentParser(description=__doc__, epilog=listing, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("binaries", type=Path, help="directory with shoal and shoald")
    parser.add_argument("names", nargs="*", default=[], metavar="NAME", help="a test or a group (default: all)")
    parser.add_argument("--full", action="store_true", help="add LibreOffice, XFS, Btrfs and more rounds")
    parser.add_argument("--wine", type=Path, metavar="EXE", help="give the laptop this Windows client, under Wine")
    arguments = parser.parse_intermixed_args()
    windows_client = None
    if arguments.wine:
        prefix = os.environ.get("WINEPREFIX") or parser.error("--wine needs a WINEPREFIX that the tests may change")
        windows_client = ["env", f"WINEPREFIX={prefix}", "WINEDEBUG=-all", "wine", str(arguments.wine.resolve())]
    selected = {}
    for name in arguments.names or GROUPS:
        if name not in [*groups, *known]:
            parser.error(f"unknown test {name}; see --help")
        selected |= tests_in(name, arguments.full) if name in groups else {name: known[name]}

    can_mount = enter_mount_namespace()
    results = {}
    with ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="shoal-two-way-"))).resolve()
        isolate(arguments.binaries, scratch)
        cluster = Cluster(scratch, stack)
        for name, test in selected.items():
            start = time.monotonic()
            fixture = Fixture(scratch / name, cluster, ExitStack(), arguments.full, can_mount, windows_client)
            results[name] = run_test(test, fixture)
            print(f"{name}: {results[name]} ({time.monotonic() - start:.1f} s)", flush=True)
        failed = [name for name, result in results.items() if result == "FAILED"]
        if failed:
            print_logs(scratch, lines=20)
    print(f"{list(results.values()).count('ok')} of {len(results)} passed in {sum(os.times()[:4]):.0f} CPU-seconds")
    if failed:
        sys.exit(f"failed: {' '.join(failed)}")
    sys.exit(77 if "skipped" in results.values() else 0)
