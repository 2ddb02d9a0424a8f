//! Tests the scrub's schedule on a virtual clock, with shutdowns and wrong wall clocks.

use core::time::Duration;

use bytes::Bytes;
use protocol_base::{Cid, Codec, Instant, WallTime};

use super::{ScrubPosition, ScrubSchedule, ScrubSettings, ScrubStage, millis};

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// What a disk reads in a minute at 150 MB/s. The tests treat it as one block.
const BLOCK_BYTES: u64 = 9_000_000_000;

/// The blocks in 4 TB and in 20 TB.
const SMALL: u32 = 450;
const LARGE: u32 = 2_250;

/// Returns the correct date, at `time` after the start of a test.
fn date(time: Duration) -> WallTime {
    WallTime::from_unix_millis(millis(57 * YEAR + time))
}

/// A peer whose time passes in minutes.
struct Peer {
    saved: Bytes,
    /// The times at which each block was read.
    reads: Vec<Vec<Duration>>,
    bursts: u32,
    /// The minutes in which it read or saved.
    busy_minutes: u32,
}

impl Peer {
    fn new(blocks: u32) -> Self {
        let reads = vec![Vec::new(); blocks as usize];
        Self { saved: Bytes::new(), reads, bursts: 0, busy_minutes: 0 }
    }

    /// Runs for `uptime` from the time `start`. `clock` maps the time and the uptime to the wall clock.
    fn run(&mut self, start: Duration, uptime: Duration, clock: Clock) {
        let held_bytes = self.reads.len() as u64 * BLOCK_BYTES;
        let boot = clock(start, Duration::ZERO);
        let mut schedule =
            ScrubSchedule::resume(Instant::ZERO, boot, ScrubSettings::default(), &self.saved);
        for up in (0..).map(|minutes| MINUTE * minutes).take_while(|up| *up < uptime) {
            let now = Instant::ZERO.after(up);
            self.bursts += u32::from(schedule.tick(now, clock(start + up, up), held_bytes));
            let is_reading = schedule.due_bytes() > 0;
            if is_reading {
                let (block, _) = schedule.position().record;
                self.reads[block as usize].push(start + up);
                let next = ScrubPosition { record: (block + 1, 0), ..ScrubPosition::default() };
                schedule.read(now, next, BLOCK_BYTES, false);
                if block as usize + 1 == self.reads.len() {
                    schedule.end_pass(now);
                }
            }
            let checkpoint = schedule.checkpoint(now);
            self.busy_minutes += u32::from(is_reading || checkpoint.is_some());
            self.saved = checkpoint.unwrap_or(self.saved.clone());
        }
    }

    /// Runs for four hours on each of 95 days.
    fn run_evenings(&mut self, clock: Clock) {
        (0..95).for_each(|day| self.run(DAY * day, 4 * HOUR, clock));
    }

    /// Checks that no block waited much longer than a period, and that each was read three to `passes_max` times.
    #[track_caller]
    fn assert_on_time(&self, passes_max: usize) {
        for reads in &self.reads {
            assert!((3..=passes_max).contains(&reads.len()), "{reads:?}");
            let earlier = [Duration::ZERO].into_iter().chain(reads.iter().copied());
            let longest = reads.iter().zip(earlier).map(|(read, earlier)| *read - earlier).max();
            assert!(longest <= Some(30 * DAY + 4 * HOUR), "{reads:?}");
        }
    }
}

type Clock = fn(Duration, Duration) -> WallTime;

#[test]
fn a_running_peer_reads_in_one_burst_a_day_and_saves_nothing_in_between() {
    let mut peer = Peer::new(SMALL);
    peer.run(Duration::ZERO, 90 * DAY + HOUR, |time, _| date(time));
    peer.assert_on_time(3);
    assert_eq!((peer.bursts, peer.busy_minutes), (90, 3 * SMALL + 1));
}

#[test]
fn a_peer_that_runs_four_hours_a_day_keeps_the_period() {
    let mut peer = Peer::new(LARGE);
    peer.run_evenings(|time, _| date(time));
    peer.assert_on_time(4);
}

#[test]
fn a_clock_without_a_battery_neither_delays_nor_repeats_passes() {
    let mut peer = Peer::new(LARGE);
    peer.run_evenings(|time, up| match up < 2 * MINUTE {
        true => WallTime::from_unix_millis(millis(up)),
        false => date(time),
    });
    // The first correction is the only one that counts as elapsed time.
    peer.assert_on_time(5);
}

#[test]
fn a_clock_that_is_never_set_does_not_stop_the_scrub() {
    let mut peer = Peer::new(SMALL);
    // The time that a boot takes varies by a few seconds.
    peer.run_evenings(|time, up| {
        WallTime::from_unix_millis(millis(up) + time.as_secs() / DAY.as_secs() % 3 * 1_000)
    });
    assert!(peer.reads.iter().all(|reads| (3..=4).contains(&reads.len())), "{:?}", peer.reads);
}

