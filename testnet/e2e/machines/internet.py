"""A closed internet of network namespaces, with home routers, on the link emulator of `testnet`."""

import itertools
import json
import socket
import struct
from contextlib import contextmanager
from pathlib import Path

from harness.namespaces import Namespace, prepare_namespaces
from harness.processes import run

# This range is reserved for documentation.
PUBLIC = "203.0.113"
# Every home uses the same private network, so a friend's private address is also one's own.
PRIVATE = "192.168.1"
ROUND_TRIP_MS = 40

NETLINK_NETFILTER = 12
# The request of `conntrack -F`: IPCTNL_MSG_CT_DELETE without attributes, with an acknowledgement.
FLUSH_FLOWS = struct.pack("IHHII4x", 20, 0x102, 5, 1, 0)

# miniupnpd fills the three empty chains.
FIREWALL = """
table inet filter {
    chain miniupnpd {}
    chain prerouting_miniupnpd {}
    chain postrouting_miniupnpd {}
    chain input { type filter hook input priority 0; iifname eth0 meta l4proto != icmpv6 %s; }
    chain forward { type filter hook forward priority 0; iifname eth0 meta nfproto ipv6 ct state new drop; }
    chain prerouting { type nat hook prerouting priority -100; jump prerouting_miniupnpd; }
    chain postrouting { type nat hook postrouting priority 100; oifname eth0 meta nfproto ipv4 masquerade %s; }
}
"""
UPNP_SETTINGS = f"""
ext_ifname=eth0
listening_ip=switch
secure_mode=yes
uuid=00000000-0000-4000-8000-000000000001
allow 1024-65535 {PRIVATE}.0/24 1024-65535
deny 0-65535 0.0.0.0/0 0-65535
"""


class Network:
    """A switch in the namespace of its gateway."""

    def __init__(self, suite, gateway, subnet, prefix_length):
        self.suite = suite
        self.gateway = gateway
        self.gateway_address = f"{subnet}.1"
        self.prefix_length = prefix_length
        self.hosts = []
        self.ipv6_prefix = None
        self.addresses = (f"{subnet}.{number}" for number in range(10, 255))
        # Without a hardware address of its own, a bridge changes it as ports come and go.
        gateway.ip("link add switch up address 02:00:00:00:00:01 type bridge mcast_snooping 0")
        gateway.ip(f"address add {self.gateway_address}/24 dev switch")


class Host(Namespace):
    def __init__(self, network):
        super().__init__()
        self.network = network
        network.gateway.ip(f"link add {self.name} up master switch type veth peer name eth0 netns {self.name}")
        # The emulator needs packets that fit the MTU, and IPv6 would bypass it.
        self.ip("link set eth0 gso_max_segs 1 addrgenmode none")
        self.ip("link set eth0 up")
        self.take_address()
        network.hosts.append(self)
        if network.ipv6_prefix:
            self.use_ipv6(network.ipv6_prefix)

    def use_ipv6(self, prefix, is_withdrawing=True):
        """Takes a stable address, and a temporary one from which it prefers to send, as a desktop does."""
        number = self.address.split(".")[-1]
        self.set("ipv6/conf/eth0/accept_dad", "0")
        self.set("ipv6/conf/eth0/use_tempaddr", "2")
        if is_withdrawing:
            self.ip("-6 address flush dev eth0")
        self.ip(f"address replace fe80::{number}/64 dev eth0")
        self.ip(f"address add {prefix}::{number}/64 dev eth0 mngtmpaddr valid_lft 86400 preferred_lft 86400")
        self.ip("-6 route replace default via fe80::1 dev eth0")

    def take_address(self):
        self.address = next(self.network.addresses)
        self.ip("address flush dev eth0")
        self.ip(f"address add {self.address}/{self.network.prefix_length} dev eth0")
        self.ip(f"route replace default via {self.network.gateway_address} dev eth0 onlink")

    def change_address(self):
        old = self.address
        self.take_address()
        # Otherwise connections to a forwarded port would continue at the old address.
        # Unlike `neighbour flush`, this does not fail if traffic keeps creating entries.
        self.network.gateway.ip(f"neighbour replace {old} dev switch nud failed")

    def unplug(self):
        self.network.gateway.ip(f"link set {self.name} nomaster")

    def plug_in(self):
        self.network.gateway.ip(f"link set {self.name} master switch")

    def bytes_sent(self):
        return json.loads(self.ip("-json -statistics link show eth0"))[0]["stats64"]["tx"]["bytes"]


