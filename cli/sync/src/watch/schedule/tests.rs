use std::time::{Duration, Instant};

use super::{Job, Outcome, PENDING_MAX, Schedule};

const FAILED: Outcome = Outcome::Failed { is_transient: false };

/// Returns a schedule with a settle time of one second, and a clock that counts milliseconds.
fn setup() -> (Schedule, impl Fn(u64) -> Instant) {
    let start = Instant::now();
    (Schedule::new(Duration::from_secs(1), start), move |ms| start + Duration::from_millis(ms))
}

fn paths(job: &Job) -> Vec<&str> {
    job.scope.as_ref().unwrap().paths.iter().map(String::as_str).collect()
}

#[test]
fn a_path_waits_until_it_is_quiet_and_a_rename_is_one_batch() {
    let (mut schedule, at) = setup();
    schedule.change("old", at(0));
    schedule.change("old", at(500));
    schedule.change("new", at(501));
    assert!(schedule.start(at(1499)).is_none());
    assert_eq!(schedule.next_deadline(at(1499)), at(1500));
    assert_eq!(paths(&schedule.start(at(1500)).unwrap()), ["new", "old"]);
}

#[test]
fn old_names_wait_for_a_renamed_path_until_it_is_synced() {
    let (mut schedule, at) = setup();
    schedule.rename("first", "second", at(0));
    schedule.rename("second", "third", at(100));
    schedule.change("third/log", at(900));
    assert!(schedule.start(at(1500)).is_none());
    let job = schedule.start(at(1900)).unwrap();
    assert_eq!(paths(&job), ["first", "second", "third", "third/log"]);
    schedule.finish(&job, FAILED, at(2000));
    schedule.change("third", at(2500));
    let job = schedule.start(at(3000)).unwrap();
    assert_eq!(paths(&job), ["third/log"]);
    schedule.finish(&job, Outcome::Done, at(3100));
    let job = schedule.start(at(3500)).unwrap();
    assert_eq!(paths(&job), ["first", "second", "third"]);
    schedule.finish(&job, Outcome::Done, at(3600));
    schedule.change("third", at(4000));
    assert_eq!(paths(&schedule.start(at(5000)).unwrap()), ["third"]);
}

#[test]
fn a_new_directory_waits_for_its_files() {
    let (mut schedule, at) = setup();
    schedule.change("d", at(0));
    schedule.change("d/e/f", at(900));
    assert!(schedule.start(at(1000)).is_none());
    assert_eq!(paths(&schedule.start(at(1900)).unwrap()), ["d", "d/e/f"]);
}

#[test]
fn a_file_that_never_settles_is_synced_and_delays_no_other() {
    let (mut schedule, at) = setup();
    for step in 0..120 {
        schedule.change("log", at(step * 500));
        assert!(schedule.start(at(step * 500)).is_none());
    }
    let log = schedule.start(at(60_000)).unwrap();
    assert_eq!(paths(&log), ["log"]);
    schedule.change("log", at(60_000));
    schedule.change("other", at(60_000));
    assert_eq!(paths(&schedule.start(at(61_000)).unwrap()), ["other"]);
    assert!(schedule.start(at(61_000)).is_none(), "two passes share a path");
    schedule.finish(&log, Outcome::Done, at(62_000));
    assert_eq!(paths(&schedule.start(at(62_000)).unwrap()), ["log"]);
}

#[test]
fn passes_do_not_overlap_through_a_directory() {
    for (running, waiting) in [("d", "d/f"), ("d/f", "d")] {
        let (mut schedule, at) = setup();
        schedule.change(running, at(0));
        assert!(schedule.start(at(1000)).is_some());
        schedule.change(waiting, at(1000));
        assert!(schedule.start(at(5000)).is_none());
    }
}

