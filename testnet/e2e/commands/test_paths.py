"""A path means the same in every command, on a terminal and in a pipe."""

import json
import shlex
import shutil
from collections.abc import Callable
from urllib.parse import quote

from harness.cluster import Cluster
from harness.processes import eventually, run
from terminal.screen import run_on_terminal

from commands.suite import Person

# Each command, and its status if the path is a folder that the user can change. `{r}` is the path as `sync` takes it.
# The folder starts as a copy of the directory `given`.
READS = {
    "ls {p}": 0,
    "ls -r {p}/": 0,
    "ls {p}/a.txt": 0,
    "ls {p}/su": 3,
    "du {p}": 0,
    "stat {p}": 0,
    "stat {p}/sub/b.txt": 0,
    "cat {p}/sub/b.txt >out/cat": 0,
    "cat {p}/missing": 3,
    "cat {p}/sub": 2,
    "download {p}/a.txt --to out": 0,
    "download {p} out/folder": 0,
    "car export {p}/a.txt -o out/a.car": 0,
    "sync {r} out/synced": 0,
    "check {r} given": 0,
    "check out {r}": 4,
    "cp {p}/a.txt {copies}/": 0,
    "cp -r {p} {copies}/folder": 0,
    "sync {r}/sub shoal://{copies}/synced": 0,
}
CHANGES = {
    "sync {r} out/synced --delete": 0,
    "versions {p}/a.txt": 0,
    "upload new.txt --to {p}": 0,
    "upload other/a.txt --to {p}": 4,
    "upload other/a.txt --to {p}/ --force": 0,
    "mkdir {p}/made": 0,
    "update new.txt {p}/a.txt": 0,
    "append {p}/a.txt new.txt": 0,
    "write {p}/a.txt new.txt --offset 1": 0,
    "tag {p}/a.txt k=v": 0,
    "mv {p}/new.txt {p}/made": 0,
    "cp {p}/a.txt {p}/made": 0,
    "cp {p}/a.txt {p}/made/ --tag k=w": 0,
    "mv {p}/a.txt {p}/made": 4,
    "rm {p}/sub": 2,
    "rm -r {p}/sub": 0,
    "trash ls {p}/sub": 0,
    "restore {p}/sub": 0,
    "rm {p}/made/a.txt": 0,
    "backup other --to {p}": 0,
    "sync other {r}/synced": 0,
    "share ls {p}": 0,
    "unreadable {p}": 0,
    "search text --in {p}": 0,
}
OWNERS = {"trash empty {p}/made --yes": 0, "share create {p}": 0, "publish -r {p}/sub": 0, "unpublish -r {p}": 0}


def stored(cluster: Cluster, location: str) -> list[tuple[str, str, bool]]:
    bucket, _, prefix = location.partition("/")
    objects = cluster.api("GET", f"objects/{bucket}?prefix={quote(prefix)}/")["objects"]
    return [(it["key"].removeprefix(prefix), it["cid"], it["public"]) for it in objects]


