//! Limits the request rate and response bandwidth of guests, per peer and in total.
//!
//! Identities are free, so the per-peer limits only contain accidents. The total limits bound the
//! load.
//!
//! A *guest* is a peer that is not a member of this cluster, such as a joining peer or a reader of public content.

use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use libp2p::PeerId;
use lru::LruCache;
use protocol_base::TokenBucket;

use super::limits::{Limits, Rate, THROTTLE_DELAY_MAX};

/// Number of guests tracked. An evicted guest starts again with full buckets.
const GUESTS_MAX: NonZeroUsize = NonZeroUsize::new(1024).expect("1024 is not zero");

/// The request and bandwidth buckets of one guest, or of all guests.
#[derive(Clone, Copy, Debug)]
struct Buckets {
    requests: TokenBucket,
    kib: TokenBucket,
}

impl Buckets {
    const fn full(requests: Rate, kib: Rate) -> Self {
        Self { requests: requests.bucket(), kib: kib.bucket() }
    }
}

#[derive(Debug)]
pub(super) struct RateLimiter {
    limits: Limits,
    started: Instant,
    all: Buckets,
    guests: LruCache<PeerId, Buckets>,
}

impl RateLimiter {
    pub(super) fn new(limits: Limits, now: Instant) -> Self {
        let all = Buckets::full(limits.total_requests, limits.total_kib);
        Self { limits, started: now, all, guests: LruCache::new(GUESTS_MAX) }
    }

    /// Counts a request and returns how long to delay its response, or `None` to reject it. A
    /// rejected request consumes no tokens, so it does not affect other guests.
    pub(super) fn admits(&mut self, guest: PeerId, now: Instant) -> Option<Duration> {
        let Limits { peer_requests, total_requests, peer_kib, total_kib, .. } = self.limits;
        let now = protocol_base::Instant::ZERO.after(now - self.started);
        let one = self.guests.get_or_insert_mut(guest, || Buckets::full(peer_requests, peer_kib));
        let pacing = one.requests.wait(now, peer_requests.refill_interval);
        let is_too_frequent = pacing > self.limits.pacing_max
            || self.all.requests.wait(now, total_requests.refill_interval) > Duration::ZERO;
        let wait = one
            .kib
            .wait(now, peer_kib.refill_interval)
            .max(self.all.kib.wait(now, total_kib.refill_interval));
        if is_too_frequent || wait > THROTTLE_DELAY_MAX {
            return None;
        }
        one.requests.charge(now, peer_requests.refill_interval);
        self.all.requests.charge(now, total_requests.refill_interval);
        Some(wait.max(pacing))
    }

    /// Charges a response's size to the bandwidth buckets.
    pub(super) fn charge(&mut self, guest: PeerId, bytes: usize, now: Instant) {
        let kib = u32::try_from(bytes.div_ceil(1 << 10)).unwrap_or(u32::MAX);
        let Limits { peer_requests, peer_kib, total_kib, .. } = self.limits;
        let now = protocol_base::Instant::ZERO.after(now - self.started);
        let one = self.guests.get_or_insert_mut(guest, || Buckets::full(peer_requests, peer_kib));
        one.kib.charge(now, peer_kib.refill_interval.saturating_mul(kib));
        self.all.kib.charge(now, total_kib.refill_interval.saturating_mul(kib));
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "the tests need an arbitrary instant")]
    use std::time::{Duration, Instant};

    use libp2p::PeerId;
    use node_runtime::env::GuestProtocol;

    use super::super::limits::{Limits, THROTTLE_DELAY_MAX};
    use super::{GUESTS_MAX, RateLimiter};

    fn limits() -> Limits {
        Limits::of(GuestProtocol::Join, 0)
    }

    fn admitted(rate_limiter: &mut RateLimiter, guest: PeerId, times: u32, now: Instant) -> u32 {
        (0..times).map(|_| u32::from(rate_limiter.admits(guest, now).is_some())).sum()
    }

    #[test]
    fn limits_each_guest_independently() {
        let start = Instant::now();
        let peer_requests = limits().peer_requests;
        let mut rate_limiter = RateLimiter::new(limits(), start);
        let greedy = PeerId::random();
        let modest = PeerId::random();
        assert_eq!(admitted(&mut rate_limiter, greedy, 10_000, start), peer_requests.burst);
        assert_eq!(admitted(&mut rate_limiter, modest, 2, start), 2);
        let later = start + 3 * peer_requests.refill_interval;
        assert_eq!(admitted(&mut rate_limiter, greedy, 10_000, later), 3);
        let much_later = start + Duration::from_secs(3600);
        assert_eq!(admitted(&mut rate_limiter, greedy, 10_000, much_later), peer_requests.burst);
    }

    #[test]
    fn total_limit_holds_across_identities() {
        let start = Instant::now();
        let total_requests = limits().total_requests;
        let mut rate_limiter = RateLimiter::new(limits(), start);
        let mut request = |now| {
            (0..5000).filter(|_| rate_limiter.admits(PeerId::random(), now).is_some()).count()
        };
        assert_eq!(request(start), total_requests.burst as usize);
        assert_eq!(request(start + 10 * total_requests.refill_interval), 10);
        assert_eq!(rate_limiter.guests.len(), GUESTS_MAX.get());
    }

    #[test]
    fn throttles_only_the_heavy_reader() {
        let start = Instant::now();
        let mib = 1 << 20;
        // 8 MiB/s in total, and 4 MiB/s per guest.
        let mut rate_limiter = RateLimiter::new(Limits::of(GuestProtocol::Overlay, 8 << 20), start);
        let greedy = PeerId::random();
        let modest = PeerId::random();
        let mut now = start;
        let mut taken = 0;
        while now < start + Duration::from_secs(10) {
            now += rate_limiter.admits(greedy, now).expect("delayed, not rejected")
                + Duration::from_micros(1);
            rate_limiter.charge(greedy, mib, now);
            taken += 1;
        }
        assert!(
            (44..=52).contains(&taken),
            "{taken} MiB in 10 s, at 4 MiB/s with a burst of 8 MiB"
        );
        assert!(rate_limiter.admits(greedy, now).expect("delayed, not rejected") > Duration::ZERO);
        assert_eq!(rate_limiter.admits(modest, now), Some(Duration::ZERO));
        // A request whose delay would exceed the maximum is rejected.
        rate_limiter.charge(greedy, 100 * mib, now);
        assert_eq!(rate_limiter.admits(greedy, now), None);
        assert!(rate_limiter.admits(modest, now).is_none_or(|wait| wait <= THROTTLE_DELAY_MAX));
    }
}
