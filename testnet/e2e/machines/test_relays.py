"""Closed homes that link through a relay which is not their friend. The Kubo tests need `ipfs` on the PATH."""

import json
import re
import shutil
import time
from pathlib import Path
from typing import Any
from unittest import SkipTest

from harness.files import MIB
from harness.processes import eventually, run
from harness.suite import Suite

from machines.homes import Home, befriend, make_folder
from machines.internet import Host, Internet, Router
from machines.test_friends import UNRESERVED
from machines.test_upgrade import released

KUBO_PORT = 4001
UNAVAILABLE = 6


def start_kubo(internet: Internet) -> tuple[Host, str]:
    """Starts a relay with Kubo's default limits, and returns its address. It knows no other peer."""
    if not shutil.which("ipfs"):
        raise SkipTest("Kubo (ipfs) is not installed")
    host = Host(internet)
    listen = f"/ip4/{host.address}/tcp/{KUBO_PORT}"
    repository = str(Path("kubo").absolute())
    settings = {
        "Addresses.Swarm": [listen],
        "Internal.Libp2pForceReachability": "public",
        "Routing.Type": "none",
        "Plugins.Plugins.telemetry.Config.Mode": "off",
    }
    with host.entered():
        # The profile has no bootstrap peers, and turns off discovery and remote configuration.
        run("ipfs", "init", "--profile=test", IPFS_PATH=repository)
        for name, value in settings.items():
            run("ipfs", "config", "--json", name, json.dumps(value), IPFS_PATH=repository)
        peer = run("ipfs", "config", "Identity.PeerID", IPFS_PATH=repository).stdout.strip()
        daemon = internet.suite.start("kubo", "ipfs", "daemon", IPFS_PATH=repository)
    daemon.wait_until("start", lambda: "Daemon is ready" in daemon.log.read_text())
    return host, f"{listen}/p2p/{peer}"


def finding(home: Home, text: str) -> Any:
    """Waits for a finding or a note that contains `text`."""

    def find() -> Any:
        status = home.api("GET", "status")
        results = status["findings"] + status["notes"]
        found = [it for it in results if text in it["message"]]
        assert found, [it["message"] for it in results]
        return found[0]

    return eventually(find)


def set_up_again(home: Home, *flags: str) -> str:
    """Runs setup on the home's machine, which restarts its daemon."""
    machine = home.peers[0]
    machine.kill()
    output = machine.run("shoald", "setup", "--user", "--no-service", *flags)
    machine.pid = int((machine.directory / ".local/state/shoal/shoald.pid").read_text())
    return str(output)


def share_shoal_relay(relay: Home, *homes: Home) -> None:
    """Follows the manual. Of several homes, the first is admitted later, and learns from a refusal what to ask for."""
    admitted = homes[1:] or homes
    set_up_again(relay, *(f"--relay-for={home.api('GET', 'status')['peers'][0]['peer_id']}" for home in admitted))
    address = re.findall(r"--relay (\S+)`", finding(relay, "this machine is a relay")["message"])[0]
    for home in homes:
        set_up_again(home, f"--relay={address}")
        if home not in admitted:
            [refused] = re.findall(r"--relay-for (\w+)", finding(home, "refuses this machine")["remedy"])
            set_up_again(relay, f"--relay-for={refused}")
        finding(home, f"{address} works")


def link_and_heal(ann: Home, bob: Home, route: str) -> None:
    """Links, searches, downloads and follows. Then both routers restart, and one gets a new address."""
    for home in (ann, bob):
        finding(home, "can list and fetch what you publish")
        home.shoal("cluster", "config", "--audience", "friends")
        home.wait_until_reachable("relayed")
    start = time.monotonic()
    befriend(ann, bob)
    bob.wait_for_route(ann, route)
    print(f"linked after {time.monotonic() - start:.1f} s")
    folder = make_folder("album", 3, 8 * MIB)
    ann.publish(folder)
    bob.find("album", 3)
    bob.assert_download("ann:shared/album", folder)
    bob.follow("ann", folder)
    bob.wait_for_copy(folder)

    with ann.network.restarting(), bob.network.restarting():
        ann.network.gateway.change_address()
    start = time.monotonic()
    ann.put("shared/album/note", b"healed")
    assert eventually(lambda: bob.get("copies/album/note")) == b"healed"
    print(f"healed after {time.monotonic() - start:.1f} s")
    bob.wait_for_route(ann, route)


def full_test_kubo_relay(suite: Suite) -> None:
    """Kubo omits documentation addresses from its reservations, so the internet has others."""
    internet = Internet(suite, subnet=UNRESERVED)
    kubo, address = start_kubo(internet)
    ann, bob = (Home(Router(internet), name, f"--relay={address}") for name in ("ann", "bob"))
    finding(ann, "only helps to punch holes")
    link_and_heal(ann, bob, "direct")
    assert kubo.bytes_sent() < MIB

    eve = Home(Router(internet, is_symmetric=True), "eve", f"--relay={address}")
    eve.wait_until_reachable("relayed")
    ticket = ann.shoal("friend", "invite", "--as", "eve").strip()
    refusal = eve.attempt("friend", "add", ticket, "--as", "ann", status=UNAVAILABLE).stderr
    assert "only helps to punch a hole, and that failed" in refusal, refusal


def full_test_shoal_relay(suite: Suite) -> None:
    """Bob's router changes ports, so the relay carries the files. It still cannot read them."""
    internet = Internet(suite)
    relay = Home(internet, "relay")
    ann, bob = (Home(Router(internet), "ann"), Home(Router(internet, is_symmetric=True), "bob"))
    share_shoal_relay(relay, ann, bob)
    # The relay gets what is for everyone, and so learns whom to ask for the rest.
    ann.publish(make_folder("notices", 1, 1000))
    eventually(lambda: relay.assert_download(f"{ann.id}:shared/notices", Path("notices")))
    link_and_heal(ann, bob, "relayed")
    assert relay.peers[0].host.bytes_sent() > 8 * MIB

    assert relay.query("search", "album")["total"] == 0
    assert relay.api("GET", "friends")["friends"] == []
    cid = ann.api("PUT", "objects/shared/album/secret", b"for friends")["cid"]
    assert eventually(lambda: bob.get("copies/album/secret")) == b"for friends"
    assert "album" not in relay.shoal("ls", "--recursive", f"{ann.id}:shared", status=None)
    for target in (f"{ann.id}:shared/album/secret", cid):
        assert relay.attempt("download", target, "-o", "fetched", status=None).returncode
    assert not Path("fetched").exists()


def full_test_released_friend_through_relay(suite: Suite) -> None:
    """The last release, with no relay of its own, reaches a friend through that friend's Shoal relay."""
    daemon = released(suite, "SHOAL_RELEASED")
    internet = Internet(suite)
    ann, bob = (Home(Router(internet), "ann"), Home(Router(internet), "bob", program=daemon))
    share_shoal_relay(Home(internet, "relay", "--federate=false"), ann)
    befriend(ann, bob)
    for origin, reader in ((ann, bob), (bob, ann)):
        folder = make_folder(f"{origin.name}s", 3, MIB)
        origin.publish(folder)
        reader.follow(origin.name, folder)
        reader.wait_for_copy(folder)
