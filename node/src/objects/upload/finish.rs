//! The end of an upload: the acknowledgement, and the replicas that complete after it.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::StreamExt as _;
use protocol::dag::Root;
use protocol::limits::TRANSFER_LATE_BYTES_MAX;
use protocol::transfer::UploadInput;
use protocol::{Fault, Instant, PeerId};
use tokio::sync::oneshot;
use tracing::debug;

use super::lag::ReplicaLag;
use super::{UploadTask, Uploaded};
use crate::env::Env;

impl<E: Env> UploadTask<E> {
    /// Acknowledges the upload when it is durable, then runs until every replica write has ended.
    pub(super) async fn run_to_end(
        mut self,
        root: Root,
        acknowledge: oneshot::Sender<Result<Uploaded, Fault>>,
    ) {
        self.step(UploadInput::End);
        let metrics = self.context.metrics.clone();
        let reply = move |result: Result<u64, Fault>| {
            if let Ok(blocks) = result {
                metrics.uploads.inc();
                metrics.upload_bytes.inc_by(root.size);
                debug!(cid = %root.cid, bytes = root.size, blocks, "upload acknowledged");
            }
            // The blocks stay even if the client has disconnected.
            drop(acknowledge.send(result.map(|blocks| Uploaded { root, blocks })));
        };
        self.finish(reply).await;
    }

    /// Completes an upload whose input has ended. `acknowledge` receives the number of blocks.
    pub(super) async fn finish(mut self, acknowledge: impl FnOnce(Result<u64, Fault>) + Send) {
        let mut acknowledge = Some(acknowledge);
        let mut pending = self.touched.clone();
        loop {
            if let Some(fault) = self.failed.take()
                && let Some(acknowledge) = acknowledge.take()
            {
                self.abandon(&fault).await;
                acknowledge(Err(fault));
                return;
            }
            self.record_lag(&mut pending);
            if let Some(acknowledge) = acknowledge.take_if(|_| self.may_acknowledge(&pending)) {
                acknowledge(Ok(self.blocks));
                self.make_room();
            }
            if self.complete {
                return;
            }
            let wait_end = self.wait_end().filter(|_| acknowledge.is_some());
            let deadline = self.deadline().into_iter().chain(wait_end).min();
            tokio::select! {
                biased; // finished writes, then deadlines
                Some(put) = self.puts.next(), if !self.puts.is_empty() => self.placed(put),
                () = self.context.env.sleep_until(deadline.unwrap_or_default()), if deadline.is_some() => {
                    self.step(UploadInput::Tick);
                }
                else => {
                    // No writes and no deadline remain, so the state machine is done.
                    return;
                }
            }
        }
    }

    /// Returns when the wait for the remaining replicas ends, once there is a write quorum.
    fn wait_end(&self) -> Option<Instant> {
        self.durable_at.map(|at| at.after(ReplicaLag::wait(at.since(self.started))))
    }

    /// Once there is a quorum, reports and removes the `pending` peers that have finished.
    fn record_lag(&self, pending: &mut BTreeSet<PeerId>) {
        let Some(durable_at) = self.durable_at else { return };
        let writing: BTreeSet<PeerId> = self.aborts.keys().map(|(_, peer)| *peer).collect();
        let lag = self.context.env.now().since(durable_at);
        for peer in pending.difference(&writing) {
            self.context.state.lag.finished(*peer, lag, durable_at.since(self.started));
        }
        *pending = writing;
    }

    fn may_acknowledge(&self, pending: &BTreeSet<PeerId>) -> bool {
        let Some(wait_end) = self.wait_end() else { return false };
        let lag = &self.context.state.lag;
        if self.context.env.now() >= wait_end {
            pending.iter().for_each(|peer| lag.timed_out(*peer));
        }
        pending.iter().all(|peer| lag.is_slow(*peer))
    }

    /// Keeps late replicas from blocking new uploads. Small ones move to a slot of their own. If
    /// slots or memory run short, the work queue takes over the rest.
    fn make_room(&mut self) {
        if self.complete {
            return;
        }
        let state = Arc::clone(&self.context.state);
        let bytes = self.held.values().filter_map(|held| Some(held.bytes.as_ref()?.len()));
        if bytes.sum::<usize>() <= TRANSFER_LATE_BYTES_MAX
            && let Ok(slot) = Arc::clone(&state.late).try_acquire_owned()
        {
            self.slot = slot;
        } else if state.is_nearly_full() {
            let mut outputs = Vec::new();
            self.machine.give_up_late_replicas(self.context.env.now(), &mut outputs);
            self.perform(outputs);
        }
    }
}
