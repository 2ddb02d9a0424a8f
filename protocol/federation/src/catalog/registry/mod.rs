//! The registry of remote clusters: their latest heads, the state of their catalogs here, and which
//! heads to forward.
//!
//! It is bounded. With too many clusters, the least useful is evicted. A catalog over its quota is
//! replaced by a summary, and an unused catalog is evicted when space runs out. A cluster that
//! violates the protocol is banned for a while, and one that stays silent expires.

mod former;
mod holding;
mod preferred;
mod pulls;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use protocol_base::limits::{
    CATALOG_CLOCK_SKEW_MAX, CATALOG_FORWARD_INTERVAL, CATALOG_HEAD_PAUSE, CATALOG_NEW_BURST,
    CATALOG_NEW_PAUSE, CATALOG_REFRESH, CATALOG_RESIDENCY_MIN, CATALOG_TRIAL_SHARE,
};
use protocol_base::{ClusterId, Instant, TokenBucket, WallTime, invariant};

use super::head::is_expired;
use super::pace::silent_after;
use super::relay::{Latest, Relay};
use super::state::{CatalogState, ClusterState, ClusterStatus};
use super::{CatalogError, CatalogVersion, ClusterRecord, Head, Heads};

pub use holding::Holding;
pub use preferred::Preference;
pub use pulls::{Pull, PullOutcome};

/// Quotas and filters for remote catalogs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegistryLimits {
    /// This peer's cluster, whose catalog is never pulled.
    pub own: ClusterId,
    /// Maximum number of remote clusters.
    pub clusters: usize,
    /// Maximum entries per cluster.
    pub entries_of_one: u64,
    /// Maximum entries across all clusters.
    pub entries: u64,
    /// The only clusters to track, or empty to track all.
    pub allowed: BTreeSet<ClusterId>,
    /// Clusters never to track or forward.
    pub blocked: BTreeSet<ClusterId>,
}

impl RegistryLimits {
    /// Returns whether the filters allow tracking `cluster`.
    pub(super) fn want(&self, cluster: ClusterId) -> bool {
        cluster != self.own
            && !self.blocked.contains(&cluster)
            && (self.allowed.is_empty() || self.allowed.contains(&cluster))
    }
}

/// How the registry handled a gossiped head.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HeadOutcome {
    /// The head is new and should be forwarded, even if this peer does not track its cluster.
    New(ClusterId),
    /// The head was recorded, but a rate limit prevents forwarding it. A later head will be
    /// forwarded.
    Soon,
    /// The head was ignored because it is stale, blocked or over a limit.
    Old,
    /// The head is invalid. No honest peer would forward it.
    Refused(CatalogError),
}

/// The remote clusters that this peer knows. Uses about 2 KiB per cluster.
#[derive(Clone, Debug)]
pub struct CatalogRegistry {
    limits: RegistryLimits,
    /// The version and issue time of the local cluster's latest forwarded head.
    own_forwarded: Option<(CatalogVersion, WallTime)>,
    /// The latest issue time seen in a head of the local cluster.
    own_issued: Option<WallTime>,
    /// Rate limit on admitting unknown clusters.
    new: TokenBucket,
    states: BTreeMap<ClusterId, ClusterState>,
    /// The last heads of former friends, decoded and signed.
    former: BTreeMap<ClusterId, (Head, Bytes)>,
    relay: Relay,
    preferred: BTreeMap<ClusterId, Preference>,
    /// The limit on pulls from all clusters that are not preferred.
    strangers: TokenBucket,
    /// Clusters changed since the last [`Self::take_changed`].
    changed: BTreeSet<ClusterId>,
}

impl CatalogRegistry {
    #[must_use]
    pub const fn new(limits: RegistryLimits) -> Self {
        Self {
            own_forwarded: None,
            own_issued: None,
            new: TokenBucket::new(CATALOG_NEW_PAUSE.saturating_mul(CATALOG_NEW_BURST)),
            states: BTreeMap::new(),
            former: BTreeMap::new(),
            relay: Relay::new(limits.clusters),
            preferred: BTreeMap::new(),
            strangers: TokenBucket::new(preferred::STRANGER_BURST),
            changed: BTreeSet::new(),
            limits,
        }
    }

    /// Restores a cluster from its stored record, and returns whether it is still wanted.
    /// `is_indexed` says whether the index has its entries; if not, they are pulled again.
    pub fn restore(&mut self, now: Instant, record: ClusterRecord, is_indexed: bool) -> bool {
        let Ok(head) = Head::checked(&record.head) else { return false };
        let cluster = head.cluster();
        let preference = self.preferred.get(&cluster).cloned();
        let has_room = preference.is_some() || self.states.len() < self.limits.clusters;
        if !self.limits.want(cluster) || !has_room {
            return false;
        }
        let mut state = ClusterState::new(now, head, record.head);
        (state.stored_version, state.stored_entries) = (record.version, record.held);
        state.current_at = record.current_at;
        (state.stored_since, state.used_at) = (record.since, record.used_at);
        if state.is_behind() {
            state.catalog = CatalogState::Partial;
        }
        state.prefer(now, preference);
        if state.stored_entries > 0 && !is_indexed {
            state.forget_entries();
            // Persist the reset before any entries are pulled again.
            self.changed.insert(cluster);
        }
        self.states.insert(cluster, state);
        true
    }

