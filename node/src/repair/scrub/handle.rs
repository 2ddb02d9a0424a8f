//! The handle to the scrub task.

use protocol::repair::ScrubProgress;
use protocol::{Fault, Kind};
use tokio::sync::{mpsc, oneshot};

use super::ScrubMetrics;

/// Queued client requests.
const ASKED_MAX: usize = 16;

/// A request to the scrub task.
#[derive(Debug)]
pub(super) enum Asked {
    /// Report progress.
    Progress(oneshot::Sender<ScrubProgress>),
    /// Start a pass now.
    Pass(oneshot::Sender<()>),
}

/// A shared handle to the scrub on this peer.
#[derive(Clone, Debug)]
pub struct Scrub {
    asks: mpsc::Sender<Asked>,
    metrics: ScrubMetrics,
}

/// The receiving end of the handle's channel.
#[derive(Debug)]
pub(crate) struct ScrubInbox {
    pub(super) asked: mpsc::Receiver<Asked>,
    pub(super) metrics: ScrubMetrics,
}

impl Scrub {
    /// Creates the handle before the task starts.
    pub(crate) fn new() -> (Self, ScrubInbox) {
        let (asks, asked) = mpsc::channel(ASKED_MAX);
        let metrics = ScrubMetrics::default();
        let inbox = ScrubInbox { asked, metrics: metrics.clone() };
        (Self { asks, metrics }, inbox)
    }

    /// Returns the scrub's progress.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] during shutdown.
    pub async fn progress(&self) -> Result<ScrubProgress, Fault> {
        let (reply, progress) = oneshot::channel();
        self.asks.send(Asked::Progress(reply)).await.map_err(|_| stopping())?;
        progress.await.map_err(|_| stopping())
    }

    /// Starts a pass at the maximum rate, restarting any pass in progress.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] during shutdown.
    pub async fn begin_pass(&self) -> Result<(), Fault> {
        let (reply, begun) = oneshot::channel();
        self.asks.send(Asked::Pass(reply)).await.map_err(|_| stopping())?;
        begun.await.map_err(|_| stopping())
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
