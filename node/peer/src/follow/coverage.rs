//! Tells a follower whether this cluster's catalog has every file of a folder.

use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api::FollowState;
use protocol_base::Fault;
use protocol_federation::follow::Coverage;
use protocol_metadata::metadata::folders::record;
use protocol_metadata::metadata::follows::{self, Folder};
use protocol_metadata::metadata::{FeatureLevel, ObjectKey, Source, SourceError, query};

use super::Follows;
use crate::federation::FolderCoverage;

/// What the metadata says about a folder.
enum Publisher {
    Direct(Coverage),
    /// A follow publishes the folder's files one by one.
    Follow {
        id: u64,
        is_exact: bool,
    },
}

/// Reveals nothing about a folder that is not published.
fn publisher(
    state: &dyn Source,
    folder: &Folder,
    unlisted: Option<&ObjectKey>,
) -> Result<Publisher, SourceError> {
    let Folder { bucket, prefix } = folder;
    if let Some(object) =
        unlisted.map(|key| query::object(state, bucket, key)).transpose()?.flatten()
        && query::is_version_listed(state, object.version)?
    {
        return Ok(Publisher::Direct(Coverage::Filling));
    }
    if query::is_in_publication(state, bucket, prefix)? {
        let is_changing = record::running(state)?.iter().any(|it| it.request.changes(folder));
        return Ok(Publisher::Direct(if is_changing || query::is_scanning(state, bucket)? {
            Coverage::Filling
        } else if query::level(state)? < FeatureLevel::FOLDER_OPERATIONS {
            // The folder may be in the middle of a move that has no record.
            Coverage::Partial
        } else {
            Coverage::Whole
        }));
    }
    for follow in follows::query::follows(state)? {
        if follow.to.bucket == *bucket
            && prefix.starts_with(&follow.to.prefix)
            && follows::query::publishes(state, &follow)?
        {
            let is_exact = follows::query::exactness(state, follow.id)?.is_some();
            return Ok(Publisher::Follow { id: follow.id, is_exact });
        }
    }
    Ok(Publisher::Direct(Coverage::Partial))
}

impl<E: Env> FolderCoverage for Follows<E> {
    async fn coverage(
        &self,
        folder: Folder,
        unlisted: Option<ObjectKey>,
    ) -> Result<Coverage, Fault> {
        let read = move |state: &dyn Source| publisher(state, &folder, unlisted.as_ref());
        let (id, is_exact) = match self.context.meta.read(Freshness::Latest, read).await? {
            Publisher::Direct(coverage) => return Ok(coverage),
            Publisher::Follow { id, is_exact } => (id, is_exact),
        };
        let report = self.reports().await?.remove(&id).unwrap_or_default();
        Ok(match report.state {
            FollowState::Behind => Coverage::Filling,
            // Two clusters can follow each other, so this must not keep the other from being up to date.
            FollowState::Checking => Coverage::Unknown,
            FollowState::UpToDate if is_exact && report.publishes_all() => Coverage::Whole,
            FollowState::UpToDate
            | FollowState::NeedsConsent
            | FollowState::OverLimit
            | FollowState::OriginSilent
            | FollowState::Failed => Coverage::Partial,
        })
    }
}
