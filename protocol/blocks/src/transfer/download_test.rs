//! Tests of the download state machine, one input at a time.

use core::time::Duration;
use std::collections::VecDeque;

use bytes::Bytes;
use protocol_base::dag::ByteRange;
use protocol_base::limits::{CANDIDATES_MAX, HEDGE_AFTER_MIN};
use protocol_base::{Cid, Codec, Fault, Instant, Kind, PeerId, Prng};

use super::testing::{
    A, B, C, D, Harness, Object, candidate, dead, in_distinct_zones, ms, object, peer, random_bytes,
};
use super::{Candidate, DownloadConfig, DownloadInput as In, DownloadOutput as Out};

/// Returns a download of one small block, and that block.
fn one_block() -> (Harness, Cid, Bytes) {
    let bytes = Bytes::from_static(b"one block");
    let cid = Cid::of(Codec::Raw, &bytes);
    (download(cid), cid, bytes)
}

fn download(root: Cid) -> Harness {
    Harness::new(DownloadConfig::new(Some(A)), root, ByteRange::default(), Prng::new(1))
}

fn step(download: &mut Harness, now: Instant, input: In) -> Vec<Out> {
    let mut out = Vec::new();
    download.handle(now, input, &mut out);
    out
}

/// Starts the download and supplies the root's candidates. `A` is the local peer.
fn open(download: &mut Harness, root: Cid, candidates: Vec<Candidate>) -> Vec<Out> {
    assert_eq!(step(download, ms(0), In::Start), [Out::Locate { cid: root }]);
    step(download, ms(0), In::Holders { cid: root, candidates })
}

/// Ticks at the next deadline, and returns that time and the outputs.
fn tick(download: &mut Harness) -> (Instant, Vec<Out>) {
    let at = download.next_deadline().unwrap();
    let out = step(download, at, In::Tick);
    assert!(download.next_deadline().is_none_or(|next| next > at));
    (at, out)
}

fn get(cid: Cid, peer: PeerId) -> Out {
    Out::Get { cid, peer, is_hedge: false }
}

fn cancel(cid: Cid, peer: PeerId) -> Out {
    Out::Cancel { cid, peer }
}

fn got(cid: Cid, peer: PeerId, bytes: &Bytes) -> In {
    In::Got { cid, peer, bytes: bytes.clone() }
}

fn failed(cid: Cid, peer: PeerId, kind: Kind) -> In {
    In::Failed { cid, peer, kind }
}

/// Returns the final outputs of a download that consists of `bytes`.
fn end(bytes: &Bytes) -> [Out; 3] {
    let size = bytes.len() as u64;
    [Out::Opened { size }, Out::Deliver { bytes: bytes.clone() }, Out::Done]
}

/// Returns the error from the last output of a failed download.
fn fault(out: &[Out]) -> Fault {
    let Some(Out::FailedDownload { fault }) = out.last() else { panic!("no failure in {out:?}") };
    fault.clone()
}

#[test]
fn reads_the_local_replica_first() {
    let (mut download, cid, bytes) = one_block();
    assert_eq!(open(&mut download, cid, in_distinct_zones(&[B, C, A])), [get(cid, A)]);
    assert_eq!(step(&mut download, ms(1), got(cid, A, &bytes)), end(&bytes));
    assert!(download.is_over());
}

#[test]
fn cached_blocks_need_no_request() {
    let object = object(random_bytes(&mut Prng::new(1), 5_000), 1_000);
    let mut download = download(object.root);
    let mut asked = step(&mut download, ms(0), In::Start);
    let mut delivered = Vec::new();
    while let Some(out) = asked.pop() {
        match out {
            Out::Locate { cid } => {
                asked.extend(step(&mut download, ms(0), got(cid, A, &object.blocks[&cid])));
            }
            Out::Deliver { bytes } => delivered.push(bytes),
            Out::Opened { size } => assert_eq!(size, 5_000),
            Out::Done => {}
            asked @ (Out::Get { .. }
            | Out::LocateStray { .. }
            | Out::Cancel { .. }
            | Out::Repair { .. }
            | Out::FailedDownload { .. }) => panic!("{asked:?}"),
        }
    }
    assert!(download.is_over());
    // The requests were served in reverse order.
    let mut lengths: Vec<usize> = delivered.iter().map(Bytes::len).collect();
    lengths.sort_unstable();
    assert_eq!(lengths, [1_000; 5]);
}

