"""Tests `shoal sync` between real clusters, and runs the commands of the manual's page on off-site copies.

A local directory stands in for the friend's SFTP server. Needs rclone, restic and the boto3 module, and FUSE for restic.
"""

import json
import os
import re
import shutil
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any
from unittest import SkipTest

from harness import manual
from harness.cluster import Cluster
from harness.files import MIB, random_bytes
from harness.processes import Scope, run
from harness.relay import Relay
from harness.suite import Suite
from s3 import boto

PAGE = "operating/off-site-copy.md"
PROFILES = ["--from-profile", "ann-a", "--to-profile", "ann-b"]


def sync(source: str, destination: str, *flags: str, status: int = 0, **variables: str) -> dict[str, Any]:
    """Syncs as the restricted user from the first cluster to the second, and returns the summary."""
    sides = [f"shoal://{source}", f"shoal://{destination}"]
    return json.loads(run("shoal", "sync", "--json", *sides, *PROFILES, *flags, status=status, **variables).stdout)


def counts(summary: dict[str, Any]) -> list[int]:
    return [summary[name] for name in ("transferred", "unchanged", "failed", "deleted")]


class Site(Cluster):
    """A cluster of one peer. Its name is also the profile of its administrator."""

    def __init__(self, scope: Scope, name: str) -> None:
        super().__init__(scope, "--trusted-proxy=127.0.0.1/32", prefix=name)
        self.name = name
        (self.peer,) = self.peers
        self.relay = Relay(self.peer.port, scope.stack)
        run("shoal", "login", self.peer.url, "--profile", name, stdin=self.token)

    def s3(self) -> Any:
        """Returns a client whose requests count as HTTPS, which customer keys need."""
        client = boto.client(self.peer.s3_url, self.s3_key)
        client.meta.events.register("before-send.s3", mark_as_https)
        return client

    def objects(self, folder: str) -> dict[str, Any]:
        """Returns what a sync must keep, by relative key."""
        bucket, _, prefix = folder.partition("/")
        prefix += "/" if prefix else ""
        rows = self.api("GET", f"objects/{bucket}?metadata=true&prefix={prefix}")["objects"]
        fields = ["cid", "size", "content_type", "tags", "metadata"]
        return {row["key"].removeprefix(prefix): [row.get(field) for field in fields] for row in rows}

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


def prepare(a: Site, b: Site, bucket: str) -> str:
    """Creates a bucket in both clusters, and returns the folder that the restricted user may sync."""
    for cluster in (a, b):
        cluster.shoal("bucket", "create", bucket)
    a.allow_ann(bucket, "GetObject")
    b.allow_ann(bucket, "GetObject", "PutObject", "PutObjectTagging", "DeleteObject")
    return f"{bucket}/ann"


def assert_equal(a: Site, b: Site, folder: str) -> None:
    left, right = a.objects(folder), b.objects(folder)
    assert left and left == right, f"{folder} differs:\n{left}\n{right}"


