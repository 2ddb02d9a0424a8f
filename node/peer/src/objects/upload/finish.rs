//! The end of an upload: the acknowledgement, and the replicas that complete after it.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::Shared;
use futures::{FutureExt as _, StreamExt as _};
use node_runtime::env::Env;
use protocol_base::dag::Root;
use protocol_base::limits::{FORWARD_BACKLOG_BYTES_MAX, LATE_COPY_GRACE, TRANSFER_LATE_BYTES_MAX};
use protocol_base::{Fault, Instant, PeerId};
use protocol_blocks::transfer::UploadInput;
use tokio::sync::oneshot;
use tracing::debug;

use super::lag::ReplicaLag;
use super::{UploadTask, Uploaded};
use crate::objects::degraded::mark_holders;

/// Content that has reached its write quorum.
#[derive(Debug)]
pub(in crate::objects) struct Durable<T> {
    pub(in crate::objects) value: T,
    pub(in crate::objects) remaining: RemainingReplicas,
}

impl<T> Durable<T> {
    /// Returns the value once the upload may be acknowledged.
    pub(in crate::objects) async fn settled(self) -> T {
        self.remaining.wait().await;
        self.value
    }
}

/// The short wait for the replicas beyond the write quorum.
#[derive(Debug)]
pub(in crate::objects) struct RemainingReplicas(Shared<oneshot::Receiver<()>>);

impl RemainingReplicas {
    /// Returns when the remaining replicas are written, or are too late to wait for.
    pub(in crate::objects) async fn wait(&self) {
        // The upload drops the sender.
        self.0.clone().await.ok();
    }
}

impl<E: Env> UploadTask<E> {
    /// Reports the upload when it is durable, then runs until every replica write has ended.
    pub(super) async fn run_to_end(
        mut self,
        root: Root,
        report: oneshot::Sender<Result<Durable<Uploaded>, Fault>>,
    ) {
        self.step(UploadInput::End);
        let metrics = self.context.metrics.clone();
        let reply = move |result: Result<Durable<u64>, Fault>| {
            let uploaded = result.map(|Durable { value: blocks, remaining }| {
                metrics.uploads.inc();
                metrics.upload_bytes.inc_by(root.size);
                debug!(cid = %root.cid, bytes = root.size, blocks, "upload is durable");
                Durable { value: Uploaded { root, blocks }, remaining }
            });
            // The blocks stay even if the client has disconnected.
            drop(report.send(uploaded));
        };
        self.finish(reply).await;
    }

    /// Completes an upload whose input has ended. `report` receives the number of blocks.
    pub(super) async fn finish(mut self, report: impl FnOnce(Result<Durable<u64>, Fault>) + Send) {
        let mut report = Some(report);
        let mut acknowledge = None;
        let mut pending = self.touched.clone();
        let mut acknowledged_margin = None;
        loop {
            if self.durable_at.is_some() && !self.sole_holders.is_empty() {
                let holders = std::mem::take(&mut self.sole_holders);
                let marked = Box::pin(mark_holders(&self.context, holders)).await;
                self.failed = self.failed.take().or(marked.err());
            }
            if let Some(fault) = self.take_failure().await
                && let Some(report) = report.take()
            {
                self.abandon(&fault).await;
                report(Err(fault));
                return;
            }
            if let Some(report) = report.take_if(|_| self.durable_at.is_some()) {
                let (sender, receiver) = oneshot::channel();
                acknowledge = Some(sender);
                let remaining = RemainingReplicas(receiver.shared());
                report(Ok(Durable { value: self.blocks, remaining }));
            }
            self.record_lag(&mut pending);
            if let Some(sender) =
                acknowledge.take_if(|_| self.complete || self.may_acknowledge(&pending))
            {
                self.context.note_acknowledged(*acknowledged_margin.insert(self.machine.margin()));
                drop(sender);
                self.make_room();
            }
            if self.complete {
                break;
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
                    break;
                }
            }
        }
        self.context.note_finished(acknowledged_margin, self.machine.margin());
    }

    /// Returns when the wait for the remaining replicas ends, once there is a write quorum.
    fn wait_end(&self) -> Option<Instant> {
        let durable_at = self.durable_at?;
        if self.spread.has_forwarded {
            return Some(durable_at.after(LATE_COPY_GRACE));
        }
        Some(durable_at.after(ReplicaLag::wait(durable_at.since(self.started))))
    }

    /// Once there is a quorum, reports and removes the `pending` peers that have finished.
    fn record_lag(&self, pending: &mut BTreeSet<PeerId>) {
        let Some(durable_at) = self.durable_at else { return };
        let writing: BTreeSet<PeerId> = self.aborts.keys().map(|(_, peer)| *peer).collect();
        let lag = self.context.env.now().since(durable_at);
        // A forwarded replica is late by design, and a slow peer's may not have been written at all.
        let is_telling =
            |peer: &&PeerId| !self.spread.has_forwarded && !self.context.is_slow_peer(**peer);
        for peer in pending.difference(&writing).filter(is_telling) {
            self.context.state.lag.finished(*peer, lag, durable_at.since(self.started));
        }
        *pending = writing;
    }

    fn may_acknowledge(&self, pending: &BTreeSet<PeerId>) -> bool {
        let Some(wait_end) = self.wait_end() else { return false };
        let is_overdue = self.context.env.now() >= wait_end;
        let mut awaited = pending.iter().filter(|peer| !self.context.is_slow_peer(**peer));
        // Waiting for forwarded replicas would leave the client's link idle, so the upload waits
        // only to bound their backlog, and to keep `make_room` from giving them up.
        if self.spread.has_forwarded {
            let has_room = !self.context.state.is_nearly_full();
            let keeps_up = |peer: &PeerId| {
                has_room && self.context.uplink().open_bytes(*peer) <= FORWARD_BACKLOG_BYTES_MAX
            };
            return is_overdue || awaited.all(keeps_up);
        }
        let lag = &self.context.state.lag;
        if is_overdue {
            pending.iter().for_each(|peer| lag.timed_out(*peer));
        }
        awaited.all(|peer| lag.is_slow(*peer))
    }

    /// Keeps late replicas from blocking new uploads. Small ones move to a slot of their own. If
    /// slots or memory run short, the work queue takes over the rest.
    fn make_room(&mut self) {
        if self.complete {
            return;
        }
        let state = self.context.state.clone();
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
