"""What two computers see of each other."""

import errno
import fcntl
import os
import signal
from concurrent.futures import ThreadPoolExecutor

from harness.files import MIB, random_bytes
from harness.processes import eventually, run, wait_until

from mount.mounts import Mount, failing_with, mount


def contents(fixture):
    return sorted(fixture.get(name) for name in fixture.objects())


def test_visibility(fixture):
    """`open` sees what was closed, while an open file keeps its version."""
    laptop, desktop = (mount(fixture, name).path for name in ("laptop", "desktop"))
    for number in range(20):
        (laptop / "file").write_text("x" * (number * 7 % 11))
        with (desktop / "file").open("a") as file:
            file.write("y")
        assert (laptop / "file").read_text() == "x" * (number * 7 % 11) + "y"
    old, new = (random_bytes(seed, 3 * MIB) for seed in ("old", "new"))
    (laptop / "file").write_bytes(old)
    with (desktop / "file").open("rb") as file:
        (laptop / "file").write_bytes(new)
        assert (desktop / "file").read_bytes() == new and file.read() == old
    (laptop / "file").unlink()
    with failing_with(errno.ENOENT):
        (desktop / "file").read_bytes()
    (laptop / "new").touch()
    wait_until("the new name", lambda: os.listdir(desktop) == ["new"])


def test_conflicts(fixture):
    laptop, desktop = (mount(fixture, name).path for name in ("laptop", "desktop"))
    base = random_bytes("base", 2 * MIB)
    fixture.put("file", base)
    with (laptop / "file").open("r+b") as second, (desktop / "file").open("r+b") as first:
        first.write(b"1")
        second.write(b"2")
    assert fixture.get("file") == b"1" + base[1:] and contents(fixture) == [b"1" + base[1:], b"2" + base[1:]]
    run("sh", "-c", "rm *conflict*", cwd=laptop)

    # An editor has read the file before the other computer's change.
    (laptop / "file").read_bytes()
    run("sh", "-c", "printf unseen > file", cwd=desktop)
    run("grep", "-r", "unseen", laptop)
    (laptop / "file.tmp").write_bytes(b"saved")
    (laptop / "file.tmp").rename(laptop / "file")
    assert fixture.get("file") == b"saved" and contents(fixture) == [b"saved", b"unseen"]


def test_saves_in_place(fixture):
    """A descriptor that can also read counts as a read only once the program uses it for one."""
    laptop, desktop = (mount(fixture, name).path for name in ("laptop", "desktop"))
    for first_step, kept in [("truncate", [b"other"]), ("tell", [b"other"]), ("read", [])]:
        (laptop / "file").write_bytes(b"first")
        run("sh", "-c", "printf other > file", cwd=desktop)
        run("cat", laptop / "file")
        with (laptop / "file").open("r+b", buffering=0) as file:
            getattr(file, first_step)()
            os.pwrite(file.fileno(), b"saved", 0)
        assert contents(fixture) == [*kept, b"saved"], first_step
        run("sh", "-c", "rm file*", cwd=laptop)


def test_shell_locks(fixture):
    laptop, desktop = (mount(fixture, name).path for name in ("laptop", "desktop"))
    fixture.put("count", b"0")
    step = "{ flock 9; echo $(($(cat $f/count) + 1)) > $f/count; } 9> $f/lock"
    run("sh", "-ec", f'for f in "$@" "$@"; do {step}; done', "sh", laptop, desktop)
    assert contents(fixture) == [b"", b"4\n"]
    run("sh", "-ec", "for f in a a b b c c; do flock --nonblock $f true; done", cwd=laptop)


def count_under_locks(folders, name, rounds=10):
    def count(folder):
        for _ in range(rounds):
            with (folder / name).open("a+") as file:
                fcntl.flock(file, fcntl.LOCK_EX)
                file.seek(0)
                file.write(f"{len(file.readlines())}\n")

    with ThreadPoolExecutor() as pool:
        list(pool.map(count, folders))
    assert (folders[0] / name).read_text().split() == [str(number) for number in range(rounds * len(folders))]


def test_locks(fixture):
    laptop, desktop = (mount(fixture, name).path for name in ("laptop", "desktop"))
    name = "/".join(["x" * 200] * 3)
    (laptop / name).parent.mkdir(parents=True)
    count_under_locks([laptop, laptop, desktop], name)
    assert len(fixture.objects()) == 1
    with (laptop / name).open() as first, (laptop / name).open() as second, (desktop / name).open() as other:
        for file in (first, second):
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        with failing_with(errno.EWOULDBLOCK):
            fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
        # A signal ends the wait.
        run("timeout", "1", "flock", desktop / name, "true", status=124)
    with (desktop / name).open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        run("flock", "--nonblock", (desktop / name).rename(desktop / "renamed"), "true", status=1)


def test_shares(fixture):
    """A recipient edits and locks, follows a rename, and never sees a revoked share as empty."""
    owner, cluster = mount(fixture, "owner"), fixture.cluster
    (owner.path / "trip").mkdir()
    (owner.path / "trip/plan").write_text("text")
    mounts = {}
    for name, flags in [("editor", ["--write"]), ("viewer", [])]:
        fixture.token = cluster.add_restricted_user(name)
        cluster.shoal("share", "create", f"{fixture.remote}/trip/", "--user", name, *flags)
        computer = fixture.computer(name)
        computer.remote = "shoal://Shared/trip"
        mounts[name] = Mount(computer)
    editor, viewer = mounts["editor"], mounts["viewer"]
    count_under_locks([owner.path / "trip", editor.path], "log")
    with failing_with(errno.EROFS):
        (viewer.path / "plan").write_text("changed")
    (owner.path / "trip").rename(owner.path / "journey")
    eventually(lambda: (editor.path / "plan").write_text("changed"))
    assert fixture.get("journey/plan") == b"changed" and eventually((viewer.path / "plan").read_text) == "changed"
    for share in cluster.api("GET", f"file-grants?bucket={fixture.bucket}")["grants"]:
        cluster.api("DELETE", f"file-grants/{share['id']}")
    assert run("cat", editor.path / "plan", status=1) and editor.names() == ["log", "plan"]
    editor.process.process.send_signal(signal.SIGINT)
    assert editor.process.wait() == 0 and not editor.is_mounted()
