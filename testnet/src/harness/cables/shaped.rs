//! A switched network in which every machine has one link, limited in both directions.
//!
//! A host's peer and client traffic share its link, as on a real machine. This process is the client. The switch has
//! its own namespace, because a bridge in the client's would deliver packets without using the client's link.

use std::time::Duration;

use anyhow::{Context, ensure};

use super::{
    Cable, Cables, Emulator, PEER_END, PEERS, WAN_ROUTER, WanLink, has_entered, inside, ip,
};
use crate::harness::wan::{Line, Links};

/// The host parts of the addresses of the client and of `WAN_ROUTER`.
const CLIENT_NUMBER: u8 = 253;
const ROUTER_NUMBER: u8 = 254;

/// The token bucket holds one offloaded 64 KiB packet. A smaller one makes the kernel split packets, which costs CPU.
const BURST_BYTES: &str = "73728";

/// A link drops a packet that would queue for longer.
const QUEUE_MAX: &str = "50ms";

/// The bytes that have crossed a host's link, including packet headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Traffic {
    pub(crate) sent: u64,
    pub(crate) received: u64,
}

/// Owns the namespaces and links. A process can have one at a time.
#[derive(Debug)]
pub(crate) struct ShapedNetwork {
    pub(crate) hosts: Vec<Cable>,
    namespaces: Cables,
    /// The process that holds the switch's namespace open.
    switch: u32,
}

impl ShapedNetwork {
    pub(crate) fn new(hosts: u8, bits_per_second: u64) -> anyhow::Result<Self> {
        Self::with_limit(hosts, Some(bits_per_second))
    }

    /// Creates one host for each line. Peer traffic crosses the lines, and client traffic is not limited.
    pub(crate) fn with_lines(round_trip: Duration, lines: &[Line]) -> anyhow::Result<Self> {
        let mut network = Self::with_limit(u8::try_from(lines.len())?, None)?;
        let router = network.add_router()?;
        let mut links = Links::new(round_trip, Line::symmetric(u64::MAX));
        for (host, line) in network.hosts.iter().zip(lines) {
            links.lines.insert(host.peer_address().parse()?, *line);
            host.route_through(Some(WAN_ROUTER))?;
        }
        network.namespaces.wan = Some(Emulator::with_links(router.holder, links)?);
        Ok(network)
    }

    fn with_limit(hosts: u8, bits_per_second: Option<u64>) -> anyhow::Result<Self> {
        ensure!(has_entered(), "virtual links require a private network namespace");
        let mut namespaces = Cables::default();
        let switch = namespaces.namespace()?;
        inside(switch, "ip", &["link", "add", PEERS, "up", "type", "bridge"])?;
        let mut network = Self { hosts: Vec::new(), namespaces, switch };
        for number in 1..=hosts {
            let holder = network.namespaces.namespace()?;
            network.hosts.push(Cable { number, holder });
        }
        let client = Cable { number: CLIENT_NUMBER, holder: std::process::id() };
        for machine in network.hosts.iter().copied().chain([client]) {
            let port = network.attach(machine)?;
            if let Some(rate) = bits_per_second {
                shape(switch, &port, rate)?;
                shape(machine.holder, PEER_END, rate)?;
            }
        }
        Ok(network)
    }

    /// Routes the peer traffic between one host and the others over `link`.
    pub(crate) fn make_distant(&mut self, index: usize, link: WanLink) -> anyhow::Result<()> {
        let distant = *self.hosts.get(index).context("the distant host does not exist")?;
        let router = self.add_router()?;
        self.namespaces.wan = Some(Emulator::start(router.holder, link)?);
        for host in self.hosts.iter().copied().filter(|host| *host != distant) {
            for (from, to) in [(host, distant), (distant, host)] {
                inside(
                    from.holder,
                    "ip",
                    &["route", "add", &to.peer_address(), "via", WAN_ROUTER],
                )?;
            }
        }
        Ok(())
    }

