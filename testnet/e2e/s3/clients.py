"""Round-trips files through real S3 clients and a local cluster, killing a peer during uploads.

Each client runs against a peer directly, and then over HTTPS through nginx as the manual configures it.
Needs rclone, restic, aws, s3cmd, nginx and openssl, and the boto3 module.
"""

import argparse
import hashlib
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from s3 import proxies

MIB = 1 << 20
COMMAND_TIMEOUT_S = 900
FULL_FILES = {"rclone": 2000, "restic": 2000}
NAMES = [
    "plain.txt", "two  spaces", "trailing space ", " leading space", "plus+sign", "100%", "%2F%20",
    "a&b=c", "what?", "#hash", "semi;colon,comma", "<xml>", "'single' \"double\"", "back\\slash",
    "tilde~star*", "[a]{b}(c)", "colon:at@$!", "caret^pipe|`", "größe", "日本語", "🐟", "e\u0301",
    ".hidden", "dots...", "-dash", "x" * 200,
]  # fmt: skip


def run(*command):
    result = subprocess.run(
        [str(part) for part in command],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=COMMAND_TIMEOUT_S,
    )
    if result.returncode != 0:
        raise AssertionError(f"{result.args} exited with {result.returncode}:\n{result.stderr[-3000:]}")
    return result.stdout


def make_tree(root, count, large_mib):
    """Writes `count` files with awkward names. Some are empty, and one needs a multipart upload."""
    rng = random.Random(count)
    for number in range(count - 1):
        folder, name = divmod(number, len(NAMES))
        path = root / f"{folder} {NAMES[folder % len(NAMES)]}" / NAMES[name]
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(rng.randbytes(rng.choice([0, 1, 700, 9000, 70000])))
    (root / "large.bin").write_bytes(rng.randbytes(large_mib * MIB + 123))


def files(root):
    return {str(path.relative_to(root)): path for path in sorted(root.rglob("*")) if path.is_file()}


def assert_same(left, right, describe=lambda path: hashlib.sha256(path.read_bytes()).digest()):
    a, b = ({(name, describe(path)) for name, path in files(root).items()} for root in (left, right))
    assert a and a == b, f"{left} and {right} differ: {sorted(a ^ b)[:5]}"


def error_code(request):
    try:
        request()
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


class Cluster:
    """A `testnet` cluster. S3 clients use `endpoint`: the proxy, or a peer that stays up."""

    def __init__(self, binaries, directory, peers):
        self.binaries, self.directory = binaries, directory
        self.testnet("up", "--nodes", peers)
        self.state = json.loads((directory / "testnet.json").read_text())["clusters"][0]
        self.nodes = self.state["nodes"]
        self.gateway, self.victim, self.is_victim_up = self.nodes[0], None, False
        self.proxy: str | None = None

    def testnet(self, command, *arguments):
        run(self.binaries / "testnet", command, "--dir", self.directory, *arguments)

    def shoal(self, *arguments):
        options = ["--endpoint", self.gateway["http"], "--token", self.state["admin_token"]]
        return run(self.binaries / "shoal", *options, *arguments)

    def get(self, path):
        headers = {"Authorization": f"Bearer {self.state['admin_token']}"}
        request = urllib.request.Request(f"{self.gateway['http']}/api/v1/{path}", headers=headers)
        with urllib.request.urlopen(request, timeout=60) as response:
            return json.load(response)

    @property
    def endpoint(self):
        return self.proxy or self.gateway["s3"]

    def bucket(self, name: str) -> str:
        """Returns a bucket name that the other route does not use."""
        return f"{name}-proxied" if self.proxy else name

    def proxied_peers(self) -> list[str]:
        """Returns the S3 addresses of two peers that are up."""
        return [node["s3"].removeprefix("http://") for node in self.nodes if node is not self.victim][:2]

    def prepare_failure(self):
        """Restarts the previous victim, and makes the leader the next one."""
        if self.victim:
            self.testnet("restart", self.victim["name"])
        deadline = time.monotonic() + COMMAND_TIMEOUT_S
        while True:
            assert time.monotonic() < deadline, "the cluster has no leader or too few voters"
            status = self.get("cluster")
            voters = sum(peer["raft"] == "voter" for peer in status["peers"])
            if status["leader"] and voters >= 3:
                break
            time.sleep(0.2)
        self.victim = next(node for node in self.nodes if node["peer_id"] == status["leader"])
        self.gateway = next(node for node in self.nodes if node is not self.victim)
        self.is_victim_up = True

    def upload(self, bucket, work):
        """Runs `work`. If the victim is up, kills it once the bucket has gained an object."""
        before = self.get(f"buckets/{bucket}")["objects"]
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(work)
            if self.is_victim_up:
                while not running.done() and self.get(f"buckets/{bucket}")["objects"] == before:
                    time.sleep(0.05)
                self.testnet("kill", self.victim["name"])
                self.is_victim_up = False
                moment = "after" if running.done() else "during"
                print(f"  killed the leader, {self.victim['name']}, {moment} the upload", flush=True)
            running.result()


