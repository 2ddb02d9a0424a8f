//! Reads and verifies the blocks that are due, as fast as the budget allows.
//!
//! Adjacent records form a *run*, which is one request to the disk. The next run is read while the last is hashed.

use std::convert::Infallible;
use std::time::Duration;

use futures::future::join;
use node_runtime::env::Env;
use node_services::store::{ScrubBlock, ScrubRun, StoreError, UncheckedFragment};
use parking_lot::{Mutex, MutexGuard};
use protocol_base::erasure::Fragment;
use protocol_base::{Cid, Fault, Instant};
use protocol_blocks::repair::{Budget, BudgetSettings, ScrubSchedule, ScrubSettings, ScrubStage};
use protocol_blocks::transfer::LatencyTracker;
use tracing::{debug, info};

use super::fragments::{self, FragmentVerdict};
use super::metrics::{FragmentCheckMetrics, ScrubMetrics};
use crate::repair::RepairContext;

/// The size of a run on a peer without clients. A hard disk reads it in several times as long as a seek takes.
const IDLE_RUN_BYTES: u64 = 6 << 20;

/// The size of a run while clients may have to wait behind it.
const BUSY_RUN_BYTES: u64 = 1 << 20;

/// How often client load is sampled, and so how often the budget can change.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How often the clocks are read between bursts.
const CLOCK_INTERVAL: Duration = Duration::from_secs(10);

/// How long after the peer's start a burst waits for an absent disk. A peer that is often off would otherwise skip a
/// disk that mounts late in every pass.
const DISK_WAIT_MAX: Duration = Duration::from_secs(600);

/// Retry delay after a store error.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// What reading a block shows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Intact,
    Corrupt,
    /// The block was freed, its disk is absent, or it is already known to be unreadable.
    Skipped,
}

/// The state of one peer's scrub.
pub(super) struct Scrubber<E: Env> {
    pub(super) context: RepairContext<E>,
    pub(super) metrics: ScrubMetrics,
    fragment_metrics: FragmentCheckMetrics,
    waits_for_disks_until: Instant,
    /// Only the scrub task takes these locks, and never across an `await`.
    schedule: Mutex<ScrubSchedule>,
    budget: Mutex<Budget>,
}

impl<E: Env> Scrubber<E> {
    pub(super) async fn resume(
        context: RepairContext<E>,
        settings: ScrubSettings,
        metrics: ScrubMetrics,
        fragment_metrics: FragmentCheckMetrics,
    ) -> Self {
        // Losing the position only restarts the pass.
        let saved = context.store.scrub_position().await.ok().flatten().unwrap_or_default();
        let (now, wall) = (context.env.now(), context.env.wall());
        let schedule = Mutex::new(ScrubSchedule::resume(now, wall, settings, &saved));
        let budget = Budget::new(now, BudgetSettings::at_most(settings.bytes_per_second_max));
        let waits_for_disks_until = now.after(DISK_WAIT_MAX.min(settings.pass));
        Self {
            context,
            metrics,
            fragment_metrics,
            waits_for_disks_until,
            schedule,
            budget: Mutex::new(budget),
        }
    }

