//! A model peer that follows remote catalogs, using the real registry and the daemon's pull steps.
//!
//! A pull tries contacts in turn and can be interrupted at any point. A crash loses the pulls in
//! progress, and a power cut also loses unsynced registry records. Indexed entries are durable
//! immediately. The model remembers which entries it knew to be withdrawn, to check that none comes
//! back.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use protocol_base::{ClusterId, Instant, Prng, WallTime};

use super::publisher::{Publisher, items, sequence_of};
use super::{Bugs, NetworkSplit};
use crate::catalog::catalog_test::key;
use crate::catalog::registry::invariants_test::CheckedRegistry;
use crate::catalog::{
    CatalogVersion, ClusterRecord, EntryId, HeadOutcome, Pull, PullOutcome, Reachability,
    Reconciler, RegistryLimits,
};

/// Entries per request.
const PAGE: usize = 8;
/// Failed requests after which a pull ends.
const TRIES: u32 = 4;

fn limits() -> RegistryLimits {
    RegistryLimits {
        own: key(99).public().cluster(),
        clusters: 10,
        entries_of_one: 1_000,
        entries: 10_000,
        allowed: BTreeSet::new(),
        blocked: BTreeSet::new(),
    }
}

/// A pull in progress.
struct ActivePull {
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
    Compare { pulling: Option<Reconciler>, message: Bytes, first: Option<CatalogVersion> },
    Fetch {
        version: CatalogVersion,
        missing: Vec<EntryId>,
        /// Whether every requested entry arrived.
        is_given: bool,
    },
}

/// The world outside a listener during one step.
pub(super) struct Context<'a> {
    pub(super) now: (Instant, WallTime),
    pub(super) step: u64,
    pub(super) split: &'a NetworkSplit,
    pub(super) publishers: &'a [Publisher],
    pub(super) bugs: Bugs,
    pub(super) is_quiet: bool,
}

pub(super) struct Listener {
    pub(super) at: usize,
    registry: CheckedRegistry,
    /// Sequence numbers of the stored entries.
    index: BTreeMap<ClusterId, BTreeSet<u64>>,
    /// Registry records as written. `synced` holds those that survive a power cut.
    written: BTreeMap<ClusterId, ClusterRecord>,
    synced: BTreeMap<ClusterId, ClusterRecord>,
    pulls: Vec<ActivePull>,
    /// Entries known to be withdrawn.
    gone: BTreeMap<ClusterId, BTreeSet<u64>>,
    /// The latest completely pulled version of each catalog.
    whole: BTreeMap<ClusterId, CatalogVersion>,
}

impl Listener {
    pub(super) fn new(at: usize) -> Self {
        Self {
            at,
            registry: CheckedRegistry::new(limits()),
            index: BTreeMap::new(),
            written: BTreeMap::new(),
            synced: BTreeMap::new(),
            pulls: Vec::new(),
            gone: BTreeMap::new(),
            whole: BTreeMap::new(),
        }
    }

    pub(super) fn hear(&mut self, (now, wall): (Instant, WallTime), head: &Bytes) {
        let heard = self.registry.on_gossiped_head(now, wall, head);
        assert!(!matches!(heard, HeadOutcome::Refused(_)), "{heard:?}");
    }

    fn learn(&mut self, (now, wall): (Instant, WallTime), head: &Bytes) {
        self.registry.on_fetched_head(now, wall, head);
    }

    /// Returns the heads that this peer serves on request.
    pub(super) fn heads(&self) -> Vec<Bytes> {
        self.registry.heads(10)
    }

