//! Emulates slow, distant links between nodes, without the kernel's netem.
//!
//! Nodes route peer traffic to a network namespace in which the kernel forwards nothing. A thread
//! there reads each IP packet, holds it as the links would, and sends it on. TCP and QUIC run end
//! to end, so their windows and congestion control see the real delay and the real losses.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::time::Duration;

use anyhow::{Context, ensure};
use protocol_base::Prng;
use rustix::net::{
    AddressFamily, SendFlags, SocketFlags, SocketType, eth, ipproto, sendto, socket_with, sockopt,
};
use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::cables::{has_entered, in_namespace};

/// A link drops a packet that would queue for longer, as a home router does.
const QUEUE_MAX: Duration = Duration::from_millis(200);
/// Holds the packets that arrive while the thread is not scheduled.
const SOCKET_BUFFER_BYTES: usize = 4 << 20;
const MTU: usize = 1_500;
const IP_HEADER_BYTES: usize = 20;
/// Like a provider's first router, the emulator drops a packet whose time to live has run out.
const TTL_OFFSET: usize = 8;

/// The link between each node and the rest of the network.
#[derive(Clone, Copy, Debug)]
pub struct WanLink {
    /// The round trip between any two nodes while their links are idle.
    pub round_trip: Duration,
    /// The rate in each direction, including IP headers.
    pub bits_per_second: u64,
}

/// One host's connection to the internet. Rates include IP headers.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Line {
    /// Rate of the downlink.
    #[arg(long)]
    pub down_bits_per_second: u64,
    /// Rate of the uplink.
    #[arg(long)]
    pub up_bits_per_second: u64,
    /// Packets that the uplink loses at random, per million.
    #[arg(long)]
    pub loss_ppm: u64,
}

impl Line {
    /// Returns a line that loses packets only when its queue is full.
    pub(crate) const fn symmetric(rate: u64) -> Self {
        Self { down_bits_per_second: rate, up_bits_per_second: rate, loss_ppm: 0 }
    }

    /// Puts every host that routes through this process's namespace on such a line. Returns only on failure.
    pub fn emulate(self, round_trip: Duration) -> anyhow::Result<()> {
        ensure!(has_entered(), "the link emulator requires a private network namespace");
        let _emulator = Emulator::with_links(std::process::id(), Links::new(round_trip, self))?;
        loop {
            std::thread::park();
        }
    }
}

/// The forwarding thread. It stops when this is dropped.
#[derive(Debug)]
pub(super) struct Emulator {
    round_trip: watch::Sender<Duration>,
}

impl Emulator {
    /// Starts forwarding in the namespace of process `holder`.
    pub(super) fn start(holder: u32, link: WanLink) -> anyhow::Result<Self> {
        Self::with_links(holder, Links::new(link.round_trip, Line::symmetric(link.bits_per_second)))
    }

    pub(super) fn with_links(holder: u32, links: Links) -> anyhow::Result<Self> {
        for line in links.lines.values().chain([&links.default_line]) {
            let rate = line.down_bits_per_second.min(line.up_bits_per_second);
            ensure!(rate > 0, "the link rate must not be zero");
        }
        let (input, output) = in_namespace(holder, || {
            // A new namespace can inherit this setting from the host.
            std::fs::write("/proc/sys/net/ipv4/ip_forward", "0")?;
            let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
            let input =
                socket_with(AddressFamily::PACKET, SocketType::DGRAM, flags, Some(eth::IP))?;
            let output =
                socket_with(AddressFamily::INET, SocketType::RAW, flags, Some(ipproto::RAW))?;
            sockopt::set_socket_recv_buffer_size(&input, SOCKET_BUFFER_BYTES)?;
            sockopt::set_socket_send_buffer_size(&output, SOCKET_BUFFER_BYTES)?;
            Ok((input, output))
        })
        .context("cannot open the link emulator's sockets")?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let input = {
            let _context = runtime.enter();
            // Tokio only waits for and receives datagrams, which works on a packet socket too.
            UdpSocket::from_std(input.into())?
        };
        let (round_trip, changes) = watch::channel(links.round_trip);
        std::thread::spawn(move || runtime.block_on(forward(links, changes, input, output)));
        Ok(Self { round_trip })
    }

    pub(super) fn set_round_trip(&self, round_trip: Duration) {
        self.round_trip.send_replace(round_trip);
    }
}

async fn forward(
    mut links: Links,
    mut round_trip: watch::Receiver<Duration>,
    input: UdpSocket,
    output: OwnedFd,
) {
    let mut buffer = [0; MTU];
    loop {
        let next = links.next_due();
        // A busy emulator wakes on its timer only, and so works in batches.
        let is_idle = next.is_none_or(|at| at > Instant::now() + Duration::from_millis(1));
        tokio::select! {
            biased; // stop first; the rest is handled together below
            changed = round_trip.changed() => match changed {
                Ok(()) => links.round_trip = *round_trip.borrow(),
                Err(_) => return,
            },
            () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
            _ = input.readable(), if is_idle => {}
        }
        while let Ok(bytes) = input.try_recv(&mut buffer) {
            links.send(Instant::now(), buffer[..bytes].to_vec());
        }
        while let Some(mut packet) = links.deliver(Instant::now()) {
            complete_checksum(&mut packet);
            let to = SocketAddrV4::new(address(&packet, Side::Destination), 0);
            // A packet that cannot be sent is lost, as on any network.
            sendto(&output, &packet, SendFlags::empty(), &to).ok();
        }
    }
}

/// An end of a packet's path. The value is the offset of its address in the IP header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    Source = 12,
    Destination = 16,
}

