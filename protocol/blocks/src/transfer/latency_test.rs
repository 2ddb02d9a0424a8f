//! Tests of the latency estimates that consecutive one-block downloads share.

use core::time::Duration;

use bytes::Bytes;
use protocol_base::dag::ByteRange;
use protocol_base::limits::HEDGE_PRICE;
use protocol_base::{Cid, Codec, Instant, PeerId, Prng};

use super::testing::{A, B, C, D, block, candidate, dead, in_distinct_zones, ms, spare};
use super::{
    Candidate, Download, DownloadConfig, DownloadInput as In, DownloadOutput as Out, LatencyTracker,
};

/// A peer that reads one block at a time.
struct Reader {
    /// The reading peer, if it may hold replicas.
    local: Option<PeerId>,
    pace: LatencyTracker,
    prng: Prng,
    now: Instant,
    /// Total requests sent. `hedges` counts the extra ones to peers that had the block.
    gets: u64,
    hedges: u64,
}

/// The peers contacted for one block, and the time taken.
struct Read {
    asked: Vec<PeerId>,
    took_ms: u64,
}

impl Reader {
    fn new(seed: u64) -> Self {
        let pace = LatencyTracker::default();
        let prng = Prng::new(seed);
        Self { local: None, pace, prng, now: ms(0), gets: 0, hedges: 0 }
    }

    /// Reads one block. `answer` gives each peer's latency in milliseconds and whether it has the
    /// block.
    fn read(&mut self, candidates: &[Candidate], answer: impl Fn(PeerId) -> (u64, bool)) -> Read {
        let bytes = Bytes::copy_from_slice(&self.prng.below(u64::MAX).to_be_bytes());
        let cid = Cid::of(Codec::Raw, &bytes);
        let config = DownloadConfig::new(self.local);
        let mut download = Download::new(config, cid, ByteRange::default(), self.prng.fork());
        let mut inputs = vec![
            (self.now, In::Start),
            (self.now, In::Holders { cid, candidates: candidates.to_vec() }),
        ];
        let began = self.now;
        let mut asked = Vec::new();
        while !download.is_over() {
            inputs.sort_by_key(|(at, _)| *at);
            let tick = download.next_deadline(&self.pace);
            let is_tick = tick.is_some_and(|tick| inputs.first().is_none_or(|(at, _)| tick < *at));
            let (at, input) = match is_tick {
                true => (tick.unwrap(), In::Tick),
                false => inputs.remove(0),
            };
            self.now = self.now.max(at);
            let mut out = Vec::new();
            download.handle(self.now, input, &mut self.pace, &mut out);
            for output in out {
                match output {
                    Out::Get { peer, .. } => {
                        self.gets += 1;
                        self.hedges += u64::from(!asked.is_empty() && answer(peer).1);
                        asked.push(peer);
                        let (after, has_it) = answer(peer);
                        let got = In::Got { cid, peer, bytes: bytes.clone() };
                        let input = if has_it { got } else { In::Missing { cid, peer } };
                        inputs.push((self.now.after(Duration::from_millis(after)), input));
                    }
                    Out::Cancel { peer, .. } => inputs.retain(|(_, input)| {
                        !matches!(input, In::Got { peer: other, .. } if *other == peer)
                    }),
                    Out::FailedDownload { fault } => panic!("{fault}"),
                    Out::Locate { .. } | Out::LocateStray { .. }
                    | Out::Opened { .. }
                    | Out::Deliver { .. }
                    | Out::Repair { .. }
                    | Out::Done => {}
                }
            }
        }
        let took_ms = u64::try_from(self.now.since(began).as_millis()).unwrap();
        Read { asked, took_ms }
    }
}

/// Makes `C` take a second to respond.
fn c_is_late(peer: PeerId) -> (u64, bool) {
    (if peer == C { 1_000 } else { 5 }, true)
}

