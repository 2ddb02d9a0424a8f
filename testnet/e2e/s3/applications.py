"""Runs the manual's application and proxy recipes against two encrypting peers on loopback.

Needs mc, minio, terraform, tofu, ansible-playbook, caddy, nginx and openssl on PATH, and the boto3 module.
The recipes come from the manual, with only their addresses and certificate paths replaced.
"""

import argparse
import gzip
import json
import os
import random
import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from boto3.s3.transfer import TransferConfig
from harness import manual
from harness.files import AWKWARD_NAMES, MIB, files_in
from harness.network import fetch, free_port
from harness.processes import Scope, run
from harness.relay import Relay
from harness.suite import Suite, absolute_path

from s3 import boto, proxies
from s3.deployment import Site

# Client addresses. The proxies connect from 127.0.0.1.
ALLOWED, OTHER = "127.0.0.2", "127.0.0.3"
LARGE = random.Random(0).randbytes(6 * MIB + 123)
IN_PARTS = TransferConfig(multipart_threshold=5 * MIB, multipart_chunksize=5 * MIB)
CUSTOMER_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": b"k" * 32}

# The resources that the manual names but does not show.
MORE_RESOURCES = """
resource "aws_s3_bucket" "site" {
  bucket        = "terraform-site"
  force_destroy = true
}
resource "aws_s3_bucket_ownership_controls" "site" {
  bucket = aws_s3_bucket.site.id
  rule { object_ownership = "BucketOwnerPreferred" }
}
resource "aws_s3_bucket_acl" "site" {
  bucket = aws_s3_bucket_ownership_controls.site.id
  acl    = "public-read"
}
resource "aws_s3_bucket_cors_configuration" "site" {
  bucket = aws_s3_bucket.site.id
  cors_rule {
    allowed_methods = ["GET"]
    allowed_origins = ["*"]
  }
}
resource "aws_s3_bucket_website_configuration" "site" {
  bucket = aws_s3_bucket.site.id
  index_document { suffix = "index.html" }
  routing_rule {
    condition { key_prefix_equals = "old/" }
    redirect { replace_key_prefix_with = "new/" }
  }
}
resource "aws_s3_bucket_server_side_encryption_configuration" "site" {
  bucket = aws_s3_bucket.site.id
  rule {
    apply_server_side_encryption_by_default { sse_algorithm = "AES256" }
  }
}
resource "aws_s3_object" "index" {
  bucket        = aws_s3_bucket.site.id
  key           = "index.html"
  content       = "<p>"
  acl           = "public-read"
  storage_class = "STANDARD_IA"
  tags          = { page = "home" }
}
resource "aws_s3_bucket" "locked" {
  bucket              = "terraform-locked"
  object_lock_enabled = true
}
resource "aws_s3_bucket_object_lock_configuration" "locked" {
  bucket = aws_s3_bucket.locked.id
  rule {
    default_retention {
      mode = "GOVERNANCE"
      days = 1
    }
  }
}
"""

MORE_TASKS = """
    - amazon.aws.s3_object: {mode: get, bucket: releases, object: app.tar.gz, dest: fetched, overwrite: different}
    - amazon.aws.s3_bucket:
        name: ansible-open
        encryption: AES256
        object_ownership: BucketOwnerEnforced
        policy:
          Version: "2012-10-17"
          Statement: [{Effect: Allow, Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::ansible-open/*"}]
    - amazon.aws.s3_object:
        {mode: copy, bucket: ansible-open, object: a, copy_src: {bucket: releases, object: app.tar.gz}}
"""

REMOVAL_TASKS = """
    - amazon.aws.s3_object: {mode: delobj, bucket: releases, object: app.tar.gz}
    - amazon.aws.s3_bucket: {name: "{{ item }}", state: absent, force: true}
      loop: [releases, ansible-open]
"""


def recipe(site: Site, heading: str, language: str) -> list[str]:
    blocks = manual.code_blocks("using/applications.md", heading, language)
    return [block.replace("https://home.local:4781", site.endpoint) for block in blocks]


def shell(script: str, scope: Scope, **variables: str) -> str:
    """Runs commands with an `mc` configuration of their own."""
    return run(
        "bash",
        "-euo",
        "pipefail",
        "-c",
        script,
        cwd=scope.directory,
        MC_CONFIG_DIR=str(scope.directory / "mc"),
        **variables,
    ).stdout


def add_alias(site: Site, scope: Scope) -> None:
    shell(recipe(site, "MinIO client", "sh")[0].splitlines()[0], scope)


