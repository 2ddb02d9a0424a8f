"""Saving and restoring fit in a quota, and the owner of a shared folder pays for it."""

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
