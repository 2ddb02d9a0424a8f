"""Reads the commands in a page of the manual, and compares or rewrites the output that it shows.

An `sh` block has only commands. In a `console` block, each command follows `$ `, and its output comes next.
A line of `...` stands for any number of lines.
"""

import difflib
import fcntl
import os
import re
import struct
import sys
import termios
from dataclasses import dataclass
from pathlib import Path

OMISSION = "..."
ROWS, COLUMNS = 50, 80
# Longer ids, such as tickets, are shown with an ellipsis.
ID_LENGTH_MAX = 16

ID = r"\b(?:12D3KooW\w+|[a-zA-Z0-9_]{24,}|[0-9a-f]{16,})…?|\w+…"
# What differs between two runs. A version is an id too: the position of its write in the cluster's log.
VARYING = [
    (ID, "<id>"),
    (r"\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::[\d.]*\d)?Z?)?", "<time>"),
    (r"\b(?:yesterday|today|tomorrow|\d\d? [A-Z][a-z]{2}) (?:\d\d:\d\d|\d{4})\b", "<time>"),
    (r"\b\d+d(?: \d+h)? left", "<time> left"),
    (r"\b(version|index:|[Ll]ink|shoal restore \S+|share|receiver|alert test) \d+", r"\1 <id>"),
    (r"^\s*\d+(?=  )", "<id>"),
    # The width of a column depends on all of the above.
    (r"\s+", " "),
]


@dataclass
class Command:
    text: str
    output: slice | None
    """The lines of the page that show its output. None in an `sh` block."""


def is_unfinished(command: str) -> bool:
    """Tells whether the next line continues a pipeline, a here-document or a function."""
    lines = command.split("\n")
    for opening, closing in ("<<END", "END"), ("{", "}"):
        if lines[0].endswith(opening):
            return lines[-1] != closing
    return command.endswith(("\\", "|"))


def commands_in(page: list[str]) -> list[Command]:
    r"""
    >>> commands_in(["```sh", "a |  # why", "  b", "```", "```console", "$ c", "output", "```"])
    [Command(text='a |\nb', output=None), Command(text='c', output=slice(6, 7, None))]
    """
    commands: list[Command] = []
    language = ""
    for number, line in enumerate(page, start=1):
        code = re.sub(r" +# .*", "", line).strip()
        output = slice(number, number) if language == "console" else None
        if code.startswith("```"):
            language = code.removeprefix("```")
            if language == "console" and not page[number].startswith("$ "):
                sys.exit(f"line {number}: a console block must start with `$ `, without indentation")
        elif language not in ("sh", "console"):
            continue
        elif commands and is_unfinished(commands[-1].text):
            commands[-1] = Command(f"{commands[-1].text}\n{code}", output)
        elif language == "console" and not line.startswith("$ "):
            assert commands[-1].output
            commands[-1].output = slice(commands[-1].output.start, number)
        elif code:
            commands.append(Command(code.removeprefix("$ "), output))
    return commands


def masked(line: str) -> str:
    for pattern, replacement in VARYING:
        line = re.sub(pattern, replacement, line)
    return line.strip() + "\n"


def matches(shown: list[str], real: list[str]) -> bool:
    """
    >>> matches(["bafkreig7…  version 9", "..."], ["bafkreiaa… version 12", "more"])
    True
    >>> matches(["2 files"], ["3 files"]), matches(["a"], ["a", "b"]), matches(["...", "safe"], ["not safe"])
    (False, False, False)
    """
    pattern = "".join(r"(?:.*\n)*" if line == OMISSION else re.escape(masked(line)) for line in shown)
    return re.fullmatch(pattern, "".join(map(masked, real))) is not None


def rewritten(shown: list[str], real: list[str]) -> list[str]:
    """Returns the real output. If the page shows excerpts, the most similar lines replace each of them.

    >>> rewritten(["...", "2 files sent", "..."], ["start", "Sent 2 files", "end"])
    ['...', 'Sent 2 files', '...']
    """
    if OMISSION not in shown:
        return real
    result: list[str] = []
    for excerpt in filter(None, "".join(map(masked, shown)).split(f"{OMISSION}\n")):
        length = excerpt.count("\n")
        candidates = ["".join(map(masked, real[start : start + length])) for start in range(len(real) + 1)]
        start = candidates.index(difflib.get_close_matches(excerpt, candidates, cutoff=0)[0])
        result += ([OMISSION] if start else []) + real[start : start + length]
        real = real[start + length :]
    return result + ([OMISSION] if real else [])


def shortened(found: re.Match[str]) -> str:
    return found[0] if len(found[0]) <= ID_LENGTH_MAX else found[0][:ID_LENGTH_MAX] + "…"


def screen_lines(recording: Path) -> list[str]:
    """Returns the lines that stay on the terminal, with short ids and `~` for the home directory."""
    text = re.sub(r"\x1b\[[\d;?]*[A-Za-z]", "", recording.read_bytes().decode(errors="replace"))
    text = re.sub(ID, shortened, text.replace(str(Path.home()), "~"))
    return "\n".join(line.rstrip().rpartition("\r")[2] for line in text.split("\n")).strip("\n").splitlines()


def record(recording: Path) -> None:
    """Prints the path of a new terminal, and saves what is written to it before a NUL."""
    reader, terminal = os.openpty()
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("4H", ROWS, COLUMNS, 0, 0))
    print(os.ttyname(terminal), flush=True)
    written = b""
    while b"\0" not in written:
        written += os.read(reader, 65536)
    recording.write_bytes(written.partition(b"\0")[0])


def check(path: Path, index: int, recording: Path, *, updates: bool) -> None:
    page = path.read_text().split("\n")
    output = commands_in(page)[index].output
    assert output
    shown, real = page[output], screen_lines(recording)
    if matches(shown, real):
        return
    if not updates:
        sys.exit("\n".join(difflib.unified_diff(shown, real, "shown", "real", lineterm="")))
    page[output] = rewritten(shown, real)
    path.write_text("\n".join(page))


def main() -> None:
    match sys.argv[1:]:
        case ["commands", page]:
            for command in commands_in(Path(page).read_text().split("\n")):
                print("console" if command.output else "sh", command.text, end="\0")
        case ["record", recording]:
            record(Path(recording))
        case ["compare" | "update" as mode, page, index, recording]:
            check(Path(page), int(index), Path(recording), updates=mode == "update")
        case _:
            sys.exit("usage: transcript.py commands PAGE | record FILE | compare|update PAGE INDEX FILE")


if __name__ == "__main__":
    main()
