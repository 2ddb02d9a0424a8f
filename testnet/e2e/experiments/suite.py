"""Runs `testnet/experiments` at its smallest size and checks the page. Also runs what `testnet/local` prints."""

import re
import signal
from pathlib import Path
from unittest import SkipTest
from xml.etree import ElementTree

from harness.files import REPOSITORY
from harness.processes import Scope, run, transcript
from harness.suite import SKIPPED, Suite

from experiments.command import EXPERIMENTS, INTERRUPTED

SMALLEST = ["--peers=4", "--clusters=5", "--blocks=50", "--jobs=40", "--mbit=20", "--file-mib=4", "--idle-seconds=2"]
SMALLEST += ["--mirrors=1,2"]


def command(scope: Scope, binaries: Path, *arguments: str) -> list[str]:
    files = [f"--bin={binaries}", f"--output={scope.directory}/page.html"]
    return [f"{REPOSITORY}/testnet/experiments", *files, *SMALLEST, *arguments]


def sections(scope: Scope) -> list[ElementTree.Element]:
    page = (scope.directory / "page.html").read_text()
    assert not re.search(r"<script|<link|src=|href=|url\(|@import", page), "the page must need nothing else"
    return [ElementTree.fromstring(it) for it in re.findall("<section>.*?</section>", page, re.DOTALL)]


def test_page(scope: Scope, binaries: Path) -> None:
    process = scope.start("experiments", *command(scope, binaries, "--svg", "stealing", "graph.svg")).process
    if process.wait() == SKIPPED:
        raise SkipTest("".join(it.findtext("p[@class='problem']", "") for it in sections(scope)))
    assert process.returncode == 0, f"the experiments exited with {process.returncode}"
    for module, section in zip(EXPERIMENTS.values(), sections(scope), strict=True):
        assert section.findtext("h2") == module.QUESTION
        assert len(section.findall(".//{*}svg")) == len(module.GRAPHS) and section.findall(".//td"), module.QUESTION
        assert len(re.findall(r"\.(?: |$)", section.findtext("p[@class='answer']", ""))) == 2, module.QUESTION
    graph = "".join(ElementTree.parse(scope.directory / "graph.svg").getroot().itertext())
    assert "Stealing on" in graph and "profile" in graph, graph


def test_no_stealing(scope: Scope, binaries: Path) -> None:
    """Checks the count of stolen jobs, because the times depend on the machine's load."""
    answer = run(*command(scope, binaries, "stealing", "--no-stealing")).stdout
    assert "other peers took 0 of" in answer and "Stealing on" not in "".join(sections(scope)[0].itertext()), answer


def interrupt(scope: Scope, binaries: Path) -> None:
    arguments = command(scope, binaries, "idle", "--idle-seconds=1000")
    experiments = scope.start("experiments", *arguments, TMPDIR=str(scope.directory))
    scope.stack.callback(experiments.wait)
    scope.stack.callback(experiments.process.terminate)
    experiments.wait_until("start a daemon", lambda: list(scope.directory.glob("*/*/peer1/key")))
    experiments.process.send_signal(signal.SIGINT)
    assert experiments.wait() == INTERRUPTED
    assert f"--data-dir={scope.directory}" not in run("ps", "-eww", "-o", "args").stdout, "a daemon is still running"
    assert not list(scope.directory.glob("shoal-*")), "the daemons' data is left"


def test_interrupt(scope: Scope, binaries: Path) -> None:
    interrupt(scope, binaries)
    assert "interrupted" in "".join(sections(scope)[0].itertext())
    (page := scope.directory / "page.html").write_text("earlier results")
    interrupt(scope, binaries)
    assert page.read_text() == "earlier results"


def test_local(scope: Scope, binaries: Path) -> None:
    for peers, clusters, last_output in (3, 2, r"MiB +\w+ +\S+/numbers.txt"), (1, 1, " a1 +alive "):
        options = ["--bin", str(binaries), "--peers", str(peers), "--clusters", str(clusters)]
        output = run(REPOSITORY / "testnet/local", *options, TMPDIR=str(scope.directory)).stdout
        *lines, stop = re.findall("^    (.*)", output, re.MULTILINE)
        try:
            result = run("bash", "-eo", "pipefail", stdin="\n".join(lines))
        finally:
            run("bash", "-c", stop)
        assert "\n1000000\n" in result.stdout and re.search(last_output, result.stdout), transcript(result)


def main(suite: Suite) -> None:
    for name, test in suite.tests.items():
        with suite.case(name) as scope:
            test(scope, suite.options.binaries)