class Internet(Network):
    """Every host has a public address and a line of its own."""

    def __init__(self, suite, down_mbit=20, up_mbit=3, loss_percent=1, subnet=PUBLIC):
        prepare_namespaces()
        super().__init__(suite, Namespace(), subnet, 32)
        line = [f"--down-bits-per-second={down_mbit * 10**6}", f"--up-bits-per-second={up_mbit * 10**6}"]
        line += [f"--loss-ppm={loss_percent * 10**4}", f"--round-trip-ms={ROUND_TRIP_MS}"]
        with self.gateway.entered():
            # Hosts must not discover each other through multicast.
            run("nft", "table bridge filter { chain forward { type filter hook forward priority 0; policy drop; }; }")
            emulator = suite.start("emulator", "testnet", "emulate", *line, TESTNET_OWN_NETWORK="1")
            emulator.wait_until("open its sockets", lambda: run("ss", "--raw", "--all", "--no-header").stdout)


class Router(Network):
    """A LAN behind NAT. A symmetric router gives each flow a random port, which defeats hole punching.

    An accepting router has no firewall for itself. It remembers an unsolicited packet, and then changes the port of
    the flow that would have matched it.
    """

    ipv6_prefixes = (f"2001:db8:{number}" for number in itertools.count(1))

    def __init__(self, internet, is_symmetric=False, is_accepting=False):
        super().__init__(internet.suite, Host(internet), PRIVATE, 24)
        self.upnp = None
        self.gateway.set("ipv4/ip_forward", "1")
        with self.gateway.entered():
            run("nft", FIREWALL % ("accept" if is_accepting else "drop", "fully-random" if is_symmetric else ""))

    def forward(self, port, host):
        rule = f"iifname eth0 meta l4proto {{ tcp, udp }} th dport {port} dnat ip to {host.address}"
        with self.gateway.entered():
            run("nft", f"add rule inet filter prerouting {rule}")

    def delegate_ipv6(self, is_withdrawing=True):
        """Gives the LAN a new prefix behind a stateful firewall. The kernel forwards IPv6, without delay or loss."""
        self.ipv6_prefix = next(self.ipv6_prefixes)
        provider = self.gateway.network.gateway
        uplink = f"fe80::{self.gateway.address.split('.')[-1]}"
        for router in (provider, self.gateway):
            router.set("ipv6/conf/all/forwarding", "1")
            router.ip("address replace fe80::1/64 dev switch nodad")
        self.gateway.ip(f"address replace {uplink}/64 dev eth0 nodad")
        self.gateway.ip("-6 route replace default via fe80::1 dev eth0")
        self.gateway.ip(f"route add {self.ipv6_prefix}::/64 dev switch")
        provider.ip(f"route add {self.ipv6_prefix}::/64 via {uplink} dev switch")
        for host in self.hosts:
            host.use_ipv6(self.ipv6_prefix, is_withdrawing)

    @contextmanager
    def restarting(self):
        """Is offline during the block, and forgets its flows and UPnP mappings."""
        self.gateway.unplug()
        if self.upnp:
            self.upnp.kill()
        yield
        with self.gateway.entered(), socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER) as netlink:
            run("nft", "flush chain inet filter prerouting_miniupnpd")
            netlink.send(FLUSH_FLOWS)
            assert netlink.recv(100)[16:20] == bytes(4), "cannot flush the flows"
        self.gateway.plug_in()
        if self.upnp:
            self.start_upnp()

    def start_upnp(self):
        name = f"miniupnpd-{self.gateway.name}"
        Path(f"{name}.conf").write_text(UPNP_SETTINGS)
        with self.gateway.entered():
            Path(f"{name}.pid").unlink(missing_ok=True)
            self.upnp = self.suite.start(name, "miniupnpd", "-d", "-f", f"{name}.conf", "-P", f"{name}.pid")
            self.upnp.wait_until("listen", lambda: ":1900" in run("ss", "--udp", "--listening", "--numeric").stdout)

    def forwarded_ports(self):
        """Returns the private ports that UPnP has opened."""
        with self.gateway.entered():
            listing = json.loads(run("nft", "--json", "list chain inet filter prerouting_miniupnpd").stdout)
        rules = [item["rule"]["expr"] for item in listing["nftables"] if "rule" in item]
        return {part["dnat"]["port"] for rule in rules for part in rule if "dnat" in part}
