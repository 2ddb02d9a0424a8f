//! A seeded random number generator that several tasks share. Draws follow the deterministic task
//! order.

use std::time::Duration;

use parking_lot::Mutex;
use protocol_base::Prng;

/// A [`Prng`] behind a shared reference.
#[derive(Debug)]
pub struct SharedRng(Mutex<Prng>);

impl SharedRng {
    pub fn new(prng: Prng) -> Self {
        Self(Mutex::new(prng))
    }

    /// Returns a number in `0..bound`.
    pub fn below(&self, bound: u64) -> u64 {
        self.0.lock().below(bound)
    }

    /// Returns true with a probability of `parts` per million.
    pub fn chance_ppm(&self, parts: u64) -> bool {
        parts > 0 && self.0.lock().chance(parts, 1_000_000)
    }

    /// Returns a duration in `min..=max`.
    pub fn between(&self, min: Duration, max: Duration) -> Duration {
        let span = nanos(max).saturating_sub(nanos(min));
        min + Duration::from_nanos(self.below(span.saturating_add(1)))
    }

    /// Returns an independent generator.
    pub fn fork(&self) -> Prng {
        self.0.lock().fork()
    }
}

/// Returns a duration in nanoseconds, saturating.
pub fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
