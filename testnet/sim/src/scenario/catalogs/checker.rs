//! Checks each peer's copy of every other cluster's catalog by polling its index directly.
//!
//! An entry that disappears was withdrawn, and must never reappear. All copies must converge once
//! faults stop.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use protocol_base::ClusterId;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_metadata::metadata::query;

use super::super::cluster::{Cluster, Host};
use super::clients::read;
use crate::World;
use crate::properties::Property;

/// The polling interval, which is close to the daemon's commit interval.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Time allowed for convergence after the faults: the longest retry backoff plus two head
/// announcements.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(200);

/// The current and removed entries in one peer's copy of one catalog.
#[derive(Debug, Default)]
struct CatalogCopy {
    current: BTreeSet<u64>,
    removed: BTreeSet<u64>,
}

/// Identifies a copy of a catalog by the indexes of the peer's cluster, the peer and the catalog's
/// cluster.
type CopyId = (usize, usize, usize);
type Copies = BTreeMap<CopyId, CatalogCopy>;

/// The catalog checker. Clones share its state.
#[derive(Clone, Debug)]
pub(super) struct CatalogChecker {
    world: World,
    clusters: Vec<(Option<ClusterId>, Arc<Cluster>)>,
    copies: Arc<Mutex<Copies>>,
}

impl CatalogChecker {
    pub(super) fn new(clusters: &[Arc<Cluster>]) -> Self {
        let id = |cluster: &Arc<Cluster>| {
            let id = cluster.hosts().iter().find_map(|host| host.node()).map(|node| node.cluster());
            (id, Arc::clone(cluster))
        };
        Self {
            world: clusters[0].world.clone(),
            clusters: clusters.iter().map(id).collect(),
            copies: Arc::default(),
        }
    }

    /// Returns every pair of a peer and a remote cluster.
    fn pairs(&self) -> Vec<(CopyId, Arc<Host>, ClusterId)> {
        let mut pairs = Vec::new();
        for (own, (_, cluster)) in self.clusters.iter().enumerate() {
            for host in cluster.hosts() {
                for (other, (id, _)) in self.clusters.iter().enumerate() {
                    if let Some(id) = id.filter(|_| other != own) {
                        pairs.push(((own, host.number, other), Arc::clone(&host), id));
                    }
                }
            }
        }
        pairs
    }

    /// Polls for reappearing entries until the run ends.
    pub(super) async fn poll(self) {
        loop {
            for (copy_id, host, id) in self.pairs() {
                let Ok(current) = host.entries_of(id) else { continue };
                let mut all = self.copies.lock();
                let copy = all.entry(copy_id).or_default();
                // After a power cut, a peer may have lost the whole catalog and will fetch it
                // again.
                if !current.is_empty() {
                    let withdrawn: Vec<u64> = copy.current.difference(&current).copied().collect();
                    copy.removed.extend(withdrawn);
                }
                let reappeared: Vec<u64> = current.intersection(&copy.removed).copied().collect();
                if !reappeared.is_empty() && copy.current != current {
                    let (own, number, other) = copy_id;
                    let detail =
                        format!("{reappeared:?} of cluster {other} reappeared at {own}.{number}");
                    self.clusters[own].1.oracle.record_violation(Property::Withdrawn, detail);
                }
                copy.current = current;
            }
            self.world.clock().sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits for every copy to converge. Records violations after [`CONVERGENCE_TIMEOUT`].
    pub(super) async fn check_convergence(&self) {
        let clock = self.world.clock();
        let end = clock.nanos() + u64::try_from(CONVERGENCE_TIMEOUT.as_nanos()).unwrap_or(u64::MAX);
        loop {
            let mismatch = self.mismatches().await;
            if mismatch.is_empty() {
                return;
            }
            if clock.nanos() >= end {
                let oracle = &self.clusters[0].1.oracle;
                mismatch
                    .into_iter()
                    .for_each(|mismatch| oracle.record_violation(Property::Heals, mismatch));
                return;
            }
            clock.sleep(Duration::from_secs(1)).await;
        }
    }

    /// Describes each copy that differs from the published catalog.
    async fn mismatches(&self) -> Vec<String> {
        let mut published = Vec::new();
        for (number, (_, cluster)) in self.clusters.iter().enumerate() {
            match published_by(cluster).await {
                Some(all) => published.push(all),
                None => return vec![format!("cannot list the public objects of cluster {number}")],
            }
        }
        let mismatch = |((own, number, other), host, id): (_, Arc<Host>, _)| {
            let held = host.entries_of(id).ok();
            let wanted = &published[other];
            (held.as_ref() != Some(wanted))
                .then(|| format!("peer {own}.{number} has entries {held:?} of cluster {other}, expected {wanted:?}"))
        };
        self.pairs().into_iter().filter_map(mismatch).collect()
    }
}

/// Returns the sequence numbers of a cluster's published entries, or `None` if the read fails.
pub(super) async fn published_by(cluster: &Cluster) -> Option<BTreeSet<u64>> {
    let host = cluster.hosts().into_iter().find(|host| host.node().is_some())?;
    let published = read(&host, |state| query::published(state, None, LIST_ROWS_MAX)).await?;
    Some(published.into_iter().map(|(_, published)| published.sequence).collect())
}
