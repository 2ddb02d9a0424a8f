//! Tests of the registry with honest and hostile clusters, and their shared fixtures.

use std::collections::BTreeSet;

use protocol_base::{ClusterId, Instant, WallTime};

use super::catalog_test::{head, key};
use super::registry::invariants_test::CheckedRegistry;
use super::{CatalogVersion, ClusterStatus, Head, HeadOutcome, PullOutcome, RegistryLimits};

mod heads;
mod holding;
mod preferred;
mod quota;
mod scheduling;

fn limits() -> RegistryLimits {
    RegistryLimits {
        own: id(0),
        clusters: 4,
        entries_of_one: 100,
        entries: 250,
        allowed: BTreeSet::new(),
        blocked: BTreeSet::new(),
    }
}

fn id(seed: u8) -> ClusterId {
    key(seed).public().cluster()
}

fn at(seconds: u64) -> (Instant, WallTime) {
    (Instant::from_millis(seconds * 1_000), WallTime::from_unix_millis(seconds * 1_000))
}

fn hear(registry: &mut CheckedRegistry, seconds: u64, head: &Head, seed: u8) -> HeadOutcome {
    let (now, wall) = at(seconds);
    registry.on_gossiped_head(now, wall, &head.sign(&key(seed)).unwrap())
}

fn known(registry: &CheckedRegistry, seconds: u64, seed: u8) -> ClusterStatus {
    registry.known(at(seconds).0).into_iter().find(|known| known.cluster == id(seed)).unwrap()
}

/// Runs the due pull with the result `end`.
fn pull(registry: &mut CheckedRegistry, seconds: u64, end: PullOutcome) -> Option<ClusterId> {
    pull_many(registry, seconds, end, 0)
}

/// Like [`pull`], with `taken` entries received.
fn pull_many(
    registry: &mut CheckedRegistry,
    seconds: u64,
    end: PullOutcome,
    taken: u64,
) -> Option<ClusterId> {
    let (now, wall) = at(seconds);
    while !registry.evict_for_next_pull(now, wall).is_empty() {}
    let pull = registry.next_pull(now)?;
    let held = match end {
        PullOutcome::Complete { entries, .. } => Some(entries),
        PullOutcome::Unreached
        | PullOutcome::Invalid
        | PullOutcome::Crowded
        | PullOutcome::Summed { .. } => None,
    };
    registry.pulled((now, wall), pull.cluster, end, (held, taken));
    Some(pull.cluster)
}

fn whole(sequence: u64, entries: u64) -> PullOutcome {
    PullOutcome::Complete { version: CatalogVersion { epoch: 1, sequence }, entries }
}

/// Returns a head issued at `seconds`.
fn head_at(seed: u8, seconds: u64, entries: u64) -> Head {
    Head { issued: at(seconds).1, entries, ..head(seed, 1) }
}
