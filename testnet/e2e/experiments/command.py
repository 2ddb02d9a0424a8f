"""Runs experiments on real daemons, and writes their results to one HTML page.

It uses the optimised build if that is current, and otherwise the demo's.
Ctrl-C stops the daemons and keeps the finished results. The exit status is 1
if an experiment failed, or else 77 if this system cannot run one.
E2E_TIMEOUT_S limits each wait (default: 600).
"""

import argparse
import os
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from tempfile import NamedTemporaryFile

from harness.files import REPOSITORY
from harness.processes import run
from harness.suite import SKIPPED, absolute_path

from experiments import discovery, failure, gossip, idle, mirrors, placement, stealing, throughput
from experiments.page import render
from experiments.results import NoResult, Result
from experiments.runner import namespace_error, run_experiment
from experiments.svg import draw

MODULES = (discovery, placement, throughput, stealing, gossip, mirrors, failure, idle)
EXPERIMENTS = {module.__name__.rpartition(".")[2]: module for module in MODULES}
# Cargo names the directory of a build after its profile.
PROFILES = {
    "debug": "dev profile (unoptimised)",
    "checked": "checked profile (partly optimised)",
    "release": "release profile (optimised)",
    "dist": "dist profile (optimised)",
}
INTERRUPTED = 130


def between(lowest: int, highest: int) -> Callable[[str], int]:
    def parse(text: str) -> int:
        if not (text.isdecimal() and lowest <= int(text) <= highest):
            raise argparse.ArgumentTypeError(f"'{text}' is not a number from {lowest} to {highest}")
        return int(text)

    return parse


def parse_options() -> argparse.Namespace:
    questions = [f"  {key:11} {it.QUESTION}\n{'':14}Graphs: {', '.join(it.GRAPHS)}" for key, it in EXPERIMENTS.items()]
    layout, epilog = argparse.RawDescriptionHelpFormatter, "\n".join(["experiments:", *questions])
    parser = argparse.ArgumentParser("./testnet/experiments", None, __doc__, epilog, formatter_class=layout)

    def add(name: str, default: str, kind: Callable[[str], object], text: str, value: str = "N") -> None:
        parser.add_argument(name, default=default, type=kind, metavar=value, help=f"{text} (default: {default})")

    def sizes(text: str) -> list[int]:
        # With three peers, each holds every block.
        return sorted(set(map(between(4, 250), text.split(","))))

    def counts(text: str) -> list[int]:
        return sorted(set(map(between(1, 100), text.split(","))))

    parser.add_argument("names", nargs="*", metavar="EXPERIMENT", help="the experiments to run (default: all)")
    parser.add_argument("--bin", type=absolute_path, metavar="DIR", help="run the programs in DIR, and build nothing")
    add("--output", "experiments.html", absolute_path, "the page to write", "FILE")
    parser.add_argument("--svg", nargs=2, metavar=("GRAPH", "FILE"), help="also save one graph by itself")
    add("--peers", "6,9,12", sizes, "cluster sizes; placement uses the largest, stealing and failure the middle", "N,N")
    add("--clusters", "12", between(5, 250), "clusters in gossip")
    add("--mirrors", "1,4,8", counts, "numbers of mirrors", "N,N")
    add("--files", "2", between(1, 1000), "files in mirrors")
    add("--blocks", "500", between(50, 10**6), "blocks stored in placement and failure")
    add("--jobs", "80", between(20, 10**5), "length of the backlog in stealing")
    add("--idle-seconds", "10", between(1, 10**5), "length of each measurement in idle")
    # On faster links, twelve unoptimised daemons would need more than two cores.
    add("--mbit", "8", between(1, 10**5), "rate of each link in throughput and mirrors, in Mbit/s")
    add("--file-mib", "8", between(1, 4096), "size of each file in throughput and mirrors, in MiB")
    add("--phases", ",".join(throughput.PHASES), lambda text: text.split(","), "phases of throughput", "A,B")
    parser.add_argument("--timeouts", choices=["lan", "wan"], help="throughput preset (default: wan below 50 Mbit/s)")
    parser.add_argument("--no-stealing", action="store_true", help="turn work stealing off in both arms of stealing")
    options = parser.parse_intermixed_args()

    options.names = options.names or list(EXPERIMENTS)
    options.timeouts = options.timeouts or ("wan" if options.mbit < 50 else "lan")
    for kind, given, known in ("experiment", options.names, EXPERIMENTS), ("phase", options.phases, throughput.PHASES):
        if unknown := [it for it in given if it not in known]:
            parser.error(f"unknown {kind} '{unknown[0]}'; choose from {', '.join(known)}")
    omitted = set(throughput.PHASES) - set(options.phases)
    graphs = [graph for name in options.names for graph in EXPERIMENTS[name].GRAPHS if graph not in omitted]
    if options.svg and options.svg[0] not in graphs:
        parser.error(f"this run draws no graph '{options.svg[0]}'; choose from {', '.join(graphs)}")
    for path in [options.output, *map(Path, (options.svg or [])[1:])]:
        if path.is_dir() or not path.parent.is_dir() or not os.access(path if path.exists() else path.parent, os.W_OK):
            parser.error(f"cannot write the file {path}")
    if options.bin and not all(os.access(options.bin / program, os.X_OK) for program in ("shoal", "shoald")):
        parser.error(f"{options.bin} must hold shoal and shoald")
    return options


