//! A model peer that follows remote catalogs, using the real registry and the daemon's pull steps.
//!
//! A pull tries contacts in turn and can be interrupted at any point. A crash loses the pulls in
//! progress, and a power cut also loses unsynced registry records. Indexed entries are durable
//! immediately. The model remembers which entries it knew to be withdrawn, to check that none comes
//! back.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::publisher::{Publisher, items, sequence_of};
use super::{Planted, Sides};
use crate::catalog::catalog_test::key;
use crate::catalog::{
    Book, BookLimits, EntryId, Heard, Kept, Pull, Pulled, Pulling, Reach, Standing,
};
use crate::{ClusterId, Instant, Prng, WallTime};

/// Entries per request.
const PAGE: usize = 8;
/// Failed requests after which a pull ends.
const TRIES: u32 = 4;

fn limits() -> BookLimits {
    BookLimits {
        own: key(99).public().cluster(),
        clusters: 10,
        entries_of_one: 1_000,
        entries: 10_000,
        allowed: BTreeSet::new(),
        blocked: BTreeSet::new(),
    }
}

/// A pull in progress.
struct Under {
    pull: Pull,
    /// The step at which to send the next request.
    next: u64,
    tries: u32,
    /// The last head that a contact returned.
    met: Option<Bytes>,
    stage: Stage,
}

enum Stage {
    /// Reconciling the two sets of entries.
    Compare { pulling: Option<Pulling>, message: Bytes, first: Option<Standing> },
    Fetch {
        standing: Standing,
        missing: Vec<EntryId>,
        /// Whether every requested entry arrived.
        is_given: bool,
    },
}

/// The world outside a listener during one step.
pub(super) struct Around<'a> {
    pub(super) now: (Instant, WallTime),
    pub(super) step: u64,
    pub(super) sides: &'a Sides,
    pub(super) publishers: &'a [Publisher],
    pub(super) planted: Planted,
    pub(super) is_calm: bool,
}

pub(super) struct Listener {
    pub(super) at: usize,
    book: Book,
    /// Sequence numbers of the stored entries.
    index: BTreeMap<ClusterId, BTreeSet<u64>>,
    /// Registry records as written. `synced` holds those that survive a power cut.
    written: BTreeMap<ClusterId, Kept>,
    synced: BTreeMap<ClusterId, Kept>,
    pulls: Vec<Under>,
    /// Entries known to be withdrawn.
    gone: BTreeMap<ClusterId, BTreeSet<u64>>,
    /// The latest completely pulled version of each catalog.
    whole: BTreeMap<ClusterId, Standing>,
}

impl Listener {
    pub(super) fn new(at: usize) -> Self {
        Self {
            at,
            book: Book::new(limits()),
            index: BTreeMap::new(),
            written: BTreeMap::new(),
            synced: BTreeMap::new(),
            pulls: Vec::new(),
            gone: BTreeMap::new(),
            whole: BTreeMap::new(),
        }
    }

    pub(super) fn hear(&mut self, (now, wall): (Instant, WallTime), head: &Bytes) {
        let heard = self.book.hear(now, wall, head);
        assert!(!matches!(heard, Heard::Refused(_)), "{heard:?}");
    }

    fn learn(&mut self, (now, wall): (Instant, WallTime), head: &Bytes) {
        self.book.learn(now, wall, head);
    }

    /// Returns the heads that this peer serves on request.
    pub(super) fn heads(&self) -> Vec<Bytes> {
        self.book.heads(10)
    }

