//! Tracks the replicas of one block during a download, and decides which to try next.
//!
//! [`super::Download`] sends the requests, and [`super::latency`] ranks the replicas by latency.

use protocol_base::limits::{
    BUSY_PAUSE, BUSY_RETRIES_MAX, CANDIDATES_MAX, HOLDER_ROUND_PAUSE, HOLDER_ROUNDS_MAX,
};
use protocol_base::{Cid, Fault, Instant, Kind, PeerId, Prng};

use super::candidate::{Candidate, distinct};
use super::latency::LatencyTracker;
use super::requests::OpenRequests;

/// When no assigned replica is left, this many leading candidates are compared by latency.
const FALLBACK_CHOICES: usize = 4;

/// Hedged requests per block and pass.
const HEDGES_MAX: u8 = 3;

/// The state of one candidate in the current pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReadState {
    Untried,
    Asked {
        since: Instant,
    },
    /// The request timed out. A late response is still accepted.
    Overdue {
        since: Instant,
    },
    /// The peer responded `busy`, and may be retried at `until`.
    Busy {
        until: Instant,
    },
    Missing,
    Corrupt,
    Failed(Kind),
}

#[derive(Clone, Copy, Debug)]
struct ReadSlot {
    candidate: Candidate,
    state: ReadState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FetchStage {
    /// Waiting for the caller to supply candidates.
    Locating,
    Asking,
    /// Every candidate failed. Waiting for the caller to supply other holders.
    LocatingStray,
    /// Like [`FetchStage::Asking`], including the stray holders: peers outside the candidate list that have the block.
    AskingStray,
    /// The pass failed, and the next starts at `until`.
    Pausing {
        until: Instant,
    },
}

/// The next action for a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum FetchStep {
    /// Wait for an input or a deadline.
    Wait,
    Ask(PeerId),
    /// Start another pass by requesting fresh candidates.
    Locate,
    /// Request holders other than these.
    LocateStray(Vec<PeerId>),
    GiveUp(Fault),
}

/// The state of one block being fetched.
#[derive(Debug)]
pub(super) struct Fetch {
    /// The block's position in delivery order.
    pub order: u64,
    /// The expected size, which each request adds to its peer's load.
    pub bytes_expected: u64,
    /// The bytes that the block will deliver, over all its occurrences.
    pub bytes_reserved: u64,
    /// Occurrences in the object that are waiting for the block.
    pub occurrences: usize,
    /// Whether [`Fetch::step`] is due, after an event or until a replica has room.
    pub needs_step: bool,
    is_root: bool,
    stage: FetchStage,
    rounds: u8,
    busy_answers: u8,
    hedges: u8,
    slots: Vec<ReadSlot>,
    corrupt: Vec<PeerId>,
}

impl Fetch {
    /// Returns a fetch that is waiting for its candidates.
    pub(super) const fn new(order: u64, bytes_expected: u64, is_root: bool) -> Self {
        Self {
            order,
            bytes_expected,
            bytes_reserved: bytes_expected,
            occurrences: 1,
            needs_step: false,
            is_root,
            stage: FetchStage::Locating,
            rounds: 0,
            busy_answers: 0,
            hedges: 0,
            slots: Vec::new(),
            corrupt: Vec::new(),
        }
    }

    /// Adds another occurrence of the block, which delivers `bytes`.
    pub(super) const fn add_occurrence(&mut self, bytes: u64) {
        self.bytes_reserved = self.bytes_reserved.saturating_add(bytes);
        self.occurrences += 1;
    }

    /// Starts a pass with `candidates`, or adds stray holders to the current one. Ignored unless
    /// candidates were requested.
    pub(super) fn locate(&mut self, candidates: Vec<Candidate>) {
        match self.stage {
            FetchStage::Locating => {
                self.stage = FetchStage::Asking;
                self.rounds += 1;
            }
            FetchStage::LocatingStray => self.stage = FetchStage::AskingStray,
            FetchStage::Asking | FetchStage::AskingStray | FetchStage::Pausing { .. } => return,
        }
        self.busy_answers = 0;
        for candidate in distinct(candidates) {
            if self.slots.iter().any(|slot| slot.candidate.peer == candidate.peer) {
                continue;
            }
            // Reading a corrupt replica again would return the same bytes.
            let is_corrupt = self.corrupt.contains(&candidate.peer);
            let state = if is_corrupt { ReadState::Corrupt } else { ReadState::Untried };
            self.slots.push(ReadSlot { candidate, state });
        }
    }

