"""Runs real WebDAV clients against a local cluster of three peers.

Each client writes through one peer and reads through another. litmus and rclone must be on PATH.
The davfs2, vim and libreoffice checks mount a file system, so they need root and FUSE.
`--full` copies the daemon's source tree and a 256 MiB file.
"""

import io
import json
import os
import random
import re
import shutil
import subprocess
import zipfile
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from pathlib import Path

from harness.cluster import QUIC, Cluster
from harness.files import AWKWARD_NAMES, MIB, REPOSITORY, assert_same, digest
from harness.processes import enter_private_mounts, run, wait_until
from harness.suite import Suite

from clients.editors import LIBREOFFICE, VIM

TREE = Path("tree")
SAVES = 10

# Shoal has neither shared locks nor locks on folders. litmus skips the tests that depend on these two.
UNSUPPORTED = {"lock_shared", "lock_collection"}
EXCLUSIVE_LOCK_TESTS = {
    "lock_excl", "discover", "refresh", "notowner_modify", "notowner_lock", "owner_modify", "copy", "cond_put",
    "fail_cond_put", "cond_put_with_not", "cond_put_corrupt_token", "complex_cond_put", "fail_complex_cond_put",
    "unlock", "fail_cond_put_unlocked", "unmapped_lock",
}  # fmt: skip


def dav_url(cluster: Cluster, peer: int) -> str:
    return f"{cluster.peers[peer].url}/dav/"


def rclone(cluster: Cluster, peer: int, *arguments: str | Path) -> str:
    """Runs rclone with the settings that the manual gives."""
    settings = {"URL": dav_url(cluster, peer), "VENDOR": "owncloud", "USER": "admin"}
    settings["PASS"] = run("rclone", "obscure", "-", stdin=cluster.token).stdout.strip()
    variables = {f"RCLONE_WEBDAV_{name}": value for name, value in settings.items()}
    return run("rclone", "--retries=1", "--low-level-retries=1", *arguments, **variables).stdout


def make_tree(source: Path, root: Path, large_mib: int) -> None:
    """Copies a real tree, and adds awkward names, an empty file, an empty folder and a large file."""
    shutil.copytree(source, root)
    rng = random.Random(1)
    awkward = root / "awkward #1 é"
    (awkward / "empty folder").mkdir(parents=True)
    (awkward / "empty file").touch()
    for name in AWKWARD_NAMES:
        (awkward / name).write_bytes(rng.randbytes(rng.choice([1, 700, 70000])))
    with (root / "large.bin").open("wb") as large:
        large.writelines(rng.randbytes(size) for size in [MIB] * large_mib + [123])
    for path in root.rglob("*"):
        seconds = rng.randrange(1_000_000_000, 1_700_000_000)
        os.utime(path, (seconds, seconds))


def test_litmus(cluster: Cluster) -> None:
    rclone(cluster, 0, "mkdir", ":webdav:litmus")
    for number, suite in enumerate(["basic", "copymove", "props", "locks", "http"]):
        url = f"{dav_url(cluster, number % 3)}litmus/"
        output = run("litmus", url, "admin", cluster.token, status=None, TESTS=suite).stdout
        # A test's result follows its number and name, after any warnings.
        parts = re.split(r"^ ?\d+\. (\w+)", output, flags=re.MULTILINE)
        results = list(zip(parts[1::2], parts[2::2], strict=True))
        passed, failed, skipped = (
            {name for name, text in results if re.search(pattern, text)}
            for pattern in (r" pass\b", r" FAIL\b", r" SKIPPED\b")
        )
        if suite == "locks":
            assert failed == UNSUPPORTED and EXCLUSIVE_LOCK_TESTS | {"finish"} <= passed, output
        else:
            assert "finish" in passed and not failed and not skipped, output
        print(*(line for line in output.splitlines() if "summary" in line or "WARNING" in line), sep="\n")


def test_rclone(cluster: Cluster) -> None:
    copy = Path("copy")
    rclone(cluster, 0, "copy", "--create-empty-src-dirs", TREE, ":webdav:rclone/tree")
    rclone(cluster, 1, "move", ":webdav:rclone/tree", ":webdav:rclone/moved")
    rclone(cluster, 2, "copy", "--create-empty-src-dirs", ":webdav:rclone/moved", copy)
    assert_same(TREE, copy, lambda path: (digest(path), int(path.stat().st_mtime)))
    space = json.loads(rclone(cluster, 2, "about", "--json", ":webdav:"))
    assert space["used"] >= (TREE / "large.bin").stat().st_size and space["free"] > 0, space
    rclone(cluster, 0, "purge", ":webdav:rclone/moved")
    assert not rclone(cluster, 1, "lsf", ":webdav:rclone")


