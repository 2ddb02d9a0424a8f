//! Limits on guests, the clients without an account: request rate, concurrent transfers and bandwidth.
//! Each link and each address gets a share. Also hides the details of server errors from guests.

use std::future::ready;
use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::http::Extensions;
use bytes::Bytes;
use futures::{StreamExt, stream};
use lru::LruCache;
use node_drivers::env::real::RealEnv;
use node_runtime::env::Env;
use parking_lot::Mutex;
use protocol_base::limits::UNREAD_MAX;
use protocol_base::{Fault, Instant, Kind, TokenBucket};
use tokio::sync::{mpsc, oneshot};
use tracing::debug;

use super::allowance::{Allowance, Claim, Holder};
use super::client::{context_of, network_of};
use super::problem::Failure;
use crate::token;

const REQUESTS_PER_SECOND: u64 = 1000;

/// Links and addresses whose request rates are remembered. The least recent one is forgotten first.
const REQUEST_SHARES_MAX: NonZeroUsize = NonZeroUsize::new(4096).expect("not zero");

/// A quarter of the peer's transfers, so that guests cannot lock users out.
const DOWNLOADS_MAX: usize = 64;

/// How long a request waits for a download slot.
const QUEUE_TIMEOUT: Duration = Duration::from_millis(500);

/// How far ahead of its rate a limiter may run.
const BURST_WINDOW: Duration = Duration::from_secs(1);

const SLICE_BYTES_MAX: usize = 256 << 10;

/// A limit in units per second.
struct RateLimiter {
    per_second: u64,
    bucket: Mutex<TokenBucket>,
}

impl RateLimiter {
    fn new(per_second: u64) -> Self {
        Self { per_second: per_second.max(1), bucket: Mutex::new(TokenBucket::new(BURST_WINDOW)) }
    }

    /// Reserves `units` and returns how long to wait. Reserves nothing if that exceeds `wait_max`.
    fn reserve(&self, units: u64, wait_max: Duration, now: Instant) -> Option<Duration> {
        let cost = Duration::from_nanos(units.saturating_mul(1_000_000_000) / self.per_second);
        let mut bucket = self.bucket.lock();
        let wait = bucket.wait(now, cost);
        (wait <= wait_max).then(|| {
            bucket.charge(now, cost);
            wait
        })
    }
}

/// The address and the link that a guest's request counts against.
pub(crate) struct Guest(pub(crate) [Holder; 3]);

impl Guest {
    /// `link` is the secret of a share link, the name of a bucket or a CID. It need not exist.
    pub(crate) fn of(request: &Extensions, link: &str) -> Self {
        Self::new(context_of(request).source, link)
    }

    fn new(address: Option<IpAddr>, link: &str) -> Self {
        let address = address.map(network_of);
        let link = token::hash_of(link);
        Self([Holder::Visit(address, link), Holder::Address(address), Holder::Link(link)])
    }
}

pub(crate) struct GuestLimits {
    requests: RateLimiter,
    request_shares: Mutex<LruCache<Holder, RateLimiter>>,
    bytes: Arc<RateLimiter>,
    slots: Arc<Allowance>,
}

impl GuestLimits {
    pub(crate) fn new(bytes_per_second: u64, transfers_max: usize) -> Self {
        Self {
            requests: RateLimiter::new(REQUESTS_PER_SECOND),
            request_shares: Mutex::new(LruCache::sparse(REQUEST_SHARES_MAX)),
            bytes: Arc::new(RateLimiter::new(bytes_per_second)),
            slots: Allowance::new(DOWNLOADS_MAX.min(transfers_max / 2)),
        }
    }

    /// Returns a transfer slot, or `busy`.
    pub(crate) async fn admit(&self, env: &RealEnv, guest: &Guest) -> Result<Claim, Fault> {
        let busy =
            || Fault::busy("too many requests for public links; try again later", BURST_WINDOW);
        if !self.count_request(guest, env.now()) {
            return Err(busy());
        }
        env.within(QUEUE_TIMEOUT, self.slots.claim(&guest.0)).await.ok_or_else(busy)
    }

    /// Returns whether a request is within the rate limits. The narrowest limit comes first, so that the
    /// requests that it rejects cost other guests nothing.
    fn count_request(&self, guest: &Guest, now: Instant) -> bool {
        let allows = |limiter: &RateLimiter| limiter.reserve(1, Duration::ZERO, now).is_some();
        let mut shares = self.request_shares.lock();
        let is_within_shares = guest.0.iter().all(|holder| {
            let unused = || RateLimiter::new(holder.share_of(REQUESTS_PER_SECOND));
            allows(shares.get_or_insert(holder.clone(), unused))
        });
        is_within_shares && allows(&self.requests)
    }

    /// Slows a body down to the guest rate. A separate task holds the slot, because the server stops
    /// polling the body of a stalled client.
    pub(crate) fn pace(&self, env: &RealEnv, body: Body, slot: Claim) -> Body {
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
    // Pieces are small enough that every download gets a turn each second.
    let share = usize::try_from(limiter.per_second).unwrap_or(usize::MAX) / DOWNLOADS_MAX;
    let slice_bytes = share.clamp(1, SLICE_BYTES_MAX);
    let mut data = body.into_data_stream();
    while let Some(bytes) = data.next().await {
        let mut bytes = bytes.ok()?;
        while !bytes.is_empty() {
            let slice = bytes.split_to(slice_bytes.min(bytes.len()));
            // Socket buffers hold megabytes, so a slow reader makes room only every minute or so.
            let room = env.within(UNREAD_MAX, out.reserve()).await?.ok()?;
            let wait = limiter.reserve(slice.len() as u64, Duration::MAX, env.now())?;
            if !wait.is_zero() {
                env.sleep_until(env.now().after(wait)).await;
            }
            room.send(slice);
        }
    }
    Some(())
}

/// Removes the details of a server error. They can name peers and paths, which guests must not see.
pub(crate) fn redact(Failure(mut fault): Failure) -> Failure {
    if fault.kind.http_status() >= 500 {
        debug!(err = %fault, "cannot serve a public link");
        fault.detail = "the cluster cannot serve this link now; try again later".to_owned();
    }
    Failure(fault)
}

#[cfg(test)]
mod tests {
    use super::{Duration, Guest, GuestLimits, Instant, RateLimiter};

    #[test]
    fn a_flood_of_requests_leaves_some_for_other_links_and_addresses() {
        let limits = GuestLimits::new(1, 256);
        let admitted = |address: &str, link| {
            let guest = Guest::new(address.parse().ok(), link);
            (0..2000).filter(|_| limits.count_request(&guest, Instant::from_millis(60_000))).count()
        };
        assert_eq!(admitted("2001:db8::1", "a"), 500);
        assert_eq!(admitted("2001:db8::2", "a"), 0);
        assert_eq!(admitted("2001:db8::1", "b"), 250);
        assert_eq!(admitted("192.0.2.1", "a"), 250);
        assert_eq!(admitted("192.0.2.2", "c"), 0);
    }

    #[test]
    fn a_limiter_allows_one_burst_and_then_its_rate() {
        let limiter = RateLimiter::new(1000);
        let start = Instant::from_millis(60_000);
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