#[test]
fn a_failed_path_backs_off_until_it_changes() {
    let (mut schedule, at) = setup();
    schedule.change("a", at(0));
    for (now, retry) in [(1000, 2000), (2000, 4000), (4000, 8000)] {
        let job = schedule.start(at(now)).unwrap();
        schedule.finish(&job, FAILED, at(now));
        assert_eq!(schedule.next_deadline(at(now)), at(retry));
    }
    schedule.change("a", at(4000));
    assert_eq!(paths(&schedule.start(at(5000)).unwrap()), ["a"]);
}

#[test]
fn an_outage_pauses_everything_and_loses_nothing() {
    let (mut schedule, at) = setup();
    schedule.change("a", at(0));
    let job = schedule.start(at(1000)).unwrap();
    schedule.change("b", at(1000));
    schedule.finish(&job, Outcome::Outage, at(3000));
    assert!(schedule.start(at(3999)).is_none());
    assert_eq!(paths(&schedule.start(at(4000)).unwrap()), ["a", "b"]);
}

#[test]
fn a_full_pass_runs_alone_and_is_not_starved() {
    let (mut schedule, at) = setup();
    schedule.change("large", at(0));
    let large = schedule.start(at(1000)).unwrap();
    schedule.rescan(at(2000));
    schedule.change("a", at(2000));
    let a = schedule.start(at(3000)).unwrap();
    schedule.finish(&large, Outcome::Done, at(4000));
    schedule.change("b", at(4000));
    assert!(schedule.start(at(5000)).is_none());
    schedule.finish(&a, Outcome::Done, at(5000));
    let full = schedule.start(at(5000)).unwrap();
    assert!(full.scope.is_none());
    schedule.change("c", at(5000));
    assert!(schedule.start(at(7000)).is_none());
    schedule.finish(&full, Outcome::Done, at(7000));
    assert_eq!(paths(&schedule.start(at(7000)).unwrap()), ["c"]);
}

#[test]
fn too_many_changes_become_a_full_pass() {
    let (mut schedule, at) = setup();
    (0..=PENDING_MAX).for_each(|number| schedule.change(&number.to_string(), at(0)));
    assert_eq!(schedule.pending.len(), PENDING_MAX);
    assert!(schedule.start(at(1000)).unwrap().scope.is_none());
    assert!(schedule.pending.is_empty());
}

#[test]
fn a_rescan_requested_during_a_full_pass_runs_after_it() {
    let (mut schedule, at) = setup();
    schedule.rescan(at(0));
    let first = schedule.start(at(0)).unwrap();
    schedule.rescan(at(1));
    schedule.finish(&first, Outcome::Done, at(5000));
    assert!(schedule.start(at(9999)).is_none());
    assert!(schedule.start(at(10_000)).unwrap().scope.is_none());
}

#[test]
fn full_passes_repeat_hourly_or_every_minute_while_polling() {
    for (is_polling, next) in [(false, 3_600_000), (true, 60_000)] {
        let (mut schedule, at) = setup();
        schedule.set_polling(is_polling, at(0));
        schedule.rescan(at(0));
        let full = schedule.start(at(0)).unwrap();
        schedule.finish(&full, Outcome::Done, at(0));
        assert_eq!(schedule.next_deadline(at(0)), at(next));
    }
}

#[test]
fn a_serial_pass_runs_alone_with_every_due_path_or_on_request() {
    let (mut schedule, at) = setup();
    schedule.is_serial = true;
    for (path, ms) in [("log", 0), ("quiet", 0), ("ignored", 0), ("log", 59_900)] {
        schedule.change(path, at(ms));
    }
    schedule.discard_due(at(60_000), |path| path == "ignored");
    let job = schedule.start(at(60_000)).unwrap();
    assert_eq!(paths(&job), ["log", "quiet"]);
    assert_eq!(Vec::from_iter(&job.overdue), ["log"]);
    schedule.needs_pass = true;
    assert!(schedule.start(at(60_000)).is_none());
    schedule.finish(&job, Outcome::Done, at(60_000));
    assert!(paths(&schedule.start(at(60_000)).unwrap()).is_empty());
}
