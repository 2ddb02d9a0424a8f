//! Decides from whom a mirror fetches each block of a public folder, so that the origin sends it once.
//!
//! A *mirror* is a peer that imports a folder for a follow that publishes it to everyone. All mirrors
//! work through the files in the same order, and keep asking each other about the blocks that they want.
//!
//! 1. A block that another mirror has stored comes from that mirror.
//! 2. A block that another mirror is fetching from the origin is waited for.
//! 3. Any other block comes from the origin. The mirrors rank themselves by a hash of the block, and
//!    each waits for those before it, so two rarely ask for the same one.
//!
//! Nothing that a mirror says is trusted. The caller verifies every block, and each wait ends after
//! [`Swarm::timeout`]. A mirror that fails is left alone for longer each time.

mod mirror;
#[cfg(test)]
mod tests;

use core::cmp::Reverse;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use protocol_base::{Cid, Codec, Instant, PeerId};

use self::mirror::Mirror;
use super::mirror_message::{
    BLOCKS_MAX, BlockState, FILES_MAX, FileState, MIRRORS_MAX, WantedFile,
};
use crate::catalog::ProviderKey;

/// Blocks in flight, shared equally by the origin and the useful mirrors.
const IN_FLIGHT_MAX: usize = 24;
/// Blocks in flight from one supplier at the least, and until it has delivered one.
const IN_FLIGHT_MIN: usize = 2;
/// A slow request is hedged with another, up to this many.
const REQUESTS_PER_BLOCK_MAX: usize = 3;
/// No block is requested while this many wait to be stored.
const UNSTORED_MAX: usize = 16;
/// The blocks of one file that are offered to others. Each takes about 60 bytes.
const OFFERED_MAX: usize = 1 << 18;

/// How long a mirror waits for each one that ranks before it to request a block.
const TURN: Duration = Duration::from_secs(2);
const TIMEOUT_MIN: Duration = Duration::from_secs(5);
const TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// Who is asked for a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Supplier {
    /// The origin, or a cluster that lists the complete file.
    Origin,
    Mirror(PeerId),
}

/// How a request for a block ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attempt {
    Verified,
    Failed,
    Corrupt,
}

#[derive(Debug)]
struct Want<T> {
    root: Cid,
    cid: Cid,
    waiter: T,
    since: Instant,
    /// The mirrors that say that they have the block, and when one first did.
    holders: BTreeSet<PeerId>,
    held_at: Option<Instant>,
    /// The mirrors that say that the block is coming, and when one first did.
    claimants: BTreeSet<PeerId>,
    claimed_at: Option<Instant>,
    /// The running requests, and when each began.
    requests: BTreeMap<Supplier, Instant>,
    is_delivered: bool,
}

/// A file that this peer is importing.
#[derive(Debug, Default)]
struct OpenFile {
    imports: usize,
    /// The digests of the blocks that were fetched for it and are stored.
    offered: BTreeSet<[u8; 32]>,
}

/// The order in which the origin is asked for blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    /// Its mirror is slow, and the file waits for it.
    Stalled(u64),
    Own(u64),
    /// Its rank. The last is taken first, because the mirror whose turn it was works from the first.
    Spare(usize, Reverse<u64>),
    /// Other mirrors have it or claim it, but have not delivered in time.
    Overdue(u64),
}

/// One peer's part in the swarm of one folder. `T` wakes the task that waits for a block.
#[derive(Debug)]
pub struct Swarm<T> {
    own: PeerId,
    files: BTreeMap<Cid, OpenFile>,
    /// By id, which grows. The imports' windows bound their number.
    wants: BTreeMap<u64, Want<T>>,
    last_id: u64,
    mirrors: BTreeMap<PeerId, Mirror>,
    origin_deliveries: usize,
    is_origin_silent: bool,
    /// A moving average of the time that a block takes.
    block_time: Duration,
}

