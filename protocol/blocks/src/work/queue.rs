//! The work queue's state machine, which dispatches inputs and starts jobs.
//!
//! It combines this peer's jobs ([`JobTable`]), stolen jobs ([`StolenJobs`]), their execution order
//! ([`Ready`]) and the search for more work ([`Thief`]). A job gets a new token whenever its origin
//! leases it. The lease ends when the peer that runs it reports an outcome, when it expires, or when
//! this process exits.

use core::time::Duration;
use std::collections::BTreeMap;

use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::invariant::Invariant;
use protocol_base::limits::{WORK_NUMBERS_RESERVED, WORK_SLOTS_MAX};
use protocol_base::{Instant, PeerId, Prng, invariant};

use super::compare::Comparisons;
use super::grant::{SHARE_JOBS_MIN, Surplus, weight_of};
use super::hints::Hints;
use super::interface::{AffinityFn, Change, Input, Output, Policy};
use super::job::{JobId, Row, RowState, truncate_reason};
use super::load::{Load, RateMeter};
use super::message::{Done, LeaseId, Message, Outcome};
use super::ready::{Fraction, Ready};
use super::slots::Slots;
use super::steal::{FreeSlots, GrantId, Thief};
use super::stolen::StolenJobs;
use super::summary::StealStats;
use super::table::{IN_TABLE, JobTable, OwnJobState};
use super::waiters::Waiters;

/// How long new jobs accumulate before waiters get their shares. Dividing a whole burst gives
/// larger shares. Estimated to cover several jobs of an upload without a noticeable delay.
const COALESCE_DELAY: Duration = Duration::from_millis(5);

/// A job running on this peer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    pub token: u64,
    weight: u64,
    since: Instant,
    slot: u64,
}

/// One peer's job queue and work-stealing state.
#[derive(Debug)]
pub struct Queue {
    pub(super) own: PeerId,
    pub(super) policy: Policy,
    pub(crate) bugs: Bugs,
    pub(super) prng: Prng,
    /// The next job or token number. Numbers below `numbers_end` are durably reserved.
    next_number: u64,
    numbers_end: u64,
    pub(super) table: JobTable,
    pub(super) taken: StolenJobs,
    pub(super) ready: Ready,
    pub(super) running: BTreeMap<JobId, Run>,
    occupied: Slots,
    /// Whether small copy jobs start in batches.
    batches: bool,
    pub(super) waiters: Waiters,
    /// Whether there are jobs that waiters have not been offered.
    pub(super) has_new_jobs: bool,
    /// When to offer the new jobs to waiters.
    share_at: Option<Instant>,
    comparisons: Comparisons,
    pub(super) hints: Hints,
    pub(super) thief: Thief,
    pub(super) meter: RateMeter,
    pub(super) moves: StealStats,
}

impl Queue {
    /// Restores the queue of peer `own` from its stored rows and the last [`Change::Numbers`],
    /// which is 0 for a new queue. Jobs that were running or leased become ready again. Rows from
    /// other origins are ignored.
    #[must_use]
    pub fn new(
        own: PeerId,
        policy: Policy,
        mut prng: Prng,
        numbers: u64,
        rows: impl IntoIterator<Item = Row>,
    ) -> Self {
        let thief = Thief::new(own, policy.clone(), prng.fork());
        let mut table = JobTable::default();
        let mut ready = Ready::default();
        for row in rows {
            if row.job.id.origin != own || table.get(row.job.id).is_some() {
                continue;
            }
            match row.state {
                // Membership is not known yet, so jobs stay reserved for their holders.
                RowState::Waiting => {
                    match row.job.spec.holder.filter(|holder| *holder != own) {
                        Some(holder) => ready.insert_reserved(holder, &row.job),
                        None => ready.insert(&row.job),
                    }
                    table.insert(row.job, OwnJobState::Ready);
                }
                RowState::Dead { reason } => table.insert(row.job, OwnJobState::Dead { reason }),
            }
        }
        Self {
            own,
            policy,
            bugs: Bugs::injected(),
            prng,
            next_number: numbers,
            numbers_end: numbers,
            table,
            taken: StolenJobs::default(),
            ready,
            running: BTreeMap::new(),
            occupied: Slots::default(),
            batches: false,
            waiters: Waiters::default(),
            has_new_jobs: false,
            share_at: None,
            comparisons: Comparisons::default(),
            hints: Hints::default(),
            thief,
            meter: RateMeter::default(),
            moves: StealStats::default(),
        }
    }

