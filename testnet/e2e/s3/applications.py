"""Runs the manual's application and proxy recipes against two encrypting peers on loopback.

Needs mc, minio, terraform, tofu, ansible-playbook, caddy, nginx and openssl on PATH, and the boto3 module.
The recipes come from the manual, with only their addresses and certificate paths replaced.
"""

import argparse
import gzip
import importlib
import json
import os
import random
import re
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any

from boto3.s3.transfer import TransferConfig

from s3 import proxies
from s3.deployment import ALLOWED, OTHER, Site, fetch, is_up, refusing_proxy, run

clients = importlib.import_module("s3.clients")

MIB = 1 << 20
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
    blocks = proxies.code_blocks("using/applications.md", heading, language)
    return [block.replace("http://127.0.0.1:4781", site.endpoint) for block in blocks]


def shell(script: str, work: Path, **variables: str) -> str:
    """Runs commands with an `mc` configuration of their own."""
    return run("bash", "-euo", "pipefail", "-c", script, cwd=work, MC_CONFIG_DIR=str(work / "mc"), **variables)


def add_alias(site: Site, work: Path) -> None:
    shell(recipe(site, "MinIO client", "sh")[0].splitlines()[0], work)


def read(s3: Any, bucket: str, key: str, **options: Any) -> bytes:
    return bytes(s3.get_object(Bucket=bucket, Key=key, **options)["Body"].read())


def bucket_names(site: Site) -> set[str]:
    return {bucket["Name"] for bucket in site.client().list_buckets()["Buckets"]}


def check_mc(site: Site, work: Path) -> None:
    def anonymous(folder: str = "") -> list[int]:
        requests = [("GET", f"{folder}report.pdf"), ("GET", f"?prefix={folder}"), ("PUT", f"{folder}new")]
        return [fetch(f"{site.endpoint}/downloads/{path}", method).status for method, path in requests]

    (work / "report.pdf").write_bytes(LARGE)
    shell(recipe(site, "MinIO client", "sh")[0], work)
    assert fetch(f"{site.endpoint}/downloads/report.pdf").body == LARGE
    for access, reported, expected in [
        ("download", "download", [200, 200, 403]),
        ("upload", "upload", [403, 403, 200]),
        ("public", "public", [200, 200, 200]),
        ("none", "private", [403, 403, 403]),
    ]:
        output = shell(f"mc anonymous set {access} shoal/downloads; mc anonymous get shoal/downloads", work)
        assert output.endswith(f"is `{reported}`\n"), output
        assert anonymous() == expected, f"{access}: {anonymous()}"
    shell("mc cp report.pdf shoal/downloads/open/; mc anonymous set download shoal/downloads/open/", work)
    assert "downloads/open/* => readonly" in shell("mc anonymous list shoal/downloads", work)
    assert (anonymous("open/"), anonymous()) == ([200, 200, 403], [403, 403, 403])
    shell("mc rb --force shoal/downloads", work)


def check_mc_watch(site: Site, work: Path) -> None:
    def wait_for(expected: dict[str, bytes]) -> None:
        deadline = time.monotonic() + 60
        while True:
            # mc renames and removes files meanwhile.
            with suppress(FileNotFoundError):
                files = [path for path in folder.rglob("*") if path.is_file()]
                if {str(path.relative_to(folder)): path.read_bytes() for path in files} == expected:
                    return
            assert time.monotonic() < deadline, f"the folder does not equal {list(expected)}:\n{log.read_text()}"
            time.sleep(0.1)

    add_alias(site, work)
    s3 = site.client()
    s3.create_bucket(Bucket="followed")
    s3.put_object(Bucket="followed", Key="old", Body=b"old")
    folder = work / "folder"
    folder.mkdir()
    log = work / "mirror.log"
    mirror = ["mirror", "--watch", "--overwrite", "--remove", "shoal/followed", folder]
    with proxies.running(["mc", "--config-dir", work / "mc", *mirror], log, (folder / "old").exists):
        objects = {"old": b"replaced", "a b+c/søk=100%.txt": b"new", "large": LARGE}
        for key, body in objects.items():
            s3.put_object(Bucket="followed", Key=key, Body=body)
        wait_for(objects)
        s3.delete_object(Bucket="followed", Key="large")
        del objects["large"]
        wait_for(objects)
        assert "ERROR" not in log.read_text(), log.read_text()
        # A new policy interrupts the stream, so only another listing finds the next object.
        shell("mc anonymous set download shoal/followed", work)
        s3.put_object(Bucket="followed", Key="missed", Body=b"missed")
        wait_for(objects | {"missed": b"missed"})
    shell("mc rb --force shoal/followed", work)


