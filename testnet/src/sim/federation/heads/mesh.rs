//! Models gossipsub mesh maintenance, which selects the peers that messages are forwarded to.
//!
//! At each heartbeat, a peer checks whether its mesh is too small, too large or poorly scored.
//! Grafts and prunes take effect on both sides at once, without message delay.
//!
//! Source: gossipsub v1.1, as implemented by libp2p-gossipsub.

use node::net::GossipHabits;
use protocol::Prng;

use super::network::{Network, Peer, millis};

/// Scores below this are discarded.
const SCORE_MIN: f64 = 0.01;

/// The most random draws when looking for peers to graft.
const DRAWS_MAX: usize = 200;

/// One peer's mesh state.
#[derive(Clone, Debug, Default)]
struct Seat {
    partners: Vec<Peer>,
    /// Pruned peers, each with the end of its backoff.
    parted: Vec<(Peer, u64)>,
    /// First-delivery scores, each with the time of its last update.
    scores: Vec<(Peer, f64, u64)>,
    beats: u64,
    /// Whether the mesh is known to have enough outbound connections. Cleared when a partner
    /// leaves.
    is_balanced: bool,
}

/// The mesh state of all peers.
#[derive(Debug)]
pub(super) struct Mesh {
    habits: GossipHabits,
    seats: Vec<Seat>,
}

impl Mesh {
    pub(super) fn new(peers: u32, habits: GossipHabits) -> Self {
        Self { habits, seats: vec![Seat::default(); peers as usize] }
    }

    pub(super) fn partners(&self, of: Peer) -> &[Peer] {
        &self.seats[of as usize].partners
    }

    /// Returns the mean number of mesh partners.
    pub(super) fn degree(&self) -> f64 {
        self.seats.iter().map(|seat| seat.partners.len()).sum::<usize>() as f64
            / self.seats.len() as f64
    }

    fn score(&self, of: Peer, other: Peer, now: u64) -> f64 {
        let found = self.seats[of as usize].scores.iter().find(|(peer, ..)| *peer == other);
        found.map_or(0.0, |(_, score, at)| score * self.left(now - at))
    }

    /// Returns the factor by which a score decays in `millis`.
    fn left(&self, millis: u64) -> f64 {
        self.habits.first_decay.powf(millis as f64 / 1e3)
    }

    /// Credits `from` with the first delivery of a message to `at`.
    pub(super) fn was_first(&mut self, at: Peer, from: Peer, now: u64) {
        let score = self.score(at, from, now) + self.habits.first;
        let scores = &mut self.seats[at as usize].scores;
        match scores.iter_mut().find(|(peer, ..)| *peer == from) {
            Some(known) => *known = (from, score, now),
            None => scores.push((from, score, now)),
        }
    }

    /// Runs one heartbeat of a peer. Returns its heartbeat count.
    pub(super) fn beat(&mut self, at: Peer, network: &Network, now: u64, prng: &mut Prng) -> u64 {
        let habits = self.habits;
        let seat = &mut self.seats[at as usize];
        seat.beats += 1;
        let beats = seat.beats;
        let before = seat.partners.len();
        seat.partners.retain(|partner| !network.has_noticed(at, *partner, now));
        seat.is_balanced &= seat.partners.len() == before;
        if !seat.parted.is_empty() {
            seat.parted.retain(|(_, until)| *until > now);
        }
        let partners = seat.partners.len();
        if partners < habits.mesh_min {
            self.take_in(at, habits.mesh - partners, network, now, prng, |_| true);
        }
        if self.partners(at).len() >= habits.mesh_max {
            self.part_with_some(at, network, now, prng);
        }
        if self.partners(at).len() >= habits.mesh_min && !self.seats[at as usize].is_balanced {
            let dialled = |other: &&Peer| network.has_dialled(at, **other);
            let dialled = self.partners(at).iter().filter(dialled).count();
            let lacks = habits.mesh_dialled_min.saturating_sub(dialled);
            self.take_in(at, lacks, network, now, prng, |other| network.has_dialled(at, other));
            self.seats[at as usize].is_balanced = lacks == 0;
        }
        if beats.is_multiple_of(habits.better_beats) && self.partners(at).len() > 1 {
            self.take_in_better(at, network, now, prng);
        }
        beats
    }

    /// Grafts up to `count` random neighbours that satisfy `fits`.
    fn take_in(
        &mut self,
        at: Peer,
        count: usize,
        network: &Network,
        now: u64,
        prng: &mut Prng,
        fits: impl Fn(Peer) -> bool,
    ) {
        let mut left = count;
        for _ in 0..DRAWS_MAX {
            if left == 0 {
                return;
            }
            let Some(other) = network.draw_neighbour(at, now, prng) else { continue };
            if fits(other) && self.is_free(at, other) {
                self.ask(at, other, network, now);
                left -= 1;
            }
        }
    }

