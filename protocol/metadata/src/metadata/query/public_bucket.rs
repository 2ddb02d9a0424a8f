//! Queries for public buckets, their catalog scans, and the resulting visibility of objects.

use protocol_base::limits::{BUCKET_SCAN_STEP, CATALOG_ENTRIES_MAX};

use super::{catalog, object, page};
use crate::metadata::name::BucketName;
use crate::metadata::public_bucket::{BucketScan, PublicBucket};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::{ObjectVersion, Published};
use crate::metadata::{keys, table};

/// Returns whether a bucket is public as a whole. Cost: one read.
pub fn is_bucket_public(source: &dyn Source, bucket: &BucketName) -> Result<bool, SourceError> {
    Ok(source.get(&keys::public_bucket(bucket))?.is_some())
}

/// Returns whether non-members may read the `current` version of an object in `bucket`.
pub fn is_object_public(
    source: &dyn Source,
    bucket: &BucketName,
    current: &ObjectVersion,
) -> Result<bool, SourceError> {
    Ok(current.public || is_bucket_public(source, bucket)?)
}

/// Returns whether a row of [`super::published`] is in the catalog. It is not if its bucket was made
/// private and the scan has yet to reach it. Cost: one read, or up to three during a scan.
pub fn is_listed(source: &dyn Source, row: &Published) -> Result<bool, SourceError> {
    let bucket = &row.name.bucket;
    let key = &row.name.key;
    if !is_scanning(source, bucket)? {
        return Ok(true);
    }
    let record: Option<PublicBucket> = table::get(source, &keys::public_bucket(bucket))?;
    Ok(record.is_some_and(|record| record.covers(row))
        || object(source, bucket, key)?.is_some_and(|object| object.public))
}

/// Returns whether a bucket's catalog rows are still being added or removed. Cost: one read.
pub fn is_scanning(source: &dyn Source, bucket: &BucketName) -> Result<bool, SourceError> {
    Ok(source.get(&keys::bucket_scan(bucket))?.is_some())
}

/// Returns the buckets that have an unfinished scan, sorted by name and following `after`.
pub fn scanning_buckets(
    source: &dyn Source,
    after: Option<&BucketName>,
    limit: usize,
) -> Result<Vec<BucketName>, SourceError> {
    let from = after.map(|after| keys::next(keys::bucket_scan(after)));
    let scans: Vec<BucketScan> =
        table::values(source, &[keys::table::BUCKET_SCAN], from.as_deref(), page(limit))?;
    Ok(scans.into_iter().map(|scan| scan.bucket).collect())
}

/// Returns how many objects the next step of a bucket's scan may visit. This is zero while a public
/// bucket waits for room in the catalog.
pub fn scan_budget(source: &dyn Source, bucket: &BucketName) -> Result<usize, SourceError> {
    if !is_bucket_public(source, bucket)? {
        return Ok(BUCKET_SCAN_STEP);
    }
    let room = CATALOG_ENTRIES_MAX.saturating_sub(catalog(source)?.entries);
    Ok(usize::try_from(room).unwrap_or(usize::MAX).min(BUCKET_SCAN_STEP))
}
