//! A model of a publishing cluster, in which each member has applied a prefix of the committed
//! changes.
//!
//! A connected majority keeps committing. Partitioned and restarted members lag and respond from
//! stale state. A partitioned leader keeps leading until it notices.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use bytes::Bytes;
use protocol_base::{ClusterId, PeerId, Prng, WallTime};

use super::NetworkSplit;
use crate::catalog::catalog_test::{entry, head, key};
use crate::catalog::{CatalogVersion, ClusterKey, EntryId, Head, Items};

/// Total changes per catalog, enough that some reconciliations take several messages.
const SEQUENCES: u64 = 400;

/// Entry ids by sequence, computed once and shared by all clusters.
static IDS: LazyLock<Vec<EntryId>> =
    LazyLock::new(|| (0..SEQUENCES).map(|n| entry(n).id()).collect());
static SEQUENCE_OF: LazyLock<BTreeMap<EntryId, u64>> =
    LazyLock::new(|| IDS.iter().copied().zip(0..).collect());

pub(super) fn id_of(sequence: u64) -> EntryId {
    IDS[usize::try_from(sequence).unwrap()]
}

pub(super) fn sequence_of(id: &EntryId) -> u64 {
    SEQUENCE_OF[id]
}

/// Returns the reconciliation set for these sequences.
pub(super) fn items(sequences: &BTreeSet<u64>) -> Items {
    Items::of(sequences.iter().map(|n| (*n, id_of(*n)))).unwrap()
}

/// A member that has applied the first `applied` changes.
#[derive(Clone, Copy, Debug, Default)]
struct Member {
    is_down: bool,
    /// Whether it believes that it is the leader.
    leads: bool,
    applied: usize,
    /// The value of `applied` after a crash.
    synced: usize,
}

/// A member's response to a reconciliation message.
pub(super) struct Compared {
    pub(super) version: CatalogVersion,
    pub(super) head: Bytes,
    pub(super) message: Bytes,
}

pub(super) struct Publisher {
    seed: u8,
    key: ClusterKey,
    members: Vec<Member>,
    /// The leader that the majority follows.
    leader: Option<usize>,
    /// The published set after each number of changes.
    states: Vec<BTreeSet<u64>>,
    /// All heads gossiped so far, for replaying.
    pub(super) gossiped: Vec<Bytes>,
    /// The step until which the whole cluster is offline.
    offline_until: u64,
}

impl Publisher {
    pub(super) fn new(seed: u8, prng: &mut Prng) -> Self {
        let mut publisher = Self {
            seed,
            key: key(seed),
            members: vec![Member::default(); 3 + 2 * prng.index(2).unwrap()],
            leader: None,
            states: vec![BTreeSet::new()],
            gossiped: Vec::new(),
            offline_until: 0,
        };
        for _ in 0..prng.below(120) {
            publisher.change(prng);
        }
        let all = publisher.states.len() - 1;
        publisher.members.iter_mut().for_each(|one| (one.applied, one.synced) = (all, all));
        publisher
    }

    pub(super) const fn seed(&self) -> u8 {
        self.seed
    }

    pub(super) fn cluster(&self) -> ClusterId {
        self.key.public().cluster()
    }

    /// Returns the currently published entries.
    pub(super) fn published(&self) -> &BTreeSet<u64> {
        self.states.last().unwrap()
    }

    /// Returns the entries published at a version.
    pub(super) fn published_at(&self, version: CatalogVersion) -> &BTreeSet<u64> {
        &self.states[usize::try_from(version.sequence).unwrap()]
    }

    fn change(&mut self, prng: &mut Prng) {
        let mut entries = self.published().clone();
        let sequence = self.states.len() as u64;
        if sequence == SEQUENCES {
            return;
        }
        let gone = prng.index(entries.len()).and_then(|at| entries.iter().copied().nth(at));
        match gone.filter(|_| prng.chance(2, 5)) {
            Some(gone) => drop(entries.remove(&gone)),
            None => drop(entries.insert(sequence)),
        }
        self.states.push(entries);
    }

    /// Runs one step in which members crash, restart, elect a leader and commit changes.
    pub(super) fn step_with_faults(&mut self, step: u64, split: &NetworkSplit, prng: &mut Prng) {
        if self.offline_until <= step && prng.chance(1, 250) {
            self.offline_until = step + 10 + prng.below(60);
        }
        let is_offline = step < self.offline_until;
        for member in &mut self.members {
            if !member.is_down && (is_offline || prng.chance(1, 80)) {
                *member = Member { is_down: true, applied: member.synced, ..*member };
                member.leads = false;
            } else if member.is_down && !is_offline && prng.chance(1, 15) {
                member.is_down = false;
            }
        }
        self.replicate(split, prng);
        if self.has_leader(split) && prng.chance(1, 4) {
            self.change(prng);
        }
    }

