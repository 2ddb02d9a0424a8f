//! Range writes and appends. The new version shares all unchanged leaves with the old one.
//!
//! An edit is built on the current version and commits only if that version is still current. After
//! a conflict it is rebuilt from its already stored bytes, provided that the client's precondition
//! still holds. The metadata orders concurrent edits, and each applies exactly once.

mod pieces;
mod queue;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _, stream};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::dag::ByteRange;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::s3::UserMetadata;
use protocol_metadata::metadata::{
    Content, ObjectName, Precondition, Refusal, RequestId, RequestParams, SettingRefusal, Source,
    SourceError, Tag, Written, check, s3,
};

use self::pieces::{Edit, pieces};
use super::coded::share_leaves;
use super::idempotency::{BodyPosition, body_matches, body_mismatch, recorded_result, request_of};
use super::propose::{submit, was_refused};
use super::staged::Staged;
use super::upload::{LeafForm, UploadOptions};
use super::write::{Change, Description, check_write, client_of, put_op, rights, written};
use super::{ObjectContext, Root, download};

pub(super) use queue::EditQueues;

/// Attempts before the client must retry. Under contention, one peer succeeds per round.
const ATTEMPTS_MAX: u32 = 64;

/// Where an edit writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EditAt {
    /// Overwrite from this byte offset.
    Offset(u64),
    /// Append.
    End,
}

impl EditAt {
    /// Returns the position of the request body in the new version.
    const fn position(self) -> BodyPosition {
        match self {
            Self::Offset(offset) => BodyPosition::From(offset),
            Self::End => BodyPosition::End,
        }
    }
}

/// A request body.
type Body = BoxStream<'static, Result<Bytes, Fault>>;

/// Overwrites a range of an object or appends to it, creating a new version. Concurrent edits apply
/// one after another as long as their preconditions hold.
///
/// # Errors
/// See [`super::put_object`]. Also [`Kind::NotFound`] if the object does not exist, and
/// [`Kind::Conflict`] if every attempt lost a race.
pub async fn edit_object<E: Env>(
    context: &ObjectContext<E>,
    change: Change,
    at: EditAt,
    source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
    options: UploadOptions,
) -> Result<Written, Fault> {
    edit_with_metadata(context, change, at, UserMetadata::default(), source, options).await
}

/// Like [`edit_object`], and commits user metadata with the new version.
pub async fn edit_with_metadata<E: Env>(
    context: &ObjectContext<E>,
    mut change: Change,
    at: EditAt,
    metadata: UserMetadata,
    source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
    options: UploadOptions,
) -> Result<Written, Fault> {
    if !metadata.is_empty() {
        let params = RequestParams::Metadata(&metadata);
        change.request = request_of(change.request, &change.actor, &params)?;
    }
    let attempts = attempts_of(&change, at)?;
    // Join the queue only after the body is stored, so that a slow client blocks no other.
    let mut guard = None;
    let mut body: Body = Box::pin(source);
    let mut previous: Option<LostRace> = None;
    let result = loop {
        let lost = match attempt(context, &change, at, &metadata, &attempts, body, options).await {
            Ok(Attempt::Done(written)) => break Ok(written),
            Ok(Attempt::LostRace(lost)) => lost,
            Err(fault) => break Err(fault),
        };
        if guard.is_none() {
            guard = context.state.edit_queues.take(&context.env, &change.name).await;
        }
        let stored = lost.bytes(context).await;
        if let Some(before) = previous.replace(lost) {
            before.staged.roll_back(context).await;
        }
        body = match stored {
            Ok(stored) => stored,
            Err(fault) => break Err(fault),
        };
    };
    drop(guard);
    if let Some(previous) = previous {
        previous.staged.roll_back(context).await;
    }
    result
}

/// Returns the request ID of each possible attempt. A retried request gets the same IDs.
fn attempts_of(change: &Change, at: EditAt) -> Result<Vec<RequestId>, Fault> {
    let Change { actor, request, name, precondition } = change;
    let offset = match at {
        EditAt::Offset(offset) => Some(offset),
        EditAt::End => None,
    };
    let ids = (0..ATTEMPTS_MAX).map(|attempt| {
        request_of(*request, actor, &RequestParams::Edit { name, offset, precondition, attempt })
    });
    ids.collect()
}

/// How an attempt ended.
enum Attempt {
    Done(Written),
    LostRace(LostRace),
}

/// An attempt that lost a race. Its bytes remain in an uncommitted file.
struct LostRace {
    staged: Staged,
    start: u64,
    end: u64,
}

impl LostRace {
    /// Reads back the request body.
    async fn bytes<E: Env>(&self, context: &ObjectContext<E>) -> Result<Body, Fault> {
        if self.start == self.end {
            return Ok(Box::pin(stream::empty()));
        }
        let range = ByteRange { start: self.start, end: Some(self.end) };
        let stored = download(context, Root::Named(self.staged.root()), range).await?;
        Ok(Box::pin(stream::unfold(stored, |mut stored| async {
            stored.next().await.map(|bytes| (bytes, stored))
        })))
    }
}

