//! Tracks the replicas of one block during an upload, and selects the next targets.
//!
//! It only selects targets; [`super::Upload`] sends the requests.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::invariant::{BrokenInvariant, guard};
use protocol_base::limits::{PUT_ATTEMPTS_MAX, PUT_RETRY_PAUSE};
use protocol_base::topology::ReplicaCount;
use protocol_base::{Cid, Fault, Instant, Kind, PeerId};

use super::candidate::{Candidate, ZoneIndex};
use super::{Margin, NeededWrite};

/// The write settings that apply to every block of an upload.
#[derive(Clone, Copy, Debug)]
pub(super) struct WritePolicy {
    pub replicas: ReplicaCount,
    pub request_timeout: Duration,
    pub bugs: Bugs,
}

/// Peers that recently failed in this upload, with the time until which they are a last resort.
pub(super) type AvoidedPeers = BTreeMap<PeerId, Instant>;

/// The reason that a write to a peer failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PutFailure {
    Refused(Kind),
    TimedOut,
}

/// A busy peer is alive and should recover soon, so its replica is worth waiting for.
const BUSY: PutFailure = PutFailure::Refused(Kind::Busy);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PutState {
    Untried,
    Pending {
        since: Instant,
    },
    Stored,
    /// `retry_at` is the earliest retry, or `None` if the peer must not be retried.
    Failed {
        cause: PutFailure,
        retry_at: Option<Instant>,
    },
}

#[derive(Clone, Copy, Debug)]
struct PutSlot {
    candidate: Candidate,
    state: PutState,
    attempts: u8,
    first_sent: Option<Instant>,
    /// Whether a put is unanswered. A response still counts after the timeout.
    outstanding: bool,
}

/// The write state of one block on each of its candidates.
#[derive(Debug)]
pub(super) struct BlockReplicas {
    pub bytes_len: u32,
    /// When the block became durable and started waiting only for its remaining replicas.
    pub late_since: Option<Instant>,
    slots: Vec<PutSlot>,
    /// Duplicate acknowledgements, which count only under [`Bug::CountTwice`].
    duplicate_acks: usize,
    /// Whether one replica is a write quorum, because the only other candidate is offline.
    is_degraded: bool,
}

impl BlockReplicas {
    /// Returns the state of a block with no puts sent. `candidates` are distinct peers, best first.
    pub(super) fn new(bytes_len: u32, candidates: Vec<Candidate>) -> Self {
        let slot = |candidate| PutSlot {
            candidate,
            state: PutState::Untried,
            attempts: 0,
            first_sent: None,
            outstanding: false,
        };
        Self {
            bytes_len,
            late_since: None,
            slots: candidates.into_iter().map(slot).collect(),
            duplicate_acks: 0,
            is_degraded: false,
        }
    }

    /// Records that `peer` stored the block durably. Returns false if it is not a candidate.
    pub(super) fn stored(&mut self, peer: PeerId) -> bool {
        let Some(slot) = self.slots.iter_mut().find(|slot| slot.candidate.peer == peer) else {
            return false;
        };
        slot.outstanding = false;
        if slot.state == PutState::Stored {
            self.duplicate_acks += 1;
        }
        slot.state = PutState::Stored;
        true
    }

    /// Records a failed put. Returns false if none was outstanding at `peer`.
    pub(super) fn failed(&mut self, now: Instant, peer: PeerId, kind: Kind) -> bool {
        let Some(slot) = self.slots.iter_mut().find(|slot| slot.candidate.peer == peer) else {
            return false;
        };
        let was_outstanding = core::mem::take(&mut slot.outstanding);
        if !was_outstanding {
            return false;
        }
        // A failed duplicate put does not undo an earlier success.
        if slot.state == PutState::Stored {
            return true;
        }
        let may_retry = match kind {
            Kind::Busy | Kind::Unavailable | Kind::Corrupt | Kind::Internal => {
                slot.attempts < PUT_ATTEMPTS_MAX
            }
            Kind::NotFound
            | Kind::Conflict
            | Kind::Precondition
            | Kind::Invalid
            | Kind::Denied
            | Kind::Full => false,
        };
        let pause = PUT_RETRY_PAUSE * 4u32.pow(u32::from(slot.attempts.saturating_sub(1)));
        slot.state = PutState::Failed {
            cause: PutFailure::Refused(kind),
            retry_at: may_retry.then(|| now.after(pause)),
        };
        true
    }

