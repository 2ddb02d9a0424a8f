//! Native writes of objects and pins, which a client can retry under the same request ID.

use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, TryStreamExt as _};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::{Cid, Fault, Kind};
use protocol_metadata::metadata::policy::{NewVersion, RequestContext, Rights};
use protocol_metadata::metadata::s3::{Attributes, UserMetadata};
use protocol_metadata::metadata::{
    Actor, BucketName, Content, ContentType, ObjectName, Op, Outcome, Precondition, Principal,
    Refusal, RequestId, RequestParams, Source, SourceError, Tags, UserName, Written, check, query,
};

use super::ObjectContext;
use super::idempotency::{BodyPosition, body_matches, body_mismatch, recorded_result, request_of};
use super::staged::Staged;
use super::upload::{LeafForm, Piece, UploadOptions, Uploaded};

/// The target, author and precondition of a write.
#[derive(Clone, Debug)]
pub struct Change {
    /// The user.
    pub actor: Actor,
    /// Makes retries idempotent.
    pub request: RequestId,
    /// The object.
    pub name: ObjectName,
    /// The condition that the current version must meet.
    pub precondition: Precondition,
}

/// The metadata of a new object.
#[derive(Clone, Debug, Default)]
pub struct Description {
    /// Its media type.
    pub content_type: ContentType,
    /// Its tags.
    pub tags: Tags,
    /// Whether non-members may find and read it.
    pub public: bool,
}

/// The content of a write.
#[derive(Debug)]
pub struct Body<S> {
    pub source: S,
    pub options: UploadOptions,
    /// The root CID that the client computed. Content with another one is not committed.
    pub expected: Option<Cid>,
}

impl<S: Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static> Body<S> {
    pub const fn new(source: S, options: UploadOptions) -> Self {
        Self { source, options, expected: None }
    }

    async fn stage<E: Env>(
        self,
        context: &ObjectContext<E>,
        form: LeafForm,
    ) -> Result<Staged, Fault> {
        let pieces = self.source.map_ok(Piece::Bytes);
        let staged = Staged::store(context, pieces, self.options, form).await?;
        let root = staged.root();
        let Some(expected) = self.expected.filter(|it| *it != root) else { return Ok(staged) };
        staged.roll_back(context).await;
        let detail = format!("the body hashes to {root} instead of {expected}; send it again");
        Err(Fault::new(Kind::Invalid, detail))
    }
}

/// Stores content and commits it as an object.
///
/// # Errors
/// If storing fails or the commit is rejected, the blocks are released. After [`Kind::Unavailable`]
/// the commit may still have succeeded, so they are kept.
pub async fn put_object<E: Env>(
    context: &ObjectContext<E>,
    change: Change,
    description: Description,
    source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
    options: UploadOptions,
) -> Result<Written, Fault> {
    put_body(context, change, description, UserMetadata::default(), Body::new(source, options))
        .await
}

/// Like [`put_object`], and commits user metadata with the object.
pub async fn put_body<E: Env>(
    context: &ObjectContext<E>,
    change: Change,
    description: Description,
    metadata: UserMetadata,
    mut body: Body<impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static>,
) -> Result<Written, Fault> {
    let params = RequestParams::Put {
        name: &change.name,
        content_type: &description.content_type,
        tags: &description.tags,
        public: description.public,
        precondition: &change.precondition,
    };
    let mut request = request_of(change.request, &change.actor, &params)?;
    if !metadata.is_empty() {
        request = request_of(request, &change.actor, &RequestParams::Metadata(&metadata))?;
    }
    let change = Change { request, ..change };
    let recorded = precheck(context, &change, &description).await?;
    if let Some(written) = recorded {
        let source = &mut body.source;
        match body_matches(context, &change.name, written, BodyPosition::Whole, source).await? {
            Some(true) => return Ok(written),
            Some(false) => return Err(body_mismatch()),
            // The stored bytes are gone, so compare root CIDs after uploading.
            None => {}
        }
    }
    let form = LeafForm::of_bucket(context, &change.name.bucket).await?;
    let staged = body.stage(context, form).await?;
    let op = put_op(change.name, change.precondition, description, &staged).with_metadata(metadata);
    let written = written(staged.commit(context, request, op, change.actor).await??)?;
    // A duplicate of this request may have committed first. If its result has expired in the
    // meantime, this upload is the one that was committed.
    let has_other_body = written.root != staged.root();
    if has_other_body || recorded == Some(written) {
        staged.roll_back(context).await;
    }
    if has_other_body { Err(body_mismatch()) } else { Ok(written) }
}

