//! Adds an upload's references to content that the cluster already stores, on a write quorum for
//! every replicated block and on all holders for every coded one.
//!
//! The client's claims are not trusted: [`Audit`] walks the DAG from the root and checks every
//! block. Leaves are read only if no replica reports their length. A failure leaves existing
//! references in place.

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use node_runtime::env::Env;
use protocol_base::dag::{Audit, AuditError, AuditResult, AuditStep};
use protocol_base::{Cid, Codec, Fault, Kind, OwnerId};
use protocol_blocks::transfer::UploadInput;
use tokio::sync::oneshot;
use tracing::Instrument as _;

use super::finish::Durable;
use super::{BoxFuture, LeafForm, OnFailure, PendingBlock, PutResult, UploadOptions, UploadTask};
use crate::objects::{ObjectContext, Root, download};

/// A block that was read.
type BlockRead = Result<(Cid, Bytes), Fault>;

/// References `root` and all its descendants for `owner`, and returns the audited totals. This
/// sends one request per block and replica, and reads every interior node.
///
/// # Errors
/// [`Kind::Conflict`] if a block is missing, [`Kind::Invalid`] if the DAG is inconsistent or too
/// large, or the error that prevented a write quorum.
pub(crate) async fn adopt<E: Env>(
    context: &ObjectContext<E>,
    owner: OwnerId,
    root: Cid,
    form: LeafForm,
) -> Result<AuditResult, Fault> {
    let permit = context.admit()?;
    context.catch_up(owner).await?;
    let options = UploadOptions::default();
    let flow = UploadTask::new(context.clone(), permit, owner, options, form, OnFailure::Keep);
    Box::pin(flow.adopt(root)).await
}

impl<E: Env> UploadTask<E> {
    async fn adopt(mut self, root: Cid) -> Result<AuditResult, Fault> {
        let mut audit = Audit::new(root);
        let mut reads: FuturesUnordered<BoxFuture<BlockRead>> = FuturesUnordered::new();
        let mut is_ended = false;
        loop {
            if let Some(fault) = self.take_failure().await {
                return Err(fault);
            }
            if let Some(audited) = audit.found() {
                if self.durable_at.is_some() {
                    let (acknowledge, acknowledged) = oneshot::channel();
                    let env = self.context.env.clone();
                    let reply =
                        move |result: Result<Durable<u64>, Fault>| drop(acknowledge.send(result));
                    env.spawn("upload.adopt", self.finish(reply).in_current_span());
                    let stopping = |_| Fault::new(Kind::Unavailable, "this peer is shutting down");
                    acknowledged.await.map_err(stopping)??.settled().await;
                    return Ok(audited);
                }
                if !is_ended && self.direct.is_idle() {
                    is_ended = true;
                    self.step(UploadInput::End);
                    continue;
                }
            }
            if self.machine.wants_more()
                && self.direct.has_room()
                && let Some(step) = audit.next_step().map_err(audit_fault)?
            {
                let (AuditStep::Read(cid) | AuditStep::Measure(cid)) = step;
                let known_len = self.context.state.direct.take_length(&cid);
                if self.store(cid, known_len, PendingBlock { bytes: None, _permit: None }) {
                    continue;
                }
                // A recently placed leaf is not claimed again, so no replica will report its
                // length.
                if matches!(step, AuditStep::Read(_)) || !self.is_in_flight(&cid) {
                    reads.push(read(&self.context, cid));
                }
                continue;
            }
            // `next_step` itself completes the audit if the last leaves were measured before.
            if !is_ended && self.direct.is_idle() && audit.found().is_some() {
                continue;
            }
            let deadline = self.deadline();
            tokio::select! {
                biased; // finished writes, then deadlines, then DAG reads
                Some(put) = self.puts.next(), if !self.puts.is_empty() => {
                    // `NotFound` here means that no replica could supply the bytes.
                    if let Some(PutResult { input: UploadInput::Failed { cid, kind: Kind::NotFound, .. }, .. }) = put {
                        return Err(missing_block(cid));
                    }
                    if let Some(PutResult { input: UploadInput::Stored { cid, .. }, bytes_len, .. }) = &put
                        && audit.wants_leaf(cid)
                    {
                        match bytes_len {
                            Some(bytes) => audit.leaf(*cid, (*bytes).into()).map_err(audit_fault)?,
                            None => reads.push(read(&self.context, *cid)),
                        }
                    }
                    self.placed(put);
                }
                Some(result) = self.direct.writes.next(), if !self.direct.is_idle() => {
                    self.on_direct(result);
                    if let Some(bytes) = result.stored_len {
                        audit.leaf(result.cid, bytes.into()).map_err(audit_fault)?;
                    } else if !self.is_in_flight(&result.cid) {
                        reads.push(read(&self.context, result.cid));
                    }
                }
                () = self.context.env.sleep_until(deadline.unwrap_or_default()), if deadline.is_some() => {
                    self.step(UploadInput::Tick);
                }
                Some(read) = reads.next(), if !reads.is_empty() => {
                    let (cid, bytes) = read?;
                    match cid.codec() {
                        Codec::Raw => audit.leaf(cid, bytes.len() as u64),
                        Codec::DagPb => audit.node(cid, &bytes),
                    }
                    .map_err(audit_fault)?;
                }
                else => {
                    return Err(Fault::new(Kind::Internal, "the upload ended without a result"));
                }
            }
        }
    }

    /// Returns whether a write of this block is in flight.
    fn is_in_flight(&self, cid: &Cid) -> bool {
        self.aborts.keys().any(|(other, _)| other == cid)
    }
}

fn read<E: Env>(context: &ObjectContext<E>, cid: Cid) -> BoxFuture<BlockRead> {
    let context = context.clone();
    Box::pin(async move {
        let read = download::block(&context, Root::Bare(cid)).await;
        let is_missing = matches!(&read, Err(fault) if fault.kind == Kind::NotFound);
        if is_missing { Err(missing_block(cid)) } else { Ok((cid, read?)) }
    })
}

#[expect(clippy::needless_pass_by_value, reason = "it is what an error is mapped by")]
fn audit_fault(error: AuditError) -> Fault {
    Fault::new(error.kind(), error.to_string())
}

fn missing_block(cid: Cid) -> Fault {
    let detail = format!("block {cid} is not stored in this cluster: upload it first");
    Fault::new(Kind::Conflict, detail)
}
