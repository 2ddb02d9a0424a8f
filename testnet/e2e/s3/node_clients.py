"""Runs the tests of JavaScript's S3 clients against one peer, directly and then over HTTPS through nginx.

Needs node, nginx and openssl, and `npm ci` in testnet/e2e/s3/javascript.
"""

import os
from pathlib import Path

from harness.cluster import Cluster
from harness.processes import run
from harness.suite import Suite

from s3 import proxies

TESTS = Path(__file__).resolve().parent / "javascript"


def test_minio(endpoint: str) -> None:
    run_file("minio.test.js", endpoint)


def test_aws_sdk(endpoint: str) -> None:
    run_file("aws-sdk.test.js", endpoint)


def run_file(name: str, endpoint: str) -> None:
    result = run("node", "--test-reporter=spec", TESTS / name, status=None, S3_ENDPOINT=endpoint)
    assert result.returncode == 0, result.stdout + result.stderr


def main(suite: Suite) -> None:
    proxies.create_certificate()
    cluster = Cluster(suite, "--trusted-proxy=127.0.0.1")
    peer = cluster.peers[0]
    os.environ.update(
        AWS_ACCESS_KEY_ID=cluster.s3_key[0],
        AWS_SECRET_ACCESS_KEY=cluster.s3_key[1],
        NODE_EXTRA_CA_CERTS=os.environ["SSL_CERT_FILE"],
    )
    proxy = proxies.start_nginx(suite, {proxies.S3: [peer.s3_address] * 3})
    for suffix, endpoint in [("", peer.s3_url), ("-through-nginx", proxy)]:
        for name, test in suite.tests.items():
            with suite.case(name + suffix):
                test(endpoint)
