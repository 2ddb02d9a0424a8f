"""What a link between homes reports, and how it heals, when names, prefixes and routers misbehave."""

import time

from harness.processes import eventually, run, wait_until

from machines.homes import Home, befriend, make_folder
from machines.internet import Internet, Router
from machines.names import Names
from machines.test_friends import PEER_PORT
from machines.test_two_homes import RESTART_S, assert_heals, invite, meet, restart_routers, share

INVALID = 2


def reachable_home(internet, names, name):
    """Returns a home with a forwarded port, and its name."""
    router = Router(internet)
    home = Home(router, name)
    router.forward(PEER_PORT, home.peers[0].host)
    return home, names.add(name, router)


def link_of(home):
    [friend] = home.api("GET", "friends")["friends"]
    return friend


def test_late_name_server(suite):
    """The daemons start without a name server. The link then reports its name, also when that disappears."""
    internet = Internet(suite)
    names = Names(internet, is_configured=False)
    ann, name = reachable_home(internet, names, "ann")
    ben = Home(Router(internet), "ben")
    ticket, messages = invite(ann, "--address", name)
    assert f"{name} was not checked" in messages, messages
    names.configure()
    messages = ann.attempt("friend", "invite", "--address", "anne.example.net", status=INVALID).stderr
    assert "anne.example.net does not exist" in messages, messages

    ben.shoal("friend", "add", ticket, "--as", "ann")
    address = ann.network.gateway.address
    seen = f"{name} leads to {address}; the link last worked at {address}; the clocks agree"
    assert link_of(ben)["seen"]["summary"] == seen, link_of(ben)
    assert seen in ben.attempt("friend", "ls").stderr
    names.routers.clear()
    ann.peers[0].kill()
    ben.wait_for_route(ann, "unreachable")

    def check():
        assert f"{name} does not exist. Ask them" in ben.shoal("doctor", "--json", status=None)

    eventually(check)
    ben.peers[0].kill()
    ben.peers[0].start()
    wait_until("the saved record", lambda: link_of(ben)["seen"]["last_address"] == address, 0.5)


def test_name_leads_to_a_carrier(suite):
    """Ann's dynamic DNS reports the address that her router has inside her provider's network."""
    internet = Internet(suite)
    names = Names(internet)
    ann, name = reachable_home(internet, names, "ann")
    ben = Home(Router(internet), "ben")
    ticket, _ = invite(ann, "--address", name)
    ann.peers[0].kill()
    names.redirect(ann.network, "100.64.0.2")
    refusal = ben.attempt("friend", "add", ticket, "--as", "ann", status=None)
    assert refusal.returncode and f"{name} leads to 100.64.0.2" in refusal.stderr, refusal.stderr


def full_test_name_stays_among_friends(suite):
    """Ben stores Ann's name in Kademlia and uses her as a relay, and his friend Cat must learn neither."""
    internet = Internet(suite)
    names = Names(internet)
    ann, name = reachable_home(internet, names, "ann")
    ben, cat = Home(Router(internet), "ben"), Home(internet, "cat")
    for home in (ann, ben, cat):
        home.shoal("cluster", "config", "--audience", "friends")
    ben.shoal("friend", "add", invite(ann, "--address", name)[0], "--as", "ann")
    befriend(cat, ben)
    time.sleep(60)
    askers = {client for router, client in names.queries if router is ann.network}
    assert ben.network.gateway.address in askers and cat.peers[0].host.address not in askers, askers


def full_test_routers_name_with_ipv6(suite):
    """The names lead to routers whose IPv4 is of no use. A new prefix then arrives beside the old one."""
    internet = Internet(suite)
    names = Names(internet)
    routers = [Router(internet, is_symmetric=True) for _ in range(2)]
    for router in routers:
        router.delegate_ipv6()
    ann, ben = Home(routers[0], "ann"), Home(routers[1], "ben")
    ticket, _ = invite(ann, "--address", names.add("ann", routers[0]))
    messages = meet(ann, ben, ticket, "--address", names.add("ben", routers[1]))
    assert messages.count("lacks its machine's IPv6 address") == 2, messages

    old, host = routers[0].ipv6_prefix, ann.peers[0].host
    restart_routers(ann, ben, lambda: routers[0].delegate_ipv6(is_withdrawing=False))
    internet.gateway.ip(f"route delete {old}::/64")
    assert f"{old}::" in host.ip("-6 address show")
    ben.wait_for_route(ann, "unreachable")
    meet(ann, ben, ann.shoal("friend", "invite").strip())
    ben.wait_for_route(ann, "direct")


def full_test_lagging_name(suite):
    """Both routers remember unsolicited packets for a minute, and Ann's name follows her new address late."""
    internet = Internet(suite)
    names = Names(internet)
    routers = [Router(internet, is_accepting=True) for _ in range(2)]
    ann, ben = Home(routers[0], "ann"), Home(routers[1], "ben")
    ticket, _ = invite(ann, "--address", names.add("ann", routers[0]))
    meet(ann, ben, ticket, "--address", names.add("ben", routers[1]))
    share(ann, ben)
    for router in routers:
        router.gateway.set("netfilter/nf_conntrack_udp_timeout", "60")
    names.lag(RESTART_S + 50)
    restart_routers(ann, ben, ann.network.gateway.change_address)
    time.sleep(names.lag_ends - time.monotonic())
    start = time.monotonic()
    assert_heals(ann, ben)
    print(f"that was {time.monotonic() - start:.0f} s after the name")


def chain(suite, *names):
    """Returns sites that each reach only their neighbours."""
    internet = Internet(suite, loss_percent=0)
    sites = []
    for name in names:
        bootstrap = [f"--bootstrap=/ip4/{it.peers[0].host.address}/tcp/{PEER_PORT}" for it in sites[-1:]]
        sites.append(Home(internet, name, *bootstrap))
        for distant in sites[:-2]:
            rule = f"ip saddr {sites[-1].peers[0].host.address} drop"
            with distant.peers[0].host.entered():
                run("nft", f"table ip {name} {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}")
    return sites


def test_chain_of_five(suite):
    sites = chain(suite, "ann", "ben", "cat", "dan", "eve")
    start = time.monotonic()
    sites[0].publish(make_folder("album", 3, 1000))
    sites[-1].find("album", 3)
    print(f"a name crossed five sites in {time.monotonic() - start:.0f} s")
    assert all(site.metric("shoal_catalog_passed_on_bytes_total") for site in sites[1:-1])


def full_test_narrowing_crosses_a_friend(suite):
    """The origin's only neighbour is a friend, which is off while the origin changes its catalog and narrows."""
    ann, ben, cat = chain(suite, "ann", "ben", "cat")
    befriend(ann, ben)
    ann.publish(make_folder("album", 3, 1000))
    cat.find("album", 3)
    ben.peers[0].kill()
    ann.publish(make_folder("diary", 1, 1000))
    ann.shoal("cluster", "config", "--audience", "friends")
    ann.publish(make_folder("letters", 1, 1000))
    ben.peers[0].start()
    wait_until("cat to drop the catalog", lambda: not cat.query("search", "album")["total"], 1)