    /// Handles a head received by gossip. Cost: one signature check.
    pub fn on_gossiped_head(&mut self, now: Instant, wall: WallTime, bytes: &Bytes) -> HeadOutcome {
        self.accept(now, wall, bytes, true)
    }

    /// Handles a head received in response to a request. This peer's gossip neighbours have not
    /// seen it, so it is still forwarded if it later arrives by gossip.
    pub fn on_fetched_head(&mut self, now: Instant, wall: WallTime, bytes: &Bytes) {
        self.accept(now, wall, bytes, false);
    }

    /// Records that `bytes` is still a friend's head, because its open connection brought no newer one.
    pub fn confirm(&mut self, now: Instant, wall: WallTime, bytes: &Bytes) {
        let Ok(head) = Head::checked(bytes) else { return };
        let Some(state) = self.states.get_mut(&head.cluster()) else { return };
        // While gossip brings heads, a confirmation would make the next one look too early to forward.
        let is_overdue = now.since(state.last_seen) > CATALOG_REFRESH + CATALOG_HEAD_PAUSE;
        if is_overdue && state.head.version == head.version {
            state.last_seen = now;
            if state.complete_version() >= Some(head.version) {
                state.current_at = state.current_at.and(Some(wall));
            }
            self.changed.insert(head.cluster());
        }
    }

    fn accept(
        &mut self,
        now: Instant,
        wall: WallTime,
        bytes: &Bytes,
        is_gossip: bool,
    ) -> HeadOutcome {
        let head = match Head::checked(bytes) {
            Ok(head) => head,
            Err(error) => return HeadOutcome::Refused(error),
        };
        let cluster = head.cluster();
        // A timestamp from the future would make every later head look stale.
        let is_ahead = head.issued.since(wall) > CATALOG_CLOCK_SKEW_MAX;
        if is_ahead || head.has_expired(wall) {
            return HeadOutcome::Old;
        }
        if cluster == self.limits.own {
            self.own_issued = self.own_issued.max(Some(head.issued));
            // Forward the local cluster's head, because its signer may be connected only to other members.
            let is_new = is_gossip && self.own_forwarded < Some(head.order());
            self.own_forwarded = if is_new { Some(head.order()) } else { self.own_forwarded };
            return if is_new { HeadOutcome::New(cluster) } else { HeadOutcome::Old };
        }
        if !self.limits.want(cluster) || self.predates_former_head(&head) {
            // Forward the heads of untracked clusters, unless they are blocked.
            let clusters = self.clusters();
            let is_blocked = self.limits.blocked.contains(&cluster);
            let is_forwarded = is_gossip && !is_blocked && self.relay.on_head(now, &head, clusters);
            return if is_forwarded { HeadOutcome::New(cluster) } else { HeadOutcome::Old };
        }
        let clusters = self.clusters();
        let version = head.version;
        let Some(state) = self.states.get_mut(&cluster) else {
            let mut state = ClusterState::new(now, head, bytes.clone());
            state.prefer(now, self.preferred.get(&cluster).cloned());
            if is_gossip {
                (state.forwarded_at, state.forwarded_version) = (now, Some(version));
            }
            return self.admit(now, wall, cluster, state);
        };
        let latest = Latest {
            order: state.head.order(),
            received_at: state.last_seen,
            forwarded_at: state.forwarded_at,
        };
        // A closing head is not a refresh, although it may have the same version.
        let closes = head.is_closing() && !state.head.is_closing() && head.order() > latest.order;
        // A friend has later heads, but may be the only path from the origin to the holders.
        let closes_for_others = head.is_closing() && state.is_private;
        if closes || latest.is_superseded_by(&head, now) {
            state.update_head(now, wall, head, bytes.clone());
            self.changed.insert(cluster);
        } else if !closes_for_others
            && (version < state.head.version || state.forwarded_version >= Some(version))
        {
            return HeadOutcome::Old;
        }
        if !is_gossip {
            return HeadOutcome::Soon;
        }
        let may_forward = match state.is_newcomer(now, wall) {
            true => self.relay.may_forward(now, state.forwarded_at, clusters),
            false => now.since(state.forwarded_at) >= CATALOG_FORWARD_INTERVAL,
        };
        if !may_forward {
            return HeadOutcome::Soon;
        }
        (state.forwarded_at, state.forwarded_version) =
            (now, state.forwarded_version.max(Some(version)));
        HeadOutcome::New(cluster)
    }

    /// Admits an unknown cluster, subject to the rate limit and capacity.
    fn admit(
        &mut self,
        now: Instant,
        wall: WallTime,
        cluster: ClusterId,
        state: ClusterState,
    ) -> HeadOutcome {
        // Cluster ids are free to create, so a burst of new ones may be a Sybil attack.
        if !state.is_preferred() && !self.new.take(now, CATALOG_NEW_PAUSE) {
            return HeadOutcome::Old;
        }
        let has_room = self.states.len() < self.limits.clusters || self.evict_one(now, wall);
        if !has_room && !state.is_preferred() {
            return HeadOutcome::Old;
        }
        let before = self.states.insert(cluster, state);
        invariant!(before.is_none(), "a cluster is admitted only once");
        self.changed.insert(cluster);
        HeadOutcome::New(cluster)
    }

