"""Friends behind home routers. Unless a test says otherwise, lines have 20/3 Mbit/s and lose 1% of the packets."""

import shutil
import statistics
import time
from pathlib import Path

from harness.files import MIB, REPOSITORY, digest, random_bytes
from harness.processes import eventually, wait_until

from machines.homes import Home, befriend, make_folder
from machines.internet import Internet, Router
from machines.test_home import LEASE

PEER_PORT = 4779
# miniupnpd forwards nothing from a reserved address. These addresses exist only in namespaces without a route out.
UNRESERVED = "11.0.0"


def three_friends(internet, size=1):
    """Returns a reachable cluster and two behind NAT. The last has `size` machines."""
    hub = Home(internet, "hub")
    ann = Home(Router(internet), "ann")
    befriend(hub, ann)
    bob = Home(Router(internet), "bob", size=size)
    befriend(hub, bob)
    ann.wait_until_reachable("relayed")
    befriend(ann, bob)
    return hub, ann, bob


def test_behind_routers(suite):
    """One friend follows a folder through a punched hole, and another downloads it through the relay."""
    internet = Internet(suite)
    hub, ann, bob = three_friends(internet)
    eve = Home(Router(internet, is_symmetric=True), "eve")
    befriend(ann, eve)
    folder = make_folder("album", 20, MIB)
    ann.publish(folder)
    relay = hub.peers[0].host

    bob.wait_for_route(ann, "direct")
    before = relay.bytes_sent()
    bob.follow("ann", folder)
    bob.wait_for_copy(folder)
    assert relay.bytes_sent() - before < MIB

    eve.find("album", 20)
    before = relay.bytes_sent()
    eve.assert_download("ann:shared/album", folder)
    assert relay.bytes_sent() - before > MIB
    eve.wait_for_route(ann, "relayed")


def share_in_browsers(ann, bob, route, hub=None):
    """Links the homes, and has Bob find and follow Ann's copy of the manual, with its pictures and a PDF."""
    browsers = {home: home.open_browser() for home in (ann, bob, hub) if home}

    def link(inviter, guest):
        # Unlike a relay's address, a numeric one may change.
        warning = None if hub and inviter is ann else "this link may not heal"
        browsers[guest].step("addFriend", browsers[inviter].step("invite", guest.name), inviter.name, warning)

    if hub:
        link(hub, ann)
        link(hub, bob)
    ann.wait_until_reachable("relayed" if hub else "direct")
    link(ann, bob)
    folder = shutil.copytree(REPOSITORY / "docs", Path("papers").absolute())
    (folder / "lease.pdf").write_text(LEASE)
    browsers[ann].step("publishFolder", str(folder))
    copy = browsers[bob].step("findAndFollow", "harbour", "lease.pdf")
    bob.assert_download(f"{copy['bucket']}/{copy['prefix']}", folder)
    assert browsers[bob].step("download", "lease.pdf") == digest(folder / "lease.pdf")
    assert browsers[bob].step("reached", "ann", route) == route


def full_test_browsers_punched(suite):
    internet = Internet(suite)
    ann, bob = (Home(Router(internet), name) for name in ("ann", "bob"))
    share_in_browsers(ann, bob, "direct", Home(internet, "hub"))


def full_test_browsers_relayed(suite):
    internet = Internet(suite)
    ann, bob = (Home(Router(internet, is_symmetric=True), name) for name in ("ann", "bob"))
    share_in_browsers(ann, bob, "relayed", Home(internet, "hub"))


def full_test_browsers_upnp(suite):
    """Both routers offer UPnP, but only Ann has agreed to use it."""
    internet = Internet(suite, subnet=UNRESERVED)
    routers = [Router(internet, is_symmetric=True) for _ in range(2)]
    for router in routers:
        router.start_upnp()
    share_in_browsers(Home(routers[0], "ann", "--upnp"), Home(routers[1], "bob"), "direct")
    assert [router.forwarded_ports() for router in routers] == [{PEER_PORT}, set()]


