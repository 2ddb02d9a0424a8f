//! Search across this cluster's objects and the public objects of other clusters.
//!
//! Results come from local indexes and report the age of each cluster's data, so a hit does not
//! prove that an object still exists. Clusters whose catalogs are too large to store are queried in
//! parallel (see `remote`).

mod context;
mod highlight;
mod indexer;
mod metrics;
mod progress;
mod remote;
mod updater;

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use lru::LruCache;
use node_runtime::env::Env;
use node_services::index::{Document, Index, Page, SearchResults, Visible, guarded};
use node_services::meta::Freshness;
use protocol_api::Mark;
use protocol_base::limits::{SEARCH_DEPTH_MAX, SEARCH_HITS_MAX};
use protocol_base::{ClusterId, Fault, Instant, Kind, WallTime};
use protocol_federation::catalog::{ClusterStatus, Reachability};
use protocol_federation::search::{Clause, Condition, Query};
use protocol_metadata::metadata::{BucketName, ObjectKey, Source, SourceError, query};
use tokio::sync::Semaphore;
use tracing::warn;

use self::highlight::highlight;
use self::progress::{IndexProgress, IndexStatus};
use self::remote::RemoteResults;
use crate::federation::{Catalogs, PublicSearch};

pub(crate) use context::SearchContext;
pub(crate) use indexer::run_indexer;
pub(crate) use metrics::{IndexerMetrics, SearchMetrics};
pub use remote::QueryOutcome;

/// Concurrent searches. Each takes a core away from transfer hashing.
const RUNNING_MAX: usize = 2;

/// Running and queued searches. Beyond this, another peer would respond sooner.
const OPEN_MAX: usize = 64;

/// The size of the remote result cache. It keeps the pages of a search consistent even if different clusters
/// time out.
const REMOTE_CACHE_MAX: NonZeroUsize = NonZeroUsize::new(8).expect("8 is not zero");
/// How long the results of a remote search stay cached.
const REMOTE_CACHE_TTL: Duration = Duration::from_secs(60);

/// Retry delay sent with a `busy` response.
const BUSY_PAUSE: Duration = Duration::from_millis(500);

/// How long a shutdown waits for the indexer. An unsealed index only costs a comparison.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// A shared handle for searching this peer's indexes.
#[derive(Clone, Debug)]
pub struct Search {
    index: Option<Index>,
    progress: Arc<IndexProgress>,
    running: Arc<Semaphore>,
    open: Arc<Semaphore>,
    remote_cache: Arc<Mutex<LruCache<RemoteQueryKey, (Instant, RemoteResults)>>>,
}

/// The query text and the candidate clusters.
type RemoteQueryKey = (String, Vec<ClusterId>);

/// The clusters to search. The query can narrow this further.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Scope {
    /// All known clusters.
    #[default]
    All,
    /// This cluster.
    Local,
    /// Clusters with this name or ID.
    Cluster(String),
}

/// A search hit.
#[derive(Clone, Debug, PartialEq)]
pub struct FoundHit {
    /// The indexed metadata.
    pub document: Document,
    /// Relevance, comparable only within one search.
    pub score: f64,
    /// Index of its cluster in [`Searched::clusters`].
    pub part: usize,
    /// The parts that match the query.
    pub marks: Vec<Mark>,
}

/// A cluster whose objects were searched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The cluster's ID.
    pub cluster: ClusterId,
    /// Its display name.
    pub name: String,
    /// Time since the local data was last known to be complete, or `None` if it never was.
    pub age: Option<Duration>,
    /// Its reachability, or `None` for the local cluster.
    pub reach: Option<Reachability>,
    /// The outcome of the remote query. `None` if its entries are stored locally or it has no
    /// summary.
    pub asked: Option<QueryOutcome>,
}

impl Part {
    /// Describes a remote cluster.
    #[must_use]
    pub fn of(known: ClusterStatus, now: WallTime) -> Self {
        Self {
            cluster: known.cluster,
            name: known.name.to_string(),
            age: known.current_at.map(|at| now.since(at)),
            reach: Some(known.reach),
            asked: None,
        }
    }
}

