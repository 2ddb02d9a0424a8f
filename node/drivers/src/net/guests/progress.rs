//! Timeouts that follow the bytes that a peer moves, so that a message may take minutes on a slow
//! link.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::time::Duration;

use protocol_base::limits::NON_MEMBER_REQUEST_TIMEOUT;
use tokio::sync::watch;
use tokio::time::timeout;

/// The slowest rate that a timeout allows for, in bytes per second.
const RATE_MIN: u64 = 4 << 10;

/// Returns the timeout for moving `bytes`.
pub(super) fn time_for(bytes: usize) -> Duration {
    NON_MEMBER_REQUEST_TIMEOUT + Duration::from_secs(bytes as u64 / RATE_MIN)
}

/// Counts the responses that are arriving from one peer. Its other responses may wait behind them.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress(watch::Sender<usize>);

impl Progress {
    /// Counts a response until the guard is dropped.
    pub(super) fn arriving(&self) -> Arriving<'_> {
        self.0.send_modify(|count| *count += 1);
        Arriving(self)
    }

    /// Awaits `work`, or returns `None` once no response has been arriving for the time that a
    /// request of `request_bytes` may take.
    pub(super) async fn unless_stalled<T>(
        &self,
        request_bytes: usize,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let mut count = self.0.subscribe();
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
        self.0.0.send_modify(|count| *count -= 1);
    }
}
