"""Copies that are sent while they are written: cancelled, over a quota, or larger than the local disk."""

import errno
import os
import shutil
import signal
import sys

from harness.files import MIB, random_bytes
from harness.processes import eventually, run, wait_until

from mount.mounts import contents, failing_with, fill_quota, mount, small_disk


def test_cancelled_copy(fixture):
    """While nothing can be sent, `cp` stays a window ahead and can be killed. The old content becomes a version."""
    laptop, source = mount(fixture, "laptop", relayed=True), fixture.scope.directory / "source"
    content = random_bytes("source", 32 * MIB)
    source.write_bytes(content)
    fixture.put("old", b"old")

    def cancel_copy(name, signal_number):
        copy = fixture.scope.start("cp", "cp", source, laptop.path / name)
        wait_until("a part of the copy", fixture.relay.is_stalled)
        wait_until("a full window", lambda: (laptop.path / name).stat().st_size >= 10 * MIB)
        copy.process.send_signal(signal_number)
        assert copy.wait() == -signal_number

    with fixture.relay.stalling_after(MIB):
        cancel_copy("old", signal.SIGTERM)
    wait_until("the part", lambda: len(fixture.history("old")) == 2)
    part = fixture.get("old")
    assert content.startswith(part) and 10 * MIB <= len(part) < 13 * MIB
    with fixture.relay.stalling_after(MIB):
        cancel_copy("new", signal.SIGKILL)
        run("rm", laptop.path / "new")
    run("cp", source, laptop.path / "old")
    laptop.process.stop()
    assert fixture.get("old") == content and set(fixture.objects()) == {"old"}


def test_crashed_program(fixture):
    """A file has what its killed program wrote. The old bytes are a version, or else a conflict copy."""
    folder = mount(fixture, "laptop").path
    fixture.put("log", b"all passed")
    runs = [
        ("exec sh -c 'printf crashed; kill -SEGV $$' > log", b"crashed"),
        ("{ sh -c 'printf part; kill $$'; true; } > log", b"part"),
        ("{ printf whole; sh -c 'kill $$'; true; } > log", b"whole"),
        ("exec sh -c 'kill -KILL $$' > log", b""),
    ]
    for script, written in runs:
        earlier = fixture.history("log")
        run("sh", "-c", f"ulimit -c 0; {script}", cwd=folder, status=None)
        assert (folder / "log").read_bytes() == written
        wait_until("the commit", lambda written=written: contents(fixture) == [written])
        assert fixture.history("log") > earlier, script

    fixture.cluster.shoal("bucket", "set", fixture.bucket, "--keep-versions", "1")
    fixture.put("log", b"all passed")
    run("sh", "-c", "{ printf again; sh -c 'kill $$'; true; } > log", cwd=folder)
    assert contents(fixture) == [b"again"], "a program that only inherited the file has cut nothing off"
    run("sh", "-c", "{ sh -c 'printf part; kill $$'; true; } > log", cwd=folder)
    assert fixture.get("log") == b"part" and contents(fixture) == [b"again", b"part"]


def test_rename_while_written(fixture):
    """A rename neither waits for an upload, nor commits another program's unfinished rewrite."""
    folder, content = mount(fixture, "laptop").path, random_bytes("large", 5 * MIB)
    with (folder / "part").open("wb", buffering=0) as file:
        for start in reversed(range(0, len(content), MIB)):
            os.pwrite(file.fileno(), content[start : start + MIB], start)
        (folder / "part").rename(folder / "whole")
        assert os.listdir(folder) == ["whole"] and not fixture.objects()
    assert set(fixture.objects()) == {"whole"}
    script = "import signal, sys; file = open(sys.argv[1], 'wb', 0); file.write(b'part'); signal.pause()"
    writer = fixture.scope.start("writer", sys.executable, "-c", script, folder / "whole")
    wait_until("the rewrite", lambda: (folder / "whole").stat().st_size == 4)
    (folder / "whole").rename(folder / "renamed")
    assert contents(fixture) == [content]
    writer.kill()
    wait_until("the commit", lambda: contents(fixture) == [b"part"])
    assert set(fixture.objects()) == {"renamed"}


def test_refused_writes(fixture):
    """A full quota refuses `write`, and the mount shows only what the cluster has."""
    laptop, photos = mount(fixture, "laptop"), fixture.scope.directory / "photos"
    fixture.cluster.shoal("bucket", "set", fixture.bucket, "--quota", str(4 * MIB + 8192))
    assert shutil.disk_usage(laptop.path) == (4 * MIB + 8192, 0, 4 * MIB + 8192)
    photos.mkdir()
    for number in range(6):
        (photos / str(number)).write_bytes(random_bytes(str(number), 2 * MIB))
    assert run("cp", *sorted(photos.iterdir()), laptop.path, status=1).stderr.count("quota exceeded") == 4
    assert laptop.names() == sorted(fixture.objects()) == ["0", "1"] and not laptop.unsent()
    assert shutil.disk_usage(laptop.path).free == 8192
    with failing_with(errno.EDQUOT):
        (laptop.path / "0").write_bytes(bytes(MIB))
    assert fixture.get("0") == (laptop.path / "0").read_bytes() == (photos / "0").read_bytes()
    run("sh", "-ec", "echo one > notes; sed -i s/one/two/ notes", cwd=laptop.path)
    assert fixture.get("notes") == b"two\n"


def test_larger_than_disk(fixture):
    """Dropped bytes can be read and changed, and survive a refused commit and a kill."""
    disk = small_disk(fixture, 24)
    laptop, content = mount(fixture, "laptop", "--cache-dir", str(disk)), random_bytes("large", 40 * MIB)
    fixture.put("file", b"old")
    with failing_with(errno.EDQUOT), (laptop.path / "file").open("wb", buffering=0) as file:
        for start in range(0, len(content), MIB):
            file.write(content[start : start + MIB])
            assert shutil.disk_usage(disk).free > 4 * MIB
        os.pwrite(file.fileno(), b"head", 0)
        fill_quota(fixture)
    laptop.kill()
    laptop.start()
    content = b"head" + content[4:]
    assert (laptop.path / "file").read_bytes() == content and fixture.get("file") == b"old"
    fixture.cluster.shoal("bucket", "set", fixture.bucket, "--quota", "1GiB")
    laptop.process.stop()
    assert contents(fixture) == [content]


def test_large_move(fixture):
    """A folder moves with a few requests, and with its link."""
    laptop = mount(fixture, "laptop", relayed=True)
    for number in range(200):
        fixture.put(f"old/{number}", b"text")
    fixture.cluster.shoal("share", "create", f"{fixture.remote}/old/")
    eventually((laptop.path / "old/199").read_bytes)
    before = fixture.relay.requests
    (laptop.path / "old").rename(laptop.path / "new")
    assert (laptop.path / "new/199").read_bytes() == b"text" and fixture.relay.requests - before < 100
    assert set(fixture.objects()) == {f"new/{number}" for number in range(200)}
    (link,) = fixture.cluster.api("GET", f"shares?bucket={fixture.bucket}")["shares"]
    assert link["key"] == "shared/new/"
