//! Model test of uploads to replicas that are slow, busy, full or crashed, over a lossy network.
//!
//! The model tracks what each replica really stores, and checks that at the acknowledgement.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use protocol_base::fault_injection::{Bug, inject};
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::topology::ReplicaCount;
use protocol_base::{Cid, Instant, Kind, PeerId, Prng};

use super::testing::{block, ms, peer};
use super::{Candidate, Upload, UploadConfig, UploadInput, UploadOutput, ZoneIndex};

/// Virtual time after which an upload counts as hung. For the last block, each of 8 candidates may
/// time out three times in sequence.
const TIME_LIMIT: Duration = Duration::from_secs(300);

#[derive(Clone, Debug)]
struct Holder {
    zone: u16,
    latency_ms: u64,
    is_up: bool,
    room_blocks: usize,
    stored: BTreeSet<Cid>,
}

#[derive(Debug)]
enum Event {
    /// A put arrives at its target.
    Arrive(Cid, PeerId),
    /// A response or a connection event reaches the uploader.
    Input(UploadInput),
    Crash(PeerId),
    Restart(PeerId),
    Hang(PeerId),
}

struct World {
    prng: Prng,
    holders: BTreeMap<PeerId, Holder>,
    events: BTreeMap<(Instant, u64), Event>,
    events_made: u64,
    lost_percent: u64,
    repeated_percent: u64,
    corrupt_percent: u64,
    busy_percent: u64,
    has_faults: bool,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut prng = Prng::new(seed);
        let peers = 1 + prng.below(8);
        let zones = 1 + prng.below(peers);
        let has_faults = prng.chance(4, 5);
        let mut percent = |most: u64| if has_faults { prng.below(most + 1) } else { 0 };
        let lost_percent = percent(10);
        let repeated_percent = percent(30);
        let corrupt_percent = percent(5);
        let busy_percent = percent(20);
        let mut world = Self {
            holders: BTreeMap::new(),
            events: BTreeMap::new(),
            events_made: 0,
            lost_percent,
            repeated_percent,
            corrupt_percent,
            busy_percent,
            has_faults,
            prng,
        };
        for number in 0..peers {
            let id = peer(u8::try_from(number).unwrap() + 1);
            let is_full = has_faults && world.prng.chance(1, 6);
            let room_blocks = if is_full { world.prng.index(20).unwrap() } else { usize::MAX };
            let holder = Holder {
                zone: u16::try_from(number % zones).unwrap(),
                latency_ms: 1 + world.prng.below(100),
                is_up: true,
                room_blocks,
                stored: BTreeSet::new(),
            };
            world.holders.insert(id, holder);
            if has_faults && world.prng.chance(1, 3) {
                let at = ms(world.prng.below(3_000));
                let event =
                    if world.prng.chance(1, 2) { Event::Crash(id) } else { Event::Hang(id) };
                world.schedule(at, event);
                let up_again = at.after(Duration::from_millis(world.prng.below(20_000)));
                world.schedule(up_again, Event::Restart(id));
            }
        }
        world
    }

    fn schedule(&mut self, at: Instant, event: Event) {
        self.events_made += 1;
        self.events.insert((at, self.events_made), event);
    }

    /// Sends a message that may be lost or duplicated, with a random delay for each copy.
    fn send(&mut self, now: Instant, latency_ms: u64, make: impl Fn() -> Event) {
        let copies = if self.prng.chance(self.lost_percent, 100) {
            0
        } else if self.prng.chance(self.repeated_percent, 100) {
            2
        } else {
            1
        };
        for _ in 0..copies {
            let jitter = self.prng.below(latency_ms + 1);
            self.schedule(now.after(Duration::from_millis(latency_ms / 2 + jitter)), make());
        }
    }

    fn candidates(&mut self, cid: &Cid) -> Vec<Candidate> {
        let mut order: Vec<PeerId> = self.holders.keys().copied().collect();
        Prng::new(u64::from(cid.digest()[0])).shuffle(&mut order);
        order
            .into_iter()
            .map(|peer| {
                // The failure detector is right most of the time.
                let is_up = self.holders[&peer].is_up;
                let usable =
                    if self.has_faults && self.prng.chance(1, 20) { !is_up } else { is_up };
                Candidate { peer, zone: ZoneIndex(self.holders[&peer].zone), usable, belongs: true }
            })
            .collect()
    }

    fn arrive(&mut self, now: Instant, cid: Cid, target: PeerId) {
        let is_corrupt = self.prng.chance(self.corrupt_percent, 100);
        let is_busy = self.prng.chance(self.busy_percent, 100);
        let Some(holder) = self.holders.get_mut(&target) else { panic!("put to an unknown peer") };
        let latency_ms = holder.latency_ms;
        if !holder.is_up {
            return;
        }
        let input = if is_corrupt {
            UploadInput::Failed { cid, peer: target, kind: Kind::Corrupt }
        } else if is_busy {
            UploadInput::Failed { cid, peer: target, kind: Kind::Busy }
        } else if holder.stored.contains(&cid) || holder.stored.len() < holder.room_blocks {
            holder.stored.insert(cid);
            UploadInput::Stored { cid, peer: target }
        } else {
            UploadInput::Failed { cid, peer: target, kind: Kind::Full }
        };
        self.send(now, latency_ms, || Event::Input(input.clone()));
    }

    fn holder_count(&self, cid: &Cid) -> usize {
        self.holders.values().filter(|holder| holder.stored.contains(cid)).count()
    }

    fn zone_count(&self, cid: &Cid) -> usize {
        let holders = self.holders.values().filter(|holder| holder.stored.contains(cid));
        holders.map(|holder| holder.zone).collect::<BTreeSet<_>>().len()
    }
}

