"""Saving and restoring fit in a quota, and the owner of a shared folder pays for it."""

import json
import re
import shlex
import time
from datetime import UTC, datetime

from harness.files import random_bytes

from two_way.computer import Computer
from two_way.fixture import Fixture

MIB = 1 << 20


def user_with_quota(fixture: Fixture, user: str, quota: int) -> Computer:
    """Returns a computer that syncs a folder of a new user's home."""
    fixture.token = fixture.cluster.add_restricted_user(user)
    fixture.cluster.shoal("user", "quota", user, "--bytes", str(quota))
    computer = fixture.computer(user)
    computer.remote = "shoal://" + computer.shoal("home", "--create").stdout.strip() + "/shared"
    return computer


def test_saving_never_fills_a_home(fixture: Fixture) -> None:
    laptop = user_with_quota(fixture, "saver", 4 * MIB)
    content = random_bytes("document", 3 * MIB)
    for _ in range(12):
        content += b"one more line"
        laptop.write({"document": content})
        laptop.sync()
    assert fixture.cluster.query("user", "quota", "saver")["bytes"] == len(content)


def test_the_owner_pays_for_a_large_file(fixture: Fixture) -> None:
    owner = user_with_quota(fixture, "payer", 40 * MIB)
    owner.write({"note": b"note"})
    owner.sync()
    guest = user_with_quota(fixture, "guest", 1000)
    owner.shoal("share", "create", f"{owner.remote}/", "--user", "guest", "--write")
    guest.remote = owner.remote
    content = random_bytes("video", 33 * MIB)
    for ending in (b"", b"x"):
        guest.write({"video": content + ending})
        guest.sync()
    assert fixture.cluster.query("user", "quota", "guest")["bytes"] == 0


def test_a_restore_fits_and_the_refusal_names_the_setting(fixture: Fixture) -> None:
    fixture.cluster.shoal("bucket", "create", fixture.bucket, "--quota=10000")
    files = {f"file{number}": random_bytes(str(number), 1000) for number in range(4)}
    laptop, _ = fixture.pair(files)
    before = datetime.now(UTC).isoformat(timespec="milliseconds")
    time.sleep(0.01)
    for name in files:
        fixture.put(name, random_bytes(name, 1000))
    laptop.shoal("restore", "-r", fixture.remote, "--at", before)
    assert {name: fixture.get(name) for name in files} == files
    laptop.write({"new": bytes(5000)})
    assert f"shoal bucket set {fixture.bucket} --thin-history true" in laptop.sync(status=5).stderr
    laptop.shoal("bucket", "set", fixture.bucket, "--thin-history", "true")
    laptop.sync()


def test_a_history_that_cannot_move_is_kept(fixture: Fixture) -> None:
    fixture.cluster.shoal("bucket", "create", fixture.bucket)
    fixture.cluster.shoal("bucket", "set", fixture.bucket, "--keep-deleted=1h")
    # A long name lowers the number of versions that one move can take.
    name = "/".join(["x" * 230] * 4)
    for number in range(750):
        fixture.put(f"old/{name}", str(number).encode())
    laptop = fixture.computer("laptop")
    laptop.sync()
    laptop.rename("old", "new")
    for _ in range(2):
        assert f"shoal bucket set {fixture.bucket} --keep-deleted 30d" in laptop.sync(status=4).stderr
        assert set(fixture.objects()) == {f"old/{name}"}
    laptop.shoal("bucket", "set", fixture.bucket, "--keep-deleted", "30d")
    message = laptop.sync().stderr
    assert set(fixture.objects()) == {f"new/{name}"} and not (laptop.folder / "old").exists()
    found = re.search(r"stay under the old name for .*; see `shoal (versions .*)`", message)
    assert found, message
    assert len(json.loads(laptop.shoal(*shlex.split(found[1]), "--json").stdout)["versions"]) >= 750
    assert "its earlier versions stay" in laptop.status()["moves"][0]["message"]
