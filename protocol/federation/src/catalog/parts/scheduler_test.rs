//! Runs the scheduler against modelled sources, in virtual time.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol_base::{Cid, Codec, Instant, PeerId, Prng};

use super::{BlockPath, Delivery, Part, PartsRequest, Scheduler};
use crate::catalog::{OverlayRequest, OverlayResponse};

const MIB: usize = 1 << 20;

#[derive(Clone, Copy, Debug)]
enum Source {
    /// Sends this many kbit/s.
    Uplink(u64),
    /// The reader is outside its audience.
    Closed,
    Silent,
    /// Sends empty slices.
    Truncating,
}

#[derive(Debug, Default)]
struct Run {
    millis: u64,
    requests: usize,
    slowest_response_ms: u64,
    failures: Vec<Delivery>,
}

/// Fetches blocks of these lengths, 16 at a time, and checks their bytes.
fn run(sources: &[Source], lengths: &[usize]) -> Run {
    let pattern = Bytes::from(Vec::from_iter(0..251_u8).repeat(3 * MIB / 251));
    let content = |number: usize| pattern.slice(number..number + lengths[number]);
    let cid = |number: usize| Cid::of(Codec::Raw, &number.to_le_bytes());
    let blocks: BTreeMap<_, _> = (0..lengths.len()).map(|at| (cid(at), content(at))).collect();
    let address = |at: u8| (PeerId::from_public_key([at; 32]), vec![at.to_string()]);
    let mut scheduler = Scheduler::default();
    let mut responses = BTreeMap::new();
    let mut busy_until = vec![0; sources.len()];
    let mut run = Run::default();
    let (mut started, mut ended) = (0, 0);
    while ended < lengths.len() {
        let now = Instant::from_millis(run.millis);
        for number in started..lengths.len().min(ended + 16) {
            let all = (0..).take(sources.len()).map(address).collect();
            scheduler.want(BlockPath::new(cid(number), Vec::new()), all, number, now);
        }
        started = lengths.len().min(ended + 16);
        scheduler.prune(|_| true, now);
        for sent in scheduler.poll(now) {
            let at: usize = sent.addresses[0].parse().unwrap();
            let (response, millis) = respond(sources[at], &sent.request, &blocks);
            busy_until[at] = busy_until[at].max(run.millis + 80) + millis;
            run.slowest_response_ms = run.slowest_response_ms.max(busy_until[at] - run.millis);
            run.requests += 1;
            responses.insert((busy_until[at], sent.id), response);
        }
        let next = responses.first_entry().expect("a wanted block has a request in flight");
        run.millis = next.key().0.min(run.millis + 100);
        if next.key().0 == run.millis {
            let ((at, id), response) = next.remove_entry();
            for (number, result) in scheduler.on_response(id, response, Instant::from_millis(at)) {
                ended += 1;
                if !matches!(&result, Delivery::Block(_, bytes) if *bytes == content(number)) {
                    run.failures.push(result);
                }
            }
        }
    }
    run
}

/// Returns the response, and the milliseconds for which it occupies the link.
fn respond(
    source: Source,
    request: &OverlayRequest,
    blocks: &BTreeMap<Cid, Bytes>,
) -> (Option<OverlayResponse>, u64) {
    match (source, request) {
        (Source::Uplink(kbit), OverlayRequest::Parts(request)) => {
            assert!(request.is_valid());
            let mut parts = Vec::new();
            for block in &request.blocks {
                if request.room(&parts) > 0 {
                    parts.push(request.slice(&parts, &blocks[&block.cid()]));
                }
            }
            let bits = u64::from(request.limit - request.room(&parts)) * 8;
            (Some(OverlayResponse::Parts(parts)), bits.div_ceil(kbit))
        }
        (Source::Closed, _) => (Some(OverlayResponse::NotFound), 0),
        (Source::Truncating, _) => {
            (Some(OverlayResponse::Parts(vec![Part::Slice { length: 9, bytes: Bytes::new() }])), 0)
        }
        _ => (None, 10_000),
    }
}

#[test]
fn uplinks_are_filled_without_a_long_queue() {
    let cases: [(&[u64], usize); 5] = [
        (&[128], 2),
        (&[3_000], 8),
        (&[100_000], 128),
        (&[2_000, 10_000, 20_000], 64),
        (&[128, 20_000], 32),
    ];
    for (rates, mib) in cases {
        let run = run(&Vec::from_iter(rates.iter().copied().map(Source::Uplink)), &vec![MIB; mib]);
        let percent = (mib * MIB) as u64 * 800 / run.millis / rates.iter().sum::<u64>();
        assert!(run.failures.is_empty() && percent >= 92, "{rates:?}: {percent}%");
        assert!(run.slowest_response_ms < 7_000, "{rates:?}: {run:?}");
    }
}

#[test]
fn small_files_share_requests() {
    let run = run(&[Source::Uplink(100_000)], &[2_000; 500]);
    assert!(run.failures.is_empty() && run.requests <= 130, "{run:?}");
}

#[test]
fn timeouts_of_silent_sources_do_not_add_up() {
    let mut sources = vec![Source::Silent; 20];
    let offline = run(&sources, &[100; 16]);
    assert_eq!(offline.failures, vec![Delivery::Failed(None); 16]);
    assert!(offline.millis < 11_000, "{offline:?}");
    sources.push(Source::Uplink(10_000));
    assert!(run(&sources, &[100; 16]).millis < 1_000);
}

#[test]
fn a_truncated_slice_is_blamed_on_its_source() {
    let blame = Delivery::Invalid(PeerId::from_public_key([0; 32]));
    assert_eq!(run(&[Source::Truncating], &[9]).failures, [blame]);
}

#[test]
fn any_mix_of_blocks_and_sources_arrives_intact() {
    for seed in 0..40 {
        let mut prng = Prng::new(seed);
        let mut lengths = [0, 1, 900, 32 << 10, 50_000, MIB, 2 * MIB].repeat(4);
        prng.shuffle(&mut lengths);
        let mut sources = [200, 3_000, 50_000].map(Source::Uplink).to_vec();
        sources.extend([Source::Silent]);
        prng.shuffle(&mut sources);
        sources.truncate(if seed % 2 == 0 { 2 } else { 4 });
        assert!(run(&sources, &lengths).failures.is_empty(), "seed {seed}");
    }
}

#[test]
fn a_closed_cluster_lacks_every_block() {
    let failures = run(&[Source::Closed], &[900; 3]).failures;
    assert_eq!(failures, vec![Delivery::NotFound(PeerId::from_public_key([0; 32])); 3]);
}

#[test]
fn requests_are_bounded() {
    let root = Cid::of(Codec::Raw, b"");
    let is_valid = |(blocks, depth, limit)| {
        let blocks = vec![BlockPath::new(root, vec![root; depth]); blocks];
        PartsRequest::new(blocks, u32::MAX, limit).is_valid()
    };
    assert!(is_valid((64, 8, 1 << 20)) && is_valid((1, 64, 1)));
    let invalid = [(0, 0, 1), (65, 0, 1), (64, 9, 1), (1, 65, 1), (1, 0, 0), (1, 0, 2 << 20)];
    assert_eq!(invalid.map(is_valid), [false; 6]);
}
