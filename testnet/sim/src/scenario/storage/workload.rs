//! What differs between the `storage` and `erasure` scenarios.

use std::time::Duration;

use protocol_base::Prng;
use protocol_base::topology::{ReplicaCount, Zone};

use super::incidents::{ERASURE_INCIDENTS, INCIDENTS, Incident};
use super::operations::{ERASURE_OPERATIONS, OPERATIONS, Operation, settings};
use super::{checks, erasure, webhooks, witness};
use crate::scenario::plan::Plan;

/// The grace period of some runs. Only skipped time ends it.
const LONG_GRACE_MS: u64 = 2 * 3_600_000;

/// The requests and incidents of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Workload {
    /// Every kind of request, on small replicated objects, under clock errors.
    #[default]
    Storage,
    /// Larger objects in buckets whose class changes, while peers join, drain and lose disks.
    Erasure,
}

impl Workload {
    /// Returns the names in [`super::Outcome::counts`] that a few dozen runs must reach between them.
    #[must_use]
    pub fn expected_counts(self) -> Vec<&'static str> {
        let operations = self.operations().iter().map(|operation| operation.name);
        let incidents = self.incidents().iter().map(|incident| incident.name);
        let events = match self {
            Self::Storage => {
                let delivered = [webhooks::DELIVERED];
                [
                    &checks::TIMED_EVENTS[..],
                    &settings::EVENTS,
                    &checks::trash::EVENTS,
                    &delivered,
                    &witness::EVENTS,
                ]
                .concat()
            }
            Self::Erasure => [&checks::classes::EVENTS[..], &erasure::EVENTS].concat(),
        };
        operations.chain(incidents).chain(events).chain([super::SAFE_CLAIM]).collect()
    }

    pub(super) const fn operations(self) -> &'static [Operation] {
        match self {
            Self::Storage => OPERATIONS,
            Self::Erasure => ERASURE_OPERATIONS,
        }
    }

    pub(super) const fn incidents(self) -> &'static [Incident] {
        match self {
            Self::Storage => INCIDENTS,
            Self::Erasure => ERASURE_INCIDENTS,
        }
    }

    /// Draws the size of new content. A few contents span two blocks.
    pub(super) fn size(self, prng: &mut Prng) -> u64 {
        match (self, prng.below(100)) {
            (Self::Storage, 0) | (Self::Erasure, 0..=5) => (1 << 20) + prng.below(4 << 10),
            (Self::Storage, 1) => 0,
            (Self::Storage, 2..=9) => prng.below(100 << 10),
            // At or just below the size from which a class codes a leaf.
            (Self::Erasure, 6..=15) => (2 + prng.below(2)) * (64 << 10) - prng.below(2),
            (Self::Erasure, 16..=65) => (128 << 10) + prng.below(128 << 10),
            _ => prng.below(6 << 10),
        }
    }

    /// Draws a small cluster that never loses more disks than it tolerates, so any data loss is a bug.
    pub(super) fn plan(self, prng: &mut Prng, peers: Option<usize>) -> Plan {
        let (peer_counts, replica_counts) = match self {
            Self::Storage => ([1, 2, 3, 3, 3, 4], [1, 2, 3]),
            Self::Erasure => ([3, 3, 4, 4, 4, 5], [2, 3, 3]),
        };
        let drawn = peer_counts[prng.index(6).unwrap_or(0)];
        let peers = peers.unwrap_or(drawn);
        let replicas: usize = replica_counts[prng.index(3).unwrap_or(0)];
        let replicas = u8::try_from(replicas.min(peers)).ok().and_then(ReplicaCount::new);
        let mut plan = Plan {
            zones: vec![Zone::default(); peers],
            replicas: replicas.unwrap_or(ReplicaCount::MIN),
            damageable: Vec::new(),
            grace_ms: if prng.chance(1, 4) { LONG_GRACE_MS } else { 3_000 + prng.below(3_000) },
            fault_interval: Duration::from_millis(1_000 + prng.below(3_000)),
            ..Plan::draw(prng, Some(peers))
        };
        if self == Self::Erasure {
            // The checks parse interior nodes from the disks, so no segment may compress them.
            plan.store.small_block_bytes = 64 << 10;
            // Two zones allow few classes, and one zone for each peer allows all.
            let zones = [1, 2, 3, 3, peers, peers][prng.index(6).unwrap_or(0)];
            let zone = |peer| Zone::new(&format!("z{}", peer % zones)).unwrap_or_default();
            plan.zones = (0..peers).map(zone).collect();
        }
        plan
    }
}