#[test]
fn slow_replica_is_avoided_by_later_downloads_and_retried() {
    for seed in 0..20 {
        let mut reader = Reader::new(seed);
        let holders = in_distinct_zones(&[B, C, D]);
        for _ in 0..30 {
            reader.read(&holders, c_is_late);
        }
        let late = (0..200).filter(|_| reader.read(&holders, c_is_late).asked.contains(&C)).count();
        assert!(late <= 1, "seed {seed}: the slow replica was used {late} times");
        // The replica has recovered.
        reader.now = reader.now.after(Duration::from_secs(60));
        let asked =
            (0..30).filter(|_| reader.read(&holders, |_| (5, true)).asked.contains(&C)).count();
        assert!(asked >= 5, "seed {seed}: used {asked} times after it recovered");
    }
}

#[test]
fn hedging_hides_a_slow_replica() {
    for seed in 0..20 {
        let mut reader = Reader::new(seed);
        let holders = in_distinct_zones(&[B, C, D]);
        for _ in 0..100 {
            reader.read(&holders, |_| (5, true));
        }
        let slowest = (0..300).map(|_| reader.read(&holders, c_is_late).took_ms).max();
        assert!(slowest <= Some(60), "seed {seed}: {slowest:?} ms");
    }
}

#[test]
fn extra_reads_stay_below_five_per_cent_over_all_downloads() {
    for seed in 0..20 {
        let mut reader = Reader::new(seed);
        let holders = in_distinct_zones(&[A, B, C, D]);
        for _ in 0..200 {
            reader.read(&holders, |_| (5, true));
        }
        for round in 0..2_000_u64 {
            // The slow replica keeps changing, so the estimates do not help.
            let slow = [A, B, C, D][usize::try_from(round / 3 % 4).unwrap()];
            reader.read(&holders, |peer| (if peer == slow { 400 } else { 5 }, true));
        }
        let extra = reader.hedges * u64::from(HEDGE_PRICE);
        assert!(
            extra <= reader.gets + u64::from(HEDGE_PRICE),
            "seed {seed}: {} hedges",
            reader.hedges
        );
        assert!(reader.hedges >= 10, "seed {seed}: {} hedges", reader.hedges);
    }
}

#[test]
fn does_not_hedge_while_all_replicas_are_slow() {
    for seed in 0..20 {
        let mut reader = Reader::new(seed);
        let holders = in_distinct_zones(&[A, B, C, D]);
        let mut read = |count: u64, slow: u64| {
            let before = reader.hedges;
            for _ in 0..count {
                let late = reader.prng.chance(1, 20);
                reader.read(&holders, |peer| {
                    (if late && peer != A { slow + 100 } else { slow }, true)
                });
            }
            reader.hedges - before
        };
        assert!(read(400, 5) > 0, "seed {seed}: while replicas are fast");
        read(40, 3_000);
        assert_eq!(read(400, 3_000), 0, "seed {seed}");
        read(40, 5);
        assert!(read(400, 5) > 0, "seed {seed}: once replicas are fast again");
    }
}

#[test]
fn hedge_to_a_peer_without_the_block_is_refunded() {
    let mut reader = Reader::new(1);
    let holders = in_distinct_zones(&[B, C]);
    for _ in 0..100 {
        reader.read(&holders, |_| (5, true));
    }
    // B is slow, C is dead, A lacks the block and D has a stray replica.
    let holders = vec![candidate(B, 2), dead(candidate(C, 3)), spare(candidate(D, 4))];
    let holders = [holders, vec![spare(candidate(A, 1))]].concat();
    let before = reader.gets;
    let read = reader.read(&holders, |peer| (if peer == B { 1_000 } else { 5 }, peer != A));
    assert_eq!(read.asked.first(), Some(&B), "the assigned replica is tried first");
    assert!(read.took_ms <= 70, "{} ms through {:?}", read.took_ms, read.asked);
    assert!(reader.gets - before <= 3);

    // A new peer has credit for one hedge, and keeps it if that hedge finds no block.
    for seed in 0..20 {
        let mut reader = Reader::new(seed);
        let answer = |peer| (if peer == B { 60_000 } else { 5 }, ![A, C].contains(&peer));
        let read = reader.read(&holders, answer);
        assert!(read.took_ms < 3_000, "seed {seed}: {} ms, {:?}", read.took_ms, read.asked);
    }
}