#[test]
fn a_hung_replica_gets_one_block_and_delays_a_download_by_one_hedge_on_a_full_link() {
    let object = object(random_bytes(&mut Prng::new(1), 2_000), 100);
    let mut download = download(object.root);
    download.download.request_budget_bytes = 0;
    download.pace.set_link(ms(0), Duration::from_secs(60), Duration::ZERO);
    step(&mut download, ms(0), In::Start);
    let root = got(object.root, A, &object.blocks[&object.root]);
    let (mut inputs, mut hung) = (VecDeque::from([root]), 0);
    while let Some(input) = inputs.pop_front() {
        for out in step(&mut download, ms(0), input) {
            if let Out::Locate { cid } = out {
                inputs.push_back(In::Holders { cid, candidates: in_distinct_zones(&[B, C]) });
            } else if let Out::Get { cid, peer: C, .. } = out {
                inputs.push_back(got(cid, C, &object.blocks[&cid]));
            } else if let Out::Get { .. } = out {
                hung += 1;
            }
        }
    }
    assert_eq!(hung, 1);
    let (at, out) = tick(&mut download);
    assert_eq!(at, Instant::ZERO.after(HEDGE_AFTER_MIN));
    let [Out::Get { cid, peer: C, is_hedge: true }] = out[..] else { panic!("{out:?}") };
    let out = step(&mut download, at, got(cid, C, &object.blocks[&cid]));
    assert_eq!(out.last(), Some(&Out::Done));
}

#[test]
fn cached_block_ends_a_later_pass_and_repairs_the_corrupt_replica() {
    let (mut download, cid, bytes) = one_block();
    open(&mut download, cid, in_distinct_zones(&[B]));
    step(&mut download, ms(1), In::Corrupt { cid, peer: B });
    assert_eq!(tick(&mut download).1, [Out::Locate { cid }]);
    let out = step(&mut download, ms(3_000), got(cid, A, &bytes));
    assert_eq!(out.first(), Some(&Out::Repair { cid, peer: B, bytes: bytes.clone() }));
    assert_eq!(out.get(1..), Some(end(&bytes).as_slice()));
}

#[test]
fn looks_for_stray_replicas_once_after_a_full_candidate_list() {
    let asked: Vec<PeerId> = (100..).take(CANDIDATES_MAX).map(peer).collect();
    for has_stray in [true, false] {
        let (mut download, cid, bytes) = one_block();
        let mut out = open(&mut download, cid, in_distinct_zones(&asked));
        while let [Out::Get { peer, .. }] = out[..] {
            out = step(&mut download, ms(1), In::Missing { cid, peer });
        }
        assert_eq!(out, [Out::LocateStray { cid, asked: asked.clone() }]);
        let candidates = in_distinct_zones(&[if has_stray { B } else { asked[0] }]);
        let out = step(&mut download, ms(2), In::Holders { cid, candidates });
        if has_stray {
            assert_eq!(out, [get(cid, B)]);
            assert_eq!(step(&mut download, ms(3), got(cid, B, &bytes)), end(&bytes));
        } else {
            assert_eq!(fault(&out).kind, Kind::NotFound);
        }
    }
}

#[test]
fn an_empty_object_is_opened_and_done() {
    let cid = Cid::of(Codec::Raw, b"");
    let mut download = download(cid);
    open(&mut download, cid, in_distinct_zones(&[A]));
    let out = step(&mut download, ms(1), got(cid, A, &Bytes::new()));
    assert_eq!(out, [Out::Opened { size: 0 }, Out::Done]);
}

