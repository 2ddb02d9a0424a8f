"""Two homes link as docs/using/friends.md says, with no third machine. Lines are those of `test_friends`."""

import json
import time
from pathlib import Path

from harness.files import MIB, digest, random_bytes
from harness.processes import eventually, run

from machines.homes import Home, befriend, make_folder
from machines.internet import Internet, Router
from machines.names import Names
from machines.test_friends import PEER_PORT, UNRESERVED
from machines.test_upgrade import released

UNAVAILABLE = 6
RESTART_S = 15
# How long Ben takes to send the reply to Ann.
MESSAGE_S = 5


def invite(home, *flags):
    """Returns the ticket and the messages."""
    result = home.attempt("friend", "invite", "--as", "ben", *flags)
    return result.stdout.strip(), result.stderr


def paste(home, *arguments):
    """Runs the last command of a link, and returns its messages."""
    start = time.monotonic()
    result = home.attempt(*arguments)
    print(f"the link was up {time.monotonic() - start:.1f} s after the last paste")
    return result.stderr


def meet(ann, ben, ticket, *flags):
    program, *arguments = ben.shoal("friend", "add", ticket, "--as", "ann", *flags, status=UNAVAILABLE).split()
    assert program == "shoal"
    time.sleep(MESSAGE_S)
    return paste(ann, *arguments)


def share(ann, ben):
    """Ben searches, downloads and follows a folder with a file of 8 MiB."""
    ann.shoal("cluster", "config", "--audience", "friends")
    folder = make_folder("album", 3, 8 * MIB)
    ann.publish(folder)
    ben.find("album", 3)
    ben.assert_download("ann:shared/album", folder)
    ben.follow("ann", folder)
    ben.wait_for_copy(folder)
    ann.wait_for_route(ben, "direct")


def restart_routers(ann, ben, change=None):
    with ann.network.restarting(), ben.network.restarting():
        time.sleep(RESTART_S)
        if change:
            change()


def assert_heals(ann, ben):
    start = time.monotonic()
    name = f"note-{start}"
    ann.put(f"shared/album/{name}", b"new")
    assert eventually(lambda: ben.get(f"copies/album/{name}")) == b"new"
    print(f"a change arrived {time.monotonic() - start:.1f} s after the routers were back")


def full_test_ipv6_firewalls(suite):
    """IPv4 is of no use, because both routers change ports. Without names, a new prefix breaks the link."""
    internet = Internet(suite)
    routers = [Router(internet, is_symmetric=True) for _ in range(2)]
    for router in routers:
        router.delegate_ipv6()
    ann, ben = Home(routers[0], "ann"), Home(routers[1], "ben")
    ticket, messages = invite(ann)
    assert "when your provider changes it" in messages, messages
    assert "address of either home changes" in meet(ann, ben, ticket)
    share(ann, ben)
    restart_routers(ann, ben)
    assert_heals(ann, ben)

    restart_routers(ann, ben, ann.network.delegate_ipv6)
    ben.wait_for_route(ann, "unreachable")
    findings = ben.shoal("doctor", "--json", status=None)
    assert "an address may have changed" in findings, findings
    ticket = ann.shoal("friend", "invite").strip()
    meet(ann, ben, ticket)
    ben.wait_for_route(ann, "direct")


def closed_routers(suite, size, is_accepting):
    """Ann names her home in the invitation, and Ben in setup. The commands run on the last machine of each home."""
    internet = Internet(suite)
    names = Names(internet)
    routers = [Router(internet, is_accepting=is_accepting) for _ in range(2)]
    ann = Home(routers[0], "ann", size=size)
    ben = Home(routers[1], "ben", f"--announce={names.add('ben', routers[1])}", size=size)
    for home in (ann, ben):
        home.peers.reverse()
    ticket, messages = invite(ann, "--address", names.add("ann", routers[0]))
    assert "This invitation has" not in messages, messages
    assert not meet(ann, ben, ticket)
    assert [home.query("friend", "invites")["invites"] for home in (ann, ben)] == [[], []]
    share(ann, ben)
    restart_routers(ann, ben, ann.network.gateway.change_address)
    assert_heals(ann, ben)
    return ann, ben


def test_closed_routers(suite):
    closed_routers(suite, size=1, is_accepting=True)


def full_test_three_machines_behind_dropping_routers(suite):
    closed_routers(suite, size=3, is_accepting=False)


def full_test_three_machines_behind_accepting_routers(suite):
    ann, ben = closed_routers(suite, size=3, is_accepting=True)
    # With the same addresses, the routers remember the packets of the broken connections.
    restart_routers(ann, ben)
    assert_heals(ann, ben)


