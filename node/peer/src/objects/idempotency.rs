//! Handles retried writes, which return their original result and change nothing.
//!
//! Results are keyed by request ID (see [`RequestId::to`]), which does not cover the body. The body
//! of a retry is therefore compared with the stored content, two pieces at a time.

use bytes::{Buf as _, Bytes};
use futures::{Stream, StreamExt as _};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::dag::ByteRange;
use protocol_base::{Cid, Fault, Kind};
use protocol_metadata::metadata::{
    Actor, ObjectName, Outcome, RequestId, RequestParams, Source, SourceError, Written, query,
    recall,
};

use super::write::unexpected_outcome;
use super::{ObjectContext, Root, download};

/// Derives the cluster-wide ID of a request.
///
/// # Errors
/// [`Kind::Invalid`] if the request is too large for a command.
pub(super) fn request_of(
    request: RequestId,
    actor: &Actor,
    params: &RequestParams<'_>,
) -> Result<RequestId, Fault> {
    request.to(actor, params).map_err(|error| Fault::new(Kind::Invalid, error.to_string()))
}

/// Returns the recorded result of a write, if there is one.
pub(super) fn recorded_result(
    state: &dyn Source,
    request: RequestId,
) -> Result<Option<Result<Written, Fault>>, SourceError> {
    Ok(recall(state, request)?.map(|answer| match answer {
        Ok(Outcome::Written(written)) => Ok(written),
        Ok(_) => Err(unexpected_outcome()),
        Err(refusal) => Err(refusal.into()),
    }))
}

/// The position of a request body in the version that it wrote.
#[derive(Clone, Copy, Debug)]
pub(super) enum BodyPosition {
    /// The whole object.
    Whole,
    /// From this offset, possibly followed by older bytes.
    From(u64),
    /// After the end of the previous version.
    End,
}

/// Returns whether a retry's body matches what the request wrote. Returns `None` if that version,
/// or the base version of an append, has been removed.
pub(super) async fn body_matches<E: Env>(
    context: &ObjectContext<E>,
    name: &ObjectName,
    written: Written,
    position: BodyPosition,
    bytes: impl Stream<Item = Result<Bytes, Fault>> + Unpin,
) -> Result<Option<bool>, Fault> {
    let wanted = name.clone();
    let read = move |state: &dyn Source| {
        let version = |number| query::version(state, &wanted.bucket, &wanted.key, number);
        let start = match (position, written.replaced) {
            (BodyPosition::Whole, _) => Some(0),
            (BodyPosition::From(offset), _) => Some(offset),
            (BodyPosition::End, Some(replaced)) => version(replaced)?.map(|before| before.size()),
            (BodyPosition::End, None) => None,
        };
        Ok(start.filter(|_| matches!(version(written.version), Ok(Some(_)))))
    };
    let Some(start) = context.meta.read(Freshness::Since(written.version), read).await? else {
        return Ok(None);
    };
    let is_last = !matches!(position, BodyPosition::From(_));
    has_bytes(context, written.root, start..written.size, is_last, bytes).await.map(Some)
}

/// Returns the error for a retry with a different body.
pub(super) fn body_mismatch() -> Fault {
    let detail = "this X-Shoal-Request ID was already used with a different body; use a new ID for each change";
    Fault::new(Kind::Conflict, detail)
}

/// Returns whether `range` of a file starts with `bytes`. With `is_last`, it must match exactly.
async fn has_bytes<E: Env>(
    context: &ObjectContext<E>,
    root: Cid,
    range: core::ops::Range<u64>,
    is_last: bool,
    mut bytes: impl Stream<Item = Result<Bytes, Fault>> + Unpin,
) -> Result<bool, Fault> {
    let mut stored = match range.is_empty() {
        true => None,
        false => {
            let range = ByteRange { start: range.start, end: Some(range.end) };
            Some(download(context, Root::Named(root), range).await?)
        }
    };
    let mut have = Bytes::new();
    while let Some(piece) = bytes.next().await {
        let mut piece = piece?;
        while !piece.is_empty() {
            if have.is_empty() {
                let next = match &mut stored {
                    Some(stored) => stored.next().await,
                    None => None,
                };
                let Some(next) = next else { return Ok(false) };
                have = next?;
                continue;
            }
            let len = have.len().min(piece.len());
            if have[..len] != piece[..len] {
                return Ok(false);
            }
            have.advance(len);
            piece.advance(len);
        }
    }
    if !is_last {
        return Ok(true);
    }
    let rest = match &mut stored {
        Some(stored) => stored.next().await.transpose()?,
        None => None,
    };
    Ok(have.is_empty() && rest.is_none())
}
