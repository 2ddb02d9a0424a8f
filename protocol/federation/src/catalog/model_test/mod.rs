//! Model test of catalog replication under faults.
//!
//! Members crash, are partitioned and lag. Heads are lost, delayed and replayed. Pulls are
//! interrupted, and peers lose unsynced state. No entry known to be withdrawn may come back and no
//! version may go backwards. Once faults stop, every peer must hold exactly what is published.

mod listener;
mod publisher;

use protocol_base::{Instant, Prng, WallTime};

use listener::{Context, Listener};
use publisher::Publisher;

/// Seeds per test run, chosen to take a few seconds.
const SEEDS: u64 = 150;
const CLUSTERS: u8 = 3;
const LISTENERS: usize = 4;

/// Simulated time per step.
const STEP_MS: u64 = 500;
/// Steps with faults. [`QUIET_STEPS`] steps without faults follow.
const FAULT_STEPS: u64 = 240;
const QUIET_STEPS: u64 = 360;
/// Steps between head refreshes, and on average between head exchanges of listeners.
const REFRESH: u64 = 60;

/// Injected bugs, which the test must detect.
#[derive(Clone, Copy, Debug, Default)]
struct Bugs {
    /// Accept data from a contact that is behind the known version.
    trusts_lagging_contact: bool,
    /// Keep entries that the publisher no longer has.
    keeps_withdrawn_entries: bool,
    /// Mark a pull complete after its first page.
    completes_early: bool,
    /// Do not record the head that a contact returned.
    forgets_contact_head: bool,
    /// Treat an entry that a contact omits as withdrawn.
    assumes_omitted_is_withdrawn: bool,
    /// Index entries before syncing their catalog version.
    skips_head_sync: bool,
}

/// A two-way network partition, with one bit for the side of each member and listener.
#[derive(Debug, Default)]
struct NetworkSplit(u64);

impl NetworkSplit {
    fn of_member(&self, cluster: u8, member: usize) -> bool {
        self.0 >> (usize::from(cluster) * 8 + member) & 1 == 1
    }

    fn of_listener(&self, listener: usize) -> bool {
        self.0 >> listener & 1 == 1
    }

    fn reach(&self, listener: usize, publisher: &Publisher, member: usize) -> bool {
        self.of_listener(listener) == self.of_member(publisher.seed(), member)
    }

    /// Creates a random partition or heals the network.
    fn change(&mut self, prng: &mut Prng) {
        self.0 = if prng.chance(1, 3) { 0 } else { prng.next_u64() };
    }
}

struct World {
    prng: Prng,
    bugs: Bugs,
    publishers: Vec<Publisher>,
    listeners: Vec<Listener>,
    split: NetworkSplit,
    step: u64,
}

impl World {
    fn new(seed: u64, bugs: Bugs) -> Self {
        let mut prng = Prng::new(seed);
        Self {
            publishers: (1..=CLUSTERS).map(|seed| Publisher::new(seed, &mut prng)).collect(),
            listeners: (0..LISTENERS).map(Listener::new).collect(),
            split: NetworkSplit::default(),
            step: 0,
            prng,
            bugs,
        }
    }

    fn now(&self) -> (Instant, WallTime) {
        let millis = self.step * STEP_MS;
        (Instant::from_millis(millis), WallTime::from_unix_millis(1_000_000 + millis))
    }

    fn is_quiet(&self) -> bool {
        self.step >= FAULT_STEPS
    }

    fn run(&mut self) -> Result<(), String> {
        while self.step < FAULT_STEPS + QUIET_STEPS {
            if self.is_quiet() {
                self.split = NetworkSplit::default();
            } else if self.prng.chance(1, 30) {
                self.split.change(&mut self.prng);
            }
            (0..self.publishers.len()).for_each(|at| self.publish(at));
            for at in 0..self.listeners.len() {
                self.gossip(at);
                let context = Context {
                    now: self.now(),
                    step: self.step,
                    split: &self.split,
                    publishers: &self.publishers,
                    bugs: self.bugs,
                    is_quiet: self.is_quiet(),
                };
                self.listeners[at].step(&context, &mut self.prng)?;
            }
            self.step += 1;
        }
        let (now, _) = self.now();
        let violation = |listener: &Listener| {
            self.publishers.iter().find_map(|publisher| listener.differs_from(publisher, now))
        };
        self.listeners.iter().find_map(violation).map_or(Ok(()), Err)
    }

    /// Advances a cluster and gossips its leaders' heads to the listeners that they reach.
    fn publish(&mut self, at: usize) {
        let (is_quiet, (_, wall)) = (self.is_quiet(), self.now());
        let publisher = &mut self.publishers[at];
        if is_quiet {
            publisher.step_without_faults(&self.split, &mut self.prng);
        } else {
            publisher.step_with_faults(self.step, &self.split, &mut self.prng);
        }
        let is_due =
            if is_quiet { self.step.is_multiple_of(REFRESH) } else { self.prng.chance(1, 10) };
        if !is_due {
            return;
        }
        for (member, head) in self.publishers[at].heads(wall) {
            for to in 0..self.listeners.len() {
                let is_reached = self.split.reach(to, &self.publishers[at], member);
                if is_reached && (is_quiet || self.prng.chance(1, 2)) {
                    let now = self.now();
                    self.listeners[to].hear(now, &head);
                }
            }
        }
    }

    /// Occasionally exchanges heads between listeners and replays an old head.
    fn gossip(&mut self, to: usize) {
        let now = self.now();
        let mut heads = Vec::new();
        if self.prng.chance(1, REFRESH) {
            let from = self.prng.index(self.listeners.len()).unwrap();
            if self.split.of_listener(from) == self.split.of_listener(to) {
                heads = self.listeners[from].heads();
            }
        }
        if self.prng.chance(1, 20) {
            let gossiped =
                &self.publishers[self.prng.index(self.publishers.len()).unwrap()].gossiped;
            heads.extend(self.prng.index(gossiped.len()).map(|old| gossiped[old].clone()));
        }
        heads.iter().for_each(|head| self.listeners[to].hear(now, head));
    }
}

fn histories(seeds: core::ops::Range<u64>, bugs: Bugs) -> Result<(), String> {
    seeds.into_iter().try_for_each(|seed| {
        World::new(seed, bugs).run().map_err(|violation| format!("seed {seed}: {violation}"))
    })
}

#[test]
#[ignore = "long"]
fn catalogs_converge_without_reviving_withdrawn_entries() {
    histories(0..SEEDS, Bugs::default()).unwrap();
}

#[test]
#[ignore = "a thousand seeds"]
fn full_only_catalogs_converge_over_a_thousand_seeds() {
    histories(0..1_000, Bugs::default()).unwrap();
}

#[test]
#[ignore = "long"]
fn detects_injected_bugs() {
    for bugs in [
        Bugs { trusts_lagging_contact: true, ..Bugs::default() },
        Bugs { keeps_withdrawn_entries: true, ..Bugs::default() },
        Bugs { completes_early: true, ..Bugs::default() },
        Bugs { forgets_contact_head: true, ..Bugs::default() },
        Bugs { assumes_omitted_is_withdrawn: true, ..Bugs::default() },
        Bugs { skips_head_sync: true, ..Bugs::default() },
    ] {
        assert!(histories(0..SEEDS, bugs).is_err(), "{bugs:?}");
    }
}
