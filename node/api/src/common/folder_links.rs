//! Updates the shares, links and drop boxes (upload links) of what was moved, replaced or restored.
//!
//! The state machine sees only the moves of single files, and moving the last file out of a folder must not
//! take the folder's links along. A client that moves a whole folder file by file therefore says so.

use std::collections::{BTreeMap, BTreeSet};

use node_peer::objects::{new_request, propose};
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::files::sharing::{self, Notice, Shared, Sharing};
use protocol_metadata::metadata::path_grant::{self, PathGrantOp};
use protocol_metadata::metadata::share::query::{self, Index};
use protocol_metadata::metadata::share::{Scope, ShareOp};
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::{
    self, BucketName, ObjectKey, ObjectName, Op, Source, SourceError, trash,
};

use super::Api;
use super::auth::Caller;

/// What is shared in one bucket. Each change returns the sentences that its owner should see.
pub(crate) struct BucketShares<'a> {
    pub(crate) api: &'a Api,
    pub(crate) caller: &'a Caller,
    pub(crate) bucket: BucketName,
}

impl BucketShares<'_> {
    /// Moves the shares at or below the prefix `from`, and reports the rename. `to` is `None` if the
    /// folder left the bucket.
    pub(crate) async fn follow(&self, from: &str, to: Option<&str>) -> Result<Vec<String>, Fault> {
        let mut shares = self.read(sharing::in_bucket).await?;
        shares.retain(|share| share.key.starts_with(from));
        let mut granted = BTreeSet::new();
        for Shared { kind, key, id, .. } in &shares {
            let Some(id) = id.filter(|_| key.ends_with('/')) else { continue };
            let to = to.map(|to| key.replacen(from, to, 1));
            if *kind == Sharing::Link {
                self.send(ShareOp::Follow { id, from: key.clone(), to }).await?;
            } else if granted.insert(key) {
                let ObjectName { bucket, key: from } = self.name(key)?;
                self.send(ShareOp::Grant(PathGrantOp::Follow { bucket, from, to })).await?;
            }
        }
        if let Some(to) = to.filter(|to| !to.is_empty()) {
            let (bucket, from, to) =
                (self.bucket.clone(), self.name(from)?.key, self.name(to)?.key);
            self.propose(Op::Trash(TrashOp::ReportRename { bucket, from, to })).await?;
        }
        self.notices(&shares, "did not follow the move").await
    }

    /// Ends the sharing of a file, or of a folder and everything in it.
    pub(crate) async fn end(&self, key: &str) -> Result<Vec<String>, Fault> {
        let mut shares = self.read(sharing::in_bucket).await?;
        shares.retain(|it| it.key == key || (key.ends_with('/') && it.key.starts_with(key)));
        let mut sent = BTreeSet::new();
        for share in &shares {
            let drop_box = share.id.filter(|_| share.is_drop_box());
            if sent.insert((&share.key, drop_box)) {
                self.send(ShareOp::End { name: self.name(&share.key)?, drop_box }).await?;
            }
        }
        self.notices(&shares, "still applies, although something else has taken that name").await
    }

    /// Takes the shares whose name a restore has removed back to the name that they had at `to`.
    pub(crate) async fn restore(&self, prefix: &str, to: WallTime) -> Result<Vec<String>, Fault> {
        let prefix = prefix.to_owned();
        let stranded = self.read(move |state, bucket| stranded(state, bucket, &prefix, to)).await?;
        let mut restored = BTreeMap::new();
        let mut shares = Vec::new();
        for (share, former) in stranded {
            if let Some((id, former)) = share.id.zip(former) {
                if !restored.contains_key(&former) {
                    let is_restored = self.is_restored(&former, to).await?;
                    restored.insert(former.clone(), is_restored);
                }
                if restored[&former] {
                    self.send(ShareOp::Return { id, to }).await?;
                }
            }
            shares.push(share);
        }
        self.notices(&shares, "leads nowhere, because that name no longer exists").await
    }

    /// Returns whether a file or folder has exactly its content of an earlier time.
    async fn is_restored(&self, key: &str, to: WallTime) -> Result<bool, Fault> {
        let mut next = Some(String::new());
        while let Some(start) = next {
            let scope = trash::Scope { prefix: key.to_owned(), start, limit: 1 };
            let now = self.api.node.env().wall();
            let page = self.read(move |state, name| {
                let to = trash::Point::resolve(state, to, None)?;
                match metadata::query::bucket(state, name)? {
                    Some(bucket) if trash::check_revertible(state, &bucket, to, now)?.is_ok() => {
                        trash::plan(state, &bucket, &scope, to).map(Some)
                    }
                    Some(_) | None => Ok(None),
                }
            });
            let Some(page) = page.await? else { return Ok(false) };
            if page.rows.iter().any(|(changed, _)| key.ends_with('/') || changed.as_str() == key) {
                return Ok(false);
            }
            // A file comes first among the keys that start with its name.
            next = page.next.filter(|_| key.ends_with('/'));
        }
        Ok(true)
    }

    /// Describes those of `shares` that have not simply moved. `stayed` is said of unchanged ones.
    async fn notices(&self, shares: &[Shared], stayed: &str) -> Result<Vec<String>, Fault> {
        if shares.is_empty() {
            return Ok(Vec::new());
        }
        let identity = |share: &Shared| share.id.ok_or_else(|| share.key.clone());
        let now = self.read(sharing::in_bucket).await?;
        let now: BTreeMap<_, _> = now.iter().map(|share| (identity(share), share)).collect();
        let notice = |old: &Shared| {
            let new = now.get(&identity(old)).map(|it| (*it).clone());
            Notice::of_move(old.clone(), new).map(|notice| match notice {
                Notice::Stayed(old) => format!("{old} {stayed}"),
                Notice::Ended(_) | Notice::ReadOnly(_) | Notice::EndedByRestore(..) => {
                    notice.to_string()
                }
            })
        };
        Ok(shares.iter().filter_map(notice).collect())
    }

    fn name(&self, key: &str) -> Result<ObjectName, Fault> {
        let key = ObjectKey::new(key).map_err(|it| Fault::new(Kind::Invalid, it.to_string()))?;
        Ok(ObjectName { bucket: self.bucket.clone(), key })
    }

    async fn read<T, Q>(&self, query: Q) -> Result<T, Fault>
    where
        T: Send + 'static,
        Q: Fn(&dyn Source, &BucketName) -> Result<T, SourceError> + Clone + Send + Sync + 'static,
    {
        let bucket = self.bucket.clone();
        let read = move |state: &dyn Source| query(state, &bucket);
        self.caller.meta(self.api).read(Freshness::Latest, read).await
    }

    async fn send(&self, op: ShareOp) -> Result<(), Fault> {
        self.propose(Op::Share(op)).await
    }

    async fn propose(&self, op: Op) -> Result<(), Fault> {
        let meta = self.caller.meta(self.api);
        let request = new_request(self.api.node.env());
        match propose(&meta, request, op, self.caller.actor()).await {
            // The share has just been revoked, or is of a subfolder that the caller cannot move.
            Err(fault) if matches!(fault.kind, Kind::NotFound | Kind::Denied) => Ok(()),
            result => result.map(drop),
        }
    }
}

/// Returns the shares that got their name after `to` and have lost it, each with its earlier key.
fn stranded(
    state: &dyn Source,
    bucket: &BucketName,
    prefix: &str,
    to: WallTime,
) -> Result<Vec<(Shared, Option<String>)>, SourceError> {
    let mut found = Vec::new();
    for share in sharing::in_bucket(state, bucket)? {
        let Some(id) = share.id else { continue };
        let is_newer = share.created > Some(to);
        let former = sharing::former_key(state, id, (to, u64::MAX))?.filter(|_| !is_newer);
        if (former.is_some() || (is_newer && !share.is_drop_box()))
            && former.iter().chain([&share.key]).any(|key| key.starts_with(prefix))
            && !sharing::exists(state, bucket, &share.key)?
        {
            found.push((share, former));
        }
    }
    Ok(found)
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