    /// Handles one input. `fit` rates peers for jobs.
    ///
    /// Cost: O(log jobs), or O(granted jobs · log jobs) for a grant.
    pub fn handle(
        &mut self,
        now: Instant,
        input: Input,
        fit: AffinityFn<'_>,
        out: &mut Vec<Output>,
    ) {
        match input {
            Input::Enqueue { tag, spec, created } => self.enqueue(tag, spec, created, out),
            Input::Finished { lease, outcome } => self.finish(now, lease, outcome, out),
            Input::Cancel { job } => self.cancel(job, out),
            Input::Revive { job } => self.revive(job, out),
            Input::Message { from, message } => self.on_message(now, from, message, fit, out),
            Input::Peers { peers } => {
                self.thief.set_peers(peers);
                self.release_offline_reservations();
            }
            Input::Gone { peer } => {
                self.waiters.remove(peer);
                for id in self.table.lent_to(peer) {
                    self.make_ready(id);
                }
            }
            Input::Tick => {}
        }
        for id in self.table.due(now) {
            self.make_ready(id);
        }
        self.settle(now, fit, out);
    }

    /// Lets small repair and rebalance jobs with the same priority and target start together in
    /// one slot. Each job keeps its own lease, outcome and attempt count.
    pub const fn enable_batches(&mut self) {
        self.batches = true;
    }

    /// Changes [`Policy::background_slots`] from the next input on. Running jobs continue.
    pub const fn set_background_slots(&mut self, slots: usize) {
        self.policy.background_slots = slots;
    }

    /// Returns the slot of a running job. Jobs in the same slot form a batch, and slot numbers
    /// increase in starting order.
    #[must_use]
    pub fn slot_of(&self, job: JobId) -> Option<u64> {
        self.running.get(&job).map(|run| run.slot)
    }

    /// Returns when [`Input::Tick`] is due.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        let deadlines = [
            self.share_at,
            self.comparisons.next_deadline(),
            self.hints.next_deadline(),
            self.table.next_deadline(),
            self.taken.next_deadline(),
            self.thief.next_deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Returns the load to announce to other peers.
    #[must_use]
    pub fn load(&self) -> Load {
        Load {
            jobs: u32::try_from(self.ready.len()).unwrap_or(u32::MAX),
            bytes: self.ready.bytes(),
            bytes_per_s: self.meter.bytes_per_s(self.slots()),
        }
    }

    /// Returns the load including the jobs reserved for `peer`.
    fn load_for(&self, peer: PeerId) -> Load {
        let load = self.load();
        let (jobs, bytes) =
            self.ready.reserved_for(peer).fold((0u32, 0u64), |(jobs, bytes), (_, more)| {
                (jobs.saturating_add(1), bytes.saturating_add(more))
            });
        Load {
            jobs: load.jobs.saturating_add(jobs),
            bytes: load.bytes.saturating_add(bytes),
            ..load
        }
    }

    /// Makes the jobs reserved for offline peers available to any suitable peer.
    fn release_offline_reservations(&mut self) {
        for holder in self.ready.holders() {
            if self.is_live_remote(holder) {
                self.hints.work_for(holder);
                continue;
            }
            let ids: Vec<JobId> = self.ready.reserved_for(holder).map(|(id, _)| id).collect();
            for id in ids {
                let Some(entry) = self.table.get(id).invariant(IN_TABLE) else { continue };
                let job = entry.job.clone();
                self.ready.remove_queued(&job);
                self.wait(&job);
            }
        }
    }

    fn slots(&self) -> usize {
        self.policy.slots.clamp(1, WORK_SLOTS_MAX)
    }