    /// Evicts the least useful cluster to make room for a new one, and returns whether there was
    /// one.
    ///
    /// It prefers a cluster with nothing stored or long silent, and takes those that local users
    /// have used last. Failing that, if newcomers exceed their share of the slots, it evicts the
    /// latest newcomer whose guaranteed time is over.
    fn evict_one(&mut self, now: Instant, wall: WallTime) -> bool {
        let idle =
            || self.states.iter().filter(|(_, state)| !state.is_pulling() && !state.is_preferred());
        let least =
            idle().min_by_key(|(_, it)| (it.is_active(now), it.used_at.is_some(), it.last_seen));
        // An attacker with many ids must neither evict active clusters nor lock others out by
        // filling every slot.
        let least = least.filter(|(_, state)| !state.is_active(now)).or_else(|| {
            let newcomers = || idle().filter(|(_, state)| state.is_newcomer(now, wall));
            let had_time =
                |state: &ClusterState| now.since(state.first_seen) >= CATALOG_RESIDENCY_MIN;
            // Evict the latest newcomer, so that clusters that preceded a flood stay.
            let last = newcomers()
                .filter(|(_, state)| had_time(state))
                .max_by_key(|(_, state)| state.first_seen);
            let their_part = self.limits.clusters as u64 / CATALOG_TRIAL_SHARE;
            last.filter(|_| newcomers().count() as u64 > their_part)
        });
        let Some(cluster) = least.map(|(cluster, _)| *cluster) else { return false };
        self.states.remove(&cluster);
        self.changed.insert(cluster);
        true
    }

    /// Removes the clusters that have been silent for [`protocol_base::limits::CATALOG_EXPIRY`], and
    /// former friends that publish only to their friends.
    pub fn expire(&mut self, wall: WallTime) {
        let has_gone = |state: &ClusterState| {
            let is_kept = state.is_pulling() || state.is_preferred();
            !is_kept && (state.head.has_expired(wall) || state.is_private)
        };
        for (cluster, state) in self.states.extract_if(.., |_, state| has_gone(state)) {
            self.changed.insert(cluster);
            self.former.insert(cluster, (state.head, state.signed));
        }
        self.former.retain(|_, (head, _)| !head.has_expired(wall));
        self.relay.expire(|issued| is_expired(issued, wall));
    }

    /// Records that a local user used a cluster's catalog or content.
    pub fn used(&mut self, wall: WallTime, cluster: ClusterId) {
        if let Some(state) = self.states.get_mut(&cluster) {
            state.used_at = state.used_at.max(Some(wall));
            self.changed.insert(cluster);
        }
    }

    /// Returns the number of clusters known to exist, including the local cluster and untracked ones.
    #[must_use]
    pub fn clusters(&self) -> usize {
        self.states.len() + self.relay.untracked() + 1
    }

    /// Returns the records to persist since the last call. `None` means that the cluster's record
    /// and entries must be deleted.
    pub fn take_changed(&mut self) -> Vec<(ClusterId, Option<ClusterRecord>)> {
        let changed = core::mem::take(&mut self.changed).into_iter();
        changed
            .map(|cluster| (cluster, self.states.get(&cluster).map(ClusterState::record)))
            .collect()
    }

    /// Returns up to `at_most` signed heads, most recently received first.
    #[must_use]
    pub fn heads(&self, at_most: usize) -> Vec<Bytes> {
        let mut states: Vec<&ClusterState> =
            self.states.values().filter(|state| !state.is_private).collect();
        states.sort_by_key(|state| core::cmp::Reverse(state.last_seen));
        states.into_iter().take(at_most).map(|state| state.signed.clone()).collect()
    }

    /// Returns a snapshot of all heads, for reconciliation with other peers.
    #[must_use]
    pub fn all_heads(&self) -> Heads {
        let public = self.states.values().filter(|state| !state.is_private);
        let heads = public.map(|state| (&state.head, &state.signed));
        Heads::of(self.limits.clone(), heads)
    }

    /// Returns the latest issue time seen in a head of the local cluster, by its signer's clock.
    #[must_use]
    pub const fn own_issued(&self) -> Option<WallTime> {
        self.own_issued
    }

    /// Returns whether only a summary of a cluster's catalog is kept, because the catalog does not
    /// fit.
    #[must_use]
    pub fn is_too_large(&self, cluster: ClusterId) -> bool {
        self.states.get(&cluster).is_some_and(ClusterState::is_too_large)
    }

    /// Returns the status of every tracked cluster, in id order.
    #[must_use]
    pub fn known(&self, now: Instant) -> Vec<ClusterStatus> {
        let silent = silent_after(self.clusters());
        self.states.values().map(|state| state.status(now, silent)).collect()
    }
}

#[cfg(test)]
pub(super) mod invariants_test;