@contextmanager
def mounted(cluster: Cluster, peer: int, bucket: str = "davfs", upload_delay_s: int = 0) -> Iterator[Path]:
    """Mounts a bucket with an empty cache."""
    point, cache, config = (Path.cwd() / f"{bucket}-{name}{peer}" for name in ("mount", "cache", "davfs2.conf"))
    point.mkdir()
    cache.mkdir()
    # mount.davfs checks these permissions as root, and then runs in this group.
    shutil.chown(cache, "root", "davfs2")
    cache.chmod(0o770)
    Path.cwd().chmod(0o711)
    # With the default buffer, davfs2 1.6 rejects the larger directory reads of recent kernels.
    config.write_text(f"cache_dir {cache}\ndelay_upload {upload_delay_s}\nbuf_size 256\n")
    options = f"conf={config},username=admin"
    run("mount", "-t", "davfs", "-o", options, f"{dav_url(cluster, peer)}{bucket}/", point, stdin=f"{cluster.token}\n")
    try:
        yield point
    finally:
        # The unmount helper polls only every few seconds, so wait for the daemon here instead.
        run("umount", "--internal-only", "--lazy", point)
        wait_until("mount.davfs to exit", lambda: not any(Path("/var/run/mount.davfs").glob(f"*{Path.cwd().name}*")))


def test_davfs2(cluster: Cluster) -> None:
    rclone(cluster, 0, "mkdir", ":webdav:davfs")
    with mounted(cluster, 0) as drive:
        shutil.copytree(TREE, drive / "tree", copy_function=shutil.copyfile)
        (drive / "tree").rename(drive / "moved")
        (drive / "letter").write_text("draft")
        (drive / "letter.tmp").write_text("final")
        (drive / "letter.tmp").replace(drive / "letter")
    with mounted(cluster, 1) as drive:
        assert_same(TREE, drive / "moved")
        assert (drive / "letter").read_text() == "final"
        assert shutil.disk_usage(drive).free > 0
        shutil.rmtree(drive / "moved")
    assert rclone(cluster, 2, "lsf", ":webdav:davfs") == "letter\n"


@contextmanager
def vim(path: Path) -> Iterator[Callable[[str], object]]:
    yield lambda text: run(*VIM, "-c", f"call setline(1, '{text}')", "-c", "wq", path)


@contextmanager
def libreoffice(path: Path) -> Iterator[Callable[[str], object]]:
    with subprocess.Popen([*LIBREOFFICE, path], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as writer:

        def save(text: str) -> None:
            print(text, file=writer.stdin, flush=True)
            assert writer.stdout.readline() == "saved\n", "LibreOffice failed to save"

        yield save


def text_of(content: bytes) -> str:
    """Returns the text of a plain file or an OpenDocument file."""
    if content.startswith(b"PK"):
        content = re.sub(rb"<[^>]*>", b"", zipfile.ZipFile(io.BytesIO(content)).read("content.xml"))
    return content.decode().strip()


def wait_for_text(cluster: Cluster, link: str, text: str) -> None:
    wait_until(f"the link to serve {text!r}", lambda: text_of(cluster.http("GET", f"{link}?download")) == text, 0.1)


def check_saves(cluster: Cluster, editor: Callable[[Path], AbstractContextManager], name: str) -> None:
    """Checks that each save adds one version and keeps the link. An upload delay reorders the requests."""
    texts = [f"save {number}" for number in range(SAVES)]
    for upload_delay_s in (0, 1):
        bucket = f"{editor.__name__}-{upload_delay_s}"
        rclone(cluster, 0, "mkdir", f":webdav:{bucket}")
        link = ""
        # The editor writes through the last peer, and the checks read through the first.
        with mounted(cluster, 2, bucket, upload_delay_s) as drive, editor(drive / name) as save:
            for text in texts:
                save(text)
                link = link or cluster.api("POST", "shares", {"bucket": bucket, "key": name})["path"]
                wait_for_text(cluster, link, text)
        numbers = [version["version"] for version in cluster.api("GET", f"versions/{bucket}/{name}")["versions"]]
        history = [text_of(cluster.get(f"{bucket}/{name}?version={it}")) for it in numbers]
        assert history == texts[::-1], f"{bucket}/{name} has the versions {history}"
        wait_for_text(cluster, link, texts[-1])


test_vim = partial(check_saves, editor=vim, name="note.txt")
test_libreoffice = partial(check_saves, editor=libreoffice, name="letter.odt")


def main(suite: Suite) -> None:
    # A suite that starts beside this one would copy a visible mount, and so keep mount.davfs running.
    if suite.tests.keys() - {"litmus", "rclone"}:
        enter_private_mounts()
    source, large_mib = ("node", 256) if suite.options.full else ("docs", 5)
    make_tree(REPOSITORY / source, TREE, large_mib)
    cluster = Cluster(suite, QUIC, size=3)
    for name, test in suite.tests.items():
        with suite.case(name):
            test(cluster)
