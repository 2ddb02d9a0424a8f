//! A read-only database snapshot that can be held across calls.
//!
//! A RocksDB snapshot borrows its database, so each one lives on the stack of a dedicated thread.
//! The thread serves scans until the last handle is dropped. The driver limits the number of
//! snapshots.

use std::sync::Arc;
use std::thread;

use bytes::Bytes;
use node_runtime::env::{DiskError, DiskSnapshot, Map};
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};

use super::index::Index;

/// Scans queued for one snapshot. A caller that pages through it sends one at a time.
const REQUESTS_MAX: usize = 4;

/// A request for one page of entries.
struct ScanRequest {
    map: Map,
    from: Bytes,
    until: Option<Bytes>,
    limit: usize,
    bytes: usize,
    reply: oneshot::Sender<Result<Vec<(Bytes, Bytes)>, DiskError>>,
}

/// A handle to a database snapshot. Clones share the snapshot.
#[derive(Clone, Debug)]
pub struct RealView {
    requests: mpsc::Sender<ScanRequest>,
}

impl RealView {
    /// Takes a snapshot, which holds `permit` until the last handle is dropped.
    pub(super) async fn open(
        index: Arc<Index>,
        permit: OwnedSemaphorePermit,
    ) -> Result<Self, DiskError> {
        let (requests, mut queue) = mpsc::channel::<ScanRequest>(REQUESTS_MAX);
        let (ready, frozen) = oneshot::channel();
        let serve = move || {
            let view = index.freeze();
            // Replies may fail because the caller was cancelled.
            ready.send(()).ok();
            while let Some(request) = queue.blocking_recv() {
                let ScanRequest { map, from, until, limit, bytes, reply } = request;
                reply.send(view.page(map, &from, until.as_deref(), limit, bytes)).ok();
            }
            drop(view);
            drop(index);
            drop(permit);
        };
        let thread = thread::Builder::new().name("disk-view".into()).spawn(serve);
        thread.map_err(|error| DiskError::Failed { detail: format!("thread: {error}") })?;
        frozen.await.map_err(|_| DiskError::Closed)?;
        Ok(Self { requests })
    }
}

impl DiskSnapshot for RealView {
    async fn scan(
        &self,
        map: Map,
        from: Bytes,
        until: Option<Bytes>,
        limit: usize,
        bytes: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        let (reply, page) = oneshot::channel();
        let request = ScanRequest { map, from, until, limit, bytes, reply };
        self.requests.send(request).await.map_err(|_| DiskError::Closed)?;
        page.await.map_err(|_| DiskError::Closed)?
    }
}
