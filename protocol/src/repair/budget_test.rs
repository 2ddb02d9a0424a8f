//! Tests that repair reaches its rate, yields to clients whose latency rises, and always
//! progresses.

use core::time::Duration;

use proptest::prelude::*;

use super::{Budget, BudgetSettings};
use crate::repair::{Foreground, Tally, square_of};
use crate::{Instant, Prng};

const SETTINGS: BudgetSettings = BudgetSettings {
    bytes_per_second_max: 1_000_000,
    bytes_per_second_min: 10_000,
    bytes_per_second_urgent: 200_000,
    requests_per_second_max: 100,
    burst: Duration::from_millis(250),
};

/// How often the budget receives the latency counters.
const LOOK: Duration = Duration::from_millis(100);

/// A peer that serves clients and repairs equal-sized blocks as fast as its budget allows.
struct Peer {
    budget: Budget,
    now: Instant,
    told: Instant,
    seen: Foreground,
    bytes: u64,
    is_urgent: bool,
    /// Bytes repaired in each tenth of the last second.
    lately: [u64; 10],
    tenth: usize,
}

impl Peer {
    fn new() -> Self {
        Self {
            budget: Budget::new(Instant::ZERO, SETTINGS),
            now: Instant::ZERO,
            told: Instant::ZERO,
            seen: Foreground::default(),
            bytes: 0,
            is_urgent: false,
            lately: [0; 10],
            tenth: 0,
        }
    }

    /// Runs for `seconds` with `requests` client requests per second, and returns the number of
    /// repairs started. `micros` maps the repair rate to a request's latency. `bytes` is the block
    /// size, or 0 for no repair.
    fn go_on(
        &mut self,
        seconds: u64,
        requests: u64,
        mut micros: impl FnMut(u64) -> u64,
        bytes: u64,
    ) -> u64 {
        let end = self.now.after(Duration::from_secs(seconds));
        let mut count = 0;
        while self.now < end {
            if self.told <= self.now {
                self.tenth = (self.tenth + 1) % self.lately.len();
                let rate: u64 = self.lately.iter().sum();
                self.lately[self.tenth] = 0;
                let Tally { requests: all, squares } = &mut self.seen.fetched;
                *all += requests / 10;
                let took = (0..requests / 10).map(|_| Duration::from_micros(micros(rate)));
                *squares += took.map(square_of).sum::<u64>();
                self.budget.foreground(self.now, &self.seen);
                self.told = self.now.after(LOOK);
            }
            if bytes == 0 {
                self.now = self.told;
                continue;
            }
            match self.budget.start(self.now, bytes, self.is_urgent) {
                Ok(()) => {
                    count += 1;
                    self.bytes += bytes;
                    self.lately[self.tenth] += bytes;
                }
                Err(at) => {
                    assert!(at > self.now, "a deadline that has passed makes a shell spin");
                    self.now = at.min(self.told);
                }
            }
        }
        count
    }
}

#[test]
fn an_idle_peer_repairs_at_the_highest_rate_before_long() {
    let mut peer = Peer::new();
    let begin = peer.go_on(1, 0, |_| 0, 50_000);
    assert!(begin <= 1, "{begin} within the first second");
    peer.go_on(9, 0, |_| 0, 50_000);
    let count = peer.go_on(10, 0, |_| 0, 50_000);
    assert!((195..=206).contains(&count), "{count}");
}

