//! Compatibility paths. New code should use [`crate::objects`], [`crate::repair`],
//! [`crate::search`] and [`crate::federation`].

use std::time::Duration;

use bytes::Bytes;
use futures::Stream;
use node_runtime::env::Env;
use protocol_base::dag::ByteRange;
use protocol_base::{Cid, Fault, OwnerId};
use protocol_metadata::metadata::{Actor, Op, Outcome, RequestId, Written};

use crate::objects;

pub use super::context::Context;
pub use super::metrics::FlowMetrics;
pub use crate::federation::Catalogs;
pub use crate::node::Planted;
pub use crate::objects::{
    Acquire, Change, Description, Download, EditAt, LockWaits, Root, UploadOptions, Uploaded,
    lock_name,
};
pub use crate::repair::{
    Heal, HealMetrics, HealSettings, Scrub, ScrubMetrics, WorkSettings, repair_status,
};
pub use crate::search::{FoundHit, Part, QueryOutcome as Asked, Scope, Search, Searched};

/// See [`objects::download()`].
pub async fn download<E: Env>(
    context: &Context<E>,
    root: Root,
    range: ByteRange,
) -> Result<Download, Fault> {
    objects::download(&context.objects(), root, range).await
}

/// See [`objects::block()`].
pub async fn block<E: Env>(context: &Context<E>, block: Root) -> Result<Bytes, Fault> {
    objects::block(&context.objects(), block).await
}

/// See [`objects::edit_object()`].
pub async fn edit_object<E: Env>(
    context: &Context<E>,
    change: Change,
    at: EditAt,
    source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
    options: UploadOptions,
) -> Result<Written, Fault> {
    objects::edit_object(&context.objects(), change, at, source, options).await
}

/// See [`objects::acquire_lock()`].
pub async fn acquire_lock<E: Env>(context: &Context<E>, wanted: Acquire) -> Result<Outcome, Fault> {
    objects::acquire_lock(&context.objects(), wanted).await
}

/// See [`objects::begin_upload()`].
pub async fn begin_upload<E: Env>(
    context: &Context<E>,
    actor: Actor,
) -> Result<(OwnerId, Duration), Fault> {
    objects::begin_upload(&context.objects(), actor).await
}

/// See [`objects::end_upload()`].
pub async fn end_upload<E: Env>(
    context: &Context<E>,
    actor: Actor,
    upload: OwnerId,
) -> Result<(), Fault> {
    objects::end_upload(&context.objects(), actor, upload).await
}

/// See [`objects::upload_part()`].
pub async fn upload_part<E: Env>(
    context: &Context<E>,
    actor: &Actor,
    upload: OwnerId,
    source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
    options: UploadOptions,
) -> Result<Uploaded, Fault> {
    objects::upload_part(&context.objects(), actor, upload, source, options).await
}

/// See [`objects::put_block()`].
pub async fn put_block<E: Env>(
    context: &Context<E>,
    actor: &Actor,
    upload: OwnerId,
    block: (Cid, Bytes),
    options: UploadOptions,
) -> Result<(), Fault> {
    objects::put_block(&context.objects(), actor, upload, block, options).await
}

/// See [`objects::refer()`].
pub async fn refer<E: Env>(
    context: &Context<E>,
    actor: Actor,
    request: RequestId,
    op: Op,
) -> Result<Outcome, Fault> {
    objects::refer(&context.objects(), actor, request, op).await
}

/// See [`objects::put_object()`].
pub async fn put_object<E: Env>(
    context: &Context<E>,
    change: Change,
    description: Description,
    source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
    options: UploadOptions,
) -> Result<Written, Fault> {
    objects::put_object(&context.objects(), change, description, source, options).await
}

/// See [`objects::pin_content()`].
pub async fn pin_content<E: Env>(
    context: &Context<E>,
    actor: Actor,
    request: RequestId,
    source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
    options: UploadOptions,
) -> Result<Uploaded, Fault> {
    objects::pin_content(&context.objects(), actor, request, source, options).await
}