def rclone_command(cluster):
    state = cluster.state
    options = [
        "--s3-provider=Other",
        f"--s3-endpoint={cluster.endpoint}",
        f"--s3-access-key-id={state['access_key']}",
        f"--s3-secret-access-key={state['secret_key']}",
        "--s3-upload-cutoff=8M",
    ]
    return lambda *arguments: run("rclone", *options, *arguments)


def check_rclone(cluster, tree, _):
    rclone, bucket = rclone_command(cluster), cluster.bucket("rclone")
    remote = f":s3:{bucket}"
    rclone("mkdir", remote)
    cluster.upload(bucket, lambda: rclone("copy", "--transfers=16", tree, remote))
    rclone("check", tree, remote)
    rclone("check", "--download", tree, remote)
    rclone("moveto", f"{remote}/large.bin", f"{remote}/moved.bin")
    rclone("purge", remote)


def check_restic(cluster, tree, work):
    def restic(*arguments):
        return run("restic", "--no-cache", "--repo", f"s3:{cluster.endpoint}/{bucket}", *arguments)

    bucket = cluster.bucket("restic")
    source = work / "source"
    shutil.copytree(tree, source)
    restic("init")
    cluster.upload(bucket, lambda: restic("backup", "--pack-size", 4, source))
    (source / "large.bin").write_bytes(b"replaced")
    restic("backup", source)
    restic("forget", "--keep-last", 1, "--prune")
    restic("check", "--read-data")
    restic("restore", "latest", "--target", work / "restored")
    assert_same(source, work / "restored" / source.relative_to("/"))


def check_aws(cluster, tree, work):
    def aws(*arguments):
        options = ["--endpoint-url", cluster.endpoint, "--ca-bundle", os.environ["SSL_CERT_FILE"]]
        return run("aws", *options, "s3", *arguments)

    bucket = cluster.bucket("aws")
    remote = f"s3://{bucket}"
    aws("mb", remote)
    cluster.upload(bucket, lambda: aws("sync", tree, f"{remote}/tree"))
    assert aws("sync", "--dryrun", tree, f"{remote}/tree") == "", "a second sync has work to do"
    aws("sync", f"{remote}/tree", work / "copy")
    assert_same(tree, work / "copy")
    cluster.shoal("download", "-r", f"{bucket}/tree", "-o", work / "native")
    assert_same(tree, work / "native")
    aws("rb", "--force", remote)


def check_s3cmd(cluster, tree, work):
    def s3cmd(*arguments):
        host = cluster.endpoint.partition("://")[2]
        keys = [f"--{name}={cluster.state[name]}" for name in ("access_key", "secret_key")]
        tls = f"--ca-certs={os.environ['SSL_CERT_FILE']}" if cluster.proxy else "--no-ssl"
        options = [tls, f"--host={host}", f"--host-bucket={host}", "--multipart-chunk-size-mb=5"]
        return run("s3cmd", *options, *keys, *arguments)

    bucket = cluster.bucket("s3cmd")
    remote = f"s3://{bucket}"
    s3cmd("mb", remote)
    cluster.upload(bucket, lambda: s3cmd("sync", f"{tree}/", f"{remote}/"))
    (work / "copy").mkdir()
    s3cmd("sync", f"{remote}/", f"{work}/copy/")
    assert_same(tree, work / "copy")
    assert "large.bin" in s3cmd("--signature-v2", "ls", f"{remote}/")
    s3cmd("rb", "--recursive", "--force", remote)