def read(s3: Any, bucket: str, key: str, **options: Any) -> bytes:
    return bytes(s3.get_object(Bucket=bucket, Key=key, **options)["Body"].read())


def bucket_names(site: Site) -> set[str]:
    return {bucket["Name"] for bucket in site.client().list_buckets()["Buckets"]}


# Terraform takes longest, so it comes first and the other tests run beside it.
def test_terraform(site: Site, scope: Scope) -> None:
    def terraform(*arguments: str) -> str:
        return run("terraform", *arguments, "-no-color", "-input=false", cwd=scope.directory).stdout

    (text,) = recipe(site, "Terraform", "hcl")
    (scope.directory / "main.tf").write_text(text + MORE_RESOURCES)
    terraform("init")
    terraform("apply", "-auto-approve")
    terraform("plan", "-detailed-exitcode")
    s3 = site.client()
    assert s3.get_bucket_tagging(Bucket="assets")["TagSet"] == [{"Key": "team", "Value": "web"}]
    assert s3.get_bucket_policy_status(Bucket="assets")["PolicyStatus"]["IsPublic"]
    assert boto.error_code(lambda: s3.put_bucket_acl(Bucket="assets", ACL="public-read")) == "AccessDenied"
    (scope.directory / "main.tf").write_text(text.replace('"web"', '"design"') + MORE_RESOURCES)
    assert "0 added, 1 changed, 0 destroyed" in terraform("apply", "-auto-approve")
    assert s3.get_bucket_tagging(Bucket="assets")["TagSet"] == [{"Key": "team", "Value": "design"}]
    terraform("destroy", "-auto-approve")
    assert not bucket_names(site) & {"assets", "terraform-site", "terraform-locked"}


def test_mc(site: Site, scope: Scope) -> None:
    def anonymous(folder: str = "") -> list[int]:
        requests = [("GET", f"{folder}report.pdf"), ("GET", f"?prefix={folder}"), ("PUT", f"{folder}new")]
        return [fetch(f"{site.endpoint}/downloads/{path}", method).status for method, path in requests]

    (scope.directory / "report.pdf").write_bytes(LARGE)
    shell(recipe(site, "MinIO client", "sh")[0], scope)
    assert fetch(f"{site.endpoint}/downloads/report.pdf").body == LARGE
    for access, reported, expected in [
        ("download", "download", [200, 200, 403]),
        ("upload", "upload", [403, 403, 200]),
        ("public", "public", [200, 200, 200]),
        ("none", "private", [403, 403, 403]),
    ]:
        output = shell(f"mc anonymous set {access} shoal/downloads; mc anonymous get shoal/downloads", scope)
        assert output.endswith(f"is `{reported}`\n"), output
        assert anonymous() == expected, f"{access}: {anonymous()}"
    shell("mc cp report.pdf shoal/downloads/open/; mc anonymous set download shoal/downloads/open/", scope)
    assert "downloads/open/* => readonly" in shell("mc anonymous list shoal/downloads", scope)
    assert (anonymous("open/"), anonymous()) == ([200, 200, 403], [403, 403, 403])
    shell("mc rb --force shoal/downloads", scope)


def test_mc_watch(site: Site, scope: Scope) -> None:
    def wait_for(expected: dict[str, bytes]) -> None:
        def is_mirrored() -> bool:
            return {name: path.read_bytes() for name, path in files_in(folder).items()} == expected

        watch.wait_until(f"mirror {list(expected)}", is_mirrored)

    add_alias(site, scope)
    s3 = site.client()
    s3.create_bucket(Bucket="followed")
    s3.put_object(Bucket="followed", Key="old", Body=b"old")
    folder = scope.directory / "folder"
    folder.mkdir()
    mirror = ["mirror", "--watch", "--overwrite", "--remove", "shoal/followed", folder]
    watch = scope.start("mc", "mc", "--config-dir", scope.directory / "mc", *mirror)
    wait_for({"old": b"old"})
    objects = {"old": b"replaced", "a b+c/søk=100%.txt": b"new", "large": LARGE}
    for key, body in objects.items():
        s3.put_object(Bucket="followed", Key=key, Body=body)
    wait_for(objects)
    s3.delete_object(Bucket="followed", Key="large")
    del objects["large"]
    wait_for(objects)
    assert "ERROR" not in watch.log.read_text(), watch.log.read_text()
    # A new policy interrupts the stream, so only another listing finds the next object.
    shell("mc anonymous set download shoal/followed", scope)
    s3.put_object(Bucket="followed", Key="missed", Body=b"missed")
    wait_for(objects | {"missed": b"missed"})
    watch.kill()
    shell("mc rb --force shoal/followed", scope)


