"""Outages, refusals, full disks and kills."""

import errno
import os
import shutil
import signal
import sys
from functools import partial
from pathlib import Path

from harness.files import MIB, random_bytes
from harness.processes import eventually, run, wait_until

from mount.mounts import Mount, failing_with, fill_quota, mount, small_disk


def write_refused(fixture, path, content):
    """The quota fills between the write and its `close`."""
    with failing_with(errno.EDQUOT), path.open("wb", buffering=0) as file:
        assert file.write(content) == len(content)
        fill_quota(fixture)


def test_offline(fixture):
    """Kept files stay readable, also after a restart. Nothing else looks empty or deleted."""
    fixture.use_own_cluster()
    fixture.use_restricted_user()
    kept = random_bytes("kept", 3 * MIB)
    fixture.put("kept/file", kept)
    fixture.put("other", b"not cached")
    laptop = mount(fixture, "laptop", "--keep", "kept", "--cache-size", "0")
    laptop.process.wait_until("keep the file", lambda: "kept for reading" in laptop.process.log.read_text())
    fixture.cluster.kill()
    laptop.restart()
    assert laptop.names() == ["kept", "other"] and (laptop.path / "kept/file").read_bytes() == kept
    assert shutil.disk_usage(laptop.path).free > 0
    with failing_with(errno.EHOSTDOWN):
        (laptop.path / "other").read_bytes()
    with failing_with(errno.EROFS):
        (laptop.path / "new").touch()
    laptop.flags = ()
    laptop.restart()
    assert (laptop.path / "kept/file").read_bytes() == kept
    fixture.cluster.start()
    eventually((laptop.path / "new").touch)
    assert (laptop.path / "other").read_bytes() == b"not cached"


def test_silent_network(fixture):
    """Kept files open, and the mount of a share starts, before any request has timed out."""
    fixture.use_restricted_user()
    fixture.put("kept/file", b"text")
    fixture.token = fixture.cluster.add_restricted_user("traveller")
    fixture.cluster.shoal("share", "create", f"{fixture.remote}/", "--user", "traveller", "--write")
    computer = fixture.computer("laptop", relayed=True)
    computer.remote = "shoal://Shared/shared"
    laptop = Mount(computer, "--keep", "kept")
    laptop.process.wait_until("keep the file", lambda: "kept for reading" in laptop.process.log.read_text())
    with fixture.relay.stalling_after(0):
        assert shutil.disk_usage(laptop.path).free > 0
        assert (laptop.path / "kept/file").read_bytes() == b"text" and not (laptop.path / "kept/other").exists()
        laptop.restart()
        assert (laptop.path / "kept/file").read_bytes() == b"text"
        assert "the mount is out of date" not in laptop.process.log.read_text()
    fixture.put("kept/file", b"changed")
    wait_until("the new version", lambda: (laptop.path / "kept/file").read_bytes() == b"changed")


def test_notices(fixture):
    """The desktop shows what no program reports. A recording `notify-send` stands in for it."""
    fixture.use_restricted_user()
    computer = fixture.computer("laptop")
    notices, program = computer.home / "notices", computer.home / "notify-send"
    notices.touch()
    program.write_text('#!/bin/sh\necho "$*" >>"$HOME/notices"\n')
    program.chmod(0o755)
    computer.variables["PATH"] = f"{computer.home}:{os.environ['PATH']}"
    laptop = Mount(computer)
    fixture.cluster.shoal("bucket", "set", fixture.bucket, "--keep-versions", "1")
    fixture.put("log", b"first run")

    def crash(code):
        script = f"import os; {code}; os.kill(os.getpid(), 9)"
        run("sh", "-c", 'exec "$0" -c "$1" > log', sys.executable, script, cwd=laptop.path, status=None)

    crash("os.write(1, b'second run')")
    wait_until("the notice", lambda: "kept as log (conflict" in notices.read_text())
    crash("pass")
    wait_until("the commit", lambda: fixture.get("log") == b"")
    laptop.restart()
    assert notices.read_text().count("kept as log (conflict") == 2
    write_refused(fixture, laptop.path / "large", bytes(1000))
    laptop.kill()
    laptop.start()
    wait_until("the notice", lambda: "quota" in notices.read_text())
    assert len(notices.read_text().splitlines()) == 3
    laptop.kill()


def test_quota(fixture):
    """A refused file is reported by `close`, survives a kill, and is sent once it fits."""
    laptop, content = mount(fixture, "laptop"), random_bytes("quota", 3 * MIB)
    write_refused(fixture, laptop.path / "large", content)
    assert "quota" in laptop.unsent()["large"]
    laptop.kill()
    laptop.start()
    assert (laptop.path / "large").read_bytes() == content and not fixture.objects()
    laptop.process.process.terminate()
    assert laptop.process.wait() != 0 and "are not sent" in laptop.process.log.read_text()
    fixture.cluster.shoal("bucket", "set", fixture.bucket, "--quota", "1GiB")
    laptop.start()
    wait_until("the upload", fixture.objects)
    assert fixture.get("large") == content


