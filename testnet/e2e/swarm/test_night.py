"""Servers keep working while part-time desktops are off."""

import os
import time
from functools import partial
from unittest import SkipTest

from harness.cluster import Peer
from harness.processes import eventually, run, wait_until

from swarm.fixture import Load, Swarm

AWAY_S = 10
FLAGS = [f"--away={AWAY_S}s", "--capacity=1GB", "--memory=128MiB"]
UNSHARE = ["unshare", "--mount", *(["--map-root-user"] if os.getuid() else [])]
ON_OWN_MACHINE = f"""#!/bin/sh
cat /proc/sys/kernel/random/uuid >"$0.boot"
exec {" ".join(UNSHARE)} sh -c 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec shoald "$@"' "$0.boot" "$@"
"""


class Machine(Peer):
    """A peer with a boot id of its own. Files are not safe while the peers that hold them share one."""

    def launch(self, *flags, program=""):
        script = self.data.with_suffix(".sh")
        script.write_text(ON_OWN_MACHINE)
        script.chmod(0o755)
        super().launch(*flags, program=script)


class Office(Swarm):
    def new_peer(self, scope, name, number):
        return Machine(scope, name)


def set_part_time(cluster, peer, value="true"):
    """Returns the command's warnings."""
    command = ["shoal", "cluster", "set", peer.name, f"--part-time={value}"]
    return run(*command, SHOAL_ENDPOINT=cluster.peers[0].url, SHOAL_TOKEN=cluster.token).stderr


def doctor(cluster):
    return run("shoal", "doctor", status=None, SHOAL_ENDPOINT=cluster.peers[0].url, SHOAL_TOKEN=cluster.token).stdout


def add_desktops(scope, cluster):
    """Five join as part-time machines, and one is marked afterwards."""
    desktops = [Machine(scope, f"desktop{number}") for number in range(6)]
    for peer in desktops:
        ticket = cluster.shoal("cluster", "invite").strip()
        peer.start(f"--join={ticket}", "--federate=false", *FLAGS, *(["--part-time"] if peer != desktops[0] else []))
        cluster.peers.append(peer)
    warnings = set_part_time(cluster, desktops[0])
    assert not warnings, warnings
    return desktops


def assert_quiet_night(cluster, desktops):
    status = cluster.api("GET", "status")
    off = [peer for peer in status["peers"] if peer["state"] == "dead"]
    assert {peer["name"] for peer in off} == desktops, status["health"]
    for peer in off:
        attendance = status["attendance"][peer["peer_id"]]
        assert attendance["part_time"] and not attendance["overdue"], attendance
    assert status["health"]["state"] == "healthy", status["health"]
    assert status["safety"]["state"] == "safe", status["safety"]
    assert "at least 2 of 3 copies are online" in status["safety"]["summary"], status["safety"]
    assert not status["findings"], status["findings"]


def assert_at_home(cluster, name, homes, desktops):
    holders = cluster.holders(name)
    assert len(holders) == 3 and len(holders & desktops) <= 1 and homes <= holders, f"{name}: {holders}, not {homes}"


def test_night_and_morning(scope, _suite):
    if (probe := run(*UNSHARE, "true", status=None)).returncode:
        raise SkipTest(f"the test needs root or user namespaces. {probe.stderr}")
    cluster = Office(scope, *FLAGS, size=3, prefix="server")
    servers = cluster.peers[:]
    desktops = add_desktops(scope, cluster)
    server_names, desktop_names = ({peer.name for peer in peers} for peers in (servers, desktops))
    wait_until("only the servers to vote", lambda: cluster.voters() == server_names, 0.5)
    cluster.wait_until_settled()
    old_files = cluster.store(30)
    for name in old_files:
        eventually(partial(assert_at_home, cluster, name, set(), desktop_names))
    by_day = {name: cluster.holders(name) for name in old_files}
    assert any(holders & desktop_names for holders in by_day.values()), by_day

    with Load(cluster, servers).running() as load:
        load.report("by day")
        for peer in desktops:
            peer.daemon.process.kill()
        load.report("as the desktops leave")
        eventually(lambda: assert_quiet_night(cluster, desktop_names))
        # Repair would have replaced an always-on machine by the end of this.
        time.sleep(3 * AWAY_S)
        load.report("at night")
        eventually(lambda: assert_quiet_night(cluster, desktop_names))
        assert cluster.voters() == server_names
        for name, holders in by_day.items():
            found = cluster.query("stat", name, "--holders")["holders"]["holders"]
            expected = {holder: holder in server_names for holder in holders}
            assert {it["name"]: it["confirmed"] for it in found} == expected, f"{name} was on {holders}: {found}"
        homes = by_day | {name: cluster.holders(name, confirmed=False) for name in cluster.store(10)}
        assert any(homes[name] for name in homes.keys() - by_day), "no file of the night belongs on a desktop"

        leader = cluster.leader()
        load.gateways = [peer for peer in servers if peer != leader]
        leader.daemon.kill()
        load.report("without the leader")
        leader.start("--federate=false", *FLAGS)
        load.gateways = servers
        load.report("after its reboot")
        assert cluster.voters() == server_names

        for peer in desktops:
            peer.start("--federate=false", *FLAGS)
        load.report("in the morning")
        start = time.monotonic()
        cluster.wait_until_settled()
        load.report("until the status settled")
    for name in cluster.files:
        eventually(partial(assert_at_home, cluster, name, homes.get(name, set()), desktop_names))
    print(f"{len(cluster.files)} files were at home {time.monotonic() - start:.0f} s after the desktops")
    assert cluster.voters() == server_names
    cluster.assert_files()


def test_too_many_part_time(scope, _suite):
    cluster = Swarm(scope, *FLAGS, size=3)
    cluster.wait_until_settled()
    first, second, third = cluster.peers
    assert not (warnings := set_part_time(cluster, third)), warnings
    assert "uploads stop" in (warnings := set_part_time(cluster, second)), warnings
    assert "no file can be read or saved" in (warnings := set_part_time(cluster, first)), warnings
    set_part_time(cluster, first, "false")
    assert not (warnings := set_part_time(cluster, second, "false")), warnings


def test_night_before_blocks_have_moved(scope, _suite):
    """The files of a machine that is marked while it is off can only move once it is back."""
    cluster = Swarm(scope, *FLAGS, "--replicas=1", size=4)
    cluster.wait_until_settled()
    files = cluster.store(30)
    desktop = next(peer for peer in cluster.peers[1:] if peer.name not in cluster.voters())
    name = next(name for name in files if cluster.holders(name) == {desktop.name})
    desktop.daemon.kill()
    wait_until("the holder of an unreadable file", lambda: cluster.holders(name, confirmed=False) == {desktop.name}, 0.5)
    set_part_time(cluster, desktop)

    def assert_missed():
        safety = cluster.api("GET", "status")["safety"]
        assert f"turn on {desktop.name}" in safety["summary"], safety

    eventually(assert_missed)
    desktop.start("--federate=false", *FLAGS)
    wait_until("the blocks to move", lambda: "everything can be read" in doctor(cluster), 0.5)
    desktop.daemon.kill()
    assert cluster.holders(name) - {desktop.name}
    cluster.assert_files()