/// One page of search results.
#[derive(Clone, Debug)]
pub struct Searched {
    /// The hits, best first.
    pub hits: Vec<FoundHit>,
    /// Hits across all pages.
    pub total: u64,
    /// The clusters searched, starting with the local one.
    pub clusters: Vec<Part>,
}

impl Search {
    /// Creates a handle over the local index. Without an index, every search fails.
    pub(crate) fn over(index: Option<Index>) -> Self {
        Self {
            index,
            progress: Arc::default(),
            running: Arc::new(Semaphore::new(RUNNING_MAX)),
            open: Arc::new(Semaphore::new(OPEN_MAX)),
            remote_cache: Arc::new(Mutex::new(LruCache::new(REMOTE_CACHE_MAX))),
        }
    }

    /// Lets the indexer seal the index and end. Call it after Raft has stopped.
    pub(crate) async fn stop(&self, env: &impl Env) {
        if self.index.is_some() {
            self.progress.stopping.cancel();
            env.within(STOP_TIMEOUT, self.progress.stopped.cancelled()).await;
        }
    }

    /// Runs a search and marks the catalogs that produced hits as used. With `visible`, only
    /// those local objects are searched.
    ///
    /// # Errors
    /// [`Kind::Invalid`] for a page beyond [`SEARCH_DEPTH_MAX`], [`Kind::NotFound`] for an unknown
    /// cluster, [`Kind::Busy`] if too many searches are running, [`Kind::Unavailable`] without an
    /// index, and [`Kind::Internal`] if the index cannot be read.
    pub(crate) async fn search<E: Env>(
        &self,
        context: &SearchContext<E>,
        catalogs: &Catalogs,
        query: Query,
        scope: Scope,
        visible: Option<Visible>,
        page: Page,
    ) -> Result<Searched, Fault> {
        let own = self.index.clone().ok_or_else(no_index)?;
        if page.after >= SEARCH_DEPTH_MAX || !(1..=SEARCH_HITS_MAX).contains(&page.limit) {
            let detail = format!(
                "page out of range: a search returns its best {SEARCH_DEPTH_MAX} hits, 1 to \
             {SEARCH_HITS_MAX} per page; change the page or narrow the query"
            );
            return Err(Fault::new(Kind::Invalid, detail));
        }
        let _open = self.open.try_acquire().map_err(|_| {
            Fault::busy(
                format!("this peer is at its limit of {OPEN_MAX} concurrent searches; retry later"),
                BUSY_PAUSE,
            )
        })?;
        let now = context.env.now();
        let wall = context.env.wall();
        self.progress.prepare_search(&context.env).await;
        let known = catalogs.known();
        let here = self.own_part(context).await?;
        let wanted = select_clusters(&query, &scope, &here, &known)?;
        let others = catalogs.index().filter(|_| !wanted.others.is_empty()).cloned();
        // To merge several sources, fetch each one's top hits up to the end of the page.
        let is_alone = others.is_none();
        let first = if is_alone { page } else { Page { after: 0, limit: page.after + page.limit } };
        let oversized = remote::oversized(&wanted.others);
        let remote_query = async {
            match &others {
                Some(index) if !oversized.is_empty() => {
                    self.search_remote(context, catalogs, index, &query, oversized, page.after > 0)
                        .await
                }
                Some(_) | None => Ok(RemoteResults::default()),
            }
        };
        let is_all = wanted.others.len() == known.len();
        let ids: Vec<ClusterId> = wanted.others.iter().map(|known| known.cluster).collect();
        let among = (!is_all).then_some(ids);
        let is_restricted = visible.is_some();
        let own = wanted.own.then_some((own, visible));
        let remote_index = others.clone().map(|others| (others, among));
        let local_query = self.search_local(context, own, remote_index, query.clone(), first, wall);
        let (found, results) = tokio::join!(local_query, remote_query);
        let RemoteResults { found: theirs, parts } = results.unwrap_or_else(|err| {
            warn!(%err, "remote search failed");
            RemoteResults::default()
        });
        let found = found?.into_iter().chain([theirs]);
        let mut found = merge(found, if is_alone { Page { after: 0, ..page } } else { page });
        if is_restricted {
            let read = move |state: &dyn Source| without_removed(state, &found);
            found = context.meta.read(Freshness::Local, read).await?;
        }
        let took = context.env.now().since(now).as_micros();
        context.metrics.searches.inc();
        context.metrics.searches_micros.inc_by(u64::try_from(took).unwrap_or(u64::MAX));
        let clusters: Vec<Part> = wanted
            .own
            .then_some(here)
            .into_iter()
            .chain(wanted.others.into_iter().map(|known| Part::of(known, wall)))
            .map(|part| match parts.get(&part.cluster).copied() {
                // A live response is current.
                Some(QueryOutcome::Answered) => {
                    Part { asked: Some(QueryOutcome::Answered), age: Some(Duration::ZERO), ..part }
                }
                asked => Part { asked, ..part },
            })
            .collect();
        let total = found.total;
        let own = context.meta.cluster();
        let hits = found.hits.into_iter().filter_map(|hit| {
            let cluster = hit.document.listed.as_ref().map_or(own, |(cluster, _)| *cluster);
            // Skip hits from a cluster that was just evicted.
            let part = clusters.iter().position(|part| part.cluster == cluster)?;
            Some(FoundHit { document: hit.document, score: hit.score, part, marks: Vec::new() })
        });
        let found = Searched { hits: hits.collect(), total, clusters };
        // Match-all queries do not show that a catalog is useful. Neither do live responses, which
        // a cluster can tailor to the query.
        if !query.clauses.is_empty() {
            let kept = |hit: &&FoundHit| {
                found.clusters.get(hit.part).is_some_and(|part| part.asked.is_none())
            };
            let listed = found.hits.iter().filter(kept);
            let listed = listed.filter_map(|hit| hit.document.listed.as_ref());
            catalogs.note_used(listed.map(|(cluster, _)| *cluster));
        }
        Ok(highlight(&context.env, query, found).await)
    }