def check_boto3(cluster, tree, work):
    def client(prefix="", secret=None):
        return boto3.client(
            "s3",
            endpoint_url=cluster.endpoint,
            verify=os.environ["SSL_CERT_FILE"],
            region_name="eu-north-1",
            aws_access_key_id=cluster.state[f"{prefix}access_key"],
            aws_secret_access_key=secret or cluster.state[f"{prefix}secret_key"],
            config=Config(signature_version="s3v4"),
        )

    s3, bucket = client(), cluster.bucket("boto")
    s3.create_bucket(Bucket=bucket)
    cluster.upload(bucket, lambda: [s3.upload_file(str(p), bucket, k) for k, p in files(tree).items()])
    for page in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, MaxKeys=17):
        for entry in page["Contents"]:
            path = work / "copy" / entry["Key"]
            path.parent.mkdir(parents=True, exist_ok=True)
            s3.download_file(bucket, entry["Key"], str(path))
    assert_same(tree, work / "copy")

    large = {"Bucket": bucket, "Key": "large.bin"}
    with urllib.request.urlopen(s3.generate_presigned_url("get_object", large), timeout=60) as response:
        assert response.read() == (tree / "large.bin").read_bytes()
    assert error_code(lambda: client(secret="wrong").get_object(**large)) == "SignatureDoesNotMatch"
    assert error_code(lambda: client("alt_").get_object(**large)) in ("AccessDenied", "NoSuchBucket")
    cluster.shoal("grant", bucket, "--user", "s3-alt", "--read")
    assert error_code(lambda: client("alt_").head_object(**large)) is None
    assert error_code(lambda: client("alt_").delete_object(**large)) == "AccessDenied"
    check_unusual_requests(s3, bucket)


def check_unusual_requests(s3: Any, bucket: str) -> None:
    """Sends what a proxy's defaults would alter or refuse, and a browser upload."""
    metadata = {"under_score": "a", "dotted.name": "b", "long": "c" * 8000}
    disposition = 'attachment; filename="größe\u202fAM.html"'
    for key in ["double//slash", "/leading", "dot/./dot/../segments"]:
        name = {"Bucket": bucket, "Key": key}
        s3.put_object(**name, Body=b"<p>" * 999, ContentType="text/html", Metadata=metadata)
        assert s3.head_object(**name)["Metadata"] == metadata
        assert s3.list_objects_v2(Bucket=bucket, Prefix=key)["Contents"][0]["Key"] == key
    name = {"Bucket": bucket, "Key": "page"}
    etag = s3.put_object(**name, Body=b"<p>" * 999, ContentType="text/html", ContentDisposition=disposition)["ETag"]
    request = urllib.request.Request(s3.generate_presigned_url("get_object", name), headers={"Accept-Encoding": "gzip"})
    with urllib.request.urlopen(request, timeout=60) as response:
        assert (response.headers["ETag"], response.read()) == (etag, b"<p>" * 999)
        assert response.headers["Content-Disposition"].encode("latin-1").decode() == disposition

    form = s3.generate_presigned_post(bucket, "form/${filename}", Conditions=[["content-length-range", 1, 4]])
    start = "--edge\r\nContent-Disposition: form-data; name="
    fields = "".join(f'{start}"{field}"\r\n\r\n{value}\r\n' for field, value in form["fields"].items())
    for content, status in [("data", 204), ("too long", 400), ("", 400)]:
        body = f'{fields}{start}"file"; filename="a.txt"\r\n\r\n{content}\r\n--edge--\r\n'.encode()
        request = urllib.request.Request(form["url"], body, {"Content-Type": "multipart/form-data; boundary=edge"})
        try:
            with urllib.request.urlopen(request, timeout=60) as response:
                actual = response.status
        except urllib.error.HTTPError as error:
            actual = error.code
        assert actual == status, f"a form with {content!r} got {actual}"
    assert s3.get_object(Bucket=bucket, Key="form/a.txt")["Body"].read() == b"data"


