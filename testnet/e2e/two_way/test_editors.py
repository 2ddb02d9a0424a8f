"""Three watching clients work on a real tree with real programs, while the leader and each client are killed."""

import shutil

from clients.editors import LIBREOFFICE, VIM
from harness.files import REPOSITORY
from harness.processes import eventually, wait_until

from two_way.computer import Computer, assert_identical
from two_way.fixture import Fixture


def vim(computer: Computer, name: str, line: str) -> None:
    computer.run(*VIM, "-c", f"call append('$', '{line}')", "-c", "wq", computer.folder / name)


def git(computer: Computer, *arguments: str) -> str:
    options = ["-c", "user.name=Ann", "-c", "user.email=ann@example.net", "-c", "maintenance.auto=false"]
    return computer.run("git", "--no-optional-locks", "-C", computer.folder / "project", *options, *arguments).stdout


def create_project(computer: Computer) -> None:
    """Creates a repository whose two branches differ by edits, a renamed folder, a deletion and a mode."""
    project = computer.folder / "project"
    shutil.copytree(REPOSITORY / "docs", project)
    git(computer, "init", "--quiet", "--template=", "--initial-branch=main")
    git(computer, "add", ".")
    git(computer, "commit", "--quiet", "-m", "Add the manual")
    git(computer, "repack", "-adq")
    git(computer, "checkout", "-b", "draft")
    deleted, executable, *edited = sorted(project.glob("using/*.md"))
    deleted.unlink()
    executable.chmod(0o755)
    for page in edited:
        page.write_bytes(page.read_bytes() + b"Draft\n")
    git(computer, "mv", "images", "figures")
    git(computer, "commit", "--quiet", "-am", "Revise the manual")


class Team:
    """Three people. Each works on their own files during a turn, and the files then change hands."""

    def __init__(self, fixture: Fixture) -> None:
        self.fixture = fixture
        self.computers = [fixture.computer(name) for name in ("ann", "bob", "eve")]
        urls = fixture.cluster.urls()
        # Each client prefers another peer, so that one of them must fail over when the leader dies.
        for index, computer in enumerate(self.computers):
            computer.shoal("login", *urls[index:], *urls[:index], stdin=fixture.cluster.token)
        self.saved = {f"{name}.txt": f"{name}\n".encode() for name in ("note0", "note1", "note2", "shared")}
        self.conflict_copies: list[bytes] = []
        self.computers[0].write(self.saved)
        create_project(self.computers[0])
        self.watches = [computer.watch() for computer in self.computers]

    def append(self, computer: Computer, name: str, line: str) -> None:
        vim(computer, name, line)
        self.saved[name] += f"{line}\n".encode()

    def work(self, turn: int, branch: str) -> None:
        people = self.computers[turn % 3 :] + self.computers[: turn % 3]
        line = f"turn {turn} on {branch}"
        if self.fixture.full:
            letter = people[0].folder / "letter.odt"
            people[0].run(*LIBREOFFICE, letter, stdin=f"draft\n{line}\n")
            self.saved["letter.odt"] = letter.read_bytes()
        git(people[0], "checkout", "--quiet", branch)
        for index, computer in enumerate(people):
            self.append(computer, f"note{index}.txt", line)

    def work_until_syncing(self, turn: int) -> None:
        before = self.fixture.objects()
        self.work(turn, "main")
        wait_until(
            "the checkout to start syncing",
            lambda: any(name.startswith("project/") for name, _ in self.fixture.objects().items() ^ before.items()),
        )

    def kill_leader(self, turn: int) -> None:
        leader = self.fixture.cluster.leader()
        self.work_until_syncing(turn)
        leader.daemon.kill()
        self.work(turn, "draft")
        eventually(self.assert_converged)
        leader.start()

    def kill_client(self, turn: int, index: int) -> None:
        victim = self.computers[index]
        self.work_until_syncing(turn)
        self.watches[index].assert_running()
        self.watches[index].kill()
        self.work(turn, "draft")
        vim(victim, "shared.txt", f"offline in turn {turn}")
        self.conflict_copies.append((victim.folder / "shared.txt").read_bytes())
        self.append(self.computers[index - 1], "shared.txt", f"online in turn {turn}")
        self.computers[index - 2].wait_for_file("shared.txt", self.saved["shared.txt"])
        self.watches[index] = victim.watch()
        eventually(self.assert_converged)

    def assert_converged(self) -> None:
        for computer in self.computers:
            assert computer.status().get("activity") == "up_to_date", f"{computer.home.name}: {computer.status()}"
            for name, content in self.saved.items():
                assert computer.read(name) == content, f"{computer.home.name} lacks the last save of {name}"
        first = self.computers[0]
        copies = [(first.folder / name).read_bytes() for name in first.conflicts()]
        assert sorted(copies) == sorted(self.conflict_copies), f"wrong conflict copies: {first.conflicts()}"
        assert_identical(*self.computers)
        status = git(first, "status", "--porcelain", "--branch")
        assert status == "## draft\n", status


def test_teamwork(fixture: Fixture) -> None:
    fixture.use_own_cluster(3)
    team = Team(fixture)
    eventually(team.assert_converged)
    # The first killed client is the one that runs git. The others receive its changes.
    for turn, victim in enumerate([None, 1, 0, 2] * (3 if fixture.full else 1)):
        if victim is None:
            team.kill_leader(turn)
        else:
            team.kill_client(turn, victim)
    for watch in team.watches:
        watch.stop()
    newcomer = fixture.computer("newcomer")
    newcomer.sync()
    assert_identical(newcomer, *team.computers)
    assert {name for name in newcomer.files() if "/" not in name} == {*team.saved, *newcomer.conflicts()}
    git(newcomer, "fsck", "--strict")