def test_migration(site: Site, scope: Scope) -> None:
    address, secret = f"127.0.0.1:{free_port()}", os.environ["MINIO_ROOT_PASSWORD"]
    variables = {"OLD_ENDPOINT": f"http://{address}", "OLD_ACCESS_KEY": "minio", "OLD_SECRET_KEY": secret}
    mirror, settings = recipe(site, "Migrate from MinIO", "sh")
    minio = scope.start("minio", "minio", "server", "--quiet", "--address", address, "data")
    minio.wait_until("be ready", lambda: fetch(f"http://{address}/minio/health/cluster").status == 200)
    old, new = boto.client(f"http://{address}", ("minio", secret)), site.client()
    old.create_bucket(Bucket="archive")
    objects = {name: name.encode() for name in AWKWARD_NAMES} | {"large": LARGE * 3, "empty": b""}
    described = {"ContentType": "text/x-test", "Metadata": {"place": "Oslo"}}
    for key, content in objects.items():
        old.put_object(Bucket="archive", Key=key, Body=content, Tagging="year=2024", **described)
    add_alias(site, scope)
    shell(mirror, scope, **variables)
    old.delete_object(Bucket="archive", Key="plain.txt")
    del objects["plain.txt"]
    # Its size does not change.
    objects["100%"] = b"101%"
    old.put_object(Bucket="archive", Key="100%", Body=objects["100%"], Tagging="year=2024", **described)
    shell(mirror, scope, **variables)
    assert shell("mc diff old/archive shoal/archive", scope) == ""
    shell("mc anonymous set download old/archive; mc ilm rule add --expire-days 9 --prefix tmp/ old/archive", scope)
    shell(settings, scope)
    minio.kill()
    assert {entry["Key"] for entry in new.list_objects_v2(Bucket="archive")["Contents"]} == set(objects)
    for key, content in objects.items():
        found = new.get_object(Bucket="archive", Key=key)
        assert (found["Body"].read(), found["ContentType"]) == (content, "text/x-test"), key
        assert (found["Metadata"], found["TagCount"]) == ({"place": "Oslo"}, 1), key
    assert fetch(f"{site.endpoint}/archive/empty").status == 200
    (rule,) = new.get_bucket_lifecycle_configuration(Bucket="archive")["Rules"]
    assert (rule["Filter"], rule["Expiration"]) == ({"Prefix": "tmp/"}, {"Days": 9})


def test_refusal(site: Site, scope: Scope) -> None:
    """Until the cluster requires encryption, OpenTofu's error must name that setting."""
    site.client().create_bucket(Bucket="state")
    (scope.directory / "main.tf").write_text(recipe(site, "OpenTofu state", "hcl")[0])
    output = shell("tofu init -no-color; ! tofu apply -no-color -auto-approve 2>&1", scope)
    assert "--require-encryption" in output, output


def test_state(site: Site, scope: Scope) -> None:
    s3 = site.client()
    s3.create_bucket(Bucket="state")
    s3.put_bucket_versioning(Bucket="state", VersioningConfiguration={"Status": "Enabled"})
    (backend,) = recipe(site, "OpenTofu state", "hcl")
    # The provisioner runs while the lock is held. It plans through the other peer.
    contender = "! tofu -chdir=../second plan -no-color 2>../contender.log"
    resource = f'resource "terraform_data" "a" {{\n  provisioner "local-exec" {{ command = "{contender}" }}\n}}\n'
    for name, endpoint in [("first", site.endpoint), ("second", site.peers[1].s3_url)]:
        (scope.directory / name).mkdir()
        (scope.directory / name / "main.tf").write_text(backend.replace(site.endpoint, endpoint) + resource)
        run("tofu", "init", "-no-color", cwd=scope.directory / name)
    run("tofu", "apply", "-no-color", "-auto-approve", cwd=scope.directory / "first")
    assert "Error acquiring the state lock" in (scope.directory / "contender.log").read_text()
    for program in ["tofu", "terraform"]:
        run(program, "init", "-no-color", "-reconfigure", cwd=scope.directory / "second")
        run(program, "plan", "-no-color", "-detailed-exitcode", cwd=scope.directory / "second")
    assert s3.head_object(Bucket="state", Key="production.tfstate")["ServerSideEncryption"] == "AES256"
    assert [entry["Key"] for entry in s3.list_objects_v2(Bucket="state")["Contents"]] == ["production.tfstate"]


