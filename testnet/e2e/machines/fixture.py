"""What every test receives."""

from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from harness.processes import Background

REPOSITORY = Path(__file__).resolve().parents[3]


@dataclass
class Fixture:
    binaries: Path
    # The test's working and home directory. Its *.log files are printed after a failure.
    directory: Path
    stack: ExitStack
    # The caller's environment, which the programs under test do not inherit.
    environment: dict[str, str]

    def start(self, name, *command, **variables):
        return Background(command, self.directory / f"{name}.log", self.stack, variables)
