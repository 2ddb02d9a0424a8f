//! Commands and records for user quotas. They need feature level 3.
//!
//! A user pays for the buckets that they own, regardless of the writer, for their pins, and for the
//! blocks of their multi-request uploads that no object or pin accounts for. From level 5, an
//! upload for a bucket is charged to that bucket's owner.

use protocol_base::OwnerId;
use serde::{Deserialize, Serialize};

use super::keys::{Key, table};
use super::name::{BucketName, UserName};
use super::value::Change;

/// The limits of one user. `None` is unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserQuota {
    /// The limit on [`Usage::total`].
    pub bytes: Option<u64>,
    /// The limit on the number of owned buckets.
    pub buckets: Option<u64>,
}

/// The bytes that count against a user's quota, before replication and deduplication.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// The versions in the user's buckets, except thinned history and restored copies.
    pub objects: u64,
    /// The parts of unfinished S3 multipart uploads in those buckets.
    pub parts: u64,
    /// The user's pins.
    pub pins: u64,
    /// What the user's multi-request uploads hold beyond the content committed from them.
    pub uploads: u64,
}

impl Usage {
    /// Returns the sum of all categories.
    #[must_use]
    pub const fn total(self) -> u64 {
        self.committed().saturating_add(self.uploads)
    }

    pub(super) const fn committed(self) -> u64 {
        self.objects.saturating_add(self.parts).saturating_add(self.pins)
    }

    /// Applies `combine` to each category.
    pub(super) fn zip(self, other: Self, combine: fn(u64, u64) -> u64) -> Self {
        Self {
            objects: combine(self.objects, other.objects),
            parts: combine(self.parts, other.parts),
            pins: combine(self.pins, other.pins),
            uploads: combine(self.uploads, other.uploads),
        }
    }
}

/// A command that sets a quota or records usage. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QuotaOp {
    /// Changes a user's limits. It removes nothing that exceeds them. For administrators.
    Set {
        /// The user.
        user: UserName,
        /// The change of the byte limit.
        bytes: Change<u64>,
        /// The change of the bucket limit.
        buckets: Change<u64>,
    },
    /// Charges the sender for blocks that are about to join their multi-request upload.
    ChargeUpload {
        /// The upload.
        upload: OwnerId,
        /// The size of the blocks.
        bytes: u64,
        /// Whether another upload of the user already holds them. They then take no new space, so
        /// the charge may exceed the quota until that upload ends.
        is_shared: bool,
    },
    /// Counts the next [`protocol_base::limits::USAGE_COUNT_STEP`] buckets or pins that predate level 3.
    /// Does nothing once all are counted. For the leader.
    Count,
    /// Like [`Self::ChargeUpload`], but charges the owner of `bucket` for the whole upload if the
    /// sender may write there. Needs feature level 5.
    ChargeUploadFor { upload: OwnerId, bytes: u64, is_shared: bool, bucket: BucketName },
    /// Counts or thins the next files of a bucket with thinned history. Needs feature level 5. For
    /// the leader.
    Sweep,
}

/// The bucket that a charged upload is for. It lasts as long as the [`UploadCharge`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct UploadTarget {
    pub(super) bucket: BucketName,
    /// Whether the charge counts as thinned history, so that a file and its replacement need not
    /// fit in the quota together.
    pub(super) is_history: bool,
}

/// What a multi-request upload was charged. It lasts as long as the upload's lease or content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct UploadCharge {
    pub(super) user: UserName,
    /// The log index that created the user, which tells them from a later user of the same name.
    pub(super) created: Option<u64>,
    pub(super) bytes: u64,
}

/// How far the count of existing buckets and pins has come. It follows the order of their keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum CountProgress {
    /// The rows below this key are counted.
    Below(Vec<u8>),
    Complete,
}

impl CountProgress {
    pub(super) fn covers(&self, key: &[u8]) -> bool {
        match self {
            Self::Below(next) => key < next.as_slice(),
            Self::Complete => true,
        }
    }
}

pub(super) const PROGRESS_KEY: &[u8] = &[table::QUOTA, 0];

pub(super) fn quota_key(user: &UserName) -> Vec<u8> {
    Key::of(table::QUOTA).bytes(&[1]).text(user.as_str()).end()
}

pub(super) fn usage_key(user: &UserName) -> Vec<u8> {
    Key::of(table::QUOTA).bytes(&[2]).text(user.as_str()).end()
}

pub(super) const CHARGE_PREFIX: &[u8] = &[table::QUOTA, 3];

pub(super) fn charge_key(upload: OwnerId) -> Vec<u8> {
    [CHARGE_PREFIX, upload.as_bytes()].concat()
}

pub(super) fn target_key(upload: OwnerId) -> Vec<u8> {
    Key::of(table::QUOTA).bytes(&[4]).bytes(upload.as_bytes()).end()
}

/// The key of the size of a user's thinned history. Absent if that is 0.
pub(super) fn history_key(user: &UserName) -> Vec<u8> {
    Key::of(table::QUOTA).bytes(&[5]).text(user.as_str()).end()
}