    fn background_slots(&self) -> usize {
        self.policy.background_slots.clamp(1, WORK_SLOTS_MAX)
    }

    /// Runs after every input: starts jobs, shares new ones, sends due messages and looks for work.
    fn settle(&mut self, now: Instant, fit: AffinityFn<'_>, out: &mut Vec<Output>) {
        self.begin(now, out);
        match self.share_at {
            Some(at) if at <= now => {
                self.share_at = None;
                let jobs = self.ready.len() as u64;
                let surplus = Surplus { reach: u64::MAX, jobs, bytes: self.ready.bytes() };
                self.grant_shares_to_waiters(now, surplus, fit, out);
            }
            // Wait briefly, so that a burst is divided as a whole.
            None if self.has_new_jobs && !self.waiters.is_empty() => {
                self.share_at = Some(now.after(COALESCE_DELAY));
            }
            Some(_) | None => {}
        }
        self.has_new_jobs = false;
        if self.comparisons.is_due(now, self.policy.comparisons, &mut self.prng) {
            self.compare(now, out);
        }
        for peer in self.hints.due(now, COALESCE_DELAY) {
            let load = self.load_for(peer);
            if load.jobs > 0 {
                self.hints.sent(now, peer);
                // Request id 0 marks a hint. The peer steals the jobs when it has a free slot.
                out.push(Output::Send { to: peer, message: Message::Load { ask: 0, load } });
            }
        }
        for (to, message) in self.taken.reports(now) {
            out.push(Output::Send { to, message });
        }
        let free_slots = self.free_slots();
        self.thief.poll(now, free_slots, out);
    }

    fn begin(&mut self, now: Instant, out: &mut Vec<Output>) {
        for is_background in [false, true] {
            while self.has_slot(is_background) {
                // Count slots per target, so that one slow target cannot occupy all of them.
                let mut slots_by_target: BTreeMap<PeerId, usize> = BTreeMap::new();
                for target in self.occupied.targets(is_background).flatten() {
                    *slots_by_target.entry(target).or_default() += 1;
                }
                let slots = self.slots_of(is_background);
                let Some(ids) =
                    self.ready.pop(is_background, slots, &slots_by_target, self.batches)
                else {
                    break;
                };
                let slot = self.occupied.next_number();
                for id in ids {
                    self.start(now, id, slot, out);
                }
            }
        }
    }

    /// Returns whether a background or foreground slot is free.
    fn has_slot(&self, is_background: bool) -> bool {
        self.occupied.targets(is_background).count() < self.slots_of(is_background)
    }

    fn slots_of(&self, is_background: bool) -> usize {
        if is_background { self.background_slots() } else { self.slots() }
    }

    fn free_slots(&self) -> FreeSlots {
        if self.ready.is_empty() && self.has_slot(false) && self.has_slot(true) {
            FreeSlots::Any
        } else if !self.ready.has_foreground() && self.has_slot(false) {
            FreeSlots::ForegroundOnly
        } else {
            FreeSlots::None
        }
    }

    pub(super) fn allocate_number(&mut self, out: &mut Vec<Output>) -> u64 {
        if self.next_number >= self.numbers_end {
            self.numbers_end = self.next_number.saturating_add(WORK_NUMBERS_RESERVED);
            if !self.bugs.has(Bug::JobNumbersReused) {
                out.push(Output::Store(Change::Numbers(self.numbers_end)));
            }
        }
        let number = self.next_number;
        self.next_number = number.saturating_add(1);
        number
    }

    fn start(&mut self, now: Instant, id: JobId, slot: u64, out: &mut Vec<Output>) {
        let (job, token) = if id.origin == self.own {
            let token = self.allocate_number(out);
            let Some(entry) = self.table.get(id).invariant(IN_TABLE) else { return };
            invariant!(entry.state == OwnJobState::Ready, "only a ready job starts");
            let job = entry.job.clone();
            self.table.set(id, OwnJobState::Running { token });
            (job, token)
        } else {
            self.taken.start(id);
            // Not an invariant: a grant that repeats a lease ends the loan of a job that is ready.
            let Some(loan) = self.taken.get(id) else { return };
            (loan.lent.job.clone(), loan.lent.token)
        };
        self.occupied.enter(slot, job.spec.kind.is_background(), job.spec.target());
        let run = Run { token, weight: job.weight(), since: now, slot };
        if let Some(replaced) = self.running.insert(id, run) {
            self.occupied.leave(replaced.slot);
        }
        out.push(Output::Run { job, token });
    }