#[test]
fn each_failure_moves_to_the_next_replica() {
    for bad in [
        |cid| In::Missing { cid, peer: A },
        |cid| In::Corrupt { cid, peer: A },
        |cid| In::Failed { cid, peer: A, kind: Kind::Internal },
        |_| In::PeerLost(A),
    ] {
        let (mut download, cid, _) = one_block();
        assert_eq!(open(&mut download, cid, in_distinct_zones(&[A, B])), [get(cid, A)]);
        assert_eq!(step(&mut download, ms(1), bad(cid)), [get(cid, B)]);
    }
}

#[test]
fn a_corrupt_copy_is_repaired_from_the_good_one() {
    let (mut download, cid, bytes) = one_block();
    open(&mut download, cid, in_distinct_zones(&[A, B]));
    step(&mut download, ms(1), In::Corrupt { cid, peer: A });
    let out = step(&mut download, ms(2), got(cid, B, &bytes));
    assert_eq!(out.first(), Some(&Out::Repair { cid, peer: A, bytes: bytes.clone() }));
    assert_eq!(out.get(1..), Some(end(&bytes).as_slice()));
}

#[test]
fn timeout_tries_another_replica_and_still_accepts_the_late_response() {
    let (mut download, cid, bytes) = one_block();
    open(&mut download, cid, vec![candidate(A, 1), dead(candidate(B, 2))]);
    assert_eq!(download.next_deadline(), Some(ms(10_000)));
    assert_eq!(tick(&mut download), (ms(10_000), vec![get(cid, B)]));
    let out = step(&mut download, ms(10_001), got(cid, A, &bytes));
    assert_eq!(out.first(), Some(&cancel(cid, B)));
    assert_eq!(out.get(1..), Some(end(&bytes).as_slice()));
}

#[test]
fn hedges_a_slow_request_and_uses_the_first_response() {
    let (mut download, cid, bytes) = one_block();
    open(&mut download, cid, in_distinct_zones(&[A, B, C]));
    let (at, out) = tick(&mut download);
    assert_eq!(at, ms(2_000));
    let [Out::Get { peer: second, is_hedge: true, .. }] = out[..] else {
        panic!("no hedge in {out:?}")
    };
    // No second hedge is scheduled. The next deadline is the first request's timeout.
    assert_eq!(download.next_deadline(), Some(ms(10_000)));
    let out = step(&mut download, ms(2_100), got(cid, second, &bytes));
    assert_eq!(out.first(), Some(&cancel(cid, A)));
    assert_eq!(step(&mut download, ms(2_101), got(cid, A, &bytes)), []);
}

#[test]
fn retries_a_busy_replica_with_backoff() {
    let (mut download, cid, bytes) = one_block();
    open(&mut download, cid, in_distinct_zones(&[B]));
    let mut pauses = Vec::new();
    let mut now = ms(1);
    for _ in 0..3 {
        assert_eq!(step(&mut download, now, failed(cid, B, Kind::Busy)), []);
        let (at, out) = tick(&mut download);
        assert_eq!(out, [get(cid, B)]);
        pauses.push(at.since(now).as_millis());
        now = at;
    }
    assert_eq!(pauses, [50, 100, 200]);
    assert_eq!(step(&mut download, now, got(cid, B, &bytes)), end(&bytes));
}

#[test]
fn waits_for_a_busy_replica_before_trying_a_dead_one() {
    let (mut download, cid, _) = one_block();
    open(&mut download, cid, vec![candidate(B, 1), dead(candidate(C, 2))]);
    step(&mut download, ms(1), failed(cid, B, Kind::Busy));
    assert_eq!(tick(&mut download).1, [get(cid, B)]);
    assert_eq!(step(&mut download, ms(60), failed(cid, B, Kind::Unavailable)), [get(cid, C)]);
}

