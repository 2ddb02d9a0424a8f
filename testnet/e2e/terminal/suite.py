"""Compares the whole output of the everyday commands in commands.txt with the files in expected/.

Each test has two new clusters. After an intended change, run with --update and read the difference.
The piped output is a stable format, so a change in expected/piped.txt can break scripts.
"""

import argparse
import difflib
import os
import re
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness.cluster import Cluster, Peer
from harness.processes import Result, Scope, eventually, run
from harness.suite import Suite

from terminal.screen import run_on_terminal, width

HERE = Path(__file__).resolve().parent
FILES = {
    "holiday.txt": "Book the ferry to Oslo.\n",
    "bell\a\x1b[2J\u202etxt.exe": "A name that tries to clear the screen.\n",
    "Work/plan.txt": "Paint the shed.\n",
    "Work/Invoices/Invoice for the repair of the roof and both gutters, March, final (signed copy).txt": (
        "The quarterly payment covers the tiles, \x1b[2Jthe scaffolding and two days of work on the roof, "
        "and is due within thirty days of this letter.\n"
    ),
    "写真/夕焼けの海辺で家族みんなと一緒に撮った夏休みの思い出の写真その一（編集済み）.jpg": "x" * 300_000,
    "写真/cafe\u0301 🐟.jpg": "y" * 2_000,
}
FUNCTIONS = """
ann() { SHOAL_TOKEN=$ANN_TOKEN shoal "$@"; }
cabin() { SHOAL_ENDPOINT=$CABIN_ENDPOINT SHOAL_TOKEN=$CABIN_TOKEN shoal "$@"; }
is_indexed() { shoal search --json any >found && ! grep -qE '"pending": [1-9]|"building": true|: "building"' found; }
"""
# Ids count the entries of a cluster's log. From here on, they keep three digits for the rest of a test.
FIRST_ID = 100
STEADY_TIMEOUT_S = 60
TICKET = r"shoal\w{60,}"
TIMESTAMP = r"\d{4}-\d\d-\d\dT[\d:.]+Z"
DATE = r"\b\d\d? [A-Z][a-z]{2} \d{4}"
VERSION = r"(?<= )\d\.\d+[.…][\w-]+"
# What varies. Each character becomes `#`, so that the columns stay as they were.
VARYING = [
    r"\b\d\d:\d\d\b",
    r"(?<=127\.0\.0\.1:)\d+",
    r"\b\d{3}\.\d(?= [KM]iB)",
    r"\b12D3KooW\w+|\b[0-9a-f]{32,}\b",
    r"(?<![\w.,#])[1-9]\d\d(?![\w.,]| [KMG]?i?B)",
]
# `doctor` notes the optional programs that this machine lacks.
OPTIONAL_PROGRAMS = r"(?m)^ok\s+thumbnails\s.*\n( +\S.*\n)*"
# A line may be too wide only if it is a command, or ends in something to copy that nothing could precede.
COPIED = r" *(shoal: )?(`?(shoal|shoald|sudo) .*|\S+)"


class Home(Cluster):
    def __init__(self, scope: Scope, name: str, machine: str) -> None:
        self.peers = [Peer(scope, machine)]
        self.peers[0].start(f"--cluster={name}", "--capacity=1GB")
        self.join_others("--join")
        self.url = self.peers[0].url
        eventually(lambda: self.shoal("home", "--create"))


def prepare(scope: Scope) -> dict[str, str]:
    """Creates the clusters and the local files, and returns the environment of the commands."""
    # The suite may run in memory, which `doctor` would report.
    os.environ["SHOALD_TEST_DURABLE_DIR"] = str(scope.directory)
    home, cabin = Home(scope, "home", "study"), Home(scope, "cabin", "loft")
    ann_token = home.add_restricted_user("ann")
    while int(home.api("PUT", "objects/padding/file", b"")["version"]) < FIRST_ID:
        pass
    home.shoal("rm", "-r", "padding")
    home.shoal("rm", "-r", "--deleted", "padding")
    home.shoal("bucket", "rm", "padding")
    for name, text in FILES.items():
        path = scope.directory / "files" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    return {
        "SHOAL_ENDPOINT": home.url,
        "SHOAL_TOKEN": home.token,
        "ANN_TOKEN": ann_token,
        "CABIN_ENDPOINT": cabin.url,
        "CABIN_TOKEN": cabin.token,
        "HOME": str(scope.directory),
        # It is about noon in this zone, so no test passes midnight.
        "TZ": f"NOON{time.gmtime().tm_hour - 12:+}",
    }