    /// Marks `peer` as offline. Returns whether a put to it was outstanding.
    pub(super) fn lost(&mut self, now: Instant, peer: PeerId) -> bool {
        for slot in self.slots.iter_mut().filter(|slot| slot.candidate.peer == peer) {
            slot.candidate.usable = false;
        }
        self.failed(now, peer, Kind::Unavailable)
    }

    /// Gives up on `offline` and accepts one replica, if the block has exactly one other candidate.
    pub(super) fn degrade(&mut self, offline: PeerId) {
        if self.slots.len() != 2 {
            return;
        }
        for slot in &mut self.slots {
            if slot.candidate.peer == offline && slot.state != PutState::Stored {
                let cause = PutFailure::Refused(Kind::Unavailable);
                slot.state = PutState::Failed { cause, retry_at: None };
                slot.outstanding = false;
                self.is_degraded = true;
            }
        }
    }

    const fn quorum(&self, rule: &WritePolicy) -> usize {
        if self.is_degraded { 1 } else { rule.replicas.write_quorum() }
    }

    /// Fails the puts that have timed out, and appends their peers to `overdue`.
    pub(super) fn expire(&mut self, now: Instant, timeout: Duration, overdue: &mut Vec<PeerId>) {
        for slot in &mut self.slots {
            let PutState::Pending { since } = slot.state else { continue };
            if since.after(timeout) <= now {
                let may_retry = slot.attempts < PUT_ATTEMPTS_MAX;
                slot.state = PutState::Failed {
                    cause: PutFailure::TimedOut,
                    retry_at: may_retry.then_some(now),
                };
                overdue.push(slot.candidate.peer);
            }
        }
    }

    /// Returns the pending write to `peer`, if no other peer can take its place in the write quorum
    /// or if it would add a zone.
    pub(super) fn needed_write(
        &self,
        now: Instant,
        peer: PeerId,
        rule: &WritePolicy,
    ) -> Option<NeededWrite> {
        let slot = self.slots.iter().find(|slot| slot.candidate.peer == peer)?;
        if self.late_since.is_some() || !matches!(slot.state, PutState::Pending { .. }) {
            return None;
        }
        let possible = self.slots.iter().filter(|other| match other.state {
            PutState::Stored | PutState::Pending { .. } => true,
            PutState::Untried => other.candidate.usable,
            PutState::Failed { retry_at, .. } => other.candidate.usable && retry_at.is_some(),
        });
        let is_for_quorum = possible.count() <= self.quorum(rule);
        let zones = self.stored_zones();
        let adds_zone = !zones.is_empty() && !zones.contains(&slot.candidate.zone);
        let waited = now.since(slot.first_sent?);
        (is_for_quorum || adds_zone).then_some(NeededWrite { peer, is_for_quorum, waited })
    }

    /// Restarts the timeout of each overdue write that is needed and that `waits` accepts.
    pub(super) fn extend_timeouts(
        &mut self,
        now: Instant,
        rule: &WritePolicy,
        waits: &impl Fn(NeededWrite) -> bool,
    ) {
        for index in 0..self.slots.len() {
            let PutSlot { candidate, state, .. } = self.slots[index];
            if matches!(state, PutState::Pending { since } if since.after(rule.request_timeout) <= now)
                && self.needed_write(now, candidate.peer, rule).is_some_and(waits)
            {
                self.slots[index].state = PutState::Pending { since: now };
            }
        }
    }

