//! Decides which copies of remote catalogs this peer may serve to other clusters.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol_base::limits::{CATALOG_OUTDATED_MAX, CATALOG_REFRESH, CATALOG_SILENCE_MAX};
use protocol_base::{ClusterId, Instant, WallTime};

use super::CatalogRegistry;
use crate::catalog::CatalogVersion;
use crate::catalog::state::CatalogState;

/// What this peer knows about a remote catalog, as far as serving its copy depends on it. A blocked
/// cluster is not in the registry, so it has no holding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holding {
    /// The version of the latest head.
    pub latest: CatalogVersion,
    pub signed_head: Bytes,
    /// When the origin issued that head, by its own clock.
    pub heard_at: WallTime,
    /// The version of the last complete pull.
    pub stored: Option<CatalogVersion>,
    /// Whether the origin still publishes to everyone.
    pub is_public: bool,
    /// Whether this peer lacks the latest version and has no reason to doubt that it will get it.
    pub is_fetching: bool,
    outdated_at: Option<Instant>,
}

impl Holding {
    /// Returns whether another cluster may get this peer's complete copy of version `copy`.
    ///
    /// An outdated copy may list a withdrawn name. It is served only briefly, so that the holders of
    /// a catalog that changes all the time still relieve its origin.
    #[must_use]
    pub fn may_serve(&self, copy: CatalogVersion, now: Instant, wall: WallTime) -> bool {
        let is_recent = self.outdated_at.is_some_and(|at| now.since(at) < CATALOG_OUTDATED_MAX);
        self.is_public
            && wall.since(self.heard_at) < CATALOG_SILENCE_MAX
            && (copy >= self.latest || (is_recent && Some(copy) == self.stored))
    }
}

impl CatalogRegistry {
    #[must_use]
    pub fn holding(&self, cluster: ClusterId) -> Option<Holding> {
        let state = self.states.get(&cluster)?;
        Some(Holding {
            latest: state.head.version,
            signed_head: state.signed.clone(),
            heard_at: state.head.issued,
            stored: state.stored_version,
            is_public: !state.is_private && !state.head.is_closing(),
            is_fetching: state.is_behind() && state.failures == 0 && !state.is_too_large(),
            outdated_at: state.outdated_at,
        })
    }

    #[must_use]
    pub fn holdings(&self) -> BTreeMap<ClusterId, Holding> {
        self.states.keys().filter_map(|it| Some((*it, self.holding(*it)?))).collect()
    }

    /// Schedules one pull of each stored catalog that lacks its signed form, as after an upgrade.
    /// The pull waits until the network is up.
    pub fn want_copies(&mut self, now: Instant, has_copy: impl Fn(ClusterId) -> bool) {
        for (cluster, state) in &mut self.states {
            let is_current = state.complete_version() >= Some(state.head.version);
            if is_current && !state.head.is_closing() && !has_copy(*cluster) {
                state.catalog = CatalogState::Unsigned;
                state.next_pull_at = now.after(CATALOG_REFRESH);
            }
        }
    }
}
