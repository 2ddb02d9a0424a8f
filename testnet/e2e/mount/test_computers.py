"""What two computers see of each other."""

import errno
import fcntl
import os
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor

from harness.files import MIB, random_bytes
from harness.processes import eventually, run, wait_until

from mount.mounts import Mount, contents, failing_with, mount


def test_visibility(fixture):
    """`open` sees what was closed, while an open file keeps its version."""
    laptop, desktop = (mount(fixture, name).path for name in ("laptop", "desktop"))
    for number in range(20):
        run("tee", laptop / "file", stdin="x" * (number * 7 % 11))
        with (desktop / "file").open("a") as file:
            file.write("y")
        assert (laptop / "file").read_text() == "x" * (number * 7 % 11) + "y"
    old, new = (random_bytes(seed, 3 * MIB) for seed in ("old", "new"))
    run("truncate", "--size=0", laptop / "file")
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


def test_unseen_versions(fixture):
    """A read just before a save hides no edit. A deletion makes a conflict copy only as a step of a save."""
    laptop = mount(fixture, "laptop")
    for first_step in ("read_bytes", "unlink"):
        file = laptop.path / first_step / "file"
        file.parent.mkdir()
        file.write_bytes(b"first")
        fixture.put(f"{first_step}/file", b"other")
        getattr(file, first_step)()
        file.write_bytes(b"saved")
        assert contents(fixture) == [b"other", b"saved"], first_step
        fixture.put(f"{first_step}/file", b"later")
        shutil.rmtree(file.parent)
        assert not fixture.objects()


def test_edit_follows_move(fixture):
    laptop, desktop = (mount(fixture, name).path for name in ("laptop", "desktop"))
    base = random_bytes("base", 2 * MIB)
    fixture.put("old/file", base)
    with (laptop / "old/file").open("r+b", buffering=0) as file:
        file.write(b"1")
        (desktop / "old").rename(desktop / "new")
    assert set(fixture.objects()) == {"new/file"} and fixture.get("new/file") == b"1" + base[1:]
    with (laptop / "new/file").open("r+b", buffering=0) as file:
        file.write(b"2")
        (desktop / "new/file").rename(desktop / "moved")
        fixture.put("moved", b"other")
    assert contents(fixture) == [b"2" + base[1:], b"other"]
    assert all(name.startswith("moved") for name in fixture.objects())


def test_held_edit(fixture):
    """The edit of a deleted file stays out of a folder that was shared since, through restarts and further saves."""
    laptop = mount(fixture, "laptop")
    fixture.put("client/offer.txt", b"offer")
    fixture.put("client/costs.txt", b"costs")
    path = laptop.path / "client/costs.txt"
    with failing_with(errno.EACCES), path.open("ab") as file:
        fixture.cluster.shoal("rm", f"{fixture.remote}/client/costs.txt")
        fixture.cluster.shoal("share", "create", f"{fixture.remote}/client/")
        file.write(b" 1")
    laptop.kill()
    laptop.start()
    with failing_with(errno.EACCES), path.open("ab") as file:
        file.write(b" 2")
    with failing_with(errno.EACCES):
        path.with_name("costs.txt.tmp").touch()
    with failing_with(errno.EACCES):
        path.with_name("new-version").write_text(path.read_text())
    assert set(fixture.objects()) == {"client/offer.txt"} and "more people" in laptop.unsent()["client/costs.txt"]
    run("sh", "-ec", "cp client/costs.txt .; rm client/costs.txt", cwd=laptop.path)
    assert contents(fixture) == [b"costs 1 2", b"offer"] and not laptop.unsent()


def test_save_after_removal(fixture):
    """An editor that has closed a file cannot bring it back into a folder that was shared since."""
    folder, remote = mount(fixture, "laptop").path / "client", f"{fixture.remote}/client"
    for name in ("moved.txt", "deleted.txt", "early.txt", "own.txt"):
        fixture.put(f"client/{name}", b"old")
        (folder / name).read_bytes()
    (folder / "own.txt").unlink()
    fixture.cluster.shoal("mv", f"{remote}/early.txt", f"{fixture.remote}/early.txt")
    (folder / "early.txt").write_bytes(b"new")
    fixture.cluster.shoal("mv", f"{remote}/moved.txt", f"{fixture.remote}/moved.txt")
    fixture.cluster.shoal("rm", f"{remote}/deleted.txt")
    fixture.cluster.shoal("share", "create", f"{remote}/")
    for name in ("moved.txt", "deleted.txt", "moved.txt.tmp"):
        with failing_with(errno.EACCES):
            (folder / name).write_bytes(b"private")
    (folder / "own.txt").write_bytes(b"new")
    run("tee", folder / "deleted.txt", stdin="new")
    assert contents(fixture) == [b"new"] * 3 + [b"old"] * 2


def test_ended_publication(fixture):
    fixture.use_restricted_user()
    fixture.put("album/photo", b"photo")
    fixture.cluster.shoal("publish", "--folder", f"{fixture.bucket}/shared/album/")
    laptop = mount(fixture, "laptop")
    shutil.rmtree(laptop.path / "album")
    laptop.process.stop()
    assert "album/ is no longer published" in laptop.process.log.read_text()