    /// Returns whether `at` may graft `other`: it is neither a partner nor in backoff.
    fn is_free(&self, at: Peer, other: Peer) -> bool {
        let seat = &self.seats[at as usize];
        !seat.partners.contains(&other) && !seat.parted.iter().any(|(peer, _)| *peer == other)
    }

    /// Grafts `other`, which may reject the graft.
    fn ask(&mut self, at: Peer, other: Peer, network: &Network, now: u64) {
        self.seats[at as usize].partners.push(other);
        if network.is_dead(other) || self.partners(other).contains(&at) {
            return;
        }
        let is_full = self.partners(other).len() >= self.habits.mesh_max;
        if is_full && !network.has_dialled(other, at) || !self.is_free(other, at) {
            self.part(at, other, now);
        } else {
            self.seats[other as usize].partners.push(at);
        }
    }

    fn part(&mut self, one: Peer, other: Peer, now: u64) {
        let until = now + millis(self.habits.parted);
        for (at, from) in [(one, other), (other, one)] {
            let seat = &mut self.seats[at as usize];
            seat.partners.retain(|partner| *partner != from);
            seat.is_balanced = false;
            seat.parted.push((from, until));
        }
    }

    /// Prunes the mesh to its target size. Keeps the best-scored partners and the minimum number of
    /// outbound connections.
    fn part_with_some(&mut self, at: Peer, network: &Network, now: u64, prng: &mut Prng) {
        let mut all = self.partners(at).to_vec();
        let mut excess = all.len() - self.habits.mesh;
        prng.shuffle(&mut all);
        all.sort_by(|one, other| self.score(at, *one, now).total_cmp(&self.score(at, *other, now)));
        let best = all.len() - self.habits.mesh_best.min(all.len());
        prng.shuffle(&mut all[..best]);
        let mut dialled = all.iter().filter(|other| network.has_dialled(at, **other)).count();
        for other in all {
            if excess == 0 {
                return;
            }
            if network.has_dialled(at, other) {
                if dialled <= self.habits.mesh_dialled_min {
                    continue;
                }
                dialled -= 1;
            }
            self.part(at, other, now);
            excess -= 1;
        }
    }

    /// Opportunistic grafting: if the median partner score is low, grafts some peers that score
    /// above it.
    fn take_in_better(&mut self, at: Peer, network: &Network, now: u64, prng: &mut Prng) {
        let mut scores: Vec<f64> =
            self.partners(at).iter().map(|other| self.score(at, *other, now)).collect();
        scores.sort_by(f64::total_cmp);
        let middle = scores.len() / 2;
        let middle = if scores.len().is_multiple_of(2) {
            f64::midpoint(scores[middle - 1], scores[middle])
        } else {
            scores[middle]
        };
        let mut known = core::mem::take(&mut self.seats[at as usize].scores);
        known.retain(|(_, score, since)| score * self.left(now - since) >= SCORE_MIN);
        let is_better = |(other, score, since): &&(Peer, f64, u64)| {
            score * self.left(now - since) > middle
                && self.is_free(at, *other)
                && !network.has_noticed(at, *other, now)
        };
        let mut better: Vec<Peer> =
            known.iter().filter(is_better).map(|(peer, ..)| *peer).collect();
        self.seats[at as usize].scores = known;
        if middle < self.habits.better_below {
            prng.shuffle(&mut better);
            for other in better.into_iter().take(self.habits.better) {
                self.ask(at, other, network, now);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use node::net::gossip_habits;
    use protocol::Prng;

    use super::Mesh;
    use crate::sim::federation::heads::network::Network;

    #[test]
    fn everybody_has_as_many_partners_as_wanted_also_after_a_crash() {
        let (mut prng, habits) = (Prng::new(1), gossip_habits().unwrap());
        let mut network = Network::new(200, 60, &mut prng);
        let mut mesh = Mesh::new(network.peers(), habits);
        let mut beats = |network: &Network, mesh: &mut Mesh, from: u64| {
            for beat in from..from + 60 {
                for at in (0..network.peers()).filter(|at| !network.is_dead(*at)) {
                    mesh.beat(at, network, beat * 1_000, &mut prng);
                }
            }
            for at in (0..network.peers()).filter(|at| !network.is_dead(*at)) {
                let partners = mesh.partners(at);
                assert!((habits.mesh_min..=habits.mesh_max + 2).contains(&partners.len()));
                for other in partners {
                    assert!(mesh.partners(*other).contains(&at) && !network.is_dead(*other));
                }
            }
        };
        beats(&network, &mut mesh, 0);
        network.crash(30, 60_000, &mut Prng::new(2));
        beats(&network, &mut mesh, 60);
    }
}
