//! The handle to the anti-entropy task.

use std::time::Duration;

use bytes::Bytes;
use protocol_base::{Fault, Kind, PeerId};
use protocol_blocks::repair::RepairStatus;
use tokio::sync::{mpsc, oneshot};

use super::HealMetrics;

/// Queued inventory requests: one per peer in a large cluster.
const REQUESTS_MAX: usize = 256;

/// Queued status requests.
const STATUS_REQUESTS_MAX: usize = 16;

/// Retry delay sent with a `busy` response.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// An inventory request from another peer.
#[derive(Debug)]
pub(super) struct QueuedRequest {
    pub(super) from: PeerId,
    pub(super) body: Bytes,
    pub(super) reply: oneshot::Sender<Result<Bytes, Fault>>,
}

/// A shared handle to anti-entropy on this peer.
#[derive(Clone, Debug)]
pub struct Heal {
    requests: mpsc::Sender<QueuedRequest>,
    status_requests: mpsc::Sender<oneshot::Sender<RepairStatus>>,
    triggers: mpsc::Sender<()>,
    metrics: HealMetrics,
}

/// The receiving ends of the handle's channels.
#[derive(Debug)]
pub(crate) struct HealInbox {
    pub(super) requests: mpsc::Receiver<QueuedRequest>,
    pub(super) status_requests: mpsc::Receiver<oneshot::Sender<RepairStatus>>,
    pub(super) triggers: mpsc::Receiver<()>,
    pub(super) metrics: HealMetrics,
}

impl Heal {
    /// Creates the handle before the task starts, because requests can arrive during startup.
    pub(crate) fn new() -> (Self, HealInbox) {
        Self::with_metrics(HealMetrics::default())
    }

    pub(super) fn with_metrics(metrics: HealMetrics) -> (Self, HealInbox) {
        let (requests, request_inbox) = mpsc::channel(REQUESTS_MAX);
        let (status_requests, status_inbox) = mpsc::channel(STATUS_REQUESTS_MAX);
        let (triggers, trigger_inbox) = mpsc::channel(1);
        let inbox = HealInbox {
            requests: request_inbox,
            status_requests: status_inbox,
            triggers: trigger_inbox,
            metrics: metrics.clone(),
        };
        (Self { requests, status_requests, triggers, metrics }, inbox)
    }

    /// Takes an encoded [`protocol_blocks::repair::InventoryRequest`] and returns an encoded
    /// [`protocol_blocks::repair::InventoryResponse`].
    ///
    /// # Errors
    /// [`Kind::Busy`] if the queue is full, [`Kind::Invalid`] if the request is malformed, or the
    /// store's error.
    pub async fn handle_request(&self, from: PeerId, body: Bytes) -> Result<Bytes, Fault> {
        let (reply, answer) = oneshot::channel();
        self.enqueue(QueuedRequest { from, body, reply });
        answer.await.map_err(|_| stopping())?
    }

    /// Queues a request, or responds that the queue is full.
    pub(super) fn enqueue(&self, request: QueuedRequest) {
        if let Err(mpsc::error::TrySendError::Full(request)) = self.requests.try_send(request) {
            let busy =
                Fault::busy("too many inventory requests are queued on this peer", RETRY_AFTER);
            // The requester may have timed out.
            drop(request.reply.send(Err(busy)));
        }
    }

    /// Requests an anti-entropy round soon.
    pub fn call(&self) {
        // One pending trigger is enough.
        self.triggers.try_send(()).ok();
    }

    /// Returns the repair status of the partitions that this peer coordinates.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] during shutdown.
    pub async fn status(&self) -> Result<RepairStatus, Fault> {
        let (reply, status) = oneshot::channel();
        self.status_requests.send(reply).await.map_err(|_| stopping())?;
        status.await.map_err(|_| stopping())
    }

    /// Returns the metrics.
    #[must_use]
    pub fn metrics(&self) -> &HealMetrics {
        &self.metrics
    }
}

pub(super) fn stopping() -> Fault {
    Fault::new(Kind::Unavailable, "this peer is shutting down")
}
