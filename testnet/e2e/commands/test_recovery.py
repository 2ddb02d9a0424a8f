"""After a mistake, an attack or a loss, the commands return the right files."""

import json
import re
import time
from pathlib import Path

from harness.cluster import Cluster
from harness.files import MIB, files_in, random_bytes
from harness.processes import eventually, run, wait_until
from harness.relay import Relay

from commands.suite import Person

DRAWINGS = {f"plan{number}.dwg": f"drawing {number}" for number in range(12)}


def store(person: Person, folder: str, files: dict[str, str]) -> None:
    for name, text in files.items():
        person.shoal("upload", "-", "--to", f"shoal://{folder}/{name}", stdin=text)


def texts(directory: Path) -> dict[str, str]:
    return {name: path.read_text() for name, path in files_in(directory).items() if not name.startswith(".shoal/")}


def test_undo(ann: Person) -> None:
    """An undo follows a colleague's rename of a damaged file, and keeps their new content."""
    bob, eve = (Person(ann.scope, ann.cluster, f"{ann.name}-{name}") for name in ("bob", "eve"))
    store(ann, "undo/cad", DRAWINGS)
    for person in (bob, eve):
        ann.shoal("grant", "undo", "--user", person.name, "--write")
    store(eve, "undo/cad", dict.fromkeys(DRAWINGS, "ciphertext") | {"README": "pay"})
    eve.shoal("rm", "shoal://undo/cad/plan2.dwg")
    store(bob, "undo/cad", {"plan0.dwg": "drawn again"})
    bob.shoal("mv", "shoal://undo/cad/plan1.dwg", "shoal://undo/cad/broken.dwg")

    rows = json.loads(ann.shoal("activity", "shoal://undo/cad", "--json").stdout)["rows"]
    seen = [[row[field] for field in ("user", "added", "changed", "renamed", "deleted")] for row in rows]
    assert seen == [[bob.name, 0, 1, 1, 0], [eve.name, 1, 12, 0, 1], [ann.name, 12, 0, 0, 0]], rows
    undo = ["restore", "shoal://undo/cad", "--undo", rows[1]["id"], "--json"]
    planned, done = (json.loads(ann.shoal(*undo, *flags).stdout) for flags in (["--dry-run"], []))
    for field in ("restored", "deleted", "changed_since"):
        assert planned[field] == done[field], (planned, done)
    assert done["changed_since"] == ["cad/plan0.dwg"]
    ann.shoal("sync", "shoal://undo/cad", "after")
    assert texts(ann.directory / "after") == DRAWINGS | {"plan0.dwg": "drawn again"}
    assert not json.loads(ann.shoal(*undo).stdout)["restored"]
    ann.shoal("restore", "shoal://undo/cad", "--undo", "1", status=3)
    ann.shoal("activity", "shoal://undo/typo", status=3)


def test_slow_clock(ann: Person) -> None:
    """The relay makes the cluster's clock seem three hours ahead."""
    store(ann, ann.home, {"work/report": "three hours of work"})
    time.sleep(3)
    relay = Relay(ann.cluster.peers[0].port, ann.scope.stack)
    relay.clock_offset_s = 3 * 3600
    result = ann.shoal("restore", "-r", "work", "--at", "3h ago", "--json", SHOAL_ENDPOINT=relay.url)
    assert not json.loads(result.stdout)["deleted"]
    assert "this computer's clock is" in ann.shoal("doctor", status=None, SHOAL_ENDPOINT=relay.url).stdout


def test_bad_night(ann: Person) -> None:
    store(ann, f"{ann.home}/cad", DRAWINGS)
    for content in [DRAWINGS, dict.fromkeys(DRAWINGS, "ciphertext")]:
        store(ann, f"{ann.home}/cad", content)
        assert not ann.shoal("sync", "--delete", f"shoal://{ann.home}/cad", "usb").stderr
        assert texts(ann.directory / "usb") == content
    trashed = {path.name: path.read_text() for path in ann.directory.glob("usb/.shoal/trash/*/*")}
    assert trashed == DRAWINGS


def test_first_deletion(ann: Person) -> None:
    """Each kind of destination may be someone else's, until one run has accepted it."""
    store(ann, ann.home, {"source/mine": "mine", "pushed/theirs": "theirs", "mirrored/theirs": "theirs"})
    ann.write("source/mine", "mine")
    ann.write("pulled/theirs", "theirs")
    remote = f"shoal://{ann.home}/"
    pairs = [("source", f"{remote}pushed"), (f"{remote}source", "pulled"), (f"{remote}source", f"{remote}mirrored")]
    for source, destination in pairs:
        for flags in (["--dry-run"], [], []):
            assert "--trust-source" in ann.shoal("sync", "--delete", source, destination, *flags, status=4).stderr
        summary = json.loads(ann.shoal("sync", "--delete", source, destination, "--trust-source", "--json").stdout)
        assert (summary["transferred"], summary["deleted"]) == (1, 1), summary


