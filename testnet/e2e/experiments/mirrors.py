"""Lets several clusters mirror a folder at once over equal links, and compares them with libtorrent."""

import re
import time
from argparse import Namespace
from pathlib import Path

from harness.files import MIB, REPOSITORY, random_bytes
from harness.links import Switch
from harness.mirrors import Mirrors
from harness.processes import Scope, run, wait_until

from experiments.fixture import progress, require_links, trial
from experiments.results import Lines, Result, column, number

QUESTION = "Do more mirrors slow their origin down?"
GRAPHS = ["mirrors"]
# Distributions package libtorrent for this interpreter.
PYTHON = "/usr/bin/python3"
TORRENT = [PYTHON, str(REPOSITORY / "testnet/src/bench/links/torrent.py")]
TIME, COPIES = "Time, over that of the first row", "Copies that the origin sends"


def with_shoal(scope: Scope, switch: Switch, files: dict[str, bytes]) -> tuple[float, int]:
    """Returns the seconds until all mirrors are complete, and the bytes that the origin sent."""
    mirrors = Mirrors(scope, switch, files)
    sent, start = switch.hosts[0].bytes_sent(), time.monotonic()
    mirrors.start()
    mirrors.wait()
    result = time.monotonic() - start, switch.hosts[0].bytes_sent() - sent
    mirrors.verify()
    return result


def seconds_in(log: Path) -> list[float]:
    """Returns the time that a libtorrent peer has printed, once it is complete."""
    return [float(it) for it in re.findall(r"^([\d.e-]+)\n", log.read_text(), re.MULTILINE)]


def with_libtorrent(scope: Scope, switch: Switch, files: dict[str, bytes]) -> tuple[float, int]:
    """Each peer is told the others' addresses, and its clock starts at its first byte."""
    (folder := scope.directory / "set").mkdir()
    for name, content in files.items():
        (folder / name).write_bytes(content)
    run(*TORRENT, "describe", folder)
    logs: list[Path] = []
    for count, host in enumerate(switch.hosts):
        target = scope.directory / (host.name if count else "")
        with host.entered():
            arguments = ["mirror", host.address, str(folder), str(target), *(it.address for it in switch.hosts[:count])]
            logs.append(scope.start(host.name, *TORRENT, *arguments).log)
        if not count:
            wait_until("the seed", lambda: seconds_in(logs[0]))
    wait_until("the copies", lambda: all(map(seconds_in, logs)), 0.2)
    return max(seconds_in(it)[0] for it in logs[1:]), switch.hosts[0].bytes_sent()


def measure(options: Namespace) -> Result:
    require_links(options)
    size = options.file_mib * MIB
    files = {str(it): random_bytes(str(it), size) for it in range(options.files)}
    systems = {"Shoal": with_shoal}
    if Path(PYTHON).exists() and not run(PYTHON, "-c", "import libtorrent", status=None).returncode:
        systems["libtorrent"] = with_libtorrent
    tables: dict[str, list[dict[str, float | None]]] = {name: [] for name in systems}
    first_s: dict[str, float] = {}
    for count in options.mirrors:
        for name, system in systems.items():
            with trial(f"{name}, with mirrors: {count}") as scope:
                seconds, sent = system(scope, Switch(count + 1, options.mbit), files)
            relative, copies = seconds / first_s.setdefault(name, seconds), sent / (size * len(files))
            tables[name].append({"Mirrors": count, "Seconds": seconds, TIME: relative, COPIES: copies})
            progress(f"{number(seconds)} s; the origin sent {number(copies)} copies")

    rows, last = tables["Shoal"], tables["Shoal"][-1]
    conditions = f"Each cluster has one peer and a link of {options.mbit} Mbit/s. The folder has {options.files} × "
    conditions += f"{options.file_mib} MiB."
    series = {key: column(rows, "Mirrors", key) for key in (TIME, COPIES)}
    rival = tables.get("libtorrent")
    return Result(
        f"{conditions} All mirrors start to follow it at once, and the time ends when the last has stored every file. "
        "The origin's bytes include headers. If Python's libtorrent is installed, it runs on equal links. Its peers "
        "are told each other's addresses, their clocks start at their first bytes, and they do not sync their files.",
        (
            f"With mirrors at {last['Mirrors']} sites, the origin sent {number(last[COPIES])} copies.",
            f"All were complete after {number(last['Seconds'])} s, or {number(last[TIME])} times as long as with "
            f"{rows[0]['Mirrors']}" + (f"; libtorrent took {number(rival[-1]['Seconds'])} s." if rival else "."),
        ),
        {"mirrors": Lines("Mirrors that start together", conditions, "Mirrors", "Ratio", series)},
        tables,
    )
