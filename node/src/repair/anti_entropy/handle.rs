//! The handle to the anti-entropy task.

use std::time::Duration;

use bytes::Bytes;
use protocol::repair::RepairStatus;
use protocol::{Fault, Kind, PeerId};
use tokio::sync::{mpsc, oneshot};

use super::HealMetrics;

/// Queued inventory requests: one per peer in a large cluster.
const QUESTIONS_MAX: usize = 256;

/// Queued status requests.
const LOOKS_MAX: usize = 16;

/// Retry delay sent with a `busy` response.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// An inventory request from another peer.
#[derive(Debug)]
pub(super) struct Asked {
    pub(super) from: PeerId,
    pub(super) body: Bytes,
    pub(super) reply: oneshot::Sender<Result<Bytes, Fault>>,
}

/// A shared handle to anti-entropy on this peer.
#[derive(Clone, Debug)]
pub struct Heal {
    questions: mpsc::Sender<Asked>,
    looks: mpsc::Sender<oneshot::Sender<RepairStatus>>,
    calls: mpsc::Sender<()>,
    metrics: HealMetrics,
}

/// The receiving ends of the handle's channels.
#[derive(Debug)]
pub(crate) struct HealInbox {
    pub(super) questions: mpsc::Receiver<Asked>,
    pub(super) looks: mpsc::Receiver<oneshot::Sender<RepairStatus>>,
    pub(super) calls: mpsc::Receiver<()>,
    pub(super) metrics: HealMetrics,
}

impl Heal {
    /// Creates the handle before the task starts, because requests can arrive during startup.
    pub(crate) fn new() -> (Self, HealInbox) {
        let (questions, asked) = mpsc::channel(QUESTIONS_MAX);
        let (looks, looked) = mpsc::channel(LOOKS_MAX);
        let (calls, called) = mpsc::channel(1);
        let metrics = HealMetrics::default();
        let inbox =
            HealInbox { questions: asked, looks: looked, calls: called, metrics: metrics.clone() };
        (Self { questions, looks, calls, metrics }, inbox)
    }

    /// Takes an encoded [`protocol::repair::Question`] and returns an encoded
    /// [`protocol::repair::Answer`].
    ///
    /// # Errors
    /// [`Kind::Busy`] if the queue is full, [`Kind::Invalid`] if the request is malformed, or the
    /// store's error.
    pub async fn answer(&self, from: PeerId, body: Bytes) -> Result<Bytes, Fault> {
        let (reply, answer) = oneshot::channel();
        self.questions.try_send(Asked { from, body, reply }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => {
                Fault::busy("this peer is asked too much about its inventory", RETRY_AFTER)
            }
            mpsc::error::TrySendError::Closed(_) => stopping(),
        })?;
        answer.await.map_err(|_| stopping())?
    }

    /// Requests an anti-entropy round soon.
    pub fn call(&self) {
        // One pending trigger is enough.
        self.calls.try_send(()).ok();
    }

    /// Returns the repair status of the partitions that this peer coordinates.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] during shutdown.
    pub async fn status(&self) -> Result<RepairStatus, Fault> {
        let (reply, status) = oneshot::channel();
        self.looks.send(reply).await.map_err(|_| stopping())?;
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
