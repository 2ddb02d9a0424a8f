//! Searches inside the documents that other clusters publish.
//!
//! A search probes the clusters, sends the query to those whose summaries may match, and verifies
//! their hits. Nothing is sent between searches.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt as _};
use node_runtime::env::Env;
use node_services::index::{Hit, body_terms, guarded};
use protocol_base::{ClusterId, Fault};
use protocol_federation::catalog::{ClusterStatus, Reachability};
use protocol_federation::search::{ContentTerms, Prospect, Query};
use protocol_federation::text::Snippet;
use tokio::sync::Semaphore;

use super::remote_hits::{ClusterHits, verify};
use super::{QueryOutcome, SearchContext};
use crate::federation::{Catalogs, probe_contents, query_contents};

/// Concurrent probes of one search. Catalog pulls share the network's limit on outbound requests.
const PROBING_MAX: usize = 16;
/// How long a search keeps starting probes.
const PROBING_TIME_MAX: Duration = Duration::from_millis(500);

/// Clusters that receive one query.
const QUERIED_MAX: usize = 16;

/// The combined results from remote clusters.
#[derive(Clone, Debug, Default)]
pub(super) struct RemoteContents {
    /// The hits, best first, without those that match by name alone.
    pub(super) hits: Vec<(Hit, Option<Snippet>)>,
    /// The outcome for each cluster, except those that a limit on probes or queries left out.
    pub(super) parts: BTreeMap<ClusterId, QueryOutcome>,
}

/// Searches the published documents of `clusters`. `running` limits CPU use.
///
/// # Errors
/// Fails if the hits cannot be matched against the query locally.
pub(super) async fn search_remote_contents<E: Env>(
    context: &SearchContext<E>,
    catalogs: &Catalogs,
    running: &Arc<Semaphore>,
    query: &Query,
    clusters: Vec<ClusterStatus>,
) -> Result<RemoteContents, Fault> {
    let env = &context.env;
    let Some(text) = query.for_others() else { return Ok(RemoteContents::default()) };
    let (chosen, mut parts) = choose_clusters(env, catalogs, query, clusters).await;
    let mut queries = Vec::new();
    for known in chosen {
        let text = text.clone();
        queries.push(async move {
            let hits = query_contents(env, catalogs, &known, text).await;
            hits.map(|hits| ClusterHits { cluster: known.cluster, key: known.key, hits })
        });
    }
    let responses = join_all(queries).await;
    let responses: Vec<ClusterHits> = responses.into_iter().flatten().collect();
    if responses.is_empty() {
        return Ok(RemoteContents { hits: Vec::new(), parts });
    }
    let query = query.clone();
    let wall = env.wall();
    let permit = Arc::clone(running).acquire_owned().await;
    // Hold the permit until the computation ends, even if the client disconnects.
    let check = move || {
        let verified = guarded(|| verify(responses, &query, wall));
        drop(permit);
        verified
    };
    let verified = env.compute(check).await?;
    parts.extend(verified.parts);
    catalogs.remember(verified.hits.iter().map(|(hit, _)| &hit.document));
    Ok(RemoteContents { hits: verified.hits, parts })
}

/// Returns the clusters that get the query, and the outcomes so far, in which those count as late.
pub(super) async fn choose_clusters<E: Env>(
    env: &E,
    catalogs: &Catalogs,
    query: &Query,
    clusters: Vec<ClusterStatus>,
) -> (Vec<ClusterStatus>, BTreeMap<ClusterId, QueryOutcome>) {
    let mut parts = BTreeMap::new();
    let Some(terms) = ContentTerms::of(query, body_terms) else { return (Vec::new(), parts) };
    let candidates = candidates(env, catalogs, clusters, &terms, &mut parts);
    let chosen = most_promising(env, catalogs, candidates, &terms, &mut parts).await;
    parts.extend(chosen.iter().map(|known| (known.cluster, QueryOutcome::Late)));
    (chosen, parts)
}

/// Returns the clusters to probe, and records the outcome of those that need no probe.
fn candidates<E: Env>(
    env: &E,
    catalogs: &Catalogs,
    clusters: Vec<ClusterStatus>,
    terms: &ContentTerms,
    parts: &mut BTreeMap<ClusterId, QueryOutcome>,
) -> Vec<ClusterStatus> {
    let now = env.now();
    let mut candidates = Vec::new();
    for known in clusters {
        let cluster = known.cluster;
        let is_late =
            catalogs.is_late(cluster, now) || catalogs.content_routes().is_late(cluster, now);
        if is_late || known.reach == Reachability::Banned {
            parts.insert(cluster, QueryOutcome::Late);
        } else if catalogs.content_routes().has_no_text(cluster, now) {
            parts.insert(cluster, QueryOutcome::PassedOver);
        } else {
            candidates.push(known);
        }
    }
    // Shuffle, or an attacker could be probed first by creating clusters with low IDs.
    env.prng().shuffle(&mut candidates);
    catalogs.content_routes().to_probe(candidates, terms)
}

/// Probes `candidates` in order and returns the clusters to query. Records the outcome of those that
/// do not respond or cannot have a hit.
async fn most_promising<E: Env>(
    env: &E,
    catalogs: &Catalogs,
    candidates: Vec<ClusterStatus>,
    terms: &ContentTerms,
    parts: &mut BTreeMap<ClusterId, QueryOutcome>,
) -> Vec<ClusterStatus> {
    let last_start = env.now().after(PROBING_TIME_MAX);
    let mut candidates = candidates.into_iter();
    let mut probes = FuturesUnordered::new();
    let mut promising: Vec<(Prospect, ClusterStatus)> = Vec::new();
    loop {
        while probes.len() < PROBING_MAX
            && env.now() < last_start
            && let Some(mut known) = candidates.next()
        {
            probes.push(async move {
                let prospect = probe_contents(env, catalogs, &mut known, terms).await;
                (prospect, known)
            });
        }
        match probes.next().await {
            Some((None, known)) => {
                parts.insert(known.cluster, QueryOutcome::Late);
            }
            Some((Some(Prospect::NoMatch), known)) => {
                parts.insert(known.cluster, QueryOutcome::PassedOver);
            }
            Some((Some(prospect), known)) => promising.push((prospect, known)),
            None => break,
        }
    }
    // Break ties at random, so that the fastest clusters cannot take every query.
    env.prng().shuffle(&mut promising);
    promising.sort_by_key(|(prospect, _)| Reverse(*prospect));
    promising.into_iter().take(QUERIED_MAX).map(|(_, known)| known).collect()
}