def test_shapes(a: Site, b: Site) -> None:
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
    a.shoal("upload", "tree", "--to", f"shoal://{folder}/tree", "--tree")

    assert len(sync(folder, folder, "--dry-run")["planned"]) == 9 and not b.objects("shapes")
    assert counts(sync(folder, folder)) == [9, 0, 0, 0]
    assert_equal(a, b, folder)
    assert len(b.objects("shapes")) == 9
    assert b.get(f"{folder}/multipart") == a.get(f"{folder}/multipart")
    b.shoal("download", f"{folder}/tree", "-o", "tree-copy")
    assert Path("tree-copy/link/large").read_bytes() == Path("tree/sub/large").read_bytes()
    assert counts(sync(folder, folder)) == [0, 9, 0, 0]

    a.api("POST", f"objects/{folder}/multipart", {"op": "set", "tags": {}})
    a.api("POST", f"objects/{folder}/log", {"op": "set", "content_type": "text/plain"})
    a.api("POST", f"objects/{folder}/log", {"op": "set", "metadata": {"author": "ann"}})
    a.api("POST", f"objects/{folder}/small", {"op": "set", "metadata": {}})
    with a.relay.traffic_below(MIB // 4), b.relay.traffic_below(MIB // 4):
        assert counts(sync(folder, folder)) == [3, 6, 0, 0]
    assert_equal(a, b, folder)


def test_reuse(a: Site, b: Site) -> None:
    """Appends, edits and renames send only new blocks, and an interrupted copy resumes."""
    folder, size = prepare(a, b, "reuse"), 64 * MIB
    a.put(f"{folder}/disk", random_bytes("disk", size))
    with b.relay.stalling_after(size * 3 // 4):
        client = a.peer.scope.start("sync", "shoal", "sync", f"shoal://{folder}", f"shoal://{folder}", *PROFILES)
        client.wait_until("send three quarters", b.relay.is_stalled)
        client.kill()
    with b.relay.traffic_below(size * 7 // 8):
        sync(folder, folder)
    assert_equal(a, b, folder)

    for query in ["append=true", f"offset={7 * MIB + 3}"]:
        a.api("PATCH", f"objects/{folder}/disk?{query}", random_bytes(query, MIB))
        with a.relay.traffic_below(3 * MIB), b.relay.traffic_below(3 * MIB):
            sync(folder, folder)
        assert_equal(a, b, folder)
    a.shoal("mv", f"{folder}/disk", f"{folder}/renamed")
    with a.relay.traffic_below(MIB // 4), b.relay.traffic_below(MIB // 4):
        assert counts(sync(folder, folder, "--delete")) == [1, 0, 0, 1]
    assert b.get(f"{folder}/renamed") == a.get(f"{folder}/renamed")

    # Content in another user's bucket saves the restricted user nothing, but it does save an administrator.
    for number, (profile, is_sent) in enumerate([("ann-b", True), ("b-relay", False)]):
        content = random_bytes(profile, 4 * MIB)
        a.put(f"{folder}/shared{number}", content)
        b.put(f"vault/shared{number}", content)
        before = b.relay.bytes
        run("shoal", "sync", f"shoal://{folder}", f"shoal://{folder}", "--from-profile=ann-a", "--to-profile", profile)
        assert (b.relay.bytes - before > 4 * MIB) == is_sent, profile
        assert_equal(a, b, folder)


def test_locks(a: Site, b: Site) -> None:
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
    with a.relay.traffic_below(MIB // 4), b.relay.traffic_below(MIB // 4):
        sync("locked/ann", "locked/ann")
    assert_equal(a, b, "locked/ann")


def test_refusals(a: Site, b: Site) -> None:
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


def test_deletion(a: Site, b: Site) -> None:
    """`--delete` respects filters, limits and the identity of the source."""
    for bucket in ["first", "empty"]:
        a.shoal("bucket", "create", bucket, "--owner", "ann")
    b.shoal("bucket", "create", "target", "--owner", "ann")
    for key in ["one", "two", "skipped.tmp"]:
        a.put(f"first/{key}", key.encode())
    for key in ["extra1", "extra2", "kept.tmp", ".hidden"]:
        b.put(f"target/{key}", key.encode())
    flags = ["--delete", "--exclude", "*.tmp", "--no-hidden"]
    assert counts(sync("first", "target", *flags, "--trust-source", "--dry-run")) == [2, 0, 0, 2]
    assert counts(sync("first", "target", *flags, "--trust-source", "--max-delete", "1", status=4)) == [2, 0, 1, 0]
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


def test_renames(a: Site, b: Site) -> None:
    """The old name of an object stays while its new name cannot be stored."""
    a.shoal("bucket", "create", "renamed", "--owner", "ann")
    b.shoal("bucket", "create", "renamed", "--owner", "ann", "--quota", "1MB")
    a.put("renamed/old", random_bytes("renamed", 600_000))
    sync("renamed", "renamed")
    a.shoal("mv", "renamed/old", "renamed/new")
    assert counts(sync("renamed", "renamed", "--delete", status=5)) == [0, 0, 1, 0]
    assert set(b.objects("renamed")) == {"old"}


def test_profiles(a: Site, b: Site) -> None:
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
    assert b.get(f"{folder}/pushed/x/file") == b"content"
    assert "local path" in run("shoal", "sync", "local", f"shoal://{folder}", *PROFILES, status=2).stderr
    assert a.relay.tokens == {a.ann} and b.relay.tokens == {b.ann, b.token}

    # The two profiles have different addresses for the same cluster.
    same = ["--from-profile=ann-a", "--to-profile=a"]
    for destination in [folder, f"{folder}/x", "logins"]:
        refusal = run("shoal", "sync", f"shoal://{folder}", f"shoal://{destination}", *same, status=2)
        assert "overlap" in refusal.stderr
    run("shoal", "sync", f"shoal://{folder}", f"shoal://{folder}2", *same)
    assert a.objects(f"{folder}2") == a.objects(folder)


def run_script(script: str, *replacements: tuple[str, str]) -> str:
    for pattern, text in replacements:
        script = manual.replace(script, pattern, lambda _, text=text: text)
    assert "example.net" not in script, f"the test does not replace an address in: {script}"
    return run("bash", "--norc", "-euxo", "pipefail", "-c", script).stdout


class Firm:
    """The three clusters of the manual's page. The user `staff` may read one folder of `photos`."""

    def __init__(self, scope: Scope) -> None:
        self.home, self.offsite, self.spare = (Site(scope, name) for name in ["home", "offsite", "spare"])
        self.files = {"empty": b"", "2024/film": random_bytes("film", 3 * MIB + 1), "edited.txt": b"a first draft"}
        self.files |= {"2024/note.txt": b"a private note", "staff/menu.txt": b"soup", "staff/salaries": b"secret"}
        for key, content in self.files.items():
            self.home.put(f"photos/{key}?tag=place=Oslo&metadata=author=ann", content)
        self.staff = self.home.add_restricted_user("staff")
        self.home.api("POST", "file-grants", {"bucket": "photos", "key": "staff/", "user": "staff", "access": "read"})

    def assert_restored(self, site: Site, bucket: str) -> None:
        keys = [key for key in site.objects(bucket) if not key.endswith("/")]
        assert {key: site.get(f"{bucket}/{key}") for key in keys} == self.files, bucket

    def lose_home(self, nightly: Callable[[], object]) -> None:
        """Works on before and after a metadata backup, and then recovers that backup without any block."""
        home = self.home
        home.shoal("mv", "shoal://photos/staff/salaries", "shoal://photos/salaries")
        self.files["salaries"] = self.files.pop("staff/salaries")
        home.shoal("cluster", "backup", "metadata.backup")
        self.listed = home.objects("photos")
        home.shoal("mv", "-r", "shoal://photos/2024", "shoal://photos/last year")
        home.put("photos/edited.txt", b"the final text")
        nightly()
        home.recover("metadata.backup", loses_blocks=True)
        run("shoal", "login", home.peer.url, "--profile", "home", stdin=home.token)
        home.shoal("fsck", status=7)

    def assert_repaired(self, output: str) -> None:
        assert re.search(r"does not have:\n(  .*\n)*  .*edited.txt\n", output), output
        self.assert_restored(self.home, "photos")
        assert self.home.objects("photos") == self.listed
        self.home.shoal("sync", "--all-buckets", "shoal://", "staff-copy", token=self.staff)
        assert [path.read_bytes() for path in Path("staff-copy").glob("*/staff/[!.]*")] == [b"soup"]


def test_usb_disk(scope: Scope) -> None:
    firm, place = Firm(scope), [("mountpoint /mnt/usb", "mkdir -p usb"), ("/mnt/usb", "usb")]
    nightly, way_back = manual.code_blocks(PAGE, "A USB disk", "sh")
    run_script(nightly, *place)
    firm.lose_home(lambda: run_script(nightly, *place))
    firm.assert_repaired(run_script(way_back, place[1]))


def test_second_cluster(scope: Scope) -> None:
    firm = Firm(scope)
    firm.offsite.put("photos/theirs", b"theirs")
    logins, nightly, drill, way_back = manual.code_blocks(PAGE, "A second cluster", "sh")
    addresses = [(rf"https://{site.name}\.example\.net:4780", site.peer.url) for site in (firm.home, firm.offsite)]
    count = len(firm.home.objects("photos"))
    in_step = f"dry run: 0 transferred (0 B), {count} unchanged, 0 skipped, 0 failed, 0 deleted\n"
    output = run_script(logins + nightly + drill, *addresses)
    assert output.endswith(in_step), output
    assert_equal(firm.home, firm.spare, "photos")
    firm.lose_home(lambda: run_script(nightly))
    firm.assert_repaired(run_script(way_back))
    assert list(firm.offsite.objects("photos")) == ["theirs"]


def test_rclone(scope: Scope) -> None:
    firm, friend = Firm(scope), Path("friend-disk").resolve()
    friend.mkdir()
    for site in (firm.home, firm.spare):
        keys = [f"access_key_id={site.s3_key[0]}", f"secret_access_key={site.s3_key[1]}"]
        run("rclone", "config", "create", site.name, "s3", "provider=Other", f"endpoint={site.peer.s3_url}", *keys)
    remotes, nightly, drill, way_back = manual.code_blocks(PAGE, "An untrusted machine with rclone crypt", "sh")
    run_script(remotes + nightly + drill, (r"sftp host=friend\.example\.net.*", f"alias remote={friend}"))
    firm.assert_restored(firm.spare, "from-crypt")
    stored = [path for path in friend.rglob("*") if path.is_file()]
    assert {path.relative_to(friend).parts[0] for path in stored} == {"shoal-crypt"}
    assert not any("note.txt" in path.name or b"a private note" in path.read_bytes() for path in stored)
    firm.lose_home(lambda: run_script(nightly))
    firm.assert_repaired(run_script(way_back))


def restic(scope: Scope, has_bucket: bool) -> None:
    """A second backup reads no content, and the tags are in the copy."""
    if not os.access("/dev/fuse", os.W_OK):
        raise SkipTest("the recipe mounts the bucket, which needs /dev/fuse")
    firm, friend = Firm(scope), scope.directory / "friend-disk"
    run("shoal", "login", firm.home.relay.url, "--profile", "home", stdin=firm.home.token)
    init, nightly, drill, way_back = manual.code_blocks(PAGE, "An untrusted machine with restic", "sh")
    settings = [(r"sftp:ann@friend\.example\.net:", f"{friend}/")]
    password, connect = init.split("\n", 1)
    if has_bucket:
        invite, connect = manual.code_blocks(PAGE, "A friend's bucket with restic", "sh")
        access_key, secret_key = (line.partition("=")[2] for line in run_script(invite).splitlines()[-2:])
        settings = [(r"=ACCESS_KEY", f"={access_key}"), (r"=SECRET_KEY", f"={secret_key}"), (r" --cacert \S+", "")]
        settings += [(r"https://192\.168\.1\.10:4781", firm.offsite.peer.s3_url)]
    # The recipe keeps one snapshot a day.
    yesterday = ("restic backup", "restic backup --time \"$(date -d yesterday '+%F %T')\"")
    output = run_script(f"{password}\n{connect}{nightly}{drill}", *settings, yesterday)
    assert output.endswith(f"{len(firm.files)} unchanged, 0 skipped, 0 failed, 0 deleted\n"), output
    firm.assert_restored(firm.spare, "from-restic")
    assert "Oslo" in Path("restored/photos.json").read_text()
    assert not any(b"a private note" in path.read_bytes() for path in friend.rglob("*") if path.is_file())

    connect = connect.removesuffix("restic init\n")
    shutil.rmtree(Path.home() / ".cache/shoal/mounts")
    with firm.home.relay.traffic_below(32 << 10):
        assert f"{len(firm.files)} unmodified" in run_script(connect + nightly, *settings, yesterday)
    firm.lose_home(lambda: run_script(connect + nightly, *settings))
    earlier = json.loads(run_script(connect + "restic snapshots --json", *settings))[0]["id"]
    output = run_script(f"{connect}{way_back.rstrip()} || test $? = 7", *settings)
    run_script(connect + way_back, *settings, ("latest", earlier))
    firm.assert_repaired(output)


test_restic = partial(restic, has_bucket=False)
test_restic_in_a_bucket = partial(restic, has_bucket=True)
RECIPES = [test_usb_disk, test_second_cluster, test_rclone, test_restic, test_restic_in_a_bucket]


def main(suite: Suite) -> None:
    a, b = Site(suite, "a"), Site(suite, "b")
    for site in (a, b):
        site.ann = site.add_restricted_user("ann")
        run("shoal", "login", site.relay.url, "--profile", f"ann-{site.name}", stdin=site.ann)
    run("shoal", "login", b.relay.url, "--profile", "b-relay", stdin=b.token)
    for name, test in suite.tests.items():
        with suite.case(name) as scope:
            # The recipes use the same file names.
            os.chdir(scope.directory if test in RECIPES else suite.directory)
            test(*([scope] if test in RECIPES else [a, b]))