def test_restored_home(ann: Person) -> None:
    cluster = ann.cluster
    cluster.shoal("upload", "-", "--to", "shoal://restored-files/letter", stdin="restored")
    cluster.shoal("bucket", "set", "restored-files", "--owner", ann.name, "--home")
    assert ann.shoal("cat", "letter").stdout == "restored"
    ann.shoal("bucket", "create", "another-home")
    ann.shoal("bucket", "set", "another-home", "--home", status=5)


def test_foreign_backup(ann: Person) -> None:
    """A scheduled backup on a reinstalled machine leaves the old cluster's alone."""
    old, new = ann.cluster, Cluster(ann.scope)
    keys = [ann.write(name, name[0] * 64) for name in ("a.key", "b.key")]
    for key in keys:
        key.chmod(0o600)
    plain, sealed = ann.directory / "plain.backup", ann.directory / "sealed.backup"
    for path, flags in [(plain, []), (sealed, [f"--encryption-key-file={keys[0]}"])]:
        for _ in range(2):
            old.shoal("cluster", "backup", path, "--force", *flags)
        content = path.read_bytes()
        new.shoal("cluster", "backup", path, "--force", *flags, status=4)
        assert path.read_bytes() == content
    for flags in ([], [f"--encryption-key-file={keys[1]}"]):
        old.shoal("cluster", "backup", sealed, "--force", *flags, status=4)


def put_in_parts(cluster: Cluster, name: str, parts: list[bytes]) -> None:
    (upload,) = re.findall("<UploadId>(.+?)<", cluster.s3_request("POST", f"{name}?uploads="))
    listed = ""
    for number, part in enumerate(parts, 1):
        etag = cluster.s3_request("PUT", f"{name}?partNumber={number}&uploadId={upload}", part, "-w%header{etag}")
        listed += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
    document = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>"
    cluster.s3_request("POST", f"{name}?uploadId={upload}", document.encode())


def test_repair(ann: Person) -> None:
    """Content of every shape returns from files with other names, and stays through a collection."""
    cluster, copy = Cluster(ann.scope, size=3), ann.directory / "copy"
    sizes = {"plain/empty": 0, "plain/small": 9, "plain/fixed": 8 * MIB + 1, "plain/cdc": 3 * MIB, "plain/wrong": 9}
    sizes |= {"plain/log": 2 * MIB + 7, "plain/parts": 5 * MIB + 3, "coded/large": 3 * MIB, "coded/small": 100_000}
    files = {name: random_bytes(name, size) for name, size in sizes.items()}
    cluster.shoal("bucket", "create", "coded")
    eventually(lambda: cluster.shoal("bucket", "set", "coded", "--class", "2+1"))
    for name, content in files.items():
        match name:
            case "plain/log":
                cluster.put(name, content[: MIB + 5])
                cluster.api("PATCH", f"objects/{name}?append=true", content[MIB + 5 :])
            case "plain/parts":
                put_in_parts(cluster, name, [content[: 5 * MIB], content[5 * MIB :]])
            case _:
                cluster.put(name + ("?chunker=fastcdc" if name == "plain/cdc" else ""), content)
    copy.mkdir()
    for number, (name, content) in enumerate(files.items()):
        (copy / f"file{number}").write_bytes(b"not these" if name == "plain/wrong" else content)
    (copy / "log start").write_bytes(files["plain/log"][: MIB + 5])
    before = [cluster.api("GET", f"objects/{bucket}")["objects"] for bucket in ("plain", "coded")]
    cluster.shoal("cluster", "backup", ann.directory / "backup")
    cluster.recover(ann.directory / "backup", loses_blocks=True)
    cluster.put("other/start", files["plain/fixed"][: 7 * MIB])

    relay = Relay(cluster.peers[0].port, ann.scope.stack)
    command = ["shoal", "fsck", "--json", "--repair-from", str(copy)]
    # The cluster has 7 MiB of the files already. The log's first version adds 1 MiB.
    with relay.traffic_below(sum(sizes.values()) - 5 * MIB):
        result = json.loads(run(*command, status=7, SHOAL_ENDPOINT=relay.url, SHOAL_TOKEN=cluster.token).stdout)
    assert [it["key"] for it in result["problems"] if it["state"] == "lost"] == ["wrong"], result
    assert result["only_in_source"] == ["file4"], result
    assert before == [cluster.api("GET", f"objects/{bucket}")["objects"] for bucket in ("plain", "coded")]

    cluster.shoal("fsck", "--delete-lost")
    del files["plain/wrong"]
    cluster.shoal("cluster", "config", "--grace", "1s")
    cluster.shoal("gc", "--resume")
    garbage = cluster.query("upload", "-", "--pin", stdin="garbage")[0]["cid"]
    cluster.shoal("rm", garbage)

    def is_collected() -> bool:
        cluster.shoal("gc")
        return not cluster.shoal("cat", garbage, status=None)

    wait_until("a collection", is_collected, 0.5)
    assert {name: cluster.get(name) for name in files} == files
    eventually(lambda: cluster.shoal("fsck"))