def select_build() -> Path:
    with NamedTemporaryFile("r") as answer:
        script = '. "$1/testnet/tools/lib.sh"; select_build; echo "$bin" >"$2"'
        if status := subprocess.call(["bash", "-c", script, sys.argv[0], REPOSITORY, answer.name]):
            sys.exit(status)
        return Path(answer.read().rstrip("\n"))


def run_all(options: argparse.Namespace) -> int:
    options.bin = options.bin or select_build()
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    options.namespace_error = namespace_error()
    version = run(options.bin / "shoald", "--version", status=None)
    if version.returncode:
        sys.exit(f"{sys.argv[0]}: cannot run {options.bin}/shoald: {version.stderr.strip()}")
    profile = PROFILES.get(options.bin.name, f"unknown profile (from the directory {options.bin.name})")
    build = f"{version.stdout.strip()}, {profile}, on one machine with {len(os.sched_getaffinity(0))} cores."
    introduction = (
        f"Every figure is a single measurement from the run of {time.strftime('%Y-%m-%d %H:%M %Z')}. All peers shared "
        "that machine, so counts and ratios say more than times. "
        f"The command was: {shlex.join(['./testnet/experiments', *sys.argv[1:]])}"
    )
    print(build)
    modules = [module for name, module in EXPERIMENTS.items() if name in options.names]
    stopped = NoResult("The run was interrupted before this experiment ended.", is_skipped=True)
    outcomes: dict[str, Result | NoResult] = {module.QUESTION: stopped for module in modules}
    try:
        for count, module in enumerate(modules, 1):
            print(f"\n[{count}/{len(modules)}] {module.QUESTION}", flush=True)
            outcome = outcomes[module.QUESTION] = run_experiment(module.measure, options)
            if isinstance(outcome, NoResult):
                print(f"{'Not run' if outcome.is_skipped else 'Failed'}: {outcome.reason}")
                continue
            print(*outcome.sentences, *([f"Failed: {outcome.failure}"] if outcome.failure else []), sep="\n")
            if options.svg and options.svg[0] in outcome.graphs:
                Path(options.svg[1]).write_text(draw(outcome.graphs[options.svg[0]], build), "utf-8")
    finally:
        if options.output.exists() and all(it is stopped for it in outcomes.values()):
            print(f"\nNo experiment ended, so {options.output} is unchanged.")
        else:
            options.output.write_text(render(outcomes, build, introduction), "utf-8")
            print(f"\nThe results are in {options.output.as_uri()}")
    if any(it.failure if isinstance(it, Result) else not it.is_skipped for it in outcomes.values()):
        return 1
    return SKIPPED if any(isinstance(it, NoResult) for it in outcomes.values()) else 0


def main() -> int:
    # A shell starts its background jobs with SIGINT ignored.
    for stop in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop, signal.default_int_handler)
    try:
        return run_all(parse_options())
    except KeyboardInterrupt:
        return INTERRUPTED
