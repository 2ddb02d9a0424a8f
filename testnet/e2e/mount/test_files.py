"""What programs on one computer can rely on."""

import errno
import mmap
import os
import stat
import sys

from harness.files import AWKWARD_NAMES, MIB, random_bytes
from harness.processes import eventually, run, wait_until

from mount.mounts import Mount, failing_with, mount


def test_content(fixture):
    """Each way to change a file commits the bytes that a local file has."""
    laptop, local = mount(fixture, "laptop"), fixture.scope.directory / "local"

    def mapped(file):
        with mmap.mmap(file.fileno(), 0) as pages:
            pages[MIB - 2 : MIB + 2] = b"page"
            pages.flush()

    changes = [
        lambda file: file.write(random_bytes("content", 5 * MIB + 7)),
        lambda file: os.pwrite(file.fileno(), b"edit", 2 * MIB - 1),
        lambda file: [os.pwrite(file.fileno(), b"far", offset) for offset in (1, 5 * MIB)],
        lambda file: os.pwrite(file.fileno(), b"after a hole", 9 * MIB),
        lambda file: [file.truncate(size) for size in (MIB + 5, 3 * MIB)],
        mapped,
        lambda file: file.truncate(3),
        lambda file: file.truncate(0),
    ]
    for change in changes:
        for path in (laptop.path / "file", local):
            with open(os.open(path, os.O_RDWR | os.O_CREAT, 0o640), "r+b", buffering=0) as file:
                change(file)
        assert fixture.get("file") == (laptop.path / "file").read_bytes() == local.read_bytes()
    os.utime(laptop.path / "file", ns=(0, 1_234_567_890_123_456_789))
    before = (laptop.path / "file").stat()
    laptop.restart()
    after = (laptop.path / "file").stat()
    assert (after.st_mode, after.st_mtime_ns) == (stat.S_IFREG | 0o640, 1_234_567_890_123_456_789)
    assert (after.st_ino, after.st_ctime_ns) == (before.st_ino, before.st_ctime_ns)


def test_names(fixture):
    laptop = mount(fixture, "laptop")
    fixture.put("implied/deep/file", b"text")
    for name in AWKWARD_NAMES:
        (laptop.path / "implied" / name).write_text(name)
    with (laptop.path / "implied/deep/file").open("r+b") as file:
        (laptop.path / "implied").rename(laptop.path / "moved")
        file.write(b"n")
    assert fixture.get("moved/deep/file") == b"next"
    assert set(fixture.objects()) == {f"moved/{name}" for name in [*AWKWARD_NAMES, "deep/file"]}
    with (laptop.path / "moved/deep/file").open("r+b") as file:
        run("rm", "-r", laptop.path / "moved")
        file.write(b"t")
        assert file.read() == b"ext"
    (laptop.path / "empty").mkdir(0o700)
    laptop.restart()
    assert laptop.names() == ["empty"] and not fixture.objects()
    assert (laptop.path / "empty").stat().st_mode == stat.S_IFDIR | 0o700
    before = (laptop.path / "empty").stat().st_mtime
    (laptop.path / "empty/new").touch()
    assert (laptop.path / "empty").stat().st_mtime > before


def test_unsupported(fixture):
    path = mount(fixture, "laptop").path / "file"
    path.write_text("text")
    for code, call in [
        (errno.EPERM, lambda: os.link(path, f"{path}2")),
        (errno.EPERM, lambda: os.mkfifo(f"{path}2")),
        (errno.EPERM, lambda: os.chown(path, 1, 1)),
        (errno.EPERM, lambda: os.chmod(path, 0o4755)),
        (errno.EOPNOTSUPP, lambda: os.setxattr(path, "user.name", b"value")),
        (errno.EILSEQ, lambda: os.mkdir(bytes(path) + b"\xff")),
        (errno.ENAMETOOLONG, lambda: os.mkdir(f"{path}{'x' * 255}")),
        (errno.EFBIG, lambda: os.truncate(path, 1 << 50)),
    ]:
        with failing_with(code):
            call()
    assert set(fixture.objects()) == {"file"}
    fixture.put("file/hiding", b"text")
    eventually(lambda: run("find", path.parent, "-size", "+0", status=1))


def test_traffic(fixture):
    """Only changed bytes are sent, and a listing needs no request."""
    laptop, content = mount(fixture, "laptop", relayed=True), bytearray(random_bytes("traffic", 16 * MIB))
    fixture.put("large", bytes(content))
    for offset in (5 * MIB, 16 * MIB):
        with fixture.relay.traffic_below(32 << 10), (laptop.path / "large").open("r+b", buffering=0) as file:
            os.pwrite(file.fileno(), bytes(4096), offset)
        content[offset : offset + 4096] = bytes(4096)
    assert fixture.get("large") == content
    with fixture.relay.traffic_below(2 * MIB), (laptop.path / "large").open("rb") as file:
        assert os.pread(file.fileno(), 9, 9 * MIB) == content[9 * MIB : 9 * MIB + 9]
    with fixture.relay.stalling_after(0):
        assert "large" in run("ls", "-lR", laptop.path).stdout