    /// Queries remote clusters. With `is_next_page`, recent results for the same query are reused.
    async fn search_remote<E: Env>(
        &self,
        context: &SearchContext<E>,
        catalogs: &Catalogs,
        index: &Index,
        query: &Query,
        clusters: Vec<ClusterStatus>,
        is_next_page: bool,
    ) -> Result<RemoteResults, Fault> {
        let Some(text) = query.for_others() else { return Ok(RemoteResults::default()) };
        let remote_query = (text, clusters.iter().map(|known| known.cluster).collect());
        // A poisoned lock still holds consistent data.
        let remote_cache = || self.remote_cache.lock().unwrap_or_else(PoisonError::into_inner);
        let now = context.env.now();
        if is_next_page
            && let Some((at, results)) = remote_cache().get(&remote_query)
            && now.since(*at) < REMOTE_CACHE_TTL
        {
            return Ok(results.clone());
        }
        let text = remote_query.0.clone();
        let results =
            remote::search_remote(context, catalogs, &self.running, index, query, text, clusters)
                .await?;
        remote_cache().put(remote_query, (now, results.clone()));
        Ok(results)
    }

    /// Searches the local indexes under the concurrency limit and returns each one's results.
    async fn search_local<E: Env>(
        &self,
        context: &SearchContext<E>,
        own: Option<LocalIndex>,
        others: Option<RemoteIndex>,
        query: Query,
        page: Page,
        wall: WallTime,
    ) -> Result<Vec<SearchResults>, Fault> {
        let permit = Arc::clone(&self.running).acquire_owned().await;
        // Hold the permit until the search ends, even if the client disconnects.
        let search = move || {
            let found = guarded(|| match (own, others) {
                (Some((own, Some(visible))), others) => {
                    let others = others.as_ref().map(|(index, among)| (index, among.as_deref()));
                    own.search_within(&visible, others, &query, page, wall)
                }
                (Some((own, None)), Some((others, among))) => {
                    let others = (&others, among.as_deref());
                    own.search_both(others, &query, page, wall).map(Vec::from)
                }
                (Some((own, None)), None) => Ok(vec![own.search(&query, page, wall)?]),
                (None, Some((others, among))) => {
                    Ok(vec![others.search_others(among.as_deref(), &query, page, wall)?])
                }
                (None, None) => Ok(Vec::new()),
            });
            drop(permit);
            found
        };
        context.env.compute(search).await
    }

