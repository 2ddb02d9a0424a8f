//! The texts of documents: this peer's cache, and the jobs and requests that fill it.
//!
//! A peer that lacks a text asks the file's *coordinator*: the first online peer in the placement
//! order of its root that has the needed tools. The coordinator responds from its cache, or else
//! looks for the text on other peers, or else queues a job that any idle peer may steal.
//!
//! Only the cache is durable. Peers repeat their requests, which recovers from every other loss.

mod cache;
mod client;
mod coordinator;
mod executor;
mod members;
mod metrics;
mod queue;
mod retry;
mod server;
mod sweep;
mod task;

use std::sync::Arc;

use node_runtime::env::{Env, Extractor, Opaque};
use node_services::store::StoreSettings;
use parking_lot::Mutex;
use protocol_base::format::FormatError;
use protocol_base::{Cid, Fault, Instant, Kind};
use protocol_federation::text::{Extraction, TextState, Tools};

use self::cache::TextCache;
use self::executor::ClientActivity;
use self::members::TextMembers;
use self::queue::TextQueue;
use crate::repair::RepairContext;

pub use protocol_federation::text::{REQUEST_ROOTS_MAX, TextRequest};

pub(crate) use metrics::TextMetrics;

/// A handle to this peer's texts. Clones share them.
#[derive(Clone, Debug)]
pub struct Texts<E: Env> {
    shared: Opaque<TextShared<E>>,
}

#[derive(Debug)]
struct TextShared<E: Env> {
    context: RepairContext<E>,
    extractor: Option<Arc<dyn Extractor>>,
    cache: TextCache<E>,
    metrics: TextMetrics,
    started: Instant,
    members: Mutex<TextMembers>,
    /// Present while a bucket is indexed, if this peer has an extractor.
    queue: Mutex<Option<Arc<TextQueue>>>,
    clients: Mutex<ClientActivity>,
}

impl<E: Env> Texts<E> {
    pub(crate) fn new(
        context: RepairContext<E>,
        store: StoreSettings,
        extractor: Option<Arc<dyn Extractor>>,
    ) -> Self {
        let metrics = TextMetrics::default();
        let shared = TextShared {
            cache: TextCache::new(context.env.clone(), store, metrics.cache_bytes.clone()),
            started: context.env.now(),
            context,
            extractor,
            metrics,
            members: Mutex::default(),
            queue: Mutex::default(),
            clients: Mutex::default(),
        };
        Self { shared: Opaque::new(shared) }
    }

    /// Returns the state of each root's cached text, without reading the texts.
    pub async fn states(&self, roots: &[Cid]) -> Result<Vec<Option<TextState>>, Fault> {
        let headers = self.shared.cache.headers(roots).await?;
        Ok(headers.into_iter().map(|header| header.map(|header| header.state)).collect())
    }

    /// Returns a cached text. A corrupt one is dropped, so that the next request fetches it again.
    pub async fn get(&self, root: Cid) -> Result<Option<Extraction>, Fault> {
        let cache = &self.shared.cache;
        let Some(text) = cache.read(&[root]).await?.pop() else { return Ok(None) };
        match self.env().hash(text.bytes().len(), move || text.unpack()).await {
            Ok(extraction) => Ok(Some(extraction)),
            Err(_) => cache.drop_corrupt(root).await.map(|()| None),
        }
    }

    /// Returns whether the disk has room for more texts, and for their index.
    pub async fn has_room(&self) -> bool {
        self.shared.cache.has_room().await
    }

    pub(crate) fn metrics(&self) -> &TextMetrics {
        &self.shared.metrics
    }

    /// Returns this peer's tools, or `None` if it does not extract.
    pub(crate) fn own_tools(&self) -> Option<Tools> {
        Some(self.shared.extractor.as_ref()?.tools())
    }

    fn context(&self) -> &RepairContext<E> {
        &self.shared.context
    }

    fn env(&self) -> &E {
        &self.shared.context.env
    }

    fn queue(&self) -> Option<Arc<TextQueue>> {
        self.shared.queue.lock().clone()
    }
}

fn format_fault(error: FormatError) -> Fault {
    Fault::new(Kind::Corrupt, error.to_string())
}

fn roots_of(wanted: &[TextRequest]) -> Vec<Cid> {
    wanted.iter().map(|request| request.root).collect()
}
