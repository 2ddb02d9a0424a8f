//! Runs several mirrors against each other, with requests that take a fixed time.

use super::*;

const BLOCKS: usize = 200;
const STEP: Duration = Duration::from_millis(100);
const BLOCK_TIME: Duration = Duration::from_millis(300);

fn peer(number: usize) -> PeerId {
    PeerId::from_public_key(*block(number + BLOCKS).digest())
}

fn block(number: usize) -> Cid {
    Cid::of(Codec::Raw, &number.to_be_bytes())
}

/// A stranger's answer for each block, and how a request to it ends. With `None`, it never does.
type Liar = (BlockState, Option<Attempt>);

/// Returns the blocks that the origin sent, and the time until `count` honest mirrors were complete.
fn run(count: usize, liar: Option<Liar>) -> (usize, Duration) {
    let (root, mut now) = (Cid::of(Codec::DagPb, b"root"), Instant::ZERO);
    let mut swarms = Vec::from_iter((0..count).map(|own| Swarm::new(peer(own))));
    for (own, swarm) in swarms.iter_mut().enumerate() {
        swarm.open(root);
        let others = (0..count + usize::from(liar.is_some())).filter(|it| *it != own);
        others.for_each(|other| swarm.meet(peer(other), "/a".to_owned()));
        (0..BLOCKS).for_each(|number| _ = swarm.want(root, block(number), number, now));
    }
    let (mut from_origin, mut running) = (0, Vec::new());
    while !swarms.iter().all(Swarm::is_idle) {
        for own in 0..count {
            for (asked, files) in swarms[own].questions(now) {
                let state = |file: &WantedFile| match (0..count).find(|it| peer(*it) == asked) {
                    Some(other) => swarms[other].state_of(file),
                    None => FileState::Partial(vec![liar.unwrap().0; file.1.len()]),
                };
                let answer = files.iter().map(state).collect();
                swarms[own].on_answer(asked, Some(answer), now);
            }
        }
        for (own, swarm) in swarms.iter_mut().enumerate() {
            for (number, supplier) in swarm.requests(now) {
                from_origin += usize::from(supplier == Supplier::Origin);
                let is_liar = supplier == Supplier::Mirror(peer(count));
                let end = if is_liar { liar.unwrap().1 } else { Some(Attempt::Verified) };
                running.extend(end.map(|end| (now.after(BLOCK_TIME), own, number, supplier, end)));
            }
        }
        now = now.after(STEP);
        for (_, own, number, supplier, end) in running.extract_if(.., |it| it.0 <= now) {
            let id = number as u64 + 1;
            swarms[own].on_attempt(id, supplier, end, now);
            if end == Attempt::Verified {
                swarms[own].offer(root, block(number));
                swarms[own].forget(id);
            }
        }
        assert!(now < Instant::from_millis(600_000), "the mirrors never finish");
    }
    (from_origin, now.since(Instant::ZERO))
}

#[test]
fn the_origin_sends_each_block_about_once() {
    for count in [1, 2, 8] {
        let (from_origin, _) = run(count, None);
        assert!((BLOCKS..BLOCKS * 11 / 10).contains(&from_origin), "{count}: {from_origin}");
    }
}

#[test]
fn a_lying_mirror_delays_the_others_only_briefly() {
    let (_, alone) = run(2, None);
    for liar in [
        (BlockState::Stored, None),
        (BlockState::Stored, Some(Attempt::Failed)),
        (BlockState::Stored, Some(Attempt::Corrupt)),
        (BlockState::Coming, None),
        (BlockState::Missing, None),
    ] {
        let (_, time) = run(2, Some(liar));
        assert!(time <= alone + TIMEOUT_MIN + TURN, "{liar:?}: {time:?} instead of {alone:?}");
    }
}

#[test]
fn strangers_neither_fill_the_swarm_nor_displace_a_mirror_that_delivers() {
    let mut swarm = Swarm::<()>::new(peer(0));
    swarm.meet(peer(1), "/useful".to_owned());
    swarm.mirrors.get_mut(&peer(1)).unwrap().record(Attempt::Verified, Instant::ZERO);
    for number in 0..1_000 {
        swarm.meet(peer(2 + number % 100), format!("/{number}"));
    }
    assert_eq!(swarm.addresses(peer(1)), ["/useful"]);
    assert_eq!(swarm.mirrors.len(), MIRRORS_MAX);
    assert!(swarm.mirrors.values().all(|it| it.addresses.len() <= crate::follow::ADDRESSES_MAX));
}
