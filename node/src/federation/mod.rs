//! Catalogs: telling other clusters what is public here, and knowing what is public there.
//!
//! [`own`] has this cluster's entries and tells of them, [`outline`] sums them up for who has no room for them; [`keep`] knows of
//! other clusters and pulls theirs, or has [`sum`] fetch their summary; [`answer`] answers peers of theirs, [`fetch`] brings their
//! content from those whom [`seek`] finds, and [`provide`] tells those who keep no catalog of this cluster who gives its public roots. Owns what other flows may see
//! of it. Never: whether something is public; that is agreed on.

mod client;
mod context;
mod fetch;
mod head_sync;
mod local_catalog;
mod local_summary;
mod metrics;
mod provide;
mod pull;
mod registry;
mod remote_summary;
mod server;
mod sources;

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use lru::LruCache;
use protocol::catalog::{Heads, Known};
use protocol::limits::PROVIDER_SEARCHES_MAX;
use protocol::search::{Summaries, Summary};
use protocol::{Cid, ClusterId, Instant};
use tokio::sync::Semaphore;

pub(crate) use client::ask;
pub(crate) use context::FederationContext;
pub(crate) use fetch::{Keep, fetch, fetch_block, import};
pub(crate) use local_catalog::announce_catalog;
pub(crate) use metrics::FederationMetrics;
pub(crate) use provide::provide;
pub(crate) use registry::run_registry;
pub(crate) use server::{PublicSearch, serve};

use crate::index::{Document, Index};
use local_catalog::Own;
use sources::{MEETINGS_MAX, Shared};

/// Contents of which it is remembered who gives them: more than clients read at a time.
const MET_MAX: NonZeroUsize = NonZeroUsize::new(256).expect("256 is not zero");

/// How long a root that nobody gives is not looked for again.
const MISSED_FOR: Duration = Duration::from_secs(3);
/// Entries that are remembered of those who were asked, some 400 bytes each and 3 KiB at most: those of the last searches.
const TOLD_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("10,000 is not zero");

/// What is known of other clusters, and what this one tells them. Clones are handles to the same.
#[derive(Clone, Debug)]
pub struct Catalogs {
    index: Option<Index>,
    seen: Arc<Mutex<Seen>>,
    own: Own,
    /// Who gives content of which single blocks are asked for.
    met: Arc<Mutex<LruCache<Cid, Shared>>>,
    /// Places of searches for who gives a root.
    seeking: Arc<Semaphore>,
    /// Places for finding out who of several is there.
    meeting: Arc<Semaphore>,
    /// Roots that nobody gave a moment ago.
    missed: Arc<Mutex<LruCache<Cid, Instant>>>,
    /// Clusters whose catalogs were of use since that was last looked at.
    used: Arc<Mutex<BTreeSet<ClusterId>>>,
    summaries: Arc<Mutex<Summaries>>,
    /// Entries that a search found by asking, by their roots: what was shown can be fetched.
    told: Arc<Mutex<LruCache<String, Document>>>,
}

/// What the book says, for others to see.
#[derive(Debug, Default)]
struct Seen {
    known: Arc<Vec<Known>>,
    /// How many clusters there are, wanted or not.
    clusters: usize,
    heads: Arc<Vec<Bytes>>,
    /// All heads, to be compared with those of others; `None` before the first was heard.
    all: Option<Arc<Heads>>,
}

impl Catalogs {
    /// Returns what knows nobody yet. `index`: of other clusters' entries; `None`: this peer takes no part.
    pub(crate) fn over(index: Option<Index>) -> Self {
        let met = Arc::new(Mutex::new(LruCache::new(MET_MAX)));
        let missed = Arc::new(Mutex::new(LruCache::new(MET_MAX)));
        let told = Arc::new(Mutex::new(LruCache::new(TOLD_MAX)));
        let (seen, own, used) = (Arc::default(), Own::default(), Arc::default());
        let seeking = Arc::new(Semaphore::new(PROVIDER_SEARCHES_MAX));
        let meeting = Arc::new(Semaphore::new(MEETINGS_MAX));
        let summaries = Arc::default();
        Self { index, seen, own, met, seeking, meeting, missed, used, summaries, told }
    }