def check_migration(site: Site, work: Path) -> None:
    address, secret = f"127.0.0.1:{proxies.free_port()}", os.environ["MINIO_ROOT_PASSWORD"]
    variables = {"OLD_ENDPOINT": f"http://{address}", "OLD_ACCESS_KEY": "minio", "OLD_SECRET_KEY": secret}
    mirror, settings = recipe(site, "Migrate from MinIO", "sh")
    command = ["minio", "server", "--quiet", "--address", address, "data"]
    with proxies.running(command, work / "minio.log", lambda: is_up(f"http://{address}/minio/health/cluster")):
        old, new = site.client(f"http://{address}", ("minio", secret)), site.client()
        old.create_bucket(Bucket="archive")
        objects = {name: name.encode() for name in clients.NAMES} | {"large": LARGE * 3, "empty": b""}
        described = {"ContentType": "text/x-test", "Metadata": {"place": "Oslo"}}
        for key, content in objects.items():
            old.put_object(Bucket="archive", Key=key, Body=content, Tagging="year=2024", **described)
        add_alias(site, work)
        shell(mirror, work, **variables)
        old.delete_object(Bucket="archive", Key="plain.txt")
        del objects["plain.txt"]
        # Its size does not change.
        objects["100%"] = b"101%"
        old.put_object(Bucket="archive", Key="100%", Body=objects["100%"], Tagging="year=2024", **described)
        shell(mirror, work, **variables)
        assert shell("mc diff old/archive shoal/archive", work) == ""
        shell("mc anonymous set download old/archive; mc ilm rule add --expire-days 9 --prefix tmp/ old/archive", work)
        shell(settings, work)
    assert {entry["Key"] for entry in new.list_objects_v2(Bucket="archive")["Contents"]} == set(objects)
    for key, content in objects.items():
        found = new.get_object(Bucket="archive", Key=key)
        assert (found["Body"].read(), found["ContentType"]) == (content, "text/x-test"), key
        assert (found["Metadata"], found["TagCount"]) == ({"place": "Oslo"}, 1), key
    assert fetch(f"{site.endpoint}/archive/empty").status == 200
    (rule,) = new.get_bucket_lifecycle_configuration(Bucket="archive")["Rules"]
    assert (rule["Filter"], rule["Expiration"]) == ({"Prefix": "tmp/"}, {"Days": 9})


def check_terraform(site: Site, work: Path) -> None:
    def terraform(*arguments: str) -> str:
        return run("terraform", *arguments, "-no-color", "-input=false", cwd=work)

    (text,) = recipe(site, "Terraform", "hcl")
    (work / "main.tf").write_text(text + MORE_RESOURCES)
    terraform("init")
    terraform("apply", "-auto-approve")
    terraform("plan", "-detailed-exitcode")
    s3 = site.client()
    assert s3.get_bucket_tagging(Bucket="assets")["TagSet"] == [{"Key": "team", "Value": "web"}]
    assert s3.get_bucket_policy_status(Bucket="assets")["PolicyStatus"]["IsPublic"]
    assert clients.error_code(lambda: s3.put_bucket_acl(Bucket="assets", ACL="public-read")) == "AccessDenied"
    (work / "main.tf").write_text(text.replace('"web"', '"design"') + MORE_RESOURCES)
    assert "0 added, 1 changed, 0 destroyed" in terraform("apply", "-auto-approve")
    assert s3.get_bucket_tagging(Bucket="assets")["TagSet"] == [{"Key": "team", "Value": "design"}]
    terraform("destroy", "-auto-approve")
    assert not bucket_names(site) & {"assets", "terraform-site", "terraform-locked"}


def check_refusal(site: Site, work: Path) -> None:
    """Until the cluster requires encryption, OpenTofu's error must name that setting."""
    site.client().create_bucket(Bucket="state")
    (work / "main.tf").write_text(recipe(site, "OpenTofu state", "hcl")[0])
    output = shell("tofu init -no-color; ! tofu apply -no-color -auto-approve 2>&1", work)
    assert "--require-encryption" in output, output


