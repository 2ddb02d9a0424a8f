//! Tests that repair reaches its rate, yields to clients whose latency rises, and always
//! progresses.

use core::time::Duration;

use proptest::prelude::*;
use protocol_base::{Instant, Prng};

use super::{Budget, BudgetSettings};
use crate::repair::{ClientLatency, Tally, square_of};

const SETTINGS: BudgetSettings = BudgetSettings {
    bytes_per_second_max: 1_000_000,
    bytes_per_second_min: 10_000,
    bytes_per_second_urgent: 200_000,
    requests_per_second_max: 100,
    burst: Duration::from_millis(250),
};

/// How often the budget receives the latency counters.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// A peer that serves clients and repairs equal-sized blocks as fast as its budget allows.
struct Peer {
    budget: Budget,
    now: Instant,
    reported: Instant,
    seen: ClientLatency,
    bytes: u64,
    is_urgent: bool,
    /// Bytes repaired in each tenth of the last second.
    recent: [u64; 10],
    tenth: usize,
}

impl Peer {
    fn new() -> Self {
        Self {
            budget: Budget::new(Instant::ZERO, SETTINGS),
            now: Instant::ZERO,
            reported: Instant::ZERO,
            seen: ClientLatency::default(),
            bytes: 0,
            is_urgent: false,
            recent: [0; 10],
            tenth: 0,
        }
    }

    /// Runs for `seconds` with `requests` client requests per second, and returns the number of
    /// repairs started. `micros` maps the repair rate to a request's latency. `bytes` is the block
    /// size, or 0 for no repair.
    fn run_for(
        &mut self,
        seconds: u64,
        requests: u64,
        mut micros: impl FnMut(u64) -> u64,
        bytes: u64,
    ) -> u64 {
        let end = self.now.after(Duration::from_secs(seconds));
        let mut count = 0;
        while self.now < end {
            if self.reported <= self.now {
                self.tenth = (self.tenth + 1) % self.recent.len();
                let rate: u64 = self.recent.iter().sum();
                self.recent[self.tenth] = 0;
                let Tally { requests: all, squares } = &mut self.seen.fetched;
                *all += requests / 10;
                let took = (0..requests / 10).map(|_| Duration::from_micros(micros(rate)));
                *squares += took.map(square_of).sum::<u64>();
                self.budget.foreground(self.now, &self.seen);
                self.reported = self.now.after(SAMPLE_INTERVAL);
            }
            if bytes == 0 {
                self.now = self.reported;
                continue;
            }
            match self.budget.start(self.now, bytes, self.is_urgent) {
                Ok(()) => {
                    count += 1;
                    self.bytes += bytes;
                    self.recent[self.tenth] += bytes;
                }
                Err(at) => {
                    assert!(at > self.now, "a deadline in the past would make the caller spin");
                    self.now = at.min(self.reported);
                }
            }
        }
        count
    }
}

#[test]
fn idle_peer_ramps_up_to_the_maximum_rate() {
    let mut peer = Peer::new();
    let begin = peer.run_for(1, 0, |_| 0, 50_000);
    assert!(begin <= 1, "{begin} within the first second");
    peer.run_for(9, 0, |_| 0, 50_000);
    let count = peer.run_for(10, 0, |_| 0, 50_000);
    assert!((195..=206).contains(&count), "{count}");
}

#[test]
fn the_rate_grows_faster_only_after_clients_have_been_absent() {
    let rate_after_two_seconds = |idle_seconds| {
        let mut peer = Peer::new();
        peer.run_for(10, 10, |_| 1_000, 0);
        peer.run_for(idle_seconds, 0, |_| 0, 0);
        peer.run_for(2, 0, |_| 0, 50_000);
        peer.budget.bytes_per_second()
    };
    assert!(rate_after_two_seconds(0) <= 4 * SETTINGS.bytes_per_second_min);
    assert_eq!(rate_after_two_seconds(5), SETTINGS.bytes_per_second_max);
}

#[test]
fn a_larger_batch_delays_the_next_repair_longer() {
    let [one, many] = [1, 64].map(|blocks| {
        let mut budget = Budget::new(Instant::ZERO, SETTINGS);
        budget.start_batch(Instant::ZERO, blocks, 64, false).unwrap();
        budget.next_deadline().since(Instant::ZERO)
    });
    assert_eq!(many, 16 * one);
}