#[test]
fn asking_a_peer_without_the_block_earns_no_hedge() {
    let mut reader = Reader { local: Some(A), ..Reader::new(1) };
    let holders = [in_distinct_zones(&[B, C, D]), vec![spare(candidate(A, 1))]].concat();
    for round in 0..2_000 {
        // The slow replica keeps changing, so the estimates do not help.
        let slow = [B, C, D][round / 3 % 3];
        reader.read(&holders, |peer| (if peer == slow { 3_000 } else { 5 }, peer != A));
    }
    let hedges = reader.hedges - 2_000;
    assert!((10..=2_000 / u64::from(HEDGE_PRICE) + 1).contains(&hedges), "{hedges}");
}

#[test]
fn a_full_link_delays_a_hedge_only_while_blocks_arrive() {
    let mut pace = LatencyTracker::default();
    for (now, idle_s, hedge) in [(11_000, 2, 12_000), (15_000, 1, 16_000), (17_500, 0, 18_000)] {
        pace.set_link(ms(now), Duration::from_secs(8), Duration::from_secs(idle_s));
        assert_eq!(pace.hedge_at(B, ms(10_000)), ms(hedge));
    }
}

#[test]
fn a_block_waits_for_a_full_replica_only_if_the_others_are_much_slower() {
    for (latency_ms, kept) in [(2_000, vec![B]), (2_100, vec![])] {
        let mut pace = LatencyTracker::default();
        pace.answered(ms(0), B, Duration::from_millis(latency_ms));
        pace.answered(ms(0), C, Duration::from_millis(500));
        let mut peers = vec![B, C];
        pace.keep_with_room(ms(0), &mut peers, |peer| peer == C);
        assert_eq!(peers, kept);
    }
}

#[test]
fn unassigned_candidates_are_tried_last() {
    let mut reader = Reader::new(1);
    let holders =
        vec![spare(candidate(A, 1)), candidate(B, 2), spare(candidate(C, 3)), candidate(D, 4)];
    for _ in 0..100 {
        let read = reader.read(&holders, |_| (5, true));
        assert!([B, D].contains(&read.asked[0]) && read.asked.len() == 1, "{:?}", read.asked);
    }
    let read = reader.read(&holders, |peer| (5, ![B, D].contains(&peer)));
    assert_eq!(read.asked.len(), 3, "{:?}", read.asked);
}

#[test]
fn abandoned_requests_no_longer_count_as_load() {
    let mut pace = LatencyTracker::default();
    let mut prng = Prng::new(1);
    let mut asked = [0, 0];
    for number in 0..100 {
        let cid = block(number);
        let config = DownloadConfig::new(None);
        let mut download = Download::new(config, cid, ByteRange::default(), prng.fork());
        let mut out = Vec::new();
        download.handle(ms(0), In::Start, &mut pace, &mut out);
        let candidates = in_distinct_zones(&[A, B]);
        download.handle(ms(0), In::Holders { cid, candidates }, &mut pace, &mut out);
        let to_a = out.iter().any(|output| matches!(output, Out::Get { peer, .. } if *peer == A));
        asked[usize::from(to_a)] += 1;
        // Only the requests to A are abandoned, so the load on B keeps growing.
        if to_a {
            download.handle(ms(0), In::Abandon, &mut pace, &mut out);
        }
    }
    assert!(asked[1] >= 98, "{asked:?} to B and A");
}

