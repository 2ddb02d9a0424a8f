//! Stores an upload's large leaves as fragments, and replicates those for which that fails.
//!
//! The gateway announces the coding through Raft before the first fragment, so that reads and repair
//! find it even if the bucket's class changes. An upload that ends exactly as a conversion would have
//! stored it is *uniform*. Any other is *mixed*: its conversion references the fragments that exist,
//! writes the others, and drops the replicas and whatever failed attempts left behind.

use std::collections::BTreeMap;

use futures::future::Shared;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::erasure::{Coding, StorageClass};
use protocol_base::limits::{CHUNK_BYTES, LATE_COPY_GRACE, UPLOAD_WINDOW_BYTES};
use protocol_base::{Cid, Codec, Fault, Instant, Kind, OwnerId};
use protocol_blocks::transfer::UploadInput;
use protocol_metadata::metadata::{Actor, BucketName, ClassOp, Op, Source, UploadForm, query};
use tracing::debug;

use super::{BoxFuture, PendingBlock, UploadTask};
use crate::objects::ObjectContext;
use crate::objects::coded::FragmentWrite;
use crate::objects::propose::COMMIT_TIMEOUT;

/// The form in which a request tries to store large leaves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum LeafForm {
    #[default]
    Replicas,
    /// Fragments, in an upload that consists of this request alone.
    Whole(Coding),
    /// Fragments, in an upload to which other requests add blocks. No gateway knows how all of those
    /// were stored, so the upload is mixed.
    Partial(Coding),
}

impl LeafForm {
    /// Returns the form for a request that carries a whole object, or a whole S3 part, to `bucket`.
    pub(crate) async fn of_bucket<E: Env>(
        context: &ObjectContext<E>,
        bucket: &BucketName,
    ) -> Result<Self, Fault> {
        let bucket = bucket.clone();
        let read = move |state: &dyn Source| {
            let coding = query::bucket_class(state, &bucket)?.class.coding();
            Ok(coding.map_or(Self::Replicas, Self::Whole))
        };
        context.meta.read(Freshness::Local, read).await
    }

    /// Returns the form for a request that references the leaves of `uploads`.
    pub(crate) async fn of_uploads<E: Env>(
        context: &ObjectContext<E>,
        uploads: Vec<OwnerId>,
    ) -> Result<Self, Fault> {
        let read = move |state: &dyn Source| {
            if !query::codings(state)?.is_empty() {
                for upload in &uploads {
                    if let Some(coding) = query::upload_form(state, *upload)?.codings().pop_first()
                    {
                        return Ok(Self::Partial(coding));
                    }
                }
            }
            Ok(Self::Replicas)
        };
        context.meta.read(Freshness::Local, read).await
    }

    pub(crate) const fn coding(self) -> Option<Coding> {
        match self {
            Self::Replicas => None,
            Self::Whole(coding) | Self::Partial(coding) => Some(coding),
        }
    }
}

/// The end of an attempt to store a leaf as fragments.
#[derive(Clone, Copy, Debug)]
pub(super) struct DirectResult {
    pub(super) cid: Cid,
    /// The leaf's length, if every holder has its fragment.
    pub(super) stored_len: Option<u32>,
}

/// The fragment writes of one request.
#[derive(Default)]
pub(super) struct DirectWrites {
    pub(super) form: LeafForm,
    pub(super) writes: FuturesUnordered<BoxFuture<DirectResult>>,
    /// The leaves in flight and their lengths, kept in case they have to be replicated.
    leaves: BTreeMap<Cid, (u32, PendingBlock)>,
    /// Whether the metadata accepted the coding. `None` until a leaf needs it.
    announced: Option<Shared<BoxFuture<bool>>>,
    /// Whether a block is not stored as a conversion would store it.
    is_mixed: bool,
}

impl DirectWrites {
    pub(super) fn new(form: LeafForm) -> Self {
        Self { form, ..Self::default() }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.leaves.is_empty()
    }

    pub(super) fn has_room(&self) -> bool {
        self.leaves.values().map(|(bytes_len, _)| bytes_len).sum::<u32>() < UPLOAD_WINDOW_BYTES
    }

    /// Records that a replicated block has ended with `copies` of the `wanted` replicas.
    pub(super) fn replicated(&mut self, copies: usize, wanted: usize) {
        self.is_mixed |=
            copies < wanted || self.form.coding().is_some_and(|it| copies <= it.spare());
    }
}

impl<E: Env> UploadTask<E> {
    /// Starts to store a block, whose length may be unknown. Returns whether it tries fragments.
    pub(super) fn store(&mut self, cid: Cid, known_len: Option<u32>, held: PendingBlock) -> bool {
        self.blocks += 1;
        let bytes_len = known_len.unwrap_or(CHUNK_BYTES);
        let applies = |it: &Coding| cid.codec() == Codec::Raw && it.applies_to(bytes_len.into());
        let Some(coding) = self.direct.form.coding().filter(applies) else {
            self.offer(cid, bytes_len, held);
            return false;
        };
        if self.direct.leaves.contains_key(&cid) {
            return true;
        }
        let write = FragmentWrite {
            context: self.context.clone(),
            key: cid.in_class(StorageClass::Coded(coding)),
            owner: self.owner,
            block: held.bytes.clone(),
        };
        let Some(holders) = write.holders() else {
            self.fall_back(cid, bytes_len, held);
            return false;
        };
        let announced = self.announcement(coding);
        self.touched.extend(&holders);
        self.direct.leaves.insert(cid, (bytes_len, held));
        self.direct.writes.push(Box::pin(async move {
            if !announced.await {
                return DirectResult { cid, stored_len: None };
            }
            let result = write.run(&holders, known_len).await;
            if let Err(fault) = &result {
                debug!(%cid, err = %fault, "using replicas instead of fragments");
            }
            DirectResult { cid, stored_len: result.ok() }
        }));
        true
    }

