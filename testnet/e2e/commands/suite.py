"""Tests the file commands against a real peer, as a restricted user. Needs curl and git.

`--full` tries more seeds.
"""

import os
from pathlib import Path

from harness.cluster import Cluster
from harness.processes import Result, Scope, run
from harness.suite import Suite

GROUPS = ["backups", "paths", "recovery"]
# Root could otherwise write to a read-only directory.
AS_USER = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []


class Person:
    """A new user, with a computer of their own."""

    def __init__(self, scope: Scope, cluster: Cluster, name: str, full: bool = False) -> None:
        self.scope = scope
        self.cluster = cluster
        self.name = name.replace("_", "-")
        self.home = f"home-{self.name}"
        self.full = full
        self.directory = scope.directory / name
        self.directory.mkdir()
        self.variables = {
            "SHOAL_ENDPOINT": cluster.peers[0].url,
            "SHOAL_TOKEN": cluster.add_restricted_user(self.name),
            "HOME": str(self.directory),
        }

    def shoal(self, *arguments: str | Path, status: int | None = 0, stdin: str = "", **variables: str) -> Result:
        variables = self.variables | variables
        return run(*AS_USER, "shoal", *arguments, status=status, stdin=stdin, cwd=self.directory, **variables)

    def write(self, path: str, text: str = "text") -> Path:
        file = self.directory / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        return file


def main(suite: Suite) -> None:
    cluster = Cluster(suite)
    for name, test in suite.tests.items():
        with suite.case(name) as scope:
            test(Person(scope, cluster, name, suite.options.full))
