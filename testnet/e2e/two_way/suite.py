"""Tests two-way sync with real clients and peers. Needs curl, git, sqlite3 and vim; the disk tests also need root.

`--full` adds LibreOffice, XFS, Btrfs and more rounds.
"""

import argparse
import sys

from harness.cluster import Cluster
from harness.suite import Suite, absolute_path

from two_way.disks import enter_mount_namespace
from two_way.fixture import Fixture

GROUPS = ["changes", "conflicts", "selection", "safety", "shares", "traffic", "background", "editors", "disks"]
GROUPS += ["engine", "groups", "local", "history", "folders", "programs", "ransomware", "hashing", "questions", "late_edits"]
GROUPS += ["recorded_moves", "symlinks"]
# This group needs `--wine`.
OPTIONAL_GROUPS = ["windows"]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--wine", type=absolute_path, metavar="EXE", help="run this Windows client on the laptop")
    parser.add_argument("--duration", type=int, metavar="SECONDS", help="of `programs` (default: 30, 600 with --full)")


def main(suite: Suite) -> None:
    windows_client = None
    if suite.options.wine:
        prefix = suite.caller_environment.get("WINEPREFIX") or sys.exit("--wine needs a WINEPREFIX that it may change")
        windows_client = ["env", f"WINEPREFIX={prefix}", "WINEDEBUG=-all", "wine", str(suite.options.wine)]
    can_mount = enter_mount_namespace()
    duration_s = suite.options.duration or (600 if suite.options.full else 30)
    cluster = Cluster(suite)
    for name, test in suite.tests.items():
        with suite.case(name) as scope:
            test(Fixture(scope, cluster, suite.options.full, duration_s, can_mount, windows_client))