    /// Returns the zone of each stored replica.
    fn stored_zones(&self) -> Vec<ZoneIndex> {
        let stored = self.slots.iter().filter(|slot| slot.state == PutState::Stored);
        stored.map(|slot| slot.candidate.zone).collect()
    }

    pub(super) fn margin(&self) -> Margin {
        Margin::of(self.stored_zones(), 1)
    }

    /// Stops retrying busy peers, for a block that is stalling the upload.
    pub(super) fn give_up_busy(&mut self) {
        for slot in &mut self.slots {
            if let PutState::Failed { cause: BUSY, retry_at } = &mut slot.state {
                *retry_at = None;
            }
        }
    }

    /// Selects the peers to write to now, marks them pending and appends them to `targets`.
    pub(super) fn choose(
        &mut self,
        now: Instant,
        rule: &WritePolicy,
        avoided: &AvoidedPeers,
        targets: &mut Vec<PeerId>,
    ) {
        let wanted = rule.replicas.get();
        loop {
            let pending = self.pending_count();
            let live = self.counted(rule) + pending;
            // If the stored replicas span too few zones and none is pending, add one in another
            // zone.
            let zones_short = pending == 0 && !self.is_durable(now, rule, avoided);
            if live >= wanted && !zones_short {
                return;
            }
            let last_resort = live < self.quorum(rule);
            if rule.bugs.has(Bug::CountTwice)
                && let Some(peer) = self.repeat()
            {
                targets.push(peer);
                continue;
            }
            let Some(index) = self.next_target(now, avoided, last_resort) else { return };
            let slot = &mut self.slots[index];
            slot.state = PutState::Pending { since: now };
            slot.attempts += 1;
            slot.first_sent.get_or_insert(now);
            slot.outstanding = true;
            targets.push(slot.candidate.peer);
        }
    }

    /// Returns the next slot to write to: an eligible peer, or else a busy one that is due for a
    /// retry. As a last resort, it takes a dead or avoided peer, then one that failed. At each step
    /// it prefers a zone without a replica.
    fn next_target(
        &self,
        now: Instant,
        avoided: &AvoidedPeers,
        last_resort: bool,
    ) -> Option<usize> {
        let covered: BTreeSet<ZoneIndex> = self
            .slots
            .iter()
            .filter(|slot| matches!(slot.state, PutState::Stored | PutState::Pending { .. }))
            .map(|slot| slot.candidate.zone)
            .collect();
        let first = |fits: &dyn Fn(&PutSlot) -> bool| {
            let elsewhere = |slot: &PutSlot| fits(slot) && !covered.contains(&slot.candidate.zone);
            self.slots.iter().position(elsewhere).or_else(|| self.slots.iter().position(fits))
        };
        let eligible = first(&|slot| slot.is_eligible(now, avoided))
            .or_else(|| first(&|slot| slot.busy_until().is_some_and(|until| until <= now)));
        if !last_resort {
            return eligible;
        }
        eligible.or_else(|| first(&|slot| slot.state == PutState::Untried)).or_else(|| {
            first(&|slot| match slot.state {
                PutState::Failed { retry_at: Some(at), .. } => at <= now,
                PutState::Failed { retry_at: None, .. }
                | PutState::Untried
                | PutState::Pending { .. }
                | PutState::Stored => false,
            })
        })
    }

