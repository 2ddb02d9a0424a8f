//! Lists deleted objects, and computes how long each is kept.

use core::time::Duration;

use protocol_base::WallTime;
use protocol_base::limits::{CLOCK_TICK_MS, LIST_ROWS_MAX, NEW_TRASH_MS};

use super::rows::{self, BucketTrash};
use super::scan::{Page, Scope, scan};
use crate::metadata::name::{BucketName, ObjectKey};
use crate::metadata::s3::{self, Expiration, LifecycleRule, Versioning};
use crate::metadata::source::{ApplyError, Source, SourceError};
use crate::metadata::value::{Bucket, Due, ObjectVersion};
use crate::metadata::{keys, query, table};

/// An object whose newest version is a delete marker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deleted {
    /// The delete marker that is the object's newest version.
    pub marker: ObjectVersion,
    /// The newest version that has content, unless only markers remain.
    pub content: Option<ObjectVersion>,
    /// How long it is still kept under the bucket's present settings. `None` if there is no limit.
    pub left: Option<Duration>,
}

/// Returns the period that was set for a bucket's trash, in milliseconds.
pub fn own_period(source: &dyn Source, bucket: &BucketName) -> Result<Option<u64>, SourceError> {
    Ok(BucketTrash::of(source, bucket)?.keep_ms)
}

/// Returns how many milliseconds a native bucket keeps an object that is deleted now.
pub fn period(source: &dyn Source, bucket: &BucketName) -> Result<u64, SourceError> {
    match own_period(source, bucket)? {
        Some(period) => Ok(period),
        None => Ok(query::settings(source)?.map_or(0, |settings| settings.grace_ms)),
    }
}

/// Returns whether a bucket is native and has no period of its own, so that the grace period applies.
pub fn lacks_period(source: &dyn Source, bucket: &BucketName) -> Result<bool, SourceError> {
    Ok(own_period(source, bucket)?.is_none()
        && s3::query::config(source, bucket)?.versioning == Versioning::Native)
}

/// Returns at most `limit` buckets that [lack a period](lacks_period), and so keep deleted objects
/// for less time than a new bucket. Cost: up to two reads for each of the first `examined` buckets.
pub fn short_periods(
    source: &dyn Source,
    limit: usize,
    examined: usize,
) -> Result<Vec<BucketName>, SourceError> {
    let (mut found, mut after) = (Vec::new(), None);
    for _ in 0..examined.div_ceil(LIST_ROWS_MAX) {
        let page = query::buckets(source, after.as_ref(), LIST_ROWS_MAX)?;
        let Some(last) = page.last() else { break };
        after = Some(last.name.clone());
        for Bucket { name, .. } in page {
            if found.len() < limit
                && lacks_period(source, &name)?
                && period(source, &name)? < NEW_TRASH_MS
            {
                found.push(name);
            }
        }
    }
    Ok(found)
}

/// Returns a page of a bucket's deleted objects. `now` is the wall time.
///
/// In a native bucket, the cost is proportional to the page. Other buckets have no index of deleted
/// objects, so the page also examines the keys between them.
pub fn list(
    source: &dyn Source,
    bucket: &BucketName,
    scope: &Scope,
    delimiter: Option<&str>,
    now: WallTime,
) -> Result<Page<Deleted>, SourceError> {
    let mode = s3::query::config(source, bucket)?.versioning;
    let tables = match mode {
        Versioning::Native => vec![keys::deleted_objects(bucket)],
        Versioning::Enabled | Versioning::Suspended => vec![s3::keys::versions_in(bucket)],
        Versioning::Unversioned => Vec::new(),
    };
    let rules = s3::query::lifecycle(source, bucket)?;
    let examine = |key: &ObjectKey| -> Result<Option<Deleted>, ApplyError> {
        // For the editor of a share, reading a second version can skip many hidden ones.
        if source.get(&keys::object(bucket, key))?.is_some() {
            return Ok(None);
        }
        let (markers, content) = markers_and_content(source, bucket, key)?;
        let Some((marker, successor)) = markers.first().zip(markers.last()) else {
            return Ok(None);
        };
        let purge = match mode == Versioning::Native {
            true => until_purge(source, bucket, key, marker, now)?,
            false => None,
        };
        let expiry = match &content {
            Some(content) => expiry(source, &rules, bucket, key, content, successor.modified)?,
            None => None,
        };
        let left = purge.into_iter().chain(expiry.map(|at| at.since(now))).min();
        Ok(Some(Deleted { marker: marker.clone(), content, left }))
    };
    Ok(scan(source, &tables, scope, delimiter, examine)?)
}