#[test]
fn a_jump_forward_costs_one_pass_and_a_jump_back_nothing() {
    let mut peer = Peer::new(SMALL);
    peer.run(Duration::ZERO, 95 * DAY, |time, _| match time.as_secs() / DAY.as_secs() {
        10 => date(time + 20 * YEAR),
        _ => date(time),
    });
    peer.assert_on_time(4);

    // The calendar counts again after the correction.
    let before = peer.reads[SMALL as usize - 1].len();
    peer.run(130 * DAY, DAY, |time, _| date(time));
    assert_eq!(peer.reads[SMALL as usize - 1].len(), before + 1);
}

fn resume(saved: &[u8]) -> ScrubSchedule {
    ScrubSchedule::resume(Instant::ZERO, date(Duration::ZERO), ScrubSettings::default(), saved)
}

fn tick(schedule: &mut ScrubSchedule, time: Duration, held_bytes: u64) -> bool {
    schedule.tick(Instant::ZERO.after(time), date(time), held_bytes)
}

#[test]
fn the_status_shows_the_next_pass_the_average_rate_or_the_rate_of_a_requested_pass() {
    let held = 30 * DAY.as_secs();
    let shown = |schedule: &ScrubSchedule| {
        let progress = schedule.progress(held, 1_000);
        let left = Duration::from_millis(progress.left_ms);
        (progress.done_millionths, progress.rate_bytes_per_s, left)
    };
    let mut schedule = resume(&[]);
    assert!(!tick(&mut schedule, HOUR, held));
    assert_eq!(shown(&schedule), (0, 0, 23 * HOUR));

    assert!(tick(&mut schedule, 3 * DAY, held));
    assert_eq!(schedule.due_bytes(), held / 10);
    schedule.read(Instant::ZERO, ScrubPosition::default(), held / 10, true);
    assert_eq!(shown(&schedule), (100_000, 1, 27 * DAY));
    assert!(!tick(&mut schedule, 3 * DAY + HOUR, 2 * held), "an upload starts no burst");
    assert_eq!(schedule.due_bytes(), 0);

    schedule.hurry(Instant::ZERO);
    assert_eq!(shown(&schedule), (0, 1_000, 30 * DAY / 1_000));
    assert_eq!(schedule.end_pass(Instant::ZERO).corrupt, 0);
    assert_eq!(shown(&schedule), (0, 0, DAY));
}

#[test]
fn every_position_survives_a_restart() {
    let cid = Cid::of(Codec::DagPb, b"x");
    let index = |after| ScrubStage::Index { after };
    for stage in [ScrubStage::Segments, index(None), index(Some(cid))] {
        let position = ScrubPosition { record: (7, 9), stage };
        let mut schedule = resume(&[]);
        schedule.read(Instant::ZERO, position, 5, true);
        let saved = schedule.checkpoint(Instant::ZERO).unwrap();
        assert_eq!(resume(&saved).position(), position);
        assert_eq!(resume(&saved).checkpoint(Instant::ZERO), Some(saved.clone()));
        assert_eq!(resume(&saved[..saved.len() - 1]).position(), ScrubPosition::default());
    }
}

#[test]
fn the_stored_format_is_stable() {
    let numbers = [3_600_000, 1, 5, 1, date(HOUR).as_unix_millis()].map(u64::to_be_bytes).concat();
    let expected =
        [&[2, 2][..], &[0; 33], &numbers, &[0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 9]].concat();
    let mut schedule = resume(&[]);
    tick(&mut schedule, HOUR, 100);
    let position = ScrubPosition { record: (7, 9), stage: ScrubStage::Index { after: None } };
    schedule.read(Instant::ZERO, position, 5, true);
    assert_eq!(schedule.checkpoint(Instant::ZERO).unwrap(), expected);
}

#[test]
fn a_pass_of_an_earlier_release_keeps_its_deadline() {
    let numbers = [millis(15 * DAY), 1, 500, 0].map(u64::to_be_bytes).concat();
    let mut schedule = resume(&[&[1, 1][..], &[0x80; 32], &[0x55], &numbers].concat());
    assert!(tick(&mut schedule, Duration::ZERO, 1_000));
    assert_eq!((schedule.position(), schedule.due_bytes()), (ScrubPosition::default(), 500));
}

#[test]
fn transfers_respect_the_maximum_rate_and_a_slow_link() {
    let pause = |bytes, seconds| {
        resume(&[]).pause_after_transfer(bytes, Duration::from_secs(seconds)).as_secs()
    };
    assert_eq!(pause(2 * ScrubSettings::default().bytes_per_second_max, 1), 2);
    assert_eq!((pause(1_000, 5), pause(1_000, 3_600)), (5, 10));
}
