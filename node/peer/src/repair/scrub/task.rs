//! The scrub task: owns the cursor and verifies blocks as the budget allows. It never waits for
//! another peer.

use std::collections::VecDeque;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::store::{IndexedBlock, StoreError};
use protocol_base::{Fault, Instant};
use protocol_blocks::repair::{
    Budget, BudgetSettings, Scrub as Machine, ScrubProgress, ScrubSettings,
};
use tracing::{debug, info};

use super::handle::{ScrubInbox, ScrubRequest};
use super::metrics::ScrubMetrics;
use crate::repair::RepairContext;

/// How often client load is sampled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How often the cursor is saved. A crash repeats at most this much work.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);

/// CIDs read ahead: one index page. A block written into that range meanwhile waits for the next
/// pass, which is fine because it was verified on write.
const AHEAD_MAX: usize = 256;

/// Retry delay after a store error.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Scrubs until the peer stops.
pub(crate) async fn scrub<E: Env>(
    context: RepairContext<E>,
    settings: ScrubSettings,
    inbox: ScrubInbox,
) {
    let ScrubInbox { mut incoming, metrics } = inbox;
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
        ahead: VecDeque::new(),
        pause: now,
        checkpoint_at: now.after(CHECKPOINT_INTERVAL),
        context,
    };
    let mut next_poll = now;
    loop {
        let now = env.now();
        if now >= next_poll {
            scrubber.poll(now).await;
            next_poll = now.after(POLL_INTERVAL);
        }
        let due = scrubber.due();
        tokio::select! {
            biased; // client requests are rare and cannot starve the timer
            Some(incoming) = incoming.recv() => scrubber.handle(incoming),
            () = env.sleep_until(due.min(next_poll)) => {
                if env.now() >= due {
                    scrubber.step().await;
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

    /// Verifies the next block or ends the pass.
    async fn step(&mut self) {
        if let Err(error) = self.read_next().await {
            let fault = Fault::from(error);
            debug!(err = %fault, "scrub paused");
            self.pause = self.context.env.now().after(RETRY_DELAY);
        }
    }

    async fn read_next(&mut self) -> Result<(), StoreError> {
        let store = self.context.store.clone();
        if self.ahead.is_empty() {
            self.ahead = store.blocks_after(self.machine.after(), AHEAD_MAX).await?.into();
        }
        let Some(next) = self.ahead.front().copied() else {
            self.end_pass().await;
            return Ok(());
        };
        let now = self.context.env.now();
        let bytes = next.bytes.unwrap_or(0);
        if self.budget.start(now, bytes, false).is_err() {
            // Throttled. The budget sets the next deadline.
            return Ok(());
        }
        let is_intact = self.is_intact(next).await?;
        self.ahead.pop_front();
        self.metrics.blocks.inc();
        self.metrics.bytes.inc_by(bytes);
        self.metrics.corrupt_blocks.inc_by(u64::from(!is_intact));
        let held_bytes = store.usage().used_bytes;
        self.machine.read(self.context.env.now(), next.cid, bytes, is_intact, held_bytes);
        Ok(())
    }

    /// Returns whether a block matches its CID, and marks it corrupt if not. A block freed in the
    /// meantime passes.
    async fn is_intact(&self, next: IndexedBlock) -> Result<bool, StoreError> {
        let store = &self.context.store;
        let cid = next.cid;
        if next.bytes.is_none() {
            // Already known to be corrupt. Retry the rewrite.
            store.report_corrupt(cid).await?;
            return Ok(true);
        }
        let bytes = match store.get_uncached(cid).await {
            Ok(Some(bytes)) => bytes,
            Ok(None) => return Ok(true),
            Err(StoreError::Corrupt { .. }) => return Ok(false),
            Err(error) => return Err(error),
        };
        let is_intact = self.context.env.hash(bytes.len(), move || cid.matches(&bytes)).await;
        if !is_intact {
            store.mark_corrupt(cid).await;
        }
        Ok(is_intact)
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