    /// Creates the namespace for the link emulator.
    fn add_router(&mut self) -> anyhow::Result<Cable> {
        let router = Cable { number: ROUTER_NUMBER, holder: self.namespaces.namespace()? };
        let port = self.attach(router)?;
        // The emulator needs packets that fit the MTU.
        inside(self.switch, "ip", &["link", "set", &port, "gso_max_segs", "1"])?;
        Ok(router)
    }

    /// Returns each host's interface counters.
    pub(crate) fn traffic(&self) -> anyhow::Result<Vec<Traffic>> {
        let read = |host: &Cable| {
            let path = format!("/proc/{}/net/dev", host.holder);
            let traffic = std::fs::read_to_string(&path).ok().as_deref().and_then(parse_traffic);
            traffic.with_context(|| format!("cannot read the link's counters from {path}"))
        };
        self.hosts.iter().map(read).collect()
    }

    /// Returns links that place one node on each host, in order.
    pub(in crate::harness) fn cables(&self) -> Cables {
        let mut cables = Cables::default();
        cables.prepared.extend(self.hosts.iter().rev());
        cables
    }

    /// Connects a machine to the switch, and returns the name of the switch's port.
    fn attach(&self, machine: Cable) -> anyhow::Result<String> {
        let port = format!("p{}", machine.number);
        let netns = machine.holder.to_string();
        let pair =
            ["link", "add", &port, "type", "veth", "peer", "name", PEER_END, "netns", &netns];
        inside(self.switch, "ip", &pair)?;
        inside(self.switch, "ip", &["link", "set", &port, "master", PEERS, "up"])?;
        for address in [machine.peer_address(), machine.client_address()] {
            let address = format!("{address}/24");
            inside(machine.holder, "ip", &["addr", "add", &address, "dev", PEER_END])?;
        }
        inside(machine.holder, "ip", &["link", "set", PEER_END, "up"])?;
        Ok(port)
    }
}

impl Cable {
    /// Returns whether a process runs in this host's namespace.
    pub(crate) fn hosts(self, pid: u32) -> bool {
        let namespace = |pid: u32| std::fs::read_link(format!("/proc/{pid}/ns/net")).ok();
        namespace(pid) == namespace(self.holder)
    }
}

impl Drop for ShapedNetwork {
    fn drop(&mut self) {
        // The kernel destroys namespaces in the background, and the next network needs this name at once.
        drop(ip(&["link", "del", PEER_END]));
    }
}

/// Limits what an interface in the namespace of process `holder` sends.
fn shape(holder: u32, interface: &str, bits_per_second: u64) -> anyhow::Result<()> {
    let rate = format!("{bits_per_second}bit");
    let place = ["qdisc", "add", "dev", interface, "root"];
    let bucket = ["tbf", "rate", &rate, "burst", BURST_BYTES, "latency", QUEUE_MAX];
    inside(holder, "tc", &[place.as_slice(), &bucket].concat())
}

/// Finds the link in `/proc/net/dev`, whose lines have eight receive counters and then the transmit counters.
fn parse_traffic(table: &str) -> Option<Traffic> {
    let mut rows = table.lines().filter_map(|line| line.split_once(':'));
    let (_, counters) = rows.find(|(name, _)| name.trim() == PEER_END)?;
    let counter = |column: usize| counters.split_whitespace().nth(column)?.parse::<u64>().ok();
    Some(Traffic { sent: counter(8)?, received: counter(0)? })
}

#[cfg(test)]
mod tests {
    use super::{Traffic, parse_traffic};

    #[test]
    fn counters_come_from_the_shaped_interface() {
        let loopback = "    lo: 5 1 0 0 0 0 0 0 5 1 0 0 0 0 0 0\n";
        let table = format!("{loopback}  peer:12015882 237 0 0 0 0 0 0 14902 225 0 0 0 0 0 0\n");
        assert_eq!(parse_traffic(&table), Some(Traffic { sent: 14_902, received: 12_015_882 }));
        assert_eq!(parse_traffic(loopback), None);
    }
}