#[test]
fn prefers_the_local_replica_unless_its_disk_is_slow() {
    let asks_itself = |own_ms: u64| {
        let mut reader = Reader { local: Some(A), ..Reader::new(9) };
        let answer = |peer| (if peer == A { own_ms } else { 5 }, true);
        let reads = (0..100).map(|_| reader.read(&in_distinct_zones(&[B, A, C]), answer));
        reads.filter(|read| read.asked.first() == Some(&A)).count()
    };
    assert_eq!(asks_itself(12), 100, "a slightly slower local disk is still preferred");
    // A slow local disk is retried occasionally.
    assert!((1..10).contains(&asks_itself(400)), "{}", asks_itself(400));
    // An unassigned peer is never preferred to the local replica.
    let mut reader = Reader { local: Some(A), ..Reader::new(9) };
    for _ in 0..20 {
        let read = reader.read(&[candidate(A, 1), spare(candidate(B, 2))], |peer| (400, peer == A));
        assert_eq!(read.asked.first(), Some(&A));
    }
}

#[test]
fn a_slow_local_disk_is_still_preferred_to_a_slower_link() {
    for (congestion_ms, is_slow) in [(2_000, true), (2_001, false)] {
        let mut pace = LatencyTracker::default();
        pace.set_link(ms(0), Duration::from_millis(congestion_ms), Duration::ZERO);
        pace.read(ms(0), A, Duration::from_millis(400));
        assert_eq!(pace.is_much_slower(ms(0), A, [B].into_iter()), is_slow);
    }
}

#[test]
fn a_queue_of_read_ahead_does_not_make_the_local_disk_slow() {
    let is_slow = |queued_mib: u64, latency_ms| {
        let mut pace = LatencyTracker::default();
        pace.asked(A, queued_mib << 20, false);
        pace.read(ms(0), A, Duration::from_millis(latency_ms));
        pace.is_much_slower(ms(0), A, [B].into_iter())
    };
    assert!(is_slow(16, 100));
    assert!(!is_slow(64, 100));
    assert!(is_slow(1024, 400));
}

#[test]
fn reads_leave_their_zone_only_for_a_much_faster_replica() {
    let choices = |near_millis, far_millis| {
        let mut pace = LatencyTracker::default();
        pace.answered(ms(0), B, Duration::from_millis(far_millis));
        pace.answered(ms(60_000), A, Duration::from_millis(near_millis));
        let mut peers = vec![A, B, C];
        pace.keep_near(ms(60_000), &mut peers, |peer| peer == A);
        peers
    };
    assert_eq!(choices(20, 1), [A]);
    assert_eq!(choices(600, 450), [A]);
    assert_eq!(choices(600, 5), [A, B]);
    assert_eq!(choices(5_000, 450), [A, B, C]);
}

/// Returns a reader whose disk has delivered 1 MiB every `interval_ms`, each after 400 ms in a queue.
fn reader_with_queued_disk(interval_ms: u64) -> Reader {
    let mut reader = Reader { local: Some(A), ..Reader::new(1) };
    reader.pace.answered(ms(0), B, Duration::from_millis(5));
    for number in 0..100 {
        reader.now = ms(number * interval_ms);
        reader.pace.read(reader.now, A, Duration::from_millis(400));
        reader.pace.record_local_bytes(reader.now, A, 1 << 20);
    }
    reader
}

#[test]
fn reads_stay_on_a_streaming_disk_but_leave_a_slow_or_stalled_one() {
    let read = |interval_ms: u64, own_ms: u64| {
        let answer = |peer| (if peer == A { own_ms } else { 5 }, true);
        reader_with_queued_disk(interval_ms).read(&in_distinct_zones(&[A, B]), answer)
    };
    assert_eq!(read(5, 250).asked, [A]);
    assert_eq!(read(20, 250).asked, [B]);
    let stalled = read(5, 60_000);
    assert_eq!(stalled.asked, [A, B]);
    assert_eq!(stalled.took_ms, 305);
}

#[test]
fn a_stuck_read_is_hedged_while_other_volumes_stream() {
    let reader = reader_with_queued_disk(10);
    assert_eq!(reader.pace.hedge_at(A, ms(0)), ms(1_000));
    assert_eq!(reader.pace.hedge_at(B, ms(0)), ms(50));
}
