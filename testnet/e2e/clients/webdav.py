"""Runs real WebDAV clients against a local cluster of three peers.

Each client writes through one peer and reads through another. litmus and rclone must be on PATH.
The davfs2, vim and libreoffice checks mount a file system, so they need root and FUSE.
"""

import argparse
import hashlib
import io
import json
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
import zipfile
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import Any, NamedTuple

TIMEOUT_S = 600
MIB = 1 << 20
SAVES = 10
NAMES = [
    "two  spaces", "plus+sign", "100%", "%2F%20", "a&b=c", "what?", "#hash", "semi;colon", "<xml>",
    "'single' \"double\"", "colon:at@", "größe", "日本語", "🐟", "e\u0301", ".hidden", "._finder", "x" * 200,
]  # fmt: skip

# Shoal has neither shared locks nor locks on folders. litmus skips the tests that depend on these two.
UNSUPPORTED = {"lock_shared", "lock_collection"}
EXCLUSIVE_LOCK_TESTS = {
    "lock_excl", "discover", "refresh", "notowner_modify", "notowner_lock", "owner_modify", "copy", "cond_put",
    "fail_cond_put", "cond_put_with_not", "cond_put_corrupt_token", "complex_cond_put", "fail_complex_cond_put",
    "unlock", "fail_cond_put_unlocked", "unmapped_lock",
}  # fmt: skip


class Cluster(NamedTuple):
    urls: list[str]
    token: str
    scratch: Path

    def rclone(self, peer: int, *arguments: str | Path) -> str:
        """Runs rclone with the settings that the manual gives."""
        settings = {"URL": self.urls[peer], "VENDOR": "owncloud", "USER": "admin"}
        settings["PASS"] = run("rclone", "obscure", "-", stdin=self.token).strip()
        variables = {f"RCLONE_WEBDAV_{name}": value for name, value in settings.items()}
        return run("rclone", "--retries=1", "--low-level-retries=1", *arguments, variables=variables)

    def request(self, path: str, document: dict[str, str] | None = None) -> bytes:
        """Sends a GET, or a POST of a document, to a peer that no editor has mounted."""
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        body = json.dumps(document).encode() if document else None
        request = urllib.request.Request(self.urls[2].removesuffix("/dav/") + path, body, headers)
        with urllib.request.urlopen(request, timeout=TIMEOUT_S) as response:
            return response.read()

    def api(self, route: str, document: dict[str, str] | None = None) -> Any:
        return json.loads(self.request(f"/api/v1/{route}", document))


def run(*command: str | Path, stdin: str = "", variables: dict[str, str] | None = None, may_fail: bool = False) -> str:
    environment = os.environ | (variables or {})
    result = subprocess.run(
        command, input=stdin, env=environment, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )
    assert may_fail or not result.returncode, f"{command} failed:\n{result.stdout[-3000:]}\n{result.stderr[-3000:]}"
    return result.stdout


@contextmanager
def running_cluster(binaries: Path, scratch: Path) -> Iterator[Cluster]:
    directory = scratch / "cluster"
    try:
        run(binaries / "testnet", "up", "--dir", directory, "--nodes", "3")
        state = json.loads((directory / "testnet.json").read_text())["clusters"][0]
        yield Cluster([f"{node['http']}/dav/" for node in state["nodes"]], state["admin_token"], scratch)
    finally:
        run(binaries / "testnet", "down", "--dir", directory, may_fail=True)


def make_tree(source: Path, root: Path, large_mib: int) -> None:
    """Copies a real tree, and adds awkward names, an empty file, an empty folder and a large file."""
    shutil.copytree(source, root)
    rng = random.Random(1)
    awkward = root / "awkward #1 é"
    (awkward / "empty folder").mkdir(parents=True)
    (awkward / "empty file").touch()
    for name in NAMES:
        (awkward / name).write_bytes(rng.randbytes(rng.choice([1, 700, 70000])))
    with (root / "large.bin").open("wb") as large:
        large.writelines(rng.randbytes(size) for size in [MIB] * large_mib + [123])
    for path in root.rglob("*"):
        seconds = rng.randrange(1_000_000_000, 1_700_000_000)
        os.utime(path, (seconds, seconds))


def assert_same(left: Path, right: Path, with_times: bool = False) -> None:
    def describe(root: Path, path: Path) -> tuple[str, str, int]:
        name = str(path.relative_to(root))
        if path.is_dir():
            return name, "folder", 0
        return name, hashlib.sha256(path.read_bytes()).hexdigest(), int(path.stat().st_mtime) * with_times

    a, b = ({describe(root, path) for path in root.rglob("*")} for root in (left, right))
    assert a and a == b, f"{left} and {right} differ: {sorted(a ^ b)[:6]}"


def check_litmus(cluster: Cluster, _tree: Path) -> None:
    cluster.rclone(0, "mkdir", ":webdav:litmus")
    for number, suite in enumerate(["basic", "copymove", "props", "locks", "http"]):
        url = f"{cluster.urls[number % len(cluster.urls)]}litmus/"
        output = run("litmus", url, "admin", cluster.token, variables={"TESTS": suite}, may_fail=True)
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


def check_rclone(cluster: Cluster, tree: Path) -> None:
    copy = cluster.scratch / "rclone"
    cluster.rclone(0, "copy", "--create-empty-src-dirs", tree, ":webdav:rclone/tree")
    cluster.rclone(1, "move", ":webdav:rclone/tree", ":webdav:rclone/moved")
    cluster.rclone(2, "copy", "--create-empty-src-dirs", ":webdav:rclone/moved", copy)
    assert_same(tree, copy, with_times=True)
    space = json.loads(cluster.rclone(2, "about", "--json", ":webdav:"))
    assert space["used"] >= (tree / "large.bin").stat().st_size and space["free"] > 0, space
    cluster.rclone(0, "purge", ":webdav:rclone/moved")
    assert not cluster.rclone(1, "lsf", ":webdav:rclone")


