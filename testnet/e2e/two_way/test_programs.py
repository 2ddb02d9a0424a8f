"""Three ordinary users share databases, a repository and a document, while clients and peers are killed."""

import random
import shutil
import threading
import time
import zipfile
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from clients.editors import LIBREOFFICE
from harness.processes import eventually, run

from two_way.computer import Computer
from two_way.fixture import Fixture

FIRST_USER_ID = 61_000
JOURNAL_MODES = ("wal", "delete")
GIT = ["git", "-c", "user.name=Ann", "-c", "user.email=ann@example.net", "-c", "maintenance.auto=false"]
# The unique labels of rows, commits and saves, by the journal mode or the program that wrote them.
Labels = dict[str, set[str]]


class Person:
    def __init__(self, fixture: Fixture, name: str, user_id: int) -> None:
        self.computer = fixture.computer(name)
        self.project = self.computer.folder / "project"
        self.project.mkdir(parents=True)
        self.office = [LIBREOFFICE[0], shutil.copy(str(LIBREOFFICE[1]), self.computer.home)]
        self.computer.drop_privileges(user_id)
        self.name = name
        self.random = random.Random(name)
        self.labels = (f"{name}-{number}" for number in range(10**9))
        self.committed: Labels = defaultdict(set)
        self.edits = [self.commit, *(partial(self.insert, mode) for mode in JOURNAL_MODES)]
        if fixture.full:
            self.edits.append(self.save_letter)

    def insert(self, mode: str) -> None:
        """Keeps a database open over several transactions. Sometimes the program crashes in the last one."""
        lines = [f"pragma journal_mode={mode};", "pragma cache_size=1;", "create table if not exists t(label, data);"]
        labels = [next(self.labels) for _ in range(self.random.randint(1, 6))]
        for label in labels:
            pause = f".system sleep {self.random.choice([0, 0, 0.2, 1])}"
            lines += ["begin;", f"insert into t values('{label}', randomblob(3000));", pause, "commit;"]
            lines += [f".print {label}", pause]
        if self.random.random() < 0.15:
            lines += ["begin;", "update t set label='uncommitted', data=randomblob(3000);", ".exit 1"]
        self.committed[mode] |= set(self.sqlite(mode, *lines).split()) & set(labels)

    def sqlite(self, mode: str, *lines: str) -> str:
        path = self.computer.folder / f"{mode}.db"
        result = self.computer.run("sqlite3", "-bail", path, stdin="\n".join(lines), status=None)
        assert "malformed" not in result.stderr, f"{path}: {result.stderr}"
        return result.stdout

    def git(self, *arguments: str) -> bool:
        return self.computer.run(*GIT, "-C", self.project, *arguments, status=None).returncode == 0

    def commit(self) -> None:
        label = next(self.labels)
        self.computer.run("tee", "-a", self.project / self.name, stdin=f"{label}\n")
        if self.git("add", self.name) and self.git("commit", "--quiet", "-m", label):
            self.committed["git"].add(label)
        if self.random.random() < 0.2:
            self.git("gc", "--quiet")

    def save_letter(self) -> None:
        label = next(self.labels)
        letter = self.computer.folder / "letter.odt"
        if "saved" in self.computer.run(*self.office, letter, "--append", stdin=f"{label}\n", status=None).stdout:
            self.committed["office"].add(label)

    def read(self) -> None:
        self.git("status")
        for mode in JOURNAL_MODES:
            self.sqlite(mode, "select max(label) from t;")

    def work(self, stop: threading.Event) -> None:
        """Goes on until `stop` is set and each program has committed something."""
        actions = [*self.edits, self.read]
        spare_turns = 3
        while not stop.is_set() or sum(map(bool, self.committed.values())) < len(self.edits):
            spare_turns -= stop.is_set()
            assert spare_turns >= 0, f"a program never works for {self.name}: {self.committed}"
            for action in self.random.sample(actions, len(actions)):
                action()
                stop.wait(self.random.uniform(0, 5))


def visible_labels(computer: Computer) -> Labels:
    """Checks every database, repository and document, including the conflict copies, and returns what they hold."""
    # Opening a database can change it.
    copy = computer.scope.directory / f"{computer.home.name}-copy"
    shutil.copytree(computer.folder, copy, ignore=shutil.ignore_patterns(".shoal"))
    found: Labels = defaultdict(set)
    for mode in JOURNAL_MODES:
        for path in copy.glob(f"{mode}*.db"):
            assert run("sqlite3", path, "pragma integrity_check").stdout == "ok\n", f"{path} is corrupt"
            found[mode].update(run("sqlite3", path, "select label from t", status=None).stdout.split())
            assert "uncommitted" not in found[mode], f"{path} has lost its journal"
    for repository in {path.parent for name in ("objects", "config") for path in copy.rglob(name)}:
        assert not list(repository.rglob("* (conflict *")), f"{repository} has a conflict copy inside"
        run("git", "--git-dir", repository, "fsck", "--strict")
        found["git"].update(run("git", "--git-dir", repository, "log", "--all", "--format=%s").stdout.split())
    for path in copy.glob("letter*.odt"):
        found["office"].update(words_in(path))
    return found


def words_in(document: Path) -> list[str]:
    with zipfile.ZipFile(document) as archive:
        return archive.read("content.xml").decode().replace("<", " ").replace(">", " ").split()


def assert_converged(computers: list[Computer]) -> None:
    def shared(computer: Computer) -> set[tuple[str, bytes]]:
        # Merely reading changes these caches.
        return {item for item in computer.files().items() if not item[0].endswith(("-shm", "/index"))}

    for computer in computers:
        assert computer.status().get("activity") == "up_to_date", f"{computer.home.name}: {computer.status()}"
        different = sorted({name for name, _ in shared(computer) ^ shared(computers[0])})
        assert not different, f"{computer.home.name} is up to date, but differs in {different[:10]}"


def test_real_programs(fixture: Fixture) -> None:
    fixture.use_own_cluster(3 if fixture.full else 1)
    people = [Person(fixture, name, user_id) for user_id, name in enumerate(("ann", "bob", "eve"), FIRST_USER_ID)]
    computers = [person.computer for person in people]
    assert people[0].git("init", "--quiet", "--template=", "--initial-branch=main")
    for edit in people[0].edits:
        edit()
    watches = [computer.watch() for computer in computers]
    eventually(lambda: assert_converged(computers))

    stop = threading.Event()
    choices = random.Random(0)
    deadline = time.monotonic() + fixture.duration_s
    with ThreadPoolExecutor(len(people)) as pool:
        workers = [pool.submit(person.work, stop) for person in people]
        try:
            while time.monotonic() < deadline and not any(worker.done() for worker in workers):
                for index, computer in enumerate(computers):
                    time.sleep(choices.uniform(1, 8))
                    watches[index].assert_running()
                    watches[index].kill()
                    time.sleep(choices.uniform(0, 3))
                    watches[index] = computer.watch()
                fixture.cluster.kill()
                time.sleep(choices.uniform(1, 5))
                fixture.cluster.start()
        finally:
            stop.set()
    for worker in workers:
        worker.result()

    eventually(lambda: assert_converged(computers))
    for watch in watches:
        watch.stop()
    newcomer = fixture.computer("newcomer")
    newcomer.sync()
    for computer in (*computers, newcomer):
        found = visible_labels(computer)
        for kind, labels in (item for person in people for item in person.committed.items()):
            assert labels <= found[kind], f"{computer.home.name} has lost {kind}: {sorted(labels - found[kind])}"
    print("kept:", ", ".join(f"{sum(len(person.committed[kind]) for person in people)} {kind}" for kind in found))