def test_ansible(site: Site, scope: Scope) -> None:
    def play(text: str) -> int:
        (scope.directory / "play.yml").write_text(text)
        output = run("ansible-playbook", "play.yml", cwd=scope.directory).stdout
        return int(re.findall(r"changed=(\d+)", output)[-1])

    (text,) = recipe(site, "Ansible", "yaml")
    (scope.directory / "app.tar.gz").write_bytes(LARGE)
    assert play(text + MORE_TASKS) == 5
    assert play(text + MORE_TASKS) == 0, "the second run changed something"
    assert (scope.directory / "fetched").read_bytes() == fetch(f"{site.endpoint}/ansible-open/a").body == LARGE
    found = site.client().get_object(Bucket="releases", Key="app.tar.gz")
    assert (found["ServerSideEncryption"], found["TagCount"]) == ("AES256", 1)
    play(text.partition("    - amazon")[0] + REMOVAL_TASKS)
    assert not bucket_names(site) & {"releases", "ansible-open"}


def test_mastodon(site: Site, scope: Scope) -> None:
    """Sets the bucket up, then uploads, hides and deletes media as Mastodon does."""
    (scope.directory / "media.json").write_text(recipe(site, "Mastodon", "json")[0])
    (scope.directory / "cors.xml").write_text(recipe(site, "Mastodon", "xml")[0])
    add_alias(site, scope)
    shell(recipe(site, "Mastodon", "sh")[0], scope)
    s3, url, caching = site.client(), f"{site.endpoint}/mastodon", "public, max-age=315576000, immutable"
    options = {"ACL": "public-read", "CacheControl": caching, "ContentType": "video/mp4", "StorageClass": "STANDARD_IA"}
    media = {"media/small.mp4": b"small", "media/large.mp4": LARGE}
    for key, content in media.items():
        (scope.directory / "upload").write_bytes(content)
        s3.upload_file(str(scope.directory / "upload"), "mastodon", key, options, Config=IN_PARTS)
        reply = fetch(f"{url}/{key}", headers={"Origin": "https://social.example.net"})
        assert (reply.body, reply.headers["Cache-Control"]) == (content, caching)
        assert reply.headers["Access-Control-Allow-Origin"] == "*"
        assert reply.headers["x-amz-storage-class"] == "STANDARD_IA"
    assert [fetch(url).status, fetch(f"{url}/new", "PUT").status] == [403, 403]
    s3.put_object_acl(Bucket="mastodon", Key="media/small.mp4", ACL="private")
    assert [fetch(f"{url}/{key}").status for key in media] == [200, 200]
    s3.delete_bucket_policy(Bucket="mastodon")
    assert [fetch(f"{url}/{key}").status for key in media] == [403, 200]
    s3.delete_objects(Bucket="mastodon", Delete={"Objects": [{"Key": key} for key in media], "Quiet": True})
    assert s3.list_objects_v2(Bucket="mastodon")["KeyCount"] == 0


