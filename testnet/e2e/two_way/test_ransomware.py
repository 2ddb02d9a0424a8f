"""Every file of a home at 80% of its quota is rewritten and renamed. One command brings them all back."""

import time
from functools import partial

from harness.files import random_bytes
from harness.processes import eventually, wait_until

from two_way.computer import Computer
from two_way.fixture import Fixture

FILE_BYTES = 20_000
FILES = {f"folder{number % 3}/file{number}": random_bytes(f"original {number}", FILE_BYTES) for number in range(40)}


def household(fixture: Fixture) -> list[Computer]:
    """Returns three computers that have synced one home."""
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
