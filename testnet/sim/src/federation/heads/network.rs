//! The network of the gossip model: connections, latencies and crashed peers.
//!
//! Connections are fixed. Each peer detects a neighbour's crash after a delay.

use std::time::Duration;

use protocol_base::Prng;

/// A peer's index. The peers of a cluster have consecutive indexes.
pub(super) type Peer = u32;

/// Peers per cluster: the usual size of a small cluster that tolerates one failure.
pub(super) const MEMBERS: u32 = 3;

/// Flag in a link entry that marks an outbound connection.
const OUTBOUND: u32 = 1 << 31;

/// The libp2p ping interval. A silent crash is detected when a ping times out.
const PING_INTERVAL_MS: u64 = 15_000;
/// The libp2p ping timeout.
const PING_TIMEOUT_MS: u64 = 20_000;

/// The minimum latency between two peers and the range above it, in milliseconds.
const DELAY_MS: (u64, u64) = (5, 100);

#[derive(Debug)]
pub(super) struct Network {
    /// Each peer's neighbours in sorted order, with [`OUTBOUND`] set on outbound connections.
    links: Vec<Vec<u32>>,
    dead: Vec<bool>,
    crashed_at: u64,
    salt: u64,
}

impl Network {
    /// Builds a network in which each peer has about `connections` random neighbours, or a full
    /// mesh if there are too few peers.
    pub(super) fn new(clusters: u32, connections: u32, prng: &mut Prng) -> Self {
        let peers = clusters * MEMBERS;
        let mut links = vec![Vec::new(); peers as usize];
        let mut link = |one: Peer, other: Peer| {
            links[one as usize].push(other | OUTBOUND);
            links[other as usize].push(one);
        };
        for one in 0..peers {
            let first = one / MEMBERS * MEMBERS;
            (first..one).for_each(|other| link(one, other));
            if connections + 1 >= peers {
                (0..first).for_each(|other| link(one, other));
                continue;
            }
            for _ in 0..connections / 2 {
                let other = draw(peers, prng);
                if other / MEMBERS != one / MEMBERS {
                    link(one, other);
                }
            }
        }
        for own in &mut links {
            // If two peers dialled each other, keep the outbound entry.
            own.sort_unstable_by_key(|entry| (entry & !OUTBOUND, entry & OUTBOUND == 0));
            own.dedup_by_key(|entry| *entry & !OUTBOUND);
        }
        let dead = vec![false; peers as usize];
        Self { links, dead, crashed_at: u64::MAX, salt: prng.next_u64() }
    }

    pub(super) fn peers(&self) -> u32 {
        u32::try_from(self.links.len()).unwrap_or(u32::MAX)
    }

    /// Returns the mean number of connections per peer.
    pub(super) fn connections(&self) -> f64 {
        self.links.iter().map(Vec::len).sum::<usize>() as f64 / self.links.len() as f64
    }