    /// Advances the pulls by one step and persists the registry's changes.
    pub(super) fn step(&mut self, around: &Around<'_>, prng: &mut Prng) -> Result<(), String> {
        if !around.is_calm && prng.chance(1, 60) {
            self.crash(around, prng.chance(1, 2));
        }
        while let Some(mut pull) = self.book.next_pull(around.now.0) {
            prng.shuffle(&mut pull.contacts);
            let held = self.index.entry(pull.cluster).or_default();
            let (pulling, message) = Pulling::begin(items(held)).unwrap();
            let stage = Stage::Compare { pulling: Some(pulling), message, first: None };
            self.pulls.push(Under { pull, next: around.step + 1, tries: 0, met: None, stage });
        }
        for mut under in core::mem::take(&mut self.pulls) {
            let ended = if under.next > around.step {
                None
            } else if !around.is_calm && prng.chance(1, 40) {
                // The pull times out.
                Some(Pulled::Unreached)
            } else {
                under.next = around.step + 1 + prng.below(3);
                self.go_on(&mut under, around)?
            };
            match ended {
                Some(ended) => self.end(&under, ended, around)?,
                None => self.pulls.push(under),
            }
        }
        self.settle()?;
        if prng.chance(1, 6) {
            self.synced = self.written.clone();
        }
        Ok(())
    }

    /// Sends one request. Returns the result if the pull ended.
    fn go_on(&mut self, under: &mut Under, around: &Around<'_>) -> Result<Option<Pulled>, String> {
        let cluster = under.pull.cluster;
        let publisher = around.publishers.iter().find(|one| one.cluster() == cluster).unwrap();
        let contact = publisher.at(&under.pull.contacts[0]);
        let Some(member) = contact.filter(|at| around.sides.reach(self.at, publisher, *at)) else {
            return Ok(under.try_another());
        };
        match &mut under.stage {
            Stage::Compare { pulling, message, first } => {
                let told = publisher.compare(member, message, around.now.1);
                let is_behind = told.standing < under.pull.standing;
                if is_behind && !around.planted.lagging_is_believed {
                    return Ok(under.try_another());
                }
                // Later contacts must not be behind this one either.
                under.pull.standing = under.pull.standing.max(told.standing);
                // Contacts may be at different versions, so only the earliest is guaranteed.
                let standing = first.map_or(told.standing, |first| first.min(told.standing));
                *first = Some(standing);
                under.met = Some(told.head);
                let mut comparison = pulling.take().unwrap();
                if let Some(next) = comparison.step(&told.message, 1_000).unwrap() {
                    (*pulling, *message) = (Some(comparison), next);
                    return Ok(None);
                }
                let differs = comparison.differs();
                if !around.planted.head_may_be_lost && !around.planted.met_is_forgotten {
                    self.remember(under.met.as_ref(), around)?;
                }
                if !around.planted.surplus_is_kept {
                    let surplus = differs.surplus.iter().map(sequence_of);
                    let gone = self.gone.entry(cluster).or_default();
                    let held = self.index.entry(cluster).or_default();
                    for sequence in surplus {
                        held.remove(&sequence);
                        gone.insert(sequence);
                    }
                }
                let missing = differs.missing.into_iter().collect();
                under.stage = Stage::Fetch { standing, missing, is_given: true };
                Ok(None)
            }
            Stage::Fetch { standing, missing, is_given } => {
                let page: Vec<EntryId> = missing.drain(..missing.len().min(PAGE)).collect();
                let found = publisher.entries(member, &page);
                let held = self.index.entry(cluster).or_default();
                held.extend(found.iter().map(sequence_of));
                let entries = held.len() as u64;
                *is_given &= found.len() == page.len();
                let is_whole = missing.is_empty() || around.planted.book_before_index;
                if missing.is_empty() && !*is_given && !around.planted.what_lacks_is_gone {
                    // An entry was withdrawn meanwhile, or the contact lags. Reconcile again.
                    let (pulling, message) = Pulling::begin(items(held)).unwrap();
                    under.stage = Stage::Compare { pulling: Some(pulling), message, first: None };
                    self.check(cluster, around)?;
                    return Ok(None);
                }
                self.check(cluster, around)?;
                Ok(is_whole.then_some(Pulled::Whole { standing: *standing, entries }))
            }
        }
    }