def check_state(site: Site, work: Path) -> None:
    s3 = site.client()
    s3.create_bucket(Bucket="state")
    s3.put_bucket_versioning(Bucket="state", VersioningConfiguration={"Status": "Enabled"})
    (backend,) = recipe(site, "OpenTofu state", "hcl")
    # The provisioner runs while the lock is held. It plans through the other peer.
    contender = "! tofu -chdir=../second plan -no-color 2>../contender.log"
    resource = f'resource "terraform_data" "a" {{\n  provisioner "local-exec" {{ command = "{contender}" }}\n}}\n'
    for name, endpoint in [("first", site.endpoint), ("second", site.url(1, proxies.S3))]:
        (work / name).mkdir()
        (work / name / "main.tf").write_text(backend.replace(site.endpoint, endpoint) + resource)
        run("tofu", "init", "-no-color", cwd=work / name)
    run("tofu", "apply", "-no-color", "-auto-approve", cwd=work / "first")
    assert "Error acquiring the state lock" in (work / "contender.log").read_text()
    for program in ["tofu", "terraform"]:
        run(program, "init", "-no-color", "-reconfigure", cwd=work / "second")
        run(program, "plan", "-no-color", "-detailed-exitcode", cwd=work / "second")
    assert s3.head_object(Bucket="state", Key="production.tfstate")["ServerSideEncryption"] == "AES256"
    assert [entry["Key"] for entry in s3.list_objects_v2(Bucket="state")["Contents"]] == ["production.tfstate"]


def check_ansible(site: Site, work: Path) -> None:
    def play(text: str) -> int:
        (work / "play.yml").write_text(text)
        output = run("ansible-playbook", "play.yml", cwd=work)
        return int(re.findall(r"changed=(\d+)", output)[-1])

    (text,) = recipe(site, "Ansible", "yaml")
    (work / "app.tar.gz").write_bytes(LARGE)
    assert play(text + MORE_TASKS) == 5
    assert play(text + MORE_TASKS) == 0, "the second run changed something"
    assert (work / "fetched").read_bytes() == fetch(f"{site.endpoint}/ansible-open/a").body == LARGE
    found = site.client().get_object(Bucket="releases", Key="app.tar.gz")
    assert (found["ServerSideEncryption"], found["TagCount"]) == ("AES256", 1)
    play(text.partition("    - amazon")[0] + REMOVAL_TASKS)
    assert not bucket_names(site) & {"releases", "ansible-open"}


def check_mastodon(site: Site, work: Path) -> None:
    """Sets the bucket up, then uploads, hides and deletes media as Mastodon does."""
    (work / "media.json").write_text(recipe(site, "Mastodon", "json")[0])
    (work / "cors.xml").write_text(recipe(site, "Mastodon", "xml")[0])
    add_alias(site, work)
    shell(recipe(site, "Mastodon", "sh")[0], work)
    s3, url, caching = site.client(), f"{site.endpoint}/mastodon", "public, max-age=315576000, immutable"
    options = {"ACL": "public-read", "CacheControl": caching, "ContentType": "video/mp4", "StorageClass": "STANDARD_IA"}
    media = {"media/small.mp4": b"small", "media/large.mp4": LARGE}
    for key, content in media.items():
        (work / "upload").write_bytes(content)
        s3.upload_file(str(work / "upload"), "mastodon", key, options, Config=IN_PARTS)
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


