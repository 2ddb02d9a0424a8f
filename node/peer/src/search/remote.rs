//! Sends a query to clusters whose catalogs are too large to store locally.
//!
//! Summaries select the few most promising clusters (see [`protocol_federation::search`]), which have one
//! second to respond. A hit counts only if its cluster signed it and it matches the query locally.
//! Scores always come from the local index.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use node_runtime::env::Env;
use node_services::index::{Document, Index, SearchResults, Words, guarded};
use protocol_base::limits::{REMOTE_SEARCH_TIMEOUT, SEARCH_HITS_MAX};
use protocol_base::{ClusterId, Fault};
use protocol_federation::catalog::{
    CatalogError, ClusterStatus, Entry, OverlayRequest, OverlayResponse, Reachability, SignedEntry,
};
use protocol_federation::search::{Query, SummaryQuery, select_clusters};
use tokio::sync::Semaphore;
use tracing::debug;

use super::SearchContext;
use crate::federation::{self, Catalogs};

/// Contacts tried per cluster. Most respond at once, but some are offline.
const CONTACTS_MAX: usize = 3;
/// The delay before a query is also sent to a cluster's next contact.
const HEDGE_DELAY: Duration = Duration::from_millis(250);

/// How a search treated a cluster whose catalog is not stored locally.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryOutcome {
    /// It was queried and responded.
    Answered,
    /// It timed out, or was skipped because of recent timeouts.
    Late,
    /// It was skipped because its summary predicts no hits, or worse hits than other clusters.
    PassedOver,
}

/// The combined results from remote clusters.
#[derive(Clone, Debug, Default)]
pub(super) struct RemoteResults {
    pub(super) found: SearchResults,
    /// The outcome for each cluster that has a summary.
    pub(super) parts: BTreeMap<ClusterId, QueryOutcome>,
}

/// Returns the clusters whose catalogs are too large to store.
pub(super) fn oversized(known: &[ClusterStatus]) -> Vec<ClusterStatus> {
    known.iter().filter(|known| known.reach == Reachability::TooLarge).cloned().collect()
}

