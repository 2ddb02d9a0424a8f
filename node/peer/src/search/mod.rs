//! Search across this cluster's objects and the public objects of other clusters.
//!
//! Results come from local indexes and report the age of each cluster's data, so a hit does not
//! prove that an object still exists. Clusters whose catalogs are too large to store are queried in
//! parallel (see `remote`). `contents` adds the hits inside documents, and `best` ranks all
//! sources in one list.

mod best;
mod contents;
mod context;
mod fold;
mod highlight;
mod indexer;
mod metrics;
mod names;
mod photos;
mod progress;
mod public;
mod remote;
mod remote_best;
mod remote_cache;
mod remote_contents;
mod remote_hits;
mod results;
mod run;
mod scope;
mod updater;

use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::index::{ContentIndex, Index, Page, guarded};
use protocol_base::{Fault, Kind};
use protocol_federation::search::Query;
use tokio::sync::{Semaphore, SemaphorePermit};

use self::contents::ContentState;
use self::progress::IndexProgress;
use self::remote::RemoteResults;
use self::remote_best::RemoteBest;
use self::remote_cache::RemoteCache;

pub(crate) use contents::run_content_indexer;
pub use contents::{IndexingStatus, TextStatus, UnreadableFile, UnreadablePage, UnreadableQuery};
pub(crate) use context::SearchContext;
pub(crate) use indexer::run_indexer;
pub(crate) use metrics::{ContentMetrics, IndexerMetrics, SearchMetrics};
pub(crate) use public::PublicIndex;
pub use remote::QueryOutcome;
pub use results::{ContentResults, Coverage, FoundHit, HitMatch, Part, Searched};
pub use run::ContentSearch;
pub use scope::{ContentScope, Scope};

/// Concurrent searches. Each takes a core away from transfer hashing.
const RUNNING_MAX: usize = 2;

/// Running and queued searches. Beyond this, another peer would respond sooner.
const OPEN_MAX: usize = 64;

/// Retry delay sent with a `busy` response.
const BUSY_PAUSE: Duration = Duration::from_millis(500);

/// How long a shutdown waits for each indexer. An unsealed index only costs a comparison.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// A shared handle for searching this peer's indexes.
#[derive(Clone, Debug)]
pub struct Search {
    index: Option<Index>,
    progress: Arc<IndexProgress>,
    running: Arc<Semaphore>,
    open: Arc<Semaphore>,
    remote_names: Arc<RemoteCache<RemoteResults>>,
    remote_best: Arc<RemoteCache<RemoteBest>>,
    contents: Option<ContentIndex>,
    content_state: Arc<ContentState>,
}

impl Search {
    /// Creates a handle over the local index. Without an index, every search fails.
    pub(crate) fn over(index: Option<Index>) -> Self {
        Self {
            index,
            progress: Arc::default(),
            running: Arc::new(Semaphore::new(RUNNING_MAX)),
            open: Arc::new(Semaphore::new(OPEN_MAX)),
            remote_names: Arc::default(),
            remote_best: Arc::default(),
            contents: None,
            content_state: Arc::default(),
        }
    }

    /// Adds the content index, which [`run_content_indexer`] must then fill.
    pub(crate) fn with_contents(self, contents: Option<ContentIndex>) -> Self {
        Self { contents, ..self }
    }

    pub(super) fn contents(&self) -> Option<&ContentIndex> {
        self.contents.as_ref()
    }

    /// Lets the indexers commit and end. Call it after Raft has stopped.
    pub(crate) async fn stop(&self, env: &impl Env) {
        self.progress.stopping.cancel();
        if self.index.is_some() {
            env.within(STOP_TIMEOUT, self.progress.stopped.cancelled()).await;
        }
        if self.contents.is_some() {
            env.within(STOP_TIMEOUT, self.content_state.stopped.cancelled()).await;
        }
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
}

/// Takes one of the [`OPEN_MAX`] permits of `open`.
fn admit(open: &Semaphore) -> Result<SemaphorePermit<'_>, Fault> {
    open.try_acquire().map_err(|_| {
        let detail =
            format!("this peer is at its limit of {OPEN_MAX} concurrent searches; retry later");
        Fault::busy(detail, BUSY_PAUSE)
    })
}

fn no_index() -> Fault {
    Fault::new(Kind::Unavailable, "this peer has no search index; use another peer")
}