    /// Returns whether a write quorum of peers holds the block, in distinct zones as far as zones
    /// are available. A zone is available while one of its peers has the block, has a put pending
    /// or could still be tried.
    pub(super) fn is_durable(
        &self,
        now: Instant,
        rule: &WritePolicy,
        avoided: &AvoidedPeers,
    ) -> bool {
        let quorum = self.quorum(rule);
        if rule.bugs.has(Bug::CountTwice) {
            return self.counted(rule) >= quorum;
        }
        if self.stored_count() < quorum {
            return false;
        }
        let mut zones_stored = BTreeSet::new();
        let mut zones_left = BTreeSet::new();
        for slot in &self.slots {
            let zone = slot.candidate.zone;
            match slot.state {
                PutState::Stored => {
                    zones_stored.insert(zone);
                    zones_left.insert(zone);
                }
                PutState::Pending { .. } => {
                    zones_left.insert(zone);
                }
                PutState::Untried if slot.is_eligible(now, avoided) => {
                    zones_left.insert(zone);
                }
                PutState::Failed { .. } if slot.busy_until().is_some() => {
                    zones_left.insert(zone);
                }
                PutState::Untried | PutState::Failed { .. } => {}
            }
        }
        zones_stored.len() >= quorum.min(zones_left.len())
    }

    /// Asserts what the acknowledgement of a block promises.
    pub(super) fn guard_quorum(&self, rule: &WritePolicy) -> Result<(), BrokenInvariant> {
        let holders: BTreeSet<PeerId> = self.stored_peers().collect();
        let has_quorum = holders.len() >= rule.replicas.write_quorum();
        guard(
            has_quorum || (self.is_degraded && self.slots.len() == 2 && !holders.is_empty()),
            "an acknowledged block has a write quorum of distinct peers",
        )
    }

    /// Returns whether a write quorum holds the block, and no put is expected except to `peers`.
    pub(super) fn awaits_only(&self, peers: &[PeerId], rule: &WritePolicy) -> bool {
        let mut awaited = self.slots.iter().filter(|slot| {
            matches!(slot.state, PutState::Pending { .. }) || slot.busy_until().is_some()
        });
        self.stored_count() >= self.quorum(rule)
            && awaited.all(|slot| peers.contains(&slot.candidate.peer))
    }

    /// Returns whether a durable block expects no more replicas. Call it after [`BlockReplicas::choose`].
    pub(super) fn is_settled(&self, rule: &WritePolicy) -> bool {
        let waits = self.pending_count() > 0 || self.busy_until().next().is_some();
        self.counted(rule) >= rule.replicas.get() || !waits
    }

    /// Returns whether the write quorum can no longer be reached.
    pub(super) fn is_quorum_impossible(&self, rule: &WritePolicy) -> bool {
        let possible = self.slots.iter().filter(|slot| match slot.state {
            PutState::Untried | PutState::Pending { .. } | PutState::Stored => true,
            PutState::Failed { retry_at, .. } => retry_at.is_some(),
        });
        possible.count() < self.quorum(rule)
    }

    /// Returns the next timeout or retry.
    pub(super) fn next_deadline(&self, rule: &WritePolicy) -> Option<Instant> {
        let live = self.counted(rule) + self.pending_count();
        let waits_to_retry = live < self.quorum(rule);
        let deadline = |slot: &PutSlot| match slot.state {
            PutState::Pending { since } => Some(since.after(rule.request_timeout)),
            PutState::Failed { retry_at, .. } if waits_to_retry => retry_at,
            PutState::Failed { .. } | PutState::Untried | PutState::Stored => None,
        };
        // Busy peers are not retried while enough other puts are pending.
        let waits_for_busy = live < rule.replicas.get() || self.pending_count() == 0;
        let busy = self.busy_until().filter(|_| waits_for_busy);
        self.slots.iter().filter_map(deadline).chain(busy).min()
    }

    /// Returns the retry time of each busy peer.
    fn busy_until(&self) -> impl Iterator<Item = Instant> {
        self.slots.iter().filter_map(PutSlot::busy_until)
    }

    /// Returns the number of peers that hold the block.
    pub(super) fn stored_count(&self) -> usize {
        self.stored_peers().count()
    }

