//! Uploads that span several requests and are committed together at the end.
//!
//! Each upload has a lease that its requests renew, so abandoned uploads expire. Only the user who
//! began an upload can add to it or commit it. The client's claims about the content are verified
//! before the commit.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use lru::LruCache;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use parking_lot::Mutex;
use protocol_base::dag::Content;
use protocol_base::{Cid, Fault, Instant, Kind, OwnerId};
use protocol_metadata::metadata::s3::S3Op;
use protocol_metadata::metadata::{
    Actor, BucketName, Op, Outcome, Principal, Reference, RequestId, RequestParams, Source,
    UserName, query, recall,
};

use super::idempotency::request_of;
use super::propose::{COMMIT_TIMEOUT, submit, was_refused};
use super::provenance::{Base, require_uploaded};
use super::quota::UploadMeter;
use super::upload::{
    LeafForm, OnFailure, Piece, UploadOptions, Uploaded, adopt, upload_block, upload_pieces,
};
use super::{ObjectContext, release, write};

/// Idle lifetime of an upload. It exceeds the time a client needs to read and hash the next part.
const UPLOAD_TTL: Duration = Duration::from_secs(300);

/// Renewal interval during a request: several times per lease.
const RENEW_EVERY: Duration = Duration::from_secs(60);

/// How long after a renewal further requests skip renewing.
const RENEW_AFTER: Duration = Duration::from_secs(30);

/// Cached renewal times: more than the uploads that clients run concurrently.
const RENEWED_MAX: NonZeroUsize = NonZeroUsize::new(1024).expect("it is not zero");

/// When this peer last renewed each upload. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct RenewalCache(Arc<Mutex<LruCache<Renewal, Instant>>>);

/// An upload and its user, or `None` for the system.
type Renewal = (OwnerId, Option<UserName>);

impl Default for RenewalCache {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(LruCache::new(RENEWED_MAX))))
    }
}

impl RenewalCache {
    fn when(&self, renewal: &Renewal) -> Option<Instant> {
        self.0.lock().get(renewal).copied()
    }

    fn note(&self, renewal: Renewal, at: Instant) {
        self.0.lock().put(renewal, at);
    }
}

/// Begins an upload and returns its ID and idle lifetime.
///
/// # Errors
/// [`Kind::Unavailable`] without a quorum.
pub async fn begin_upload<E: Env>(
    context: &ObjectContext<E>,
    actor: Actor,
) -> Result<(OwnerId, Duration), Fault> {
    begin_upload_with_ttl(context, actor, UPLOAD_TTL).await
}

/// Begins an upload that expires `ttl` after its last request, but no sooner than by default.
pub(crate) async fn begin_upload_with_ttl<E: Env>(
    context: &ObjectContext<E>,
    actor: Actor,
    ttl: Duration,
) -> Result<(OwnerId, Duration), Fault> {
    // A shorter lease could expire between two renewals.
    let ttl = ttl.max(UPLOAD_TTL);
    let started = context.sessions.begin().await?;
    let upload = started.owner();
    let op = Op::BeginUpload { upload, ttl_ms: millis(ttl) };
    context.meta.propose(op, actor, COMMIT_TIMEOUT).await?;
    started.leave_to_lease();
    Ok((upload, ttl))
}

/// Ends an upload. Its uncommitted blocks are freed.
///
/// # Errors
/// [`Kind::Unavailable`] without a quorum.
pub async fn end_upload<E: Env>(
    context: &ObjectContext<E>,
    actor: Actor,
    upload: OwnerId,
) -> Result<(), Fault> {
    context.meta.propose(Op::EndUpload { upload }, actor, COMMIT_TIMEOUT).await?;
    release::release_if_dead(context, upload).await;
    Ok(())
}

/// Stores bytes as part of an upload.
///
/// # Errors
/// [`Kind::Conflict`] if the upload has ended, [`Kind::Denied`] if it belongs to another user, or
/// the error from storing the bytes.
pub async fn upload_part<E: Env>(
    context: &ObjectContext<E>,
    actor: &Actor,
    upload: OwnerId,
    source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
    options: UploadOptions,
) -> Result<Uploaded, Fault> {
    upload_part_for(context, actor, upload, None, source, options).await
}

