"""Runs programs and polls for their effects."""

import ctypes
import os
import re
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

TIMEOUT_S = float(os.environ.get("E2E_TIMEOUT_S", "600"))
CLONE_NEWNS = 0x00020000
CLONE_NEWNET = 0x40000000

Result = subprocess.CompletedProcess[str]
T = TypeVar("T")


def unshare(namespace: int) -> bool:
    """Moves this process to a new namespace, if it has the privilege. Call it before starting a thread."""
    return bool(ctypes.CDLL(None).unshare(namespace) == 0)


def enter_private_mounts() -> bool:
    """Hides this process's later mounts from the rest of the system, and returns whether it could."""
    return unshare(CLONE_NEWNS) and run("mount", "--make-rprivate", "/", status=None).returncode == 0


def run(
    *command: str | Path, status: int | None = 0, stdin: str = "", cwd: Path | None = None, **variables: str
) -> Result:
    """Runs a command and checks its exit status, unless `status` is None."""
    options: dict[str, Any] = {"input": stdin, "cwd": cwd, "env": os.environ | variables, "timeout": TIMEOUT_S}
    result = subprocess.run(command, capture_output=True, errors="replace", check=False, **options)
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


def eventually(check: Callable[[], T], interval_s: float = 0.25) -> T:
    """Repeats a check until it passes, and raises its last failure after the timeout."""
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        try:
            return check()
        except (AssertionError, OSError):
            if time.monotonic() > deadline:
                raise
        time.sleep(interval_s)


def memory_mib(pid: int, field: str = "VmHWM") -> int:
    """Returns a size from /proc/PID/status, by default the peak resident size."""
    found = re.search(rf"{field}:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    if not found:
        raise ProcessLookupError(f"process {pid} has exited")
    return int(found[1]) // 1024


@dataclass
class Background:
    process: subprocess.Popen[bytes]
    log: Path

    def wait_until(self, action: str, condition: Callable[[], object]) -> None:
        """Waits through I/O errors, such as refused connections, but fails at once if the process exits."""

        def holds() -> object:
            self.assert_running()
            with suppress(OSError):
                return condition()
            return False

        wait_until(f"{self.log.stem} to {action}", holds, 0.1)

    def reset_peak_memory(self) -> None:
        Path(f"/proc/{self.process.pid}/clear_refs").write_text("5")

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


class Scope:
    """A directory for data and logs, and the processes that are killed when `stack` closes."""

    def __init__(self, directory: Path) -> None:
        directory.mkdir(exist_ok=True)
        self.directory = directory
        self.stack = ExitStack()

    def start(self, name: str, *command: str | Path, **variables: str) -> Background:
        """Starts a program in the directory, and appends its output to NAME.log."""
        log = self.directory / f"{name}.log"
        options: dict[str, Any] = {"cwd": self.directory, "env": os.environ | variables, "stdin": subprocess.DEVNULL}
        with log.open("a") as output:
            print("$", *command, "&", file=output, flush=True)
            background = Background(subprocess.Popen(command, stdout=output, stderr=output, **options), log)
        self.stack.callback(background.kill)
        return background
