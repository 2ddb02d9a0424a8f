//! The state that content searches share with each other and with the content indexer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use node_runtime::env::Env;
use node_services::index::guarded;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::{Fault, WallTime};
use protocol_metadata::metadata::{BucketName, ObjectName, Source, SourceError, query};
use tokio::sync::{Notify, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::search::remote_cache::RemoteCache;
use crate::search::remote_contents::RemoteContents;
use crate::search::{OPEN_MAX, RUNNING_MAX};

/// Indexed buckets. The creation time distinguishes a bucket from an earlier one of the same name.
pub(super) type IndexedBuckets = BTreeMap<BucketName, WallTime>;

pub(super) fn indexed_buckets(
    state: &dyn Source,
    is_wanted: impl Fn(&BucketName) -> bool,
) -> Result<IndexedBuckets, SourceError> {
    let mut buckets = IndexedBuckets::new();
    for name in query::content_buckets(state)?.into_iter().filter(is_wanted) {
        buckets.extend(query::bucket(state, &name)?.map(|bucket| (name, bucket.created)));
    }
    Ok(buckets)
}

/// How the last commit of the content index differs from the metadata.
#[derive(Clone, Debug, Default)]
pub(super) struct ContentStatus {
    /// The only buckets of which it has documents.
    pub(super) buckets: Arc<IndexedBuckets>,
    /// The buckets that it may not reflect, until a comparison ends.
    pub(super) building: Arc<BTreeSet<BucketName>>,
    /// The changed objects that the indexer has taken from the backlog since.
    pub(super) uncommitted: Arc<BTreeSet<ObjectName>>,
    /// Whether the comparison that follows a start or a failure has ended.
    pub(super) is_built: bool,
}

/// Content searches have their own permits, so that they cannot starve name searches.
#[derive(Debug)]
pub(in crate::search) struct ContentState {
    status: Mutex<ContentStatus>,
    pub(super) open: Semaphore,
    pub(super) running: Arc<Semaphore>,
    pub(super) remote: RemoteCache<RemoteContents>,
    /// Signalled by a commit that leaves pending documents.
    pub(super) has_pending: Notify,
    /// Cancelled once the indexer has ended.
    pub(in crate::search) stopped: CancellationToken,
}

impl Default for ContentState {
    fn default() -> Self {
        Self {
            status: Mutex::default(),
            open: Semaphore::new(OPEN_MAX),
            running: Arc::new(Semaphore::new(RUNNING_MAX)),
            remote: RemoteCache::default(),
            has_pending: Notify::new(),
            stopped: CancellationToken::new(),
        }
    }
}

impl ContentState {
    pub(super) fn status(&self) -> MutexGuard<'_, ContentStatus> {
        self.status.lock()
    }

    /// Runs a blocking part of a search under the concurrency limit.
    pub(super) async fn compute<E: Env, T: Send + 'static>(
        &self,
        env: &E,
        work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Fault> {
        let permit = Arc::clone(&self.running).acquire_owned().await;
        // Hold the permit until the work ends, even if the client disconnects.
        let work = move || {
            let _permit = permit;
            guarded(work)
        };
        env.compute(work).await
    }
}