/// The result of one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Complete,
    Failed(Kind),
}

/// Runs one seeded upload. Returns its result, or the property that it violated.
#[expect(clippy::too_many_lines, reason = "one event loop checks each property where it can break")]
fn run(seed: u64, counts_duplicates: bool) -> Result<End, String> {
    let mut world = World::new(seed);
    let replicas = ReplicaCount::new(1 + u8::try_from(world.prng.below(5)).unwrap()).unwrap();
    let mut config = UploadConfig::new(replicas);
    let _bugs = inject(counts_duplicates.then_some(Bug::CountTwice));
    config.window_bytes = (4 + u32::try_from(world.prng.below(8)).unwrap()) * CHUNK_BYTES;
    let bytes_most = 2 * u64::from(config.window_bytes);
    let quorum = replicas.write_quorum();
    let zones_wanted = {
        let zones: BTreeSet<u16> = world.holders.values().map(|holder| holder.zone).collect();
        quorum.min(zones.len())
    };

    // Some blocks are repeated.
    let mut to_feed: Vec<Cid> =
        (0..world.prng.below(60)).map(|_| block(world.prng.below(40))).collect();
    let all: BTreeSet<Cid> = to_feed.iter().copied().collect();
    let mut upload = Upload::new(config);
    let mut has_ended = false;
    let mut now = Instant::ZERO;
    let mut milestones: Vec<UploadOutput> = Vec::new();
    let mut block_done: BTreeSet<Cid> = BTreeSet::new();
    let mut lacking: BTreeSet<Cid> = BTreeSet::new();
    for _ in 0..200_000 {
        // Act as the caller: add blocks while there is room, and otherwise process the next event.
        let input = if upload.wants_more() && !to_feed.is_empty() {
            let cid = to_feed.pop().unwrap();
            let candidates = world.candidates(&cid);
            UploadInput::Block { cid, bytes_len: CHUNK_BYTES, candidates }
        } else if to_feed.is_empty() && !has_ended {
            has_ended = true;
            UploadInput::End
        } else {
            let deadline = upload.next_deadline();
            let event_at = world.events.keys().next().map(|(at, _)| *at);
            match (event_at, deadline) {
                (None, None) => return Err(format!("hangs without a deadline: {upload:?}")),
                (event_at, Some(deadline)) if event_at.is_none_or(|at| deadline <= at) => {
                    // A deadline in the past is due at once.
                    now = now.max(deadline);
                    UploadInput::Tick
                }
                (Some(_), _) | (None, Some(_)) => {
                    let ((at, _), event) = world.events.pop_first().unwrap();
                    now = now.max(at);
                    match event {
                        Event::Input(input) => input,
                        Event::Arrive(cid, target) => {
                            world.arrive(now, cid, target);
                            continue;
                        }
                        Event::Crash(target) => {
                            world.holders.get_mut(&target).unwrap().is_up = false;
                            let noticed = now.after(Duration::from_millis(world.prng.below(4_000)));
                            world.schedule(noticed, Event::Input(UploadInput::PeerLost(target)));
                            continue;
                        }
                        Event::Hang(target) => {
                            world.holders.get_mut(&target).unwrap().is_up = false;
                            continue;
                        }
                        Event::Restart(target) => {
                            world.holders.get_mut(&target).unwrap().is_up = true;
                            continue;
                        }
                    }
                }
            }
        };
        let ticked = input == UploadInput::Tick;
        let mut out = Vec::new();
        upload.handle(now, input, &mut out);
        if ticked && upload.next_deadline().is_some_and(|at| at <= now) {
            return Err(format!("a tick at {now:?} leaves a deadline in the past"));
        }
        if upload.bytes_held() > bytes_most {
            return Err(format!("{} bytes held", upload.bytes_held()));
        }
        if now.since(Instant::ZERO) > TIME_LIMIT {
            return Err(format!("still going at {now:?}: {upload:?}"));
        }
        for output in out {
            match &output {
                UploadOutput::Put { cid, peer } => {
                    let latency_ms = world.holders[peer].latency_ms;
                    world.send(now, latency_ms, || Event::Arrive(*cid, *peer));
                }
                UploadOutput::Cancel { .. } => {}
                UploadOutput::CopiesLack { cid, stored, .. } => {
                    lacking.insert(*cid);
                    if let Some(peer) =
                        stored.iter().find(|peer| !world.holders[*peer].stored.contains(cid))
                    {
                        return Err(format!("{peer} is reported to hold a block that it lacks"));
                    }
                }
                UploadOutput::BlockDone { cid, copies } => {
                    block_done.insert(*cid);
                    let holders = world.holder_count(cid);
                    if holders < quorum {
                        return Err(format!("BlockDone with {holders} of {quorum} holders"));
                    }
                    if holders < *copies {
                        return Err(format!("{copies} replicas reported, {holders} stored"));
                    }
                    if (*copies < replicas.get()) != lacking.contains(cid) {
                        return Err(format!("CopiesLack does not match {copies} replicas"));
                    }
                }
                UploadOutput::Durable | UploadOutput::Acknowledge => {
                    for cid in &all {
                        let holders = world.holder_count(cid);
                        if holders < quorum {
                            return Err(format!("{output:?} with {holders} of {quorum} holders"));
                        }
                        if !world.has_faults && world.zone_count(cid) < zones_wanted {
                            return Err(format!("{output:?} in too few zones"));
                        }
                    }
                }
                UploadOutput::Complete | UploadOutput::FailedUpload { .. } => {}
            }
            if !matches!(
                output,
                UploadOutput::Put { .. }
                    | UploadOutput::Cancel { .. }
                    | UploadOutput::CopiesLack { .. }
                    | UploadOutput::BlockDone { .. }
            ) {
                milestones.push(output);
            }
        }
        if upload.is_over() {
            return match milestones.as_slice() {
                [UploadOutput::Durable, UploadOutput::Acknowledge, UploadOutput::Complete] => {
                    if block_done != all {
                        return Err("complete without all blocks done".to_owned());
                    }
                    Ok(End::Complete)
                }
                [UploadOutput::FailedUpload { fault }] => {
                    if !world.has_faults && world.holders.len() >= quorum {
                        return Err(format!("failed without a fault: {fault}"));
                    }
                    Ok(End::Failed(fault.kind))
                }
                other => Err(format!("ended with {other:?}")),
            };
        }
    }
    Err("never ends".to_owned())
}

