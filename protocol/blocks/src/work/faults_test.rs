//! Randomised tests of several queues under faults. Messages are lost, duplicated, delayed and
//! reordered. Peers crash at any point and either restart from synced state or stay down.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use protocol_base::fault_injection::{Bug, inject};
use protocol_base::limits::WORK_LEASE;
use protocol_base::{Instant, PeerId, Prng};

use super::testing::{Stored, enqueue, id, replicate};
use super::{
    Affinity, Change, Input, JobId, JobSpec, LeaseId, Message, Outcome, Output, Policy, Queue,
};

const SEEDS: u64 = 2_000;
/// Faults and new jobs stop at this time.
const FAULT_PERIOD: Duration = Duration::from_secs(60);
/// All jobs must be done by this time, which allows for lease expiry and retry backoff.
const END: Duration = Duration::from_secs(1_200);

#[derive(Debug)]
enum Event {
    Message {
        from: usize,
        to: usize,
        message: Message,
    },
    Finish {
        peer: usize,
        incarnation: u32,
        lease: LeaseId,
    },
    Tick {
        peer: usize,
    },
    Enqueue,
    Crash {
        peer: usize,
    },
    Start {
        peer: usize,
    },
    /// Tells every peer the current membership.
    Membership,
}

/// The latest lease that a job's origin issued.
#[derive(Clone, Copy, Debug)]
struct LiveLease {
    token: u64,
    /// The earliest expiry if the holder does not renew it.
    until: Option<Instant>,
    incarnation: u32,
}

struct Peer {
    queue: Option<Queue>,
    /// Incremented on each start, so that jobs of an earlier incarnation never finish.
    incarnation: u32,
    stored: Stored,
    /// Changes written but not synced. A crash keeps a random prefix.
    unsynced: Vec<Change>,
    is_gone: bool,
}

struct World {
    now: Instant,
    prng: Prng,
    peers: Vec<Peer>,
    events: BTreeMap<(Instant, u64), Event>,
    order: u64,
    /// Jobs accepted by peers that have not failed permanently.
    accepted: BTreeSet<JobId>,
    /// Jobs that took effect. Repeating one is harmless, like storing a block or a reference.
    effects: BTreeSet<JobId>,
    leases: BTreeMap<JobId, LiveLease>,
    /// The peer and incarnation that started each lease. A lease may start only once.
    started_lease: BTreeMap<LeaseId, (usize, u32)>,
    violations: Vec<String>,
    stolen: u64,
}

fn index_of(peer: PeerId) -> usize {
    usize::from(peer.public_key()[0])
}

impl World {
    fn new(seed: u64) -> Self {
        let mut prng = Prng::new(seed);
        let count = 2 + prng.index(5).unwrap();
        let peer = || Peer {
            queue: None,
            incarnation: 0,
            stored: Stored::default(),
            unsynced: Vec::new(),
            is_gone: false,
        };
        let mut world = Self {
            now: Instant::ZERO,
            peers: (0..count).map(|_| peer()).collect(),
            events: BTreeMap::new(),
            order: 0,
            accepted: BTreeSet::new(),
            effects: BTreeSet::new(),
            leases: BTreeMap::new(),
            started_lease: BTreeMap::new(),
            violations: Vec::new(),
            stolen: 0,
            prng,
        };
        for peer in 0..count {
            world.start(peer);
        }
        for _ in 0..20 + world.prng.below(100) {
            let at = world.prng.below(40_000);
            world.later(Duration::from_millis(at), Event::Enqueue);
        }
        for _ in 0..world.prng.below(8) {
            let peer = world.prng.index(count).unwrap();
            let at = world.prng.below(50_000);
            world.later(Duration::from_millis(at), Event::Crash { peer });
        }
        world
    }

    fn faults_active(&self) -> bool {
        self.now < Instant::ZERO.after(FAULT_PERIOD)
    }

    fn later(&mut self, delay: Duration, event: Event) {
        self.order += 1;
        self.events.insert((self.now.after(delay), self.order), event);
    }

