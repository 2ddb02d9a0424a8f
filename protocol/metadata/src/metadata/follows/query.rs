//! Queries for follows and their copies.

use protocol_base::Cid;

use super::keys::CopyRow;
use super::{Adoption, CopyRecord, Exactness, FOLLOWS_MAX, Folder, Follow, keys};
use crate::metadata::friends::{self, Audience};
use crate::metadata::keys::table::VERSION;
use crate::metadata::keys::{Key, next, prefix_end, versions};
use crate::metadata::name::{BucketName, ObjectName};
use crate::metadata::query::{is_bucket_public, public_folders};
use crate::metadata::s3::keys::Section;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;
use crate::metadata::value::ObjectVersion;

/// Returns the follows that have not ended, oldest first.
pub fn follows(source: &dyn Source) -> Result<Vec<Follow>, SourceError> {
    Ok(with_ended(source)?.into_iter().filter(|follow| !follow.has_ended).collect())
}

pub(in crate::metadata) fn with_ended(source: &dyn Source) -> Result<Vec<Follow>, SourceError> {
    Ok(table::values(source, keys::FOLLOWS, None, FOLLOWS_MAX)?)
}

/// Returns a follow unless it has ended. Cost: one read.
pub fn follow(source: &dyn Source, id: u64) -> Result<Option<Follow>, SourceError> {
    Ok(table::get::<Follow>(source, &keys::follow(id))?.filter(|follow| !follow.has_ended))
}

/// Returns whether a follow's origin publishes only to friends, and one of its copies has `row`.
pub(in crate::metadata) fn has_restricted(
    source: &dyn Source,
    follow: &Follow,
    row: CopyRow,
) -> Result<bool, SourceError> {
    let prefix = row.below(&follow.to.bucket, &follow.to.prefix);
    Ok(follow.friends_only && !table::rows(source, &prefix, None, 1)?.is_empty())
}

/// Returns whether a follow still writes copies, or protects those that it wrote.
pub(in crate::metadata) fn is_in_force(
    source: &dyn Source,
    follow: &Follow,
) -> Result<bool, SourceError> {
    Ok(!follow.has_ended || has_restricted(source, follow, CopyRow::Record)?)
}

/// Returns what a follow last wrote under a name. Cost: one read.
pub fn record(source: &dyn Source, name: &ObjectName) -> Result<Option<CopyRecord>, SourceError> {
    Ok(table::get(source, &CopyRow::Record.of(name))?)
}

/// Cost: one read.
pub fn adoption(source: &dyn Source, id: u64) -> Result<Adoption, SourceError> {
    Ok(table::get(source, &keys::adoption(id))?.unwrap_or_default())
}

/// Returns `None` unless a follow is exact. Cost: one read.
pub fn exactness(source: &dyn Source, id: u64) -> Result<Option<Exactness>, SourceError> {
    Ok(table::get(source, &keys::exactness(id))?)
}

/// Returns the origin's CID for an adopted copy, if it differs from the record's. Cost: one read.
pub fn origin_root(source: &dyn Source, name: &ObjectName) -> Result<Option<Cid>, SourceError> {
    Ok(table::get(source, &CopyRow::OriginRoot.of(name))?)
}

/// Returns whether [`super::FollowOp::ExpectPublication`] applied since a follow started or resumed.
pub fn expects_publication(source: &dyn Source, id: u64) -> Result<bool, SourceError> {
    Ok(source.get(&keys::expects_publication(id))?.is_some())
}

/// Returns whether a local folder overlaps a published folder or bucket.
pub fn overlaps_publication(source: &dyn Source, folder: &Folder) -> Result<bool, SourceError> {
    let bucket = &folder.bucket;
    Ok(is_bucket_public(source, bucket)?
        || public_folders(source, bucket)?.iter().any(|it| folder.overlaps(bucket, it)))
}

/// Returns whether a copy was adopted after the last approval of its follow.
pub fn is_unapproved(
    source: &dyn Source,
    name: &ObjectName,
    follow: u64,
) -> Result<bool, SourceError> {
    match table::get::<u64>(source, &CopyRow::Adopted.of(name))? {
        Some(adopted) => Ok(adopted > adoption(source, follow)?.approved),
        None => Ok(false),
    }
}

/// Returns whether a follow should publish its copies now.
pub fn publishes(source: &dyn Source, follow: &Follow) -> Result<bool, SourceError> {
    if !follow.publish || !follow.friends_only {
        return Ok(follow.publish);
    }
    reaches_only_friends(source, &follow.to.bucket)
}

/// Returns whether a follow may pass on blocks before their files are complete. It must publish to everyone
/// what its origin does too.
pub fn is_mirror(source: &dyn Source, follow: &Follow) -> Result<bool, SourceError> {
    Ok(follow.publish
        && !follow.friends_only
        && friends::query::audience(source)? == Audience::Everyone)
}

/// Returns whether only friends can read what a bucket publishes.
pub(in crate::metadata) fn reaches_only_friends(
    source: &dyn Source,
    bucket: &BucketName,
) -> Result<bool, SourceError> {
    // A website serves published files to anyone, whatever the audience.
    Ok(friends::query::audience(source)? == Audience::Friends
        && source.get(&Section::Website.of(bucket))?.is_none())
}

/// Returns the row keys and sizes of the versions in a folder that follow the row `after`, including
/// those of deleted objects.
pub fn version_sizes(
    source: &dyn Source,
    folder: &Folder,
    after: Option<&[u8]>,
    limit: usize,
) -> Result<Vec<(Vec<u8>, u64)>, SourceError> {
    let prefix = Key::of(VERSION).terminated(folder.bucket.as_str()).text(&folder.prefix).end();
    let from = after.map(|after| next(after.to_vec()));
    let mut sizes = Vec::new();
    for (key, row) in table::rows(source, &prefix, from.as_deref(), limit)? {
        sizes.push((key.to_vec(), table::value::<ObjectVersion>(&key, &row)?.size()));
    }
    Ok(sizes)
}

/// Returns two keys between which [`version_sizes`] finds all versions of an object.
#[must_use]
pub fn version_bounds(name: &ObjectName) -> (Vec<u8>, Vec<u8>) {
    let first = versions(&name.bucket, &name.key);
    let last = prefix_end(&first);
    (first, last)
}
