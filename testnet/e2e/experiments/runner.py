"""Runs one experiment in a process group of its own, and in its own namespaces where the system allows them."""

import os
import pickle
import resource
import shutil
import signal
import subprocess
import sys
import time
import traceback
from argparse import Namespace
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest import SkipTest

from harness.files import REPOSITORY
from harness.namespaces import UNSHARE, prepare_namespaces
from harness.processes import run
from harness.suite import isolate

from experiments.results import NoResult, Result

Measure = Callable[[Namespace], Result]
EXIT_MAX_S = 5


def namespace_error() -> str:
    """Returns why an experiment cannot have namespaces of its own, or nothing if it can."""
    for program, package in (("unshare", "util-linux"), ("ip", "iproute2")):
        if not shutil.which(program):
            return f"They also need the program {program}, from the package {package}."
    probe = run(*UNSHARE, "ip", "link", "set", "lo", "up", status=None)
    return (probe.stderr.strip() or f"unshare exited with {probe.returncode}") if probe.returncode else ""


def run_experiment(measure: Measure, options: Namespace) -> Result | NoResult:
    with TemporaryDirectory(prefix="shoal-experiment-") as directory:
        Path(directory, "request").write_bytes(pickle.dumps((measure, options)))
        command = [*([] if options.namespace_error else UNSHARE), sys.executable, "-m", __name__, directory]
        child = subprocess.Popen(command, cwd=REPOSITORY / "testnet/e2e", start_new_session=True)
        try:
            status = child.wait()
        finally:
            kill_group(child)
        if status:
            return NoResult(f"The experiment's process exited with status {status}.")
        outcome: Result | NoResult = pickle.loads(Path(directory, "outcome").read_bytes())
        return outcome


def kill_group(child: subprocess.Popen[bytes]) -> None:
    """Returns when the daemons have exited, so that none writes to the directory while it is deleted."""
    deadline = time.monotonic() + EXIT_MAX_S
    with suppress(ProcessLookupError):
        while time.monotonic() < deadline:
            os.killpg(child.pid, signal.SIGKILL)
            child.wait()
            time.sleep(0.05)


def run_here(directory: Path) -> None:
    measure, options = pickle.loads((directory / "request").read_bytes())
    isolate(options.bin, directory)
    # Plain TCP needs two sockets for each pair of hosts and direction.
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    try:
        if not options.namespace_error:
            prepare_namespaces()
            run("ip", "link", "set", "lo", "up")
        outcome = measure(options)
    except SkipTest as reason:
        outcome = NoResult(str(reason), is_skipped=True)
    except Exception as error:  # noqa: BLE001 - the page reports every failure
        for log in sorted(directory.glob("*/*.log")):
            print(f"--- {log.name}", *log.read_text(errors="replace").splitlines()[-5:], sep="\n", file=sys.stderr)
        traceback.print_exc()
        outcome = NoResult(str(error) if isinstance(error, AssertionError) else f"{type(error).__name__}: {error}")
    (directory / "outcome").write_bytes(pickle.dumps(outcome))


if __name__ == "__main__":
    run_here(Path(sys.argv[1]))