/// Like [`upload_part`], in the class of `bucket` if possible.
pub async fn upload_part_for<E: Env>(
    context: &ObjectContext<E>,
    actor: &Actor,
    upload: OwnerId,
    bucket: Option<BucketName>,
    source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
    options: UploadOptions,
) -> Result<Uploaded, Fault> {
    let storing = async {
        let form = form_for(context, actor, bucket.clone()).await?;
        let source = match UploadMeter::of(context, actor, upload, bucket).await? {
            Some(meter) => meter.charging(source),
            None => source.boxed(),
        };
        let source = source.map(|piece| piece.map(Piece::Bytes));
        let durable =
            upload_pieces(context, upload, source, options, form, OnFailure::Keep).await?;
        Ok(durable.settled().await)
    };
    while_renewed(context, actor, upload, storing).await
}

/// Stores one client-built block as part of an upload.
///
/// # Errors
/// [`Kind::Invalid`] if the bytes do not match `cid`. See also [`upload_part`].
pub async fn put_block<E: Env>(
    context: &ObjectContext<E>,
    actor: &Actor,
    upload: OwnerId,
    block: (Cid, Bytes),
    options: UploadOptions,
) -> Result<(), Fault> {
    put_block_for(context, actor, upload, None, block, options).await
}

/// Like [`put_block`], in the class of `bucket` if possible.
pub async fn put_block_for<E: Env>(
    context: &ObjectContext<E>,
    actor: &Actor,
    upload: OwnerId,
    bucket: Option<BucketName>,
    (cid, bytes): (Cid, Bytes),
    options: UploadOptions,
) -> Result<(), Fault> {
    renew(context, actor, upload).await?;
    if let Some(meter) = UploadMeter::of(context, actor, upload, bucket.clone()).await? {
        meter.charge(cid, bytes.len() as u64, false).await?;
    }
    let form = form_for(context, actor, bucket).await?;
    upload_block(context, cid, bytes, upload, options, form).await
}

/// Returns the form for leaves that are meant for `bucket`. A bucket that is hidden from the actor
/// behaves like one that does not exist.
async fn form_for<E: Env>(
    context: &ObjectContext<E>,
    actor: &Actor,
    bucket: Option<BucketName>,
) -> Result<LeafForm, Fault> {
    let Some(bucket) = bucket else { return Ok(LeafForm::Replicas) };
    let Some(coding) = LeafForm::of_bucket(context, &bucket).await?.coding() else {
        return Ok(LeafForm::Replicas);
    };
    let actor = actor.clone();
    let client = write::client_of(context);
    let read = move |state: &dyn Source| {
        let rights = write::rights(state, &actor, &client, &bucket)?;
        let is_visible = actor.user().is_none() || rights.is_some_and(|it| it.is_visible());
        Ok(if is_visible { LeafForm::Partial(coding) } else { LeafForm::Replicas })
    };
    context.meta.read(Freshness::Local, read).await
}

/// Returns the bucket that a commit writes to, or `None` for a pin.
fn bucket_of(op: &Op) -> Option<&BucketName> {
    if let Op::Put { bucket, .. } = op {
        Some(bucket)
    } else if let Op::S3(S3Op::NativePut(put)) = op {
        Some(&put.name.bucket)
    } else {
        None
    }
}

/// Returns the form in which a commit first looks for its leaves: the one in which they were
/// uploaded, even if the bucket's class has changed since.
pub(super) async fn form_to_commit<E: Env>(
    context: &ObjectContext<E>,
    actor: &Actor,
    op: &Op,
    reference: Reference,
) -> Result<LeafForm, Fault> {
    let mut form = LeafForm::of_uploads(context, vec![reference.upload]).await?;
    let Some(bucket) = bucket_of(op) else {
        if form == LeafForm::Replicas {
            return Ok(form);
        }
        // Nothing converts a pin, so its fragments would keep their class in use.
        let detail =
            "this upload has fragments for a coded bucket; pin its content with a new upload";
        return Err(Fault::new(Kind::Invalid, detail));
    };
    if form == LeafForm::Replicas {
        form = form_for(context, actor, Some(bucket.clone())).await?;
    }
    let coding = form.coding().filter(|it| it.applies_to(reference.size));
    Ok(coding.map_or(LeafForm::Replicas, LeafForm::Partial))
}

