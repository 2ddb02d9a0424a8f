//! Reasons for rejecting a command that are specific to the S3 data model.

use protocol_base::Kind;
use protocol_base::limits::{S3_PART_BYTES_MIN, S3_UPLOADS_MAX};
use serde::{Deserialize, Serialize};

use crate::metadata::refusal::Refusal;

/// Why a command was rejected. Variants are only appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum S3Refusal {
    /// A retention period or a legal hold forbids the change.
    #[error("the version is protected by object lock: it has a retention period or a legal hold")]
    Locked,
    /// The request needs object lock.
    #[error("object lock is not enabled on this bucket")]
    LockNotEnabled,
    /// The bucket would have object lock without versioning.
    #[error(
        "object lock requires that versioning is enabled (`shoal bucket versioning enable`) and stays enabled"
    )]
    LockNeedsVersioning,
    /// A condition does not hold. s3fs recognises a file that changed during a read by the word
    /// "pre-conditions" in the message.
    #[error(
        "one of the pre-conditions does not hold; check the object's current state before retrying"
    )]
    PreconditionFailed,
    /// No version has the requested id.
    #[error("the version does not exist; list the object's versions")]
    NoVersion,
    /// The requested version has no content.
    #[error("the version is a delete marker")]
    DeleteMarker,
    /// The source of a copy was replaced after it was read.
    #[error("the source object changed during the copy; try again")]
    SourceChanged,
    /// The multipart upload does not exist.
    #[error("the multipart upload does not exist; it may have been completed, aborted or expired")]
    NoUpload,
    /// The bucket has as many multipart uploads as it may.
    #[error("the bucket has {S3_UPLOADS_MAX} unfinished multipart uploads; abort some first")]
    TooManyUploads,
    /// A listed part was not uploaded as listed.
    #[error("part {0} was not uploaded, or has a different ETag or checksum")]
    InvalidPart(u32),
    /// The listed parts are not sorted.
    #[error("the parts must be listed in ascending order, each once")]
    InvalidPartOrder,
    /// A part other than the last is too small.
    #[error("part {0} is not the last and has fewer than {S3_PART_BYTES_MIN} bytes")]
    PartTooSmall(u32),
}

impl S3Refusal {
    /// Returns how a native client should react.
    #[must_use]
    pub const fn kind(self) -> Kind {
        match self {
            Self::Locked => Kind::Denied,
            Self::LockNotEnabled | Self::LockNeedsVersioning | Self::SourceChanged => {
                Kind::Conflict
            }
            Self::PreconditionFailed => Kind::Precondition,
            Self::NoVersion | Self::DeleteMarker | Self::NoUpload => Kind::NotFound,
            Self::TooManyUploads => Kind::Full,
            Self::InvalidPart(_) | Self::InvalidPartOrder | Self::PartTooSmall(_) => Kind::Invalid,
        }
    }
}

impl From<S3Refusal> for Refusal {
    fn from(refusal: S3Refusal) -> Self {
        Self::S3(refusal)
    }
}