    /// Runs one step in which all members are online and catch up.
    pub(super) fn step_without_faults(&mut self, split: &NetworkSplit, prng: &mut Prng) {
        self.members.iter_mut().for_each(|member| member.is_down = false);
        self.replicate(split, prng);
    }

    /// Returns the side of the partition that has a live majority.
    fn majority(&self, split: &NetworkSplit) -> Option<bool> {
        let count = |side| {
            let there = |(at, member): &(usize, &Member)| {
                !member.is_down && split.of_member(self.seed, *at) == side
            };
            self.members.iter().enumerate().filter(there).count()
        };
        [false, true].into_iter().find(|side| 2 * count(*side) > self.members.len())
    }

    fn has_leader(&self, split: &NetworkSplit) -> bool {
        self.leader.is_some_and(|at| {
            !self.members[at].is_down
                && self.majority(split) == Some(split.of_member(self.seed, at))
        })
    }

    /// Elects a leader if there is none, and lets the members that reach it catch up a little.
    fn replicate(&mut self, split: &NetworkSplit, prng: &mut Prng) {
        let majority = self.majority(split);
        let is_there = |at: &usize| {
            !self.members[*at].is_down && Some(split.of_member(self.seed, *at)) == majority
        };
        if !self.has_leader(split) {
            let elected = prng.index(self.members.len()).filter(|_| prng.chance(1, 3));
            self.leader = elected.filter(is_there);
        }
        let last = self.states.len() - 1;
        for (at, member) in self.members.iter_mut().enumerate().filter(|(_, one)| !one.is_down) {
            if Some(split.of_member(self.seed, at)) != majority {
                // An isolated member learns nothing, and eventually steps down.
                member.leads &= !prng.chance(1, 20);
                continue;
            }
            member.leads = self.leader == Some(at);
            if self.leader.is_some() && prng.chance(2, 3) {
                let more = usize::try_from(prng.below(4)).unwrap();
                member.applied = (member.applied + more).min(last);
            }
            if prng.chance(1, 10) {
                member.synced = member.applied;
            }
        }
    }

    /// Returns a head from each member that believes it is the leader.
    pub(super) fn heads(&mut self, wall: WallTime) -> Vec<(usize, Bytes)> {
        let leads = |at: &usize| self.members[*at].leads && self.members[*at].applied > 0;
        let leaders: Vec<usize> = (0..self.members.len()).filter(leads).collect();
        let heads: Vec<_> = leaders.into_iter().map(|at| (at, self.head(at, wall))).collect();
        self.gossiped.extend(heads.iter().map(|(_, head)| head.clone()));
        heads
    }

    fn version(&self, member: usize) -> CatalogVersion {
        CatalogVersion { epoch: 1, sequence: self.members[member].applied as u64 }
    }

    fn head(&self, member: usize, wall: WallTime) -> Bytes {
        let contact = |at: usize| {
            let peer = PeerId::from_public_key([self.seed; 32]);
            format!("/ip4/127.0.0.1/tcp/{}/p2p/{peer}", at + 1)
        };
        let others = (0..self.members.len()).filter(|at| *at != member);
        let entries = self.states[self.members[member].applied].len() as u64;
        let contacts = [member].into_iter().chain(others).map(contact).collect();
        let version = self.version(member);
        Head { version, entries, contacts, issued: wall, ..head(self.seed, 0) }
            .sign(&self.key)
            .unwrap()
    }

    /// Returns the member at a contact address, if it is online.
    pub(super) fn at(&self, contact: &str) -> Option<usize> {
        let port: usize = contact.split('/').nth(4)?.parse().ok()?;
        self.members.get(port - 1).filter(|member| !member.is_down).map(|_| port - 1)
    }

    /// Responds to a reconciliation message from a member's applied state.
    pub(super) fn compare(&self, member: usize, message: &[u8], wall: WallTime) -> Compared {
        let published = &self.states[self.members[member].applied];
        Compared {
            version: self.version(member),
            head: self.head(member, wall),
            message: items(published).answer(message).unwrap(),
        }
    }

    /// Returns those of `ids` that a member considers published.
    pub(super) fn entries(&self, member: usize, ids: &[EntryId]) -> Vec<EntryId> {
        let published = &self.states[self.members[member].applied];
        ids.iter().copied().filter(|id| published.contains(&sequence_of(id))).collect()
    }
}
