//! The scrub task: owns the cursor and verifies blocks as the budget allows. It keeps answering
//! requests while the check of a fragment waits for other peers.

use std::collections::VecDeque;
use std::time::Duration;

use futures::future::{BoxFuture, OptionFuture};
use node_runtime::env::Env;
use node_services::store::{IndexedBlock, StoreError, UncheckedFragment};
use protocol_base::erasure::Fragment;
use protocol_base::{Fault, Instant};
use protocol_blocks::repair::{
    Budget, BudgetSettings, Scrub as Machine, ScrubProgress, ScrubSettings,
};
use protocol_blocks::transfer::LatencyTracker;
use tracing::{debug, info};

use super::fragments::{self, FragmentCheck, FragmentVerdict};
use super::handle::{ScrubInbox, ScrubRequest};
use super::metrics::{FragmentCheckMetrics, ScrubMetrics};
use crate::repair::RepairContext;

/// How often client load is sampled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How often the cursor is saved. A crash repeats at most this much work.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);

/// CIDs read ahead: one index page. A block written into that range meanwhile waits for the next
/// pass, like one that is written behind the cursor.
const AHEAD_MAX: usize = 256;

/// Retry delay after a store error.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// The check of the first block in [`Scrubber::ahead`].
type RunningCheck = BoxFuture<'static, FragmentCheck>;

/// What reading a block shows.
enum BlockCondition {
    Intact,
    Corrupt,
    /// A fragment whose checksum is valid, but which has not been checked against its block.
    Unchecked(Fragment, UncheckedFragment),
}

/// Scrubs until the peer stops.
pub(crate) async fn scrub<E: Env>(
    context: RepairContext<E>,
    settings: ScrubSettings,
    inbox: ScrubInbox,
) {
    let ScrubInbox { mut incoming, metrics, fragment_metrics } = inbox;
    let now = context.env.now();
    let machine = match context.store.scrub_position().await {
        Ok(Some(cursor)) => Machine::resume(now, settings, &cursor),
        // Losing the cursor only restarts the pass.
        Ok(None) | Err(_) => Machine::new(now, settings),
    };
    let env = context.env.clone();
    let most = settings.bytes_per_second_max;
    let bounds = BudgetSettings { bytes_per_second_max: most, ..BudgetSettings::default() };
    let mut scrubber = Scrubber {
        machine,
        budget: Budget::new(now, bounds),
        metrics,
        fragment_metrics,
        pace: LatencyTracker::default(),
        ahead: VecDeque::new(),
        pause: now,
        checkpoint_at: now.after(CHECKPOINT_INTERVAL),
        context,
    };
    let mut next_poll = now;
    let mut check: Option<RunningCheck> = None;
    loop {
        let now = env.now();
        if now >= next_poll {
            scrubber.poll(now).await;
            next_poll = now.after(POLL_INTERVAL);
        }
        let due = scrubber.due();
        let wake_at = if check.is_some() { next_poll } else { due.min(next_poll) };
        tokio::select! {
            biased; // client requests are rare and cannot starve the timer
            Some(incoming) = incoming.recv() => {
                if matches!(incoming, ScrubRequest::Pass(_)) {
                    check = None;
                }
                scrubber.handle(incoming);
            }
            Some(finished) = OptionFuture::from(check.as_mut()) => {
                check = None;
                scrubber.finish_check(finished);
            }
            () = env.sleep_until(wake_at) => {
                if check.is_none() && env.now() >= due {
                    check = scrubber.step().await;
                }
            }
        }
    }
}

struct Scrubber<E: Env> {
    context: RepairContext<E>,
    machine: Machine,
    budget: Budget,
    metrics: ScrubMetrics,
    fragment_metrics: FragmentCheckMetrics,
    /// Latency estimates for the other holders of fragments.
    pace: LatencyTracker,
    /// The next blocks to verify.
    ahead: VecDeque<IndexedBlock>,
    /// End of the pause after a store error.
    pause: Instant,
    checkpoint_at: Instant,
}

impl<E: Env> Scrubber<E> {
    fn due(&self) -> Instant {
        self.machine.next_deadline().max(self.budget.next_deadline()).max(self.pause)
    }

    /// Samples client load and periodically saves the cursor.
    async fn poll(&mut self, now: Instant) {
        self.budget.foreground(now, &self.context.foreground());
        if now >= self.checkpoint_at {
            self.checkpoint_at = now.after(CHECKPOINT_INTERVAL);
            self.save_cursor().await;
        }
    }

    async fn save_cursor(&self) {
        if let Err(error) = self.context.store.save_scrub_position(self.machine.encode()).await {
            debug!(err = %error, "cannot save the scrub cursor");
        }
    }

    fn handle(&mut self, incoming: ScrubRequest) {
        // The client may have disconnected.
        match incoming {
            ScrubRequest::Progress(reply) => drop(reply.send(self.progress())),
            ScrubRequest::Pass(reply) => {
                self.machine.hurry(self.context.env.now());
                self.ahead.clear();
                info!("scrub started on request");
                reply.send(()).ok();
            }
        }
    }