def test_editors(fixture):
    """Each save adds one version, and keeps the document's history, type and link."""
    path = mount(fixture, "laptop").path / "notes.txt"
    path.write_text("one\n")
    link = fixture.cluster.shoal("share", "create", f"{fixture.remote}/notes.txt").strip()
    vim = ["vim", "-u", "NONE", "-N", "-n", "-es", "-c", "normal Ax", "-c"]
    saves = [[*vim, f"set writebackup backupskip= backupcopy={mode} | wq", path] for mode in ("no", "yes")]
    saves += [["sed", "-i", "s/one/two/", path], ["sh", "-c", f"echo three > '{path}'"]]
    saves += [["sh", "-c", f"for line in '' 2 3; do env printf %s $line; done > '{path}'"]]
    for number, save in enumerate(saves):
        before = fixture.history("notes.txt")
        run(*save)
        assert fixture.history("notes.txt") > before and len(fixture.history("notes.txt")) == number + 2, save
        assert fixture.cluster.query("stat", f"{fixture.remote}/notes.txt")["content_type"] == "text/plain", save
        assert run("curl", "-sSf", f"{link}?download").stdout == path.read_text()
    with path.open("a") as file:
        for _ in range(20):
            file.write("line\n")
            file.flush()
            os.fsync(file.fileno())
    assert len(fixture.history("notes.txt")) == len(saves) + 2
    assert set(fixture.objects()) == {"notes.txt"}


def test_reused_names(fixture):
    """A save keeps a publication. A file that another program puts in place of a deleted one does not get its link."""
    folder, name = mount(fixture, "laptop").path, f"{fixture.remote}/notes.txt"
    (folder / "notes.txt").write_text("shared")
    fixture.cluster.shoal("publish", name)
    run("sed", "-i", "s/shared/edited/", folder / "notes.txt")
    assert fixture.cluster.query("stat", name)["public"]
    for command in ["echo secret > notes.txt", "echo other > other; mv other notes.txt"]:
        link = fixture.cluster.shoal("share", "create", name).strip()
        run("sh", "-ec", f"rm notes.txt; {command}", cwd=folder)
        run("curl", "-sSf", f"{link}?download", status=22)
        assert not fixture.cluster.query("stat", name)["public"]


def test_programs(fixture):
    laptop = mount(fixture, "laptop")
    git = ["git", "-C", laptop.path, "-c", "user.name=a", "-c", "user.email=a@example.net"]
    run(*git, "init")
    run("sqlite3", laptop.path / "db", "pragma journal_mode=wal; create table t(a); insert into t values (7)")
    for command in (["add", "db"], ["commit", "-m", "first"], ["gc"]):
        run(*git, *command)
    laptop.restart()
    run(*git, "fsck", "--strict")
    assert run(*git, "status", "--short").stdout == ""
    assert run("sqlite3", laptop.path / "db", "pragma integrity_check; select a from t").stdout == "ok\n7\n"


def test_projects(fixture):
    """Symlinks and set-gid folders survive a copy, a rename and a restart. Elsewhere, a symlink is a small file."""
    laptop, project = mount(fixture, "laptop"), fixture.scope.directory / "project"
    (project / "src").mkdir(parents=True)
    (project / "src").chmod(0o2775)
    (project / "README").write_text("text")
    for name, target in [("inside", "../README"), ("outside", "/bin/sh"), ("dangling", os.fsdecode(b"\xff"))]:
        (project / "src" / name).symlink_to(target)
    script = 'cp -a "$0" copy; mv copy moved; tar -cC "$0/.." project | tar -x; git init --shared --template= repository'
    run("sh", "-ec", script, project, cwd=laptop.path)
    run(sys.executable, "-m", "venv", "--without-pip", laptop.path / "venv")
    laptop.restart()
    run(laptop.path / "venv/bin/python", "-c", "pass")
    for name in ("moved", "project"):
        run("diff", "-r", "--no-dereference", project, laptop.path / name)
        assert (laptop.path / name / "src").stat().st_mode == stat.S_IFDIR | 0o2775
    laptop.computer.shoal("sync", "--preserve", f"{laptop.computer.remote}/moved", project.with_name("synced"))
    run("diff", "-r", "--no-dereference", "--exclude=.shoal", project, project.with_name("synced"))
    fixture.put("moved/src/inside", b"a file now")
    wait_until("the new type", lambda: (laptop.path / "moved/src/inside").read_text() == "a file now")


def test_without_root(fixture):
    devices = fixture.scope.directory / "dev"
    devices.mkdir()
    # Only this suite's mount namespace sees the device that every user may open.
    run("mount", "-t", "tmpfs", "tmpfs", devices)
    fixture.scope.stack.callback(run, "umount", "--lazy", devices)
    os.mknod(devices / "fuse", stat.S_IFCHR, os.stat("/dev/fuse").st_rdev)
    os.chmod(devices / "fuse", 0o666)
    run("mount", "--bind", devices / "fuse", "/dev/fuse")
    fixture.scope.stack.callback(run, "umount", "--lazy", "/dev/fuse")
    fixture.use_restricted_user()
    computer = fixture.computer("laptop")
    computer.drop_privileges(65534)
    laptop = Mount(computer)
    computer.run("sh", "-c", f"echo text > '{laptop.path}/file'")
    assert fixture.get("file") == b"text\n"
    eventually(lambda: computer.run("fusermount3", "-u", laptop.path))
    assert laptop.process.wait() == 0
