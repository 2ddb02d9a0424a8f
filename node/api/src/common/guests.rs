//! Limits on public links and share links: request rate, concurrent transfers and bandwidth, for all
//! guests together. Also hides the details of server errors from guests.

use std::future::ready;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use futures::{StreamExt, stream};
use protocol::{Fault, Instant, Kind};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tracing::debug;

use super::problem::Failure;
use node_peer::env::Env;
use node_peer::env::real::RealEnv;

const REQUESTS_PER_SECOND: u64 = 500;

/// A small share of the peer's transfers, so that guests cannot lock users out.
const DOWNLOADS_MAX: usize = 32;

/// How long a request waits for a download slot.
const QUEUE_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a guest that reads nothing keeps its slot.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// How far ahead of its rate a limiter may run.
const BURST: Duration = Duration::from_secs(1);

const SLICE_BYTES_MAX: usize = 256 << 10;

/// A token bucket, stored as the time at which it is full again.
struct RateLimiter {
    per_second: u64,
    full_at: Mutex<Instant>,
}

impl RateLimiter {
    fn new(per_second: u64) -> Self {
        Self { per_second: per_second.max(1), full_at: Mutex::new(Instant::from_nanos(0)) }
    }

    /// Reserves `units` and returns how long to wait. Reserves nothing if that exceeds `wait_max`.
    fn reserve(&self, units: u64, wait_max: Duration, now: Instant) -> Option<Duration> {
        let cost = Duration::from_nanos(units.saturating_mul(1_000_000_000) / self.per_second);
        let mut full_at = self.full_at.lock().unwrap_or_else(PoisonError::into_inner);
        let later = now.max(*full_at).after(cost);
        let wait = later.since(now).saturating_sub(BURST);
        (wait <= wait_max).then(|| {
            *full_at = later;
            wait
        })
    }
}

pub(crate) struct GuestLimits {
    requests: RateLimiter,
    bytes: Arc<RateLimiter>,
    slots: Arc<Semaphore>,
}

impl GuestLimits {
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        Self {
            requests: RateLimiter::new(REQUESTS_PER_SECOND),
            bytes: Arc::new(RateLimiter::new(bytes_per_second)),
            slots: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
        }
    }

    /// Returns a download slot, or `busy`.
    pub(crate) async fn admit(&self, env: &RealEnv) -> Result<OwnedSemaphorePermit, Fault> {
        let busy = || Fault::busy("too many requests for public links; try again later", BURST);
        self.requests.reserve(1, Duration::ZERO, env.now()).ok_or_else(busy)?;
        let slot = env.within(QUEUE_TIMEOUT, Arc::clone(&self.slots).acquire_owned()).await;
        slot.and_then(Result::ok).ok_or_else(busy)
    }

    /// Slows a body down to the guest rate. A separate task holds the slot, because the server stops
    /// polling the body of a stalled client.
    pub(crate) fn pace(&self, env: &RealEnv, body: Body, slot: OwnedSemaphorePermit) -> Body {
        if body.is_end_stream() {
            return body;
        }
        let (sender, mut receiver) = mpsc::channel(1);
        let forwarding = forward(env.clone(), Arc::clone(&self.bytes), body, sender);
        let (finished, outcome) = oneshot::channel();
        env.spawn("http.public", async move {
            // The guest may have disconnected.
            finished.send(forwarding.await.is_some()).ok();
            drop(slot);
        });
        // Without an error, a body of unknown length would look complete.
        let failure = stream::once(outcome).filter_map(|is_complete| {
            let fault = Fault::new(Kind::Unavailable, "the response ended early");
            ready((is_complete != Ok(true)).then_some(Err(fault)))
        });
        let slices = stream::poll_fn(move |context| receiver.poll_recv(context));
        Body::from_stream(slices.map(Ok).chain(failure))
    }
}

/// Returns `None` if the body fails, or the guest stalls or disconnects.
async fn forward(
    env: RealEnv,
    limiter: Arc<RateLimiter>,
    body: Body,
    out: mpsc::Sender<Bytes>,
) -> Option<()> {
    // Small enough that every download gets a turn each second.
    let share = usize::try_from(limiter.per_second).unwrap_or(usize::MAX) / DOWNLOADS_MAX;
    let slice_bytes = share.clamp(1, SLICE_BYTES_MAX);
    let mut data = body.into_data_stream();
    while let Some(bytes) = data.next().await {
        let mut bytes = bytes.ok()?;
        while !bytes.is_empty() {
            let slice = bytes.split_to(slice_bytes.min(bytes.len()));
            let room = env.within(STALL_TIMEOUT, out.reserve()).await?.ok()?;
            let wait = limiter.reserve(slice.len() as u64, Duration::MAX, env.now())?;
            if !wait.is_zero() {
                env.sleep_until(env.now().after(wait)).await;
            }
            room.send(slice);
        }
    }
    Some(())
}

/// Server errors can name peers and paths, which guests must not see.
pub(crate) fn redact(Failure(mut fault): Failure) -> Failure {
    if fault.kind.http_status() >= 500 {
        debug!(err = %fault, "cannot serve a public link");
        fault.detail = "the cluster cannot serve this link now; try again later".to_owned();
    }
    Failure(fault)
}

#[cfg(test)]
mod tests {
    use super::{Duration, Instant, RateLimiter};

    #[test]
    fn a_limiter_allows_one_burst_and_then_its_rate() {
        let (limiter, start) = (RateLimiter::new(1000), Instant::from_millis(60_000));
        let mut now = start;
        for _ in 0..100 {
            now = now.after(limiter.reserve(100, Duration::MAX, now).unwrap());
        }
        assert_eq!(now.since(start), Duration::from_secs(9));
        // A rejected reservation costs nothing.
        assert_eq!(limiter.reserve(5000, Duration::ZERO, now), None);
        assert_eq!(limiter.reserve(1, Duration::MAX, now), Some(Duration::from_millis(1)));
    }
}
