//! Selects the clusters that a search covers.

use std::collections::BTreeSet;

use node_services::index::Document;
use protocol_base::{ClusterId, Fault, Kind};
use protocol_federation::catalog::ClusterStatus;
use protocol_federation::search::{Clause, Condition, Query};
use protocol_metadata::metadata::friends::Friend;

use super::Part;

/// The clusters to search. The query can narrow this further.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Scope {
    /// All known clusters.
    #[default]
    All,
    /// The same, but only friends, followed clusters and those that the query names receive it.
    AllDiscreetly,
    /// This cluster.
    Local,
    /// Clusters with this name or ID.
    Cluster(String),
}

/// Where a search looks inside documents, within its [`Scope`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContentScope {
    /// Nowhere: only names and tags are searched.
    Off,
    /// In this cluster, and in those that receive queries because their catalogs are too large.
    Local,
    /// In every cluster, which sends the query to some of them.
    Everywhere,
}

/// The clusters selected for a search.
pub(super) struct SelectedClusters {
    pub(super) own: bool,
    pub(super) others: Vec<ClusterStatus>,
    /// Those of `others` that must receive the query, because their catalogs are too large, and may.
    pub(super) oversized: Vec<ClusterStatus>,
    /// Whether `others` has every known cluster.
    pub(super) has_all_others: bool,
}

impl SelectedClusters {
    pub(super) fn includes(&self, document: &Document) -> bool {
        let is_selected = |(id, _)| self.others.iter().any(|known| known.cluster == id);
        document.listed.map_or(self.own, is_selected)
    }
}

/// Selects clusters by the scope and the query's cluster filters.
pub(super) fn select_clusters(
    query: &Query,
    scope: &Scope,
    here: &Part,
    known: &[ClusterStatus],
    friends: &[Friend],
    is_linked: impl Fn(ClusterId) -> bool,
) -> Result<SelectedClusters, Fault> {
    let named = |text: &str| -> Result<BTreeSet<ClusterId>, Fault> {
        // Any cluster can give itself a friend's name.
        if let Some(friend) = friends.iter().find(|it| it.name.as_str().eq_ignore_ascii_case(text))
        {
            return Ok([friend.cluster].into());
        }
        let all = known.iter().map(|known| (known.cluster, known.name.as_str()));
        let all = all.chain([(here.cluster, here.name.as_str())]);
        let is_named =
            |(cluster, name): &(ClusterId, &str)| *name == text || cluster.to_string() == text;
        let named: BTreeSet<ClusterId> = all.filter(is_named).map(|(cluster, _)| cluster).collect();
        if named.is_empty() {
            let detail = format!(
                "unknown cluster {text:?} (this cluster is {:?}); run `shoal catalog clusters` to \
             list the known ones",
                here.name
            );
            return Err(Fault::new(Kind::NotFound, detail));
        }
        Ok(named)
    };
    let mut all: BTreeSet<ClusterId> = known.iter().map(|known| known.cluster).collect();
    all.insert(here.cluster);
    match scope {
        Scope::All | Scope::AllDiscreetly => {}
        Scope::Local => all.retain(|cluster| *cluster == here.cluster),
        Scope::Cluster(text) => all = named(text)?,
    }
    for Clause { excludes, wanted } in &query.clauses {
        let Condition::Cluster(text) = wanted else { continue };
        match (named(text), excludes) {
            (Ok(named), excludes) => all.retain(|cluster| named.contains(cluster) != *excludes),
            // Excluding an unknown cluster has no effect.
            (Err(_), true) => {}
            (Err(unknown), false) => return Err(unknown),
        }
    }
    let others = known.iter().filter(|known| all.contains(&known.cluster));
    let has_all_others = others.clone().count() == known.len();
    let others: Vec<_> = others.cloned().collect();
    let selects = |it: &Clause| !it.excludes && matches!(it.wanted, Condition::Cluster(_));
    let is_discreet = *scope == Scope::AllDiscreetly && !query.clauses.iter().any(selects);
    let mut oversized = super::remote::oversized(&others);
    oversized.retain(|known| !is_discreet || is_linked(known.cluster));
    Ok(SelectedClusters { own: all.contains(&here.cluster), others, oversized, has_all_others })
}