    /// Advances the pulls by one step and persists the registry's changes.
    pub(super) fn step(&mut self, context: &Context<'_>, prng: &mut Prng) -> Result<(), String> {
        if !context.is_quiet && prng.chance(1, 60) {
            self.crash(context, prng.chance(1, 2));
        }
        while let Some(mut pull) = self.registry.next_pull(context.now.0) {
            prng.shuffle(&mut pull.contacts);
            let held = self.index.entry(pull.cluster).or_default();
            let (pulling, message) = Reconciler::begin(items(held)).unwrap();
            let stage = Stage::Compare { pulling: Some(pulling), message, first: None };
            self.pulls.push(ActivePull {
                pull,
                next: context.step + 1,
                tries: 0,
                met: None,
                stage,
            });
        }
        for mut active in core::mem::take(&mut self.pulls) {
            let ended = if active.next > context.step {
                None
            } else if !context.is_quiet && prng.chance(1, 40) {
                // The pull times out.
                Some(PullOutcome::Unreached)
            } else {
                active.next = context.step + 1 + prng.below(3);
                self.advance(&mut active, context)?
            };
            match ended {
                Some(ended) => self.end(&active, ended, context)?,
                None => self.pulls.push(active),
            }
        }
        self.settle()?;
        if prng.chance(1, 6) {
            self.synced = self.written.clone();
        }
        Ok(())
    }

    /// Sends one request. Returns the result if the pull ended.
    fn advance(
        &mut self,
        active: &mut ActivePull,
        context: &Context<'_>,
    ) -> Result<Option<PullOutcome>, String> {
        let cluster = active.pull.cluster;
        let publisher = context.publishers.iter().find(|one| one.cluster() == cluster).unwrap();
        let contact = publisher.at(&active.pull.contacts[0]);
        let Some(member) = contact.filter(|at| context.split.reach(self.at, publisher, *at)) else {
            return Ok(active.try_another());
        };
        match &mut active.stage {
            Stage::Compare { pulling, message, first } => {
                let response = publisher.compare(member, message, context.now.1);
                let is_behind = response.version < active.pull.version;
                if is_behind && !context.bugs.trusts_lagging_contact {
                    return Ok(active.try_another());
                }
                // Later contacts must not be behind this one either.
                active.pull.version = active.pull.version.max(response.version);
                // Contacts may be at different versions, so only the earliest is guaranteed.
                let version = first.map_or(response.version, |first| first.min(response.version));
                *first = Some(version);
                active.met = Some(response.head);
                let mut comparison = pulling.take().unwrap();
                if let Some(next) = comparison.step(&response.message, 1_000).unwrap() {
                    (*pulling, *message) = (Some(comparison), next);
                    return Ok(None);
                }
                let differs = comparison.differs();
                if !context.bugs.skips_head_sync && !context.bugs.forgets_contact_head {
                    self.remember(active.met.as_ref(), context)?;
                }
                if !context.bugs.keeps_withdrawn_entries {
                    let surplus = differs.surplus.iter().map(sequence_of);
                    let gone = self.gone.entry(cluster).or_default();
                    let held = self.index.entry(cluster).or_default();
                    for sequence in surplus {
                        held.remove(&sequence);
                        gone.insert(sequence);
                    }
                }
                let missing = differs.missing.into_iter().collect();
                active.stage = Stage::Fetch { version, missing, is_given: true };
                Ok(None)
            }
            Stage::Fetch { version, missing, is_given } => {
                let page: Vec<EntryId> = missing.drain(..missing.len().min(PAGE)).collect();
                let found = publisher.entries(member, &page);
                let held = self.index.entry(cluster).or_default();
                held.extend(found.iter().map(sequence_of));
                let entries = held.len() as u64;
                *is_given &= found.len() == page.len();
                let is_whole = missing.is_empty() || context.bugs.completes_early;
                if missing.is_empty() && !*is_given && !context.bugs.assumes_omitted_is_withdrawn {
                    // An entry was withdrawn meanwhile, or the contact lags. Reconcile again.
                    let (pulling, message) = Reconciler::begin(items(held)).unwrap();
                    active.stage = Stage::Compare { pulling: Some(pulling), message, first: None };
                    self.check(cluster, context)?;
                    return Ok(None);
                }
                self.check(cluster, context)?;
                Ok(is_whole.then_some(PullOutcome::Complete { version: *version, entries }))
            }
        }
    }