    fn announcement(&mut self, coding: Coding) -> Shared<BoxFuture<bool>> {
        if let Some(announced) = &self.direct.announced {
            return announced.clone();
        }
        let context = self.context.clone();
        let owner = self.owner;
        let is_mixed = matches!(self.direct.form, LeafForm::Partial(_));
        let proposal: BoxFuture<bool> =
            Box::pin(async move { announce(&context, owner, coding, is_mixed).await.is_ok() });
        self.direct.announced.insert(proposal.shared()).clone()
    }

    pub(super) fn on_direct(&mut self, DirectResult { cid, stored_len }: DirectResult) {
        let Some((bytes_len, held)) = self.direct.leaves.remove(&cid) else { return };
        if stored_len.is_none() {
            self.fall_back(cid, bytes_len, held);
        } else if held.bytes.is_some() {
            self.context.state.coding.direct_blocks.inc();
            if matches!(self.direct.form, LeafForm::Partial(_)) {
                self.context.state.direct.remember_length(cid, bytes_len);
            }
        }
    }

    fn fall_back(&mut self, cid: Cid, bytes_len: u32, held: PendingBlock) {
        let PendingBlock { bytes, _permit: permit } = held;
        self.direct.is_mixed = true;
        self.context.state.coding.fallback_blocks.inc_by(bytes.is_some().into());
        // Return the memory that was reserved for the fragments.
        let permit = permit.and_then(|mut permit| permit.split(bytes_len as usize));
        self.offer(cid, bytes_len, PendingBlock { bytes, _permit: permit });
    }

    /// After the last block, waits until each leaf has its fragments or has fallen back, and
    /// corrects the announced form if necessary.
    pub(super) async fn finish_direct(&mut self) {
        if self.direct.announced.is_none() {
            return;
        }
        while self.failed.is_none() && !self.direct.is_idle() {
            self.advance_direct(None).await;
        }
        let LeafForm::Whole(coding) = self.direct.form else { return };
        // A conversion gives small and interior blocks all their replicas, not only a quorum.
        let end = self.context.env.now().after(self.context.rpc.timeouts().scale(LATE_COPY_GRACE));
        while self.failed.is_none() && !self.direct.is_mixed && !self.held.is_empty() {
            let has_slow_peer =
                self.aborts.keys().any(|(_, peer)| self.context.is_slow_peer(*peer));
            if has_slow_peer || self.context.env.now() >= end {
                self.direct.is_mixed = true;
            } else {
                self.advance_direct(Some(end)).await;
            }
        }
        if self.failed.is_some() || !self.direct.is_mixed {
            return;
        }
        let context = self.context.clone();
        let mut proposal = Box::pin(announce(&context, self.owner, coding, true));
        let result = loop {
            tokio::select! {
                biased; // the replicas continue meanwhile, so that an election does not time them out
                result = &mut proposal => break result,
                () = self.advance_direct(None), if !self.puts.is_empty() => {}
            }
        };
        // After a conflict, the upload either never had the coding or cannot be committed.
        let failure = result.err().filter(|fault| fault.kind != Kind::Conflict);
        self.failed = self.failed.take().or(failure);
    }

    /// Handles one finished write or deadline, and returns by `end` at the latest. Cancel-safe.
    async fn advance_direct(&mut self, end: Option<Instant>) {
        let deadline = self.deadline().into_iter().chain(end).min();
        tokio::select! {
            biased; // finished writes, then deadlines
            Some(result) = self.direct.writes.next(), if !self.direct.is_idle() => self.on_direct(result),
            Some(put) = self.puts.next(), if !self.puts.is_empty() => self.placed(put),
            () = self.context.env.sleep_until(deadline.unwrap_or_default()), if deadline.is_some() => {
                self.step(UploadInput::Tick);
            }
        }
    }
}

/// Records the coding of an upload, unless an earlier request has done so.
async fn announce<E: Env>(
    context: &ObjectContext<E>,
    upload: OwnerId,
    coding: Coding,
    is_mixed: bool,
) -> Result<(), Fault> {
    let read = move |state: &dyn Source| query::upload_form(state, upload);
    let form = context.meta.read(Freshness::Local, read).await?;
    if matches!(form, UploadForm::Mixed(codings) if codings.contains(&coding)) {
        return Ok(());
    }
    let op = Op::Class(ClassOp::Announce { upload, coding, is_mixed });
    context.meta.propose(op, Actor::System, COMMIT_TIMEOUT).await.map(drop)
}
