"""Every file is rewritten, and sync holds the damage back. One command on any computer brings them all back."""

import json
import time
from functools import partial

from harness.files import random_bytes
from harness.processes import eventually, wait_until

from two_way.computer import Computer
from two_way.fixture import Fixture

FILE_BYTES = 20_000
FILES = {f"folder{number % 3}/file{number}": random_bytes(f"original {number}", FILE_BYTES) for number in range(40)}


def household(fixture: Fixture) -> list[Computer]:
    """Returns three computers that have synced one home, which is at 80% of its quota."""
    fixture.token = token = fixture.cluster.add_restricted_user(fixture.bucket)
    home = fixture.cluster.shoal("home", "--create", token=token).strip()
    fixture.cluster.shoal("bucket", "set", home, "--quota", str(len(FILES) * FILE_BYTES * 100 // 80))
    computers = [fixture.computer(name) for name in ("infected", "watching", "asleep")]
    computers[0].write(FILES)
    for computer in computers:
        computer.remote = f"shoal://{home}"
        computer.sync()
    return computers


def assert_recovers(fixture: Fixture, watching: list[Computer], asleep: Computer) -> None:
    for computer in watching:
        eventually(partial(computer.assert_files, FILES))
        computer.wait_for_activity("up_to_date")
    newcomer = fixture.computer("newcomer")
    newcomer.remote = asleep.remote
    for computer in (asleep, newcomer):
        computer.sync()
        computer.assert_files(FILES)


def question(computer: Computer) -> str:
    wait_until(f"{computer.home.name} to ask", lambda: computer.status().get("activity") == "stopped")
    return computer.shoal("folder", "ls", computer.folder).stdout


def under_watch(fixture: Fixture, pause_s: float) -> None:
    infected, watching, asleep = household(fixture)
    for computer in (infected, watching):
        (computer.folder / ".shoal/status.json").unlink()
        computer.watch()
        computer.wait_for_activity("up_to_date")
    for name in FILES:
        infected.write({name: random_bytes(name, FILE_BYTES)})
        infected.rename(name, f"{name}.locked")
        time.sleep(pause_s)
    message = question(infected)
    eventually(lambda: watching.assert_keeps(*FILES.values()))
    infected.answer("merge", message)
    assert_recovers(fixture, [infected, watching], asleep)


test_fast_ransomware = partial(under_watch, pause_s=0)
test_slow_ransomware = partial(under_watch, pause_s=0.3)


def test_ransomware_on_the_server(fixture: Fixture) -> None:
    """The damage comes through a client that has no guard, as a mounted drive has none."""
    infected, watching, asleep = household(fixture)
    watching.watch()
    for name in FILES:
        key = f"{infected.remote.removeprefix('shoal://')}/{name}"
        infected.write({name: random_bytes(name, FILE_BYTES)})
        infected.shoal("upload", infected.folder / name, "--to", key)
        infected.shoal("mv", key, f"{key}.locked")
    message = question(watching)
    eventually(lambda: watching.assert_keeps(*FILES.values()))
    asleep.sync(status=4)
    asleep.assert_keeps(*FILES.values())
    watching.answer("merge", message)
    assert_recovers(fixture, [watching], asleep)


def office(fixture: Fixture) -> list[Computer]:
    """Returns the computers of three users who have synced one folder."""
    fixture.cluster.shoal("bucket", "create", fixture.bucket)
    computers = []
    for name in ("ann", "bob", "eve"):
        fixture.token = fixture.cluster.add_restricted_user(user := f"{name}-{fixture.bucket}"[:32])
        fixture.cluster.shoal("grant", fixture.bucket, "--user", user, "--write")
        computers.append(fixture.computer(name))
    computers[0].write(FILES)
    for computer in computers:
        computer.sync()
    return computers


def encrypt(computer: Computer, suffix: str = "") -> None:
    for name in computer.files():
        computer.write({name: random_bytes(f"encrypted {name}", 100)})
        computer.rename(name, name + suffix)
    computer.answer("confirm", computer.sync(status=4).stderr)
    computer.sync()


def stale_laptop(fixture: Fixture, suffix: str) -> None:
    """A laptop that was off restores the edits and the new file that it has never seen."""
    ann, bob, eve = office(fixture)
    work = {name: b"edited " + name.encode() for name in [*list(FILES)[:5], "folder0/new"]}
    ann.write(work)
    for computer in (ann, eve):
        computer.sync()
    encrypt(eve, suffix)
    assert "hold back" in bob.sync("--dry-run", status=4).stdout
    bob.answer("merge", bob.sync(status=4).stderr)
    for computer in (bob, ann):
        computer.sync()
        computer.assert_files(FILES | work)


test_stale_laptop = partial(stale_laptop, suffix="")
test_stale_laptop_and_new_names = partial(stale_laptop, suffix=".locked")


def test_a_hold_outlasts_new_files(fixture: Fixture) -> None:
    ann, bob, eve = office(fixture)
    encrypt(eve)
    bob.sync(status=4)
    for number in range(2 * len(FILES)):
        fixture.put(f"photos/{number}", f"photo {number}".encode())
    for _ in range(3):
        bob.sync(status=4)
    bob.assert_keeps(*FILES.values(), b"photo 1")
    (row,) = [it for it in json.loads(ann.shoal("activity", "--json", ann.remote).stdout)["rows"] if it["changed"]]
    ann.shoal("restore", ann.remote, "--undo", row["id"])
    bob.sync()
    bob.assert_keeps(*FILES.values())


def test_a_new_file_excuses_one_deletion(fixture: Fixture) -> None:
    scans = {f"scan_{number:03}.pdf": f"scan {number}".encode() for number in range(30)}
    laptop, _ = fixture.pair(scans)
    for name in scans:
        fixture.cluster.api("DELETE", f"objects/{fixture.remote}/{name}")
    fixture.put("scan", b"new")
    laptop.sync("--max-delete=5", status=4)
    assert len(scans.items() - laptop.files().items()) <= 1
