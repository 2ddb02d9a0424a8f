//! Decides whether a version's ACL is in effect.
//!
//! As in S3, each version in a versioned bucket has its own ACL. A native bucket looks unversioned
//! to S3 clients, who expect an overwrite or a delete to withdraw the content. The older versions
//! that it keeps are therefore private, and stay so if versioning is enabled later.

use super::keys::Section;
use super::{Version, query};
use crate::metadata::name::{BucketName, ObjectKey};
use crate::metadata::policy::{Acl, access_settings};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::{query as native, table};

/// Returns whether anonymous requests may read a version because of its ACL. Cost: at most four reads.
pub fn is_public_read(
    source: &dyn Source,
    bucket: &BucketName,
    key: &ObjectKey,
    version: &Version,
) -> Result<bool, SourceError> {
    Ok(version_acl(source, bucket, key, version)? == Acl::PublicRead
        && access_settings(source, bucket)?.honours_acls())
}

/// Returns a version's ACL, unless it was withdrawn. The bucket's settings may still disable it.
pub fn version_acl(
    source: &dyn Source,
    bucket: &BucketName,
    key: &ObjectKey,
    version: &Version,
) -> Result<Acl, SourceError> {
    let acl = version.attributes.acl();
    let number = version.object.version;
    let is_kept = acl != Acl::Private
        && !version.object.is_delete_marker()
        && (native::object(source, bucket, key)?.is_some_and(|current| current.version == number)
            || keeps_acl(source, bucket, number)?);
    Ok(if is_kept { acl } else { Acl::Private })
}

/// Returns whether the version with this number keeps its ACL when it stops being current.
pub(in crate::metadata) fn keeps_acl(
    source: &dyn Source,
    bucket: &BucketName,
    number: u64,
) -> Result<bool, SourceError> {
    let native_until: Option<u64> = table::get(source, &Section::NativeUntil.of(bucket))?;
    Ok(query::config(source, bucket)?.versioning.is_configured()
        && native_until.is_none_or(|index| number > index))
}
