//! Detects and repairs corruption of an open index.
//!
//! Files are verified periodically, after a failed operation, and before a merge. A corrupt index
//! refuses reads and writes until the task that fills it calls [`Index::repair`].

use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::{Env, Opaque};
use protocol_base::Fault;
use tantivy::SegmentMeta;
use tantivy::indexer::{LogMergePolicy, MergeCandidate, MergePolicy};
use tokio::sync::{Notify, watch};
use tracing::warn;

use super::contents::SizeMergePolicy;
use super::directory::CheckedDirectory;
use super::handle::failed;
use super::storage::{Storage, is_corruption};
use super::{Index, guarded};

/// Time between verifications while nothing fails.
const VERIFY_INTERVAL: Duration = Duration::from_secs(3_600);
/// Replaces [`VERIFY_INTERVAL`] for the content index, which is much larger.
const CONTENTS_VERIFY_INTERVAL: Duration = Duration::from_secs(24 * 3_600);
/// Minimum time between two verifications, or two attempts at a repair.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// The most documents in a segment of names that is merged with others. A merge takes about eight
/// segments, and its memory grows with their documents.
const MERGE_INPUT_DOCUMENTS_MAX: usize = 150_000;

/// Share of deleted documents at which a segment is rewritten. Without it, a cluster that often
/// changes its catalog would take several times its share of the disk.
pub(super) const DELETED_RATIO_MAX: f32 = 0.3;

#[derive(Debug, Default)]
pub(super) struct Health {
    is_corrupt: watch::Sender<bool>,
    verify_now: Notify,
}

impl Index {
    /// Starts the task that verifies an on-disk index.
    pub fn monitor<E: Env>(&self, env: &E) {
        if self.0.folder.is_none() {
            return;
        }
        let weak = Arc::downgrade(&self.0);
        let health = Arc::clone(&self.0.health);
        let interval =
            if self.0.kind.is_contents() { CONTENTS_VERIFY_INTERVAL } else { VERIFY_INTERVAL };
        let task_env = env.clone();
        env.spawn("index.verify", async move {
            let env = task_env;
            loop {
                tokio::select! {
                    biased; // both lead to the same check
                    () = health.verify_now.notified() => {}
                    () = env.sleep_until(env.now().after(interval)) => {}
                }
                let Some(index) = weak.upgrade().map(Opaque::new).map(Self) else { return };
                env.compute(move || index.verify()).await;
                env.sleep_until(env.now().after(RETRY_PAUSE)).await;
            }
        });
    }

    /// Reads every file, and marks the index as corrupt if one is damaged.
    pub(super) fn verify(&self) {
        if self.is_corrupt() {
            return;
        }
        if let Err(err) = self.storage().verify() {
            warn!(%err, "search index verification failed");
            self.0.health.is_corrupt.send_replace(is_corruption(&err));
        }
    }

    pub fn is_corrupt(&self) -> bool {
        *self.0.health.is_corrupt.borrow()
    }

    /// Waits until the index is found to be corrupt.
    pub async fn corrupted(&self) {
        let mut is_corrupt = self.0.health.is_corrupt.subscribe();
        // `self` holds the sender, so the channel stays open.
        drop(is_corrupt.wait_for(|is_corrupt| *is_corrupt).await);
    }

    /// Rebuilds a corrupt index, retrying until that succeeds. The result may be empty, so the
    /// caller must then compare it with its source.
    pub async fn repair<E: Env>(&self, env: &E) {
        loop {
            let index = self.clone();
            let Err(err) = env.compute(move || guarded(|| index.reopen())).await else { return };
            warn!(%err, "cannot rebuild the search index; retrying");
            env.sleep_until(env.now().after(RETRY_PAUSE)).await;
        }
    }

    pub(super) fn reopen(&self) -> Result<(), Fault> {
        let Some(folder) = &self.0.folder else { return Ok(()) };
        self.close();
        let storage =
            Storage::open(folder, &self.0.fields, &self.0.kind).map_err(|error| failed(&error))?;
        *self.0.storage.write() = Arc::new(storage);
        self.0.health.is_corrupt.send_replace(false);
        Ok(())
    }

    /// Runs an operation unless the index is corrupt. A failure or panic triggers a verification.
    pub(super) fn checked<T>(
        &self,
        operation: impl FnOnce() -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        if self.is_corrupt() {
            let detail =
                "the search index is corrupt and is being rebuilt; retry or use another peer";
            return Err(Fault::busy(detail, RETRY_PAUSE));
        }
        guarded(operation).inspect_err(|_| self.0.health.verify_now.notify_one())
    }

    pub(super) fn merge_policy(&self) -> Box<dyn MergePolicy> {
        let policy = NameMergePolicy;
        let health = Arc::clone(&self.0.health);
        match self.storage().directory.clone() {
            Some(directory) if self.0.kind.is_contents() => {
                let policy = SizeMergePolicy { folder: directory.path().to_owned() };
                Box::new(VerifyingMergePolicy { policy, directory, health })
            }
            Some(directory) => Box::new(VerifyingMergePolicy { policy, directory, health }),
            None => Box::new(policy),
        }
    }
}

/// Merges small segments of similar size. A large one is only rewritten to drop deleted documents.
#[derive(Debug)]
struct NameMergePolicy;

impl MergePolicy for NameMergePolicy {
    fn compute_merge_candidates(&self, segments: &[SegmentMeta]) -> Vec<MergeCandidate> {
        let mut policy = LogMergePolicy::default();
        policy.set_del_docs_ratio_before_merge(DELETED_RATIO_MAX);
        let (small, large): (Vec<SegmentMeta>, Vec<SegmentMeta>) = segments
            .iter()
            .cloned()
            .partition(|segment| segment.num_docs() as usize <= MERGE_INPUT_DOCUMENTS_MAX);
        let groups = large.chunks(1).chain([small.as_slice()]);
        groups.flat_map(|group| policy.compute_merge_candidates(group)).collect()
    }
}

/// Merges only intact segments: a merge would copy corrupt data into files with valid checksums.
#[derive(Debug)]
struct VerifyingMergePolicy<P> {
    policy: P,
    directory: CheckedDirectory,
    health: Arc<Health>,
}

impl<P: MergePolicy> MergePolicy for VerifyingMergePolicy<P> {
    fn compute_merge_candidates(&self, segments: &[SegmentMeta]) -> Vec<MergeCandidate> {
        let mut candidates = self.policy.compute_merge_candidates(segments);
        candidates.retain(|MergeCandidate(ids)| {
            let mut inputs = segments.iter().filter(|segment| ids.contains(&segment.id()));
            let is_intact = inputs.all(|segment| self.directory.verify_segment(segment).is_ok());
            if !is_intact {
                self.health.verify_now.notify_one();
            }
            is_intact
        });
        candidates
    }
}
