//! The anti-entropy task of one class: owns the repair plan, starts rounds and queues repair jobs.
//!
//! Rounds and jobs run concurrently with its loop, so it never blocks on another peer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::{AbortHandle, Abortable, BoxFuture};
use futures::stream::FuturesUnordered;
use node_runtime::env::Env;
use node_services::work::FailedJobAction;
use protocol_base::erasure::StorageClass;
use protocol_base::limits::REPAIR_ROWS_MAX;
use protocol_base::placement::Partition;
use protocol_base::{Fault, Instant, Kind, OwnerId};
use protocol_blocks::repair::{
    Meter, Plan, PlanUpdate, Repair, RepairId, RepairStatus, ReplicaAssignment, Restore, RoundEnd,
    Rounds, Scope, SurveyPosition, status_without,
};
use protocol_blocks::work::{DeadLetter, JobKind};
use tracing::{debug, info};

use super::evict::EvictionContext;
use super::inventory::Inventory;
use super::liveness::LivenessTracker;
use super::round::{RoundParams, RoundReport, round};
use super::server::ResponseGate;
use super::{HealInbox, HealMetrics, HealSettings, server, single_copies};
use crate::repair::RepairContext;
use crate::repair::jobs::{NO_ROOM, reserve_for_target};

/// How often peer liveness is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Consecutive rounds that may fail on a corrupt index. A single bad read may be transient.
const UNREADABLE_MAX: u32 = 3;

/// A repair job, aborted if it is no longer needed.
type RepairJob = Abortable<BoxFuture<'static, (RepairId, Result<(), Fault>)>>;

struct AntiEntropyTask<E: Env> {
    context: RepairContext<E>,
    eviction: EvictionContext,
    metrics: HealMetrics,
    settle: Duration,
    tracker: LivenessTracker,
    next: Rounds,
    plan: Plan,
    /// The uploads that the last round found unfinished. A conversion always has some.
    uncommitted: BTreeSet<OwnerId>,
    /// Partitions stored here but assigned elsewhere, sorted.
    strays: Vec<Partition>,
    meter: Meter,
    /// The round in progress. There is at most one.
    rounds: FuturesUnordered<BoxFuture<'static, Result<RoundReport, Fault>>>,
    jobs: FuturesUnordered<RepairJob>,
    /// Abort handles of the jobs that are still needed.
    aborts: BTreeMap<RepairId, AbortHandle>,
    /// Whether another round must verify the last round's repairs.
    needs_verification: bool,
    is_cut: bool,
    /// Consecutive rounds that failed on a corrupt index.
    unreadable: u32,
    /// Where the next survey resumes if the scope is unchanged.
    resume_at: Option<(Scope, SurveyPosition)>,
    /// Whether liveness changed since the last round began. If so, the next survey restarts with
    /// the most urgent partitions.
    restart_survey: bool,
    /// The stamp of the view at the last poll.
    stamp: Option<u64>,
    /// The stamp when the current round began, unless an event has since called for another round.
    round_stamp: Option<u64>,
    /// Whether a member has returned, or placement has changed, since the dead letters were last retried.
    retries_failed: bool,
}

