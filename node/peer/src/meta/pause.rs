//! Pauses replication on a leader that gets no responses from a quorum, so that the followers elect
//! another.
//!
//! Such a leader cannot commit or read, but followers that still receive its heartbeats refuse to
//! vote. The pause changes no vote or role. To Raft it looks like message loss.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use protocol::raft::should_pause_sending;

use super::handle::Meta;
use crate::env::Env;

/// A value that matches no term.
const NEVER: u64 = u64::MAX;

/// The term in which replication is paused, if any. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct ReplicationPause(Arc<AtomicU64>);

impl Default for ReplicationPause {
    fn default() -> Self {
        Self(Arc::new(AtomicU64::new(NEVER)))
    }
}

impl ReplicationPause {
    /// Returns whether appends and heartbeats of this term are suppressed.
    pub(super) fn is_paused_in(&self, term: u64) -> bool {
        self.0.load(Ordering::Relaxed) == term
    }
}

/// Pauses and resumes replication according to the quorum's responses, while this peer leads.
pub(super) async fn watch<E: Env>(meta: Meta<E>) {
    let env = meta.env();
    let since = env.now();
    loop {
        let election = meta.timeouts().scale(meta.settings().election.1);
        let status = meta.status();
        let silence = status.quorum_silence().unwrap_or_else(|| env.now().since(since));
        let term = if should_pause_sending(silence, election) { status.term } else { NEVER };
        meta.replication_pause().0.store(term, Ordering::Relaxed);
        env.sleep_until(env.now().after(election / 4)).await;
    }
}