/// Builds the edit on the current version and commits it if that version is still current.
async fn attempt<E: Env>(
    context: &ObjectContext<E>,
    change: &Change,
    at: EditAt,
    metadata: &UserMetadata,
    attempts: &[RequestId],
    body: Body,
    options: UploadOptions,
) -> Result<Attempt, Fault> {
    let name = change.name.clone();
    let actor = change.actor.clone();
    let ids = attempts.to_vec();
    let client = client_of(context);
    let read = move |state: &dyn Source| {
        let found = s3::query::current(state, &name)?;
        Ok((progress_of(state, &ids)?, rights(state, &actor, &client, &name.bucket)?, found))
    };
    let (next, rights, found) = context.meta.read(Freshness::Latest, read).await?;
    let request = match next {
        EditProgress::Attempt(request) => request,
        EditProgress::Committed(written) => {
            return match body_matches(context, &change.name, written, at.position(), body).await? {
                Some(false) => Err(body_mismatch()),
                Some(true) | None => Ok(Attempt::Done(written)),
            };
        }
        EditProgress::Refused(fault) => return Err(fault),
        EditProgress::None => {
            let detail =
                "the edit kept conflicting with concurrent writes; resend it with a new request ID";
            return Err(Fault::new(Kind::Conflict, detail));
        }
    };
    if change.actor.user().is_some() {
        let rights = rights.filter(Rights::is_visible).ok_or_else(|| no_object(&change.name))?;
        let tags = found.as_ref().map(|found| found.object.tags.clone()).unwrap_or_default();
        let description = Description { tags, ..Description::default() };
        check_write(&rights, &change.actor, &change.name, &description)?;
        // The new CID and size reveal the old content.
        let read = Operation::on_object(Action::GetObject, change.name.key.as_str());
        rights.check_source(&read.with_existing_tags(Some(&description.tags)))?;
    }
    let s3::Version { object: old, attributes } = found.ok_or_else(|| no_object(&change.name))?;
    if attributes.sealed_key().is_some() {
        return Err(Refusal::from(SettingRefusal::CustomerKey).into());
    }
    check(&change.precondition, Some(&old)).map_err(Fault::from)?;
    let content = old.content.ok_or_else(|| no_object(&change.name))?;
    let upload = context.sessions.begin().await?;
    let shared = Box::pin(share_leaves(context, upload.owner(), &content)).await;
    let Content { root, size, content_type, .. } = content;
    let offset = match at {
        EditAt::Offset(offset) => offset,
        EditAt::End => size,
    };
    let count = Arc::new(AtomicU64::new(0));
    let counted = {
        let count = Arc::clone(&count);
        body.inspect(move |bytes| {
            let more = bytes.as_ref().map_or(0, Bytes::len);
            count.fetch_add(more as u64, Ordering::Relaxed);
        })
    };
    let pieces = pieces(context, Edit { root, size, offset }, shared, counted)?;
    let staged = Staged::store_as(context, upload, pieces, options, LeafForm::Replicas).await?;
    let description = Description { content_type, tags: old.tags, public: old.public };
    let name = change.name.clone();
    let op =
        put_op(name.clone(), Precondition::is(Tag::Version(old.version)), description, &staged);
    let op = op.with_metadata(metadata.clone());
    // `Staged::commit` would release the bytes that the next attempt is built from.
    let committed =
        submit(&context.meta, request, op, change.actor.clone()).await.and_then(written);
    staged.remaining.wait().await;
    let end = offset + count.load(Ordering::Relaxed);
    let ours = LostRace { staged, start: offset, end };
    match committed {
        Ok(written) if written.root == ours.staged.root() => Ok(Attempt::Done(written)),
        // A duplicate of this request committed first, on another base version or with another
        // body.
        Ok(written) => {
            let same = match ours.bytes(context).await {
                Ok(body) => body_matches(context, &name, written, at.position(), body).await,
                Err(fault) => Err(fault),
            };
            ours.staged.roll_back(context).await;
            match same? {
                Some(false) => Err(body_mismatch()),
                Some(true) | None => Ok(Attempt::Done(written)),
            }
        }
        Err(fault) if fault.kind == Kind::Precondition => Ok(Attempt::LostRace(ours)),
        Err(fault) => {
            if was_refused(&fault) {
                ours.staged.roll_back(context).await;
            }
            Err(fault)
        }
    }
}

/// The progress of an edit across its attempts.
enum EditProgress {
    /// This attempt has not been made yet.
    Attempt(RequestId),
    /// An attempt committed this version.
    Committed(Written),
    /// An attempt failed permanently.
    Refused(Fault),
    /// Every attempt lost a race.
    None,
}

/// Looks up the progress of an edit, including attempts made through other peers.
fn progress_of(state: &dyn Source, attempts: &[RequestId]) -> Result<EditProgress, SourceError> {
    for request in attempts {
        match recorded_result(state, *request)? {
            None => return Ok(EditProgress::Attempt(*request)),
            Some(Ok(written)) => return Ok(EditProgress::Committed(written)),
            Some(Err(fault)) if fault.kind == Kind::Precondition => {}
            Some(Err(fault)) => return Ok(EditProgress::Refused(fault)),
        }
    }
    Ok(EditProgress::None)
}

fn no_object(ObjectName { bucket, key }: &ObjectName) -> Fault {
    Fault::new(Kind::NotFound, format!("object {bucket}/{key} does not exist"))
}
