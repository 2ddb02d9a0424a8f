"""Tests set-up, HTTPS, upgrades and friends. Each test runs in its own network, mount and PID namespaces.

SHOAL_RELEASED names the shoald of the last release, and SHOAL_RELEASED_CLIENT its shoal.
`SHOAL_STEPS=acme,https,upgrade,home,friends ./testnet/test` installs the tools that the tests need.
"""

import argparse
import os
import subprocess
import sys
from unittest import SkipTest

from harness.namespaces import UNSHARE
from harness.processes import run
from harness.suite import SKIPPED

from machines import cgroups

GROUPS = ["acme", "https", "upgrade", "home", "alerts", "findings"]
GROUPS += ["friends", "two_homes", "links", "relays", "discovery", "returns", "mirrors"]


def add_arguments(parser):
    # Only a test's own process gets this option. It names the control group for the test's containers.
    parser.add_argument("--cgroup", help=argparse.SUPPRESS)


def start_test(suite, name):
    cgroup = f"{suite.directory.name}-{name}"
    suite.stack.callback(cgroups.remove, cgroup)
    process = subprocess.Popen(
        [*UNSHARE, sys.executable, "-u", sys.argv[0], "machines", suite.options.binaries, name, f"--cgroup={cgroup}"],
        cwd=suite.caller_directory,
        env=suite.caller_environment | {"TMPDIR": str(suite.directory)},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    # The pipe closes only when the test's own process has ended too.
    suite.stack.callback(process.communicate)
    suite.stack.callback(process.kill)
    return process


def main(suite):
    if suite.options.cgroup:
        assert os.getpid() == 1, "a test must not change the machine's own network and mounts"
        run("ip", "link", "set", "lo", "up")
        (test,) = suite.tests.values()
        test(suite)
        return
    if (probe := run(*UNSHARE, "true", status=None)).returncode:
        raise SkipTest(f"the tests need root or user namespaces. {probe.stderr}")
    # Tests run at once, except those of friends, which each need several clusters and print timings.
    heavy = {"machines.test_friends", "machines.test_two_homes", "machines.test_relays", "machines.test_discovery"}
    heavy |= {"machines.test_returns", "machines.test_mirrors"}
    light = [name for name, test in suite.tests.items() if test.__module__ not in heavy]
    started = {name: start_test(suite, name) for name in light}
    for name in started | suite.tests:
        process = started.get(name) or start_test(suite, name)
        for line in process.stdout:
            print(f"{name}: {line.removeprefix('machines: ')}", end="", flush=True)
        if process.wait() == SKIPPED:
            suite.has_skipped = True
        elif process.returncode:
            suite.failed.append(name)
