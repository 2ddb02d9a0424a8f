//! Commands and records for storage classes. They need feature level 3.
//!
//! A version whose upload is not in its bucket's class is *pending*.
//! The leader then stores the same blocks in that class under a new upload, and swaps the two.

use std::collections::BTreeSet;

use protocol_base::OwnerId;
use protocol_base::erasure::{Coding, StorageClass};
use serde::{Deserialize, Serialize};

use super::keys::{Key, table};
use super::name::{BucketName, ObjectKey, ObjectName};
use super::query::ContentCursor;

/// A command that changes how content is stored. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClassOp {
    /// Sets a bucket's class, and starts a scan for the versions to convert. For its owner.
    Set {
        /// The bucket.
        bucket: BucketName,
        /// Its new class.
        class: StorageClass,
    },
    /// Visits the next [`protocol_base::limits::CLASS_SCAN_STEP`] versions of an unfinished scan. For the
    /// leader.
    Scan {
        /// The bucket, or `None` for the scan of all buckets.
        bucket: Option<BucketName>,
    },
    /// Replaces the upload of a pending version, and releases the old one. For the leader.
    Convert {
        /// The object.
        name: ObjectName,
        /// The version number.
        version: u64,
        /// The upload that the version must still have.
        from: OwnerId,
        /// An open upload that references the version's blocks on all their holders.
        to: OwnerId,
        /// The class of `to`, which the bucket must still want.
        class: StorageClass,
    },
    /// Records that uploads reference blocks in several forms, which makes their versions pending.
    /// For peers.
    Mix {
        /// At most [`protocol_base::limits::MIXED_UPLOADS_MAX`], each with the codings of its fragments.
        uploads: Vec<(OwnerId, BTreeSet<Coding>)>,
    },
    /// Records that an uncommitted upload is about to reference fragments. For peers, from feature
    /// level 4.
    Announce {
        /// An open upload.
        upload: OwnerId,
        /// A coding that is in use.
        coding: Coding,
        /// Whether the upload may differ from what a conversion would store. A mixed upload stays
        /// mixed, so the order of its announcements does not matter.
        is_mixed: bool,
    },
}

/// A bucket's class, and the versions that are not in it yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketClass {
    /// The class.
    pub class: StorageClass,
    /// The number of pending versions. An unfinished scan may find more.
    pub pending_versions: u64,
    /// Their total size.
    pub pending_bytes: u64,
}

/// The forms in which an upload references its large leaves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UploadForm {
    /// All are in this class.
    Uniform(StorageClass),
    /// Each is replicated or in any of these codings.
    Mixed(BTreeSet<Coding>),
}

impl Default for UploadForm {
    fn default() -> Self {
        Self::Uniform(StorageClass::Replicated)
    }
}

impl UploadForm {
    /// Returns the codings in which the upload may have fragments.
    #[must_use]
    pub fn codings(&self) -> BTreeSet<Coding> {
        match self {
            Self::Uniform(class) => class.coding().into_iter().collect(),
            Self::Mixed(codings) => codings.clone(),
        }
    }
}

/// A version that waits for conversion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingVersion {
    /// The object.
    pub name: ObjectName,
    /// The version number.
    pub version: u64,
    /// Its size in bytes.
    pub size: u64,
}

/// The position of an unfinished scan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClassScan {
    pub(super) bucket: Option<BucketName>,
    pub(super) after: Option<ContentCursor>,
}

/// The codings in use, each with the number of buckets and uploads that use it.
pub(super) const CODINGS_KEY: &[u8] = &[table::CLASS, 0];

pub(super) const BUCKET_PREFIX: &[u8] = &[table::CLASS, 1];

pub(super) fn bucket_key(bucket: &BucketName) -> Vec<u8> {
    [BUCKET_PREFIX, bucket.as_str().as_bytes()].concat()
}

pub(super) fn upload_key(upload: OwnerId) -> Vec<u8> {
    Key::of(table::CLASS).bytes(&[2]).bytes(upload.as_bytes()).end()
}

pub(super) const PENDING_PREFIX: &[u8] = &[table::CLASS, 3];

pub(super) fn pending_key(bucket: &BucketName, key: &ObjectKey, version: u64) -> Vec<u8> {
    let object = Key::of(table::CLASS).bytes(&[3]).terminated(bucket.as_str());
    object.terminated(key.as_str()).number(!version).end()
}

pub(super) const SCAN_PREFIX: &[u8] = &[table::CLASS, 4];

pub(super) fn scan_key(bucket: Option<&BucketName>) -> Vec<u8> {
    [SCAN_PREFIX, bucket.map_or("", BucketName::as_str).as_bytes()].concat()
}