def check_nextcloud_requests(s3: Any, bucket: str, work: Path) -> None:
    """Writes, seeks in, copies and deletes files as Nextcloud does with `sse_c_key`."""
    source_key = {f"CopySource{name}": value for name, value in CUSTOMER_KEY.items()}
    options = {"ACL": "private", "StorageClass": "STANDARD", **CUSTOMER_KEY}
    for number, content in enumerate([b"a small file", LARGE]):
        key, copy = f"urn:oid:{number}", f"urn:oid:1{number}"
        (work / "upload").write_bytes(content)
        s3.upload_file(str(work / "upload"), bucket, key, dict(options), Config=IN_PARTS)
        assert s3.head_object(Bucket=bucket, Key=key, **CUSTOMER_KEY)["ContentLength"] == len(content)
        s3.copy({"Bucket": bucket, "Key": key}, bucket, copy, options | source_key, Config=IN_PARTS)
        s3.delete_object(Bucket=bucket, Key=key)
        for start in [0, len(content) // 2]:
            assert read(s3, bucket, copy, Range=f"bytes={start}-", **CUSTOMER_KEY) == content[start:]
        assert clients.error_code(partial(read, s3, bucket, copy)) == "InvalidRequest"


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
    console = partial(fetch, host="shoal.example.net")
    assert b"/console/main.js" in console(proxy).body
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


def check_proxy(start: Callable[..., AbstractContextManager[str]], site: Site, work: Path) -> None:
    with start(work / "proxy", site.upstreams, Path(os.environ["SSL_CERT_FILE"])) as proxy:
        s3, bucket = site.client(proxy), f"through-{work.name}"
        s3.create_bucket(Bucket=bucket)
        if start is proxies.caddy_for:
            s3.meta.events.register("after-call.s3.HeadObject", lower_metadata_names)
        clients.check_unusual_requests(s3, bucket)
        packed = gzip.compress(b"text")
        s3.put_object(Bucket=bucket, Key="packed", Body=packed, ContentEncoding="gzip", ACL="public-read")
        assert fetch(f"{proxy}/{bucket}/packed").body == packed
        check_nextcloud_requests(s3, bucket, work)
        check_console(site, proxy, bucket)
        check_forwarding(site, proxy, bucket)


# `refusal` runs before the cluster requires encryption. Terraform takes longest, so the rest run beside it.
CHECKS: dict[str, Callable[[Site, Path], None]] = {
    "refusal": check_refusal,
    "terraform": check_terraform,
    "mc": check_mc,
    "mc-watch": check_mc_watch,
    "migration": check_migration,
    "state": check_state,
    "ansible": check_ansible,
    "mastodon": check_mastodon,
    "nginx": partial(check_proxy, proxies.nginx_for),
    "caddy": partial(check_proxy, proxies.caddy_for),
}


def isolate(scratch: Path, providers: Path, proxy: str) -> None:
    """Hides the user's credentials and configuration, and turns off update checks and metadata lookups."""
    kept = {name: os.environ[name] for name in ["PATH", "LD_LIBRARY_PATH"] if name in os.environ}
    os.environ.clear()
    os.environ.update(kept, HOME=str(scratch), LC_ALL="C.UTF-8", AWS_EC2_METADATA_DISABLED="true")
    os.environ.update(HTTP_PROXY=proxy, HTTPS_PROXY=proxy, NO_PROXY=",".join(["127.0.0.1", *Site.HOSTS]))
    os.environ.update(CHECKPOINT_DISABLE="1", MC_UPDATE="off", MINIO_UPDATE="off", MINIO_CALLHOME_ENABLE="off")
    os.environ.update(MINIO_BROWSER="off", MINIO_ROOT_USER="minio", MINIO_ROOT_PASSWORD=os.urandom(16).hex())
    os.environ.update(SSL_CERT_FILE=str(proxies.create_certificate(scratch)), TF_CLI_CONFIG_FILE=str(scratch / "tfrc"))
    (scratch / "tfrc").write_text(f'provider_installation {{\n  filesystem_mirror {{ path = "{providers}" }}\n}}\n')


def passes(site: Site, scratch: Path, name: str) -> bool:
    start = time.monotonic()
    (scratch / name).mkdir()
    try:
        CHECKS[name](site, scratch / name)
    except Exception:  # noqa: BLE001 - One failure must not hide the other checks' results.
        print(f"{name}: FAILED: {traceback.format_exc()}", flush=True)
        return False
    print(f"{name}: ok ({time.monotonic() - start:.0f} s)", flush=True)
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="directory with shoal and shoald")
    parser.add_argument("--providers", type=Path, required=True, help="Terraform filesystem mirror with the AWS provider")
    parser.add_argument("--only", action="append", choices=CHECKS, help="run only this check (repeatable)")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="shoal-applications-")))
        proxy, refused = stack.enter_context(refusing_proxy())
        isolate(scratch, arguments.providers.resolve(), proxy)
        site = Site(arguments.binaries.resolve(), scratch, stack)
        names = [name for name in CHECKS if name in (arguments.only or CHECKS)]
        results = [passes(site, scratch, name) for name in names if name == "refusal"]
        site.shoal("cluster", "config", "--require-encryption", "true")
        with ThreadPoolExecutor(2) as pool:
            results += pool.map(partial(passes, site, scratch), [name for name in names if name != "refusal"])
    assert not refused, f"programs tried to reach other hosts: {refused}"
    return 0 if all(results) else 1