    pub(super) fn schedule(&self) -> MutexGuard<'_, ScrubSchedule> {
        self.schedule.lock()
    }

    pub(super) fn budget(&self) -> MutexGuard<'_, Budget> {
        self.budget.lock()
    }

    /// Runs each burst when it is due. Cancel-safe.
    pub(super) async fn run(&self) -> Infallible {
        // Latency estimates for the other holders of fragments.
        let mut pace = LatencyTracker::default();
        loop {
            if self.tick() {
                self.context.store.probe_disks().await;
                self.wait_for_disks().await;
            }
            if let Err(error) = self.burst(&mut pace).await {
                debug!(err = %Fault::from(error), "scrub paused");
                self.sleep(RETRY_DELAY).await;
            }
            self.checkpoint().await;
            let pause = self.schedule().until_next_burst().min(CLOCK_INTERVAL);
            self.sleep(pause).await;
        }
    }

    /// Returns whether a burst begins.
    fn tick(&self) -> bool {
        let RepairContext { env, store, .. } = &self.context;
        self.schedule().tick(env.now(), env.wall(), store.usage().used_bytes)
    }

    async fn wait_for_disks(&self) {
        let RepairContext { env, store, .. } = &self.context;
        while env.now() < self.waits_for_disks_until && !store.absent_segments().is_empty() {
            self.sleep(POLL_INTERVAL).await;
        }
    }

    async fn sleep(&self, time: Duration) {
        self.context.env.sleep_until(self.context.env.now().after(time)).await;
    }

    async fn checkpoint(&self) {
        let Some(state) = self.schedule().checkpoint(self.context.env.now()) else { return };
        if let Err(error) = self.context.store.save_scrub_position(state).await {
            debug!(err = %error, "cannot save the scrub position");
        }
    }

    /// Reads until nothing more is due.
    async fn burst(&self, pace: &mut LatencyTracker) -> Result<(), StoreError> {
        let RepairContext { env, store, .. } = &self.context;
        // Later segments are left to the walk of the index, or steady uploads could keep a pass from ever ending.
        let last_segment = store.last_segment();
        while self.schedule().due_bytes() > 0 {
            self.throttle(0).await;
            let position = self.schedule().position();
            let page = store.scrub_page(position, last_segment).await?;
            let is_complete = self.verify_page(&page.blocks, pace).await?;
            self.tick();
            match page.next {
                _ if !is_complete => {}
                Some(next) => self.schedule().move_to(env.now(), next),
                None => self.end_pass(),
            }
            self.checkpoint().await;
        }
        Ok(())
    }

    fn end_pass(&self) {
        let done = self.schedule().end_pass(self.context.env.now());
        self.metrics.passes.inc();
        info!(blocks = done.blocks, bytes = done.bytes, corrupt = done.corrupt, "scrub pass ended");
    }

    /// Verifies those of `blocks` that are due. Returns whether that was all of them.
    async fn verify_page(
        &self,
        mut blocks: &[ScrubBlock],
        pace: &mut LatencyTracker,
    ) -> Result<bool, StoreError> {
        let mut due_bytes = self.schedule().due_bytes();
        let mut unverified = ScrubRun::default();
        loop {
            let is_idle = self.budget().is_peer_idle(self.context.env.now());
            let run_bytes = if is_idle { IDLE_RUN_BYTES } else { BUSY_RUN_BYTES };
            let run = ScrubRun::first_of(blocks, run_bytes.min(due_bytes));
            if run.blocks().is_empty() && unverified.blocks().is_empty() {
                return Ok(blocks.is_empty());
            }
            blocks = &blocks[run.blocks().len()..];
            due_bytes = due_bytes.saturating_sub(run.bytes());
            let (run, verified) = join(self.read(run), self.verify_run(&unverified, pace)).await;
            verified?;
            unverified = run;
        }
    }

    async fn read(&self, mut run: ScrubRun) -> ScrubRun {
        if !run.blocks().is_empty() {
            self.throttle(run.bytes()).await;
            self.context.store.read_run(&mut run).await;
        }
        run
    }

    /// Waits until the budget allows a request of `bytes`. The budget grows only after it has refused one.
    async fn throttle(&self, bytes: u64) {
        let env = &self.context.env;
        loop {
            let Err(at) = self.budget().start(env.now(), bytes, false) else { return };
            env.sleep_until(at.min(env.now().after(POLL_INTERVAL))).await;
        }
    }

    async fn verify_run(
        &self,
        run: &ScrubRun,
        pace: &mut LatencyTracker,
    ) -> Result<(), StoreError> {
        for block in run.blocks() {
            let verdict = self.verify(run, block, pace).await?;
            let is_corrupt = verdict == Verdict::Corrupt;
            if verdict != Verdict::Skipped {
                self.metrics.blocks.inc();
                self.metrics.bytes.inc_by(block.bytes);
                self.metrics.corrupt_blocks.inc_by(is_corrupt.into());
            }
            // Skipped bytes count too, so that a burst passes over no more than its share of an absent disk.
            self.schedule().read(self.context.env.now(), block.next, block.bytes, is_corrupt);
        }
        Ok(())
    }

    /// Compares a block with its CID, and marks it corrupt if they differ.
    async fn verify(
        &self,
        run: &ScrubRun,
        block: &ScrubBlock,
        pace: &mut LatencyTracker,
    ) -> Result<Verdict, StoreError> {
        let RepairContext { env, store, .. } = &self.context;
        let cid = block.cid;
        if !block.is_held {
            if block.next.stage != ScrubStage::Segments {
                // A read that succeeds reinstates the block.
                store.get_uncached(cid).await.ok();
                store.report_corrupt(cid).await?;
            }
            return Ok(Verdict::Skipped);
        }
        let (bytes, unchecked) = match store.get_for_scrub(run, block).await {
            Ok(Some(found)) => found,
            Ok(None) => return Ok(Verdict::Skipped),
            Err(StoreError::Corrupt { .. }) => return Ok(Verdict::Corrupt),
            Err(error) => return Err(error),
        };
        let hashed = bytes.clone();
        if !env.hash(bytes.len(), move || cid.matches(&hashed)).await {
            store.mark_corrupt(cid).await;
            return Ok(Verdict::Corrupt);
        }
        Ok(match Fragment::parse(bytes).zip(unchecked) {
            Some((fragment, stored)) => self.check_fragment(cid, fragment, stored, pace).await,
            None => Verdict::Intact,
        })
    }

    /// Checks a fragment whose checksum is valid against its block.
    async fn check_fragment(
        &self,
        key: Cid,
        fragment: Fragment,
        stored: UncheckedFragment,
        pace: &mut LatencyTracker,
    ) -> Verdict {
        let objects = self.context.objects.as_ref().clone();
        let check = Box::pin(fragments::check(objects, key, fragment, stored, pace)).await;
        let (counter, verdict) = match check.verdict {
            FragmentVerdict::Correct => (&self.fragment_metrics.correct, Verdict::Intact),
            FragmentVerdict::Wrong => (&self.fragment_metrics.wrong, Verdict::Corrupt),
            FragmentVerdict::Unknown => (&self.fragment_metrics.postponed, Verdict::Intact),
        };
        counter.inc();
        self.budget().settle(self.context.env.now(), 0, check.network_bytes);
        let pause = self.schedule().pause_after_transfer(check.network_bytes, check.elapsed);
        self.sleep(pause).await;
        verdict
    }
}