def test_foreign_symlinks(fixture):
    """Another user's symlink never leads out of the mount, also after the user has moved it."""
    laptop, desktop = (mount(fixture, name) for name in ("laptop", "desktop"))
    fixture.token = fixture.cluster.token
    other, outside = mount(fixture, "other").path / "old", fixture.scope.directory
    fixture.put("old/file", b"text")
    fixture.put("file", b"text")
    (laptop.path / "old/own").symlink_to(outside)
    targets = {"inside": "../file", "absolute": outside, "above": "../..", "top": ".."}
    for name, target in (targets | {"through_top": "top/..", "through_own": "own/laptop"}).items():
        (other / name).symlink_to(target)
    assert not (other / "own").is_symlink()
    assert (laptop.path / "old/inside").read_text() == "text"
    (laptop.path / "old").rename(laptop.path / "new")
    for folder in (laptop.path / "new", desktop.path / "new"):
        assert (folder / "own").readlink() == outside
        assert (folder / "absolute").read_text() == str(outside) and (folder / "above").read_text() == "../.."
        for name in ("inside", "through_top", "through_own"):
            with failing_with(errno.EACCES):
                os.listdir(folder / name)


def test_planted_symlinks(fixture):
    """Another user's symlink leads only to what that user can read, through chains, moves and revocations."""
    cluster, bucket = fixture.cluster, fixture.bucket
    tokens = {name: cluster.add_restricted_user(f"{name}-links") for name in ("owner", "editor", "partner", "guest")}
    cluster.shoal("bucket", "create", bucket)
    cluster.shoal("bucket", "set", bucket, "--owner", "owner-links")
    cluster.shoal("grant", bucket, "--user", "partner-links", "--write")
    for name in ("taxes", "team/plan", "team/inner/notes", "team-private/plan", "report"):
        fixture.put(name, name.encode())
    fixture.token = tokens["owner"]
    laptop = mount(fixture, "owner")
    home = laptop.path

    def share(path, user):
        arguments = ("share", "create", f"{fixture.remote}/{path}", "--user", f"{user}-links", "--write")
        laptop.computer.shoal(*arguments)

    def plant(user, path, target):
        """The author's claim of how far the target climbs is false."""
        route = f"/api/v1/objects/{fixture.remote}/{path}?metadata=shoal-symlink=0:unsigned"
        cluster.http("PUT", route, target.encode(), headers={"Authorization": f"Bearer {tokens[user]}"})
        wait_until("the symlink", (home / path).is_symlink)

    def assert_refused(*paths):
        for path in paths:
            with failing_with(errno.EACCES):
                (home / path).stat()

    for path, user in [("team/", "editor"), ("team/inner/", "guest"), ("report", "guest")]:
        share(path, user)
    (home / "team/own").symlink_to("../taxes")
    (home / "team/own_plan").symlink_to("plan")
    refused = {"template": "../taxes", "folder": "..", "similar": "../team-private/plan", "chain": "own"}
    for name, target in (refused | {"inside": "../team/own_plan", "sibling": "plan"}).items():
        plant("editor", f"team/{name}", target)
    plant("guest", "team/inner/up", "../plan")
    plant("guest", "report", "taxes")
    plant("partner", "shortcut", "taxes")
    assert (home / "team/own").read_text() == (home / "shortcut").read_text() == "taxes"
    assert (home / "team/inside").read_text() == "team/plan"
    assert_refused("report", "team/inner/up", *(f"team/{name}" for name in refused))

    fixture.token = tokens["editor"]
    computer = fixture.computer("editor")
    computer.remote = "shoal://Shared/team"
    team = Mount(computer).path
    plant("partner", "team/by_partner", "plan")
    assert (team / "own_plan").read_text() == (team / "by_partner").read_text() == "team/plan"
    with failing_with(errno.EACCES):
        (team / "inner/up").stat()

    # Whoever moves a link becomes the owner of its version.
    fixture.token = tokens["partner"]
    fixture.computer("partner").shoal("mv", f"{fixture.remote}/team/template", f"{fixture.remote}/team/renamed")
    assert_refused("team/renamed")
    (home / "team").rename(home / "crew")
    (home / "crew/sibling").rename(home / "team-private/sibling")
    assert_refused("crew/renamed", "crew/chain", "team-private/sibling")

    plant("editor", "crew/late", "plan")
    (home / "crew/late").rename(home / "crew/moved")
    plant("editor", "crew/late", "plan")
    assert (home / "crew/late").read_text() == (home / "crew/moved").read_text() == "team/plan"
    for grant in cluster.api("GET", f"file-grants?bucket={bucket}")["grants"]:
        cluster.api("DELETE", f"file-grants/{grant['id']}")
    assert_refused("crew/late", "crew/moved")
    run("ln", "-sfn", "plan", home / "crew/late")
    assert (home / "crew/late").read_text() == "team/plan"

    cluster.shoal("group", "create", "links")
    cluster.shoal("group", "add-user", "links", "guest-links")
    cluster.shoal("share", "create", f"{fixture.remote}/crew/", "--group", "links", "--write")
    plant("guest", "crew/member", "plan")
    assert (home / "crew/member").read_text() == "team/plan"
    assert_refused("crew/folder", "crew/renamed")

    cluster.shoal("grant", bucket, "--group", "links", "--write")
    plant("guest", "member", "taxes")
    assert (home / "member").read_text() == "taxes"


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
