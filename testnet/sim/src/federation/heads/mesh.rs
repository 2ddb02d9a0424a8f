//! Models gossipsub mesh maintenance, which selects the peers that messages are forwarded to.
//!
//! At each heartbeat, a peer checks whether its mesh is too small, too large or poorly scored.
//! Grafts and prunes take effect on both sides at once, without message delay.
//!
//! Source: gossipsub v1.1, as implemented by libp2p-gossipsub.

use node_runtime::env::GossipConfig;
use protocol_base::Prng;

use super::network::{Network, Peer, millis};

/// Scores below this are discarded.
const SCORE_MIN: f64 = 0.01;

/// The most random draws when looking for peers to graft.
const DRAWS_MAX: usize = 200;

/// One peer's mesh state.
#[derive(Clone, Debug, Default)]
struct PeerState {
    partners: Vec<Peer>,
    /// Pruned peers, each with the end of its backoff.
    backoffs: Vec<(Peer, u64)>,
    /// First-delivery scores, each with the time of its last update.
    scores: Vec<(Peer, f64, u64)>,
    heartbeats: u64,
    /// Whether the mesh is known to have enough outbound connections. Cleared when a partner
    /// leaves.
    is_balanced: bool,
}

/// The mesh state of all peers.
#[derive(Debug)]
pub(super) struct Mesh {
    config: GossipConfig,
    states: Vec<PeerState>,
}

impl Mesh {
    pub(super) fn new(peers: u32, config: GossipConfig) -> Self {
        Self { config, states: vec![PeerState::default(); peers as usize] }
    }

    pub(super) fn partners(&self, of: Peer) -> &[Peer] {
        &self.states[of as usize].partners
    }

    /// Returns the mean number of mesh partners.
    pub(super) fn degree(&self) -> f64 {
        self.states.iter().map(|state| state.partners.len()).sum::<usize>() as f64
            / self.states.len() as f64
    }

    fn score(&self, of: Peer, other: Peer, now: u64) -> f64 {
        let found = self.states[of as usize].scores.iter().find(|(peer, ..)| *peer == other);
        found.map_or(0.0, |(_, score, at)| score * self.decay(now - at))
    }

    /// Returns the factor by which a score decays in `millis`.
    fn decay(&self, millis: u64) -> f64 {
        self.config.first_message_deliveries_decay.powf(millis as f64 / 1e3)
    }

    /// Credits `from` with the first delivery of a message to `at`.
    pub(super) fn record_first_delivery(&mut self, at: Peer, from: Peer, now: u64) {
        let score = self.score(at, from, now) + self.config.first_message_deliveries_weight;
        let scores = &mut self.states[at as usize].scores;
        match scores.iter_mut().find(|(peer, ..)| *peer == from) {
            Some(known) => *known = (from, score, now),
            None => scores.push((from, score, now)),
        }
    }

    /// Runs one heartbeat of a peer. Returns its heartbeat count.
    pub(super) fn heartbeat(
        &mut self,
        at: Peer,
        network: &Network,
        now: u64,
        prng: &mut Prng,
    ) -> u64 {
        let config = self.config;
        let state = &mut self.states[at as usize];
        state.heartbeats += 1;
        let heartbeats = state.heartbeats;
        let before = state.partners.len();
        state.partners.retain(|partner| !network.has_detected_crash(at, *partner, now));
        state.is_balanced &= state.partners.len() == before;
        if !state.backoffs.is_empty() {
            state.backoffs.retain(|(_, until)| *until > now);
        }
        let partners = state.partners.len();
        if partners < config.mesh_n_low {
            self.graft_random(at, config.mesh_n - partners, network, now, prng, |_| true);
        }
        if self.partners(at).len() >= config.mesh_n_high {
            self.prune_excess(at, network, now, prng);
        }
        if self.partners(at).len() >= config.mesh_n_low && !self.states[at as usize].is_balanced {
            let dialled = |other: &&Peer| network.has_dialled(at, **other);
            let dialled = self.partners(at).iter().filter(dialled).count();
            let missing = config.mesh_outbound_min.saturating_sub(dialled);
            self.graft_random(at, missing, network, now, prng, |other| {
                network.has_dialled(at, other)
            });
            self.states[at as usize].is_balanced = missing == 0;
        }
        if heartbeats.is_multiple_of(config.opportunistic_graft_ticks)
            && self.partners(at).len() > 1
        {
            self.graft_opportunistically(at, network, now, prng);
        }
        heartbeats
    }

    /// Grafts up to `count` random neighbours that satisfy `is_eligible`.
    fn graft_random(
        &mut self,
        at: Peer,
        count: usize,
        network: &Network,
        now: u64,
        prng: &mut Prng,
        is_eligible: impl Fn(Peer) -> bool,
    ) {
        let mut remaining = count;
        for _ in 0..DRAWS_MAX {
            if remaining == 0 {
                return;
            }
            let Some(other) = network.draw_neighbour(at, now, prng) else { continue };
            if is_eligible(other) && self.may_graft(at, other) {
                self.graft(at, other, network, now);
                remaining -= 1;
            }
        }
    }