fn address(packet: &[u8], side: Side) -> Ipv4Addr {
    let at = side as usize;
    Ipv4Addr::new(packet[at], packet[at + 1], packet[at + 2], packet[at + 3])
}

/// Packets in transit. Each crosses its source's uplink and then its destination's downlink.
pub(super) struct Links {
    round_trip: Duration,
    default_line: Line,
    /// The hosts whose lines differ from the default.
    pub(super) lines: BTreeMap<Ipv4Addr, Line>,
    losses: Prng,
    /// When each uplink and downlink becomes idle.
    idle_at: BTreeMap<(Ipv4Addr, Side), Instant>,
    /// Packets by due time and sequence number, with the link that they are crossing.
    transit: BTreeMap<(Instant, u64), (Side, Vec<u8>)>,
    sequence: u64,
}

impl Links {
    pub(super) fn new(round_trip: Duration, default_line: Line) -> Self {
        Self {
            round_trip,
            default_line,
            lines: BTreeMap::new(),
            losses: Prng::new(1),
            idle_at: BTreeMap::new(),
            transit: BTreeMap::new(),
            sequence: 0,
        }
    }

    fn send(&mut self, now: Instant, packet: Vec<u8>) {
        if packet.len() >= IP_HEADER_BYTES && packet[TTL_OFFSET] != 1 {
            self.enqueue(now, Side::Source, packet);
        }
    }

    fn enqueue(&mut self, now: Instant, side: Side, packet: Vec<u8>) {
        let host = address(&packet, side);
        let line = self.lines.get(&host).unwrap_or(&self.default_line);
        let (rate, loss_ppm) = match side {
            Side::Source => (line.up_bits_per_second, line.loss_ppm),
            Side::Destination => (line.down_bits_per_second, 0),
        };
        let idle_at = self.idle_at.entry((host, side)).or_insert(now);
        if *idle_at > now + QUEUE_MAX {
            return;
        }
        let nanos = packet.len() as u64 * 8_000_000_000 / rate;
        *idle_at = (*idle_at).max(now) + Duration::from_nanos(nanos);
        if self.losses.chance(loss_ppm, 1_000_000) {
            return;
        }
        self.sequence += 1;
        self.transit.insert((*idle_at + self.round_trip / 4, self.sequence), (side, packet));
    }

    fn next_due(&self) -> Option<Instant> {
        self.transit.first_key_value().map(|((at, _), _)| *at)
    }

    /// Returns the next packet that has reached its destination.
    fn deliver(&mut self, now: Instant) -> Option<Vec<u8>> {
        while self.next_due()? <= now {
            match self.transit.pop_first()? {
                ((at, _), (Side::Source, packet)) => self.enqueue(at, Side::Destination, packet),
                (_, (Side::Destination, packet)) => return Some(packet),
            }
        }
        None
    }
}

/// Computes the TCP or UDP checksum, which a virtual interface leaves to absent hardware.
fn complete_checksum(packet: &mut [u8]) {
    let (start, protocol) = (usize::from(packet[0] & 0x0F) * 4, packet[9]);
    let at = match protocol {
        6 => start + 16,
        17 => start + 6,
        _ => return,
    };
    let Some(field) = packet.get_mut(at..at + 2) else { return };
    field.fill(0);
    let pseudo_header = sum(&packet[12..20]) + u64::from(protocol) + (packet.len() - start) as u64;
    // Ones' complement addition is addition modulo 0xFFFF. The result is never zero, which UDP reserves.
    let checksum = 0xFFFF - (pseudo_header + sum(&packet[start..])) % 0xFFFF;
    packet[at..at + 2].copy_from_slice(&checksum.to_be_bytes()[6..]);
}

/// Adds big-endian words, padding the last with zeros.
fn sum(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks::<4>();
    let mut last = [0; 4];
    last[..rest.len()].copy_from_slice(rest);
    words.iter().chain([&last]).map(|word| u64::from(u32::from_be_bytes(*word))).sum()
}

#[cfg(test)]
mod tests {
    use super::{Duration, Instant, Line, Links};

    #[test]
    fn a_burst_is_delayed_paced_and_cut_to_the_queue() {
        // One packet takes 10 ms on each of its two links.
        let mut links = Links::new(Duration::from_millis(100), Line::symmetric(800_000));
        let start = Instant::now();
        (0..100).for_each(|_| links.send(start, vec![0; 1_000]));
        let mut arrived = |millis| {
            std::iter::from_fn(|| links.deliver(start + Duration::from_millis(millis))).count()
        };
        assert_eq!([69, 70, 170, 5_000].map(&mut arrived), [0, 1, 10, 10]);
    }

    #[test]
    fn a_line_has_two_rates_and_loses_a_share_of_what_it_sends() {
        let line = Line {
            down_bits_per_second: 8_000_000,
            up_bits_per_second: 800_000,
            loss_ppm: 100_000,
        };
        // Offers 2,000 packets a second for 10 s, and counts those that arrive in that time.
        let carried = |source: u8, destination: u8| {
            let mut links = Links::new(Duration::ZERO, Line::symmetric(u64::MAX));
            links.lines.insert([1, 0, 0, 0].into(), line);
            let mut packet = vec![0; 1_000];
            (packet[12], packet[16]) = (source, destination);
            let start = Instant::now();
            for number in 0..20_000 {
                links.send(start + Duration::from_micros(500) * number, packet.clone());
            }
            std::iter::from_fn(|| links.deliver(start + Duration::from_secs(10))).count()
        };
        assert!((860..940).contains(&carried(1, 2)));
        assert_eq!(carried(2, 1), 10_000);
        assert_eq!(carried(2, 3), 20_000);
    }
}
