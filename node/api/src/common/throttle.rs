//! Limits wrong guesses of passwords, per address, per subject and per pair of both.
//!
//! A subject is what the password protects, such as a user name. One address exhausts its own
//! allowance long before the subject's, so it cannot lock others out. Many addresses together can,
//! but not an address from which the right password has come before.

use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::time::Duration;

use lru::LruCache;
use protocol_base::{Fault, Instant, TokenBucket};

use super::client::network_of;
use super::session_store::SecretHash;
use crate::token;

/// Token buckets in memory, at about 100 bytes each. Each new one costs a guesser a password check.
const BUCKETS_MAX: NonZeroUsize = NonZeroUsize::new(16_384).expect("not zero");

/// Remembered pairs of a subject and an address that knew its password.
const TRUSTED_MAX: NonZeroUsize = NonZeroUsize::new(4096).expect("not zero");

/// The client network that a password guess comes from, and the subject that it targets.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Guesser {
    subject: SecretHash,
    /// All clients whose address is unknown share `None`.
    network: Option<IpAddr>,
}

impl Guesser {
    pub(super) fn new(subject: &str, address: Option<IpAddr>) -> Self {
        Self { subject: token::hash_of(subject), network: address.map(network_of) }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum ThrottleKey {
    Pair(Guesser),
    Network(Option<IpAddr>),
    Subject(SecretHash),
}

impl ThrottleKey {
    /// Returns the number of guesses in a burst, and the time in which one is regained.
    const fn limit(self) -> (u32, Duration) {
        match self {
            Self::Pair(_) => (5, Duration::from_secs(60)),
            Self::Network(_) | Self::Subject(_) => (20, Duration::from_secs(10)),
        }
    }
}

/// The token buckets that were charged for a guess.
pub(super) struct Charge(Vec<ThrottleKey>);

pub(super) struct Throttle {
    charged: LruCache<ThrottleKey, TokenBucket>,
    trusted: LruCache<Guesser, ()>,
}

impl Default for Throttle {
    fn default() -> Self {
        Self { charged: LruCache::sparse(BUCKETS_MAX), trusted: LruCache::sparse(TRUSTED_MAX) }
    }
}

impl Throttle {
    fn buckets(&self, guesser: Guesser) -> Vec<ThrottleKey> {
        let mut buckets = vec![ThrottleKey::Pair(guesser)];
        if !self.trusted.contains(&guesser) {
            buckets.extend([
                ThrottleKey::Network(guesser.network),
                ThrottleKey::Subject(guesser.subject),
            ]);
        }
        buckets
    }

    /// Returns `busy` if no guess is left. A rejected guess costs nothing, so it cannot prolong
    /// the wait.
    pub(super) fn check(&self, guesser: Guesser, now: Instant) -> Result<(), Fault> {
        let wait_for = |key: ThrottleKey| Some(self.charged.peek(&key)?.wait(now, key.limit().1));
        let wait = self.buckets(guesser).into_iter().filter_map(wait_for).max().unwrap_or_default();
        if wait.is_zero() {
            return Ok(());
        }
        let seconds = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
        let detail = format!("too many wrong passwords; try again in {seconds} s");
        Err(Fault::busy(detail, Duration::from_secs(seconds)))
    }

    /// Counts a guess before its result is known, so that concurrent guesses cannot exceed the
    /// limit.
    pub(super) fn charge(&mut self, guesser: Guesser, now: Instant) -> Result<Charge, Fault> {
        self.check(guesser, now)?;
        let buckets = self.buckets(guesser);
        for bucket in &buckets {
            let (burst, interval) = bucket.limit();
            self.charged
                .get_or_insert_mut(*bucket, || TokenBucket::new(interval * burst))
                .charge(now, interval);
        }
        Ok(Charge(buckets))
    }

    /// Takes back a guess that was right. Earlier wrong ones still count, because they may have
    /// come from someone else at the same address.
    pub(super) fn refund(&mut self, Charge(buckets): Charge) {
        for bucket in buckets {
            if let Some(charged) = self.charged.peek_mut(&bucket) {
                charged.refund(bucket.limit().1);
            }
        }
    }

    /// Records that an address knew the password.
    pub(super) fn trust(&mut self, guesser: Guesser) {
        self.trusted.put(guesser, ());
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::{BUCKETS_MAX, Duration, Guesser, Instant, Throttle};

    const START: Instant = Instant::from_millis(1000);

    fn from(subject: &str, address: u32) -> Guesser {
        Guesser::new(subject, Some(Ipv4Addr::from_bits(address).into()))
    }

    fn second(count: u64) -> Instant {
        START.after(Duration::from_secs(count))
    }

    #[test]
    fn one_address_is_slowed_down_and_locks_nobody_else_out() {
        let mut throttle = Throttle::default();
        let mut guesses = 0;
        for time in (0..=3600).map(second) {
            while throttle.charge(from("ann", 1), time).is_ok() {
                guesses += 1;
            }
            assert!(throttle.check(from("ann", 2), time).is_ok());
            assert!(throttle.check(from("bob", 1), time).is_ok());
        }
        assert_eq!(guesses, 5 + 60);
        let fault = throttle.check(from("ann", 1), second(3600)).unwrap_err();
        assert_eq!(fault.retry_after, Some(Duration::from_secs(60)));
        assert!(throttle.check(from("ann", 1), second(3660)).is_ok());
    }

    #[test]
    fn many_names_or_many_addresses_share_a_limit_that_spares_trusted_pairs() {
        let mut throttle = Throttle::default();
        throttle.trust(from("ann", 0));
        let spray = (0..100).filter(|it| throttle.charge(from(&it.to_string(), 0), START).is_ok());
        assert_eq!(spray.count(), 20);
        let spread = (1..100).filter(|it| throttle.charge(from("ann", *it), START).is_ok());
        assert_eq!(spread.count(), 20);
        assert!(throttle.check(from("ann", 200), START).is_err());
        assert!(throttle.check(from("ann", 200), second(10)).is_ok());
        let trusted = (0..100).filter(|_| throttle.charge(from("ann", 0), START).is_ok());
        assert_eq!(trusted.count(), 5);
    }

    #[test]
    fn right_guesses_are_free_and_do_not_reset_the_count() {
        let mut throttle = Throttle::default();
        let guesser = from("ann", 1);
        for _ in 0..4 {
            assert!(throttle.charge(guesser, START).is_ok());
        }
        for _ in 0..100 {
            let charge = throttle.charge(guesser, START).unwrap();
            throttle.refund(charge);
        }
        assert!(throttle.charge(guesser, START).is_ok());
        assert!(throttle.charge(guesser, START).is_err());
    }

    #[test]
    fn an_ipv6_network_counts_as_one_address_and_memory_is_bounded() {
        let of = |address: &str| Guesser::new("ann", address.parse().ok());
        assert!(of("2001:db8::1") == of("2001:db8::ffff:2"));
        assert!(of("2001:db8::1") != of("2001:db8:0:1::1"));
        assert!(of("::ffff:192.0.2.1") == of("192.0.2.1") && of("192.0.2.1") != of("192.0.2.2"));
        let mut throttle = Throttle::default();
        for number in 0..6000 {
            assert!(throttle.charge(from(&number.to_string(), number), START).is_ok());
        }
        assert_eq!(throttle.charged.len(), BUCKETS_MAX.get());
    }
}