    fn start(&mut self, peer: usize) {
        let prng = self.prng.fork();
        let own = id(peer.try_into().unwrap());
        let state = &mut self.peers[peer];
        if state.is_gone || state.queue.is_some() {
            return;
        }
        state.incarnation += 1;
        let policy = Policy { slots: 2, ..Policy::default() };
        let queue = Queue::new(own, policy, prng, state.stored.numbers, state.stored.rows());
        state.queue = Some(queue);
        self.send_membership(peer);
    }

    /// Sends `peer` the list of peers that have not failed permanently.
    fn send_membership(&mut self, peer: usize) {
        let others = (0..self.peers.len()).filter(|other| *other != peer);
        let left = others.filter(|other| !self.peers[*other].is_gone);
        let peers = left.map(|other| id(other.try_into().unwrap())).collect();
        self.input(peer, Input::Peers { peers });
    }

    /// Crashes a peer, keeping a random prefix of its unsynced changes.
    fn crash(&mut self, peer: usize) {
        let is_last = self.peers.iter().filter(|peer| !peer.is_gone).count() <= 1;
        let forever = !is_last && self.prng.chance(1, 4);
        let kept = self.prng.index(self.peers[peer].unsynced.len() + 1).unwrap_or(0);
        let state = &mut self.peers[peer];
        if state.queue.take().is_none() {
            return;
        }
        let unsynced = core::mem::take(&mut state.unsynced);
        unsynced.iter().take(kept).for_each(|change| state.stored.apply(change));
        let own = id(peer.try_into().unwrap());
        // Leases end with the process that issued them.
        self.leases.retain(|job, _| job.origin != own);
        if forever {
            state.is_gone = true;
            self.accepted.retain(|job| job.origin != own);
            let delay = Duration::from_millis(self.prng.below(60_000));
            self.later(delay, Event::Membership);
            for other in 0..self.peers.len() {
                if self.prng.chance(1, 2) {
                    self.input(other, Input::Gone { peer: own });
                }
            }
        } else {
            let delay = Duration::from_millis(self.prng.below(5_000));
            self.later(delay, Event::Start { peer });
        }
    }

    fn input(&mut self, peer: usize, input: Input) {
        let is_gone = matches!(input, Input::Gone { .. });
        let mut ended = Vec::new();
        let mut renewed = Vec::new();
        if let Input::Message { message: Message::Report { done, held }, .. } = &input {
            ended.extend(done.iter().map(|done| done.lease));
            renewed.clone_from(held);
        }
        if let Input::Finished { lease, .. } = &input {
            ended.push(*lease);
        }
        let Some(queue) = self.peers[peer].queue.as_mut() else { return };
        let mut out = Vec::new();
        queue.handle(self.now, input, &|_, _| Affinity::Enough, &mut out);
        queue.check_invariants();
        if let Some(at) = queue.next_deadline() {
            let delay = at.since(self.now);
            self.later(delay, Event::Tick { peer });
        }
        if is_gone {
            // The failed thief may have passed the job on, but the lease ends regardless.
            let own = id(peer.try_into().unwrap());
            self.leases.iter_mut().filter(|(job, _)| job.origin == own).for_each(|(_, lease)| {
                lease.until = lease.until.map(|_| Instant::ZERO);
            });
        }
        let own = id(peer.try_into().unwrap());
        for lease in &ended {
            // Only a report with the current token ends a lease.
            let live = self.leases.get(&lease.job).is_some_and(|live| live.token == lease.token);
            if lease.job.origin == own && live {
                self.leases.remove(&lease.job);
            }
        }
        // A lease that ended before the report arrived is not renewed; the thief gets `Lost`.
        for output in &out {
            if let Output::Send { message: Message::Lost { leases }, .. } = output {
                renewed.retain(|lease| !leases.contains(lease));
            }
        }
        for lease in renewed {
            if let Some(live) = self.leases.get_mut(&lease.job)
                && lease.job.origin == own
                && live.token == lease.token
            {
                live.until = Some(self.now.after(WORK_LEASE));
            }
        }
        self.outputs(peer, &ended, out);
    }

