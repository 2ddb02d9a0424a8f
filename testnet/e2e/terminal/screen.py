"""Runs a shell command on a pseudo-terminal, and returns what stays on the screen."""

import fcntl
import os
import re
import select
import struct
import subprocess
import termios
import unicodedata
from contextlib import suppress
from pathlib import Path

from harness.processes import TIMEOUT_S

ROWS = 50
# Highlighting, the cursor movements of a progress bar, or one character.
TOKEN = re.compile(r"\x1b\[[\d;]*m|\x1b\[\d*[AB]|\x1b\[2?K|.", re.DOTALL)


def width(text: str) -> int:
    return sum(2 if unicodedata.east_asian_width(it) in "WF" else 0 if unicodedata.combining(it) else 1 for it in text)


def screen_of(written: str) -> list[str]:
    """Applies cursor movements, and fails on any other control character. Long lines stay whole."""
    lines, row, column = [""], 0, 0
    for token in TOKEN.findall(written):
        if token == "\r":
            column = 0
        elif token == "\n":
            row += 1
        elif len(token) == 1:
            assert unicodedata.category(token) not in ("Cc", "Cf"), f"{token!r} reached the terminal in {written!r}"
            lines[row] = lines[row][:column] + token + lines[row][column + 1 :]
            column += 1
        elif token[-1] in "AB":
            row += int(token[2:-1] or 1) * (-1 if token[-1] == "A" else 1)
            assert row >= 0, f"the cursor left the command's output in {written!r}"
        elif token[-1] == "K":
            lines[row] = "" if token[2] == "2" else lines[row][:column]
        lines += [""] * (row + 1 - len(lines))
    return "\n".join(line.rstrip() for line in lines).rstrip().splitlines()


def run_on_terminal(command: str, columns: int, cwd: Path, variables: dict[str, str]) -> tuple[list[str], int]:
    """Returns the lines of standard output and standard error together, and the exit status."""
    reader, terminal = os.openpty()
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("4H", ROWS, columns, 0, 0))
    environment = os.environ | variables | {"TERM": "xterm"}
    streams = {"stdin": subprocess.DEVNULL, "stdout": terminal, "stderr": terminal}
    with subprocess.Popen(["bash", "-c", command], cwd=cwd, env=environment, **streams) as process:
        os.close(terminal)
        written = b""
        # Reading fails once the command has closed the terminal.
        with open(reader, "rb", buffering=0) as screen, suppress(OSError):
            while select.select([screen], [], [], TIMEOUT_S)[0] and (chunk := screen.read(65536)):
                written += chunk
            process.kill()
    return screen_of(written.decode()), process.returncode
