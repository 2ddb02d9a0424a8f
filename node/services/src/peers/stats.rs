//! Serves the requests that a member's monitor answers: for statistics, and for a test alert.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use protocol_api::{PeerDetails, PeerReport};
use protocol_base::{Fault, Kind};
use tokio::sync::{mpsc, oneshot};

use crate::calls::AlertOutcome;

/// Requests that may be queued. Further ones wait, bounded by RPC admission.
const QUEUED_MAX: usize = 64;

/// A pending request for this peer's statistics.
pub(crate) type StatsRequest = oneshot::Sender<PeerReport>;

/// The id of a receiver of alerts, and the channel for the result of testing it.
pub(crate) type AlertTestRequest = (u64, oneshot::Sender<AlertOutcome>);

/// Connects the RPC handler to the task that measures this peer. Simulated peers have no such task.
#[derive(Clone, Debug, Default)]
pub struct StatsSource {
    requests: Arc<OnceLock<mpsc::Sender<StatsRequest>>>,
    alert_tests: Arc<OnceLock<mpsc::Sender<AlertTestRequest>>>,
    details: Arc<Mutex<PeerDetails>>,
}

impl StatsSource {
    /// Changes what this peer reports about itself. Each field has one task that sets it.
    pub fn update_details(&self, change: impl FnOnce(&mut PeerDetails)) {
        change(&mut self.details.lock());
    }

    /// Returns what this peer reports about itself.
    #[must_use]
    pub fn details(&self) -> PeerDetails {
        self.details.lock().clone()
    }

    /// Returns the stream of requests, to the first caller only.
    pub fn take_requests(&self) -> Option<mpsc::Receiver<StatsRequest>> {
        let (sender, receiver) = mpsc::channel(QUEUED_MAX);
        self.requests.set(sender).ok().map(|()| receiver)
    }

    /// Returns the stream of alert tests, to the first caller only.
    pub fn take_alert_tests(&self) -> Option<mpsc::Receiver<AlertTestRequest>> {
        let (sender, receiver) = mpsc::channel(QUEUED_MAX);
        self.alert_tests.set(sender).ok().map(|()| receiver)
    }

    /// Serves [`TestAlert`](crate::calls::TestAlert).
    ///
    /// # Errors
    /// [`Kind::Unavailable`] while this peer is starting or stopping.
    pub async fn test_alert(&self, receiver: u64) -> Result<AlertOutcome, Fault> {
        let (request, response) = oneshot::channel();
        let tests = self.alert_tests.get().ok_or_else(not_running)?;
        tests.send((receiver, request)).await.map_err(|_| not_running())?;
        response.await.map_err(|_| not_running())
    }

    /// Returns this peer's statistics, unless it is starting or stopping.
    pub async fn local(&self) -> Option<PeerReport> {
        let (request, response) = oneshot::channel();
        self.requests.get()?.send(request).await.ok()?;
        response.await.ok()
    }

    /// Serves [`GetStats`](crate::calls::GetStats).
    ///
    /// # Errors
    /// [`Kind::Unavailable`] while this peer is starting or stopping.
    pub async fn serve(&self) -> Result<PeerReport, Fault> {
        self.local().await.ok_or_else(not_running)
    }
}

fn not_running() -> Fault {
    Fault::new(Kind::Unavailable, "this peer is starting or stopping")
}