    fn finish(&mut self, now: Instant, lease: LeaseId, outcome: Outcome, out: &mut Vec<Output>) {
        let id = lease.job;
        let Some(run) = self.running.get(&id).copied() else { return };
        if run.token != lease.token {
            return;
        }
        self.running.remove(&id);
        let batch_size = self.occupied.leave(run.slot);
        if outcome == Outcome::Done {
            self.meter.note(run.weight, now.since(run.since) / batch_size);
        }
        if id.origin != self.own {
            let outcome = match outcome {
                Outcome::Failed { reason } => Outcome::Failed { reason: truncate_reason(reason) },
                Outcome::Refused { reason } => Outcome::Refused { reason: truncate_reason(reason) },
                Outcome::Done | Outcome::Returned => outcome,
            };
            // If the lease was lost, the job's new holder reports instead.
            if self.taken.get(id).is_some_and(|loan| loan.lent.token == lease.token) {
                self.taken.end(now, lease, outcome);
            }
            return;
        }
        self.apply_outcome(now, Done { lease, outcome }, out);
    }

    fn on_message(
        &mut self,
        now: Instant,
        from: PeerId,
        message: Message,
        fit: AffinityFn<'_>,
        out: &mut Vec<Output>,
    ) {
        if from == self.own || !message.is_valid() {
            return;
        }
        match message {
            Message::Load { ask, load } => {
                let is_idle = self.free_slots() == FreeSlots::Any;
                self.thief.on_load(now, from, ask, load, is_idle, out);
            }
            Message::Compare { ask, bytes } => {
                self.on_compare(now, from, ask, bytes, fit, out);
            }
            Message::Steal { ask } => {
                if !self.grant_jobs_to_thief(now, from, ask, Fraction::HALF, fit, out) {
                    self.send_grant_to_peer(from, GrantId { ask, number: 0 }, Vec::new(), 1, out);
                }
            }
            Message::Seek { ask, thief, more } => {
                // The forwarding peer's view of the membership may differ from ours.
                let is_known = thief == from || self.thief.knows(thief);
                if thief != self.own
                    && is_known
                    && !self.grant_jobs_to_thief(now, thief, ask, Fraction::HALF, fit, out)
                {
                    self.thief.send_search_to_random_peer(ask, thief, more, out);
                }
            }
            Message::Wait { ask } => {
                let load = self.load_for(from);
                if load.jobs == 0 {
                    self.waiters.insert(now, from, ask);
                } else {
                    // Do not grant yet: a waiter registers with several peers and would get jobs
                    // from all of them.
                    out.push(Output::Send { to: from, message: Message::Load { ask, load } });
                }
            }
            Message::Grant { ask, number, jobs, reach } => {
                let bytes = weight_of(&jobs);
                let surplus = Surplus { reach: reach.into(), jobs: jobs.len() as u64, bytes };
                let is_taken = self.receive(now, from, GrantId { ask, number }, jobs);
                if is_taken && surplus.jobs >= SHARE_JOBS_MIN && self.policy.comparisons > 0 {
                    self.comparisons.begin(now, &mut self.prng);
                }
                if is_taken && reach > 1 {
                    self.begin(now, out);
                    self.grant_shares_to_waiters(now, surplus, fit, out);
                    // Waiters outside this grant's reach are served by other peers.
                    self.waiters.fade(now);
                }
            }
            Message::Report { done, held } => self.on_report(now, from, done, held, out),
            Message::Lost { leases } => {
                for lease in leases {
                    self.lose(from, lease, out);
                }
            }
        }
    }
}

#[cfg(test)]
mod invariants_test;