impl<T: Clone> Swarm<T> {
    #[must_use]
    pub const fn new(own: PeerId) -> Self {
        Self {
            own,
            files: BTreeMap::new(),
            wants: BTreeMap::new(),
            last_id: 0,
            mirrors: BTreeMap::new(),
            origin_deliveries: 0,
            is_origin_silent: false,
            block_time: Duration::ZERO,
        }
    }

    /// Adds a mirror's address. In a full swarm, it takes the place of one that has been of no use.
    pub fn meet(&mut self, peer: PeerId, address: String) {
        if !self.mirrors.contains_key(&peer) && self.mirrors.len() >= MIRRORS_MAX {
            let idle = self.mirrors.iter().filter(|(_, it)| it.is_replaceable());
            let Some((&worst, _)) = idle.max_by_key(|(_, it)| it.failures) else { return };
            self.mirrors.remove(&worst);
            for want in self.wants.values_mut() {
                want.holders.remove(&worst);
                want.claimants.remove(&worst);
            }
        }
        self.mirrors.entry(peer).or_default().add_address(address);
    }

    #[must_use]
    pub fn addresses(&self, peer: PeerId) -> Vec<String> {
        self.mirrors.get(&peer).map(|it| it.addresses.clone()).unwrap_or_default()
    }

    pub fn open(&mut self, root: Cid) {
        self.files.entry(root).or_default().imports += 1;
    }

    pub fn close(&mut self, root: Cid) {
        self.files.entry(root).and_modify(|file| file.imports -= 1);
        self.files.retain(|_, file| file.imports > 0);
    }

    /// Offers a block of an open file, which was fetched from another cluster and is now stored.
    pub fn offer(&mut self, root: Cid, cid: Cid) {
        if let Some(file) = self.files.get_mut(&root).filter(|it| it.offered.len() < OFFERED_MAX) {
            file.offered.insert(*cid.digest());
        }
    }

    /// Returns `None` unless the file is open.
    #[must_use]
    pub fn offers(&self, root: Cid, cid: Cid) -> Option<bool> {
        Some(self.files.get(&root)?.offered.contains(cid.digest()))
    }

    /// Describes a file that is not complete here to another mirror.
    #[must_use]
    pub fn state_of(&self, (root, blocks): &WantedFile) -> FileState {
        let Some(file) = self.files.get(root) else { return FileState::Missing };
        let coming = self.wants.values().filter(|it| {
            it.root == *root && (it.is_delivered || it.requests.contains_key(&Supplier::Origin))
        });
        let coming = BTreeSet::from_iter(coming.map(|it| prefix_of(it.cid)));
        let state = |prefix: &[u8; 4]| {
            let first: [u8; 32] = core::array::from_fn(|at| prefix.get(at).copied().unwrap_or(0));
            match file.offered.range(first..).next() {
                Some(digest) if digest.starts_with(prefix) => BlockState::Stored,
                _ if coming.contains(prefix) => BlockState::Coming,
                _ => BlockState::Missing,
            }
        };
        FileState::Partial(blocks.iter().map(state).collect())
    }

    /// Adds a block of an open file, and returns its id.
    pub fn want(&mut self, root: Cid, cid: Cid, waiter: T, now: Instant) -> u64 {
        self.last_id += 1;
        let (holders, claimants, requests) = Default::default();
        let want = Want {
            root,
            cid,
            waiter,
            since: now,
            holders,
            held_at: None,
            claimants,
            claimed_at: None,
            requests,
            is_delivered: false,
        };
        self.wants.insert(self.last_id, want);
        self.last_id
    }

