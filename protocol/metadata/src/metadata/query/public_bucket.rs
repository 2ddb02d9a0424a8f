//! Queries for public buckets and folders, their catalog scans, and the visibility of objects.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use protocol_base::limits::{BUCKET_SCAN_STEP, CATALOG_ENTRIES_MAX};

use super::{catalog, object, page};
use crate::metadata::files::desktop_trash;
use crate::metadata::name::{BucketName, ObjectName};
use crate::metadata::public_bucket::{
    BucketScan, PUBLIC_FOLDER_DEPTH_MAX, PUBLIC_FOLDERS_MAX, PublicBucket,
};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::{Catalog, ObjectVersion, Published};
use crate::metadata::{follows, keys, table};

/// Returns whether a bucket is public as a whole. Cost: one read.
pub fn is_bucket_public(source: &dyn Source, bucket: &BucketName) -> Result<bool, SourceError> {
    Ok(source.get(&keys::public_bucket(bucket))?.is_some())
}

pub(in crate::metadata) fn has_public_folders(
    source: &dyn Source,
    bucket: &BucketName,
) -> Result<bool, SourceError> {
    Ok(source.get(&keys::public_folder_count(bucket))?.is_some())
}

/// Returns whether a bucket or any of its folders is public as a whole.
pub(in crate::metadata) fn publishes_later_files(
    source: &dyn Source,
    bucket: &BucketName,
) -> Result<bool, SourceError> {
    Ok(is_bucket_public(source, bucket)? || has_public_folders(source, bucket)?)
}

/// Returns whether any file, pin, folder or bucket is published, or a follow publishes its copies.
pub fn publishes_anything(source: &dyn Source) -> Result<bool, SourceError> {
    Ok(!table::rows(source, &[keys::table::PUBLIC_ROOT], None, 1)?.is_empty()
        || !publishing_buckets(source, 1)?.is_empty()
        || follows::query::follows(source)?.iter().any(|follow| follow.publish))
}

/// Returns up to `limit` buckets that are public as a whole, and as many that have such a folder.
pub(in crate::metadata) fn publishing_buckets(
    source: &dyn Source,
    limit: usize,
) -> Result<BTreeSet<BucketName>, SourceError> {
    let mut buckets = BTreeSet::new();
    for start in [&[keys::table::PUBLIC_BUCKET][..], &[keys::table::PUBLIC_FOLDER, 0]] {
        for (key, _) in table::rows(source, start, None, limit)? {
            let name = BucketName::new(&String::from_utf8_lossy(&key[start.len()..]));
            buckets.insert(name.map_err(|_| table::corrupt_name(&key))?);
        }
    }
    Ok(buckets)
}

/// Returns whether a bucket or folder that is public as a whole holds `key`.
pub fn is_in_publication(
    source: &dyn Source,
    bucket: &BucketName,
    key: &str,
) -> Result<bool, SourceError> {
    Ok(is_bucket_public(source, bucket)? || public_folder_of(source, bucket, key)?.is_some())
}

/// Returns the prefixes of a bucket's published folders, sorted.
pub fn public_folders(
    source: &dyn Source,
    bucket: &BucketName,
) -> Result<Vec<String>, SourceError> {
    let start = keys::public_folder(bucket, "");
    let mut folders = Vec::new();
    for (key, _) in table::rows(source, &start, None, PUBLIC_FOLDERS_MAX)? {
        let prefix = str::from_utf8(&key[start.len()..]).map_err(|_| table::corrupt_name(&key))?;
        folders.push(prefix.to_owned());
    }
    Ok(folders)
}

/// Returns the prefix of the innermost published folder that holds `key`. Cost: one read, and one
/// for each level of the key if the bucket has published folders.
pub fn public_folder_of(
    source: &dyn Source,
    bucket: &BucketName,
    key: &str,
) -> Result<Option<String>, SourceError> {
    let mut innermost = None;
    if key.contains('/') && has_public_folders(source, bucket)? {
        for (slash, _) in key.match_indices('/').take(PUBLIC_FOLDER_DEPTH_MAX) {
            let prefix = &key[..=slash];
            if source.get(&keys::public_folder(bucket, prefix))?.is_some() {
                innermost = Some(prefix);
            }
        }
    }
    Ok(innermost.map(str::to_owned))
}