    /// Returns the versions of the best-matching public objects, for a remote cluster.
    ///
    /// # Errors
    /// [`Kind::Busy`] while the index is being built, and [`Kind::Unavailable`] without an index.
    async fn search_public<E: Env>(
        &self,
        context: &SearchContext<E>,
        query: Query,
        limit: usize,
    ) -> Result<Vec<u64>, Fault> {
        let index = self.index.clone().ok_or_else(no_index)?;
        if !self.progress.status().is_built {
            return Err(Fault::busy("the search index is being built; retry later", BUSY_PAUSE));
        }
        let page = Page { after: 0, limit };
        let wall = context.env.wall();
        let search = move || guarded(|| index.search_public(&query, page, wall));
        let found = context.env.compute(search).await?;
        Ok(found.hits.into_iter().map(|hit| hit.document.version).collect())
    }

    async fn own_part<E: Env>(&self, context: &SearchContext<E>) -> Result<Part, Fault> {
        let settings = context.meta.read(Freshness::Local, |state| query::settings(state)).await?;
        let name = settings.map(|settings| settings.name.to_string()).unwrap_or_default();
        let IndexStatus { is_built, waits_since, .. } = *self.progress.status();
        let silent = context.meta.silent_for();
        let age = waits_since.map_or(Duration::ZERO, |since| context.env.now().since(since));
        // A peer that has not reached a leader since startup cannot know how stale it is.
        let age = (is_built && context.meta.has_leader_contact()).then(|| age.max(silent));
        Ok(Part { cluster: context.meta.cluster(), name, age, reach: None, asked: None })
    }
}

/// Serves the searches of remote clusters from the local index.
#[derive(Clone, Debug)]
pub(crate) struct PublicIndex<E: Env> {
    pub(crate) context: SearchContext<E>,
    pub(crate) search: Search,
}

impl<E: Env> PublicSearch for PublicIndex<E> {
    async fn search_public(&self, query: Query, limit: usize) -> Result<Vec<u64>, Fault> {
        self.search.search_public(&self.context, query, limit).await
    }
}

fn no_index() -> Fault {
    Fault::new(Kind::Unavailable, "this peer has no search index; use another peer")
}

/// Drops local hits whose version no longer exists. A lagging index may still hold objects of a
/// removed bucket whose name now belongs to another user.
fn without_removed(
    state: &dyn Source,
    found: &SearchResults,
) -> Result<SearchResults, SourceError> {
    let mut kept = SearchResults { hits: Vec::new(), total: found.total };
    for hit in &found.hits {
        let Document { bucket, key, version, listed, .. } = &hit.document;
        if let (None, Ok(bucket), Ok(key)) = (listed, BucketName::new(bucket), ObjectKey::new(key))
            && query::version(state, &bucket, &key, *version)?.is_none()
        {
            kept.total = kept.total.saturating_sub(1);
        } else {
            kept.hits.push(hit.clone());
        }
    }
    Ok(kept)
}

/// The local index and the objects to search in it, or `None` for all.
type LocalIndex = (Index, Option<Visible>);

/// The catalog index and the clusters to search in it, or `None` for all.
type RemoteIndex = (Index, Option<Vec<ClusterId>>);

/// Merges ranked results and returns one page.
fn merge(found: impl Iterator<Item = SearchResults>, page: Page) -> SearchResults {
    let mut all = SearchResults::default();
    for found in found {
        all.total += found.total;
        all.hits.extend(found.hits);
    }
    all.hits.sort_by(|a, b| {
        let rank = b.score.total_cmp(&a.score);
        rank.then(b.document.modified_ms.cmp(&a.document.modified_ms))
    });
    all.hits = all.hits.into_iter().skip(page.after).take(page.limit).collect();
    all
}

/// The clusters selected for a search.
struct SelectedClusters {
    own: bool,
    others: Vec<ClusterStatus>,
}

/// Selects clusters by the scope and the query's cluster filters.
fn select_clusters(
    query: &Query,
    scope: &Scope,
    here: &Part,
    known: &[ClusterStatus],
) -> Result<SelectedClusters, Fault> {
    let named = |text: &str| -> Result<BTreeSet<ClusterId>, Fault> {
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
        Scope::All => {}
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
    Ok(SelectedClusters { own: all.contains(&here.cluster), others: others.cloned().collect() })
}