def full_test_forwarded_port(suite):
    internet = Internet(suite)
    router = Router(internet, is_symmetric=True)
    name = Names(internet).add("ann", router)
    ann, ben = Home(router, "ann"), Home(Router(internet, is_symmetric=True), "ben")
    router.forward(PEER_PORT, ann.peers[0].host)
    ticket, messages = invite(ann)
    assert "only private addresses" in messages and "--address" in messages, messages
    messages = ben.attempt("friend", "add", ticket, "--as", "ann", status=UNAVAILABLE).stderr
    assert "shoal friend invite --address" in messages, messages

    ticket, _ = invite(ann, "--address", name)
    assert not paste(ben, "friend", "add", ticket, "--as", "ann")
    share(ann, ben)
    restart_routers(ann, ben, router.gateway.change_address)
    assert_heals(ann, ben)


def full_test_upnp_with_a_name(suite):
    internet = Internet(suite, subnet=UNRESERVED)
    router = Router(internet, is_symmetric=True)
    router.start_upnp()
    name = Names(internet).add("ann", router)
    ann, ben = (Home(router, "ann", "--upnp"), Home(Router(internet, is_symmetric=True), "ben"))
    ann.wait_until_reachable("direct")
    assert "when your provider changes it" in invite(ann)[1]

    ticket, _ = invite(ann, "--address", name)
    assert not paste(ben, "friend", "add", ticket, "--as", "ann")
    share(ann, ben)
    restart_routers(ann, ben, router.gateway.change_address)
    assert_heals(ann, ben)


def full_test_released_friends(suite):
    """The last release redeems a ticket with a name, and invites a home behind a closed router."""
    daemon = released(suite, "SHOAL_RELEASED")
    internet = Internet(suite)
    router = Router(internet)
    name = Names(internet).add("ann", router)
    ann = Home(router, "ann", f"--announce={name}")
    router.forward(PEER_PORT, ann.peers[0].host)
    guest = Home(Router(internet), "guest", program=daemon)
    host = Home(internet, "host", program=daemon)
    befriend(ann, guest)
    befriend(host, ann)
    for origin, readers in {ann: [guest, host], guest: [ann], host: [ann]}.items():
        folder = make_folder(f"from{origin.name}", 2, 1000)
        origin.publish(folder)
        for reader in readers:
            reader.find(folder.name, 2)
            reader.assert_download(f"{origin.name}:shared/{folder}", folder)


def full_test_offline_friend(suite):
    """A rented server sends nothing to the private addresses of a friend that has gone, unless they were announced."""
    internet = Internet(suite)
    server, ben = Home(internet, "server"), Home(Router(internet), "ben", "--announce=10.1.2.3")
    ticket, messages = invite(server)
    assert "This invitation has" not in messages, messages
    ben.shoal("friend", "add", ticket, "--as", "server")
    server.wait_for_route(ben, "direct")
    with server.peers[0].host.entered():
        counters = "ip daddr 192.168.0.0/16 counter; ip daddr 10.1.2.3 counter"
        chain = f"chain out {{ type filter hook output priority 0; {counters}; }}"
        run("nft", f"table ip scan {{ {chain}; }}")
        ben.peers[0].kill()
        server.wait_for_route(ben, "unreachable")
        time.sleep(20)
        rules = json.loads(run("nft", "--json", "list table ip scan").stdout)["nftables"][-2:]
    private, announced = (it["rule"]["expr"][-1]["counter"]["packets"] for it in rules)
    assert private == 0 and announced > 0, rules


def full_test_punched_throughput(suite):
    """Prints the share of a 10 Mbit/s uplink that a download gets. The homes give their IP addresses."""
    internet = Internet(suite, down_mbit=50, up_mbit=10, loss_percent=0)
    ann, ben = (Home(Router(internet), name) for name in ("ann", "ben"))
    ticket, _ = invite(ann, "--address", ann.network.gateway.address)
    meet(ann, ben, ticket, "--address", ben.network.gateway.address)
    film = Path("films/film")
    film.parent.mkdir()
    film.write_bytes(random_bytes("film", 48 * MIB))
    ann.publish(film.parent)
    ben.find("films", 1)
    start = time.monotonic()
    ben.shoal("download", "ann:shared/films/film", "-o", "copy")
    print(f"the download used {48 * MIB * 8 / (time.monotonic() - start) / 10**7:.3f} of the uplink")
    assert digest(Path("copy")) == digest(film)
