//! Finds the file or folder that a restored object would clash with.
//!
//! A bucket can hold both `notes` and `notes/a`, but a file system or a WebDAV client shows only one
//! of them. A restore brings such a pair back only if it existed before.

use super::{Point, rows};
use crate::metadata::name::ObjectKey;
use crate::metadata::source::{ApplyError, Source};
use crate::metadata::value::{Bucket, ObjectVersion};
use crate::metadata::{keys, query, table};

/// Returns the name that keeps a version of a deleted object from returning: a file's key, or a
/// folder's with its final slash.
pub(in crate::metadata) fn obstacle_to_version(
    source: &dyn Source,
    bucket: &Bucket,
    key: &ObjectKey,
    version: u64,
) -> Result<Option<String>, ApplyError> {
    let marker = query::versions(source, &bucket.name, key, None, 1)?.pop();
    let old = query::version(source, &bucket.name, key, version)?;
    let Some((old, marker)) = old.zip(marker) else { return Ok(None) };
    find(source, bucket, key, |other, current| {
        // A client that replaces a file with a folder can store both for a moment. The two count
        // as a pair only if the other one has come back from the trash too.
        let changes = rows::changes_of(bucket, other).end();
        let since = rows::change(bucket, other, current.modified, current.version + 1);
        let has_returned = !table::rows(source, &changes, Some(&since), 1)?.is_empty();
        let was_live_at_later_write = if old.version < current.version {
            current.version < marker.version
                && existed_at(source, bucket, key, &old, current.modified.into())?
        } else {
            existed_at(source, bucket, other, current, old.modified.into())?
        };
        Ok(has_returned && was_live_at_later_write)
    })
}

/// Like [`obstacle_to_version`], for an object that returns to its state at a time.
pub(in crate::metadata) fn obstacle_to_time(
    source: &dyn Source,
    bucket: &Bucket,
    key: &ObjectKey,
    to: Point,
) -> Result<Option<String>, ApplyError> {
    find(source, bucket, key, |other, current| existed_at(source, bucket, other, current, to))
}

/// Cost: at most three reads for each slash in the key, and four more. The first object in a folder
/// stands for the folder.
fn find(
    source: &dyn Source,
    bucket: &Bucket,
    key: &ObjectKey,
    has_coexisted: impl Fn(&ObjectKey, &ObjectVersion) -> Result<bool, ApplyError>,
) -> Result<Option<String>, ApplyError> {
    if query::object(source, &bucket.name, key)?.is_some() {
        return Ok(None);
    }
    let text = key.as_str();
    let parents = text.match_indices('/').map(|(end, _)| &text[..end]);
    for parent in parents.filter(|parent| !parent.ends_with('/')) {
        if let Ok(parent) = ObjectKey::new(parent)
            && let Some(current) = query::object(source, &bucket.name, &parent)?
            && !has_coexisted(&parent, &current)?
        {
            return Ok(Some(parent.into()));
        }
    }
    let folder = format!("{text}/");
    let objects = keys::objects(&bucket.name).end();
    let first = table::rows(source, &[&objects, folder.as_bytes()].concat(), None, 1)?.pop();
    let Some((row, value)) = first.filter(|_| !text.ends_with('/')) else { return Ok(None) };
    let child = core::str::from_utf8(&row[objects.len()..]).ok();
    let child = child.and_then(|child| ObjectKey::new(child).ok());
    let child = child.ok_or_else(|| table::corrupt_name(&row))?;
    Ok((!has_coexisted(&child, &table::value(&row, &value)?)?).then_some(folder))
}

fn existed_at(
    source: &dyn Source,
    bucket: &Bucket,
    key: &ObjectKey,
    current: &ObjectVersion,
    at: Point,
) -> Result<bool, ApplyError> {
    Ok(match at.next_change(source, bucket, key)? {
        Some((_, replaced)) => replaced.is_some_and(|it| !at.precedes((it.modified, it.version))),
        None => !at.precedes((current.modified, current.version)),
    })
}
