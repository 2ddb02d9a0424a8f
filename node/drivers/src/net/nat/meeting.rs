//! Connects two peers behind closed routers, without a third one.
//!
//! A router admits packets from an address to which it has just sent one. In each *round*, both
//! peers therefore send from their punch port to the other's, and dial a few seconds later.
//!
//! A router that accepts unsolicited packets for itself remembers them for 30 s, and meanwhile
//! gives the outgoing flow another port. So the first packet expires before it reaches the other
//! router, and rounds follow the wall clock with over 30 s of silence between them. Other routers
//! need no agreement between the clocks.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::collections::BTreeSet;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use futures::future::select_ok;
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use protocol_base::address::is_public_ip;
use socket2::{Domain, Socket, Type};

use crate::net::addresses::{ip_of, is_relayed};

/// The schedule's unit. A flow that is refreshed this often stays open.
pub(in crate::net) const SLOT: Duration = Duration::from_secs(15);
const SLOTS_PER_ROUND: u64 = 3;

/// After this long, a peer still opens its router in every round, but dials only in some.
const BACK_OFF_AFTER: Duration = Duration::from_secs(600);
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

/// The resolver repeats a lost query after 5 s.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(7);

/// When a second lookup starts. The router must be open before the other peer dials, 3 s into the
/// round, so a round cannot wait for the resolver to repeat a lost query.
const SECOND_LOOKUP_DELAY: Duration = Duration::from_secs(1);

/// What a peer does in one slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::net) enum Step {
    Rest,
    Open,
    OpenAndDial,
}

/// Returns the step for a slot since the Unix epoch, for a peer that has been missing for `elapsed`.
pub(in crate::net) fn step(slot: u64, elapsed: Duration, is_waiting: bool) -> Step {
    let round = slot / SLOTS_PER_ROUND;
    let starts_round = slot.is_multiple_of(SLOTS_PER_ROUND);
    let is_slow_dial = starts_round && round.is_multiple_of(ROUNDS_PER_SLOW_DIAL);
    if is_waiting {
        if elapsed < WAIT_BEFORE_DIALLING {
            Step::Open
        } else if (round + 1).is_multiple_of(ROUNDS_PER_REST) {
            Step::Rest
        } else if is_slow_dial {
            Step::OpenAndDial
        } else {
            Step::Open
        }
    } else if elapsed.is_zero() || is_slow_dial || (starts_round && elapsed < BACK_OFF_AFTER) {
        Step::OpenAndDial
    } else if starts_round {
        Step::Open
    } else {
        Step::Rest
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
    let mut found = BTreeSet::new();
    for host in hosts {
        let lookup = || {
            let target = (host.clone(), port);
            async move { tokio::net::lookup_host(target).await.map(Vec::from_iter) }
        };
        found.extend(first_answer([lookup(), lookup()]).await);
    }
    found
        .retain(|at| is_public_ip(at.ip()) && !at.ip().is_unspecified() && !at.ip().is_multicast());
    found.into_iter().take(TARGETS_MAX).collect()
}

/// Runs the first lookup, and the second too if that one is slow or fails.
async fn first_answer<F>([first, second]: [F; 2]) -> Vec<SocketAddr>
where
    F: Future<Output = io::Result<Vec<SocketAddr>>>,
{
    let after = |delay: Duration, lookup: F| {
        Box::pin(async move {
            tokio::time::sleep(delay).await;
            lookup.await
        })
    };
    let either = select_ok([after(Duration::ZERO, first), after(SECOND_LOOKUP_DELAY, second)]);
    match tokio::time::timeout(LOOKUP_TIMEOUT, either).await {
        Ok(Ok((addresses, _))) => addresses,
        Ok(Err(_)) | Err(_) => Vec::new(),
    }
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

    use super::{SLOT, Step, first_answer, public_hosts, step};

    #[tokio::test(start_paused = true)]
    async fn a_lost_dns_query_does_not_hold_up_a_round() {
        let lookup = async |seconds: u16| {
            tokio::time::sleep(Duration::from_secs(seconds.into())).await;
            Ok(vec![([203, 0, 113, 1], seconds).into()])
        };
        assert_eq!(first_answer([lookup(5), lookup(0)]).await[0].port(), 0);
        assert_eq!(first_answer([lookup(5), lookup(60)]).await[0].port(), 5);
        assert!(first_answer([lookup(60), lookup(60)]).await.is_empty());
    }

    #[test]
    fn rounds_leave_routers_time_to_forget_and_only_a_waiting_peer_fills_the_gaps() {
        let slots = |seconds, is_waiting| -> String {
            let letter = |slot| match step(slot, Duration::from_secs(seconds), is_waiting) {
                Step::Rest => '.',
                Step::Open => 'o',
                Step::OpenAndDial => 'D',
            };
            (36..49).map(letter).collect()
        };
        assert_eq!(SLOT.as_secs(), 15);
        assert_eq!(slots(0, false), "DDDDDDDDDDDDD");
        assert_eq!(slots(1, false), "D..D..D..D..D");
        assert_eq!(slots(600, false), "D..o..o..o..D");
        assert_eq!(slots(0, true), "ooooooooooooo");
        assert_eq!(slots(600, true), "Doooooooo...D");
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
