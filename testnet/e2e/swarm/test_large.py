"""A large cluster forms, and repairs itself after each of many deaths."""

import os
import time
from contextlib import suppress
from functools import partial

from harness.files import MIB
from harness.processes import eventually, wait_until

from swarm.fixture import Swarm

# A request for the status or for a file's holders asks every member.
POLL_S = 5
VOTERS = 7


class LargeSwarm(Swarm):
    """The leader and a joining peer need far more CPU time than an equal share of one machine, so the others yield."""

    simultaneous_joins = 6
    # Every peer commits its search index after a write, and simultaneous writes share that commit.
    simultaneous_writes = 25

    def wait_for_joins(self, group):
        super().wait_for_joins(group)
        for peer in set(group) - set(self.peers[:VOTERS]):
            for thread in os.listdir(f"/proc/{peer.daemon.process.pid}/task"):
                with suppress(ProcessLookupError):
                    os.setpriority(os.PRIO_PROCESS, int(thread), os.getpriority(os.PRIO_PROCESS, 0) + 10)


def assert_dead(cluster, victim):
    states = {peer["name"]: peer["state"] for peer in cluster.api("GET", "cluster")["peers"]}
    assert states[victim.name] == "dead", states


def three_holders(cluster, name):
    found = cluster.api("GET", f"holders/{name}")
    assert found["peers_tolerated"] >= 2, f"{name}: {found}"
    return {it["name"] for it in found["holders"] if it["confirmed"]}


def full_test_hundred(scope, suite):
    options, start = suite.options, time.monotonic()

    def report(event):
        print(f"{time.monotonic() - start:4.0f} s: {event}", flush=True)

    flags = ["--memory=128MiB", "--away=10s", f"--timeouts={options.timeouts}"]
    cluster = LargeSwarm(scope, *flags, size=options.peers)
    report(f"{options.peers} peers have joined")
    cluster.wait_until_settled(POLL_S)
    report("every peer has verified its copies")
    names = cluster.store(options.peers) + cluster.store(3, 5 * MIB)
    holders = {}

    def wait_for_copies(names):
        for name in names:
            holders[name] = eventually(partial(three_holders, cluster, name), POLL_S)
        wait_until("repair to end", lambda: not cluster.api("GET", "repair")["blocks_missing_copies"], POLL_S)

    wait_for_copies(names)
    report(f"{len(names)} files are stored")
    for death in range(options.deaths):
        # After the leader, each victim holds the first file, which therefore survives only through repair.
        victim = next(it for it in cluster.running() if it.name in holders[names[0]]) if death else cluster.leader()
        victim.daemon.kill()
        eventually(partial(assert_dead, cluster, victim), POLL_S)
        affected = [name for name in names if victim.name in holders[name]]
        wait_for_copies(affected)
        report(f"{victim.name} died, and its {len(affected)} files are repaired")
    assert len(cluster.running()) == options.peers - options.deaths, "a peer exited by itself"
    wait_for_copies(names)
    cluster.assert_files()
    report("every file reads back")
