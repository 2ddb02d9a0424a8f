//! Timeouts that follow the bytes that a peer moves, so that a message may take minutes on a slow
//! link.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::sync::Arc;
use std::time::Duration;

use protocol_base::limits::NON_MEMBER_REQUEST_TIMEOUT;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::timeout;

/// The slowest rate that a timeout allows for, in bytes per second.
const RATE_MIN: u64 = 4 << 10;

/// Requests that one peer answers at once, and the longest wait for a turn. A new stream is confirmed
/// only after the responses queued before it. Unless one open stream is held back, all wait for
/// that together, and the link idles for a round trip.
const TURNS: usize = 5;
const TURN_WAIT_MAX: Duration = Duration::from_secs(1);

/// Returns the timeout for moving `bytes`.
pub(super) fn time_for(bytes: usize) -> Duration {
    NON_MEMBER_REQUEST_TIMEOUT + Duration::from_secs(bytes as u64 / RATE_MIN)
}

/// The state that the requests to one peer share.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    /// The number of responses that are arriving. Others may wait behind them.
    arriving: watch::Sender<usize>,
    turns: Arc<Semaphore>,
}

impl Default for Progress {
    fn default() -> Self {
        Self { arriving: watch::Sender::new(0), turns: Arc::new(Semaphore::new(TURNS)) }
    }
}

impl Progress {
    pub(super) async fn turn(&self) -> Option<OwnedSemaphorePermit> {
        timeout(TURN_WAIT_MAX, Arc::clone(&self.turns).acquire_owned()).await.ok()?.ok()
    }

    /// Counts a response until the guard is dropped.
    pub(super) fn arriving(&self) -> Arriving<'_> {
        self.arriving.send_modify(|count| *count += 1);
        Arriving(self)
    }

    /// Awaits `work`, or returns `None` once no response has been arriving for the time that a
    /// request of `request_bytes` may take.
    pub(super) async fn unless_stalled<T>(
        &self,
        request_bytes: usize,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let mut count = self.arriving.subscribe();
        let limit = time_for(request_bytes);
        let stalled =
            async { while timeout(limit, count.changed()).await.is_ok() || *count.borrow() > 0 {} };
        tokio::select! {
            biased; // a result beats a deadline that has just passed
            done = work => Some(done),
            () = stalled => None,
        }
    }
}

pub(super) struct Arriving<'a>(&'a Progress);

impl Drop for Arriving<'_> {
    fn drop(&mut self) {
        self.0.arriving.send_modify(|count| *count -= 1);
    }
}
