//! Ends uploads that finished without a commit, so that every peer collects their blocks.
//!
//! A failed upload releases its blocks directly, but that misses writes that are still in flight
//! and requests that were cancelled. The Raft log orders the end against any late commit: either
//! the upload is referenced and stays, or the commit is refused.

use std::time::Duration;

use futures::{TryStreamExt as _, stream};
use node_runtime::env::Env;
use protocol_base::{Fault, OwnerId};
use protocol_metadata::metadata::{Actor, Op, Source, UploadState, query};
use tokio::sync::mpsc;
use tracing::debug;

use super::task::COMMIT_TIMEOUT;
use crate::meta::{Freshness, Meta};

/// Finished uploads that may wait to be checked.
pub(super) const BATCH_MAX: usize = 4096;

/// Time for a commit in flight to be applied. It also batches the checks.
const COMMIT_GRACE_PERIOD: Duration = Duration::from_secs(1);

/// Concurrent proposals.
const PROPOSALS_MAX: usize = 8;

pub(super) async fn run<E: Env>(env: E, meta: Meta<E>, mut finished: mpsc::Receiver<OwnerId>) {
    loop {
        let mut uploads = Vec::new();
        if finished.recv_many(&mut uploads, BATCH_MAX).await == 0 {
            return;
        }
        env.sleep_until(env.now().after(meta.timeouts().scale(COMMIT_GRACE_PERIOD))).await;
        if let Err(fault) = end_uncommitted(&meta, uploads).await {
            debug!(err = %fault, "failed uploads keep their blocks until their session closes");
        }
    }
}

async fn end_uncommitted<E: Env>(meta: &Meta<E>, mut uploads: Vec<OwnerId>) -> Result<(), Fault> {
    // Nearly all uploads were committed, and the local state usually shows that.
    for freshness in [Freshness::Local, Freshness::Latest] {
        let uncommitted = move |state: &dyn Source| {
            let mut found = Vec::new();
            for upload in &uploads {
                if query::upload_state(state, *upload)? == UploadState::InProgress {
                    found.push(*upload);
                }
            }
            Ok(found)
        };
        uploads = meta.read(freshness, uncommitted).await?;
        if uploads.is_empty() {
            return Ok(());
        }
    }
    let end = |upload| async move {
        meta.propose(Op::EndUpload { upload }, Actor::System, COMMIT_TIMEOUT).await.map(drop)
    };
    stream::iter(uploads.into_iter().map(Ok)).try_for_each_concurrent(PROPOSALS_MAX, end).await
}
