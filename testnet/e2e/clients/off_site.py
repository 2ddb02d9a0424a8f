"""Tests `shoal sync` between real clusters, and runs the commands of the manual's page on off-site copies.

A local directory stands in for the friend's SFTP server. Needs rclone, restic and openssl, and the boto3 module.
"""

import argparse
import json
import os
import random
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config
from s3 import proxies

MIB = 1 << 20
TIMEOUT_S = 600
PAGE = "operating/off-site-copy.md"
PROFILES = ["--from-profile", "ann-a", "--to-profile", "ann-b"]


def run(*command: str | Path, status: int = 0, stdin: str = "", **variables: str) -> subprocess.CompletedProcess[str]:
    result = subprocess.run(
        command, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_S, check=False, env=os.environ | variables
    )
    assert result.returncode == status, f"{command} exited with {result.returncode}:\n{result.stderr[-3000:]}"
    return result


def sync(source: str, destination: str, *flags: str, status: int = 0, **variables: str) -> dict[str, Any]:
    """Syncs as the restricted user from the first cluster to the second, and returns the summary."""
    sides = [f"shoal://{source}", f"shoal://{destination}"]
    return json.loads(run("shoal", "sync", "--json", *sides, *PROFILES, *flags, status=status, **variables).stdout)


def counts(summary: dict[str, Any]) -> list[int]:
    return [summary[name] for name in ("transferred", "unchanged", "failed", "deleted")]


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.05)


def random_bytes(seed: str, size: int) -> bytes:
    return random.Random(seed).randbytes(size)


