//! Queries for the buckets whose documents are indexed for search.

use protocol_base::limits::BUCKETS_MAX;

use crate::metadata::name::BucketName;
use crate::metadata::s3::keys::Section;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;

/// The limit of a first, short scan. A peer hands scans with a high limit to another thread, even if
/// they find nothing.
const FIRST_SCAN_ROWS: usize = 16;

/// Returns whether the contents of a bucket are indexed. Cost: one read.
pub fn indexes_contents(source: &dyn Source, bucket: &BucketName) -> Result<bool, SourceError> {
    Ok(source.get(&Section::IndexContents.of(bucket))?.is_some())
}

/// Returns the buckets whose contents are indexed, sorted by name. Cost: at most two scans.
pub fn content_buckets(source: &dyn Source) -> Result<Vec<BucketName>, SourceError> {
    let prefix = Section::IndexContents.prefix().end();
    let first: Vec<BucketName> = table::values(source, &prefix, None, FIRST_SCAN_ROWS)?;
    if first.len() < FIRST_SCAN_ROWS {
        return Ok(first);
    }
    let limit = usize::try_from(BUCKETS_MAX).unwrap_or(usize::MAX);
    Ok(table::values(source, &prefix, None, limit)?)
}
