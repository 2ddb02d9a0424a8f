"""Tests set-up, HTTPS and upgrades. The tests run at once, each in its own network, mount and PID namespaces.

Exits with 1 if a test failed, or else with 77 if one was skipped. SHOAL_RELEASED names the shoald to upgrade from,
and SHOAL_RELEASED_CLIENTS the older clients, separated by colons.
`SHOAL_STEPS=acme,https,upgrade,home ./testnet/test` installs the tools that the tests need.
"""

import argparse
import importlib
import os
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from contextlib import ExitStack
from pathlib import Path
from unittest import SkipTest

from harness.processes import isolate, print_logs, run

from machines import cgroups
from machines.fixture import Fixture

GROUPS = ["acme", "https", "upgrade", "home"]
SKIPPED = 77
# When a test's process ends, the kernel removes its children, mounts and network.
UNSHARE = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", *(["--map-root-user"] if os.getuid() else [])]


def tests_in(group):
    members = vars(importlib.import_module(f"machines.test_{group}"))
    return {name.removeprefix("test_"): test for name, test in members.items() if name.startswith("test_")}


def run_inside(test, binaries, directory):
    """Runs one test as the first process of its namespaces, and returns its exit status."""
    assert os.getpid() == 1, "a test must not change the machine's own network and mounts"
    start = time.monotonic()
    fixture = Fixture(binaries, directory, ExitStack(), dict(os.environ))
    isolate(binaries, directory)
    try:
        with fixture.stack:
            run("ip", "link", "set", "lo", "up")
            test(fixture)
    except SkipTest as reason:
        print(f"Skipped: {reason}.")
        return SKIPPED
    except Exception:  # noqa: BLE001 - every failure needs the logs
        print_logs(directory)
        traceback.print_exc()
        return 1
    print(f"took {time.monotonic() - start:.0f} s")
    return 0


def start_test(name, binaries, stack):
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix=f"shoal-{name}-"))).resolve()
    stack.callback(cgroups.remove, directory.name)
    command = [*UNSHARE, sys.executable, "-u", sys.argv[0], "machines", binaries, name, "--inside", directory]
    process = subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )
    # The pipe closes only when the test's own process has ended too.
    stack.callback(process.communicate)
    stack.callback(process.kill)
    return process


def main():
    known = {name: test for group in GROUPS for name, test in tests_in(group).items()}
    listing = "\n".join(f"{group}: {' '.join(tests_in(group))}" for group in GROUPS)
    parser = argparse.ArgumentParser(description=__doc__, epilog=listing, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("binaries", type=Path, help="directory with shoal and shoald")
    parser.add_argument("names", nargs="*", default=[], metavar="TEST", help="a test or a group (default: all)")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    binaries = arguments.binaries.resolve()
    if arguments.inside:
        return run_inside(known[arguments.names[0]], binaries, arguments.inside)
    selected = {}
    for name in arguments.names or GROUPS:
        if name not in [*GROUPS, *known]:
            parser.error(f"unknown test {name}; see --help")
        selected |= tests_in(name) if name in GROUPS else {name: known[name]}
    for variable in ("SHOAL_RELEASED", "SHOAL_RELEASED_CLIENTS"):
        paths = [os.path.abspath(path) for path in os.environ.get(variable, "").split(os.pathsep) if path]
        for path in paths:
            if not Path(path).is_file():
                parser.error(f"{variable} names {path}, which is not a file")
        os.environ[variable] = os.pathsep.join(paths)
    if (probe := run(*UNSHARE, "true", status=None)).returncode:
        print(f"Skipped: the tests need root or user namespaces. {probe.stderr}")
        return SKIPPED

    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    results = {}
    with ExitStack() as stack:
        processes = {name: start_test(name, binaries, stack) for name in selected}
        for name, process in processes.items():
            for line in process.stdout:
                print(f"{name}: {line}", end="", flush=True)
            results[name] = {0: "ok", SKIPPED: "skipped"}.get(process.wait(), "FAILED")
    for name, result in results.items():
        print(f"{name}: {result}")
    if "FAILED" in results.values():
        return 1
    return SKIPPED if "skipped" in results.values() else 0