/// Rejects a doomed write before its body is read. The commit checks again. Returns the earlier
/// result if this request is a retry.
pub(super) async fn precheck<E: Env>(
    context: &ObjectContext<E>,
    change: &Change,
    description: &Description,
) -> Result<Option<Written>, Fault> {
    if change.actor.user().is_none() {
        return Ok(None);
    }
    for freshness in [Freshness::Local, Freshness::Latest] {
        let name = change.name.clone();
        let requester = change.actor.clone();
        let request = change.request;
        let description = description.clone();
        let client = client_of(context);
        let read = move |state: &dyn Source| {
            let object = query::object(state, &name.bucket, &name.key)?;
            let rights = rights(state, &requester, &client, &name.bucket)?;
            let may = rights
                .map_or(Ok(()), |rights| check_write(&rights, &requester, &name, &description));
            Ok((may, object, recorded_result(state, request)?))
        };
        let (may, object, recorded) = context.meta.read(freshness, read).await?;
        if let Some(recorded) = recorded {
            return recorded.map(Some);
        }
        let holds = check(&change.precondition, object.as_ref());
        if may.is_ok() && holds.is_ok() {
            return Ok(None);
        }
        // Local state may be stale, so reject only after a linearizable read.
        if freshness == Freshness::Latest {
            may?;
            holds?;
        }
    }
    Ok(None)
}

/// Returns the command that makes `staged` the current version of an object.
pub(super) fn put_op(
    ObjectName { bucket, key }: ObjectName,
    precondition: Precondition,
    Description { content_type, tags, public }: Description,
    staged: &Staged,
) -> Op {
    let root = staged.root();
    let size = staged.size();
    let upload = staged.owner();
    let content = Content { root, size, content_type, upload };
    Op::Put { bucket, key, content, tags, public, precondition, create_bucket: true }
}

/// Returns the version that a put created.
pub(super) fn written(outcome: Outcome) -> Result<Written, Fault> {
    let Outcome::Written(written) = outcome else { return Err(unexpected_outcome()) };
    Ok(written)
}

/// Stores content without a key. It stays readable by CID until it is unpinned.
pub async fn pin_content<E: Env>(
    context: &ObjectContext<E>,
    actor: Actor,
    request: RequestId,
    source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
    options: UploadOptions,
) -> Result<Uploaded, Fault> {
    pin_body(context, actor, request, Body::new(source, options)).await
}

/// Like [`pin_content`], and verifies the CID that the client expects.
pub async fn pin_body<E: Env>(
    context: &ObjectContext<E>,
    actor: Actor,
    request: RequestId,
    body: Body<impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static>,
) -> Result<Uploaded, Fault> {
    let staged = body.stage(context, LeafForm::Replicas).await?;
    let root = staged.root();
    let request = request_of(request, &actor, &RequestParams::Pin { root })?;
    let op = Op::Pin { root, size: staged.size(), upload: staged.owner() };
    staged.commit(context, request, op, actor).await??;
    Ok(staged.uploaded)
}

/// Returns the error for a command result of the wrong type.
pub(super) fn unexpected_outcome() -> Fault {
    Fault::new(Kind::Internal, "unexpected result type for a metadata command")
}

/// Returns the request that a write is made for.
pub(super) fn client_of<E: Env>(context: &ObjectContext<E>) -> Arc<RequestContext> {
    context.meta.client().cloned().unwrap_or_default()
}

/// Returns a user's rights in a bucket, or `None` if the bucket or the user does not exist.
pub(super) fn rights(
    state: &dyn Source,
    actor: &Actor,
    client: &Arc<RequestContext>,
    bucket: &BucketName,
) -> Result<Option<Rights>, SourceError> {
    let Some(principal) = Principal::of_actor(state, actor)? else { return Ok(None) };
    principal.with_context(Arc::clone(client)).rights(state, bucket)
}

/// Checks a native write as its commit will.
pub(super) fn check_write(
    rights: &Rights,
    actor: &Actor,
    name: &ObjectName,
    Description { tags, public, .. }: &Description,
) -> Result<(), Fault> {
    let attributes = &Attributes::default();
    let new = NewVersion { key: &name.key, tags, attributes, is_published: *public, source: None };
    match rights.check_write(&new) {
        Ok(()) => Ok(()),
        Err(refusal @ Refusal::Setting(_)) => Err(refusal.into()),
        Err(_) => {
            let user = actor.user().map_or("", UserName::as_str);
            Err(Fault::new(
                Kind::Denied,
                format!("user {user} may not write to bucket {}", name.bucket),
            ))
        }
    }
}
