use super::*;

struct Read {
    gather: Gather,
    pace: LatencyTracker,
    prng: Prng,
    now: Instant,
}

fn peer(number: u8) -> PeerId {
    PeerId::from_public_key([number; 32])
}

/// A 2+1 read by peer 1. Peers 1 to 3 are assigned, and peer 4 is a former holder.
fn read(offline: &[u8]) -> Read {
    let candidate = |number| Candidate {
        peer: peer(number),
        zone: ZoneIndex(0),
        usable: !offline.contains(&number),
        belongs: number <= 3,
    };
    let gather = Gather::new(Coding::new(2, 1).unwrap(), peer(1), (1..=4).map(candidate).collect());
    Read { gather, pace: LatencyTracker::default(), prng: Prng::new(1), now: Instant::ZERO }
}

impl Read {
    fn step(&mut self) -> GatherStep {
        self.gather.step(self.now, &mut self.pace, &mut self.prng)
    }

    fn request(&mut self) -> PeerId {
        let GatherStep::Request(peer) = self.step() else { unreachable!("{:?}", self.gather) };
        peer
    }

    fn wait(&mut self) {
        let GatherStep::Wait(Some(until)) = self.step() else { unreachable!("{:?}", self.gather) };
        assert!(until > self.now);
        self.now = until;
    }

    fn receive(&mut self, peer: PeerId) {
        self.gather.received(self.now, peer, &mut self.pace);
    }

    fn fail(&mut self, peer: PeerId, kind: Kind) {
        self.gather.failed(self.now, peer, kind, &mut self.pace);
    }
}

#[test]
fn requests_only_the_needed_fragments_local_first() {
    let mut read = read(&[2]);
    assert_eq!([read.request(), read.request()], [peer(1), peer(3)]);
    assert!(matches!(read.step(), GatherStep::Wait(_)));
}

#[test]
fn tries_former_and_then_offline_holders() {
    let mut read = read(&[2]);
    let local = read.request();
    let remote = read.request();
    read.receive(local);
    read.fail(remote, Kind::NotFound);
    for next in [4, 2] {
        assert_eq!(read.request(), peer(next));
        read.fail(peer(next), Kind::Unavailable);
    }
    assert_eq!(read.step(), GatherStep::Exhausted);
}

#[test]
fn skips_offline_peers_if_no_fragment_exists() {
    let mut read = read(&[2]);
    for _ in 0..3 {
        let peer = read.request();
        read.fail(peer, Kind::NotFound);
    }
    assert_eq!(read.step(), GatherStep::Exhausted);
}

#[test]
fn does_not_wait_for_a_holder_that_cannot_supply_enough() {
    let mut read = read(&[]);
    read.request();
    for _ in 0..3 {
        let peer = read.request();
        read.fail(peer, Kind::NotFound);
    }
    assert_eq!(read.step(), GatherStep::Exhausted);
}

#[test]
fn wants_one_more_after_a_failed_decode() {
    let mut read = read(&[]);
    for peer in [read.request(), read.request()] {
        read.receive(peer);
    }
    read.request();
    assert!(matches!(read.step(), GatherStep::Wait(_)));
}

#[test]
fn hedges_a_slow_holder() {
    let mut read = read(&[]);
    // Earlier requests earn the hedge.
    (0..100).for_each(|_| read.pace.asked(peer(9), 0, false));
    let local = read.request();
    let slow = read.request();
    read.receive(local);
    read.wait();
    let spare = read.request();
    assert!(spare != slow && [peer(2), peer(3)].contains(&spare));
}

#[test]
fn retries_a_busy_holder_a_limited_number_of_times() {
    let mut read = read(&[3, 4]);
    let local = read.request();
    let busy = read.request();
    read.receive(local);
    for _ in 0..BUSY_RETRIES_MAX {
        read.fail(busy, Kind::Busy);
        read.wait();
        assert_eq!(read.request(), busy);
    }
    read.fail(busy, Kind::Busy);
    assert_eq!(read.request(), peer(3));
}

/// Starts 16 reads at once, and returns how many of them ask peer 3, which is in `zone`.
fn requests_to_third_peer(mut shared: Read, zone: ZoneIndex) -> usize {
    let mut count = 0;
    for _ in 0..16 {
        shared.gather = read(&[]).gather;
        shared.gather.untried[2].zone = zone;
        assert_eq!(shared.request(), peer(1));
        count += usize::from(shared.request() == peer(3));
    }
    count
}

#[test]
fn spreads_requests_only_within_its_own_zone() {
    assert_eq!(requests_to_third_peer(read(&[]), ZoneIndex(0)), 8);
    assert_eq!(requests_to_third_peer(read(&[]), ZoneIndex(1)), 0);
}

#[test]
fn probes_an_unknown_or_formerly_slow_holder_with_one_request() {
    for was_slow in [false, true] {
        let mut read = read(&[]);
        if was_slow {
            read.pace.answered(read.now, peer(3), Duration::from_millis(300));
        }
        read.now = read.now.after(Duration::from_secs(60));
        read.pace.answered(read.now, peer(2), Duration::from_millis(25));
        assert_eq!(requests_to_third_peer(read, ZoneIndex(0)), 1);
    }
}
