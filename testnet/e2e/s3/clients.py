"""Round-trips files through real S3 clients and a local cluster, killing a peer during uploads.

Each client runs against a peer directly, and then over HTTPS through nginx as the manual configures it.
Needs rclone, restic, aws, s3cmd, nginx and openssl, and the boto3 module.
`--full` uses five peers and up to 2,000 files, and kills the leader for each client.
"""

import os
import random
import shutil
import socket
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness.cluster import QUIC, Cluster
from harness.files import AWKWARD_NAMES, MIB, assert_same, files_in
from harness.network import fetch
from harness.processes import run, wait_until

from s3 import proxies
from s3.boto import check_unusual_requests, client, error_code

FULL_FILES = {"rclone": 2000, "restic": 2000}


def make_tree(root, count, large_mib):
    """Writes `count` files with awkward names. Some are empty, and one needs a multipart upload."""
    rng = random.Random(count)
    for number in range(count - 1):
        folder, name = divmod(number, len(AWKWARD_NAMES))
        path = root / f"{folder} {AWKWARD_NAMES[folder % len(AWKWARD_NAMES)]}" / AWKWARD_NAMES[name]
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(rng.randbytes(rng.choice([0, 1, 700, 9000, 70000])))
    (root / "large.bin").write_bytes(rng.randbytes(large_mib * MIB + 123))


class Target(Cluster):
    """A cluster whose last peer is the one to kill. S3 clients use the proxy, or else the first peer."""

    proxy = None
    victim = None

    @property
    def endpoint(self):
        return self.proxy or self.peers[0].s3_url

    def prepare_failure(self):
        """Restarts the previous victim, and makes the leader the next one."""
        if self.victim and self.victim not in self.running():
            self.victim.start(QUIC)
        self.wait_for_voters()
        self.victim = self.leader()
        self.peers.sort(key=lambda peer: peer is self.victim)

    def upload(self, bucket, work):
        """Runs `work`. If the victim is up, kills it once the bucket has gained an object."""
        describe = partial(self.api, "GET", f"buckets/{bucket}")
        before = describe()["objects"]
        with ThreadPoolExecutor(1) as pool:
            upload = pool.submit(work)
            if self.victim in self.running():
                wait_until("the first object", lambda: upload.done() or describe()["objects"] != before)
                self.victim.daemon.kill()
                print(f"  killed the leader {'after' if upload.done() else 'during'} the upload", flush=True)
            upload.result()

    def rclone(self, *arguments):
        options = ["--s3-provider=Other", f"--s3-endpoint={self.endpoint}", "--s3-env-auth", "--s3-upload-cutoff=8M"]
        run("rclone", *options, *arguments)


def test_rclone(cluster, bucket, tree, _):
    remote = f":s3:{bucket}"
    cluster.rclone("mkdir", remote)
    cluster.upload(bucket, lambda: cluster.rclone("copy", "--transfers=16", tree, remote))
    cluster.rclone("check", tree, remote)
    cluster.rclone("check", "--download", tree, remote)
    cluster.rclone("moveto", f"{remote}/large.bin", f"{remote}/moved.bin")
    cluster.rclone("purge", remote)


def test_restic(cluster, bucket, tree, work):
    repository = f"s3:{cluster.endpoint}/{bucket}"
    restic = partial(run, "restic", "--no-cache", "--repo", repository, RESTIC_PASSWORD="test")
    source = work / "source"
    shutil.copytree(tree, source)
    restic("init")
    cluster.upload(bucket, lambda: restic("backup", "--pack-size=4", source))
    (source / "large.bin").write_bytes(b"replaced")
    restic("backup", source)
    restic("forget", "--keep-last=1", "--prune")
    restic("check", "--read-data")
    restic("restore", "latest", "--target", work / "restored")
    assert_same(source, work / "restored" / source.relative_to("/"))


def test_aws(cluster, bucket, tree, work):
    def aws(*arguments):
        options = ["--endpoint-url", cluster.endpoint, "--ca-bundle", os.environ["SSL_CERT_FILE"]]
        return run("aws", *options, "s3", *arguments).stdout

    remote = f"s3://{bucket}"
    aws("mb", remote)
    cluster.upload(bucket, lambda: aws("sync", tree, f"{remote}/tree"))
    assert aws("sync", "--dryrun", tree, f"{remote}/tree") == "", "a second sync has work to do"
    aws("sync", f"{remote}/tree", work / "copy")
    assert_same(tree, work / "copy")
    cluster.shoal("download", "-r", f"{bucket}/tree", "-o", work / "native")
    assert_same(tree, work / "native")
    aws("rb", "--force", remote)


