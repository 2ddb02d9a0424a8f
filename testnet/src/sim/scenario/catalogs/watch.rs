//! What every peer keeps of every other cluster's catalog, looked at all the time.
//!
//! An entry that was there and then was not had been withdrawn: it must never be there again. Never: asks a peer what it thinks.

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

/// How often it is looked: as often as the daemon commits, or so.
const PAUSE: Duration = Duration::from_millis(100);
/// Within this after the faults everybody has what is published: the longest pause between two tries, and two heads.
const WITHIN: Duration = Duration::from_secs(200);
/// How long a cluster may take to say what it publishes.
const PATIENCE: Duration = Duration::from_secs(10);

/// What one peer had of one catalog.
#[derive(Debug, Default)]
struct Seen {
    now: BTreeSet<u64>,
    gone: BTreeSet<u64>,
}

/// A peer and a catalog: the numbers of the peer's cluster, of the peer, and of the catalog's cluster.
type Place = (usize, usize, usize);
type All = BTreeMap<Place, Seen>;

/// See the module. Clones share it.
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

    /// Returns every peer with every other cluster.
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

    /// Looks until the run ends.
    pub(super) async fn look(self) {
        loop {
            for (place, host, id) in self.pairs() {
                let Ok(now) = host.entries_of(id) else { continue };
                let mut all = lock(&self.seen);
                let seen = all.entry(place).or_default();
                // A peer that lost power may have forgotten the whole catalog, and pulls it anew.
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

    /// Waits until everybody has what is published, and no longer than that may take.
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

    /// Returns who has something else than is published.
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

/// Returns what a cluster publishes, by the changes that it came with; `None` when nobody says.
async fn published_by(cluster: &Cluster) -> Option<BTreeSet<u64>> {
    let host = cluster.hosts().into_iter().find(|host| host.node().is_some())?;
    let published = host.ask(PATIENCE, async move |node| {
        let read = |state: &dyn Source| query::published(state, None, LIST_ROWS_MAX);
        node.meta().read(Freshness::Latest, read).await
    });
    let published = published.await?.ok()?;
    Some(published.into_iter().map(|(_, published)| published.sequence).collect())
}
