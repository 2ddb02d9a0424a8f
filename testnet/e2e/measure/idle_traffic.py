"""Measures the internet traffic of idle homes that have one machine and two friends, in network namespaces.

Three closed homes meet through a Shoal relay and punch holes. Three others use no relay setting: one is reachable, and
relays for its two friends. Routers forget a flow after 30 s. The figures count Ethernet frames in both directions.
"""

import argparse
import itertools
import json
import os
import subprocess
import sys
import time
from functools import partial
from typing import Any

from harness.namespaces import UNSHARE
from harness.processes import eventually, run
from harness.suite import Suite
from machines.homes import Home, befriend, make_folder
from machines.internet import Internet, Router
from machines.test_friends import three_friends
from machines.test_relays import share_shoal_relay

MONTH_S = 30 * 24 * 3600
FLOW_TIMEOUTS = ["udp_timeout", "udp_timeout_stream", "tcp_timeout_established"]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--minutes", type=int, default=30, help="length of the measurement (default: 30)")
    parser.add_argument("--settle", type=int, default=120, help="seconds to wait before it (default: 120)")


def bytes_moved(home: Home) -> int:
    machine: Any = home.peers[0]
    line = home.network.gateway if isinstance(home.network, Router) else machine.host
    counters = json.loads(line.ip("-json -statistics link show eth0"))[0]["stats64"]
    return int(counters["rx"]["bytes"] + counters["tx"]["bytes"])


def measure(suite: Suite) -> None:
    internet = Internet(suite)
    relay = Home(internet, "relay", "--federate=false")
    closed = [Home(Router(internet), name) for name in ("cat", "dan", "eve")]
    share_shoal_relay(relay, *closed)
    for inviter, guest in itertools.combinations(closed, 2):
        befriend(inviter, guest)
    hub, ann, bob = three_friends(internet)
    homes = [*closed, hub, ann, bob]
    for router in (home.network for home in homes if home is not hub):
        for name in FLOW_TIMEOUTS:
            router.gateway.set(f"netfilter/nf_conntrack_{name}", "30")
    folder = make_folder("album", 3, 1000)
    follows = [(closed[0], closed[1]), (ann, bob), (bob, hub)]
    # Without gossip, nothing but the link shows this home's friends that its catalog is current.
    closed[2].shoal("cluster", "config", "--audience", "friends")
    for home in homes:
        home.publish(folder)
    for origin, follower in follows:
        follower.follow(origin.name, folder)
        follower.wait_for_copy(folder)
        follower.wait_for_route(origin, "direct")

    time.sleep(suite.options.settle)
    start, before = time.monotonic(), [bytes_moved(home) for home in homes]
    for minute in range(1, suite.options.minutes + 1):
        time.sleep(60)
        scale = MONTH_S / (time.monotonic() - start) / 1e9
        rates = [f"{it.name} {(bytes_moved(it) - first) * scale:.2f}" for it, first in zip(homes, before, strict=True)]
        print(f"GB a month, over {minute} min: {', '.join(rates)}", flush=True)

    for home in homes:
        warnings = home.attempt("search", "album").stderr
        assert "catalog" not in warnings, warnings
    for origin, follower in follows:
        start = time.monotonic()
        origin.put("shared/album/note", b"news")
        eventually(partial(follower.get, "copies/album/note"))
        print(f"a change from {origin.name} reached {follower.name} after {time.monotonic() - start:.1f} s")


def main(suite: Suite) -> None:
    if os.getpid() == 1:
        run("ip", "link", "set", "lo", "up")
        measure(suite)
    else:
        command = [*UNSHARE, sys.executable, "-u", *sys.argv]
        subprocess.run(command, cwd=suite.caller_directory, env=suite.caller_environment, check=True)