def test_every_form(ann: Person) -> None:
    cluster, home = ann.cluster, ann.home
    bob, far = Person(ann.scope, cluster, "sharer"), Cluster(ann.scope, prefix="far")
    cluster.shoal("friend", "add", far.shoal("friend", "invite", "--as", "near").strip(), "--as", "far")
    for path in ["given/a.txt", "given/sub/b.txt", "given/sub2/c.txt", "new.txt", "other/a.txt"]:
        ann.write(path, path)
    given = ann.directory / "given"
    for bucket in ["lab", "both"]:
        ann.shoal("bucket", "create", bucket)
    ann.shoal("mkdir", "./both")
    far.shoal("upload", given, "--to", "shoal://pub/data")
    far.shoal("publish", "--folder", "pub/data")
    eventually(lambda: ann.shoal("check", "far:pub/data", "given"))
    ann.shoal("upload", "given", "--tree", "--to", "lab/tree")
    cid = ann.shoal("upload", ann.directory, "--pin").stdout.split()[0]

    def own(path: str, location: str) -> tuple[str, str]:
        ann.shoal("upload", "given", "--to", f"shoal://{location}")
        return path, location

    def shared(name: str) -> tuple[str, str]:
        bob.shoal("upload", given, "--to", name)
        bob.shoal("share", "create", name, "--user", ann.name, "--write")
        return f"Shared/{name}", f"{bob.home}/{name}"

    # A form returns a path and the folder behind it, and has the statuses of the three kinds of command.
    as_listed, read_only = [None, None, None], [None, 2, 2]
    forms: list[tuple[Callable[[int], tuple[str, str]], list[int | None]]] = [
        (lambda n: own(f"Docs {n}", f"{home}/Docs {n}"), as_listed),
        (lambda n: own(f"docs{n}", f"{home}/docs{n}"), as_listed),
        (lambda n: own(f"./both/{n}", f"{home}/both/{n}"), as_listed),
        (lambda n: own(f"{home}/{n}", f"{home}/{n}"), as_listed),
        (lambda n: own(f"lab/{n}", f"lab/{n}"), as_listed),
        (lambda n: own(f"shoal://both/{n}", f"both/{n}"), as_listed),
        (lambda n: shared(f"Team{n}"), [None, None, 5]),
        (lambda _: ("far:pub/data", "lab/unused"), read_only),
        (lambda _: (f"{cid}/given", "lab/unused"), read_only),
        (lambda _: ("lab/tree", "lab/unused"), [None]),
        (lambda n: own(f"both/{n}", f"both/{n}"), [2, 2, 2]),
        (lambda _: ("tpyo/data", "lab/unused"), [3, 3, 3]),
        (lambda _: ("home-tpyo/data", "lab/unused"), [3, 3, 3]),
        (lambda _: ("/data", "lab/unused"), [2, 2, 2]),
    ]
    complete = []
    for index, (form, statuses) in enumerate(forms):
        traces = []
        for on_terminal in [False, True]:
            number = 2 * index + on_terminal
            (path, location), copies = form(number), f"lab/copies{number}"
            # Only a sync's remote side needs the scheme, and that makes a name in lower case a bucket.
            is_bucket = path.startswith(("lab", "home-", "/")) or not path[0].islower() or statuses == read_only
            remote = f"shoal://{path.removeprefix('shoal://') if is_bucket or '://' in path else f'./{path}'}"
            words = {"p": shlex.quote(path), "r": shlex.quote(remote), "copies": copies}
            shutil.rmtree(ann.directory / "out", ignore_errors=True)
            (ann.directory / "out").mkdir()
            trace = []
            for commands, instead in zip([READS, CHANGES, OWNERS], statuses, strict=False):
                for template, usual in commands.items():
                    is_ambiguous = path.startswith(("both", "tpyo"))
                    if (is_ambiguous and "{r}" in template) or (path.startswith("tpyo") and "mkdir" in template):
                        continue
                    command = f"shoal {template.format(**words)}"
                    if on_terminal:
                        lines, status = run_on_terminal(command, 100, ann.directory, ann.variables)
                    else:
                        result = run("bash", "-c", command, status=None, cwd=ann.directory, **ann.variables)
                        lines, status = result.stderr.splitlines(), result.returncode
                    # An owner's `unpublish` fails for a recipient only if something is published.
                    if not (path.startswith("Shared") and "unpublish" in template):
                        assert status == (usual if instead is None else instead), (command, status, lines)
                    local = {it.relative_to(ann.directory): it.read_bytes() for it in ann.directory.glob("out/**/*.*")}
                    trace.append((template, status, local, stored(cluster, location), stored(cluster, copies)))
            traces.append(trace)
        assert traces[0] == traces[1], path
        if statuses[0] is None:
            complete.append(traces[0])
    # A share and a tree have markers for their folders, and the copy of a stored tree is a tree.
    reads = [trace[: len(READS)] for trace in complete]
    downloads = [[step[:3] for step in steps] for steps in reads]
    copied = [[it for it in steps[-1][4] if not it[0].endswith("/")] for steps in reads]
    assert downloads == [downloads[0]] * 10 and copied[:9] == [copied[0]] * 9, copied
    assert ("/folder", cluster.api("GET", "objects/lab/tree?meta")["cid"], False) in copied[9]
    assert [trace == complete[0] for trace in complete[:6]] == [True] * 6
    buckets = {it["name"] for it in json.loads(ann.shoal("ls", "--json").stdout)["buckets"]}
    assert buckets == {"lab", "both", home}


def test_three_verbs(ann: Person) -> None:
    ann.write("a.pdf", "first")
    cid = ann.shoal("upload", "a.pdf").stdout.split()[0]
    assert f"{ann.home}/a.pdf" in ann.shoal("search", "a.pdf").stdout
    ann.shoal("upload", "a.pdf")
    (ann.directory / "a.pdf").unlink()
    ann.shoal("download", "a.pdf")
    assert (ann.directory / "a.pdf").read_text() == ann.shoal("cat", cid).stdout == "first"
    Person(ann.scope, ann.cluster, "stranger").shoal("cat", cid, status=3)
    ann.write("a.pdf", "second")
    assert "--force" in ann.shoal("upload", "a.pdf", status=4).stderr
    assert "--pin" in ann.shoal("rm", cid, status=3).stderr
    ann.write("album/a.jpg")
    for source in ["album", "-"]:
        assert "--pin" in ann.shoal("upload", source, status=2).stderr
    assert "`shoal upload album/a.jpg --to Photos/`" in ann.shoal("upload", "album/a.jpg", "Photos/", status=3).stderr
    assert [it["key"] for it in json.loads(ann.shoal("ls", ".", "--json").stdout)["objects"]] == ["a.pdf"]
    assert ann.shoal("ls", "--pinned").stdout == ""


