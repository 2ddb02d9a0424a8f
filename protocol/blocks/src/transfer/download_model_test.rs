//! Model test of downloads from replicas that are slow, busy, crashed or corrupt, over a lossy
//! network.
//!
//! Every delivered byte is checked against the object, and every error against what the replicas
//! really hold.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use protocol_base::dag::ByteRange;
use protocol_base::{Cid, Instant, Kind, PeerId, Prng};

use super::testing::{Harness, Object, ms, object, peer, random_bytes};
use super::{Candidate, DownloadConfig, DownloadInput, DownloadOutput, ZoneIndex};

/// Virtual time after which a download counts as hung. Each of 8 replicas may time out in each of
/// three passes, but blocks are fetched concurrently.
const TIME_LIMIT: Duration = Duration::from_secs(1_500);

#[derive(Clone, Debug)]
struct Holder {
    latency_ms: u64,
    is_up: bool,
    /// Whether it has every block and never fails.
    is_sound: bool,
    busy_percent: u64,
    has: BTreeSet<Cid>,
    corrupt: BTreeSet<Cid>,
}

#[derive(Debug)]
enum Event {
    Ask(Cid, PeerId),
    Input(DownloadInput),
    Take(u32),
    Crash(PeerId),
    Restart(PeerId),
}

struct World {
    prng: Prng,
    object: Object,
    holders: BTreeMap<PeerId, Holder>,
    events: BTreeMap<(Instant, u64), Event>,
    events_made: u64,
    lost_percent: u64,
    repeated_percent: u64,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut prng = Prng::new(seed);
        let leaf_bytes = 1 + prng.index(2_000).unwrap();
        let leaves = prng.index(60).unwrap();
        let mut bytes = random_bytes(&mut prng, leaf_bytes * leaves);
        // Some objects consist of one repeated block.
        if prng.chance(1, 4) {
            bytes.fill(7);
        }
        let object = object(bytes, leaf_bytes);
        let is_lossy = prng.chance(1, 2);
        let (lost_percent, repeated_percent) =
            if is_lossy { (prng.below(10), prng.below(30)) } else { (0, 0) };
        let mut world = Self {
            prng,
            object,
            holders: BTreeMap::new(),
            events: BTreeMap::new(),
            events_made: 0,
            lost_percent,
            repeated_percent,
        };
        for number in 1..=1 + world.prng.index(6).unwrap() {
            world.add_holder(peer(u8::try_from(number).unwrap()));
        }
        world
    }

    fn add_holder(&mut self, id: PeerId) {
        let is_sound = self.prng.chance(1, 4);
        let missing_percent = if is_sound { 0 } else { [0, 20, 100][self.prng.index(3).unwrap()] };
        let corrupt_percent = if is_sound { 0 } else { [0, 10, 60][self.prng.index(3).unwrap()] };
        let mut holder = Holder {
            latency_ms: 1 + self.prng.below(200),
            is_up: true,
            is_sound,
            busy_percent: if is_sound { 0 } else { [0, 0, 40][self.prng.index(3).unwrap()] },
            has: BTreeSet::new(),
            corrupt: BTreeSet::new(),
        };
        for cid in self.object.blocks.keys() {
            if !self.prng.chance(missing_percent, 100) {
                holder.has.insert(*cid);
                if self.prng.chance(corrupt_percent, 100) {
                    holder.corrupt.insert(*cid);
                }
            }
        }
        if !is_sound && self.prng.chance(1, 3) {
            let at = ms(self.prng.below(1_000));
            let up_again = at.after(Duration::from_millis(self.prng.below(10_000)));
            self.schedule(at, Event::Crash(id));
            self.schedule(up_again, Event::Restart(id));
        }
        self.holders.insert(id, holder);
    }

    fn schedule(&mut self, at: Instant, event: Event) {
        self.events_made += 1;
        self.events.insert((at, self.events_made), event);
    }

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

    fn ask(&mut self, now: Instant, cid: Cid, target: PeerId) {
        let holder = &self.holders[&target];
        if !holder.is_up {
            return;
        }
        let latency_ms = holder.latency_ms;
        let input = if self.prng.chance(holder.busy_percent, 100) {
            DownloadInput::Failed { cid, peer: target, kind: Kind::Busy }
        } else if !holder.has.contains(&cid) {
            DownloadInput::Missing { cid, peer: target }
        } else if holder.corrupt.contains(&cid) {
            DownloadInput::Corrupt { cid, peer: target }
        } else {
            DownloadInput::Got { cid, peer: target, bytes: self.object.blocks[&cid].clone() }
        };
        self.send(now, latency_ms, || Event::Input(input.clone()));
    }

    fn candidates(&mut self) -> Vec<Candidate> {
        let prng = &mut self.prng;
        let candidate = |(peer, holder): (&PeerId, &Holder)| Candidate {
            peer: *peer,
            zone: ZoneIndex(0),
            usable: holder.is_up,
            // Placement and actual holders do not always agree.
            belongs: holder.is_sound || prng.chance(1, 2),
        };
        let mut candidates: Vec<Candidate> = self.holders.iter().map(candidate).collect();
        self.prng.shuffle(&mut candidates);
        candidates
    }

    fn has_sound_holder(&self) -> bool {
        self.lost_percent == 0 && self.holders.values().any(|holder| holder.is_sound)
    }

    /// Returns the number of intact replicas of a block.
    fn good_copies(&self, cid: &Cid) -> usize {
        let good = |holder: &&Holder| holder.has.contains(cid) && !holder.corrupt.contains(cid);
        self.holders.values().filter(good).count()
    }

    /// Processes the next event and returns the resulting input for the download, if any.
    fn next(&mut self, now: &mut Instant) -> Option<DownloadInput> {
        let ((at, _), event) = self.events.pop_first()?;
        *now = at.max(*now);
        match event {
            Event::Input(input) => Some(input),
            Event::Take(bytes) => Some(DownloadInput::Taken { bytes }),
            Event::Ask(cid, target) => {
                self.ask(*now, cid, target);
                None
            }
            Event::Crash(target) => {
                self.holders.get_mut(&target).unwrap().is_up = false;
                if self.prng.chance(1, 2) {
                    let noticed = now.after(Duration::from_millis(self.prng.below(2_000)));
                    self.schedule(noticed, Event::Input(DownloadInput::PeerLost(target)));
                }
                None
            }
            Event::Restart(target) => {
                self.holders.get_mut(&target).unwrap().is_up = true;
                None
            }
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Done,
    Failed(Kind),
}

/// What the caller and the consumer have observed of one download.
#[derive(Default)]
struct Observer {
    delivered: Vec<u8>,
    untaken: u64,
    open: BTreeSet<(Cid, PeerId)>,
    size: Option<u64>,
    corrupt: BTreeSet<(Cid, PeerId)>,
    last: Option<End>,
}

impl Observer {
    /// Checks one output and performs it.
    fn perform(
        &mut self,
        now: Instant,
        output: DownloadOutput,
        wanted: &[u8],
        world: &mut World,
    ) -> Result<(), String> {
        if self.last.is_some() {
            return Err(format!("{output:?} after the end"));
        }
        match output {
            DownloadOutput::Locate { cid } | DownloadOutput::LocateStray { cid, .. } => {
                let candidates = world.candidates();
                let delay = Duration::from_millis(world.prng.below(3));
                let input = DownloadInput::Holders { cid, candidates };
                world.schedule(now.after(delay), Event::Input(input));
            }
            DownloadOutput::Get { cid, peer, .. } => {
                if !self.open.insert((cid, peer)) {
                    return Err(format!("two concurrent requests to {peer}"));
                }
                let latency_ms = world.holders[&peer].latency_ms;
                world.send(now, latency_ms, || Event::Ask(cid, peer));
            }
            DownloadOutput::Cancel { cid, peer } => {
                if !self.open.remove(&(cid, peer)) {
                    return Err("cancelled a request that was not open".to_owned());
                }
            }
            DownloadOutput::Opened { size } => {
                if self.size.replace(size).is_some() || size != world.object.bytes.len() as u64 {
                    return Err("opened twice or with another size".to_owned());
                }
            }
            DownloadOutput::Deliver { bytes } => {
                self.delivered.extend_from_slice(&bytes);
                self.untaken += bytes.len() as u64;
                if self.size.is_none() || !wanted.starts_with(&self.delivered) {
                    return Err("wrong bytes delivered".to_owned());
                }
                let delay = Duration::from_millis(world.prng.below(20));
                world.schedule(now.after(delay), Event::Take(u32::try_from(bytes.len()).unwrap()));
            }
            DownloadOutput::Repair { cid, peer, bytes } => {
                if !self.corrupt.contains(&(cid, peer)) || !cid.matches(&bytes) {
                    return Err("repairs what is not corrupt".to_owned());
                }
            }
            DownloadOutput::Done => {
                if self.delivered != wanted || !self.open.is_empty() {
                    return Err("done without all bytes, or with requests open".to_owned());
                }
                self.last = Some(End::Done);
            }
            DownloadOutput::FailedDownload { fault } => {
                if world.has_sound_holder() {
                    return Err(format!("failed despite a healthy replica: {fault}"));
                }
                self.last = Some(End::Failed(fault.kind));
            }
        }
        Ok(())
    }

    fn observe(&mut self, input: &DownloadInput) {
        match input {
            DownloadInput::Got { cid, peer, .. }
            | DownloadInput::Missing { cid, peer }
            | DownloadInput::Failed { cid, peer, .. } => {
                self.open.remove(&(*cid, *peer));
            }
            DownloadInput::Corrupt { cid, peer } => {
                self.open.remove(&(*cid, *peer));
                self.corrupt.insert((*cid, *peer));
            }
            DownloadInput::PeerLost(peer) => self.open.retain(|(_, other)| other != peer),
            DownloadInput::Taken { bytes } => self.untaken -= u64::from(*bytes),
            DownloadInput::Start
            | DownloadInput::Holders { .. }
            | DownloadInput::Tick
            | DownloadInput::Abandon => {}
        }
    }

    /// Independently counts the bytes in flight or unconsumed.
    fn bytes_outstanding(&self, object: &Object) -> u64 {
        let cids: BTreeSet<Cid> = self.open.iter().map(|(cid, _)| *cid).collect();
        let under_way: usize = cids.iter().map(|cid| object.blocks[cid].len()).sum();
        under_way as u64 + self.untaken
    }
}

/// Runs one seeded download. Returns its result, or the property that it violated.
fn run(seed: u64) -> Result<End, String> {
    let mut world = World::new(seed);
    let size = world.object.bytes.len() as u64;
    let start = if world.prng.chance(1, 2) { 0 } else { world.prng.below(size + 1) };
    let end = world.prng.chance(1, 2).then(|| start + world.prng.below(size + 1));
    let from = usize::try_from(start).unwrap();
    let to = usize::try_from(end.unwrap_or(size).min(size)).unwrap();
    let wanted = world.object.bytes[from..to].to_vec();
    let local = world.prng.chance(1, 2).then(|| peer(1));
    let window_bytes = 3_000 + u32::try_from(world.prng.below(40_000)).unwrap();
    let config = DownloadConfig { window_bytes, ..DownloadConfig::new(local) };
    let range = ByteRange { start, end };
    let mut download = Harness::new(config, world.object.root, range, world.prng.fork());
    if seed.is_multiple_of(2) {
        // Each replica has room for one block, as in a large cluster.
        download.download.request_budget_bytes = 0;
    }

    let mut seen = Observer::default();
    let mut now = Instant::ZERO;
    let mut input = Some(DownloadInput::Start);
    for _ in 0..200_000 {
        if let Some(input) = input.take() {
            seen.observe(&input);
            let ticked = input == DownloadInput::Tick;
            let mut out = Vec::new();
            download.handle(now, input, &mut out);
            if ticked && download.next_deadline().is_some_and(|at| at <= now) {
                return Err(format!("a tick at {now:?} leaves a deadline in the past"));
            }
            for output in out {
                seen.perform(now, output, &wanted, &mut world)?;
            }
        }
        // The first block may be larger than the requested part of it.
        let most = u64::from(window_bytes).max(1 << 20);
        if download.download.bytes_held() > most
            || seen.bytes_outstanding(&world.object) > u64::from(window_bytes) + 2_000
        {
            return Err(format!("{} bytes held", download.download.bytes_held()));
        }
        if now.since(Instant::ZERO) > TIME_LIMIT {
            return Err(format!("still going at {now:?}"));
        }
        if let Some(last) = seen.last {
            if last == End::Failed(Kind::NotFound)
                && world.object.blocks.keys().all(|cid| world.good_copies(cid) > 0)
            {
                return Err("reported not found for an object that exists".to_owned());
            }
            return Ok(last);
        }
        let event_at = world.events.keys().next().map(|(at, _)| *at);
        input = match (event_at, download.next_deadline()) {
            (None, None) => return Err("hangs without a deadline".to_owned()),
            (event_at, Some(deadline)) if event_at.is_none_or(|at| deadline <= at) => {
                now = now.max(deadline);
                Some(DownloadInput::Tick)
            }
            (Some(_), _) | (None, Some(_)) => world.next(&mut now),
        };
    }
    Err("never ends".to_owned())
}

#[test]
fn downloads_deliver_the_exact_range_or_a_correct_error() {
    let mut ends: BTreeMap<String, u32> = BTreeMap::new();
    for seed in 0..1_000 {
        match run(seed) {
            Ok(end) => *ends.entry(format!("{end:?}")).or_default() += 1,
            Err(broken) => panic!("seed {seed}: {broken}"),
        }
    }
    for end in ["Done", "Failed(NotFound)", "Failed(Corrupt)", "Failed(Unavailable)"] {
        assert!(ends.get(end).is_some_and(|count| *count > 10), "{ends:?}");
    }
    assert!(ends["Done"] > 500, "{ends:?}");
}

/// Downloads `leaves` leaves from three replicas with these latencies. Returns the number of
/// requests and the time taken.
fn read_from(latencies_ms: [u64; 3], leaves: usize, seed: u64) -> (usize, Duration) {
    let mut prng = Prng::new(seed);
    let object = object(random_bytes(&mut prng, leaves * 100), 100);
    let all: BTreeSet<Cid> = object.blocks.keys().copied().collect();
    let mut world = World {
        prng: prng.fork(),
        object,
        holders: BTreeMap::new(),
        events: BTreeMap::new(),
        events_made: 0,
        lost_percent: 0,
        repeated_percent: 0,
    };
    for (number, latency_ms) in (1..).zip(latencies_ms) {
        let holder = Holder {
            latency_ms,
            is_up: true,
            is_sound: true,
            busy_percent: 0,
            has: all.clone(),
            corrupt: BTreeSet::new(),
        };
        world.holders.insert(peer(number), holder);
    }
    let wanted = world.object.bytes.clone();
    let config = DownloadConfig { window_bytes: 16 * 100, ..DownloadConfig::new(None) };
    let mut download = Harness::new(config, world.object.root, ByteRange::default(), prng);
    let mut seen = Observer::default();
    let mut now = Instant::ZERO;
    let mut gets = 0;
    let mut input = Some(DownloadInput::Start);
    while seen.last.is_none() {
        if let Some(input) = input.take() {
            seen.observe(&input);
            let mut out = Vec::new();
            download.handle(now, input, &mut out);
            for output in out {
                gets += usize::from(matches!(output, DownloadOutput::Get { .. }));
                seen.perform(now, output, &wanted, &mut world).unwrap();
            }
        }
        let event_at = world.events.keys().next().map(|(at, _)| *at);
        let deadline = download.next_deadline();
        assert!(seen.last.is_some() || event_at.or(deadline).is_some(), "seed {seed} hangs");
        input = if let Some(deadline) = deadline
            && event_at.is_none_or(|at| deadline <= at)
        {
            now = now.max(deadline);
            Some(DownloadInput::Tick)
        } else {
            world.next(&mut now)
        };
    }
    assert_eq!(seen.last, Some(End::Done));
    (gets, now.since(Instant::ZERO))
}

#[test]
fn slow_replica_costs_few_extra_reads_and_little_time() {
    const SLOW_MS: u64 = 1_500;
    for seed in 0..10 {
        let leaves = 1_000;
        let blocks = 1_001;
        let (gets, slow) = read_from([20, 20, SLOW_MS], leaves, seed);
        let extra = gets - blocks;
        assert!(extra <= blocks / 20 + 1, "seed {seed}: {extra} extra reads of {blocks}");
        let (_, fast) = read_from([20, 20, 20], leaves, seed);
        // The slow replica is avoided after its first responses, for the root and one leaf.
        let most = fast * 5 / 4 + Duration::from_millis(3 * SLOW_MS);
        assert!(slow < most, "seed {seed}: {slow:?} with a slow holder, {fast:?} without");
    }
}
