//! Tests that the released `Scrub` reads every block on time and resumes after a restart.

use core::time::Duration;
use std::collections::BTreeSet;

use protocol::repair::{Scrub, ScrubSettings};
use protocol_base::{Cid, Instant, Prng};

const SETTINGS: ScrubSettings =
    ScrubSettings { pass: Duration::from_secs(100_000), bytes_per_second_max: 10_000_000 };

const BYTES: u64 = 1_000_000;

fn secs(seconds: u64) -> Instant {
    Instant::from_millis(1_000 * seconds)
}

fn blocks(count: usize) -> BTreeSet<Cid> {
    (0..count as u64)
        .map(|number| Cid::of(protocol_base::Codec::Raw, &number.to_be_bytes()))
        .collect()
}

/// Runs one pass with random restarts. Returns its duration and the blocks read.
fn pass(blocks: &BTreeSet<Cid>, prng: &mut Prng) -> (Duration, Vec<Cid>) {
    let held = BYTES * blocks.len() as u64;
    let mut now = secs(7);
    let mut read = Vec::new();
    let mut scrub = Scrub::new(now, SETTINGS);
    loop {
        now = now.max(scrub.next_deadline());
        let next = blocks.iter().find(|cid| scrub.after().is_none_or(|after| after < **cid));
        let Some(next) = next else {
            scrub.ended(now);
            assert_eq!(scrub.after(), None);
            return (now.since(secs(7)), read);
        };
        read.push(*next);
        scrub.read(now, *next, BYTES, true, held);
        if prng.chance(1, 50) {
            let due = scrub.next_deadline();
            scrub = Scrub::resume(due, SETTINGS, &scrub.encode());
            now = due;
        }
    }
}

#[test]
fn pass_reads_every_block_once_and_on_time() {
    let blocks = blocks(2_000);
    let (took, read) = pass(&blocks, &mut Prng::new(1));
    assert!(read.iter().eq(&blocks));
    let most = SETTINGS.pass + SETTINGS.pass / 50;
    assert!(took > SETTINGS.pass / 2 && took < most, "{took:?}");
}

#[test]
fn small_store_pauses_briefly_between_passes() {
    let mut scrub = Scrub::new(secs(0), SETTINGS);
    scrub.read(secs(10), Cid::of(protocol_base::Codec::Raw, b"x"), BYTES, false, BYTES);
    assert_eq!(scrub.status(BYTES).found, 1);
    scrub.ended(secs(20));
    assert_eq!(scrub.next_deadline(), Instant::ZERO.after(SETTINGS.pass / 100));
    assert_eq!((scrub.after(), scrub.status(BYTES).found), (None, 0));
}

#[test]
fn every_block_is_reread_within_about_one_pass() {
    let blocks = blocks(500);
    let held = BYTES * blocks.len() as u64;
    let mut read: std::collections::BTreeMap<Cid, Instant> = std::collections::BTreeMap::new();
    let mut now = secs(0);
    let mut longest = Duration::ZERO;
    let mut passes = 0;
    let mut scrub = Scrub::new(now, SETTINGS);
    // The second pass is requested manually and ends early.
    while passes < 5 {
        now = now.max(scrub.next_deadline());
        let next = blocks.iter().find(|cid| scrub.after().is_none_or(|after| after < **cid));
        let Some(next) = next else {
            scrub.ended(now);
            passes += 1;
            if passes == 1 {
                scrub.hurry(now);
            }
            continue;
        };
        let before = read.insert(*next, now);
        longest = longest.max(before.map_or(Duration::ZERO, |before| now.since(before)));
        scrub.read(now, *next, BYTES, true, held);
    }
    assert!(longest <= SETTINGS.pass + SETTINGS.pass / 20, "{longest:?}");
}

#[test]
fn requested_pass_starts_at_once_at_the_maximum_rate() {
    let mut scrub = Scrub::new(secs(0), SETTINGS);
    scrub.read(secs(10), Cid::of(protocol_base::Codec::Raw, b"x"), BYTES, true, BYTES);
    scrub.ended(secs(20));
    scrub.hurry(secs(30));
    assert_eq!((scrub.next_deadline(), scrub.after()), (secs(30), None));
    assert_eq!(scrub.status(BYTES).bytes_per_second, SETTINGS.bytes_per_second_max);
    // The next pass runs at the normal rate.
    scrub.ended(secs(40));
    assert_eq!(scrub.next_deadline(), secs(30).after(SETTINGS.pass / 100));
    assert!(scrub.status(BYTES).bytes_per_second < SETTINGS.bytes_per_second_max);
}

#[test]
fn status_reports_progress_rate_and_time_left() {
    let mut scrub = Scrub::new(secs(0), SETTINGS);
    let held = 4_000_000_000;
    let status = scrub.status(held);
    assert_eq!((status.done_millionths, status.bytes_per_second), (0, 40_000));
    assert!(status.left.abs_diff(SETTINGS.pass) < Duration::from_secs(2), "{status:?}");
    // A quarter of the digest space is done instantly, leaving the full duration for the rest.
    let mut digest = [0; 32];
    digest[0] = 0x40;
    let quarter = Cid::from_digest(protocol_base::Codec::Raw, digest);
    scrub.read(secs(0), quarter, 1, true, held);
    let status = scrub.status(held);
    assert_eq!((status.done_millionths, status.bytes_per_second), (250_000, 30_000));
    assert_eq!((status.blocks, status.bytes), (1, 1));
}

#[test]
fn rate_has_upper_and_lower_limits() {
    let mut scrub = Scrub::new(secs(0), SETTINGS);
    let cid = Cid::of(protocol_base::Codec::Raw, b"x");
    scrub.read(Instant::ZERO.after(2 * SETTINGS.pass), cid, 1, true, u64::MAX);
    assert_eq!(scrub.status(u64::MAX).bytes_per_second, SETTINGS.bytes_per_second_max);
    let idle = Scrub::new(secs(0), SETTINGS);
    assert!(idle.status(1).bytes_per_second > 500);
}
