//! Polling, timeouts and timing for tests that run in real time.
#![expect(clippy::disallowed_methods, reason = "real processes live in real time")]

use std::time::{Duration, Instant};

use anyhow::Context;

const POLL: Duration = Duration::from_millis(20);

/// The default timeout. Far longer than a step takes, even on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Watch(Instant);

impl Watch {
    pub(crate) fn start() -> Self {
        Self(Instant::now())
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}

/// Polls `condition` until it succeeds, and returns how long that took. On timeout, returns the
/// condition's last error.
pub(crate) async fn until(
    patience: Duration,
    mut condition: impl AsyncFnMut() -> anyhow::Result<()>,
) -> anyhow::Result<Duration> {
    let watch = Watch::start();
    loop {
        let Err(fault) = condition().await else { return Ok(watch.elapsed()) };
        if watch.elapsed() > patience {
            return Err(fault.context(format!("condition not met within {} s", patience.as_secs())));
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Runs `work` with a timeout. `what` names it in the error.
pub(crate) async fn within<T>(
    patience: Duration,
    what: &str,
    work: impl Future<Output = T>,
) -> anyhow::Result<T> {
    let ended = tokio::time::timeout(patience, work).await;
    ended.with_context(|| format!("{what} did not finish within {} s", patience.as_secs()))
}

/// Sleeps, for a fault's duration or a client's think time. Use [`until`] to wait for a condition.
pub(crate) async fn pause(time: Duration) {
    tokio::time::sleep(time).await;
}