    /// Returns the index of other clusters' entries.
    pub(crate) fn index(&self) -> Option<&Index> {
        self.index.as_ref()
    }

    fn own(&self) -> &Own {
        &self.own
    }

    /// Returns the other clusters that are known, in order of their ids.
    #[must_use]
    pub fn known(&self) -> Arc<Vec<Known>> {
        Arc::clone(&self.seen().known)
    }

    /// Says whether this peer takes part among other clusters.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.index.is_some()
    }

    /// Notes that nobody gives a root.
    fn note_missed(&self, root: Cid, now: Instant) {
        self.missed.lock().unwrap_or_else(PoisonError::into_inner).put(root, now);
    }

    /// Says whether nobody gave a root a moment ago: clients ask for its blocks one by one.
    fn was_missed(&self, root: &Cid, now: Instant) -> bool {
        let missed = self.missed.lock().unwrap_or_else(PoisonError::into_inner);
        missed.peek(root).is_some_and(|at| now.since(*at) < MISSED_FOR)
    }

    /// Notes that what these clusters publish was of use to somebody here.
    pub(crate) fn note_used(&self, clusters: impl IntoIterator<Item = ClusterId>) {
        self.used.lock().unwrap_or_else(PoisonError::into_inner).extend(clusters);
    }

    fn take_used(&self) -> BTreeSet<ClusterId> {
        std::mem::take(&mut self.used.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn summaries(&self) -> MutexGuard<'_, Summaries> {
        // As above.
        self.summaries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the summary of a catalog that is too large to be kept here, with how often its cluster had less than that promises.
    pub(crate) fn summary(&self, cluster: ClusterId, now: Instant) -> Option<(Arc<Summary>, u32)> {
        self.summaries().get(cluster, now)
    }

    /// Says whether a catalog is too large to be kept here, and its summary is.
    #[must_use]
    pub fn is_summed(&self, cluster: ClusterId) -> bool {
        self.summaries().has(cluster)
    }

    /// Says whether a cluster is not to be asked, since it held up searches for too long lately.
    pub(crate) fn is_late(&self, cluster: ClusterId, now: Instant) -> bool {
        self.summaries().is_late(cluster, now)
    }

    /// Notes that a search waited for a cluster for so long until now, whether it answered then or not.
    pub(crate) fn waited(&self, cluster: ClusterId, time: Duration, now: Instant) {
        self.summaries().waited(cluster, time, now);
    }

    /// Notes how many hits a cluster had that answered, and whether its summary had promised no more.
    pub(crate) fn judge(&self, cluster: ClusterId, had: usize, has_kept: bool, now: Instant) {
        self.summaries().judge(cluster, had, has_kept, now);
    }

    /// Remembers entries of clusters that were asked.
    pub(crate) fn remember<'a>(&self, documents: impl IntoIterator<Item = &'a Document>) {
        let mut told = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        for document in documents {
            told.put(document.cid.clone(), document.clone());
        }
    }

    fn told(&self, root: &Cid) -> Option<Document> {
        let mut told = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        told.get(&root.to_string()).cloned()
    }

    fn met(&self, root: &Cid) -> Option<Shared> {
        self.met.lock().unwrap_or_else(PoisonError::into_inner).get(root).cloned()
    }

    fn meet(&self, root: Cid, sources: Option<Shared>) {
        let mut met = self.met.lock().unwrap_or_else(PoisonError::into_inner);
        match sources {
            Some(sources) => drop(met.put(root, sources)),
            None => drop(met.pop(&root)),
        }
    }

    fn heads(&self) -> Vec<Bytes> {
        self.seen().heads.to_vec()
    }

    fn all_heads(&self) -> Option<Arc<Heads>> {
        self.seen().all.clone()
    }

    /// Returns how many clusters there are, as far as this peer has heard, its own among them.
    fn clusters(&self) -> usize {
        self.seen().clusters.max(1)
    }

    fn publish(&self, known: Vec<Known>, clusters: usize, heads: Vec<Bytes>, all: Heads) {
        let (known, heads, all) = (Arc::new(known), Arc::new(heads), Some(Arc::new(all)));
        *self.seen() = Seen { known, clusters, heads, all };
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        // A panic elsewhere leaves it whole.
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