    /// Returns whether `at` may graft `other`: it is neither a partner nor in backoff.
    fn may_graft(&self, at: Peer, other: Peer) -> bool {
        let state = &self.states[at as usize];
        !state.partners.contains(&other) && !state.backoffs.iter().any(|(peer, _)| *peer == other)
    }

    /// Grafts `other`, which may reject the graft.
    fn graft(&mut self, at: Peer, other: Peer, network: &Network, now: u64) {
        self.states[at as usize].partners.push(other);
        if network.is_dead(other) || self.partners(other).contains(&at) {
            return;
        }
        let is_full = self.partners(other).len() >= self.config.mesh_n_high;
        if is_full && !network.has_dialled(other, at) || !self.may_graft(other, at) {
            self.prune(at, other, now);
        } else {
            self.states[other as usize].partners.push(at);
        }
    }

    fn prune(&mut self, one: Peer, other: Peer, now: u64) {
        let until = now + millis(self.config.prune_backoff);
        for (at, from) in [(one, other), (other, one)] {
            let state = &mut self.states[at as usize];
            state.partners.retain(|partner| *partner != from);
            state.is_balanced = false;
            state.backoffs.push((from, until));
        }
    }

    /// Prunes the mesh to its target size. Keeps the best-scored partners and the minimum number of
    /// outbound connections.
    fn prune_excess(&mut self, at: Peer, network: &Network, now: u64, prng: &mut Prng) {
        let mut all = self.partners(at).to_vec();
        let mut excess = all.len() - self.config.mesh_n;
        prng.shuffle(&mut all);
        all.sort_by(|one, other| self.score(at, *one, now).total_cmp(&self.score(at, *other, now)));
        let best = all.len() - self.config.retain_scores.min(all.len());
        prng.shuffle(&mut all[..best]);
        let mut dialled = all.iter().filter(|other| network.has_dialled(at, **other)).count();
        for other in all {
            if excess == 0 {
                return;
            }
            if network.has_dialled(at, other) {
                if dialled <= self.config.mesh_outbound_min {
                    continue;
                }
                dialled -= 1;
            }
            self.prune(at, other, now);
            excess -= 1;
        }
    }

    /// Opportunistic grafting: if the median partner score is low, grafts some peers that score
    /// above it.
    fn graft_opportunistically(&mut self, at: Peer, network: &Network, now: u64, prng: &mut Prng) {
        let mut scores: Vec<f64> =
            self.partners(at).iter().map(|other| self.score(at, *other, now)).collect();
        scores.sort_by(f64::total_cmp);
        let median = scores.len() / 2;
        let median = if scores.len().is_multiple_of(2) {
            f64::midpoint(scores[median - 1], scores[median])
        } else {
            scores[median]
        };
        let mut known = core::mem::take(&mut self.states[at as usize].scores);
        known.retain(|(_, score, since)| score * self.decay(now - since) >= SCORE_MIN);
        let is_better = |(other, score, since): &&(Peer, f64, u64)| {
            score * self.decay(now - since) > median
                && self.may_graft(at, *other)
                && !network.has_detected_crash(at, *other, now)
        };
        let mut better: Vec<Peer> =
            known.iter().filter(is_better).map(|(peer, ..)| *peer).collect();
        self.states[at as usize].scores = known;
        if median < self.config.opportunistic_graft_threshold {
            prng.shuffle(&mut better);
            for other in better.into_iter().take(self.config.opportunistic_graft_peers) {
                self.graft(at, other, network, now);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use node_runtime::env::GOSSIP_CONFIG;
    use protocol_base::Prng;

    use super::Mesh;
    use crate::federation::heads::network::Network;

    #[test]
    fn mesh_degree_stays_in_bounds_after_a_crash() {
        let (mut prng, config) = (Prng::new(1), GOSSIP_CONFIG);
        let mut network = Network::new(200, 60, &mut prng);
        let mut mesh = Mesh::new(network.peers(), config);
        let mut run_minute = |network: &Network, mesh: &mut Mesh, from: u64| {
            for beat in from..from + 60 {
                for at in (0..network.peers()).filter(|at| !network.is_dead(*at)) {
                    mesh.heartbeat(at, network, beat * 1_000, &mut prng);
                }
            }
            for at in (0..network.peers()).filter(|at| !network.is_dead(*at)) {
                let partners = mesh.partners(at);
                assert!((config.mesh_n_low..=config.mesh_n_high + 2).contains(&partners.len()));
                for other in partners {
                    assert!(mesh.partners(*other).contains(&at) && !network.is_dead(*other));
                }
            }
        };
        run_minute(&network, &mut mesh, 0);
        network.crash(30, 60_000, &mut Prng::new(2));
        run_minute(&network, &mut mesh, 60);
    }
}