def test_guards(ann: Person) -> None:
    file = ann.write("a.txt")
    ann.shoal("upload", file)
    for command in [["rm", "-r", "."], ["rm", "-r", ""], ["share", "create", "."], ["publish", "-r", "./"]]:
        ann.shoal(*command, status=2)
    ann.shoal("sync", "--delete", ".", "shoal://.", status=2)
    ann.shoal("sync", ".", "shoal://home-tpyo/copy", status=3)
    ann.shoal("mkdir", "garden")
    assert "shoal://./garden/2024" in ann.shoal("sync", ".", "shoal://garden/2024", status=2).stderr
    for arguments, status, kind in [(["stat", "missing.txt"], 3, "not_found"), (["cat"], 2, "invalid")]:
        assert json.loads(ann.shoal(*arguments, "--json", status=status).stderr)["kind"] == kind

    ann.shoal("upload", file, "--to", "shoal://runs/run1/")
    ann.shoal("upload", file, "--to", "runs/run10/")
    assert "run10" not in ann.shoal("ls", "-r", "runs/run1").stdout
    assert "--prefix" in ann.shoal("ls", "runs/run", status=3).stderr
    assert ann.shoal("ls", "--prefix", "runs/run").stdout.count("run1") == 2
    listed = ann.shoal("ls", "runs/run1").stdout.split()[-1]
    ann.shoal("cat", listed)
    assert f"write {listed}" in ann.shoal("cat", f"runs/{listed}", status=3).stderr
    ann.shoal("publish", "--folder", "runs/run10")
    assert "published folder" in ann.shoal("upload", ann.write("home-page.html"), "--to", "runs/run10").stderr
    ann.shoal("upload", "home-page.html")
    assert "to replace it" in ann.shoal("cp", "home-page.html", "runs/run10", status=4).stderr
    assert "./copy" in ann.shoal("cp", "home-page.html", "copy", status=3).stderr
    ann.shoal("cat", "shoal://missing", status=3)
    assert "shoal grant runs" in ann.shoal("share", "create", "runs/", "--user", "admin", status=2).stderr
    assert "shoal share create" in ann.shoal("grant", "runs/run1", "--user", "admin", "--read", status=2).stderr
    assert "replication factor" in ann.shoal("upload", file, "--replicas", "1").stderr

    # Anyone can take a bucket's name first.
    bob = Person(ann.scope, ann.cluster, "squatter")
    bob.shoal("bucket", "create", "backups")
    bob.shoal("grant", "backups", "--user", ann.name, "--write")
    assert f"belongs to {bob.name}" in ann.shoal("upload", file, "--to", "backups/").stderr

    ann.shoal("bucket", "versioning", "enable", "runs")
    ann.shoal("rm", "-r", "runs/run10")
    ann.shoal("bucket", "versioning", "suspend", "runs")
    assert "--yes" in ann.shoal("rm", "-r", "runs/run1", status=2).stderr
    ann.shoal("rm", "-r", "runs/run1", "--yes")


def test_check(ann: Person) -> None:
    for side in ["a", "b"]:
        ann.write(f"{side}/same")
        ann.write(f"{side}/edited", side)
        ann.write(f"{side}/large", "0123456789" * 300_000)
        ann.write(f"{side}/only/in-{side}")
        (ann.directory / side / "link").symlink_to(side)
    (ann.directory / "a/empty").mkdir()
    ann.shoal("upload", "a", "--to", "A")
    ann.shoal("upload", "b", "--to", "B", "--chunker", "fastcdc")
    expected = {"edited": "differs", "empty/": "only_in_a", "link": "differs"}
    expected |= {"only/in-a": "only_in_a", "only/in-b": "only_in_b"}
    for first in ["a", "shoal://A"]:
        for second in ["b", "shoal://B"]:
            found = json.loads(ann.shoal("check", first, second, "--json", status=4).stdout)
            assert found == {"equal": 2, "differences": expected}, (first, second)
    ann.shoal("check", "a", "shoal://A")
    ann.shoal("check", "a", "shoal://Missing", status=3)
    ann.shoal("check", "a/same", "shoal://A", status=2)


def test_completion(ann: Person) -> None:
    for name in ["My files/a:1.txt", "My files/b.txt"]:
        ann.shoal("upload", ann.write("file"), "--to", name)
    ann.shoal("bucket", "create", "mylab")
    script = """
        source <(shoal completions bash)
        COMP_LINE=$1 COMP_POINT=${#1} && read -ra COMP_WORDS <<<"$1" && COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
        _shoal_paths shoal "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"
        printf '%s\\n' "${COMPREPLY[@]}"
    """
    for line, expected in [
        ("shoal ls My", [r"My\ files/"]),
        ("shoal upload file --to myl", ["mylab/"]),
        (r"shoal cat My\ files/", [r"My\ files/a:1.txt", r"My\ files/b.txt"]),
        (r"shoal cat My\ files/a:", ["1.txt"]),
        ("shoal sync . shoal://My", [r"//My\ files/"]),
        ("shoal downl", ["download"]),
    ]:
        assert run("bash", "-c", script, "bash", line, **ann.variables).stdout.splitlines() == expected, line