    /// Verifies the next block, starts its check or ends the pass.
    async fn step(&mut self) -> Option<RunningCheck> {
        self.read_next().await.unwrap_or_else(|error| {
            let fault = Fault::from(error);
            debug!(err = %fault, "scrub paused");
            self.pause = self.context.env.now().after(RETRY_DELAY);
            None
        })
    }

    async fn read_next(&mut self) -> Result<Option<RunningCheck>, StoreError> {
        let store = self.context.store.clone();
        if self.ahead.is_empty() {
            self.ahead = store.blocks_after(self.machine.after(), AHEAD_MAX).await?.into();
        }
        let Some(next) = self.ahead.front().copied() else {
            self.end_pass().await;
            return Ok(None);
        };
        let now = self.context.env.now();
        let bytes = next.bytes.unwrap_or(0);
        if self.budget.start(now, bytes, false).is_err() {
            // Throttled. The budget sets the next deadline.
            return Ok(None);
        }
        match self.inspect(next).await? {
            BlockCondition::Intact => self.advance(true),
            BlockCondition::Corrupt => self.advance(false),
            BlockCondition::Unchecked(fragment, stored) => {
                let objects = self.context.objects.as_ref().clone();
                let pace = std::mem::take(&mut self.pace);
                let check: RunningCheck =
                    Box::pin(fragments::check(objects, next.cid, fragment, stored, pace));
                return Ok(Some(check));
            }
        }
        Ok(None)
    }

    /// Counts the next block, and moves the cursor past it.
    fn advance(&mut self, is_intact: bool) {
        let Some(block) = self.ahead.pop_front() else { return };
        let bytes = block.bytes.unwrap_or(0);
        self.metrics.blocks.inc();
        self.metrics.bytes.inc_by(bytes);
        self.metrics.corrupt_blocks.inc_by(u64::from(!is_intact));
        let held_bytes = self.context.store.usage().used_bytes;
        self.machine.read(self.context.env.now(), block.cid, bytes, is_intact, held_bytes);
    }

    fn finish_check(&mut self, check: FragmentCheck) {
        let counter = match check.verdict {
            FragmentVerdict::Correct => &self.fragment_metrics.correct,
            FragmentVerdict::Wrong => &self.fragment_metrics.wrong,
            FragmentVerdict::Unknown => &self.fragment_metrics.postponed,
        };
        counter.inc();
        self.advance(check.verdict != FragmentVerdict::Wrong);
        let now = self.context.env.now();
        self.budget.settle(now, 0, check.network_bytes);
        self.machine.transferred(now, check.network_bytes, check.elapsed);
        self.pace = check.pace;
    }

    /// Compares a block with its CID, and marks it corrupt if they differ. A block freed in the
    /// meantime passes.
    async fn inspect(&self, next: IndexedBlock) -> Result<BlockCondition, StoreError> {
        let store = &self.context.store;
        let cid = next.cid;
        if next.bytes.is_none() {
            // The block is already known to be unreadable. A read that succeeds reinstates it.
            store.get_uncached(cid).await.ok();
            store.report_corrupt(cid).await?;
            return Ok(BlockCondition::Intact);
        }
        let (bytes, unchecked) = match store.get_for_scrub(cid).await {
            Ok(Some(found)) => found,
            Ok(None) => return Ok(BlockCondition::Intact),
            Err(StoreError::Corrupt { .. }) => return Ok(BlockCondition::Corrupt),
            Err(error) => return Err(error),
        };
        let hashed = bytes.clone();
        if !self.context.env.hash(bytes.len(), move || cid.matches(&hashed)).await {
            store.mark_corrupt(cid).await;
            return Ok(BlockCondition::Corrupt);
        }
        Ok(match Fragment::parse(bytes).zip(unchecked) {
            Some((fragment, stored)) => BlockCondition::Unchecked(fragment, stored),
            None => BlockCondition::Intact,
        })
    }

    async fn end_pass(&mut self) {
        let now = self.context.env.now();
        let done = self.machine.status(0);
        self.machine.ended(now);
        self.metrics.passes.inc();
        info!(blocks = done.blocks, bytes = done.bytes, corrupt = done.found, "scrub pass ended");
        self.save_cursor().await;
    }

    fn progress(&self) -> ScrubProgress {
        let now = self.context.env.now();
        let status = self.machine.status(self.context.store.usage().used_bytes);
        let next = self.machine.next_deadline();
        let is_waiting = self.machine.after().is_none() && now < next;
        let left = if is_waiting { next.since(now) } else { status.left };
        ScrubProgress {
            passes: self.metrics.passes.get(),
            done_millionths: status.done_millionths,
            left_ms: u64::try_from(left.as_millis()).unwrap_or(u64::MAX),
            rate_bytes_per_s: if is_waiting { 0 } else { status.bytes_per_second },
            blocks: self.metrics.blocks.get(),
            bytes: self.metrics.bytes.get(),
            blocks_corrupt: self.metrics.corrupt_blocks.get(),
            blocks_repaired: self.metrics.repaired_blocks.get(),
        }
    }
}