#[test]
fn charges_the_bytes_actually_moved() {
    for (moved, expected) in [(0, 980..=1_030), (50_000, 195..=206), (100_000, 97..=104)] {
        let mut peer = Peer::new();
        peer.run_for(10, 0, |_| 0, 50_000);
        let end = peer.now.after(Duration::from_secs(10));
        let mut count = 0;
        while peer.now < end {
            match peer.budget.start(peer.now, 50_000, false) {
                Ok(()) => {
                    peer.budget.settle(peer.now, 50_000, moved);
                    count += 1;
                }
                Err(at) => peer.now = at,
            }
        }
        assert!(expected.contains(&count), "{count} that moved {moved}");
    }
}

#[test]
fn request_rate_limits_small_blocks() {
    let mut peer = Peer::new();
    peer.run_for(10, 0, |_| 0, 1);
    let count = peer.run_for(10, 0, |_| 0, 1);
    assert!((990..=1_030).contains(&count), "{count}");
}

#[test]
fn steady_latency_does_not_throttle() {
    for micros in [200, 20_000] {
        let mut peer = Peer::new();
        peer.run_for(10, 40, |_| micros, 0);
        peer.run_for(200, 40, |_| micros, 50_000);
        let count = peer.run_for(10, 40, |_| micros, 50_000);
        assert!((190..=206).contains(&count), "{count} at a steady latency of {micros} µs");
    }
}

/// Outliers in one request of 10 or 500 are not blamed on repair if the baseline had them too.
#[test]
fn random_latency_outliers_do_not_throttle() {
    for (seed, (times, of)) in (0..20).flat_map(|seed| [(seed, (10, 10)), (seed, (20, 500))]) {
        let mut prng = Prng::new(seed);
        let mut micros = |_| if prng.chance(1, of) { 5_000 * times } else { 5_000 };
        let mut peer = Peer::new();
        peer.run_for(20, 40, &mut micros, 0);
        // Run long enough for the first baseline to expire.
        peer.run_for(900, 40, &mut micros, 50_000);
        let count = peer.run_for(300, 40, &mut micros, 50_000);
        assert!(count >= 4_800, "{count} of 6,000 with seed {seed} at one in {of}");
    }
}

/// The added latency stays near or below the threshold.
#[test]
fn rate_converges_on_the_latency_threshold() {
    // Latency is 40% higher at 80,000 bytes per second, and another millisecond higher at 100,000.
    let micros = |rate: u64| 10_000 + rate / 20;
    let mut peer = Peer::new();
    peer.run_for(10, 40, micros, 0);
    peer.run_for(120, 40, micros, 20_000);
    let before = peer.bytes;
    peer.run_for(120, 40, micros, 20_000);
    let rate = (peer.bytes - before) / 120;
    assert!((50_000..=90_000).contains(&rate), "{rate} bytes a second");
}

#[test]
fn repair_continues_at_the_floor_under_high_latency() {
    let micros = |rate: u64| if rate > 0 { 50_000 } else { 1_000 };
    let mut peer = Peer::new();
    peer.run_for(10, 40, micros, 0);
    peer.run_for(60, 40, micros, 50_000);
    let count = peer.run_for(500, 40, micros, 50_000);
    assert!((95..=140).contains(&count), "{count}");
}

#[test]
fn urgent_repair_continues_under_high_latency() {
    let micros = |rate: u64| if rate > 0 { 50_000 } else { 1_000 };
    let mut peer = Peer::new();
    peer.is_urgent = true;
    // It also continues while the baseline is being measured.
    let count = peer.run_for(5, 40, micros, 20_000);
    assert!(count >= 45, "{count} in the first seconds");
    peer.run_for(60, 40, micros, 20_000);
    let count = peer.run_for(100, 40, micros, 20_000);
    assert!((990..=1_020).contains(&count), "{count}");
    peer.is_urgent = false;
    peer.run_for(10, 40, micros, 20_000);
    let count = peer.run_for(100, 40, micros, 20_000);
    assert!(count <= 150, "{count} non-urgent repairs");
}

/// Latency caused at the urgent rate says nothing about a much lower rate.
#[test]
fn urgent_repair_does_not_lower_the_normal_rate() {
    let micros = |rate: u64| if rate > 150_000 { 50_000 } else { 1_000 };
    let mut peer = Peer::new();
    peer.run_for(10, 40, micros, 0);
    peer.run_for(60, 40, micros, 20_000);
    let before = peer.budget.bytes_per_second();
    assert!((40_000..=100_000).contains(&before), "{before}");
    peer.is_urgent = true;
    peer.run_for(30, 40, micros, 20_000);
    peer.is_urgent = false;
    assert_eq!(peer.budget.start(peer.now, 1, false).err().map(drop), Some(()));
    let after = peer.budget.bytes_per_second();
    assert!((before..=before * 5 / 4).contains(&after), "{after} after {before}");
}