#[test]
fn persistently_busy_replica_eventually_fails() {
    let (mut download, cid, _) = one_block();
    open(&mut download, cid, in_distinct_zones(&[B]));
    let mut gets = 1;
    let mut now = ms(0);
    let mut out = Vec::new();
    while !download.is_over() {
        out = step(&mut download, now, failed(cid, B, Kind::Busy));
        if out.is_empty() {
            (now, out) = tick(&mut download);
        }
        if out == [Out::Locate { cid }] {
            out =
                step(&mut download, now, In::Holders { cid, candidates: in_distinct_zones(&[B]) });
        }
        gets += usize::from(out == [get(cid, B)]);
    }
    assert_eq!(fault(&out).kind, Kind::Unavailable);
    assert_eq!(gets, 3 * 7);
    assert!(now < ms(30_000), "{now:?}");
}

#[test]
fn fails_after_three_passes() {
    let (mut download, cid, _) = one_block();
    let mut out = open(&mut download, cid, in_distinct_zones(&[B]));
    let mut now = ms(0);
    for round in 1..=3 {
        assert_eq!(out, [get(cid, B)], "round {round}");
        out = step(&mut download, now, failed(cid, B, Kind::Unavailable));
        if round < 3 {
            assert_eq!(out, []);
            (now, out) = tick(&mut download);
            assert_eq!(out, [Out::Locate { cid }]);
            out =
                step(&mut download, now, In::Holders { cid, candidates: in_distinct_zones(&[B]) });
        }
    }
    assert_eq!(fault(&out).kind, Kind::Unavailable);
    assert!(fault(&out).detail.contains("of 1 candidate peers"), "{}", fault(&out));
    assert_eq!(now, ms(2_100));
}

#[test]
fn new_pass_cancels_overdue_requests_first() {
    let (mut download, cid, bytes) = one_block();
    open(&mut download, cid, in_distinct_zones(&[B]));
    assert_eq!(tick(&mut download), (ms(10_000), vec![]));
    assert_eq!(tick(&mut download).1, [cancel(cid, B), Out::Locate { cid }]);
    // A response that races with the cancellation is still used.
    assert_eq!(step(&mut download, ms(10_701), got(cid, B, &bytes)), end(&bytes));
}

#[test]
fn root_missing_everywhere_is_not_found_at_once() {
    let (mut download, cid, _) = one_block();
    open(&mut download, cid, in_distinct_zones(&[A, B]));
    assert_eq!(step(&mut download, ms(1), In::Missing { cid, peer: A }), [get(cid, B)]);
    let out = step(&mut download, ms(2), In::Missing { cid, peer: B });
    assert_eq!(fault(&out).kind, Kind::NotFound);
}

#[test]
fn root_missing_or_unreachable_is_unavailable() {
    let (mut download, cid, _) = one_block();
    let mut now = ms(0);
    let mut out = open(&mut download, cid, in_distinct_zones(&[A, B]));
    while !download.is_over() {
        out = match out[..] {
            [Out::Get { peer: A, .. }] => step(&mut download, now, In::Missing { cid, peer: A }),
            [Out::Get { peer: B, .. }] => {
                step(&mut download, now, failed(cid, B, Kind::Unavailable))
            }
            [Out::Locate { .. }] => step(
                &mut download,
                now,
                In::Holders { cid, candidates: in_distinct_zones(&[A, B]) },
            ),
            _ => {
                let (at, out) = tick(&mut download);
                now = at;
                out
            }
        };
    }
    assert_eq!(fault(&out).kind, Kind::Unavailable);
}

