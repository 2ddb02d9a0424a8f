"""Tests `shoal mount` with real peers and programs. Needs root, /dev/fuse, fusermount3, git, sqlite3 and vim."""

import os
from unittest import SkipTest

from harness.cluster import Cluster
from harness.suite import Suite
from two_way.disks import enter_mount_namespace
from two_way.fixture import Fixture

GROUPS = ["files", "computers", "faults", "streams"]


def main(suite: Suite) -> None:
    if not os.access("/dev/fuse", os.W_OK) or not enter_mount_namespace():
        raise SkipTest("mounting needs root and /dev/fuse")
    cluster = Cluster(suite)
    for name, test in suite.tests.items():
        with suite.case(name) as scope:
            test(Fixture(scope, cluster, suite.options.full, 0, True, None))
