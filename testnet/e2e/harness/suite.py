"""Selects a suite's tests, runs them in a clean environment and reports the results.

A suite is a module with `main(suite)` and optionally `add_arguments(parser)`. Its tests are its functions `test_NAME`,
or those of the modules `test_GROUP` that it lists in `GROUPS`. A `full_test_NAME` runs with `--full` or when named.
"""

import argparse
import importlib
import os
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from types import ModuleType
from typing import Any
from unittest import SkipTest

from harness.processes import Scope

SKIPPED = 77
# The last three are those of `testnet/tools/without-sha`.
KEPT_VARIABLES = ("LD_LIBRARY_PATH", "LD_PRELOAD", "OPENSSL_ia32cap", "GODEBUG")
Tests = dict[str, Callable[..., Any]]


class Suite(Scope):
    def __init__(self, directory: Path, options: argparse.Namespace, tests: Tests) -> None:
        super().__init__(directory)
        self.options = options
        self.tests = tests
        self.failed: list[str] = []
        self.has_skipped = False
        self.caller_environment = dict(os.environ)
        self.caller_directory = Path.cwd()

    @contextmanager
    def reporting(self, name: str, scope: Scope) -> Iterator[Scope]:
        """Closes the scope after the block, and records a failure instead of raising it."""
        start = time.monotonic()
        try:
            with scope.stack:
                yield scope
            assert scope is not self or not self.failed, f"these tests failed: {' '.join(self.failed)}"
            result = "ok"
        except SkipTest as reason:
            self.has_skipped = True
            result = f"skipped: {reason}"
        except Exception:  # noqa: BLE001 - no failure may stop the other tests
            for log in sorted(scope.directory.glob("*.log")):
                print(f"--- {log.name}", *log.read_text(errors="replace").splitlines()[-60:], sep="\n")
            traceback.print_exc(file=sys.stdout)
            self.failed.append(name)
            result = "FAILED"
        print(f"{name}: {result} ({time.monotonic() - start:.0f} s)", flush=True)

    def case(self, name: str) -> AbstractContextManager[Scope]:
        """Gives one test its own directory and processes, and reports its result."""
        return self.reporting(name, Scope(self.directory / name))


def isolate(binaries: Path, directory: Path) -> None:
    """Hides the user's credentials, configuration and proxies from every program that starts later."""
    kept = {name: value for name, value in os.environ.items() if name in KEPT_VARIABLES}
    path = f"{binaries}:{os.environ['PATH']}"
    os.environ.clear()
    os.environ.update(kept, PATH=path, HOME=str(directory), LC_ALL="C.UTF-8", AWS_EC2_METADATA_DISABLED="true")
    os.chdir(directory)


def absolute_path(text: str) -> Path:
    return Path(text).resolve()


def tests_in(module: ModuleType, full: bool = True) -> Tests:
    prefixes = ("test_", "full_test_") if full else "test_"
    return {name.partition("test_")[2]: test for name, test in vars(module).items() if name.startswith(prefixes)}


def parse(title: str, module: ModuleType, arguments: list[str]) -> tuple[argparse.Namespace, Tests]:
    """Returns the options and the selected tests. The module's `OPTIONAL_GROUPS` run only when they are named."""
    defaults = getattr(module, "GROUPS", [])
    names = defaults + getattr(module, "OPTIONAL_GROUPS", [])
    groups = {name: importlib.import_module(f"{module.__package__}.test_{name}") for name in names} or {title: module}
    tests = {name: test for group in groups.values() for name, test in tests_in(group).items()}
    layout = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(f"run.py {title}", description=module.__doc__, formatter_class=layout)
    parser.add_argument("binaries", type=absolute_path, help="directory with shoal and shoald")
    if tests:
        parser.add_argument("names", nargs="*", default=[], metavar="NAME", help="a test or a group (default: all)")
        parser.epilog = "\n".join(f"{name}: {' '.join(tests_in(group))}" for name, group in groups.items())
    parser.add_argument("--full", action="store_true", help="add the suite's larger sizes and long tests, if any")
    if hasattr(module, "add_arguments"):
        module.add_arguments(parser)
    options = parser.parse_intermixed_args(arguments)
    if not all((options.binaries / program).is_file() for program in ("shoal", "shoald")):
        parser.error(f"{options.binaries} must hold shoal and shoald")
    selected: Tests = {}
    for name in getattr(options, "names", []) or defaults or groups:
        if name not in [*groups, *tests]:
            parser.error(f"unknown test {name}; see --help")
        selected |= tests_in(groups[name], options.full) if name in groups else {name: tests[name]}
    return options, selected


def run_suite(title: str, module: ModuleType, arguments: list[str]) -> int:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with tempfile.TemporaryDirectory(prefix=f"shoal-{title}-") as scratch:
        suite = Suite(absolute_path(scratch), *parse(title, module, arguments))
        isolate(suite.options.binaries, suite.directory)
        with suite.reporting(title, suite):
            module.main(suite)
    if suite.failed:
        return 1
    return SKIPPED if suite.has_skipped else 0
