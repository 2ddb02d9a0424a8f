//! Checks that no command raises the usage of a bucket or user to a value above its quota.

use std::fmt::Display;

use protocol_metadata::metadata::{BucketName, UserName};

use super::Change;
use crate::scenario::storage::view::View;

pub(super) fn buckets(change: &Change<'_>) -> Result<(), String> {
    for (name, bucket) in &change.after.buckets {
        within(change, (name, "bytes"), bucket.record.quota_bytes, |view| bytes(view, name))?;
        within(change, (name, "objects"), bucket.record.quota_objects, |view| objects(view, name))?;
    }
    Ok(())
}

/// A user pays for their pins and for the buckets that they own.
pub(super) fn users(change: &Change<'_>) -> Result<(), String> {
    for (user, quota) in &change.after.quotas {
        within(change, (user, "buckets"), quota.buckets, |view| owned(view, user).len() as u64)?;
        within(change, (user, "bytes"), quota.bytes, |view| {
            let pins = view.pins.iter().filter(|pin| pin.user == *user).map(|pin| pin.size);
            owned(view, user).into_iter().map(|bucket| bytes(view, bucket)).chain(pins).sum()
        })?;
    }
    Ok(())
}

fn within(
    change: &Change<'_>,
    (name, unit): (impl Display, &str),
    limit: Option<u64>,
    usage: impl Fn(&View) -> u64,
) -> Result<(), String> {
    let Some(limit) = limit else { return Ok(()) };
    let used = usage(change.after);
    if used > limit.max(usage(change.before)) {
        return Err(format!("{name} grew to {used} {unit}, above a quota of {limit}"));
    }
    Ok(())
}

fn owned<'a>(view: &'a View, user: &UserName) -> Vec<&'a BucketName> {
    let records = view.buckets.values().map(|bucket| &bucket.record);
    records.filter(|record| record.owner == *user).map(|record| &record.name).collect()
}

/// Counts all versions and the parts of unfinished uploads.
fn bytes(view: &View, bucket: &BucketName) -> u64 {
    let versions = view.all_versions().filter(|(name, _)| name.bucket == *bucket);
    let uploads = view.multiparts.values().filter(|upload| upload.name.bucket == *bucket);
    let parts = uploads.flat_map(|upload| &upload.parts).map(|part| part.size);
    versions.map(|(_, version)| version.object.size()).chain(parts).sum()
}

fn objects(view: &View, bucket: &BucketName) -> u64 {
    let keys = view.objects.iter().filter(|(name, _)| name.bucket == *bucket);
    let newest = keys.filter_map(|(_, versions)| versions.first());
    newest.filter(|version| !version.object.is_delete_marker()).count() as u64
}