#[test]
fn the_rate_grows_faster_only_after_clients_have_been_absent() {
    let rate_after_two_seconds = |idle_seconds| {
        let mut peer = Peer::new();
        peer.go_on(10, 10, |_| 1_000, 0);
        peer.go_on(idle_seconds, 0, |_| 0, 0);
        peer.go_on(2, 0, |_| 0, 50_000);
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
fn a_repair_costs_what_it_moved() {
    for (moved, expected) in [(0, 980..=1_030), (50_000, 195..=206), (100_000, 97..=104)] {
        let mut peer = Peer::new();
        peer.go_on(10, 0, |_| 0, 50_000);
        let (end, mut count) = (peer.now.after(Duration::from_secs(10)), 0);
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
fn small_blocks_are_bounded_by_their_number() {
    let mut peer = Peer::new();
    peer.go_on(10, 0, |_| 0, 1);
    let count = peer.go_on(10, 0, |_| 0, 1);
    assert!((990..=1_030).contains(&count), "{count}");
}

#[test]
fn clients_who_notice_nothing_slow_nobody_down() {
    for micros in [200, 20_000] {
        let mut peer = Peer::new();
        peer.go_on(10, 40, |_| micros, 0);
        peer.go_on(200, 40, |_| micros, 50_000);
        let count = peer.go_on(10, 40, |_| micros, 50_000);
        assert!((190..=206).contains(&count), "{count} at {micros} µs, however far clients are");
    }
}

/// Outliers in one request of 10 or 500 are not blamed on repair if the baseline had them too.
#[test]
fn requests_that_take_many_times_as_long_by_chance_slow_nobody_down() {
    for (seed, (times, of)) in (0..20).flat_map(|seed| [(seed, (10, 10)), (seed, (20, 500))]) {
        let mut prng = Prng::new(seed);
        let mut micros = |_| if prng.chance(1, of) { 5_000 * times } else { 5_000 };
        let mut peer = Peer::new();
        peer.go_on(20, 40, &mut micros, 0);
        // Run long enough for the first baseline to expire.
        peer.go_on(900, 40, &mut micros, 50_000);
        let count = peer.go_on(300, 40, &mut micros, 50_000);
        assert!(count >= 4_800, "{count} of 6,000 with seed {seed} at one in {of}");
    }
}

/// The added latency stays near or below the threshold.
#[test]
fn the_rate_settles_where_clients_begin_to_notice() {
    // Latency is 40% higher at 80,000 bytes per second, and another millisecond higher at 100,000.
    let micros = |rate: u64| 10_000 + rate / 20;
    let mut peer = Peer::new();
    peer.go_on(10, 40, micros, 0);
    peer.go_on(120, 40, micros, 20_000);
    let before = peer.bytes;
    peer.go_on(120, 40, micros, 20_000);
    let rate = (peer.bytes - before) / 120;
    assert!((50_000..=90_000).contains(&rate), "{rate} bytes a second");
}

#[test]
fn a_peer_that_always_disturbs_repairs_at_the_least_rate_and_so_ends() {
    let micros = |rate: u64| if rate > 0 { 50_000 } else { 1_000 };
    let mut peer = Peer::new();
    peer.go_on(10, 40, micros, 0);
    peer.go_on(60, 40, micros, 50_000);
    let count = peer.go_on(500, 40, micros, 50_000);
    assert!((95..=140).contains(&count), "{count}");
}

#[test]
fn what_is_urgent_is_repaired_whatever_clients_notice() {
    let micros = |rate: u64| if rate > 0 { 50_000 } else { 1_000 };
    let mut peer = Peer::new();
    peer.is_urgent = true;
    // It also continues while the baseline is being measured.
    let count = peer.go_on(5, 40, micros, 20_000);
    assert!(count >= 45, "{count} in the first seconds");
    peer.go_on(60, 40, micros, 20_000);
    let count = peer.go_on(100, 40, micros, 20_000);
    assert!((990..=1_020).contains(&count), "{count}");
    peer.is_urgent = false;
    peer.go_on(10, 40, micros, 20_000);
    let count = peer.go_on(100, 40, micros, 20_000);
    assert!(count <= 150, "{count} that are not");
}

/// Latency caused at the urgent rate says nothing about a much lower rate.
#[test]
fn what_was_urgent_leaves_the_rate_as_it_was() {
    let micros = |rate: u64| if rate > 150_000 { 50_000 } else { 1_000 };
    let mut peer = Peer::new();
    peer.go_on(10, 40, micros, 0);
    peer.go_on(60, 40, micros, 20_000);
    let before = peer.budget.bytes_per_second();
    assert!((40_000..=100_000).contains(&before), "{before}");
    peer.is_urgent = true;
    peer.go_on(30, 40, micros, 20_000);
    peer.is_urgent = false;
    assert_eq!(peer.budget.start(peer.now, 1, false).err().map(drop), Some(()));
    let after = peer.budget.bytes_per_second();
    assert!((before..=before * 5 / 4).contains(&after), "{after} after {before}");
}

#[test]
fn the_rate_comes_back_when_clients_are_calm_again() {
    let mut peer = Peer::new();
    peer.go_on(10, 40, |_| 1_000, 0);
    peer.go_on(20, 40, |_| 50_000, 20_000);
    assert_eq!(peer.budget.bytes_per_second(), 10_000);
    peer.go_on(200, 40, |_| 1_000, 20_000);
    assert_eq!(peer.budget.bytes_per_second(), 1_000_000);
}

#[test]
fn repair_rests_for_a_moment_where_nobody_knows_how_clients_fare_without() {
    let micros = |rate: u64| 10_000 + rate / 20;
    let mut peer = Peer::new();
    // Clients and repairs both run from the start.
    peer.go_on(90, 40, micros, 20_000);
    let before = peer.bytes;
    peer.go_on(120, 40, micros, 20_000);
    let rate = (peer.bytes - before) / 120;
    assert!((50_000..=90_000).contains(&rate), "{rate} bytes a second");
    // The baseline expires, so permanently slower clients do not throttle repair forever.
    let slower = |rate: u64| 30_000 + rate / 20;
    peer.go_on(700, 40, slower, 20_000);
    let before = peer.bytes;
    peer.go_on(120, 40, slower, 20_000);
    let rate = (peer.bytes - before) / 120;
    assert!((130_000..=230_000).contains(&rate), "{rate} bytes a second");
}

#[test]
fn a_rate_that_nobody_uses_does_not_grow() {
    let mut peer = Peer::new();
    peer.go_on(60, 0, |_| 0, 0);
    assert_eq!(peer.budget.bytes_per_second(), 10_000);
}

#[test]
fn what_is_urgent_yields_down_to_its_own_rate() {
    let micros = |rate: u64| if rate > 0 { 50_000 } else { 1_000 };
    let mut peer = Peer::new();
    peer.is_urgent = true;
    peer.go_on(20, 40, micros, 0);
    peer.go_on(20, 0, micros, 20_000);
    assert_eq!(peer.budget.bytes_per_second(), SETTINGS.bytes_per_second_max);
    peer.go_on(60, 40, micros, 20_000);
    assert_eq!(peer.budget.bytes_per_second(), SETTINGS.bytes_per_second_urgent);
}

#[test]
fn a_repair_long_after_another_begins_as_slowly() {
    let mut peer = Peer::new();
    peer.go_on(20, 0, |_| 0, 50_000);
    peer.go_on(600, 40, |_| 1_000, 0);
    assert_eq!(peer.go_on(1, 40, |_| 1_000, 50_000), 1);
}

#[test]
fn a_higher_bound_slows_no_small_blocks() {
    let [usual, higher] =
        [BudgetSettings::default(), BudgetSettings::at_most(1 << 40)].map(|settings| {
            let mut peer = Peer { budget: Budget::new(Instant::ZERO, settings), ..Peer::new() };
            peer.go_on(3, 0, |_| 0, 4_096)
        });
    assert!(higher >= usual, "{higher} instead of {usual}");
}

proptest! {
    #[test]
    fn no_history_starts_more_than_the_highest_rate_or_stops_for_good(seed: u64) {
        let mut prng = Prng::new(seed);
        let mut budget = Budget::new(Instant::ZERO, SETTINGS);
        let mut seen = Foreground::default();
        let (mut now, mut bytes, mut last) = (Instant::ZERO, 0, 0);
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