    /// Discards the pass after its requests were cancelled.
    pub(super) fn forget(&mut self) {
        self.slots.clear();
        self.hedges = 0;
    }

    /// Discards the pass without counting it, and waits for candidates again.
    pub(super) fn restart(&mut self) {
        self.forget();
        self.stage = FetchStage::Locating;
        self.rounds = self.rounds.saturating_sub(1);
    }

    /// Returns when the open request to `peer` was sent, if there is one.
    pub(super) fn asked_since(&self, peer: PeerId) -> Option<Instant> {
        self.slots.iter().find(|slot| slot.candidate.peer == peer)?.open_since()
    }

    /// Returns the peers with an open request.
    pub(super) fn open(&self) -> impl Iterator<Item = PeerId> + '_ {
        self.slots.iter().filter(|slot| slot.open_since().is_some()).map(|slot| slot.candidate.peer)
    }

    /// Returns the peers with an open request that has not timed out.
    pub(super) fn pending(&self) -> impl Iterator<Item = PeerId> + '_ {
        let is_pending = |slot: &&ReadSlot| matches!(slot.state, ReadState::Asked { .. });
        self.slots.iter().filter(is_pending).map(|slot| slot.candidate.peer)
    }

    /// Returns the peers whose replica is corrupt.
    pub(super) fn corrupt(&self) -> &[PeerId] {
        &self.corrupt
    }

    /// Records that `peer` lacks the block. Returns whether another request is still pending.
    pub(super) fn missing(&mut self, peer: PeerId) -> bool {
        self.answer(peer, ReadState::Missing);
        self.asked().next().is_some()
    }

    /// Records that the replica on `peer` is corrupt.
    pub(super) fn corrupted(&mut self, peer: PeerId) {
        self.answer(peer, ReadState::Corrupt);
        if !self.corrupt.contains(&peer) {
            self.corrupt.push(peer);
        }
    }

    /// Records a failed request. Returns the retry time if the peer was busy and may be retried.
    pub(super) fn failed(&mut self, now: Instant, peer: PeerId, kind: Kind) -> Option<Instant> {
        if kind == Kind::Busy && self.busy_answers < BUSY_RETRIES_MAX {
            let until = now.after(BUSY_PAUSE * 2u32.pow(u32::from(self.busy_answers)));
            self.busy_answers += 1;
            self.answer(peer, ReadState::Busy { until });
            return Some(until);
        }
        self.answer(peer, ReadState::Failed(kind));
        None
    }

    /// Makes `peer` a last resort for the rest of the pass.
    pub(super) fn mark_offline(&mut self, peer: PeerId) {
        for slot in self.slots.iter_mut().filter(|slot| slot.candidate.peer == peer) {
            slot.candidate.usable = false;
        }
    }

    fn answer(&mut self, peer: PeerId, state: ReadState) {
        if let Some(slot) = self.slots.iter_mut().find(|slot| slot.candidate.peer == peer) {
            slot.state = state;
        }
    }

    /// Marks the requests older than `timeout` as overdue, and calls `late` with each peer.
    pub(super) fn expire(
        &mut self,
        now: Instant,
        timeout: core::time::Duration,
        mut late: impl FnMut(PeerId),
    ) {
        for slot in &mut self.slots {
            if let ReadState::Asked { since } = slot.state
                && since.after(timeout) <= now
            {
                slot.state = ReadState::Overdue { since };
                late(slot.candidate.peer);
            }
        }
    }

    /// Returns a peer to hedge with if the only pending request is slow. It can hedge again after a
    /// hedged request fails.
    pub(super) fn hedge(
        &mut self,
        now: Instant,
        local: Option<PeerId>,
        pace: &LatencyTracker,
        prng: &mut Prng,
    ) -> Option<PeerId> {
        if self.hedge_at(pace)? > now {
            return None;
        }
        let peers = self.choices(now, local, pace, Eligibility::Preferred);
        let peer = pace.better_of_two(now, &peers, prng)?;
        self.hedges += 1;
        self.answer(peer, ReadState::Asked { since: now });
        Some(peer)
    }

    fn hedge_at(&self, pace: &LatencyTracker) -> Option<Instant> {
        if self.hedges >= HEDGES_MAX || !pace.may_hedge() {
            return None;
        }
        let mut asked = self.asked();
        let (since, None) = (asked.next()?, asked.next()) else { return None };
        let spare_from = self.spares_from(pace).min()?;
        let slot = self.slots.iter().find(|slot| slot.state == ReadState::Asked { since })?;
        Some(pace.hedge_at(slot.candidate.peer, since).max(spare_from))
    }

    /// Returns the earliest request time of each live, untried candidate.
    fn spares_from(&self, pace: &LatencyTracker) -> impl Iterator<Item = Instant> {
        let spare = |slot: &&ReadSlot| slot.state == ReadState::Untried && slot.candidate.usable;
        self.slots.iter().filter(spare).map(|slot| pace.backoff_until(slot.candidate.peer))
    }

    /// Decides the next action, and marks a selected peer as requested.
    pub(super) fn step(
        &mut self,
        now: Instant,
        cid: Cid,
        local: Option<PeerId>,
        pace: &LatencyTracker,
        requests: &OpenRequests,
        prng: &mut Prng,
    ) -> FetchStep {
        self.needs_step = false;
        match self.stage {
            FetchStage::Locating | FetchStage::LocatingStray => return FetchStep::Wait,
            FetchStage::Pausing { until } if until > now => return FetchStep::Wait,
            FetchStage::Pausing { .. } => {
                self.stage = FetchStage::Locating;
                return FetchStep::Locate;
            }
            FetchStage::Asking | FetchStage::AskingStray => {}
        }
        if self.asked().next().is_some() {
            return FetchStep::Wait;
        }
        for eligibility in [Eligibility::Preferred, Eligibility::RetryBusy, Eligibility::LastResort]
        {
            // A busy peer is known to be alive, so wait for it before trying one that seems dead.
            if eligibility == Eligibility::LastResort
                && self.return_at(pace).is_some_and(|at| at > now)
            {
                return FetchStep::Wait;
            }
            let mut peers = self.choices(now, local, pace, eligibility);
            if peers.is_empty() {
                continue;
            }
            pace.keep_with_room(now, &mut peers, |peer| requests.is_full(peer));
            let Some(peer) = pace.better_of_two(now, &peers, prng) else {
                self.needs_step = true;
                return FetchStep::Wait;
            };
            self.answer(peer, ReadState::Asked { since: now });
            return FetchStep::Ask(peer);
        }
        // A full candidate list may have omitted a holder.
        if self.stage == FetchStage::Asking && self.slots.len() == CANDIDATES_MAX {
            self.stage = FetchStage::LocatingStray;
            return FetchStep::LocateStray(
                self.slots.iter().map(|slot| slot.candidate.peer).collect(),
            );
        }
        // If every candidate lacks the root, the object does not exist. Any other block must exist
        // and may be in the middle of a move, so it is retried.
        if self.rounds >= HOLDER_ROUNDS_MAX || (self.is_root && self.all_missing()) {
            return FetchStep::GiveUp(self.fault(cid));
        }
        let pause = HOLDER_ROUND_PAUSE * 2u32.pow(u32::from(self.rounds.saturating_sub(1)));
        self.stage = FetchStage::Pausing { until: now.after(pause) };
        FetchStep::Wait
    }

    /// Returns when [`Fetch::step`] or [`Fetch::expire`] next has work to do.
    pub(super) fn next_deadline(
        &self,
        timeout: core::time::Duration,
        pace: &LatencyTracker,
    ) -> Option<Instant> {
        match self.stage {
            FetchStage::Locating | FetchStage::LocatingStray => None,
            FetchStage::Pausing { until } => Some(until),
            FetchStage::Asking | FetchStage::AskingStray => match self.asked().min() {
                Some(since) => {
                    Some(since.after(timeout)).into_iter().chain(self.hedge_at(pace)).min()
                }
                None if self.needs_step => None,
                None => self.return_at(pace),
            },
        }
    }

    /// Returns when the first busy candidate may be retried, whichever block it was busy for.
    fn return_at(&self, pace: &LatencyTracker) -> Option<Instant> {
        self.slots.iter().filter_map(ReadSlot::busy_until).chain(self.spares_from(pace)).min()
    }

    /// Returns the send time of each request that has not timed out.
    fn asked(&self) -> impl Iterator<Item = Instant> + '_ {
        self.slots.iter().filter_map(|slot| match slot.state {
            ReadState::Asked { since } => Some(since),
            ReadState::Untried
            | ReadState::Overdue { .. }
            | ReadState::Busy { .. }
            | ReadState::Missing
            | ReadState::Corrupt
            | ReadState::Failed(_) => None,
        })
    }

    /// Returns the peers that the next request may go to.
    fn choices(
        &self,
        now: Instant,
        local: Option<PeerId>,
        pace: &LatencyTracker,
        eligibility: Eligibility,
    ) -> Vec<PeerId> {
        let fits = |slot: &&ReadSlot| {
            let peer = slot.candidate.peer;
            let usable = slot.candidate.usable;
            match eligibility {
                Eligibility::Preferred => {
                    slot.state == ReadState::Untried && usable && pace.backoff_until(peer) <= now
                }
                Eligibility::RetryBusy => slot.busy_until().is_some_and(|until| until <= now),
                Eligibility::LastResort => slot.state == ReadState::Untried,
            }
        };
        let fitting = || self.slots.iter().filter(fits).map(|slot| slot.candidate);
        // Prefer the local replica, unless the local disk is much slower than a remote one.
        let others = || {
            let others = fitting().filter(|fit| fit.belongs && Some(fit.peer) != local);
            others.map(|fit| fit.peer)
        };
        if let Some(local) = local.filter(|local| fitting().any(|fit| fit.peer == *local))
            && !pace.is_much_slower(now, local, others())
        {
            return vec![local];
        }
        let mut peers: Vec<PeerId> =
            fitting().filter(|fit| fit.belongs).map(|fit| fit.peer).collect();
        let zone_of = |peer: PeerId| {
            let slot = self.slots.iter().find(|slot| slot.candidate.peer == peer);
            slot.map(|slot| slot.candidate.zone)
        };
        let zone = local.and_then(zone_of);
        pace.keep_near(now, &mut peers, |peer| Some(peer) != local && zone_of(peer) == zone);
        if peers.is_empty() {
            peers = fitting().map(|fit| fit.peer).take(FALLBACK_CHOICES).collect();
        }
        peers
    }

    fn all_missing(&self) -> bool {
        !self.slots.is_empty() && self.slots.iter().all(|slot| slot.state == ReadState::Missing)
    }

    /// Returns the user-facing error for a block that no replica supplied.
    fn fault(&self, cid: Cid) -> Fault {
        let mut missing = 0usize;
        let mut corrupt = 0usize;
        let mut late = 0usize;
        let mut failed = 0usize;
        for slot in &self.slots {
            match slot.state {
                ReadState::Missing => missing += 1,
                ReadState::Corrupt => corrupt += 1,
                ReadState::Overdue { .. } | ReadState::Asked { .. } => late += 1,
                ReadState::Failed(_) | ReadState::Busy { .. } | ReadState::Untried => failed += 1,
            }
        }
        let known = self.slots.len();
        let detail = format!(
            "cannot read block {cid}: of {known} candidate peers, {missing} do not have it, {corrupt} have a corrupt copy, \
             {late} timed out, {failed} failed"
        );
        if self.all_missing() {
            return Fault::new(Kind::NotFound, detail);
        }
        if corrupt > 0 && missing + corrupt == known {
            return Fault::new(Kind::Corrupt, detail);
        }
        let detail = detail + "; start any peers that `shoal cluster status` shows as offline";
        Fault { kind: Kind::Unavailable, detail, retry_after: Some(HOLDER_ROUND_PAUSE) }
    }
}

/// The candidates that a selection may use.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Eligibility {
    /// Untried, alive and not busy.
    Preferred,
    /// Busy earlier, and due for a retry.
    RetryBusy,
    /// Untried, even if dead or busy.
    LastResort,
}

impl ReadSlot {
    const fn open_since(&self) -> Option<Instant> {
        match self.state {
            ReadState::Asked { since } | ReadState::Overdue { since } => Some(since),
            ReadState::Untried
            | ReadState::Busy { .. }
            | ReadState::Missing
            | ReadState::Corrupt
            | ReadState::Failed(_) => None,
        }
    }

    const fn busy_until(&self) -> Option<Instant> {
        match self.state {
            ReadState::Busy { until } => Some(until),
            ReadState::Untried
            | ReadState::Asked { .. }
            | ReadState::Overdue { .. }
            | ReadState::Missing
            | ReadState::Corrupt
            | ReadState::Failed(_) => None,
        }
    }
}