    /// Syncs a contact's head to the registry before any of its entries are indexed.
    fn remember(&mut self, met: Option<&Bytes>, context: &Context<'_>) -> Result<(), String> {
        met.into_iter().for_each(|head| self.learn(context.now, head));
        self.settle()?;
        self.synced = self.written.clone();
        Ok(())
    }

    fn end(
        &mut self,
        active: &ActivePull,
        ended: PullOutcome,
        context: &Context<'_>,
    ) -> Result<(), String> {
        let cluster = active.pull.cluster;
        if !context.bugs.forgets_contact_head {
            active.met.iter().for_each(|head| self.learn(context.now, head));
        }
        if let PullOutcome::Complete { version, .. } = ended {
            let before = self.whole.insert(cluster, version);
            if before > Some(version) {
                return Err(format!("peer {}: from {before:?} back to {version:?}", self.at));
            }
            let publisher = context.publishers.iter().find(|one| one.cluster() == cluster).unwrap();
            let published = publisher.published_at(version);
            let withdrawn = (1..=version.sequence).filter(|n| !published.contains(n));
            self.gone.entry(cluster).or_default().extend(withdrawn);
            self.check(cluster, context)?;
        }
        let held = self.index.get(&cluster).map_or(0, BTreeSet::len) as u64;
        self.registry.pulled(context.now, cluster, ended, (Some(held), 0));
        Ok(())
    }

    /// Checks that no entry known to be withdrawn is stored.
    fn check(&self, cluster: ClusterId, context: &Context<'_>) -> Result<(), String> {
        let back: Vec<u64> = self.index[&cluster]
            .intersection(self.gone.get(&cluster).unwrap_or(&BTreeSet::new()))
            .copied()
            .collect();
        if back.is_empty() {
            return Ok(());
        }
        Err(format!("step {}: {back:?} of {cluster} came back at peer {}", context.step, self.at))
    }

    /// Writes the registry's changes, and checks that no version goes backwards while the peer
    /// runs.
    fn settle(&mut self) -> Result<(), String> {
        for (cluster, kept) in self.registry.take_changed() {
            let Some(kept) = kept else { return Err(format!("{cluster} was forgotten")) };
            let before = self.written.get(&cluster).and_then(|before| before.version);
            if before > kept.version {
                return Err(format!("{cluster}: {:?} after {before:?}", kept.version));
            }
            self.written.insert(cluster, kept);
        }
        Ok(())
    }

    /// Restarts from the written records, or from the synced ones after a power cut.
    fn crash(&mut self, context: &Context<'_>, is_power_cut: bool) {
        if is_power_cut {
            self.written = self.synced.clone();
        }
        self.synced = self.written.clone();
        self.pulls.clear();
        self.registry = CheckedRegistry::new(limits());
        for (cluster, kept) in &mut self.written {
            let is_there = self.index.get(cluster).is_some_and(|held| !held.is_empty());
            assert!(self.registry.restore(context.now.0, kept.clone(), is_there));
            // A catalog whose entries are missing is pulled again.
            kept.version = kept.version.filter(|_| is_there || kept.held == 0);
        }
    }

    /// Describes any difference between the stored and the published catalog.
    pub(super) fn differs_from(&self, publisher: &Publisher, now: Instant) -> Option<String> {
        let cluster = publisher.cluster();
        let at = self.at;
        let published = publisher.published();
        let held = self.index.get(&cluster);
        if held != Some(published) {
            return Some(format!("peer {at} holds {held:?} of {published:?}"));
        }
        let known = self.registry.known(now).into_iter().find(|known| known.cluster == cluster)?;
        let is_right = known.reach == Reachability::Reached && known.held == published.len() as u64;
        (!is_right).then(|| format!("peer {at} says {known:?} of {} entries", published.len()))
    }
}

impl ActivePull {
    /// Moves to the next contact, or fails the pull after [`TRIES`] attempts.
    fn try_another(&mut self) -> Option<PullOutcome> {
        self.tries += 1;
        self.pull.contacts.rotate_left(1);
        (self.tries >= TRIES).then_some(PullOutcome::Unreached)
    }
}
