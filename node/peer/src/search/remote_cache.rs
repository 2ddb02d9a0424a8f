//! Keeps the responses of other clusters for the later pages of a search.

use std::num::NonZeroUsize;
use std::time::Duration;

use lru::LruCache;
use parking_lot::Mutex;
use protocol_base::{ClusterId, Fault, Instant};
use protocol_federation::catalog::ClusterStatus;

/// The size of the remote result cache. It keeps the pages of a search consistent even if different clusters
/// time out.
const REMOTE_CACHE_MAX: NonZeroUsize = NonZeroUsize::new(8).expect("8 is not zero");
/// How long the results of a remote search stay cached.
const REMOTE_CACHE_TTL: Duration = Duration::from_secs(60);

/// The query text and the candidate clusters.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct RemoteQueryKey(String, Vec<ClusterId>);

impl RemoteQueryKey {
    pub(super) fn new(text: &str, clusters: &[ClusterStatus]) -> Self {
        Self(text.to_owned(), clusters.iter().map(|known| known.cluster).collect())
    }
}

#[derive(Debug)]
pub(super) struct RemoteCache<T>(Mutex<LruCache<RemoteQueryKey, (Instant, T)>>);

impl<T> Default for RemoteCache<T> {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(REMOTE_CACHE_MAX)))
    }
}

impl<T: Clone> RemoteCache<T> {
    /// Runs `search`. With `is_next_page`, recent results for the same key are reused instead.
    pub(super) async fn get_or(
        &self,
        key: RemoteQueryKey,
        now: Instant,
        is_next_page: bool,
        search: impl Future<Output = Result<T, Fault>>,
    ) -> Result<T, Fault> {
        let cache = || self.0.lock();
        if is_next_page
            && let Some((at, results)) = cache().get(&key)
            && now.since(*at) < REMOTE_CACHE_TTL
        {
            return Ok(results.clone());
        }
        let results = search.await?;
        cache().put(key, (now, results.clone()));
        Ok(results)
    }
}