#[test]
fn rate_recovers_when_latency_does() {
    let mut peer = Peer::new();
    peer.run_for(10, 40, |_| 1_000, 0);
    peer.run_for(20, 40, |_| 50_000, 20_000);
    assert_eq!(peer.budget.bytes_per_second(), 10_000);
    peer.run_for(200, 40, |_| 1_000, 20_000);
    assert_eq!(peer.budget.bytes_per_second(), 1_000_000);
}

#[test]
fn repair_pauses_to_measure_a_missing_baseline() {
    let micros = |rate: u64| 10_000 + rate / 20;
    let mut peer = Peer::new();
    // Clients and repairs both run from the start.
    peer.run_for(90, 40, micros, 20_000);
    let before = peer.bytes;
    peer.run_for(120, 40, micros, 20_000);
    let rate = (peer.bytes - before) / 120;
    assert!((50_000..=90_000).contains(&rate), "{rate} bytes a second");
    // The baseline expires, so permanently slower clients do not throttle repair forever.
    let slower = |rate: u64| 30_000 + rate / 20;
    peer.run_for(700, 40, slower, 20_000);
    let before = peer.bytes;
    peer.run_for(120, 40, slower, 20_000);
    let rate = (peer.bytes - before) / 120;
    assert!((130_000..=230_000).contains(&rate), "{rate} bytes a second");
}

#[test]
fn unused_rate_does_not_grow() {
    let mut peer = Peer::new();
    peer.run_for(60, 0, |_| 0, 0);
    assert_eq!(peer.budget.bytes_per_second(), 10_000);
}

#[test]
fn urgent_repair_backs_off_to_its_own_floor() {
    let micros = |rate: u64| if rate > 0 { 50_000 } else { 1_000 };
    let mut peer = Peer::new();
    peer.is_urgent = true;
    peer.run_for(20, 40, micros, 0);
    peer.run_for(20, 0, micros, 20_000);
    assert_eq!(peer.budget.bytes_per_second(), SETTINGS.bytes_per_second_max);
    peer.run_for(60, 40, micros, 20_000);
    assert_eq!(peer.budget.bytes_per_second(), SETTINGS.bytes_per_second_urgent);
}

#[test]
fn rate_resets_after_a_long_idle_period() {
    let mut peer = Peer::new();
    peer.run_for(20, 0, |_| 0, 50_000);
    peer.run_for(600, 40, |_| 1_000, 0);
    assert_eq!(peer.run_for(1, 40, |_| 1_000, 50_000), 1);
}

#[test]
fn higher_byte_limit_does_not_slow_small_blocks() {
    let [usual, higher] =
        [BudgetSettings::default(), BudgetSettings::at_most(1 << 40)].map(|settings| {
            let mut peer = Peer { budget: Budget::new(Instant::ZERO, settings), ..Peer::new() };
            peer.run_for(3, 0, |_| 0, 4_096)
        });
    assert!(higher >= usual, "{higher} instead of {usual}");
}

proptest! {
    #[test]
    fn never_exceeds_the_maximum_rate_or_stalls(seed: u64) {
        let mut prng = Prng::new(seed);
        let mut budget = Budget::new(Instant::ZERO, SETTINGS);
        let mut seen = ClientLatency::default();
let mut now = Instant::ZERO;
let mut bytes = 0;
let mut last = 0;
        for _ in 0..500 {
            match prng.below(3) {
                0 => {
                        let requests = prng.below(40);
                        seen.read.requests += requests;
                        seen.read.squares += requests * prng.below(40_000);
                        budget.foreground(now, &seen);
                    }
                1 => now = now.after(Duration::from_millis(prng.below(500))),
                _ => {
                    let size = prng.below(200_000);
                    let is_urgent = prng.chance(1, 3);
                    match budget.start(now, size, is_urgent) {
                        Ok(()) => {
                            bytes += size;
                            last = size;
                        }
                        // The longest wait is for the largest block at the lowest rate.
                        Err(at) => prop_assert!(at.since(now) <= Duration::from_secs(24)),
                    }
                }
            }
            let most = now.as_nanos() / 1_000 + 250_000 + last;
            prop_assert!(bytes <= most, "{bytes} of {most}");
        }
    }
}
