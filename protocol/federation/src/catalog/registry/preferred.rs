//! Priority for the catalogs of friends and followed clusters, and one limit for all others.
//!
//! A *preferred* cluster is admitted at once, has separate pull slots, and is never evicted. Cluster
//! ids are free to create, so the other clusters share one allowance.

use core::time::Duration;
use std::collections::BTreeMap;

use protocol_base::{ClusterId, Instant};

use super::CatalogRegistry;
use crate::catalog::StoredVersion;

/// The sustained rate of all pulls from clusters that are not preferred, in bytes per second.
const STRANGER_RATE: u64 = 256 << 10;

/// Those pulls may take 512 MiB at once, which is enough to fill the default quota.
pub(super) const STRANGER_BURST: Duration = Duration::from_secs((512 << 20) / STRANGER_RATE);

/// Why a cluster is preferred.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Preference {
    Followed {
        /// Whether the cluster is silent or refuses this peer.
        is_down: bool,
    },
    Friend {
        /// Replaces the contacts of the head, which a removed member could have signed.
        contacts: Vec<String>,
        /// Whether the friend publishes only to its friends.
        is_private: bool,
        /// Whether the friend is silent or refuses this peer.
        is_down: bool,
    },
}

impl CatalogRegistry {
    /// Replaces the set of preferred clusters.
    pub fn prefer(&mut self, now: Instant, preferred: BTreeMap<ClusterId, Preference>) {
        for (cluster, state) in &mut self.states {
            if state.preference.as_ref() != preferred.get(cluster) {
                state.prefer(now, preferred.get(cluster).cloned());
                self.changed.insert(*cluster);
            }
        }
        self.preferred = preferred;
    }

    /// Records that a pull processed `bytes`, whatever its result.
    pub fn charge(&mut self, now: Instant, cluster: ClusterId, bytes: u64) {
        if !self.preferred.contains_key(&cluster) {
            let millis = bytes.saturating_mul(1_000).div_ceil(STRANGER_RATE);
            self.strangers.charge(now, Duration::from_millis(millis));
        }
    }

    /// Returns the catalogs whose stored entries are the result of a complete pull.
    #[must_use]
    pub fn stored_versions(&self) -> BTreeMap<ClusterId, StoredVersion> {
        let stored = self.states.iter().filter_map(|(cluster, state)| {
            let version = state.complete_version()?;
            Some((*cluster, StoredVersion { version, is_latest: !state.is_behind() }))
        });
        stored.collect()
    }

    /// Returns the least recently used catalogs that must go so that a preferred one fits.
    pub(super) fn displaced_by(&self, cluster: ClusterId, entries: u64) -> Vec<ClusterId> {
        let mut others: Vec<_> = self.states.iter().filter(|(id, _)| **id != cluster).collect();
        let mut total = entries + others.iter().map(|(_, state)| state.stored_entries).sum::<u64>();
        others.retain(|(_, state)| state.has_evictable_entries());
        others.sort_by_key(|(_, state)| state.used_at);
        let mut displaced = Vec::new();
        for (other, state) in others {
            if total > self.limits.entries {
                total -= state.stored_entries;
                displaced.push(*other);
            }
        }
        displaced
    }
}
