//! Rate-limits the forwarding of heads from new and untracked clusters.
//!
//! Gossip needs every peer to forward heads that it does not want itself, or the peers behind it
//! would never get them. Cluster ids are free to create, so all new clusters share one rate limit.
//! Only the version of each forwarded head is kept.

use std::collections::BTreeMap;

use protocol_base::limits::{
    CATALOG_FORWARD_INTERVAL, CATALOG_HEAD_PAUSE, CATALOG_NEW_BURST, CATALOG_NEW_FORWARD_INTERVAL,
};
use protocol_base::{ClusterId, Instant, TokenBucket, WallTime, invariant};

use super::{CatalogVersion, Head};

/// The latest accepted head of a cluster.
#[derive(Clone, Copy, Debug)]
pub(super) struct Latest {
    pub(super) order: (CatalogVersion, WallTime),
    pub(super) received_at: Instant,
    /// When this peer last forwarded one of the cluster's heads.
    pub(super) forwarded_at: Instant,
}

impl Latest {
    /// Returns whether `head` is worth accepting: a newer version, or a refresh that is not too
    /// soon.
    pub(super) fn is_superseded_by(&self, head: &Head, now: Instant) -> bool {
        let is_soon = now.since(self.received_at) < CATALOG_HEAD_PAUSE;
        head.order() > self.order && !(is_soon && head.version == self.order.0)
    }
}

/// The forwarding state for new and untracked clusters. Uses 70 bytes per cluster.
#[derive(Clone, Debug)]
pub(super) struct Relay {
    clusters_max: usize,
    /// Clusters that the registry does not track. They still count towards the refresh interval.
    untracked: BTreeMap<ClusterId, Latest>,
    new: TokenBucket,
}

impl Relay {
    pub(super) const fn new(clusters_max: usize) -> Self {
        let new = TokenBucket::new(CATALOG_NEW_FORWARD_INTERVAL.saturating_mul(CATALOG_NEW_BURST));
        Self { clusters_max, untracked: BTreeMap::new(), new }
    }

    /// Returns the number of known clusters that the registry does not track.
    pub(super) fn untracked(&self) -> usize {
        self.untracked.len()
    }

    /// Records a head of an untracked cluster and returns whether to forward it. `clusters` is the
    /// number of known clusters.
    pub(super) fn on_head(&mut self, now: Instant, head: &Head, clusters: usize) -> bool {
        let cluster = head.cluster();
        let order = head.order();
        let Some(known) = self.untracked.get(&cluster).copied() else {
            let is_taken = self.new.take(now, CATALOG_NEW_FORWARD_INTERVAL);
            if is_taken {
                self.make_room();
                self.untracked
                    .insert(cluster, Latest { order, received_at: now, forwarded_at: now });
            }
            invariant!(self.untracked.len() <= self.clusters_max.max(1), "the relay is bounded");
            return is_taken;
        };
        if !known.is_superseded_by(head, now) {
            return false;
        }
        let is_forwarded = self.may_forward(now, known.forwarded_at, clusters);
        let forwarded_at = if is_forwarded { now } else { known.forwarded_at };
        self.untracked.insert(cluster, Latest { order, received_at: now, forwarded_at });
        is_forwarded
    }

    /// If the table is full, evicts the cluster that has been silent longest. Cost: O(clusters).
    fn make_room(&mut self) {
        let silent = || self.untracked.iter().min_by_key(|(_, latest)| latest.received_at);
        if self.untracked.len() >= self.clusters_max
            && let Some(cluster) = silent().map(|(cluster, _)| *cluster)
        {
            self.untracked.remove(&cluster);
        }
    }

    /// Returns whether to forward another head of a new cluster, whose last was forwarded at
    /// `forwarded_at`.
    ///
    /// If others have used up the shared limit, each cluster still gets an equal share of a second
    /// budget of the same size. A cluster that has been quiet is therefore forwarded at once.
    pub(super) fn may_forward(
        &mut self,
        now: Instant,
        forwarded_at: Instant,
        clusters: usize,
    ) -> bool {
        let pause = now.since(forwarded_at);
        let part = CATALOG_NEW_FORWARD_INTERVAL * u32::try_from(clusters).unwrap_or(u32::MAX);
        pause >= CATALOG_FORWARD_INTERVAL
            && (self.new.take(now, CATALOG_NEW_FORWARD_INTERVAL) || pause >= part)
    }

    /// Removes the expired clusters.
    pub(super) fn expire(&mut self, has_expired: impl Fn(WallTime) -> bool) {
        self.untracked.retain(|_, latest| !has_expired(latest.order.1));
    }
}