    /// Syncs a contact's head to the registry before any of its entries are indexed.
    fn remember(&mut self, met: Option<&Bytes>, around: &Around<'_>) -> Result<(), String> {
        met.into_iter().for_each(|head| self.learn(around.now, head));
        self.settle()?;
        self.synced = self.written.clone();
        Ok(())
    }

    fn end(&mut self, under: &Under, ended: Pulled, around: &Around<'_>) -> Result<(), String> {
        let cluster = under.pull.cluster;
        if !around.planted.met_is_forgotten {
            under.met.iter().for_each(|head| self.learn(around.now, head));
        }
        if let Pulled::Whole { standing, .. } = ended {
            let before = self.whole.insert(cluster, standing);
            if before > Some(standing) {
                return Err(format!("peer {}: from {before:?} back to {standing:?}", self.at));
            }
            let publisher = around.publishers.iter().find(|one| one.cluster() == cluster).unwrap();
            let published = publisher.published_at(standing);
            let withdrawn = (1..=standing.sequence).filter(|n| !published.contains(n));
            self.gone.entry(cluster).or_default().extend(withdrawn);
            self.check(cluster, around)?;
        }
        let held = self.index.get(&cluster).map_or(0, BTreeSet::len) as u64;
        self.book.pulled(around.now, cluster, ended, (Some(held), 0));
        Ok(())
    }

    /// Checks that no entry known to be withdrawn is stored.
    fn check(&self, cluster: ClusterId, around: &Around<'_>) -> Result<(), String> {
        let back: Vec<u64> = self.index[&cluster]
            .intersection(self.gone.get(&cluster).unwrap_or(&BTreeSet::new()))
            .copied()
            .collect();
        if back.is_empty() {
            return Ok(());
        }
        Err(format!("step {}: {back:?} of {cluster} came back at peer {}", around.step, self.at))
    }

    /// Writes the registry's changes, and checks that no version goes backwards while the peer
    /// runs.
    fn settle(&mut self) -> Result<(), String> {
        for (cluster, kept) in self.book.take_changed() {
            let Some(kept) = kept else { return Err(format!("{cluster} was forgotten")) };
            let before = self.written.get(&cluster).and_then(|before| before.standing);
            if before > kept.standing {
                return Err(format!("{cluster}: {:?} after {before:?}", kept.standing));
            }
            self.written.insert(cluster, kept);
        }
        Ok(())
    }

    /// Restarts from the written records, or from the synced ones after a power cut.
    fn crash(&mut self, around: &Around<'_>, is_power_cut: bool) {
        if is_power_cut {
            self.written = self.synced.clone();
        }
        self.synced = self.written.clone();
        self.pulls.clear();
        self.book = Book::new(limits());
        for (cluster, kept) in &mut self.written {
            let is_there = self.index.get(cluster).is_some_and(|held| !held.is_empty());
            assert!(self.book.take_in(around.now.0, kept.clone(), is_there));
            // A catalog whose entries are missing is pulled again.
            kept.standing = kept.standing.filter(|_| is_there || kept.held == 0);
        }
    }

    /// Describes any difference between the stored and the published catalog.
    pub(super) fn differs_from(&self, publisher: &Publisher, now: Instant) -> Option<String> {
        let cluster = publisher.cluster();
        let (at, published) = (self.at, publisher.published());
        let held = self.index.get(&cluster);
        if held != Some(published) {
            return Some(format!("peer {at} holds {held:?} of {published:?}"));
        }
        let known = self.book.known(now).into_iter().find(|known| known.cluster == cluster)?;
        let is_right = known.reach == Reach::Reached && known.held == published.len() as u64;
        (!is_right).then(|| format!("peer {at} says {known:?} of {} entries", published.len()))
    }
}

impl Under {
    /// Moves to the next contact, or fails the pull after [`TRIES`] attempts.
    fn try_another(&mut self) -> Option<Pulled> {
        self.tries += 1;
        self.pull.contacts.rotate_left(1);
        (self.tries >= TRIES).then_some(Pulled::Unreached)
    }
}