/// Returns the key of the [`PublicBucket`] record that an object counts towards, if it exists.
pub(in crate::metadata) fn publication_key(
    source: &dyn Source,
    ObjectName { bucket, key }: &ObjectName,
) -> Result<Vec<u8>, SourceError> {
    Ok(match public_folder_of(source, bucket, key.as_str())? {
        Some(prefix) => keys::public_folder(bucket, &prefix),
        None => keys::public_bucket(bucket),
    })
}

/// Returns whether the catalog lists an object's current version.
pub fn is_version_listed(source: &dyn Source, version: u64) -> Result<bool, SourceError> {
    let row: Option<Published> = table::get(source, &keys::public(version))?;
    row.map_or(Ok(false), |row| is_listed(source, &row))
}

/// Returns whether the audience may read the `current` version of an object.
pub fn is_object_public(
    source: &dyn Source,
    ObjectName { bucket, key }: &ObjectName,
    current: &ObjectVersion,
) -> Result<bool, SourceError> {
    if desktop_trash::contains(key.as_str()) {
        return Ok(false);
    }
    Ok(current.public
        || is_bucket_public(source, bucket)?
        || (has_public_folders(source, bucket)? && is_version_listed(source, current.version)?))
}

/// Returns whether a version is published, and the file's next save will be too.
pub fn is_lasting(source: &dyn Source, version: &ObjectVersion) -> Result<bool, SourceError> {
    Ok(version.public && source.get(&keys::lasting(version.version))?.is_some())
}

/// Returns whether a row of [`super::published`] is in the catalog. It is not if its bucket or
/// folder was withdrawn and the scan has yet to reach it. Cost: one read, or a few during a scan.
pub fn is_listed(source: &dyn Source, row: &Published) -> Result<bool, SourceError> {
    let bucket = &row.name.bucket;
    let key = &row.name.key;
    if !is_scanning(source, bucket)? {
        return Ok(true);
    }
    let record: Option<PublicBucket> = table::get(source, &publication_key(source, &row.name)?)?;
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
/// bucket or folder waits for room in the catalog.
pub fn scan_budget(source: &dyn Source, bucket: &BucketName) -> Result<usize, SourceError> {
    if !publishes_later_files(source, bucket)? {
        return Ok(BUCKET_SCAN_STEP);
    }
    let room = CATALOG_ENTRIES_MAX.saturating_sub(catalog(source)?.entries);
    Ok(usize::try_from(room).unwrap_or(usize::MAX).min(BUCKET_SCAN_STEP))
}

/// Returns whether [`catalog_changes`] needs the changes of a row.
#[must_use]
pub fn is_catalog_row(key: &[u8]) -> bool {
    key == keys::CATALOG || key == keys::AUDIENCE || key.first() == Some(&keys::table::PUBLIC)
}

/// Returns whether the audience is among the changed rows.
#[must_use]
pub fn changes_audience(rows: &BTreeMap<Bytes, Option<Bytes>>) -> bool {
    rows.contains_key(keys::AUDIENCE)
}

/// Decodes changed rows, in which `None` is a deletion. Returns the catalog that they lead to, if it
/// is among them, and whether each changed version still has a row in [`super::published`].
pub fn catalog_changes(
    rows: &BTreeMap<Bytes, Option<Bytes>>,
) -> Result<(Option<Catalog>, BTreeMap<u64, bool>), SourceError> {
    let (mut catalog, mut versions) = (None, BTreeMap::new());
    for (key, row) in rows {
        if key[..] == *keys::CATALOG {
            catalog = row.as_ref().map(|row| table::value::<Catalog>(key, row)).transpose()?;
        } else if key[..] != *keys::AUDIENCE {
            versions.insert(table::number_in(key)?, row.is_some());
        }
    }
    Ok((catalog, versions))
}
