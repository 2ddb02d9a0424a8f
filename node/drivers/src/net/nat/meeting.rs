//! Connects two peers behind closed routers, without a third one.
//!
//! A router admits packets from an address to which it has just sent one. In each *round*, both
//! peers therefore send from their punch port to the other's, and dial a few seconds later.
//!
//! A router that accepts unsolicited packets for itself remembers them for 30 or 60 s, and meanwhile
//! gives the outgoing flow another port. So the first packet expires before it reaches the other
//! router, and rounds follow the wall clock with enough silence between them. Other routers need no
//! agreement between the clocks.

use std::collections::BTreeSet;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use protocol_base::address::is_public_ip;
use socket2::{Domain, Socket, Type};

use crate::net::addresses::{ip_of, is_relayed};
use crate::net::resolver;

/// The schedule's unit. A flow that is refreshed this often stays open.
pub(in crate::net) const SLOT: Duration = Duration::from_secs(15);
const SLOTS_PER_ROUND: u64 = 3;

/// After this long, a friend uses IPv4 only in every second round. While a name still leads to the old
/// address, one side's packets are unsolicited, and a round after 45 s would keep them remembered.
const FRIEND_BACK_OFF_AFTER: Duration = Duration::from_secs(35);
/// The same for an inviter, whose packets the waiting peer's router always expects.
const INVITER_BACK_OFF_AFTER: Duration = Duration::from_secs(600);

/// A waiting peer dials in one of this many rounds.
const ROUNDS_PER_SLOW_DIAL: u64 = 4;

/// A waiting peer does not dial at first, which could spoil the other's first round. Later it does,
/// because the first packet cannot open the outer one of two routers.
const WAIT_BEFORE_DIALLING: Duration = Duration::from_secs(120);

/// A waiting peer skips one in this many rounds, so that its router can forget a wrong port.
const ROUNDS_PER_REST: u64 = 16;

/// The time to live of the first IPv4 packet: through the home's router, and no further.
const OPENING_TTL: u32 = 2;

/// The hosts of one peer, and the addresses of all of them, that a round uses.
const TARGETS_MAX: usize = 4;

/// A peer's part in a meeting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::net) enum Part {
    Friend,
    Inviter,
    /// The invited peer, whose inviter may not have started yet.
    Waiting,
}

/// What a peer does in one slot. Over IPv6, every step but `Rest` dials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::net) enum Step {
    Rest,
    OnlyIpv6,
    Open,
    OpenAndDial,
}

/// Returns the step for a slot since the Unix epoch, for a peer that has been missing for `elapsed`.
pub(in crate::net) fn step(slot: u64, elapsed: Duration, part: Part) -> Step {
    let round = slot / SLOTS_PER_ROUND;
    let starts_round = slot.is_multiple_of(SLOTS_PER_ROUND);
    let back_off_after = match part {
        Part::Friend => FRIEND_BACK_OFF_AFTER,
        Part::Inviter => INVITER_BACK_OFF_AFTER,
        Part::Waiting if elapsed < WAIT_BEFORE_DIALLING => return Step::Open,
        Part::Waiting if (round + 1).is_multiple_of(ROUNDS_PER_REST) => return Step::Rest,
        Part::Waiting => {
            let is_dialling = starts_round && round.is_multiple_of(ROUNDS_PER_SLOW_DIAL);
            return if is_dialling { Step::OpenAndDial } else { Step::Open };
        }
    };
    let uses_ipv4 = round.is_multiple_of(2) || elapsed < back_off_after;
    match (starts_round, uses_ipv4) {
        _ if elapsed.is_zero() => Step::OpenAndDial,
        (true, true) => Step::OpenAndDial,
        (true, false) => Step::OnlyIpv6,
        (false, _) => Step::Rest,
    }
}

/// Returns the names and public IP addresses among a peer's addresses.
pub(in crate::net) fn public_hosts(addresses: &[Multiaddr]) -> Vec<String> {
    let host = |address: &Multiaddr| match address.iter().next() {
        Some(Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name)) => {
            Some(name.into_owned())
        }
        _ => ip_of(address).filter(|ip| is_public_ip(*ip)).map(|ip| ip.to_string()),
    };
    addresses.iter().filter(|at| !is_relayed(at)).filter_map(host).take(TARGETS_MAX).collect()
}

/// Returns the public addresses of `hosts`.
pub(in crate::net) async fn resolve(hosts: &[String], port: u16) -> Vec<SocketAddr> {
    let answers =
        futures::future::join_all(hosts.iter().map(|it| resolver::addresses_of(it))).await;
    let mut found =
        BTreeSet::from_iter(answers.concat().into_iter().map(|ip| SocketAddr::new(ip, port)));
    found
        .retain(|at| is_public_ip(at.ip()) && !at.ip().is_unspecified() && !at.ip().is_multicast());
    found.into_iter().take(TARGETS_MAX).collect()
}

/// Sends the packet that opens this home's IPv4 router for `to`, from the punch port.
pub(in crate::net) fn open_router(punch_port: u16, to: SocketAddr) -> io::Result<()> {
    // libp2p does not share its socket. Linux lets a second one have the same port on the broadcast
    // address, and sends its packets from the interface's address.
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&SocketAddr::from((Ipv4Addr::BROADCAST, punch_port)).into())?;
    socket.set_ttl_v4(OPENING_TTL)?;
    socket.send_to(&[0], &to.into()).map(drop)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Part::{Friend, Inviter, Waiting};
    use super::{SLOT, Step, public_hosts, step};

    #[test]
    fn rounds_leave_routers_time_to_forget_and_only_a_waiting_peer_fills_the_gaps() {
        let slots = |seconds, part| -> String {
            let letter = |slot| match step(slot, Duration::from_secs(seconds), part) {
                Step::Rest => '.',
                Step::OnlyIpv6 => '6',
                Step::Open => 'o',
                Step::OpenAndDial => 'D',
            };
            (36..49).map(letter).collect()
        };
        assert_eq!(SLOT.as_secs(), 15);
        assert_eq!(slots(0, Friend), "DDDDDDDDDDDDD");
        assert_eq!([slots(1, Friend), slots(599, Inviter)], ["D..D..D..D..D"; 2]);
        for late in [slots(35, Friend), slots(86_400, Friend), slots(600, Inviter)] {
            assert_eq!(late, "D..6..D..6..D");
        }
        assert_eq!(slots(0, Waiting), "ooooooooooooo");
        assert_eq!(slots(600, Waiting), "Doooooooo...D");
    }

    #[test]
    fn private_and_relayed_addresses_are_not_met() {
        let addresses = [
            "/dns/a.example.net/tcp/1",
            "/ip4/192.168.1.2/tcp/1",
            "/ip4/203.0.113.1/tcp/1/p2p-circuit",
            "/ip6/2001:db8::1/tcp/1",
        ];
        let hosts = public_hosts(&addresses.map(|text| text.parse().unwrap()));
        assert_eq!(hosts, ["a.example.net", "2001:db8::1"]);
    }
}
