//! Polling, timeouts and timing for tests that run in real time.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::time::{Duration, Instant};

use anyhow::Context;

const POLL: Duration = Duration::from_millis(20);

/// The default timeout. Far longer than a step takes, even on a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Stopwatch(Instant);

impl Stopwatch {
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
    timeout: Duration,
    condition: impl AsyncFnMut() -> anyhow::Result<()>,
) -> anyhow::Result<Duration> {
    let watch = Stopwatch::start();
    eventually_within(timeout, condition).await.map(|()| watch.elapsed())
}

/// Repeats `attempt` until it succeeds, and returns its result or, after [`TIMEOUT`], its last error.
pub(crate) async fn eventually<T>(
    attempt: impl AsyncFnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    eventually_within(TIMEOUT, attempt).await
}

pub(crate) async fn eventually_within<T>(
    timeout: Duration,
    mut attempt: impl AsyncFnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let watch = Stopwatch::start();
    loop {
        let error = match attempt().await {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };
        if watch.elapsed() > timeout {
            return Err(error.context(format!("condition not met within {} s", timeout.as_secs())));
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Runs `work` with a timeout. `what` names it in the error.
pub(crate) async fn within<T>(
    timeout: Duration,
    what: &str,
    work: impl Future<Output = T>,
) -> anyhow::Result<T> {
    let ended = tokio::time::timeout(timeout, work).await;
    ended.with_context(|| format!("{what} did not finish within {} s", timeout.as_secs()))
}

/// Sleeps, for a fault's duration or a client's think time. Use [`until`] to wait for a condition.
pub(crate) async fn pause(time: Duration) {
    tokio::time::sleep(time).await;
}
