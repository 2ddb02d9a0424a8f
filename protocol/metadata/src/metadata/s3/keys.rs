//! Keys of the S3 side tables.

use super::VersionId;
use crate::metadata::keys::{Key, table};
use crate::metadata::name::{BucketName, ObjectKey, ObjectName};

/// A bucket's settings are separate rows, so that object requests read only the small one.
#[derive(Clone, Copy, Debug)]
pub(in crate::metadata) enum Section {
    Config = 0,
    Cors = 1,
    Tags = 2,
    Lifecycle = 3,
    LifecycleRevision = 4,
    Pending = 5,
    /// The log index at which a native bucket became a versioned one.
    NativeUntil = 6,
    /// The policy, public access block, ownership and ACL.
    Access = 7,
    PolicyDocument = 8,
    /// The bucket's name, if its policy denies reads.
    DeniesReading = 9,
    Website = 10,
    /// The bucket's name and `BucketKeyEnabled`, if it has default encryption.
    Encryption = 11,
    /// The bucket's name, if its contents are indexed.
    IndexContents = 12,
    /// What the bucket's history costs, unless every version counts against quotas.
    History = 13,
}

impl Section {
    pub(in crate::metadata) const ALL: [Self; 14] = [
        Self::Config,
        Self::Cors,
        Self::Tags,
        Self::Lifecycle,
        Self::LifecycleRevision,
        Self::Pending,
        Self::NativeUntil,
        Self::Access,
        Self::PolicyDocument,
        Self::DeniesReading,
        Self::Website,
        Self::Encryption,
        Self::IndexContents,
        Self::History,
    ];

    pub(in crate::metadata) fn prefix(self) -> Key {
        Key::of(table::S3_BUCKET).bytes(&[self as u8])
    }

    pub(in crate::metadata) fn of(self, bucket: &BucketName) -> Vec<u8> {
        self.prefix().text(bucket.as_str()).end()
    }
}

pub(in crate::metadata) fn attributes(
    bucket: &BucketName,
    key: &ObjectKey,
    version: u64,
) -> Vec<u8> {
    Key::of(table::ATTRIBUTES)
        .terminated(bucket.as_str())
        .terminated(key.as_str())
        .number(version)
        .end()
}

/// The number of a version whose S3 id differs from it.
pub(in crate::metadata) fn alias(bucket: &BucketName, key: &ObjectKey, id: VersionId) -> Vec<u8> {
    Key::of(table::VERSION_ALIAS)
        .terminated(bucket.as_str())
        .terminated(key.as_str())
        .number(id.0)
        .end()
}

pub(in crate::metadata) fn versions_in(bucket: &BucketName) -> Vec<u8> {
    Key::of(table::VERSION).terminated(bucket.as_str()).end()
}

pub(in crate::metadata) fn uploads_in(bucket: &BucketName) -> Key {
    Key::of(table::MULTIPART).terminated(bucket.as_str())
}

pub(in crate::metadata) fn upload(name: &ObjectName, id: u64) -> Vec<u8> {
    uploads_in(&name.bucket).terminated(name.key.as_str()).number(id).end()
}

pub(in crate::metadata) fn parts_of(id: u64) -> Key {
    Key::of(table::PART).number(id)
}

pub(in crate::metadata) fn part(id: u64, number: u32) -> Vec<u8> {
    parts_of(id).number(number.into()).end()
}