def full_test_lost_origin(suite):
    """A copy completes despite a new address and a dead leader, and then serves a stranger without its origin."""
    count = 2000
    internet = Internet(suite)
    hub, ann, bob = three_friends(internet, size=3)
    folder = make_folder("album", count, 2 * MIB)
    ann.publish(folder)
    bob.follow("ann", folder, "--publish")

    def copied():
        return len(eventually(lambda: bob.shoal("ls", "--recursive", "copies")).splitlines())

    faults = {"changed the origin's address": ann.network.gateway.change_address}
    faults["killed the follower's leader"] = lambda: bob.leader().destroy()
    for description, inject in faults.items():
        # The margin exceeds the files in flight, so the transfer has resumed since the previous fault.
        threshold = copied() + 300
        wait_until(f"{threshold} copies", lambda threshold=threshold: copied() >= threshold, 1)
        inject()
        done = copied()
        assert done < count, "the transfer ended before the fault"
        print(f"{description} at {done} of {count} files")
    bob.wait_for_copy(folder)

    ann.peers[0].destroy()
    eve = Home(Router(internet), "eve")
    befriend(hub, eve)
    eve.find("album bucket:copies", count)
    eve.assert_download(f"{bob.id}:copies/album", folder)


def full_test_lookup_by_id(suite):
    """Bob's only relay changes its address. It cannot dial Bob, so he must find it through a stranger's DHT."""
    internet = Internet(suite, subnet=UNRESERVED)
    bootstrap = f"--bootstrap=/ip4/{Home(internet, 'hub').peers[0].host.address}/tcp/{PEER_PORT}"
    router = Router(internet, is_symmetric=True)
    router.start_upnp()
    ann = Home(router, "ann", bootstrap, "--upnp")
    bob = Home(Router(internet, is_symmetric=True), "bob", bootstrap)
    ann.wait_until_reachable("direct")
    befriend(ann, bob)
    # Otherwise Ann's catalog head would spread her new address.
    ann.shoal("cluster", "config", "--audience", "friends")
    bob.wait_until_reachable("relayed")

    router.gateway.change_address()
    start = time.monotonic()
    folder = make_folder("album", 3, 1000)
    ann.publish(folder)
    bob.find("album", 3)
    print(f"the friend was found again after {time.monotonic() - start:.1f} s")
    bob.assert_download("ann:shared/album", folder)


def full_test_delays(suite):
    """Prints how long a new file takes to reach a follower, normally and right after an address changes."""
    _, ann, bob = three_friends(Internet(suite))
    folder = make_folder("album", 10, 1000)
    ann.publish(folder)
    bob.follow("ann", folder)
    bob.wait_for_copy(folder)

    def deliver(name):
        start = time.monotonic()
        ann.put(f"shared/album/{name}", name.encode())
        assert eventually(lambda: bob.get(f"copies/album/{name}")) == name.encode()
        return time.monotonic() - start

    delays = [deliver(f"note{number}") for number in range(20)]
    print(f"a change reached the follower in {statistics.median(delays):.1f} s (median), {max(delays):.1f} s at most")
    for whose, homes in {"origin": [ann], "follower": [bob], "both": [ann, bob]}.items():
        bob.wait_for_route(ann, "direct")
        for home in homes:
            home.network.gateway.change_address()
        print(f"new address ({whose}): the next change arrived after {deliver(whose):.1f} s")


def full_test_relay_share(suite):
    """The download does not wait for the hole. Fast lines let the relay carry more until it is punched."""
    internet = Internet(suite, down_mbit=100, up_mbit=100, loss_percent=0)
    hub = Home(internet, "hub")
    ann, bob = (Home(Router(internet), name) for name in ("ann", "bob"))
    befriend(hub, ann)
    folder = Path("films")
    folder.mkdir()
    (folder / "film").write_bytes(random_bytes("start", 128 * MIB) + random_bytes("end", 128 * MIB))
    ann.publish(folder)
    ann.wait_until_reachable("relayed")

    relay = hub.peers[0].host
    before = relay.bytes_sent()
    befriend(hub, bob)
    befriend(ann, bob)
    bob.find("films", 1)
    bob.assert_download("ann:shared/films", folder)
    share = (relay.bytes_sent() - before) / (256 * MIB)
    print(f"the relay sent {share:.2%} of 256 MiB")
    assert share <= 0.05