/// Runs anti-entropy for one class until its handle is dropped.
pub(super) async fn run<E: Env>(
    context: RepairContext<E>,
    class: StorageClass,
    settings: HealSettings,
    inbox: HealInbox,
) {
    let HealInbox { requests, mut status_requests, mut triggers, metrics } = inbox;
    let inventory = Inventory::start(&context, class, metrics.clone());
    let now = context.env.now();
    let gate = ResponseGate::new();
    let serving = server::serve(context.clone(), inventory.clone(), gate.clone(), requests);
    context.env.spawn("heal.answers", serving);
    if class == StorageClass::Replicated {
        let copying = single_copies::run(context.clone(), inventory.clone());
        context.env.spawn("heal.single_copies", copying);
    }
    context.verification.set_class(class, None);
    let mut task = AntiEntropyTask {
        eviction: EvictionContext { inventory, gate, from: now },
        metrics,
        settle: settings.settle,
        tracker: LivenessTracker::new(settings.away),
        next: Rounds::new(now, settings.interval),
        plan: Plan::new(settings.settle, REPAIR_ROWS_MAX),
        uncommitted: BTreeSet::new(),
        strays: Vec::new(),
        meter: Meter::new(),
        rounds: FuturesUnordered::new(),
        jobs: FuturesUnordered::new(),
        aborts: BTreeMap::new(),
        needs_verification: false,
        is_cut: false,
        resume_at: None,
        restart_survey: false,
        stamp: None,
        round_stamp: None,
        retries_failed: false,
        unreadable: 0,
        context,
    };
    let mut next_poll = now;
    loop {
        let now = task.context.env.now();
        if now >= next_poll {
            task.poll(now);
            next_poll = now.after(POLL_INTERVAL);
        }
        task.begin_round(now);
        let wake = task.begin_jobs(now).map_or(next_poll, |at| at.min(next_poll));
        tokio::select! {
            biased; // completions free slots; status requests are rare; all of them can move the timer
            Some(ended) = task.jobs.next(), if !task.jobs.is_empty() => {
                // Ignore aborted jobs.
                if let Ok((id, outcome)) = ended {
                    task.ended(id, outcome);
                }
            }
            Some(outcome) = task.rounds.next(), if !task.rounds.is_empty() => {
                task.on_round_finished(outcome);
            }
            Some(reply) = status_requests.recv() => {
                // The client may have disconnected.
                drop(reply.send(task.status()));
            }
            trigger = triggers.recv() => match trigger {
                Some(()) => task.call_round(task.context.env.now()),
                None => return task.context.verification.remove_class(class),
            },
            () = task.context.env.sleep_until(wake) => {}
        }
    }
}

impl<E: Env> AntiEntropyTask<E> {
    /// Checks liveness and the topology, and schedules a round if needed.
    fn poll(&mut self, now: Instant) {
        let epoch = self.tracker.scope().epoch;
        let view = self.context.peers.view();
        let stamp = view.stamp();
        let has_new_stamp = std::mem::replace(&mut self.stamp, stamp) != stamp && stamp.is_some();
        if self.tracker.observe(now, &view) || has_new_stamp {
            self.call_round(now);
            self.restart_survey = true;
            self.retries_failed = true;
        }
        if self.tracker.scope().epoch != epoch {
            self.eviction.from = now.after(self.settle);
        }
        if self.needs_verification && self.plan.wants_survey(self.resume_at.is_some()) {
            self.needs_verification = false;
            self.next.confirm(now);
        }
    }

    /// Schedules a round after an event that outdates the results so far.
    fn call_round(&mut self, now: Instant) {
        self.next.call(now);
        self.round_stamp = None;
        self.context.verification.set_class(self.eviction.inventory.class(), None);
    }

    fn begin_round(&mut self, now: Instant) {
        if self.rounds.is_empty() && self.next.begin(now) {
            let scope = self.tracker.scope().clone();
            self.round_stamp = self.stamp.filter(|_| scope.absent.is_empty());
            if std::mem::take(&mut self.restart_survey) {
                self.resume_at = None;
            }
            let from = self.resume_at.as_ref().filter(|(of, _)| *of == scope).map(|(_, at)| *at);
            let should_survey = from.is_none() || self.plan.has_room();
            let params = RoundParams { scope, timeout: self.next.patience(), from, should_survey };
            self.rounds.push(Box::pin(round(self.context.clone(), self.eviction.clone(), params)));
        }
    }

