//! Pauses replication on a leader that gets no responses from a quorum or whose disk is stuck, so
//! that the followers elect another.
//!
//! Such a leader cannot complete writes, but followers that still receive its heartbeats refuse to
//! vote. The pause changes no vote or role. To Raft it looks like message loss. Unlike a
//! leadership transfer, it can be undone, and it works while openraft is waiting for the disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::future::join_all;
use node_runtime::env::Env;
use protocol_metadata::raft::{RaftRequest, RaftResponse, should_pause_sending};
use tracing::warn;

use super::handle::Meta;
use super::status::MetaStatus;

/// A value that matches no term.
const NO_TERM: u64 = u64::MAX;

/// The term in which replication is paused, if any. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct ReplicationPause(Arc<AtomicU64>);

impl Default for ReplicationPause {
    fn default() -> Self {
        Self(Arc::new(AtomicU64::new(NO_TERM)))
    }
}

impl ReplicationPause {
    /// Returns whether appends and heartbeats of this term are suppressed.
    pub(super) fn is_paused_in(&self, term: u64) -> bool {
        self.0.load(Ordering::Relaxed) == term
    }
}

/// Pauses and resumes replication while this peer leads.
pub(super) async fn watch<E: Env>(meta: Meta<E>) {
    let env = meta.env();
    let since = meta.host().now();
    let mut is_yielding = false;
    loop {
        let election = meta.timeouts().scale(meta.settings().election.1);
        let status = meta.status();
        // Both durations come from Raft's clock, so a slow disk gives the voters more time.
        let leading_for = meta.timeouts().scale(meta.host().now().since(since));
        let silence = status.quorum_silence().unwrap_or(leading_for);
        let should_yield = meta.is_disk_stuck() && can_others_elect(&meta, &status).await;
        if should_yield && !is_yielding {
            warn!("this leader's disk is stuck; letting the other voters elect a new leader");
        }
        is_yielding = should_yield;
        let is_paused = is_yielding || should_pause_sending(silence, election);
        let term = if is_paused { status.term } else { NO_TERM };
        meta.replication_pause().0.store(term, Ordering::Relaxed);
        env.sleep_until(env.now().after(election / 4)).await;
    }
}

/// Returns whether a majority that excludes this leader is reachable. Otherwise a pause would only
/// stop reads as well, because a stuck peer cannot store a vote.
///
/// Heartbeats cannot tell: a voter that has restarted refuses them until this leader has stored its
/// incarnation marker.
async fn can_others_elect<E: Env>(meta: &Meta<E>, status: &MetaStatus) -> bool {
    let timeout = meta.settings().election.1;
    let voters = status.members.iter().filter(|member| member.is_voter);
    let probes = voters.filter(|voter| voter.raft_id != status.raft_id).map(|voter| {
        meta.transport().call(voter.raft_id.0, voter.peer, RaftRequest::Members, timeout)
    });
    let responses = join_all(probes).await;
    let reachable = responses.iter().filter(|it| matches!(it, Ok(RaftResponse::Members(_))));
    2 * reachable.count() > status.voters().len()
}