def test_full_disk(fixture):
    """No change needs to fit on a disk that is smaller than the window. After a kill, what was synced is intact."""
    disk = small_disk(fixture, 6)
    laptop, large = mount(fixture, "laptop", "--cache-dir", str(disk)), random_bytes("large", 9 * MIB)
    fixture.put("large", large)
    assert (laptop.path / "large").read_bytes() == large
    (laptop.path / "large").write_bytes(large[::-1])
    assert fixture.get("large") == large[::-1]
    run("cp", "/dev/zero", disk / "filler", status=1)
    with failing_with(errno.ENOSPC):
        (laptop.path / "large").write_bytes(large)
    assert fixture.get("large") == large[::-1]
    (disk / "filler").unlink()
    assert (laptop.path / "large").read_bytes() == large[::-1]
    descriptor = os.open(laptop.path / "new", os.O_WRONLY | os.O_CREAT)
    assert os.write(descriptor, large) == len(large)
    os.fsync(descriptor)
    os.lseek(descriptor, 0, os.SEEK_SET)
    for _ in range(9):
        os.write(descriptor, bytes(MIB))
    laptop.process.kill()
    with failing_with(errno.ENOTCONN):
        os.close(descriptor)
    assert "fusermount3 -uz" in laptop.computer.shoal("mount", laptop.computer.remote, laptop.path, status=4).stderr
    run("fusermount3", "-uz", laptop.path)
    laptop.start()
    assert (laptop.path / "new").read_bytes() == large


def test_refused_bytes_are_not_read(fixture):
    """After an overwrite has failed on a full disk, the kernel's cache serves none of it."""
    disk = small_disk(fixture, 2)
    laptop = mount(fixture, "laptop", "--cache-dir", str(disk))
    stored, refused = random_bytes("stored", 64 << 10), random_bytes("refused", 64 << 10)
    source, copy = fixture.scope.directory / "source", fixture.scope.directory / "copy"
    source.write_bytes(refused)
    for name in ("rewritten", "edited", "open"):
        fixture.put(name, stored)
    for name, flags in [("rewritten", []), ("edited", ["conv=notrunc"])]:
        run("cp", laptop.path / name, copy)
        run("cp", "/dev/zero", disk / "filler", status=1)
        assert "No space" in run("dd", f"if={source}", f"of={laptop.path / name}", "bs=64k", *flags, status=1).stderr
        (disk / "filler").unlink()
        eventually(partial(run, "cp", laptop.path / name, copy))
        assert copy.read_bytes() == stored == fixture.get(name), name
    with (laptop.path / "open").open("r+b", buffering=0) as file:
        run("cp", "/dev/zero", disk / "filler", status=1)
        with failing_with(errno.ENOSPC):
            file.write(refused)
        wait_until("the stored bytes", lambda: os.pread(file.fileno(), len(stored), 0) == stored)


def test_interrupted_move(fixture):
    """The cluster finishes a folder's rename without the mount."""
    laptop = mount(fixture, "laptop")
    for number in range(400):
        fixture.put(f"old/{number}", b"text")
    eventually(lambda: run("sh", "-c", "test $(ls old | wc -l) = 400", cwd=laptop.path))
    fixture.scope.start("mv", "mv", laptop.path / "old", laptop.path / "new")
    wait_until("a part of the move", lambda: any(name.startswith("new/") for name in fixture.objects()))
    laptop.kill()
    wait_until("the rest", lambda: set(fixture.objects()) == {f"new/{number}" for number in range(400)})
    laptop.start()
    assert [path.name for path in laptop.path.iterdir()] == ["new"]


def test_failover(fixture):
    """No call fails while each peer is killed in turn."""
    fixture.use_own_cluster(3)
    laptop = mount(fixture, "laptop", "--cache-size", "0")
    for peer in fixture.cluster.peers:
        content = random_bytes(peer.name, 3 * MIB)
        with (laptop.path / peer.name).open("wb") as file:
            file.write(content)
            peer.daemon.kill()
        assert fixture.get(peer.name) == (laptop.path / peer.name).read_bytes() == content
        peer.start()


def test_refused_for_good(fixture):
    """Changes that the cluster never accepts can be copied out, also after a restart, and then discarded."""
    user = fixture.use_restricted_user()
    laptop = mount(fixture, "laptop")
    fixture.put("file", b"committed")
    with failing_with(errno.EACCES), (laptop.path / "file").open("w") as file:
        file.write("refused")
        fixture.cluster.api("DELETE", f"grants/{fixture.bucket}/{user}")
        fixture.cluster.shoal("grant", fixture.bucket, "--user", user, "--read")
    fixture.cluster.api("DELETE", f"grants/{fixture.bucket}/{user}")
    laptop.kill()
    laptop.start()
    assert (laptop.path / "file").read_text() == "refused"
    laptop.kill()
    fixture.cluster.shoal("grant", fixture.bucket, "--user", user, "--write")
    laptop.flags = ("--discard-unsent",)
    laptop.start()
    assert (laptop.path / "file").read_text() == "committed"