    /// Returns the peers that hold the block.
    pub(super) fn stored_peers(&self) -> impl Iterator<Item = PeerId> + '_ {
        let stored = self.slots.iter().filter(|slot| slot.state == PutState::Stored);
        stored.map(|slot| slot.candidate.peer)
    }

    /// Returns the replica count used for decisions, which an injected bug can inflate.
    fn counted(&self, rule: &WritePolicy) -> usize {
        let repeated = if rule.bugs.has(Bug::CountTwice) { self.duplicate_acks } else { 0 };
        self.stored_count() + repeated
    }

    /// Part of [`Bug::CountTwice`]: replaces a failed target with a peer that already has the
    /// block. Without this second put, a caller that matches responses to requests would hide the
    /// bug.
    fn repeat(&mut self) -> Option<PeerId> {
        let has_failed = |slot: &PutSlot| matches!(slot.state, PutState::Failed { .. });
        if !self.slots.iter().any(has_failed) {
            return None;
        }
        let is_idle = |slot: &&mut PutSlot| slot.state == PutState::Stored && !slot.outstanding;
        let slot = self.slots.iter_mut().find(is_idle)?;
        slot.outstanding = true;
        Some(slot.candidate.peer)
    }

    fn pending_count(&self) -> usize {
        self.slots.iter().filter(|slot| matches!(slot.state, PutState::Pending { .. })).count()
    }

    /// Returns the peers with an unanswered put, even if it has timed out.
    pub(super) fn outstanding(&self) -> impl Iterator<Item = PeerId> + '_ {
        self.slots.iter().filter(|slot| slot.outstanding).map(|slot| slot.candidate.peer)
    }

    /// Returns the user-facing error for a block that missed its write quorum.
    pub(super) fn fault(&self, cid: Cid, rule: &WritePolicy) -> Fault {
        let count = |wanted: PutFailure| {
            let has = |slot: &&PutSlot| matches!(slot.state, PutState::Failed { cause, .. } if cause == wanted);
            self.slots.iter().filter(has).count()
        };
        let quorum = self.quorum(rule);
        let full = count(PutFailure::Refused(Kind::Full));
        let mut responses = vec![format!("{} stored it", self.stored_count())];
        for kind in Kind::ALL {
            let refused = count(PutFailure::Refused(kind));
            if refused > 0 {
                responses.push(format!("{refused} returned {kind}"));
            }
        }
        let timed_out = count(PutFailure::TimedOut);
        if timed_out > 0 {
            responses.push(format!("{timed_out} timed out"));
        }
        let responses = responses.join(", ");
        let known = self.slots.len();
        if full > 0 {
            let detail = format!(
                "not enough space: block {cid} needs {quorum} peers ({known} known: {responses}); \
                 free space or add a peer"
            );
            return Fault::new(Kind::Full, detail);
        }
        let advice = match count(PutFailure::Refused(Kind::Internal)) {
            0 => "",
            _ => "; a disk may have failed, so run `shoal doctor`",
        };
        let detail = format!(
            "no write quorum: block {cid} needs {quorum} peers ({known} known: {responses}); nothing was acknowledged{advice}"
        );
        let retry_after =
            Some(rule.request_timeout.min(protocol_base::limits::BLOCK_REQUEST_TIMEOUT));
        Fault { kind: Kind::Unavailable, detail, retry_after }
    }
}

impl PutSlot {
    /// Returns when to retry this peer, if it was busy and has attempts left.
    fn busy_until(&self) -> Option<Instant> {
        match self.state {
            PutState::Failed { cause: BUSY, retry_at } => retry_at,
            PutState::Failed { .. }
            | PutState::Untried
            | PutState::Pending { .. }
            | PutState::Stored => None,
        }
    }

    /// Returns whether this peer is untried, alive and not being avoided.
    fn is_eligible(&self, now: Instant, avoided: &AvoidedPeers) -> bool {
        self.state == PutState::Untried
            && self.candidate.usable
            && avoided.get(&self.candidate.peer).is_none_or(|until| *until <= now)
    }
}