class Relay:
    """A TCP proxy in front of a peer. It counts bytes, collects bearer tokens, and can hold back requests."""

    def __init__(self, port: int) -> None:
        self.peer = ("127.0.0.1", port)
        self.server = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.server.getsockname()[1]}"
        self.bytes = 0
        self.limit: int | None = None
        self.tokens: set[str] = set()
        self.lock = threading.Lock()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            client, _ = self.server.accept()
            with suppress(OSError):
                peer = socket.create_connection(self.peer)
                for ends in [(client, peer), (peer, client)]:
                    threading.Thread(target=self.forward, args=ends, daemon=True).start()

    def forward(self, source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(MIB):
                with self.lock:
                    self.bytes += len(data)
                    self.tokens.update(token.decode() for token in re.findall(rb"Bearer ([!-~]+)\r\n", data))
                wait_until("the limit to be lifted", lambda: self.limit is None or self.bytes < self.limit)
                target.sendall(data)
        with suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def take(self) -> int:
        """Returns the bytes in both directions since the last call."""
        with self.lock:
            count, self.bytes = self.bytes, 0
        return count


class Cluster:
    """A cluster of one peer. Its name is also the profile of its administrator."""

    def __init__(self, name: str, stack: ExitStack) -> None:
        with ExitStack() as ports:
            sockets = [ports.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(2)]
            self.port, s3_port = (server.getsockname()[1] for server in sockets)
        self.name, self.url, self.s3_url = name, f"http://127.0.0.1:{self.port}", f"http://127.0.0.1:{s3_port}"
        command = ["shoald", f"--data-dir={name}.data", f"--name={name}", "--mdns=false"]
        command += ["--trusted-proxy=127.0.0.1/32"]
        command += [f"--http=127.0.0.1:{self.port}", f"--s3=127.0.0.1:{s3_port}", "--listen=/ip4/127.0.0.1/tcp/0"]
        with Path(f"{name}.log").open("w") as log:
            self.daemon = subprocess.Popen(command, stdout=log, stderr=log)
        stack.callback(self.stop)
        wait_until(f"cluster {name}", self.is_ready)
        self.token = Path(f"{name}.data/admin-token").read_text().strip()
        run("shoal", "login", self.url, "--profile", name, stdin=self.token)
        self.key = json.loads(self.shoal("key", "create", "--s3", "--json"))
        self.relay = Relay(self.port)

    def is_ready(self) -> bool:
        assert self.daemon.poll() is None, Path(f"{self.name}.log").read_text()[-3000:]
        with suppress(OSError), urllib.request.urlopen(f"{self.url}/readyz", timeout=60):
            return True
        return False

    def stop(self) -> None:
        self.daemon.kill()
        self.daemon.wait()

    def shoal(self, *arguments: str) -> str:
        return run("shoal", "--profile", self.name, *arguments).stdout

    def api(self, method: str, path: str, body: bytes | dict[str, Any] | None = None) -> bytes:
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/octet-stream"}
        if isinstance(body, dict):
            body, headers["Content-Type"] = json.dumps(body).encode(), "application/json"
        request = urllib.request.Request(f"{self.url}/api/v1/{path}", body, headers, method=method)
        try:
            with urllib.request.urlopen(request, timeout=TIMEOUT_S) as response:
                return bytes(response.read())
        except urllib.error.HTTPError as error:
            raise AssertionError(f"{method} {path}: {error.read().decode()}") from error

    def put(self, name: str, content: bytes) -> None:
        self.api("PUT", f"objects/{name}", content)

    def s3(self) -> Any:
        """Returns a client whose requests count as HTTPS, which customer keys need."""
        client = boto3.client(
            "s3",
            endpoint_url=self.s3_url,
            region_name="us-east-1",
            aws_access_key_id=self.key["access_key"],
            aws_secret_access_key=self.key["secret_key"],
            config=Config(signature_version="s3v4"),
        )
        client.meta.events.register("before-send.s3", mark_as_https)
        return client

    def objects(self, folder: str) -> dict[str, Any]:
        """Returns what a sync must keep, by relative key."""
        bucket, _, prefix = folder.partition("/")
        prefix += "/" if prefix else ""
        rows = json.loads(self.api("GET", f"objects/{bucket}?metadata=true&prefix={prefix}"))["objects"]
        fields = ["cid", "size", "content_type", "tags", "metadata"]
        return {row["key"].removeprefix(prefix): [row.get(field) for field in fields] for row in rows}

    def add_ann(self) -> None:
        """Creates a restricted user, whose profile goes through the relay."""
        self.shoal("user", "create", "ann", "--restricted")
        self.ann = self.shoal("key", "create", "--user", "ann").strip()
        run("shoal", "login", self.relay.url, "--profile", f"ann-{self.name}", stdin=self.ann)

    def allow_ann(self, bucket: str, *actions: str) -> None:
        """Gives the restricted user nothing but a policy on the prefix `ann/`."""
        allow = {"Effect": "Allow", "Principal": {"AWS": "ann"}}
        listing = {"Action": "s3:ListBucket", "Resource": f"arn:aws:s3:::{bucket}"}
        condition = {"Condition": {"StringLike": {"s3:prefix": "ann/*"}}}
        objects = {"Action": [f"s3:{action}" for action in actions], "Resource": f"arn:aws:s3:::{bucket}/ann/*"}
        policy = {"Version": "2012-10-17", "Statement": [allow | listing | condition, allow | objects]}
        self.api("PUT", f"buckets/{bucket}/policy", policy)


def mark_as_https(request: Any, **_: Any) -> None:
    request.headers["X-Forwarded-Proto"] = "https"


def prepare(a: Cluster, b: Cluster, bucket: str) -> str:
    """Creates a bucket in both clusters, and returns the folder that the restricted user may sync."""
    for cluster in (a, b):
        cluster.shoal("bucket", "create", bucket)
    a.allow_ann(bucket, "GetObject")
    b.allow_ann(bucket, "GetObject", "PutObject", "PutObjectTagging", "DeleteObject")
    return f"{bucket}/ann"


def assert_equal(a: Cluster, b: Cluster, folder: str) -> None:
    left, right = a.objects(folder), b.objects(folder)
    assert left and left == right, f"{folder} differs:\n{left}\n{right}"


@contextmanager
def traffic_below(limit: int, *clusters: Cluster) -> Iterator[None]:
    for cluster in clusters:
        cluster.relay.take()
    yield
    for cluster in clusters:
        count = cluster.relay.take()
        assert 0 < count < limit, f"{count} bytes were exchanged with {cluster.name}; the limit is {limit}"


def check_shapes(a: Cluster, b: Cluster) -> None:
    """Every kind of object keeps its CID and labels."""
    folder = prepare(a, b, "shapes")
    for name, size in [("empty", 0), ("small?tag=a=1&metadata=m=x", 9), ("one-block", MIB), ("log", MIB + 5)]:
        a.put(f"{folder}/{name}", random_bytes(name, size))
    a.put(f"{folder}/odd%20%25%3F%23%E6%97%A5", b"odd")
    a.put(f"{folder}/marker/", b"")
    a.put(f"{folder}/cdc?chunker=fastcdc", random_bytes("cdc", 3 * MIB))
    a.put("shapes/bob/private", b"private")
    a.api("PATCH", f"objects/{folder}/log?append=true", b"more")
    s3, name = a.s3(), {"Bucket": "shapes", "Key": "ann/multipart"}
    upload = s3.create_multipart_upload(**name, ContentType="video/mp4", Metadata={"long": "x" * 4000}, Tagging="k=v")
    name["UploadId"], parts = upload["UploadId"], []
    for number, size in [(1, 5 * MIB + 17), (2, 1234)]:
        part = s3.upload_part(**name, PartNumber=number, Body=random_bytes(f"part {number}", size))
        parts.append({"PartNumber": number, "ETag": part["ETag"]})
    s3.complete_multipart_upload(**name, MultipartUpload={"Parts": parts})
    Path("tree/sub").mkdir(parents=True)
    Path("tree/sub/large").write_bytes(random_bytes("tree", 2 * MIB + 1))
    Path("tree/link").symlink_to("sub")
    a.shoal("upload", "tree", "--to", f"{folder}/tree", "--tree")

    assert len(sync(folder, folder, "--dry-run")["planned"]) == 9 and not b.objects("shapes")
    assert counts(sync(folder, folder)) == [9, 0, 0, 0]
    assert_equal(a, b, folder)
    assert len(b.objects("shapes")) == 9
    assert b.api("GET", f"objects/{folder}/multipart") == a.api("GET", f"objects/{folder}/multipart")
    b.shoal("download", f"{folder}/tree", "-o", "tree-copy")
    assert Path("tree-copy/link/large").read_bytes() == Path("tree/sub/large").read_bytes()
    assert counts(sync(folder, folder)) == [0, 9, 0, 0]

    a.api("POST", f"objects/{folder}/multipart", {"op": "set", "tags": {}})
    a.api("POST", f"objects/{folder}/log", {"op": "set", "content_type": "text/plain"})
    a.api("POST", f"objects/{folder}/log", {"op": "set", "metadata": {"author": "ann"}})
    a.api("POST", f"objects/{folder}/small", {"op": "set", "metadata": {}})
    with traffic_below(MIB // 4, a, b):
        assert counts(sync(folder, folder)) == [3, 6, 0, 0]
    assert_equal(a, b, folder)


def check_reuse(a: Cluster, b: Cluster) -> None:
    """Appends, edits and renames send only new blocks, and an interrupted copy resumes."""
    folder, size = prepare(a, b, "reuse"), 64 * MIB
    a.put(f"{folder}/disk", random_bytes("disk", size))
    b.relay.take()
    b.relay.limit = size * 3 // 4
    command = ["shoal", "sync", f"shoal://{folder}", f"shoal://{folder}", *PROFILES]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL) as client:
        try:
            wait_until("the first copy", lambda: client.poll() is not None or b.relay.bytes >= size * 3 // 4)
            assert client.poll() is None, "the copy ended before it was killed"
        finally:
            client.kill()
            b.relay.limit = None
    with traffic_below(size * 7 // 8, b):
        sync(folder, folder)
    assert_equal(a, b, folder)

    for query in ["append=true", f"offset={7 * MIB + 3}"]:
        a.api("PATCH", f"objects/{folder}/disk?{query}", random_bytes(query, MIB))
        with traffic_below(3 * MIB, a, b):
            sync(folder, folder)
        assert_equal(a, b, folder)
    a.shoal("mv", f"{folder}/disk", f"{folder}/renamed")
    with traffic_below(MIB // 4, a, b):
        assert counts(sync(folder, folder, "--delete")) == [1, 0, 0, 1]
    assert b.api("GET", f"objects/{folder}/renamed") == a.api("GET", f"objects/{folder}/renamed")

    # Content in another user's bucket saves the restricted user nothing, but it does save an administrator.
    for number, (profile, is_sent) in enumerate([("ann-b", True), ("b-relay", False)]):
        content = random_bytes(profile, 4 * MIB)
        a.put(f"{folder}/shared{number}", content)
        b.put(f"vault/shared{number}", content)
        b.relay.take()
        run("shoal", "sync", f"shoal://{folder}", f"shoal://{folder}", "--from-profile=ann-a", "--to-profile", profile)
        assert (b.relay.take() > 4 * MIB) == is_sent, profile
        assert_equal(a, b, folder)


def check_locks(a: Cluster, b: Cluster) -> None:
    """New tags reach a locked object as a new version."""
    a.shoal("bucket", "create", "locked")
    a.allow_ann("locked", "GetObject")
    b.s3().create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}
    b.api("PUT", "buckets/locked/object-lock", {"ObjectLockEnabled": "Enabled", "Rule": rule})
    b.shoal("grant", "locked", "--user", "ann", "--write")
    a.put("locked/ann/file", random_bytes("locked", 2 * MIB))
    sync("locked/ann", "locked/ann")
    a.shoal("tag", "locked/ann/file", "state=final")
    with traffic_below(MIB // 4, a, b):
        sync("locked/ann", "locked/ann")
    assert_equal(a, b, "locked/ann")


def check_refusals(a: Cluster, b: Cluster) -> None:
    """Customer keys and unreadable objects are reported, and their counterparts are kept."""
    folder = prepare(a, b, "sealed")
    for cluster, other, key in [(a, b, "at-source"), (b, a, "at-destination")]:
        secret = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
        cluster.s3().put_object(Bucket="sealed", Key=f"ann/{key}", Body=b"secret", **secret)
        other.put(f"{folder}/{key}", b"plain")
    a.put(f"{folder}/plain", b"plain")
    before = b.objects(folder)
    for flags in [["--dry-run"], []]:
        summary = sync(folder, folder, "--delete", *flags, status=4)
        assert counts(summary) == [1, 0, 2, 0] and all("SSE-C" in text for text in summary["failures"]), summary
    assert b.objects(folder) == before | {"plain": a.objects(folder)["plain"]}

    # The user can list this object's CID, but may not read it.
    folder = prepare(a, b, "listed")
    a.put(f"{folder}/file?tag=a=1", random_bytes("listed", 2 * MIB))
    sync(folder, folder)
    a.allow_ann("listed", "PutObject")
    assert counts(sync(folder, folder, status=5)) == [0, 0, 1, 0]
    assert_equal(a, b, folder)
    run("shoal", "sync", f"shoal://{folder}", "shoal://stolen", "--profile", "ann-a", status=5)
    run("shoal", "--profile", "a", "stat", "stolen/file", status=3)


def check_deletion(a: Cluster, b: Cluster) -> None:
    """`--delete` respects filters, limits and the identity of the source."""
    for bucket in ["first", "empty"]:
        a.shoal("bucket", "create", bucket, "--owner", "ann")
    b.shoal("bucket", "create", "target", "--owner", "ann")
    for key in ["one", "two", "skipped.tmp"]:
        a.put(f"first/{key}", key.encode())
    for key in ["extra1", "extra2", "kept.tmp", ".hidden"]:
        b.put(f"target/{key}", key.encode())
    flags = ["--delete", "--exclude", "*.tmp", "--no-hidden"]
    assert counts(sync("first", "target", *flags, "--dry-run")) == [2, 0, 0, 2]
    assert counts(sync("first", "target", *flags, "--max-delete", "1", status=4)) == [2, 0, 1, 0]
    assert counts(sync("first", "target", *flags)) == [0, 2, 0, 2]
    assert counts(sync("empty", "target", *flags, status=4)) == [0, 0, 1, 0]
    for missing in ["first/typo", "typo"]:
        run("shoal", "sync", f"shoal://{missing}", "shoal://target", *PROFILES, *flags, status=3)
    assert set(b.objects("target")) == {"one", "two", "kept.tmp", ".hidden"}

    # A bucket that was emptied is followed. Its namesake in another cluster is not, even with objects.
    a.api("DELETE", "objects/first/one")
    b.put("first/two", b"two")
    other = ["shoal", "sync", "shoal://first", "shoal://target", "--profile", "b", *flags]
    assert "--trust-source" in run(*other, status=4).stderr and "one" in b.objects("target")
    for key in ["two", "skipped.tmp"]:
        a.api("DELETE", f"objects/first/{key}")
    assert counts(sync("first", "target", *flags)) == [0, 0, 0, 2]
    b.put("target/extra", b"extra")
    run(*other, "--trust-source")
    assert set(b.objects("target")) == {"two", "kept.tmp", ".hidden"}


def check_renames(a: Cluster, b: Cluster) -> None:
    """The old name of an object stays while its new name cannot be stored."""
    a.shoal("bucket", "create", "renamed", "--owner", "ann")
    b.shoal("bucket", "create", "renamed", "--owner", "ann", "--quota", "1MB")
    a.put("renamed/old", random_bytes("renamed", 600_000))
    sync("renamed", "renamed")
    a.shoal("mv", "renamed/old", "renamed/new")
    assert counts(sync("renamed", "renamed", "--delete", status=5)) == [0, 0, 1, 0]
    assert set(b.objects("renamed")) == {"old"}


def check_profiles(a: Cluster, b: Cluster) -> None:
    """Each token reaches only its own cluster, and folders in one cluster must not overlap."""
    folder = prepare(a, b, "logins")
    a.put(f"{folder}/x/file", b"content")
    sides = ["shoal", "sync", f"shoal://{folder}", f"shoal://{folder}"]
    sync(folder, folder, SHOAL_TOKEN=a.token, SHOAL_ENDPOINT=b.relay.url, SHOAL_PROFILE="absent")
    run(*sides, "--to-profile=ann-b", SHOAL_TOKEN=a.ann, SHOAL_ENDPOINT=a.relay.url)
    run(*sides, "--from-profile=ann-a", SHOAL_PROFILE="ann-b")
    for variables in [
        {"SHOAL_TOKEN": a.token, "SHOAL_PROFILE": "ann-b"},
        {"SHOAL_TOKEN": a.ann, "SHOAL_ENDPOINT": b.relay.url},
        {"SHOAL_ENDPOINT": b.relay.url},
    ]:
        assert "wrong cluster" in run(*sides, "--from-profile=ann-a", status=2, **variables).stderr
    assert "apply to nothing" in run(*sides, *PROFILES, "--token", a.token, status=2).stderr
    assert "no profile" in run(*sides, "--from-profile=ann-a", "--to-profile=absent", status=2).stderr

    run("shoal", "sync", f"shoal://{folder}", "local", "--from-profile=ann-a", SHOAL_TOKEN=b.token)
    run("shoal", "sync", "local", f"shoal://{folder}/pushed", "--to-profile=ann-b", SHOAL_TOKEN=a.token)
    assert b.api("GET", f"objects/{folder}/pushed/x/file") == b"content"
    assert "local path" in run("shoal", "sync", "local", f"shoal://{folder}", *PROFILES, status=2).stderr
    assert a.relay.tokens == {a.ann} and b.relay.tokens == {b.ann, b.token}

    # The two profiles have different addresses for the same cluster.
    same = ["--from-profile=ann-a", "--to-profile=a"]
    for destination in [folder, f"{folder}/x", "logins"]:
        refusal = run("shoal", "sync", f"shoal://{folder}", f"shoal://{destination}", *same, status=2)
        assert "overlap" in refusal.stderr
    run("shoal", "sync", f"shoal://{folder}", f"shoal://{folder}2", *same)
    assert a.objects(f"{folder}2") == a.objects(folder)


def follow(heading: str, *replacements: tuple[str, str]) -> str:
    """Runs the commands of one section of the manual in one shell, and returns their output."""
    script = "".join(proxies.code_blocks(PAGE, heading, "sh"))
    for pattern, text in replacements:
        script = proxies.replace(script, pattern, lambda _, text=text: text)
    assert "example.net" not in script, f"{heading} has an address that the test does not replace"
    return run("bash", "--norc", "-euxo", "pipefail", "-c", script).stdout


def check_manual(stack: ExitStack) -> None:
    """Each method on the page makes a copy, and its drill restores it."""
    home, offsite, spare = (Cluster(name, stack) for name in ["home", "offsite", "spare"])
    files = {"empty": b"", "2024/note.txt": b"a private note", "2024/film": random_bytes("film", 3 * MIB + 1)}
    for key, content in files.items():
        home.put(f"photos/{key}?tag=place=Oslo&metadata=author=ann", content)
    in_step = f"dry run: 0 transferred (0 B), {len(files)} unchanged, 0 skipped, 0 failed, 0 deleted\n"

    addresses = [(rf"https://{cluster.name}\.example\.net:4780", cluster.url) for cluster in (home, offsite)]
    assert follow("A second cluster", *addresses).endswith(in_step)
    assert_equal(home, spare, "photos")

    friend = Path("friend-disk").resolve()
    friend.mkdir()
    output = follow("An untrusted machine with restic", (r"sftp:ann@friend\.example\.net:", f"{friend}/"))
    assert output.endswith(in_step)
    for cluster in (home, spare):
        keys = [f"access_key_id={cluster.key['access_key']}", f"secret_access_key={cluster.key['secret_key']}"]
        run("rclone", "config", "create", cluster.name, "s3", "provider=Other", f"endpoint={cluster.s3_url}", *keys)
    follow("An untrusted machine with rclone crypt", (r"sftp host=friend\.example\.net.*", f"alias remote={friend}"))

    for bucket in ["photos", "from-restic", "from-crypt"]:
        assert {key: spare.api("GET", f"objects/{bucket}/{key}") for key in spare.objects(bucket)} == files, bucket
    stored = [path for path in friend.rglob("*") if path.is_file()]
    assert {path.relative_to(friend).parts[0] for path in stored} == {"shoal-restic", "shoal-crypt"}
    assert not any("note.txt" in path.name or b"a private note" in path.read_bytes() for path in stored)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="directory with shoal and shoald")
    binaries = parser.parse_args().binaries.resolve()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with tempfile.TemporaryDirectory(prefix="shoal-off-site-") as scratch:
        # The clients must not see the user's own credentials, configuration or proxies.
        path = f"{binaries}:{os.environ['PATH']}"
        os.environ.clear()
        os.environ.update(PATH=path, HOME=scratch, LC_ALL="C.UTF-8", AWS_EC2_METADATA_DISABLED="true")
        os.chdir(scratch)
        with ExitStack() as stack:
            a, b = Cluster("a", stack), Cluster("b", stack)
            a.add_ann()
            b.add_ann()
            run("shoal", "login", b.relay.url, "--profile", "b-relay", stdin=b.token)
            checks = [check_shapes, check_reuse, check_locks, check_refusals, check_deletion, check_renames]
            for check in [*checks, check_profiles]:
                check(a, b)
                print(f"{check.__name__.removeprefix('check_')}: ok", flush=True)
        with ExitStack() as stack:
            check_manual(stack)
        print("manual: ok")