#[test]
fn acknowledged_blocks_have_a_quorum_under_any_faults() {
    let mut ends: BTreeMap<String, u32> = BTreeMap::new();
    for seed in 0..1_000 {
        match run(seed, false) {
            Ok(end) => *ends.entry(format!("{end:?}")).or_default() += 1,
            Err(broken) => panic!("seed {seed}: {broken}"),
        }
    }
    // Every outcome must occur, or the faults are too mild or too severe.
    for end in ["Complete", "Failed(Full)", "Failed(Unavailable)"] {
        assert!(ends.get(end).is_some_and(|count| *count > 20), "{ends:?}");
    }
    assert!(ends["Complete"] > 500, "{ends:?}");
}

#[test]
fn a_package_acknowledges_no_replica_that_was_counted_twice() {
    let _bugs = inject([Bug::GuardsAsPackaged]);
    for seed in 0..100 {
        let broken = run(seed, true).err().filter(|broken| broken.ends_with(" holders"));
        assert_eq!(broken, None, "seed {seed}");
    }
}

#[test]
fn detects_a_replica_counted_twice() {
    let _bugs = inject([Bug::Unguarded]);
    let mut found = 0;
    for seed in 0..300 {
        let Err(broken) = run(seed, true) else { continue };
        // The bug must show up only as too few holders.
        assert!(broken.ends_with(" holders"), "seed {seed}: {broken}");
        found += 1;
    }
    assert!(found > 30, "found by {found} seeds");
}
