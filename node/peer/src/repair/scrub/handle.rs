//! The handle to the scrub task.

use prometheus_client::registry::Registry;
use protocol_base::{Fault, Kind};
use protocol_blocks::repair::ScrubProgress;
use tokio::sync::{mpsc, oneshot};

use super::metrics::{FragmentCheckMetrics, ScrubMetrics};

/// Queued client requests.
const QUEUED_MAX: usize = 16;

/// A request to the scrub task.
#[derive(Debug)]
pub(super) enum ScrubRequest {
    /// Report progress.
    Progress(oneshot::Sender<ScrubProgress>),
    /// Start a pass now.
    Pass(oneshot::Sender<()>),
}

/// A shared handle to the scrub on this peer.
#[derive(Clone, Debug)]
pub struct Scrub {
    requests: mpsc::Sender<ScrubRequest>,
    metrics: ScrubMetrics,
    fragment_metrics: FragmentCheckMetrics,
}

/// The receiving end of the handle's channel.
#[derive(Debug)]
pub(crate) struct ScrubInbox {
    pub(super) incoming: mpsc::Receiver<ScrubRequest>,
    pub(super) metrics: ScrubMetrics,
    pub(super) fragment_metrics: FragmentCheckMetrics,
}

impl Scrub {
    /// Creates the handle before the task starts.
    pub(crate) fn new() -> (Self, ScrubInbox) {
        let (requests, incoming) = mpsc::channel(QUEUED_MAX);
        let metrics = ScrubMetrics::default();
        let fragment_metrics = FragmentCheckMetrics::default();
        let inbox = ScrubInbox {
            incoming,
            metrics: metrics.clone(),
            fragment_metrics: fragment_metrics.clone(),
        };
        (Self { requests, metrics, fragment_metrics }, inbox)
    }

    pub(crate) fn register_metrics(&self, registry: &mut Registry) {
        self.metrics.register(registry);
        self.fragment_metrics.register(registry);
    }

    /// Returns the scrub's progress.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] during shutdown.
    pub async fn progress(&self) -> Result<ScrubProgress, Fault> {
        let (reply, progress) = oneshot::channel();
        self.requests.send(ScrubRequest::Progress(reply)).await.map_err(|_| stopping())?;
        progress.await.map_err(|_| stopping())
    }

    /// Starts a pass at the maximum rate, restarting any pass in progress.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] during shutdown.
    pub async fn begin_pass(&self) -> Result<(), Fault> {
        let (reply, started) = oneshot::channel();
        self.requests.send(ScrubRequest::Pass(reply)).await.map_err(|_| stopping())?;
        started.await.map_err(|_| stopping())
    }

    /// Returns the metrics.
    #[must_use]
    pub fn metrics(&self) -> &ScrubMetrics {
        &self.metrics
    }
}

fn stopping() -> Fault {
    Fault::new(Kind::Unavailable, "this peer is shutting down")
}