def test_unfinished_writes(fixture):
    """Neither a redirection nor a hangup replaces a file with a part of its new content."""
    # Under nohup, the mount would inherit the ignored signal. A handler is not inherited.
    if signal.getsignal(signal.SIGHUP) == signal.SIG_IGN:
        signal.signal(signal.SIGHUP, lambda *_: None)
    laptop = mount(fixture, "laptop")
    fixture.put("file", b"old")
    script = f"exec > '{laptop.path}/file'; echo part; exec 9> started; kill -STOP $$"
    fixture.scope.start("shell", "sh", "-c", script)
    wait_until("the first part", (fixture.scope.directory / "started").exists)
    assert fixture.get("file") == b"old"
    laptop.process.process.send_signal(signal.SIGHUP)
    assert laptop.process.wait() == 0
    assert fixture.get("file") == b"old" and sorted(map(fixture.get, fixture.objects())) == [b"old", b"part\n"]


def test_stopped_with_database(fixture):
    """A log that its database has trimmed is no unfinished rewrite."""
    laptop = mount(fixture, "laptop")
    steps = ["pragma journal_mode=wal", "pragma synchronous=normal", "pragma journal_size_limit=4096"]
    steps += ["create table t(a)", "create table large as select randomblob(200000)", "pragma wal_checkpoint"]
    steps += ["insert into t values (1)"] * 9
    script = f"""import signal, sqlite3
db = sqlite3.connect("{laptop.path}/db", isolation_level=None)
for step in {steps}: db.execute(step).fetchall()
open("written", "w")
signal.pause()"""
    program = fixture.scope.start("database", sys.executable, "-c", script)
    program.wait_until("write", (fixture.scope.directory / "written").exists)
    laptop.restart()
    assert run("sqlite3", laptop.path / "db", "select count(*) from t").stdout == "9\n"
    assert set(fixture.objects()) == {"db"}


def test_killed_with_open_files(fixture):
    """A log keeps its earlier lines, and a rewrite of refused content replaces nothing."""
    laptop = mount(fixture, "laptop")
    fixture.put("file", b"old")
    write_refused(fixture, laptop.path / "file", bytes(5000))
    script = f"exec 3> '{laptop.path}/file' >> '{laptop.path}/log'; echo line; kill -STOP $$"
    fixture.scope.start("shell", "sh", "-c", script)
    wait_until("a checkpoint", lambda: len(list(laptop.computer.home.glob("state/shoal/mounts/*/*.json"))) == 2)
    laptop.kill()
    fixture.cluster.shoal("bucket", "set", fixture.bucket, "--quota", "1GiB")
    laptop.start()
    laptop.process.stop()
    assert {name: fixture.get(name) for name in fixture.objects()} == {"file": b"old", "log": b"line\n"}


def test_other_cluster(fixture):
    """Unsent changes do not follow the profile to another cluster."""
    laptop = mount(fixture, "laptop")
    write_refused(fixture, laptop.path / "diary", b"private" * 100)
    laptop.kill()
    fixture.use_own_cluster()
    fixture.use_restricted_user()
    computer = laptop.computer
    computer.shoal("logout")
    computer.shoal("login", *fixture.cluster.urls(), stdin=fixture.token)
    assert "another cluster" in computer.shoal("mount", computer.remote, laptop.path, status=4).stderr
    assert not fixture.objects()


def test_lost_base(fixture):
    """An edit of a version that no longer exists fails, keeps its bytes, and does not hide the file."""
    laptop = mount(fixture, "laptop")
    fixture.cluster.shoal("bucket", "set", fixture.bucket, "--keep-versions", "1")
    fixture.put("file", random_bytes("base", 2 * MIB))
    with failing_with(errno.ESTALE), (laptop.path / "file").open("r+b") as file:
        file.write(b"edit")
        fixture.put("file", b"other")
    assert (laptop.path / "file").read_bytes() == b"other"
    assert sorted(map(fixture.get, fixture.objects())) == [b"edit".ljust(2 * MIB, b"\0"), b"other"]


def test_killed_program(fixture):
    """A program that waits for a silent peer can be killed."""
    laptop = mount(fixture, "laptop", relayed=True)
    with fixture.relay.stalling_after(0):
        program = fixture.scope.start("cat", "cat", laptop.path / "missing")
        wait_until("its request", lambda: "request_wait" in Path(f"/proc/{program.process.pid}/wchan").read_text())
        program.kill()
    assert "out of date" not in laptop.process.log.read_text()