def test_s3cmd(cluster, bucket, tree, work):
    def s3cmd(*arguments):
        host = cluster.endpoint.partition("://")[2]
        keys = [f"--access_key={cluster.s3_key[0]}", f"--secret_key={cluster.s3_key[1]}"]
        tls = f"--ca-certs={os.environ['SSL_CERT_FILE']}" if cluster.proxy else "--no-ssl"
        options = [tls, f"--host={host}", f"--host-bucket={host}", "--multipart-chunk-size-mb=5"]
        return run("s3cmd", *options, *keys, *arguments).stdout

    remote = f"s3://{bucket}"
    s3cmd("mb", remote)
    cluster.upload(bucket, lambda: s3cmd("sync", f"{tree}/", f"{remote}/"))
    (work / "copy").mkdir()
    s3cmd("sync", f"{remote}/", f"{work}/copy/")
    assert_same(tree, work / "copy")
    assert "large.bin" in s3cmd("--signature-v2", "ls", f"{remote}/")
    s3cmd("rb", "--recursive", "--force", remote)


def test_boto3(cluster, bucket, tree, work):
    client_with = partial(client, cluster.endpoint, region="eu-north-1")
    s3 = client_with(cluster.s3_key)
    s3.create_bucket(Bucket=bucket)
    cluster.upload(bucket, lambda: [s3.upload_file(str(p), bucket, k) for k, p in files_in(tree).items()])
    for page in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, MaxKeys=17):
        for entry in page["Contents"]:
            path = work / "copy" / entry["Key"]
            path.parent.mkdir(parents=True, exist_ok=True)
            s3.download_file(bucket, entry["Key"], str(path))
    assert_same(tree, work / "copy")

    large = {"Bucket": bucket, "Key": "large.bin"}
    assert fetch(s3.generate_presigned_url("get_object", large)).body == (tree / "large.bin").read_bytes()
    guest = client_with(cluster.create_s3_key("guest"))
    assert error_code(lambda: client_with((cluster.s3_key[0], "wrong")).get_object(**large)) == "SignatureDoesNotMatch"
    assert error_code(lambda: guest.get_object(**large)) in ("AccessDenied", "NoSuchBucket")
    cluster.shoal("grant", bucket, "--user", "guest", "--read")
    assert error_code(lambda: guest.head_object(**large)) is None
    assert error_code(lambda: guest.delete_object(**large)) == "AccessDenied"
    check_unusual_requests(s3, bucket)


def test_preserve(cluster, _bucket, _tree, work):
    """`shoal --preserve` and `rclone --metadata` read each other's modes and times."""

    def attributes(path):
        return path.stat().st_mode, path.stat().st_mtime_ns

    source = work / "source"
    source.mkdir()
    for mode, mtime_ns in [(0o600, 1_000_000_000_123_456_789), (0o755, 86_400 * 10**9), (0o444, 1_050_000_000)]:
        path = source / f"{mode:o}"
        path.write_text(path.name)
        path.chmod(mode)
        os.utime(path, ns=(mtime_ns, mtime_ns))
    cluster.shoal("sync", "--preserve", source, "shoal://preserve/shoal")
    cluster.rclone("copy", "--metadata", ":s3:preserve/shoal", work / "by-rclone")
    assert_same(source, work / "by-rclone", attributes)
    cluster.rclone("copy", "--metadata", source, ":s3:preserve/rclone")
    cluster.shoal("sync", "--preserve", "shoal://preserve/rclone", work / "by-shoal")
    assert_same(source, work / "by-shoal", attributes)
    summary = cluster.query("sync", "--preserve", source, "shoal://preserve/rclone")
    assert summary["unchanged"] == 3, summary


def main(suite):
    def run_test(name, bucket, is_large):
        with suite.case(bucket) as scope:
            tree = scope.directory / "tree"
            make_tree(tree, *((FULL_FILES.get(name, 300), 40) if is_large else (30, 9)))
            suite.tests[name](cluster, bucket, tree, scope.directory)

    proxies.create_certificate()
    cluster = Target(suite, QUIC, size=5 if suite.options.full else 3)
    cluster.add_restricted_user("guest")
    os.environ.update(AWS_ACCESS_KEY_ID=cluster.s3_key[0], AWS_SECRET_ACCESS_KEY=cluster.s3_key[1])
    clients = [name for name in suite.tests if name != "preserve"]
    for name in suite.tests:
        if not cluster.victim or (suite.options.full and name in clients):
            cluster.prepare_failure()
        run_test(name, name, suite.options.full)

    # A bound socket that does not listen refuses connections, and no other program can take its port.
    offline = suite.stack.enter_context(socket.socket())
    offline.bind(("127.0.0.1", 0))
    upstreams = [f"127.0.0.1:{offline.getsockname()[1]}", *(peer.s3_address for peer in cluster.peers[:2])]
    cluster.proxy = proxies.start_nginx(suite, {proxies.S3: upstreams})
    for name in clients:
        run_test(name, f"{name}-through-nginx", is_large=False)
