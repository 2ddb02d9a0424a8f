//! Sites: private networks behind NAT routers, each router in a namespace of its own.
//!
//! Every site uses the same private range. The peers' bridge acts as the public internet.

use super::{Cable, Cables, PEER_END, PEER_PORT, PEERS, connect, inside, ip};

/// A router's address on its private network.
const GATEWAY: &str = "10.47.0.254";

/// Masquerades outgoing traffic and drops unsolicited packets, as a home router does.
const RULES: &str = "
    add table ip router;
    add chain ip router inbound { type nat hook prerouting priority -100; };
    add chain ip router outbound { type nat hook postrouting priority 100; };
    add chain ip router input { type filter hook input priority 0; };
    add rule ip router outbound oifname wan masquerade;
    add rule ip router input iifname wan drop";

/// How a site's router treats one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nat {
    /// The peer port is forwarded to the node.
    Forwarded,
    /// Outgoing traffic keeps its source port, so hole punching works.
    PortPreserving,
    /// Every outgoing flow gets a random source port, so hole punching fails.
    Symmetric,
}

/// A private network and its router.
#[derive(Clone, Copy, Debug)]
pub struct Site {
    /// The process that holds the router's namespace open.
    router: u32,
}

impl Site {
    /// Replaces the router's public address, which breaks the connections through it.
    pub fn set_address(self, address: &str) -> anyhow::Result<()> {
        inside(self.router, "ip", &["-4", "addr", "flush", "dev", "wan"])?;
        inside(self.router, "ip", &["addr", "add", &format!("{address}/24"), "dev", "wan"])
    }

    /// Moves a node from the peers' bridge to this site.
    pub(in crate::harness) fn attach(self, cable: Cable, nat: Nat) -> anyhow::Result<()> {
        let node = cable.peer_address();
        let rule = match nat {
            Nat::Forwarded => Some(format!(
                "add rule ip router inbound iifname wan meta l4proto {{ tcp, udp }} th dport {PEER_PORT} dnat to {node}"
            )),
            Nat::Symmetric => Some(format!(
                "insert rule ip router outbound oifname wan ip saddr {node} masquerade fully-random"
            )),
            Nat::PortPreserving => None,
        };
        if let Some(rule) = rule {
            inside(self.router, "nft", &[&rule])?;
        }
        let plug = format!("p{}", cable.number);
        ip(&["link", "set", &plug, "netns", &self.router.to_string()])?;
        inside(self.router, "ip", &["link", "set", &plug, "master", "lan", "up"])?;
        inside(cable.holder, "ip", &["route", "add", "default", "via", GATEWAY, "dev", PEER_END])
    }
}

impl Cables {
    /// Creates a site whose router has this public address. All sites must share one /24.
    pub(in crate::harness) fn add_site(&mut self, address: &str) -> anyhow::Result<Site> {
        let router = self.namespace()?;
        connect((&format!("w{router}"), PEERS), (router, "wan"), address)?;
        inside(router, "ip", &["link", "add", "lan", "up", "type", "bridge"])?;
        inside(router, "ip", &["addr", "add", &format!("{GATEWAY}/24"), "dev", "lan"])?;
        inside(router, "sh", &["-c", "echo 1 > /proc/sys/net/ipv4/ip_forward"])?;
        inside(router, "nft", &[RULES])?;
        Ok(Site { router })
    }
}