/// Queries the most promising clusters. Selection and the requests may each take up to
/// [`REMOTE_SEARCH_TIMEOUT`], though selection usually takes milliseconds. `running` limits CPU
/// use, and `text` is the query as sent to remote clusters.
pub(super) async fn search_remote<E: Env>(
    context: &SearchContext<E>,
    catalogs: &Catalogs,
    running: &Arc<Semaphore>,
    index: &Index,
    query: &Query,
    text: String,
    clusters: Vec<ClusterStatus>,
) -> Result<RemoteResults, Fault> {
    let now = context.env.now();
    let mut parts = BTreeMap::new();
    let summed = clusters.into_iter().filter_map(|known| {
        let summary = catalogs.summary(known.cluster, now)?;
        let is_late = catalogs.is_late(known.cluster, now);
        parts.insert(
            known.cluster,
            if is_late { QueryOutcome::Late } else { QueryOutcome::PassedOver },
        );
        (!is_late).then_some((known, summary))
    });
    let (clusters, summaries): (Vec<ClusterStatus>, Vec<_>) = summed.unzip();
    if clusters.is_empty() {
        return Ok(RemoteResults { parts, ..RemoteResults::default() });
    }
    let looked_for = query.clone();
    let choose = move || {
        let mut words = Words::default();
        let summary_query = SummaryQuery::with_parts(&looked_for, |text| words.split(text));
        let targets = select_clusters(&summary_query, &summaries).into_iter();
        let targets =
            targets.filter_map(|(at, promised)| Some((clusters.get(at)?.clone(), promised)));
        targets.collect::<Vec<(ClusterStatus, u32)>>()
    };
    let choosing = async {
        let permit = Arc::clone(running).acquire_owned().await;
        // Hold the permit until the computation ends, even if the caller times out.
        let choose = move || (choose(), drop(permit)).0;
        context.env.compute(choose).await
    };
    let chosen = tokio::select! {
        biased; // prefer a result to the deadline
        chosen = choosing => chosen,
        () = context.env.sleep_until(now.after(REMOTE_SEARCH_TIMEOUT)) => {
            debug!(clusters = parts.len(), "timed out selecting clusters to search");
            return Ok(RemoteResults { parts, ..RemoteResults::default() });
        }
    };
    // Time spent on selection does not count against the remote clusters.
    let end = context.env.now().after(REMOTE_SEARCH_TIMEOUT);
    // Request the same hits for every page, because a page's position depends on all of them.
    let limit = u32::try_from(SEARCH_HITS_MAX).unwrap_or(u32::MAX);
    let sent_at = context.env.now();
    let mut remote_query = FuturesUnordered::new();
    let mut silent = BTreeSet::new();
    for (known, promised) in chosen {
        parts.insert(known.cluster, QueryOutcome::Late);
        silent.insert(known.cluster);
        let request = OverlayRequest::Search { cluster: known.cluster, query: text.clone(), limit };
        remote_query.push(async move {
            let response = query_cluster(context, &known, &request).await;
            let responded_at = context.env.now();
            let results = match response {
                Some(entries) => Some(checked(context, &known, entries).await),
                None => None,
            };
            (known.cluster, promised, responded_at, results)
        });
    }
    let mut documents = Vec::new();
    let mut promises = Vec::new();
    loop {
        let (cluster, promised, responded_at, results) = tokio::select! {
            biased; // accept responses that arrived before the deadline
            responded = remote_query.next() => match responded {
                Some(responded) => responded,
                None => break,
            },
            () = context.env.sleep_until(end) => break,
        };
        // Track latency, or a promising but slow cluster would delay every search.
        catalogs.waited(cluster, responded_at.since(sent_at), responded_at);
        silent.remove(&cluster);
        match results {
            Some(Ok(results)) => {
                parts.insert(cluster, QueryOutcome::Answered);
                promises.push((cluster, promised));
                documents.extend(results);
            }
            Some(Err(err)) => {
                debug!(%cluster, %err, "remote search returned an invalid entry");
                catalogs.record_hits(cluster, 0, false, now);
            }
            // Prefer other clusters next time.
            None => catalogs.record_hits(cluster, 0, false, now),
        }
    }
    let ended_at = context.env.now();
    for cluster in silent {
        catalogs.waited(cluster, ended_at.since(sent_at), ended_at);
    }
    let mut found = if documents.is_empty() {
        SearchResults::default()
    } else {
        let index = index.clone();
        let query = query.clone();
        let wall = context.env.wall();
        let rank = move || guarded(|| index.search_beside(documents, &query, wall));
        context.env.compute(rank).await?
    };
    catalogs.remember(found.hits.iter().map(|hit| &hit.document));
    for (cluster, promised) in promises {
        let listed =
            |document: &Document| document.listed.as_ref().is_some_and(|(of, _)| *of == cluster);
        let had = found.hits.iter().filter(|hit| listed(&hit.document)).count();
        // Allow for a stale summary.
        catalogs.record_hits(cluster, had, had * 2 >= promised.min(limit) as usize, now);
        if had >= limit as usize {
            // The response was truncated, so estimate the rest from the summary.
            found.total += u64::from(promised).saturating_sub(had as u64);
        }
    }
    Ok(RemoteResults { found, parts })
}

/// Converts a cluster's entries to documents. Fails if any signature is invalid.
async fn checked<E: Env>(
    context: &SearchContext<E>,
    known: &ClusterStatus,
    entries: Vec<SignedEntry>,
) -> Result<Vec<Document>, CatalogError> {
    let cluster = known.cluster;
    let key = known.key;
    let wall = context.env.wall();
    let check = move || {
        let checked = entries.into_iter().map(|entry| entry.checked(&key));
        let put = |(id, entry): (_, Entry)| Document::listed(cluster, id, entry.clipped(wall));
        checked.map(|checked| checked.map(put)).collect()
    };
    context.env.compute(check).await
}

/// Sends staggered requests to a cluster's contacts and returns the first response.
async fn query_cluster<E: Env>(
    context: &SearchContext<E>,
    known: &ClusterStatus,
    request: &OverlayRequest,
) -> Option<Vec<SignedEntry>> {
    let mut contacts = known.contacts.clone();
    context.env.prng().shuffle(&mut contacts);
    let mut at = context.env.now();
    let mut remote_query = FuturesUnordered::new();
    for contact in contacts.into_iter().take(CONTACTS_MAX) {
        let begins = at;
        at = at.after(HEDGE_DELAY);
        remote_query.push(async move {
            context.env.sleep_until(begins).await;
            federation::send_request(&context.env, vec![contact], request).await
        });
    }
    while let Some(response) = remote_query.next().await {
        if let Some((_, OverlayResponse::Found(entries))) = response {
            return Some(entries);
        }
    }
    None
}
