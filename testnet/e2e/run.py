"""Runs one suite of end-to-end tests. `run.py SUITE --help` describes it.

Exits with 1 if a test failed, or else with 77 if one was skipped. E2E_TIMEOUT_S limits each wait (default: 600).
"""

import argparse
import importlib
import sys

from harness.suite import run_suite

# A suite is imported only when it is chosen, because some need boto3.
SUITES = {
    "s3-clients": "s3.clients",
    "s3-javascript": "s3.node_clients",
    "s3-memory": "s3.memory",
    "s3-restore": "s3.restore",
    "s3-applications": "s3.applications",
    "webdav": "clients.webdav",
    "oidc": "clients.oidc",
    "off-site": "clients.off_site",
    "terminal": "terminal.suite",
    "commands": "commands.suite",
    "two-way": "two_way.suite",
    "mount": "mount.suite",
    "machines": "machines.suite",
    "swarm": "swarm.suite",
    "experiments": "experiments.suite",
    "arm64": "machines.arm64",
    "silent-socket": "limits.silent_socket",
    "text-recall": "limits.text_recall",
    "thumbnail-memory": "limits.thumbnail_memory",
    "sync-bench": "bench.sync",
    "folders-bench": "bench.folders",
}

if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, usage="%(prog)s SUITE BIN_DIR [ARGUMENT...]")
    parser.add_argument("suite", choices=SUITES, metavar="SUITE", help=", ".join(SUITES))
    suite = parser.parse_args(sys.argv[1:2]).suite
    sys.exit(run_suite(suite, importlib.import_module(SUITES[suite]), sys.argv[2:]))