def check_nextcloud_requests(s3: Any, bucket: str, scope: Scope) -> None:
    """Writes, seeks in, copies and deletes files as Nextcloud does with `sse_c_key`."""
    source_key = {f"CopySource{name}": value for name, value in CUSTOMER_KEY.items()}
    options = {"ACL": "private", "StorageClass": "STANDARD", **CUSTOMER_KEY}
    for number, content in enumerate([b"a small file", LARGE]):
        key, copy = f"urn:oid:{number}", f"urn:oid:1{number}"
        (scope.directory / "upload").write_bytes(content)
        s3.upload_file(str(scope.directory / "upload"), bucket, key, dict(options), Config=IN_PARTS)
        assert s3.head_object(Bucket=bucket, Key=key, **CUSTOMER_KEY)["ContentLength"] == len(content)
        s3.copy({"Bucket": bucket, "Key": key}, bucket, copy, options | source_key, Config=IN_PARTS)
        s3.delete_object(Bucket=bucket, Key=key)
        for start in [0, len(content) // 2]:
            assert read(s3, bucket, copy, Range=f"bytes={start}-", **CUSTOMER_KEY) == content[start:]
        assert boto.error_code(partial(read, s3, bucket, copy)) == "InvalidRequest"


def check_forwarding(site: Site, proxy: str, bucket: str) -> None:
    """Policies see the client's address and scheme on every service, and a client cannot claim others."""
    s3 = site.client(proxy)
    s3.put_object(Bucket=bucket, Key="docs/index.html", Body=b"page", ContentType="text/html")
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "index.html"}})
    reads = {"Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    denials = [{"NotIpAddress": {"aws:SourceIp": ALLOWED}}, {"Bool": {"aws:SecureTransport": "false"}}]
    statements = [reads | {"Effect": "Allow"}, *(reads | {"Effect": "Deny", "Condition": each} for each in denials)]
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": statements}))
    claims = {"X-Forwarded-For": ALLOWED, "X-Forwarded-Proto": "https"}
    token = {"Authorization": f"Bearer {site.token}"}
    for host, path, headers, refusal in [
        ("s3.example.net", f"{bucket}/docs/index.html", {}, 403),
        (f"{bucket}.s3.example.net", "docs/index.html", {}, 403),
        (f"{bucket}.example.org", "docs/", {}, 404),
        ("shoal.example.net", f"api/v1/objects/{bucket}/docs/index.html", token, 403),
    ]:
        assert fetch(f"{proxy}/{path}", host=host, headers=headers, source=ALLOWED).body == b"page", host
        assert fetch(f"{proxy}/{path}", host=host, headers=headers | claims, source=OTHER).status == refusal, host
    assert fetch(f"{site.endpoint}/{bucket}/docs/index.html", headers=claims, source=ALLOWED).status == 403
    assert fetch(f"{proxy}/docs", host=f"{bucket}.example.org", source=ALLOWED).headers["Location"] == "/docs/"


def check_console(site: Site, proxy: str, bucket: str) -> None:
    console = partial(fetch, host="shoal.example.net", source=OTHER)
    assert b"/main.js" in console(proxy).body
    headers = {"X-Shoal-CSRF": "1", "Content-Type": "application/json"}
    reply = console(f"{proxy}/api/v1/session", "POST", json.dumps({"token": site.token}).encode(), headers)
    assert "; Secure" in reply.headers["Set-Cookie"]
    headers["Cookie"] = reply.headers["Set-Cookie"].partition(";")[0]
    assert all(console(f"{proxy}/api/v1/buckets", headers=headers).status == 200 for _ in range(8))
    assert console(f"{proxy}/api/v1/objects/{bucket}/native", "PUT", LARGE, headers).status in (200, 201)
    assert read(site.client(proxy), bucket, "native") == LARGE


def lower_metadata_names(parsed: dict[str, Any], **_: Any) -> None:
    """Undoes Caddy's capitalisation of header names, which the manual describes."""
    parsed["Metadata"] = {name.lower(): value for name, value in parsed.get("Metadata", {}).items()}


def check_proxy(start: Callable[..., str], site: Site, scope: Scope) -> None:
    proxy = start(scope, site.upstreams)
    s3, bucket = site.client(proxy), f"through-{scope.directory.name}"
    s3.create_bucket(Bucket=bucket)
    if start is proxies.start_caddy:
        s3.meta.events.register("after-call.s3.HeadObject", lower_metadata_names)
    boto.check_unusual_requests(s3, bucket)
    packed = gzip.compress(b"text")
    s3.put_object(Bucket=bucket, Key="packed", Body=packed, ContentEncoding="gzip", ACL="public-read")
    assert fetch(f"{proxy}/{bucket}/packed").body == packed
    check_nextcloud_requests(s3, bucket, scope)
    check_console(site, proxy, bucket)
    check_forwarding(site, proxy, bucket)


test_nginx = partial(check_proxy, proxies.start_nginx)
test_caddy = partial(check_proxy, proxies.start_caddy)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--providers", type=absolute_path, required=True, help="Terraform mirror with the AWS provider")


def main(suite: Suite) -> None:
    def run_test(name: str) -> None:
        with suite.case(name) as scope:
            suite.tests[name](site, scope)

    # Update checks are off, and the relay refuses any other request that would leave the machine.
    relay = Relay(None, suite.stack)
    os.environ.update(HTTP_PROXY=relay.url, HTTPS_PROXY=relay.url, NO_PROXY=",".join(["127.0.0.1", *Site.HOSTS]))
    os.environ.update(CHECKPOINT_DISABLE="1", MC_UPDATE="off", MINIO_UPDATE="off", MINIO_CALLHOME_ENABLE="off")
    os.environ.update(MINIO_BROWSER="off", MINIO_ROOT_USER="minio", MINIO_ROOT_PASSWORD=os.urandom(16).hex())
    os.environ.update(TF_CLI_CONFIG_FILE=str(suite.directory / "tfrc"))
    mirror = f'filesystem_mirror {{ path = "{suite.options.providers}" }}'
    Path("tfrc").write_text(f"provider_installation {{\n  {mirror}\n}}\n")
    proxies.create_certificate()
    site = Site(suite)
    if "refusal" in suite.tests:
        run_test("refusal")
    site.shoal("cluster", "config", "--require-encryption", "true")
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(run_test, [name for name in suite.tests if name != "refusal"]))
    assert not relay.refused, f"programs tried to reach other hosts: {relay.refused}"
