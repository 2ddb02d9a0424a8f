//! The write path that native and S3 requests share: store the content, then commit its metadata.
//!
//! Every block is durable on a write quorum before the commit is proposed. The wait for the other
//! replicas overlaps the commit. If the commit is rejected, the blocks are released. If its outcome
//! is unknown, they are left to garbage collection.

use futures::Stream;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use node_services::sessions;
use protocol_base::{Cid, Fault, OwnerId};
use protocol_metadata::metadata::{
    Actor, Op, Outcome, Refusal, RequestId, Source, UploadState, query,
};
use tracing::debug;

use super::propose::{decide, was_refused};
use super::upload::{
    Durable, LeafForm, OnFailure, Piece, RemainingReplicas, UploadOptions, Uploaded, upload_pieces,
};
use super::{ObjectContext, release};

/// Content that is durable but not yet committed. Its session protects it while this value lives.
#[derive(Debug)]
pub struct Staged {
    upload: sessions::Upload,
    pub(super) uploaded: Uploaded,
    pub(super) remaining: RemainingReplicas,
}

impl Staged {
    /// Stores content under a new owner. If that fails, its blocks are released.
    pub(super) async fn store<E: Env>(
        context: &ObjectContext<E>,
        pieces: impl Stream<Item = Result<Piece, Fault>> + Send + Unpin + 'static,
        options: UploadOptions,
        form: LeafForm,
    ) -> Result<Self, Fault> {
        Self::store_as(context, context.sessions.begin().await?, pieces, options, form).await
    }

    /// Like [`Self::store`], under an upload that the caller has begun.
    pub(super) async fn store_as<E: Env>(
        context: &ObjectContext<E>,
        upload: sessions::Upload,
        pieces: impl Stream<Item = Result<Piece, Fault>> + Send + Unpin + 'static,
        options: UploadOptions,
        form: LeafForm,
    ) -> Result<Self, Fault> {
        let Durable { value: uploaded, remaining } =
            upload_pieces(context, upload.owner(), pieces, options, form, OnFailure::Release)
                .await?;
        Ok(Self { upload, uploaded, remaining })
    }

    pub fn owner(&self) -> OwnerId {
        self.upload.owner()
    }

    pub const fn root(&self) -> Cid {
        self.uploaded.root.cid
    }

    pub const fn size(&self) -> u64 {
        self.uploaded.root.size
    }

    /// Proposes the command that references this content, and rolls back if it is rejected.
    pub(super) async fn commit<E: Env>(
        &self,
        context: &ObjectContext<E>,
        request: RequestId,
        op: Op,
        actor: Actor,
    ) -> Result<Result<Outcome, Refusal>, Fault> {
        let result = decide(&context.meta, request, op, actor).await;
        self.remaining.wait().await;
        let is_rejected = match &result {
            Ok(Ok(_)) => false,
            Ok(Err(refusal)) => was_refused(&refusal.clone().into()),
            Err(fault) => was_refused(fault),
        };
        if is_rejected {
            self.roll_back(context).await;
        }
        result
    }

    /// Frees the blocks on reachable peers. Garbage collection frees the rest when the session
    /// ends. Referenced content is kept, because a write can be applied even though its retry is
    /// rejected.
    pub async fn roll_back<E: Env>(&self, context: &ObjectContext<E>) {
        // A write in flight could add a reference after the release.
        self.remaining.wait().await;
        let upload = self.owner();
        let read = move |state: &dyn Source| query::upload_state(state, upload);
        match context.meta.read(Freshness::Latest, read).await {
            Ok(UploadState::InProgress | UploadState::Dead) => {}
            Ok(UploadState::Referenced) | Err(_) => return,
        }
        let peers = context.peers.view().peers().keys().copied().collect();
        let freed = release::release(context, upload, &peers).await;
        debug!(%upload, blocks = freed.blocks, "uncommitted upload rolled back");
    }
}
