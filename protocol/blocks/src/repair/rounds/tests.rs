//! Tests of the repair round schedule.

use core::time::Duration;

use protocol_base::Instant;

use super::{RoundEnd, Rounds};
use crate::repair::testing::secs;

const INTERVAL: Duration = Duration::from_secs(600);

const FINISHED: RoundEnd =
    RoundEnd { scan: Duration::ZERO, has_advanced: true, is_unfinished: false };
const UNFINISHED: RoundEnd = RoundEnd { has_advanced: false, is_unfinished: true, ..FINISHED };

/// Runs instantaneous rounds over a range of seconds and returns their start times.
fn run(
    rounds: &mut Rounds,
    seconds: core::ops::RangeInclusive<u64>,
    end: impl Fn(Instant) -> RoundEnd,
) -> Vec<u64> {
    let begins = seconds.filter(|second| {
        let has_started = rounds.begin(secs(*second));
        if has_started {
            rounds.ended(secs(*second), end(secs(*second)));
        }
        has_started
    });
    begins.collect()
}

#[test]
fn complete_rounds_repeat_at_the_interval_and_incomplete_ones_back_off() {
    let mut rounds = Rounds::new(secs(0), INTERVAL);
    assert!(rounds.is_due());
    assert_eq!(run(&mut rounds, 0..=700, |_| FINISHED), [1, 601]);
    assert!(!rounds.is_due());
    let mut rounds = Rounds::new(secs(0), INTERVAL);
    let begins = run(&mut rounds, 0..=256, |_| UNFINISHED);
    assert_eq!(begins, [1, 3, 7, 15, 31, 63, 127, 191, 255]);
    assert!(rounds.is_due());
}

#[test]
fn change_resets_the_backoff() {
    let mut rounds = Rounds::new(secs(0), INTERVAL);
    run(&mut rounds, 0..=1_000, |_| UNFINISHED);
    rounds.call(secs(1_000));
    // Other peers learn of the change later than this one.
    let end = |at| if at < secs(1_002) { UNFINISHED } else { FINISHED };
    assert_eq!(run(&mut rounds, 1_001..=1_500, end), [1_001, 1_003, 1_060]);
    assert!(!rounds.is_due());
}

#[test]
fn success_resets_the_backoff_and_failures_share_one_retry() {
    let mut rounds = Rounds::new(secs(0), INTERVAL);
    run(&mut rounds, 0..=255, |_| UNFINISHED);
    rounds.repaired();
    assert_eq!(run(&mut rounds, 256..=324, |_| UNFINISHED), [319, 321]);
    let mut rounds = Rounds::new(secs(0), INTERVAL);
    assert_eq!(run(&mut rounds, 0..=1, |_| FINISHED), [1]);
    for _ in 0..5 {
        rounds.repair_failed(secs(2));
    }
    assert_eq!(run(&mut rounds, 3..=100, |_| FINISHED), [4]);
}

#[test]
fn triggers_do_not_shorten_the_pause_after_a_scan() {
    let mut rounds = Rounds::new(secs(0), INTERVAL);
    let long = RoundEnd { scan: Duration::from_secs(10), ..FINISHED };
    assert_eq!(run(&mut rounds, 0..=1, |_| long), [1]);
    rounds.call(secs(2));
    rounds.confirm(secs(2));
    assert_eq!(run(&mut rounds, 2..=500, |_| long), [41, 81]);
}

#[test]
fn peer_timeout_grows_while_rounds_make_no_progress() {
    let beside = |rounds: &Rounds, scan| rounds.patience().beside(Duration::from_secs(scan));
    let seconds = |rounds: &Rounds| beside(rounds, 1).as_secs();
    let mut rounds = Rounds::new(secs(0), INTERVAL);
    assert_eq!(seconds(&rounds), 10);
    run(&mut rounds, 0..=64, |_| UNFINISHED);
    assert_eq!(seconds(&rounds), 64);
    rounds.repaired();
    assert_eq!(seconds(&rounds), 10, "progress resets the timeout");
    // Other peers' stores are as large as this one and may need a scan first.
    assert_eq!(beside(&rounds, 20), Duration::from_secs(80));
}

#[test]
fn a_scan_that_spans_a_suspension_does_not_stop_repair_for_days() {
    let now = Instant::ZERO;
    let scan = Duration::from_hours(24);
    let mut rounds = Rounds::new(now, Duration::from_secs(20));
    rounds.ended(now, RoundEnd { scan, has_advanced: false, is_unfinished: false });
    assert!(rounds.patience().beside(scan) <= Duration::from_mins(20));
    assert!(rounds.begin(now.after(Duration::from_mins(20))));
}

#[test]
fn constant_changes_cause_fewer_empty_rounds_in_a_large_cluster() {
    for (peers, expected) in [(3, 100), (16, 100), (36, 10), (116, 2)] {
        let mut rounds = Rounds::new(secs(0), INTERVAL);
        let begins = (1..=100).map(secs).filter(|now| {
            let has_started = rounds.begin(*now);
            if has_started {
                rounds.ended(*now, FINISHED);
                rounds.found_nothing(*now, peers);
            }
            rounds.call(*now);
            has_started
        });
        assert_eq!(begins.count(), expected, "{peers} peers");
    }
}
