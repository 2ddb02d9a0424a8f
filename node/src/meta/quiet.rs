//! A leader that is heard and gets no answers in time keeps quiet for a while, so that the others elect one who does.
//!
//! It can neither commit nor read, and whoever hears it votes for nobody else. Owns whether it keeps quiet. Never: changes a vote or
//! a role: to Raft this is a network that loses messages.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use protocol::raft::keeps_quiet;

use super::handle::Meta;
use crate::env::Env;

/// No leader's term.
const NEVER: u64 = u64::MAX;

/// The term in which nothing is to be sent now. Clones are handles to the same one.
#[derive(Clone, Debug)]
pub(super) struct Quiet(Arc<AtomicU64>);

impl Default for Quiet {
    fn default() -> Self {
        Self(Arc::new(AtomicU64::new(NEVER)))
    }
}

impl Quiet {
    /// Says whether entries and signs of life of this term are held back.
    pub(super) fn is_kept_in(&self, term: u64) -> bool {
        self.0.load(Ordering::Relaxed) == term
    }
}

/// Looks whether a quorum answers, for as long as this peer leads.
pub(super) async fn watch<E: Env>(meta: Meta<E>) {
    let env = meta.env();
    let since = env.now();
    loop {
        let election = meta.timeouts().scale(meta.settings().election.1);
        let status = meta.status();
        let silence = status.quorum_silence().unwrap_or_else(|| env.now().since(since));
        let term = if keeps_quiet(silence, election) { status.term } else { NEVER };
        meta.quiet().0.store(term, Ordering::Relaxed);
        env.sleep_until(env.now().after(election / 4)).await;
    }
}