#[test]
fn reports_corrupt_when_every_replica_is() {
    let (mut download, cid, _) = one_block();
    open(&mut download, cid, in_distinct_zones(&[A, B]));
    step(&mut download, ms(1), In::Corrupt { cid, peer: A });
    step(&mut download, ms(2), In::Missing { cid, peer: B });
    let mut last = Vec::new();
    while !download.is_over() {
        let (at, out) = tick(&mut download);
        assert_eq!(out, [Out::Locate { cid }]);
        // A's corrupt replica is not read again.
        last = step(&mut download, at, In::Holders { cid, candidates: in_distinct_zones(&[A, B]) });
        assert_eq!(last, [get(cid, B)]);
        last = step(&mut download, at, In::Missing { cid, peer: B });
    }
    assert_eq!(fault(&last).kind, Kind::Corrupt);
}

#[test]
fn corrupt_and_unreachable_replicas_are_unavailable() {
    let (mut download, cid, _) = one_block();
    open(&mut download, cid, in_distinct_zones(&[A, B]));
    step(&mut download, ms(1), In::Corrupt { cid, peer: A });
    let mut last = step(&mut download, ms(2), failed(cid, B, Kind::Unavailable));
    while !download.is_over() {
        let (at, _) = tick(&mut download);
        step(&mut download, at, In::Holders { cid, candidates: in_distinct_zones(&[A, B]) });
        last = step(&mut download, at, failed(cid, B, Kind::Unavailable));
    }
    // The unreachable peer may have an intact replica.
    assert_eq!(fault(&last).kind, Kind::Unavailable);
}

#[test]
fn no_candidates_is_unavailable_after_all_passes() {
    let (mut download, cid, _) = one_block();
    let mut out = open(&mut download, cid, vec![]);
    while !download.is_over() {
        let (at, _) = tick(&mut download);
        out = step(&mut download, at, In::Holders { cid, candidates: vec![] });
    }
    assert_eq!(fault(&out).kind, Kind::Unavailable);
}

#[test]
fn malformed_dag_is_invalid() {
    let bytes = Bytes::from_static(b"\xff\xff not a node");
    let cid = Cid::of(Codec::DagPb, &bytes);
    let mut download = download(cid);
    open(&mut download, cid, in_distinct_zones(&[A]));
    let out = step(&mut download, ms(1), got(cid, A, &bytes));
    assert_eq!(fault(&out).kind, Kind::Invalid);
}

#[test]
fn a_range_outside_the_object_is_invalid() {
    let bytes = Bytes::from_static(b"one block");
    let cid = Cid::of(Codec::Raw, &bytes);
    let range = ByteRange { start: 10, end: None };
    let mut download = Harness::new(DownloadConfig::new(None), cid, range, Prng::new(1));
    open(&mut download, cid, in_distinct_zones(&[A]));
    let out = step(&mut download, ms(1), got(cid, A, &bytes));
    assert_eq!(fault(&out).kind, Kind::Invalid);
}

/// Returns a download that has received its root, and the blocks that it then located.
fn opened(object: &Object, window_bytes: u32) -> (Harness, Vec<Cid>) {
    let config = DownloadConfig { window_bytes, ..DownloadConfig::new(None) };
    let mut download = Harness::new(config, object.root, ByteRange::default(), Prng::new(1));
    open(&mut download, object.root, in_distinct_zones(&[B]));
    let out = step(&mut download, ms(1), got(object.root, B, &object.blocks[&object.root]));
    (download, located(&out))
}

fn located(out: &[Out]) -> Vec<Cid> {
    let cid = |out: &Out| if let Out::Locate { cid } = out { Some(*cid) } else { None };
    out.iter().filter_map(cid).collect()
}

