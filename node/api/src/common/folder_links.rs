//! Moves the shares, links and drop boxes (upload links) of a folder after its files have been moved.
//!
//! The state machine sees only the moves of single files, and moving the last file out of a folder must not
//! take the folder's links along. The client that moved the whole folder therefore says so.

use node_peer::objects::{new_request, propose};
use node_services::meta::Freshness;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::path_grant::{self, PathGrantOp};
use protocol_metadata::metadata::share::query::{self, Index};
use protocol_metadata::metadata::share::{Scope, ShareOp};
use protocol_metadata::metadata::{BucketName, Op, Source, SourceError};

use super::Api;
use super::auth::Caller;

/// Moves the shares at or below the prefix `from`. `to` is `None` if the folder left the bucket.
pub(crate) async fn follow(
    api: &Api,
    caller: &Caller,
    bucket: &BucketName,
    from: &str,
    to: Option<&str>,
) -> Result<(), Fault> {
    let meta = caller.meta(api);
    let read = {
        let bucket = bucket.clone();
        let from = from.to_owned();
        move |state: &dyn Source| path_grant::query::below(state, &bucket, &from)
    };
    let mut grants = meta.read(Freshness::Latest, read).await?;
    grants.retain(path_grant::PathGrant::is_folder);
    grants.dedup_by(|next, previous| next.key == previous.key);
    for grant in grants {
        let to = to.map(|to| grant.key.as_str().replacen(from, to, 1));
        let op = PathGrantOp::Follow { bucket: grant.bucket, from: grant.key, to };
        send(api, caller, op.into()).await?;
    }
    let mut after = None;
    loop {
        let bucket = bucket.clone();
        let read = move |state: &dyn Source| {
            query::shares(state, Index::Bucket(&bucket), after, LIST_ROWS_MAX)
        };
        let page = meta.read(Freshness::Latest, read).await?;
        for share in page.iter().filter(|share| share.scope.key().ends_with('/')) {
            let Some(relative) = share.scope.key().strip_prefix(from) else { continue };
            let op = Op::Share(ShareOp::Follow {
                id: share.id,
                from: share.scope.key().to_owned(),
                to: to.map(|to| format!("{to}{relative}")),
            });
            send(api, caller, op).await?;
        }
        if page.len() < LIST_ROWS_MAX {
            return Ok(());
        }
        after = page.last().map(|share| share.id);
    }
}

/// Returns whether a share or a download link is at or below `prefix`.
pub(crate) fn has_readers(
    state: &dyn Source,
    bucket: &BucketName,
    prefix: &str,
    now: WallTime,
) -> Result<bool, SourceError> {
    if !path_grant::query::below(state, bucket, prefix)?.is_empty() {
        return Ok(true);
    }
    let mut after = None;
    loop {
        let page = query::shares(state, Index::Bucket(bucket), after, LIST_ROWS_MAX)?;
        for link in &page {
            if link.scope.key().starts_with(prefix)
                && !matches!(link.scope, Scope::DropBox { .. })
                && link.expires.is_none_or(|expires| now < expires)
                && !link.has_ended(state)?
            {
                return Ok(true);
            }
        }
        if page.len() < LIST_ROWS_MAX {
            return Ok(false);
        }
        after = page.last().map(|link| link.id);
    }
}

async fn send(api: &Api, caller: &Caller, op: Op) -> Result<(), Fault> {
    match propose(&caller.meta(api), new_request(api.node.env()), op, caller.actor()).await {
        // The share has just been revoked, or is of a subfolder that the caller cannot move.
        Err(fault) if matches!(fault.kind, Kind::NotFound | Kind::Denied) => Ok(()),
        result => result.map(drop),
    }
}