/// Returns a page of the deleted files that have left the trash because another file took their name.
/// Each is now an earlier version of that file.
pub fn reused(
    source: &dyn Source,
    bucket: &Bucket,
    scope: &Scope,
    delimiter: Option<&str>,
) -> Result<Page<Deleted>, SourceError> {
    let examine = |key: &ObjectKey| -> Result<Option<Deleted>, ApplyError> {
        let reuses = rows::reuses_in(bucket).terminated(key.as_str()).end();
        let Some((row, value)) = table::rows(source, &reuses, None, 1)?.pop() else {
            return Ok(None);
        };
        let [marker, content] = [!table::number_in(&row)?, table::value(&row, &value)?]
            .map(|version| query::version(source, &bucket.name, key, version));
        let found = marker?.zip(content?);
        Ok(found.map(|(marker, content)| Deleted { marker, content: Some(content), left: None }))
    };
    Ok(scan(source, &[rows::reuses_in(bucket).end()], scope, delimiter, examine)?)
}

/// Returns the delete markers that hide an object, newest first, and the version below them.
pub(in crate::metadata) fn markers_and_content(
    source: &dyn Source,
    bucket: &BucketName,
    key: &ObjectKey,
) -> Result<(Vec<ObjectVersion>, Option<ObjectVersion>), SourceError> {
    let mut versions = query::versions(source, bucket, key, None, 2)?;
    if versions.len() == 2 && versions.iter().all(ObjectVersion::is_delete_marker) {
        versions = query::versions(source, bucket, key, None, LIST_ROWS_MAX)?;
    }
    let markers = versions.iter().take_while(|version| version.is_delete_marker()).count();
    let content = versions.split_off(markers).into_iter().next();
    Ok((versions, content))
}

/// Returns the cluster time at which a deleted object is purged. That is later than its entry in the
/// due list if the bucket's period has been extended since.
pub(in crate::metadata) fn deadline(
    source: &dyn Source,
    bucket: &BucketName,
    key: &ObjectKey,
) -> Result<Option<WallTime>, SourceError> {
    let due = Due::Object { bucket: bucket.clone(), key: key.clone() };
    let scheduled: Option<WallTime> = table::get(source, &keys::due_at(&due))?;
    let Some((scheduled, period)) = scheduled.zip(own_period(source, bucket)?) else {
        return Ok(scheduled);
    };
    let extended = deleted_at(source, bucket, key)?.map(|at| at.after_millis(period));
    Ok(extended.max(Some(scheduled)))
}

/// Returns whether a deleted object is kept only for the grace period. The history that a move leaves
/// behind stays for as long as a new bucket's trash.
pub(in crate::metadata) fn has_only_grace(
    source: &dyn Source,
    bucket: &BucketName,
    key: &ObjectKey,
) -> Result<bool, SourceError> {
    let Some(purge) = deadline(source, bucket, key)? else { return Ok(false) };
    Ok(own_period(source, bucket)?.is_none()
        && deleted_at(source, bucket, key)?.is_none_or(|at| purge < at.after_millis(NEW_TRASH_MS)))
}

/// Returns the cluster time of a deletion. Below feature level 3, that was the wall time.
fn deleted_at(
    source: &dyn Source,
    bucket: &BucketName,
    key: &ObjectKey,
) -> Result<Option<WallTime>, SourceError> {
    match table::get(source, &rows::deletion(bucket, key))? {
        Some(at) => Ok(Some(at)),
        None => Ok(query::versions(source, bucket, key, None, 1)?.pop().map(|it| it.modified)),
    }
}

fn until_purge(
    source: &dyn Source,
    bucket: &BucketName,
    key: &ObjectKey,
    marker: &ObjectVersion,
    wall: WallTime,
) -> Result<Option<Duration>, SourceError> {
    let Some(deadline) = deadline(source, bucket, key)? else { return Ok(None) };
    let Some((clock, deleted)) =
        query::cluster_clock(source)?.zip(deleted_at(source, bucket, key)?)
    else {
        return Ok(Some(deadline.since(wall)));
    };
    // The stored cluster time lags by up to one tick. The wall clock tells by how much.
    let age_ms = wall.as_unix_millis().saturating_sub(marker.modified.as_unix_millis());
    let now = deleted.after_millis(age_ms).clamp(clock.now, clock.now.after_millis(CLOCK_TICK_MS));
    Ok(Some(deadline.since(now)))
}

/// Returns the earliest date on which a lifecycle rule can remove the version below a marker.
fn expiry(
    source: &dyn Source,
    rules: &[LifecycleRule],
    bucket: &BucketName,
    key: &ObjectKey,
    version: &ObjectVersion,
    replaced: WallTime,
) -> Result<Option<WallTime>, SourceError> {
    let date = |rule: &LifecycleRule| {
        let days = rule.noncurrent_days.filter(|_| rule.noncurrent_kept.unwrap_or(0) == 0)?;
        let by_age = LifecycleRule { expiration: Some(Expiration::Days(days)), ..rule.clone() };
        by_age.expires_at(key, &version.tags, version.size(), replaced)
    };
    let Some(date) = rules.iter().filter_map(date).min() else { return Ok(None) };
    let attributes = s3::query::attributes(source, bucket, key, version.version)?;
    let date = attributes.retention.map_or(date, |retention| retention.until.max(date));
    Ok((!attributes.legal_hold).then_some(date))
}
