//! Tells health checks whether this peer can reach a Raft quorum.
//!
//! A check returns at once from what is known, and starts a read index probe in the background. No
//! probe starts unless a check asks for one.

use std::time::Duration;

use node_runtime::env::Env;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::Instant;
use protocol_metadata::raft::{NoQuorum, QuorumContact};

use super::handle::Meta;

/// How long a successful probe stays valid. More frequent checks start no new one.
const PROBE_VALIDITY: Duration = Duration::from_secs(1);

/// Maximum election timeouts without contact before the quorum counts as lost. The leader lease
/// lasts one, so an election starts within two. The rest allows for a split vote.
const ELECTION_TIMEOUTS_MAX: u32 = 4;

/// The state of the read index probe, which is retried until it succeeds.
#[derive(Debug, Default)]
pub(super) struct QuorumProbe(Mutex<ProbeState>);

#[derive(Debug, Default)]
struct ProbeState {
    /// When the running probe started, if there is one.
    since: Option<Instant>,
    succeeded: Option<Instant>,
    /// Whether this peer has learned of its removal. A successful probe clears it, because the peers
    /// that a recovery removed can still form a quorum of their own.
    is_removed: bool,
}

impl QuorumProbe {
    fn lock(&self) -> MutexGuard<'_, ProbeState> {
        self.0.lock()
    }
}

impl<E: Env> Meta<E> {
    /// Checks, without waiting, whether this peer appears to have a quorum. It also starts a probe
    /// whose result a later call uses.
    ///
    /// # Errors
    /// [`NoQuorum`] if there was no contact, or a probe has not succeeded, for longer than an
    /// election takes.
    pub fn check_quorum_contact(&self) -> Result<(), NoQuorum> {
        let now = self.env().now();
        let quorum = self.status().quorum_silence();
        let unanswered = {
            let mut probe = self.quorum_probe().lock();
            let is_new = probe.since.is_none()
                && probe.succeeded.is_none_or(|at| now.since(at) >= PROBE_VALIDITY);
            if is_new {
                probe.since = Some(now);
                let meta = self.clone();
                self.env().spawn("meta.touch", async move { meta.probe_until_success().await });
            }
            probe.since.map(|since| now.since(since))
        };
        let contact = QuorumContact { leader: self.leader_silence(), quorum, unanswered };
        contact.check(self.timeouts().scale(self.settings().election.1 * ELECTION_TIMEOUTS_MAX))
    }

    /// Like [`Self::check_quorum_contact`], for timers that run on every peer. It starts no probe while
    /// the leader is heard from, because a leader without a quorum soon pauses its heartbeats.
    ///
    /// # Errors
    /// [`NoQuorum`]
    pub fn check_quorum_if_silent(&self) -> Result<(), NoQuorum> {
        let silence = self.status().quorum_silence().or_else(|| self.leader_silence());
        let silence_max = self.timeouts().scale(self.settings().election.1) * 3 / 2;
        let is_probing = self.quorum_probe().lock().since.is_some();
        if !is_probing && silence.is_some_and(|silence| silence < silence_max) {
            return Ok(());
        }
        self.check_quorum_contact()
    }

    /// Records that this peer lacks a quorum because it was removed from the cluster.
    pub fn note_removal(&self) {
        self.quorum_probe().lock().is_removed = true;
    }

    pub fn is_removed(&self) -> bool {
        self.quorum_probe().lock().is_removed
    }

    async fn probe_until_success(&self) {
        loop {
            let has_succeeded = tokio::select! {
                biased; // after a failure, no probe can succeed
                _ = self.failure().wait() => true,
                response = self.read_index() => response.is_ok(),
            };
            let now = self.env().now();
            if has_succeeded {
                *self.quorum_probe().lock() =
                    ProbeState { since: None, succeeded: Some(now), is_removed: false };
                return;
            }
            self.env().sleep_until(now.after(PROBE_VALIDITY)).await;
        }
    }
}