    /// Returns a peer's neighbours, except those whose crash it has detected.
    pub(super) fn neighbours(&self, of: Peer, now: u64) -> impl Iterator<Item = Peer> + '_ {
        let others = self.links[of as usize].iter().map(|entry| entry & !OUTBOUND);
        others.filter(move |other| !self.has_detected_crash(of, *other, now))
    }

    pub(super) fn count_neighbours(&self, of: Peer) -> usize {
        self.links[of as usize].len()
    }

    /// Draws a random neighbour. Returns `None` if the peer has detected that neighbour's crash.
    pub(super) fn draw_neighbour(&self, of: Peer, now: u64, prng: &mut Prng) -> Option<Peer> {
        let links = &self.links[of as usize];
        let other = links[prng.index(links.len())?] & !OUTBOUND;
        (!self.has_detected_crash(of, other, now)).then_some(other)
    }

    /// Returns whether `one` dialled `other`.
    pub(super) fn has_dialled(&self, one: Peer, other: Peer) -> bool {
        let links = &self.links[one as usize];
        let found = links.binary_search_by_key(&other, |entry| entry & !OUTBOUND);
        found.is_ok_and(|at| links[at] & OUTBOUND != 0)
    }

    /// Silently crashes the given percentage of the peers, chosen uniformly.
    pub(super) fn crash(&mut self, percent: u32, now: u64, prng: &mut Prng) {
        self.crashed_at = now;
        let mut all: Vec<Peer> = (0..self.peers()).collect();
        prng.shuffle(&mut all);
        all.truncate(all.len() * percent as usize / 100);
        all.into_iter().for_each(|peer| self.dead[peer as usize] = true);
    }

    pub(super) fn is_dead(&self, peer: Peer) -> bool {
        self.dead[peer as usize]
    }

    pub(super) fn count_live(&self) -> u32 {
        self.dead.iter().map(|is_dead| u32::from(!is_dead)).sum()
    }

    /// Returns whether `one` has detected that `other` crashed.
    pub(super) fn has_detected_crash(&self, one: Peer, other: Peer, now: u64) -> bool {
        self.is_dead(other)
            && now
                >= self.crashed_at + PING_TIMEOUT_MS + self.pair_hash(one, other) % PING_INTERVAL_MS
    }

    /// Returns the fixed latency between two peers.
    pub(super) fn delay_ms(&self, one: Peer, other: Peer) -> u64 {
        DELAY_MS.0 + self.pair_hash(one.min(other), one.max(other)) % DELAY_MS.1
    }

    /// Returns the peer that announces a cluster's heads: its first live member, if a majority is
    /// alive.
    pub(super) fn announcer(&self, cluster: u32) -> Option<Peer> {
        let members = cluster * MEMBERS..(cluster + 1) * MEMBERS;
        let mut live = members.filter(|peer| !self.is_dead(*peer));
        let first = live.next()?;
        (2 * (live.count() + 1) > MEMBERS as usize).then_some(first)
    }

    fn pair_hash(&self, one: Peer, other: Peer) -> u64 {
        let both = (u64::from(one) << 32 | u64::from(other)) ^ self.salt;
        let pair_hash = (both ^ (both >> 29)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        (pair_hash ^ (pair_hash >> 32)).wrapping_mul(0x94D0_49BB_1331_11EB) >> 33
    }
}

pub(super) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Draws a random peer.
pub(super) fn draw(peers: u32, prng: &mut Prng) -> Peer {
    u32::try_from(prng.below(u64::from(peers))).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use protocol_base::Prng;

    use super::{MEMBERS, Network};

    #[test]
    fn connections_are_symmetric_and_have_a_dialler() {
        for (clusters, connections) in [(20, 500), (500, 40)] {
            let network = Network::new(clusters, connections, &mut Prng::new(1));
            for one in 0..network.peers() {
                for other in network.neighbours(one, 0) {
                    assert!(network.neighbours(other, 0).any(|back| back == one) && one != other);
                    let dialled =
                        network.has_dialled(one, other) || network.has_dialled(other, one);
                    assert!(dialled, "{one} {other}");
                }
            }
            let wanted = f64::from(connections.min(clusters * MEMBERS - 1));
            let found = network.connections();
            assert!((wanted - 2.0..wanted + 3.0).contains(&found), "{found} of {wanted}");
        }
    }

    #[test]
    fn crashes_are_detected_within_35_seconds() {
        let mut prng = Prng::new(2);
        let mut network = Network::new(200, 40, &mut prng);
        network.crash(30, 1_000, &mut prng);
        assert_eq!(network.count_live(), 420);
        let dead = (0..600).find(|peer| network.is_dead(*peer)).unwrap();
        let noticed =
            |now| (0..600).filter(|one| network.has_detected_crash(*one, dead, now)).count();
        assert_eq!((noticed(20_000), noticed(36_000)), (0, 600));
        assert!((200..400).contains(&noticed(28_500)), "{}", noticed(28_500));
    }
}