/// Commits or pins multipart content, after verifying that the upload in `op` references every
/// block. A user who may not read every CID must have uploaded them all, apart from the blocks of
/// `base`, which the actor must be allowed to read.
///
/// # Errors
/// [`Kind::Conflict`] if a block is missing, [`Kind::Invalid`] if the content does not match `op`,
/// or the commit's error. See also [`upload_part`].
pub async fn refer<E: Env>(
    context: &ObjectContext<E>,
    actor: Actor,
    request: RequestId,
    op: Op,
    base: Option<Base>,
) -> Result<Outcome, Fault> {
    let request = request_of(request, &actor, &RequestParams::Change(&op))?;
    let (sender, client) = (actor.clone(), write::client_of(context));
    let read = move |state: &dyn Source| {
        let principal = Principal::of_actor(state, &sender)?.filter(|it| !it.may_read_any_cid());
        let principal = principal.map(|it| it.with_context(Arc::clone(&client)));
        Ok((recall(state, request)?.is_some(), principal))
    };
    let (has_result, principal) = context.meta.read(Freshness::Latest, read).await?;
    // A retry gets its original result, even after the upload has ended.
    if !has_result {
        let mut reference = Reference::of(&op).ok_or_else(|| {
            Fault::new(Kind::Internal, "the command does not reference an upload")
        })?;
        let adopting = async {
            if let Some(principal) = principal {
                let user = &principal.user().name;
                let root = reference.root;
                let meter =
                    UploadMeter::of(context, &actor, reference.upload, bucket_of(&op).cloned())
                        .await?;
                let metered = meter.as_ref().map(|_| reference.upload);
                let reused = require_uploaded(context, user, root, metered, base).await?;
                if let Some(meter) = meter {
                    // Otherwise deleting the base would leave its blocks stored but uncharged.
                    if reused.base_bytes > 0 {
                        meter.charge(root, reused.base_bytes, false).await?;
                    }
                    // The same holds for ending the other uploads, which were charged already.
                    if reused.shared_bytes > 0 {
                        meter.charge(root, reused.shared_bytes, true).await?;
                    }
                }
            }
            let form = form_to_commit(context, &actor, &op, reference).await?;
            adopt(context, reference.upload, reference.root, form).await
        };
        let audited = while_renewed(context, &actor, reference.upload, Box::pin(adopting)).await?;
        if audited.content == Content::Directory && Reference::names_directory(&op) {
            reference.is_named = false;
        }
        reference.check(&audited).map_err(|error| Fault::new(error.kind(), error.to_string()))?;
    }
    submit(&context.meta, request, op, actor).await
}

/// Runs `task` while keeping the upload's lease alive.
pub(crate) async fn while_renewed<E: Env, T>(
    context: &ObjectContext<E>,
    actor: &Actor,
    upload: OwnerId,
    task: impl Future<Output = Result<T, Fault>>,
) -> Result<T, Fault> {
    renew(context, actor, upload).await?;
    let mut task = std::pin::pin!(task);
    loop {
        tokio::select! {
            biased; // a finished task needs no renewal
            done = &mut task => return done,
            () = context.env.sleep_until(context.env.now().after(RENEW_EVERY)) => {}
        }
        match renew(context, actor, upload).await {
            // Only a rejection is fatal. The lease leaves time to retry other failures.
            Err(fault) if was_refused(&fault) => return Err(fault),
            Ok(()) | Err(_) => {}
        }
    }
}

/// Renews an upload for its user, unless this peer did so recently.
async fn renew<E: Env>(
    context: &ObjectContext<E>,
    actor: &Actor,
    upload: OwnerId,
) -> Result<(), Fault> {
    let now = context.env.now();
    let renewal = (upload, actor.user().cloned());
    if context.state.renewed.when(&renewal).is_some_and(|at| now.since(at) < RENEW_AFTER) {
        // The upload may have ended or the token been revoked. If so, the proposal below reports
        // which.
        let requester = actor.clone();
        let read = move |state: &dyn Source| {
            Ok(query::is_valid(state, &requester)?
                && query::is_upload_of(state, upload, &requester)?)
        };
        if context.meta.read(Freshness::Latest, read).await? {
            return Ok(());
        }
    }
    let op = Op::RenewUpload { upload };
    let outcome = context.meta.propose(op, actor.clone(), COMMIT_TIMEOUT).await?;
    if !matches!(outcome, Outcome::Leased { .. }) {
        return Err(write::unexpected_outcome());
    }
    context.state.renewed.note(renewal, now);
    Ok(())
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