    fn on_round_finished(&mut self, outcome: Result<RoundReport, Fault>) {
        let now = self.context.env.now();
        let round = match outcome {
            Ok(round) => round,
            Err(fault) => {
                debug!(err = %fault, "anti-entropy round failed");
                self.metrics.rounds_incomplete.inc();
                self.note_unreadable(&fault);
                let scan = Duration::ZERO;
                let end = RoundEnd { scan, has_advanced: false, is_unfinished: true };
                return self.next.ended(now, end);
            }
        };
        self.unreadable = 0;
        let RoundReport {
            assignment,
            repairs,
            uncommitted,
            strays,
            checked_surplus,
            hand_overs,
            is_complete,
            is_cut,
            rest,
            deleted,
            is_open,
            scan,
            silent: _,
        } = round;
        self.metrics.dropped_partitions.inc_by(deleted.partitions);
        self.metrics.dropped_blocks.inc_by(deleted.blocks);
        self.metrics.dropped_bytes.inc_by(deleted.bytes);
        let found = repairs.len() + hand_overs.len();
        let is_committed = |repair: &Repair| !uncommitted.contains(&repair.row.owner);
        let is_lacking = repairs.iter().chain(&hand_overs).any(is_committed);
        let verified = self.round_stamp.filter(|_| is_complete && !is_cut && !is_lacking);
        self.context.verification.set_class(self.eviction.inventory.class(), verified);
        if is_lacking {
            info!(
                epoch = assignment.epoch().0,
                references = found,
                "found under-replicated blocks"
            );
        }
        let own = self.context.peers.view().own();
        let is_own = |partition| assignment.steward(partition) == Some(own);
        // After an incomplete round, earlier findings may still be valid.
        let is_own = |partition| is_complete && is_own(partition) && !rest.contains(partition);
        // A write in flight goes to the current holders. A peer that has become one, or substitutes for
        // one, lacks what was committed before, and waiting would not bring that.
        let view = self.context.peers.view();
        let is_certain = |repair: &Repair| {
            is_committed(repair) && !view.was_always_assigned(&repair.row.cid, repair.target)
        };
        let lacking = self.plan.update_with(now, is_own, is_certain, repairs);
        let was_checked = |partition| is_complete && checked_surplus.contains(&partition);
        let handoffs = self.plan.update_with(now, was_checked, is_certain, hand_overs);
        let is_delegated = |partition| assignment.is_up_to_another(partition, own);
        let left =
            PlanUpdate { bytes_received: 0, ..self.plan.update(now, is_delegated, Vec::new()) };
        for PlanUpdate { stopped, bytes_received } in [lacking, handoffs, left] {
            // After a truncated round, a repair missing from the findings may not have completed.
            self.meter.copied(now, if is_cut { 0 } else { bytes_received });
            for abort in stopped.iter().filter_map(|id| self.aborts.remove(id)) {
                abort.abort();
            }
        }
        (self.strays, self.uncommitted) = (strays, uncommitted);
        self.is_cut = is_cut;
        self.resume_at = rest.goes_on().map(|position| (assignment.scope().clone(), position));
        let progress =
            if is_complete { &self.metrics.rounds } else { &self.metrics.rounds_incomplete };
        progress.inc();
        // Finding repairs is not progress, because they may turn out to be impossible.
        let has_advanced =
            (is_complete && found == 0 && !is_cut && !is_open) || deleted.partitions > 0;
        let is_unfinished = !is_complete || is_open;
        self.next.ended(now, RoundEnd { scan, has_advanced, is_unfinished });
        if found == 0 && !is_cut {
            self.next.found_nothing(now, assignment.placement().topology().peers().len());
        }
        self.needs_verification |= is_cut;
        if is_complete {
            self.review_dead_letters(assignment, is_lacking);
        }
    }