    /// Removes a block that is stored or no longer wanted.
    pub fn forget(&mut self, id: u64) {
        self.wants.remove(&id);
    }

    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.wants.is_empty()
    }

    /// Returns the mirrors to ask now, and about what. Each response goes to [`Self::on_answer`].
    pub fn questions(&mut self, now: Instant) -> Vec<(PeerId, Vec<WantedFile>)> {
        let mut ids = BTreeMap::<Cid, Vec<u64>>::new();
        for (id, want) in self.wants.iter().filter(|(_, it)| !it.is_delivered).take(BLOCKS_MAX) {
            if ids.len() < FILES_MAX || ids.contains_key(&want.root) {
                ids.entry(want.root).or_default().push(*id);
            }
        }
        let Some(newest) = ids.values().flatten().copied().max() else { return Vec::new() };
        let mut questions = Vec::new();
        for (peer, mirror) in self.mirrors.iter_mut().filter(|(_, it)| it.is_due(newest, now)) {
            mirror.ask(ids.values().cloned().collect(), now);
            let prefixes =
                |ids: &Vec<u64>| ids.iter().map(|id| prefix_of(self.wants[id].cid)).collect();
            questions.push((*peer, ids.iter().map(|(root, ids)| (*root, prefixes(ids))).collect()));
        }
        questions
    }

    /// Takes a mirror's answer, or `None` if it gave none.
    pub fn on_answer(&mut self, peer: PeerId, answer: Option<Vec<FileState>>, now: Instant) {
        let Some(mirror) = self.mirrors.get_mut(&peer) else { return };
        for (ids, file) in mirror.take_answer(answer, now) {
            for (at, id) in ids.iter().enumerate() {
                let Some(want) = self.wants.get_mut(id) else { continue };
                want.holders.remove(&peer);
                want.claimants.remove(&peer);
                let state = match &file {
                    FileState::Missing => None,
                    FileState::Complete => Some(BlockState::Stored),
                    FileState::Partial(blocks) => blocks.get(at).copied(),
                };
                if state == Some(BlockState::Stored) {
                    want.holders.insert(peer);
                    want.held_at.get_or_insert(now);
                } else if state == Some(BlockState::Coming) {
                    want.claimants.insert(peer);
                    want.claimed_at.get_or_insert(now);
                }
            }
        }
    }

    /// Records the end of a request. Returns whether a mirror may still deliver the block.
    pub fn on_attempt(&mut self, id: u64, supplier: Supplier, end: Attempt, now: Instant) -> bool {
        let timeout = self.timeout();
        let Some(want) = self.wants.get_mut(&id) else { return false };
        let started = want.requests.remove(&supplier).unwrap_or(now);
        match supplier {
            Supplier::Origin => {
                self.is_origin_silent = end != Attempt::Verified;
                self.origin_deliveries += usize::from(end == Attempt::Verified);
            }
            Supplier::Mirror(peer) => {
                want.holders.remove(&peer);
                self.mirrors.entry(peer).and_modify(|it| it.record(end, now));
            }
        }
        if end == Attempt::Verified {
            want.is_delivered = true;
            self.block_time = (self.block_time * 7 + now.since(started).min(TIMEOUT_MAX)) / 8;
            let overtaken = core::mem::take(&mut want.requests).into_iter();
            for (slow, _) in overtaken.filter(|(_, at)| now.since(*at) >= timeout) {
                match slow {
                    Supplier::Origin => self.is_origin_silent = true,
                    Supplier::Mirror(peer) => {
                        _ = self.mirrors.entry(peer).and_modify(|it| it.stall(now))
                    }
                }
            }
        }
        !want.requests.is_empty() || want.holders.iter().any(|it| self.mirrors[it].is_usable(now))
    }

    /// How long a request, or the wait for another mirror, may take before someone else is asked.
    fn timeout(&self) -> Duration {
        (self.block_time * 3).clamp(TIMEOUT_MIN, TIMEOUT_MAX)
    }

    /// Returns the requests to send. Call it after every change, and periodically while blocks are wanted.
    /// Cost: O(blocks · mirrors).
    pub fn requests(&mut self, now: Instant) -> Vec<(T, Supplier)> {
        if self.wants.values().filter(|it| it.is_delivered).count() >= UNSTORED_MAX {
            return Vec::new();
        }
        let mut loads = BTreeMap::<Supplier, usize>::new();
        for supplier in self.wants.values().flat_map(|it| it.requests.keys()) {
            *loads.entry(*supplier).or_default() += 1;
        }
        let useful = self.mirrors.values().filter(|it| it.is_usable(now) && it.has_any).count();
        let share = (IN_FLIGHT_MAX / (useful + 1)).max(IN_FLIGHT_MIN);
        let limit = |deliveries: usize| share.min(IN_FLIGHT_MIN + deliveries);
        let room = limit(self.origin_deliveries)
            .saturating_sub(loads.get(&Supplier::Origin).copied().unwrap_or(0));
        let (mut chosen, mut for_origin) = (Vec::new(), Vec::new());
        for (id, want) in self.wants.iter().filter(|(_, it)| self.needs_request(it, now)) {
            let holders = want.holders.iter().filter_map(|peer| {
                let (supplier, mirror) = (Supplier::Mirror(*peer), &self.mirrors[peer]);
                let load = loads.get(&supplier).copied().unwrap_or(0);
                (mirror.is_usable(now)
                    && load < limit(mirror.deliveries)
                    && !want.requests.contains_key(&supplier))
                .then(|| (load, ProviderKey(*want.cid.digest()).rank(*peer), supplier))
            });
            if let Some((.., supplier)) = holders.min() {
                *loads.entry(supplier).or_default() += 1;
                chosen.push((*id, supplier));
            } else if want.requests.contains_key(&Supplier::Origin) {
                continue;
            } else if want.cid.codec() != Codec::Raw {
                // A node is small, and the blocks below it wait for it.
                chosen.push((*id, Supplier::Origin));
            } else if room > 0 {
                for_origin.extend(self.urgency(*id, want, now).map(|urgency| (urgency, *id)));
            }
        }
        for_origin.sort_unstable();
        for (urgency, id) in for_origin.into_iter().take(room) {
            chosen.push((id, Supplier::Origin));
            for peer in self.wants[&id].claimants.iter().filter(|_| urgency == Urgency::Overdue(id))
            {
                self.mirrors.entry(*peer).and_modify(|it| it.doubt(now));
            }
        }
        let begin = |(id, supplier)| {
            let want = self.wants.get_mut(&id)?;
            want.requests.insert(supplier, now);
            Some((want.waiter.clone(), supplier))
        };
        chosen.into_iter().filter_map(begin).collect()
    }

    fn needs_request(&self, want: &Want<T>, now: Instant) -> bool {
        let is_slow = |(supplier, at): (&Supplier, &Instant)| {
            now.since(*at) >= self.timeout()
                || (*supplier == Supplier::Origin && self.is_origin_silent)
        };
        !want.is_delivered
            && want.requests.len() < REQUESTS_PER_BLOCK_MAX
            && want.requests.iter().all(is_slow)
    }

    /// Returns `None` while the origin should not be asked for a leaf.
    fn urgency(&self, id: u64, want: &Want<T>, now: Instant) -> Option<Urgency> {
        let overdue = |at: Option<Instant>| {
            at.filter(|at| now.since(*at) >= self.timeout()).map(|_| Urgency::Overdue(id))
        };
        let age = now.since(want.since);
        if !want.requests.is_empty() {
            return Some(Urgency::Stalled(id));
        } else if want.holders.iter().any(|it| self.mirrors[it].is_usable(now)) {
            return overdue(want.held_at);
        } else if want.claimants.iter().any(|it| self.mirrors[it].is_believed(now)) {
            return overdue(want.claimed_at);
        } else if age < TURN && self.mirrors.values().any(|it| it.is_awaited(id, now)) {
            return None;
        }
        let key = ProviderKey(*want.cid.digest());
        let own = key.rank(self.own);
        let rivals = self.mirrors.iter().filter(|(_, it)| it.is_fetching && it.is_believed(now));
        match rivals.filter(|(peer, _)| key.rank(**peer) < own).count() {
            0 => Some(Urgency::Own(id)),
            rank => {
                let turn = TURN.saturating_mul(u32::try_from(rank).unwrap_or(u32::MAX));
                (age >= turn.min(self.timeout())).then_some(Urgency::Spare(rank, Reverse(id)))
            }
        }
    }
}

fn prefix_of(cid: Cid) -> [u8; 4] {
    core::array::from_fn(|at| cid.digest()[at])
}