@contextmanager
def mounted(cluster: Cluster, peer: int, bucket: str = "davfs", upload_delay_s: int = 0) -> Iterator[Path]:
    """Mounts a bucket with an empty cache."""
    point, cache, config = (cluster.scratch / f"{bucket}-{name}{peer}" for name in ("mount", "cache", "davfs2.conf"))
    point.mkdir()
    cache.mkdir()
    # mount.davfs checks these permissions as root, and then runs in this group.
    shutil.chown(cache, "root", "davfs2")
    cache.chmod(0o770)
    cluster.scratch.chmod(0o711)
    # With the default buffer, davfs2 1.6 rejects the larger directory reads of recent kernels.
    config.write_text(f"cache_dir {cache}\ndelay_upload {upload_delay_s}\nbuf_size 256\n")
    options = f"conf={config},username=admin"
    run("mount", "-t", "davfs", "-o", options, f"{cluster.urls[peer]}{bucket}/", point, stdin=f"{cluster.token}\n")
    try:
        yield point
    finally:
        # The unmount helper polls only every few seconds, so wait for the daemon here instead.
        run("umount", "--internal-only", "--lazy", point)
        deadline = time.monotonic() + TIMEOUT_S
        while any(Path("/var/run/mount.davfs").glob(f"*{cluster.scratch.name}*")):
            assert time.monotonic() < deadline, "mount.davfs did not exit"
            time.sleep(0.05)


def check_davfs2(cluster: Cluster, tree: Path) -> None:
    cluster.rclone(0, "mkdir", ":webdav:davfs")
    with mounted(cluster, 0) as drive:
        shutil.copytree(tree, drive / "tree", copy_function=shutil.copyfile)
        (drive / "tree").rename(drive / "moved")
        (drive / "letter").write_text("draft")
        (drive / "letter.tmp").write_text("final")
        (drive / "letter.tmp").replace(drive / "letter")
    with mounted(cluster, 1) as drive:
        assert_same(tree, drive / "moved")
        assert (drive / "letter").read_text() == "final"
        assert shutil.disk_usage(drive).free > 0
        shutil.rmtree(drive / "moved")
    assert cluster.rclone(2, "lsf", ":webdav:davfs") == "letter\n"


@contextmanager
def vim(path: Path) -> Iterator[Callable[[str], object]]:
    # By default, vim makes no backup of a file in a temporary directory.
    command = ["vim", "-u", "NONE", "-i", "NONE", "-N", "-es", "-c", "set backupskip="]
    yield lambda text: run(*command, "-c", f"call setline(1, '{text}')", "-c", "wq", path)


@contextmanager
def libreoffice(path: Path) -> Iterator[Callable[[str], object]]:
    command = ["/usr/bin/python3", Path(__file__).with_name("libreoffice_save.py"), path]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as writer:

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
    deadline = time.monotonic() + TIMEOUT_S
    while text_of(cluster.request(f"{link}?download")) != text:
        assert time.monotonic() < deadline, f"the link never served {text!r}"
        time.sleep(0.1)


def check_saves(cluster: Cluster, editor: Callable[[Path], AbstractContextManager], name: str) -> None:
    """Checks that each save adds one version and keeps the link. An upload delay reorders the requests."""
    texts = [f"save {number}" for number in range(SAVES)]
    for upload_delay_s in (0, 1):
        bucket = f"{editor.__name__}-{upload_delay_s}"
        cluster.rclone(0, "mkdir", f":webdav:{bucket}")
        link = ""
        with mounted(cluster, 0, bucket, upload_delay_s) as drive, editor(drive / name) as save:
            for text in texts:
                save(text)
                link = link or cluster.api("shares", {"bucket": bucket, "key": name})["path"]
                wait_for_text(cluster, link, text)
        numbers = [version["version"] for version in cluster.api(f"versions/{bucket}/{name}")["versions"]]
        history = [text_of(cluster.request(f"/api/v1/objects/{bucket}/{name}?version={it}")) for it in numbers]
        assert history == texts[::-1], f"{bucket}/{name} has the versions {history}"
        wait_for_text(cluster, link, texts[-1])


CHECKS: dict[str, Callable[[Cluster, Path], None]] = {
    "litmus": check_litmus,
    "rclone": check_rclone,
    "davfs2": check_davfs2,
    "vim": lambda cluster, _tree: check_saves(cluster, vim, "note.txt"),
    "libreoffice": lambda cluster, _tree: check_saves(cluster, libreoffice, "letter.odt"),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="directory with shoald and testnet")
    parser.add_argument("clients", nargs="+", choices=CHECKS)
    parser.add_argument("--full", action="store_true", help="use the daemon's source tree and a 256 MiB file")
    arguments = parser.parse_args()
    binaries, repository = arguments.binaries.resolve(), Path(__file__).resolve().parents[3]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with tempfile.TemporaryDirectory(prefix="shoal-webdav-") as scratch:
        # The clients must not see the user's own credentials, configuration or proxies.
        kept = {name: os.environ[name] for name in ("PATH", "LD_LIBRARY_PATH") if name in os.environ}
        os.environ.clear()
        os.environ.update(kept, HOME=scratch, LC_ALL="C.UTF-8")
        # litmus writes its logs to the working directory.
        os.chdir(scratch)
        tree = Path(scratch) / "tree"
        make_tree(repository / ("node" if arguments.full else "docs"), tree, 256 if arguments.full else 5)
        with running_cluster(binaries, Path(scratch)) as cluster:
            for client in arguments.clients:
                CHECKS[client](cluster, tree)
                print(f"{client}: ok")
