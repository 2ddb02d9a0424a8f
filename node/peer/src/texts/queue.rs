//! The queue of extraction jobs.
//!
//! It is a second instance of the work-stealing queue, so its jobs neither take repair's slots nor
//! count in repair's status. It is not stored, because requests submit its jobs again.

use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::work::{SuitabilityFn, Work, run_in_memory};
use parking_lot::Mutex;
use protocol_base::{Fault, Instant, Kind, PeerId};
use protocol_blocks::work::{Affinity, ExtractJob, JobSpec, Policy};
use protocol_federation::text::{TextLane, TextRequest, TextWindow, Tools};
use tokio::sync::Notify;

use super::Texts;
use node_services::work::WorkQueue;

/// The first pause of a peer that has run out of jobs. It is short because most jobs are.
const STEAL_PAUSE: Duration = Duration::from_millis(20);

/// How often an idle peer asks for jobs. Only bursts are offered to it unasked, so this bounds how
/// long a single job waits behind a slow one.
const STEAL_PAUSE_MAX: Duration = Duration::from_millis(1_500);

/// This peer's extraction jobs, and the files that it is obtaining as their coordinator.
#[derive(Debug)]
pub(super) struct TextQueue {
    pub(super) work: Work,
    /// Until when this peer coordinates nothing, because its parser could not run.
    pub(super) broken_until: Mutex<Instant>,
    window: Mutex<TextWindow>,
    /// Signalled when a file leaves the window.
    ended: Notify,
}

impl TextQueue {
    /// Fails if this peer's parser could not run a moment ago.
    pub(super) fn require_parser(&self, now: Instant) -> Result<(), Fault> {
        if now < *self.broken_until.lock() {
            return Err(Fault::new(Kind::Unavailable, "this peer cannot run its document parser"));
        }
        Ok(())
    }

    /// Returns the files that entered the window. The caller must finish or fail each of them.
    pub(super) fn admit(
        &self,
        now: Instant,
        wanted: &[TextRequest],
        is_recent: bool,
    ) -> Vec<(TextRequest, TextLane)> {
        let mut window = self.window.lock();
        wanted.iter().filter_map(|it| Some((*it, window.admit(now, it, is_recent)?))).collect()
    }

    pub(super) fn finish(&self, request: &TextRequest) {
        self.window.lock().finish(request);
        self.ended.notify_waiters();
    }

    pub(super) fn fail(&self, now: Instant, request: &TextRequest) {
        self.window.lock().fail(now, request);
        self.ended.notify_waiters();
    }

    /// Returns whether any of these files is not waiting for a retry.
    pub(super) fn expects_any(&self, now: Instant, wanted: &[TextRequest]) -> bool {
        let window = self.window.lock();
        wanted.iter().any(|request| !window.is_backing_off(now, request))
    }

    /// Waits until none of these files is in the window. Cancel-safe.
    pub(super) async fn wait_for(&self, wanted: &[TextRequest]) {
        loop {
            let ended = self.ended.notified();
            if !wanted.iter().any(|request| self.window.lock().is_active(request)) {
                return;
            }
            ended.await;
        }
    }
}

impl<E: Env> Texts<E> {
    /// Runs the queue and its executor, if this peer has an extractor.
    pub(super) async fn run_queue(&self, steals: bool) {
        let Some(extractor) = self.shared.extractor.clone() else { return };
        let (work, inbox, tasks) = Work::new();
        let queue = Arc::new(TextQueue {
            work,
            broken_until: Mutex::default(),
            window: Mutex::default(),
            ended: Notify::new(),
        });
        *self.shared.queue.lock() = Some(Arc::clone(&queue));
        let mut policy = Policy {
            background_slots: 1,
            // A file's size says too little about its cost to balance busy peers by it.
            comparisons: 0,
            pause: STEAL_PAUSE,
            pause_max: STEAL_PAUSE_MAX,
            ..Policy::default()
        };
        if !steals {
            policy.asked = 0;
            policy.wait_after = 0;
        }
        let texts = self.clone();
        let suitability: SuitabilityFn = Arc::new(move |peer, spec| texts.affinity(peer, spec));
        let env = self.env().clone();
        let prefix = WorkQueue::TextExtraction.prefix();
        let scheduling = Box::pin(run_in_memory(env, policy, inbox, suitability, prefix));
        let executing = Box::pin(self.run_executor(&queue, &extractor, tasks));
        futures::future::join(scheduling, executing).await;
    }

    fn affinity(&self, peer: PeerId, spec: &JobSpec) -> Affinity {
        let Some(job) = ExtractJob::of(spec) else { return Affinity::Not };
        if !self.shared.members.lock().can_run(peer, Tools::from_bits(job.tools)) {
            Affinity::Not
        } else if self.context().peers.view().assigned(&job.root).contains(&peer) {
            Affinity::Well
        } else {
            Affinity::Enough
        }
    }

    /// Returns the queue, which exists only while a bucket is indexed.
    pub(crate) fn work(&self) -> Option<Work> {
        self.queue().map(|queue| queue.work.clone())
    }
}