def replaced(pattern: str, placeholder: str, line: str) -> str:
    """Replaces text whose length varies. If padding follows it, the next column stays in place."""
    line = re.sub(f"{pattern}  +", lambda found: placeholder.ljust(len(found[0])), line)
    return re.sub(pattern, placeholder, line)


def masked(line: str) -> str:
    line = replaced(VERSION, "#.#.#", replaced(TICKET, "<ticket>", replaced(DATE, "<date>", line)))
    for pattern in VARYING:
        line = re.sub(pattern, lambda found: "#" * len(found[0]), line)
    return line


def without_timestamps(lines: list[str]) -> list[str]:
    """Masks the timestamps of piped output. Their length also decides the widths in a table with headings."""
    if lines and lines[0].isupper():
        lines = [re.sub("  +", "  ", re.sub(TIMESTAMP, "<time>", line)) for line in lines]
    return [replaced(TIMESTAMP, "<time>", line) for line in lines]


def last_suggestion(lines: list[str]) -> str:
    found = re.findall(r"`(shoal [^`]+)`|^ +(shoal .+)", "\n".join(lines), re.MULTILINE)
    assert found, f"no command is suggested in {lines}"
    return "".join(found[-1])


class Shell:
    """Runs commands on a terminal of this width, or else records their standard output through a pipe."""

    def __init__(self, scope: Scope, columns: int | None) -> None:
        self.columns = columns
        self.variables = prepare(scope)
        self.directory = scope.directory / "files"
        self.last_output: list[str] = []

    def run(self, command: str, status: int | None = 0) -> Result:
        return run("bash", "-c", FUNCTIONS + command, status=status, cwd=self.directory, **self.variables)

    def record(self, command: str) -> str:
        if self.columns:
            lines, status = run_on_terminal(FUNCTIONS + command, self.columns, self.directory, self.variables)
            too_wide = [line for line in lines if width(line) > self.columns and not re.fullmatch(COPIED, line)]
            assert not too_wide or "--ids" in command, f"{command} exceeds {self.columns} columns: {too_wide}"
        else:
            result = self.run(command, None)
            lines, status = without_timestamps(result.stdout.splitlines()), result.returncode
            if command.startswith("shoal upload"):
                # Files are uploaded concurrently.
                lines.sort()
        assert not command.startswith("ticket=") or not re.search(TICKET, "".join(lines)), "the ticket was logged"
        self.last_output = lines
        lines = re.sub(OPTIONAL_PROGRAMS, "", "".join(f"{line}\n" for line in lines)).split("\n")[:-1]
        ending = [f"[exit status {status}]"] if status else []
        return "".join(f"{masked(line)}\n" for line in [f"$ {command}", *lines, *ending, ""])


def transcript(shell: Shell, expected: str | None) -> Iterator[str]:
    for entry in (HERE / "commands.txt").read_text().splitlines():
        match entry.partition(" "):
            case ["" | "#", *_]:
                pass
            case ["##", *_]:
                yield f"{entry}\n\n"
            case ["quiet", _, command]:
                shell.run(command)
            case ["until", _, command]:
                eventually(partial(shell.run, command))
            case ["person" | "steady" | "suggested", *_] if not shell.columns:
                pass
            case ["person", _, command]:
                yield shell.record(command)
            case ["steady", _, command]:
                deadline = time.monotonic() + STEADY_TIMEOUT_S
                while (text := shell.record(command)) not in (expected or text) and time.monotonic() < deadline:
                    time.sleep(0.5)
                yield text
            case ["suggested", *_]:
                text = shell.record(last_suggestion(shell.last_output))
                assert "[exit status" not in text, f"a suggested command failed:\n{text}"
                yield text
            case _:
                yield shell.record(entry)


def compare(scope: Scope, columns: int | None, updates: bool) -> None:
    path = HERE / "expected" / (f"{columns}-columns.txt" if columns else "piped.txt")
    expected = None if updates else path.read_text()
    actual = "".join(transcript(Shell(scope, columns), expected))
    if expected is None:
        path.write_text(actual)
    elif actual != expected:
        difference = difflib.unified_diff(expected.splitlines(True), actual.splitlines(True), path.name, "actual")
        raise AssertionError(f"the output has changed; --update accepts it\n{''.join(difference)}")


def test_narrow(scope: Scope, updates: bool) -> None:
    compare(scope, 80, updates)


def test_wide(scope: Scope, updates: bool) -> None:
    compare(scope, 120, updates)


def test_piped(scope: Scope, updates: bool) -> None:
    compare(scope, None, updates)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--update", action="store_true", help="write the output to the expected files")


def main(suite: Suite) -> None:
    for name, test in suite.tests.items():
        with suite.case(name) as scope:
            test(scope, suite.options.update)