    fn outputs(&mut self, peer: usize, ended: &[LeaseId], out: Vec<Output>) {
        let own = id(peer.try_into().unwrap());
        for output in out {
            match output {
                Output::Store(change) => {
                    if let Change::Remove(job) = &change
                        && !ended.iter().any(|lease| lease.job == *job)
                    {
                        self.violations
                            .push(format!("{job:?} was removed without a reported outcome"));
                    }
                    if let Change::Remove(job) = &change
                        && self.leases.contains_key(job)
                    {
                        self.violations.push(format!("{job:?} left its queue under a live lease"));
                    }
                    let state = &mut self.peers[peer];
                    let sync = change.needs_sync();
                    state.unsynced.push(change);
                    if sync {
                        let unsynced = core::mem::take(&mut state.unsynced);
                        unsynced.iter().for_each(|change| state.stored.apply(change));
                    }
                }
                Output::Accepted { job, .. } => {
                    if !self.accepted.insert(job) {
                        self.violations.push(format!("{job:?} was accepted twice"));
                    }
                }
                Output::Run { job, token } => {
                    if let Some(holder) = job.spec.holder.filter(|holder| *holder != own)
                        && !self.peers[index_of(holder)].is_gone
                    {
                        self.violations.push(format!("{job:?} is not for {peer}"));
                    }
                    self.run(peer, own, LeaseId { job: job.id, token });
                }
                Output::Send { to, message } => self.send(peer, own, to, message),
                Output::Died { job, .. } => self.violations.push(format!("{job:?} died")),
                Output::Refused { .. } | Output::Abandon { .. } | Output::Done { .. } => {}
            }
        }
    }

    fn run(&mut self, peer: usize, own: PeerId, lease: LeaseId) {
        let incarnation = self.peers[peer].incarnation;
        if lease.job.origin == own {
            self.lease(peer, lease, None);
        }
        let started_lease = self.started_lease.insert(lease, (peer, incarnation));
        if started_lease.is_some() {
            self.violations.push(format!("{lease:?} began twice: {started_lease:?} and {peer}"));
        }
        let delay = Duration::from_millis(50 + self.prng.below(2_000));
        self.later(delay, Event::Finish { peer, incarnation, lease });
    }

    /// Records a new lease. The previous one must have ended, and the token must be higher.
    fn lease(&mut self, peer: usize, lease: LeaseId, until: Option<Instant>) {
        if let Some(before) = self.leases.get(&lease.job) {
            let is_live = before.until.is_none_or(|until| until > self.now);
            let is_same = before.incarnation == self.peers[peer].incarnation;
            if is_live && is_same {
                self.violations.push(format!("{lease:?} overlaps the live lease {before:?}"));
            }
            if before.token >= lease.token {
                self.violations.push(format!("{lease:?} is not above {before:?}"));
            }
        }
        let incarnation = self.peers[peer].incarnation;
        self.leases.insert(lease.job, LiveLease { token: lease.token, until, incarnation });
    }

    fn send(&mut self, from: usize, own: PeerId, to: PeerId, message: Message) {
        let bytes = message.encode().unwrap();
        let message = Message::decode(&bytes).unwrap();
        if let Message::Grant { jobs, .. } = &message {
            for lent in jobs.iter().filter(|lent| lent.job.id.origin == own) {
                self.stolen += 1;
                let lease = LeaseId { job: lent.job.id, token: lent.token };
                self.lease(from, lease, Some(self.now.after(WORK_LEASE)));
            }
        }
        let copies = if !self.faults_active() {
            1
        } else if self.prng.chance(1, 8) {
            0
        } else {
            1 + u64::from(self.prng.chance(1, 8))
        };
        for _ in 0..copies {
            let late = self.faults_active() && self.prng.chance(1, 20);
            let delay = self.prng.below(if late { 45_000 } else { 100 });
            let message = message.clone();
            let event = Event::Message { from, to: index_of(to), message };
            self.later(Duration::from_millis(delay), event);
        }
    }