    /// Discards dead-letter copy jobs that another peer now coordinates. Retries the others whenever
    /// a member returns, because it may have the block. A round finds what an offline target lacks.
    ///
    /// A round submits the copies that it finds lacking again. Once it finds none, it retries those
    /// that lacked space: their file may have been deleted to make room, or another job made the copy.
    fn review_dead_letters(&mut self, assignment: Arc<ReplicaAssignment>, is_lacking: bool) {
        let retries = std::mem::take(&mut self.retries_failed);
        let work = self.context.work.clone();
        let own = self.context.peers.view().own();
        let class = self.eviction.inventory.class();
        self.context.env.spawn("heal.letters", async move {
            // The peer may be shutting down.
            let Ok((_, failed_jobs)) = work.inspect().await else { return };
            for DeadLetter { job, reason } in &failed_jobs {
                let copy = Restore::of(&job.spec).filter(|(cid, _)| cid.class() == class);
                let Some((_, Restore { target, .. })) = copy else { continue };
                let is_left = Restore::is_left_to_another(&job.spec, &assignment, own);
                let action = match is_left || !assignment.is_live(target) {
                    true => FailedJobAction::Forget,
                    false if retries || (!is_lacking && reason.contains(NO_ROOM)) => {
                        FailedJobAction::Retry
                    }
                    false => continue,
                };
                // The job may already have been retried or discarded.
                work.resolve_failed_job(job.id.number, action).await.ok();
            }
        });
    }

    /// Stops this peer if a corrupt index keeps blocking repair, so that other peers take over its
    /// partitions.
    fn note_unreadable(&mut self, fault: &Fault) {
        self.unreadable = if fault.kind == Kind::Corrupt { self.unreadable + 1 } else { 0 };
        if self.unreadable >= UNREADABLE_MAX && self.context.cluster().can_stop_safely() {
            self.context.store.fail(format!("this peer cannot repair: {fault}"));
        }
    }

    /// Queues the repairs that are due. Returns when the next is due, if there is room for it.
    fn begin_jobs(&mut self, now: Instant) -> Option<Instant> {
        while let Some((_, repair)) = self.plan.take(now) {
            let is_stray = self.strays.binary_search(&repair.row.partition()).is_ok();
            let kind = if is_stray { JobKind::Rebalance } else { JobKind::Repair };
            let id = repair.id();
            let row = repair.row;
            let copies = row.cid.class().equivalent_copies(repair.copies);
            let restore = Restore::from(&repair);
            let mut spec = restore.job(kind, row.cid, row.bytes, copies);
            let view = self.context.peers.view();
            // Run here, the job would carry the block from one zone to another.
            if !view.is_same_zone(view.own(), restore.target) {
                spec.holder = crate::objects::source_in_zone(&view, &row.cid, &restore);
            }
            reserve_for_target(&mut spec);
            let work = self.context.work.clone();
            let job: BoxFuture<'static, _> =
                Box::pin(async move { (id, work.submit_and_wait(spec).await) });
            let (job, abort) = futures::future::abortable(job);
            self.jobs.push(job);
            self.aborts.insert(id, abort);
        }
        self.plan.next_deadline()
    }

    fn ended(&mut self, id: RepairId, outcome: Result<(), Fault>) {
        self.aborts.remove(&id);
        let bytes = self.plan.ended(id);
        match outcome {
            Ok(()) => {
                self.meter.copied(self.context.env.now(), bytes);
                self.needs_verification = true;
                self.next.repaired();
            }
            Err(fault) => {
                let cid = id.row.cid;
                debug!(peer = %id.target, %cid, err = %fault, "replica repair failed");
                self.next.repair_failed(self.context.env.now());
            }
        }
    }

    fn status(&self) -> RepairStatus {
        let is_open = self.is_cut || self.next.is_due() || !self.rounds.is_empty();
        let now = self.context.env.now();
        let mut status = status_without(
            &self.plan,
            &self.uncommitted,
            self.meter.bytes_per_second(now),
            is_open || self.needs_verification,
        );
        // A plan that holds only part of the missing blocks does not count the neighbours that are copied with them.
        if self.is_cut {
            let pulled = self.context.pulls.bytes_per_second(self.eviction.inventory.class(), now);
            status.rate_bytes_per_s = status.rate_bytes_per_s.max(pulled);
        }
        RepairStatus { peers_away: self.tracker.scope().absent.len() as u64, ..status }
    }
}
