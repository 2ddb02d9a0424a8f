//! Reads of the S3 side tables. Every function fails only if the state cannot be read.

use protocol_base::limits::LIST_ROWS_MAX;

use super::keys::{self, Section};
use super::listing::walk;
use super::{
    Attributes, BucketConfig, CorsRule, LifecycleRule, Multipart, Page, PageQuery, Part, Version,
    VersionId, Website,
};
use crate::metadata::name::{BucketName, ObjectKey, ObjectName, Tags};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::ObjectVersion;
use crate::metadata::{keys as native_keys, query as native, table};

/// Returns a bucket's settings.
pub fn config(source: &dyn Source, bucket: &BucketName) -> Result<BucketConfig, SourceError> {
    Ok(table::get(source, &Section::Config.of(bucket))?.unwrap_or_default())
}

/// Returns a bucket's CORS rules.
pub fn cors(source: &dyn Source, bucket: &BucketName) -> Result<Vec<CorsRule>, SourceError> {
    Ok(table::get(source, &Section::Cors.of(bucket))?.unwrap_or_default())
}

/// Returns a bucket's website settings.
pub fn website(source: &dyn Source, bucket: &BucketName) -> Result<Option<Website>, SourceError> {
    Ok(table::get(source, &Section::Website.of(bucket))?)
}

/// Returns S3's `BucketKeyEnabled` if a bucket has default encryption.
pub fn encryption(source: &dyn Source, bucket: &BucketName) -> Result<Option<bool>, SourceError> {
    let row: Option<(BucketName, bool)> = table::get(source, &Section::Encryption.of(bucket))?;
    Ok(row.map(|(_, bucket_key)| bucket_key))
}

/// Returns a bucket's tags.
pub fn bucket_tags(source: &dyn Source, bucket: &BucketName) -> Result<Tags, SourceError> {
    Ok(table::get(source, &Section::Tags.of(bucket))?.unwrap_or_default())
}

/// Returns a bucket's lifecycle rules.
pub fn lifecycle(
    source: &dyn Source,
    bucket: &BucketName,
) -> Result<Vec<LifecycleRule>, SourceError> {
    Ok(table::get(source, &Section::Lifecycle.of(bucket))?.unwrap_or_default())
}

/// Returns a page of the buckets that have lifecycle rules, each with the log index that set them.
pub fn lifecycle_revisions(
    source: &dyn Source,
    after: Option<&BucketName>,
) -> Result<Vec<(BucketName, u64)>, SourceError> {
    let section = Section::LifecycleRevision;
    let from = after.map(|bucket| native_keys::next(section.of(bucket)));
    Ok(table::values(source, &section.prefix().end(), from.as_deref(), LIST_ROWS_MAX)?)
}

/// Returns the attributes of the version with this number, including its user metadata.
pub fn attributes(
    source: &dyn Source,
    bucket: &BucketName,
    key: &ObjectKey,
    version: u64,
) -> Result<Attributes, SourceError> {
    Ok(table::get(source, &keys::attributes(bucket, key, version))?.unwrap_or_default())
}

/// Adds its attributes to a version.
pub fn with_attributes(
    source: &dyn Source,
    bucket: &BucketName,
    key: &ObjectKey,
    object: ObjectVersion,
) -> Result<Version, SourceError> {
    Ok(Version { attributes: attributes(source, bucket, key, object.version)?, object })
}

/// Returns the current version, unless the object is missing or deleted.
pub fn current(source: &dyn Source, name: &ObjectName) -> Result<Option<Version>, SourceError> {
    let ObjectName { bucket, key } = name;
    let object = native::object(source, bucket, key)?;
    object.map(|object| with_attributes(source, bucket, key, object)).transpose()
}

/// Returns the version with this id, or else the newest one. It may be a delete marker.
pub fn find(
    source: &dyn Source,
    bucket: &BucketName,
    key: &ObjectKey,
    id: Option<VersionId>,
) -> Result<Option<Version>, SourceError> {
    let object = match id {
        Some(id) => {
            let number = table::get(source, &keys::alias(bucket, key, id))?.unwrap_or(id.0);
            native::version(source, bucket, key, number)?
        }
        None => match native::object(source, bucket, key)? {
            None => native::versions(source, bucket, key, None, 1)?.pop(),
            current => current,
        },
    };
    let found = object.map(|object| with_attributes(source, bucket, key, object)).transpose()?;
    Ok(found.filter(|found| id.is_none_or(|id| id == found.id())))
}

/// Returns a page of a bucket's versions, newest first within a key, and whether each is the
/// newest. `id_marker` is the last version of the previous page.
pub fn versions(
    source: &dyn Source,
    bucket: &BucketName,
    query: &PageQuery,
    id_marker: Option<VersionId>,
) -> Result<Page<(Version, bool)>, SourceError> {
    let mut resume = None;
    if let (Some(id), Ok(key)) = (id_marker, ObjectKey::new(&query.key_marker)) {
        let number = table::get(source, &keys::alias(bucket, &key, id))?.unwrap_or(id.0);
        // The position of a removed null version is unknown, so its key is listed again.
        resume = Some(if number == 0 { 0 } else { !(number - 1) });
    }
    let Page { rows, prefixes, next } =
        walk::<ObjectVersion>(source, &keys::versions_in(bucket), query, resume)?;
    let mut listed: Vec<(ObjectKey, (Version, bool))> = Vec::with_capacity(rows.len());
    for (key, object) in rows {
        let is_newest = match listed.last() {
            Some((previous, _)) => *previous != key,
            None => native::versions(source, bucket, &key, None, 1)?.first() == Some(&object),
        };
        let version = with_attributes(source, bucket, &key, object)?;
        listed.push((key, (version, is_newest)));
    }
    Ok(Page { rows: listed, prefixes, next })
}

/// Returns an unfinished multipart upload.
pub fn upload(
    source: &dyn Source,
    name: &ObjectName,
    id: u64,
) -> Result<Option<Multipart>, SourceError> {
    Ok(table::get(source, &keys::upload(name, id))?)
}

/// Returns the version that a multipart upload produced, if it is among the key's newest.
pub fn completed(
    source: &dyn Source,
    name: &ObjectName,
    id: u64,
) -> Result<Option<Version>, SourceError> {
    const SEARCHED_VERSIONS_MAX: usize = 16;
    for object in native::versions(source, &name.bucket, &name.key, None, SEARCHED_VERSIONS_MAX)? {
        let version = with_attributes(source, &name.bucket, &name.key, object)?;
        if version.attributes.assembly.is_some_and(|assembly| assembly.upload_id == id) {
            return Ok(Some(version));
        }
    }
    Ok(None)
}

/// Returns a page of a bucket's multipart uploads, oldest first within a key. `id_marker` is the
/// last upload of the previous page.
pub fn uploads(
    source: &dyn Source,
    bucket: &BucketName,
    query: &PageQuery,
    id_marker: Option<u64>,
) -> Result<Page<Multipart>, SourceError> {
    let resume = id_marker.map(|id| id.saturating_add(1));
    Ok(walk(source, &keys::uploads_in(bucket).end(), query, resume)?)
}

/// Returns up to `limit` parts of a multipart upload with numbers above `after`.
pub fn parts(
    source: &dyn Source,
    id: u64,
    after: u32,
    limit: usize,
) -> Result<Vec<Part>, SourceError> {
    let from = native_keys::next(keys::part(id, after));
    Ok(table::values(source, &keys::parts_of(id).end(), Some(&from), limit)?)
}
