//! Checks each peer's copy of every other cluster's catalog by polling its index directly.
//!
//! An entry that disappears was withdrawn, and must never reappear. All copies must converge once
//! faults stop.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use node::meta::Freshness;
use protocol::ClusterId;
use protocol::limits::LIST_ROWS_MAX;
use protocol::metadata::{Source, query};

use super::super::cluster::{Cluster, Host};
use crate::sim::World;
use crate::sim::lock::lock;
use crate::sim::properties::Property;

/// The polling interval, which is close to the daemon's commit interval.
const PAUSE: Duration = Duration::from_millis(100);
/// Time allowed for convergence after the faults: the longest retry backoff plus two head
/// announcements.
const WITHIN: Duration = Duration::from_secs(200);
/// Timeout for listing a cluster's public objects.
const PATIENCE: Duration = Duration::from_secs(10);

/// The current and removed entries in one peer's copy of one catalog.
#[derive(Debug, Default)]
struct Seen {
    now: BTreeSet<u64>,
    gone: BTreeSet<u64>,
}

/// Identifies a copy of a catalog by the indexes of the peer's cluster, the peer and the catalog's
/// cluster.
type Place = (usize, usize, usize);
type All = BTreeMap<Place, Seen>;

/// The catalog checker. Clones share its state.
#[derive(Clone, Debug)]
pub(super) struct Watch {
    world: World,
    clusters: Vec<(Option<ClusterId>, Arc<Cluster>)>,
    seen: Arc<Mutex<All>>,
}

impl Watch {
    pub(super) fn new(clusters: &[Arc<Cluster>]) -> Self {
        let id = |cluster: &Arc<Cluster>| {
            let id = cluster.hosts().iter().find_map(|host| host.node()).map(|node| node.cluster());
            (id, Arc::clone(cluster))
        };
        Self {
            world: clusters[0].world.clone(),
            clusters: clusters.iter().map(id).collect(),
            seen: Arc::default(),
        }
    }

    /// Returns every pair of a peer and a remote cluster.
    fn pairs(&self) -> Vec<(Place, Arc<Host>, ClusterId)> {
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
    pub(super) async fn look(self) {
        loop {
            for (place, host, id) in self.pairs() {
                let Ok(now) = host.entries_of(id) else { continue };
                let mut all = lock(&self.seen);
                let seen = all.entry(place).or_default();
                // After a power cut, a peer may have lost the whole catalog and will fetch it
                // again.
                if !now.is_empty() {
                    let left: Vec<u64> = seen.now.difference(&now).copied().collect();
                    seen.gone.extend(left);
                }
                let back: Vec<u64> = now.intersection(&seen.gone).copied().collect();
                if !back.is_empty() && seen.now != now {
                    let (own, number, other) = place;
                    let detail =
                        format!("{back:?} of cluster {other} reappeared at {own}.{number}");
                    self.clusters[own].1.oracle.violated(Property::Withdrawn, detail);
                }
                seen.now = now;
            }
            self.world.clock().sleep(PAUSE).await;
        }
    }

    /// Waits for every copy to converge. Records violations after [`WITHIN`].
    pub(super) async fn judge(&self) {
        let clock = self.world.clock();
        let end = clock.nanos() + u64::try_from(WITHIN.as_nanos()).unwrap_or(u64::MAX);
        loop {
            let wrong = self.wrong().await;
            if wrong.is_empty() {
                return;
            }
            if clock.nanos() >= end {
                let oracle = &self.clusters[0].1.oracle;
                wrong.into_iter().for_each(|wrong| oracle.violated(Property::Heals, wrong));
                return;
            }
            clock.sleep(Duration::from_secs(1)).await;
        }
    }

    /// Describes each copy that differs from the published catalog.
    async fn wrong(&self) -> Vec<String> {
        let mut published = Vec::new();
        for (number, (_, cluster)) in self.clusters.iter().enumerate() {
            match published_by(cluster).await {
                Some(all) => published.push(all),
                None => return vec![format!("cannot list the public objects of cluster {number}")],
            }
        }
        let wrong = |((own, number, other), host, id): (_, Arc<Host>, _)| {
            let held = host.entries_of(id).ok();
            let wanted = &published[other];
            (held.as_ref() != Some(wanted))
                .then(|| format!("{own}.{number} has {held:?} of cluster {other}, not {wanted:?}"))
        };
        self.pairs().into_iter().filter_map(wrong).collect()
    }
}

/// Returns the sequence numbers of a cluster's published entries, or `None` if the read fails.
async fn published_by(cluster: &Cluster) -> Option<BTreeSet<u64>> {
    let host = cluster.hosts().into_iter().find(|host| host.node().is_some())?;
    let published = host.ask(PATIENCE, async move |node| {
        let read = |state: &dyn Source| query::published(state, None, LIST_ROWS_MAX);
        node.meta().read(Freshness::Latest, read).await
    });
    let published = published.await?.ok()?;
    Some(published.into_iter().map(|(_, published)| published.sequence).collect())
}
