//! The invariants of a whole registry, which are too slow to assert outside tests.

use core::ops::{Deref, DerefMut};

use protocol_base::invariant;
use protocol_base::limits::CATALOG_FAULTS_MAX;

use super::{CatalogRegistry, ClusterState, RegistryLimits};

/// A registry that checks its invariants after every change: at the next access, or when dropped.
#[derive(Clone)]
pub(in crate::catalog) struct CheckedRegistry(CatalogRegistry);

impl CheckedRegistry {
    pub(in crate::catalog) const fn new(limits: RegistryLimits) -> Self {
        Self(CatalogRegistry::new(limits))
    }
}

impl Deref for CheckedRegistry {
    type Target = CatalogRegistry;

    fn deref(&self) -> &CatalogRegistry {
        self.0.check_invariants();
        &self.0
    }
}

impl DerefMut for CheckedRegistry {
    fn deref_mut(&mut self) -> &mut CatalogRegistry {
        self.0.check_invariants();
        &mut self.0
    }
}

impl Drop for CheckedRegistry {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.0.check_invariants();
        }
    }
}

impl CatalogRegistry {
    /// Checks every tracked cluster. Cost: O(clusters).
    fn check_invariants(&self) {
        for (cluster, state) in &self.states {
            invariant!(state.head.cluster() == *cluster, "a head is filed under its own cluster");
            invariant!(self.limits.want(*cluster), "only wanted clusters are tracked");
            invariant!(
                state.preference.as_ref() == self.preferred.get(cluster),
                "a cluster has the preference that the registry was given"
            );
            invariant!(
                state.reserved() <= self.limits.entries_of_one.min(self.limits.entries),
                "a reservation is within the quotas"
            );
            state.check_invariants();
        }
    }
}

impl ClusterState {
    fn check_invariants(&self) {
        invariant!(!self.is_too_large() || self.reserved() == 0, "a summary reserves no quota");
        invariant!(
            !self.is_pulling() || !self.is_behind() || self.complete_version().is_none(),
            "an outdated catalog is partial during its pull"
        );
        invariant!(
            self.forwarded_version <= Some(self.head.version),
            "a head is recorded before it is forwarded"
        );
        invariant!(self.violations < CATALOG_FAULTS_MAX, "repeated violations lead to a ban");
    }
}
