//! Model test of catalog replication under faults.
//!
//! Members crash, are partitioned and lag. Heads are lost, delayed and replayed. Pulls are
//! interrupted, and peers lose unsynced state. No entry known to be withdrawn may come back and no
//! version may go backwards. Once faults stop, every peer must hold exactly what is published.

mod listener;
mod publisher;

use crate::{Instant, Prng, WallTime};
use listener::{Around, Listener};
use publisher::Publisher;

/// Seeds per test run, chosen to take a few seconds.
const SEEDS: u64 = 150;
const CLUSTERS: u8 = 3;
const LISTENERS: usize = 4;

/// Simulated time per step.
const STEP_MS: u64 = 500;
/// Steps with faults. [`CALM`] steps without faults follow.
const STORM: u64 = 240;
const CALM: u64 = 360;
/// Steps between head refreshes, and on average between head exchanges of listeners.
const REFRESH: u64 = 60;

/// Injected bugs, which the test must detect.
#[derive(Clone, Copy, Debug, Default)]
struct Planted {
    /// Accept data from a contact that is behind the known version.
    lagging_is_believed: bool,
    /// Keep entries that the publisher no longer has.
    surplus_is_kept: bool,
    /// Mark a pull complete after its first page.
    book_before_index: bool,
    /// Do not record the head that a contact returned.
    met_is_forgotten: bool,
    /// Treat an entry that a contact omits as withdrawn.
    what_lacks_is_gone: bool,
    /// Index entries before syncing their catalog version.
    head_may_be_lost: bool,
}

/// A two-way network partition, with one bit for the side of each member and listener.
#[derive(Debug, Default)]
struct Sides(u64);

impl Sides {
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
    planted: Planted,
    publishers: Vec<Publisher>,
    listeners: Vec<Listener>,
    sides: Sides,
    step: u64,
}

impl World {
    fn new(seed: u64, planted: Planted) -> Self {
        let mut prng = Prng::new(seed);
        Self {
            publishers: (1..=CLUSTERS).map(|seed| Publisher::new(seed, &mut prng)).collect(),
            listeners: (0..LISTENERS).map(Listener::new).collect(),
            sides: Sides::default(),
            step: 0,
            prng,
            planted,
        }
    }

    fn now(&self) -> (Instant, WallTime) {
        let millis = self.step * STEP_MS;
        (Instant::from_millis(millis), WallTime::from_unix_millis(1_000_000 + millis))
    }

    fn is_calm(&self) -> bool {
        self.step >= STORM
    }

    fn run(&mut self) -> Result<(), String> {
        while self.step < STORM + CALM {
            if self.is_calm() {
                self.sides = Sides::default();
            } else if self.prng.chance(1, 30) {
                self.sides.change(&mut self.prng);
            }
            (0..self.publishers.len()).for_each(|at| self.publish(at));
            for at in 0..self.listeners.len() {
                self.gossip(at);
                let around = Around {
                    now: self.now(),
                    step: self.step,
                    sides: &self.sides,
                    publishers: &self.publishers,
                    planted: self.planted,
                    is_calm: self.is_calm(),
                };
                self.listeners[at].step(&around, &mut self.prng)?;
            }
            self.step += 1;
        }
        let (now, _) = self.now();
        let wrong = |listener: &Listener| {
            self.publishers.iter().find_map(|publisher| listener.differs_from(publisher, now))
        };
        self.listeners.iter().find_map(wrong).map_or(Ok(()), Err)
    }

    /// Advances a cluster and gossips its leaders' heads to the listeners that they reach.
    fn publish(&mut self, at: usize) {
        let (is_calm, (_, wall)) = (self.is_calm(), self.now());
        let publisher = &mut self.publishers[at];
        if is_calm {
            publisher.calm(&self.sides, &mut self.prng);
        } else {
            publisher.storm(self.step, &self.sides, &mut self.prng);
        }
        let is_due =
            if is_calm { self.step.is_multiple_of(REFRESH) } else { self.prng.chance(1, 10) };
        if !is_due {
            return;
        }
        for (member, head) in self.publishers[at].heads(wall) {
            for to in 0..self.listeners.len() {
                let is_reached = self.sides.reach(to, &self.publishers[at], member);
                if is_reached && (is_calm || self.prng.chance(1, 2)) {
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
            if self.sides.of_listener(from) == self.sides.of_listener(to) {
                heads = self.listeners[from].heads();
            }
        }
        if self.prng.chance(1, 20) {
            let told = &self.publishers[self.prng.index(self.publishers.len()).unwrap()].told;
            heads.extend(self.prng.index(told.len()).map(|old| told[old].clone()));
        }
        heads.iter().for_each(|head| self.listeners[to].hear(now, head));
    }
}

fn histories(seeds: core::ops::Range<u64>, planted: Planted) -> Result<(), String> {
    seeds.into_iter().try_for_each(|seed| {
        World::new(seed, planted).run().map_err(|wrong| format!("seed {seed}: {wrong}"))
    })
}

#[test]
fn catalogs_converge_and_nothing_comes_back() {
    histories(0..SEEDS, Planted::default()).unwrap();
}

#[test]
#[ignore = "a thousand seeds"]
fn catalogs_converge_over_a_thousand_seeds() {
    histories(0..1_000, Planted::default()).unwrap();
}

#[test]
fn planted_defects_are_found() {
    for planted in [
        Planted { lagging_is_believed: true, ..Planted::default() },
        Planted { surplus_is_kept: true, ..Planted::default() },
        Planted { book_before_index: true, ..Planted::default() },
        Planted { met_is_forgotten: true, ..Planted::default() },
        Planted { what_lacks_is_gone: true, ..Planted::default() },
        Planted { head_may_be_lost: true, ..Planted::default() },
    ] {
        assert!(histories(0..SEEDS, planted).is_err(), "{planted:?}");
    }
}