def check_preserve(cluster, _, work):
    """`shoal --preserve` and `rclone --metadata` read each other's modes and times."""

    def attributes(path):
        return path.stat().st_mode, path.stat().st_mtime_ns

    rclone, source = rclone_command(cluster), work / "source"
    source.mkdir()
    for mode, mtime_ns in [(0o600, 1_000_000_000_123_456_789), (0o755, 86_400 * 10**9), (0o444, 1_050_000_000)]:
        path = source / f"{mode:o}"
        path.write_text(path.name)
        path.chmod(mode)
        os.utime(path, ns=(mtime_ns, mtime_ns))
    cluster.shoal("sync", "--preserve", source, "shoal://preserve/shoal")
    rclone("copy", "--metadata", ":s3:preserve/shoal", work / "by-rclone")
    assert_same(source, work / "by-rclone", attributes)
    rclone("copy", "--metadata", source, ":s3:preserve/rclone")
    cluster.shoal("sync", "--preserve", "shoal://preserve/rclone", work / "by-shoal")
    assert_same(source, work / "by-shoal", attributes)
    summary = json.loads(cluster.shoal("sync", "--preserve", "--json", source, "shoal://preserve/rclone"))
    assert summary["unchanged"] == 3, summary


CHECKS = {
    "rclone": check_rclone,
    "restic": check_restic,
    "aws": check_aws,
    "s3cmd": check_s3cmd,
    "boto3": check_boto3,
    "preserve": check_preserve,
}


def run_checks(cluster: Cluster, scratch: Path, names: list[str], full: bool) -> list[str]:
    """Runs the checks on the cluster's current route, and returns those that failed."""
    failed = []
    for name in names:
        start, label = time.monotonic(), f"{name} through nginx" if cluster.proxy else name
        if not cluster.proxy and (not cluster.victim or (full and name != "preserve")):
            cluster.prepare_failure()
        work = scratch / cluster.bucket(name)
        is_large = full and not cluster.proxy
        make_tree(work / "tree", *((FULL_FILES.get(name, 300), 40) if is_large else (30, 9)))
        try:
            CHECKS[name](cluster, work / "tree", work)
            print(f"{label}: ok ({time.monotonic() - start:.0f} s)", flush=True)
        except (AssertionError, BotoCoreError, ClientError, OSError, subprocess.TimeoutExpired) as error:
            print(f"{label}: FAILED: {error}", flush=True)
            failed.append(label)
    return failed


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="directory with shoal, shoald and testnet")
    parser.add_argument("--full", action="store_true", help="five peers, up to 2,000 files, and a kill for each client")
    parser.add_argument("--only", action="append", choices=CHECKS, help="run only this check (repeatable)")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    failed = []
    with tempfile.TemporaryDirectory(prefix="shoal-s3-") as scratch:
        scratch = Path(scratch)
        # The clients must not see the user's own credentials, configuration or proxies.
        path = os.environ["PATH"]
        os.environ.clear()
        os.environ.update(PATH=path, HOME=str(scratch), LC_ALL="C.UTF-8", AWS_EC2_METADATA_DISABLED="true")
        certificate = proxies.create_certificate(scratch)
        os.environ.update(SSL_CERT_FILE=str(certificate))
        cluster = Cluster(arguments.binaries.resolve(), scratch / "net", 5 if arguments.full else 3)
        try:
            os.environ.update(
                AWS_ACCESS_KEY_ID=cluster.state["access_key"],
                AWS_SECRET_ACCESS_KEY=cluster.state["secret_key"],
                RESTIC_PASSWORD="test",
            )
            names = arguments.only or list(CHECKS)
            failed += run_checks(cluster, scratch, names, arguments.full)
            with proxies.nginx(scratch / "nginx", cluster.proxied_peers(), certificate) as cluster.proxy:
                failed += run_checks(cluster, scratch, [name for name in names if name != "preserve"], arguments.full)
        finally:
            cluster.testnet("down")
    return 1 if failed else 0