    fn finish(&mut self, peer: usize, incarnation: u32, lease: LeaseId) {
        if self.peers[peer].queue.is_none() || self.peers[peer].incarnation != incarnation {
            return;
        }
        let fails = self.faults_active() && self.prng.chance(1, 10);
        if !fails {
            self.effects.insert(lease.job);
        }
        let reason = "injected failure".to_owned();
        let outcome = if fails { Outcome::Failed { reason } } else { Outcome::Done };
        self.input(peer, Input::Finished { lease, outcome });
    }

    fn run_all(&mut self) {
        let mut tag = 0;
        while let Some(((at, _), event)) = self.events.pop_first() {
            if at > Instant::ZERO.after(END) {
                break;
            }
            self.now = at;
            match event {
                Event::Message { from, to, message } => {
                    let from = id(from.try_into().unwrap());
                    self.input(to, Input::Message { from, message });
                }
                Event::Finish { peer, incarnation, lease } => self.finish(peer, incarnation, lease),
                Event::Tick { peer } => {
                    let due = self.peers[peer].queue.as_ref().and_then(Queue::next_deadline);
                    if due.is_some_and(|due| due <= self.now) {
                        self.input(peer, Input::Tick);
                    }
                }
                Event::Enqueue => {
                    tag += 1;
                    // Most jobs go to one peer.
                    let pick = self.prng.index(self.peers.len()).unwrap();
                    let peer = if self.prng.chance(3, 4) { 0 } else { pick };
                    let holder = self.prng.index(self.peers.len()).unwrap();
                    let holder = self.prng.chance(1, 3).then(|| id(holder.try_into().unwrap()));
                    let spec = JobSpec { holder, ..replicate(self.prng.below(1 << 20)) };
                    self.input(peer, enqueue(tag, spec));
                }
                Event::Crash { peer } => self.crash(peer),
                Event::Start { peer } => self.start(peer),
                Event::Membership => {
                    (0..self.peers.len()).for_each(|peer| self.send_membership(peer))
                }
            }
        }
        for job in &self.accepted {
            if !self.effects.contains(job) {
                self.violations.push(format!("{job:?} was accepted and never done"));
            }
        }
        for peer in self.peers.iter().filter_map(|peer| peer.queue.as_ref()) {
            let summary = peer.summary();
            let left = (summary.ready, summary.pausing, summary.running, summary.granted);
            if left != (0, 0, 0, 0) || summary.taken > 0 {
                self.violations.push(format!("left behind: {summary:?}"));
            }
        }
    }
}

fn outcome(seed: u64, bug: Option<Bug>) -> World {
    let _bugs = inject(bug);
    let mut world = World::new(seed);
    world.run_all();
    world
}

#[test]
#[ignore = "long"]
fn every_accepted_job_completes_despite_crashes() {
    let mut stolen = 0;
    let mut jobs = 0;
    for seed in 1..=SEEDS {
        let world = outcome(seed, None);
        assert!(world.violations.is_empty(), "seed {seed}: {:#?}", world.violations);
        stolen += world.stolen;
        jobs += world.accepted.len();
    }
    // Check that the run did enough work and stealing to be meaningful.
    assert!(stolen > SEEDS * 5 && jobs as u64 > 30 * SEEDS, "{stolen} of {jobs} moved");
}

fn is_detected(bug: Bug) -> bool {
    // A panic also counts as detection, because the job table rejects a reused number.
    let is_clean = |seed| outcome(seed, Some(bug)).violations.is_empty();
    (1..=300).any(|seed| !std::panic::catch_unwind(|| is_clean(seed)).unwrap_or(false))
}

#[test]
fn detects_injected_bugs() {
    assert!(is_detected(Bug::JobLeaseUnchecked));
    assert!(is_detected(Bug::JobDroppedOnSteal));
    assert!(is_detected(Bug::DuplicateGrantAccepted));
    assert!(is_detected(Bug::JobNumbersReused));
}
