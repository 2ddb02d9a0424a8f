"""Runs programs in a clean environment, and polls for their effects."""

import ctypes
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path

TIMEOUT_S = float(os.environ.get("E2E_TIMEOUT_S", "600"))
CLONE_NEWNS = 0x00020000
CLONE_NEWNET = 0x40000000

Result = subprocess.CompletedProcess[str]


def isolate(binaries: Path, scratch: Path) -> None:
    """Hides the user's credentials, configuration and proxies from every program that starts later."""
    for program in ("shoal", "shoald"):
        if not (binaries / program).is_file():
            sys.exit(f"{binaries} has no {program}")
    kept = {name: value for name, value in os.environ.items() if name == "LD_LIBRARY_PATH"}
    path = f"{binaries.resolve()}:{os.environ['PATH']}"
    os.environ.clear()
    os.environ.update(kept, PATH=path, HOME=str(scratch), LC_ALL="C.UTF-8", AWS_EC2_METADATA_DISABLED="true")
    os.chdir(scratch)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))


def unshare(namespace: int) -> bool:
    """Moves this process to a new namespace, if it has the privilege. Call it before starting a thread."""
    return bool(ctypes.CDLL(None).unshare(namespace) == 0)


def run(
    *command: str | Path, status: int | None = 0, stdin: str = "", variables: Mapping[str, str] | None = None
) -> Result:
    """Runs a command and checks its exit status, unless `status` is None."""
    environment = {**os.environ, **(variables or {})}
    result = subprocess.run(
        command, input=stdin, env=environment, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )
    assert status in (None, result.returncode), f"expected exit status {status}:\n{transcript(result)}"
    return result


def transcript(result: Result) -> str:
    command = " ".join(map(str, result.args))
    return f"$ {command}\n{result.stdout[-2000:]}{result.stderr[-2000:]}[exit status {result.returncode}]\n"


def wait_until(
    what: str, condition: Callable[[], object], interval_s: float = 0.05, timeout_s: float = TIMEOUT_S
) -> None:
    deadline = time.monotonic() + timeout_s
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(interval_s)


def eventually(check: Callable[[], None]) -> None:
    """Repeats a check until it passes, and raises its last failure after the timeout."""
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        try:
            check()
            return
        except (AssertionError, OSError):
            if time.monotonic() > deadline:
                raise
        time.sleep(0.25)


class Background:
    """A process that appends its output to a log, and is killed when `stack` closes."""

    def __init__(
        self, command: Sequence[str | Path], log: Path, stack: ExitStack, variables: Mapping[str, str] | None = None
    ) -> None:
        self.log = log
        environment = {**os.environ, **(variables or {})}
        with log.open("a") as output:
            print("$", *command, "&", file=output, flush=True)
            self.process = subprocess.Popen(
                command, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
        stack.callback(self.kill)

    def assert_running(self) -> None:
        status = self.process.poll()
        assert status is None, f"{self.log.stem} exited with {status}:\n{self.log.read_text()[-3000:]}"

    def wait(self) -> int:
        return self.process.wait(TIMEOUT_S)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def stop(self) -> None:
        """Checks that the process still runs, and that it exits with 0 on SIGTERM."""
        self.assert_running()
        self.process.terminate()
        status = self.wait()
        assert status == 0, f"{self.log.stem} exited with {status} on SIGTERM"


def print_logs(directory: Path, lines: int = 60) -> None:
    for log in sorted(directory.glob("*.log")):
        print(f"--- {log.name}", *log.read_text(errors="replace").splitlines()[-lines:], sep="\n")