#[test]
fn blocks_are_delivered_in_order_and_fetched_as_the_consumer_takes_them() {
    // Given ten leaves of 1,000 bytes and room for three.
    let object = object(random_bytes(&mut Prng::new(1), 10_000), 1_000);
    let (mut download, asked) = opened(&object, 3_000);
    assert_eq!(asked.len(), 3);
    let leaf = |at: usize| Bytes::copy_from_slice(&object.bytes[at * 1_000..(at + 1) * 1_000]);
    let receive = |download: &mut Harness, at: usize| {
        let cid = Cid::of(Codec::Raw, &leaf(at));
        step(download, ms(2), In::Holders { cid, candidates: in_distinct_zones(&[B]) });
        step(download, ms(2), got(cid, B, &leaf(at)))
    };
    assert_eq!(receive(&mut download, 1), []);
    assert_eq!(receive(&mut download, 2), []);
    let delivered = [0, 1, 2].map(|at| Out::Deliver { bytes: leaf(at) });
    assert_eq!(receive(&mut download, 0), delivered);
    // Nothing more is fetched until the consumer reads the delivered bytes.
    assert_eq!(download.download.bytes_held(), 3_000);
    assert_eq!(step(&mut download, ms(3), In::Taken { bytes: 999 }), []);
    let next = Cid::of(Codec::Raw, &leaf(3));
    assert_eq!(step(&mut download, ms(3), In::Taken { bytes: 1 }), [Out::Locate { cid: next }]);
}

#[test]
fn repeated_block_is_fetched_once_per_window() {
    let object = object(vec![0; 10_000], 1_000);
    let (mut download, asked) = opened(&object, 4_000);
    let leaf = Bytes::from(vec![0; 1_000]);
    let cid = Cid::of(Codec::Raw, &leaf);
    assert_eq!(asked, [cid]);
    step(&mut download, ms(2), In::Holders { cid, candidates: in_distinct_zones(&[B]) });
    let out = step(&mut download, ms(2), got(cid, B, &leaf));
    // One more than fits, because the occurrence waiting for room needs no extra memory.
    assert_eq!(out.len(), 5);
    assert!(out.iter().all(|out| *out == Out::Deliver { bytes: leaf.clone() }));
    assert_eq!(download.download.bytes_held(), 5_000);
    assert_eq!(step(&mut download, ms(3), In::Taken { bytes: 5_000 }), [Out::Locate { cid }]);
    // The second fetch serves exactly the remaining occurrences.
    step(&mut download, ms(4), In::Holders { cid, candidates: in_distinct_zones(&[B]) });
    let out = step(&mut download, ms(4), got(cid, B, &leaf));
    assert_eq!((out.len(), out.last()), (6, Some(&Out::Done)));
}

#[test]
fn a_lost_peer_is_replaced_for_every_block_at_once() {
    let object = object(random_bytes(&mut Prng::new(1), 3_000), 1_000);
    let (mut download, asked) = opened(&object, 1 << 20);
    for cid in &asked {
        let candidates = vec![candidate(B, 1), dead(candidate(D, 2))];
        let out = step(&mut download, ms(2), In::Holders { cid: *cid, candidates });
        assert_eq!(out, [get(*cid, B)]);
    }
    let expected: Vec<Out> = asked.into_iter().map(|cid| get(cid, D)).collect();
    assert_eq!(step(&mut download, ms(3), In::PeerLost(B)), expected);
}

#[test]
fn abandoning_cancels_requests_and_ends_output() {
    let (mut download, cid, bytes) = one_block();
    open(&mut download, cid, in_distinct_zones(&[B]));
    assert_eq!(step(&mut download, ms(1), In::Abandon), [cancel(cid, B)]);
    assert_eq!(step(&mut download, ms(2), got(cid, B, &bytes)), []);
    assert_eq!(download.next_deadline(), None);
}

#[test]
fn load_spreads_over_equal_holders() {
    let object = object(random_bytes(&mut Prng::new(1), 90_000), 1_000);
    let (mut download, asked) = opened(&object, 1 << 20);
    let mut counts = [0; 3];
    for cid in asked {
        let candidates = in_distinct_zones(&[B, C, D]);
        let out = step(&mut download, ms(2), In::Holders { cid, candidates });
        let [Out::Get { peer, .. }] = out[..] else { panic!("no get in {out:?}") };
        counts[[B, C, D].iter().position(|other| *other == peer).unwrap()] += 1;
    }
    assert!(counts.iter().all(|count| (27..=33).contains(count)), "{counts:?}");
}
