//! The records of S3 multipart uploads. Each part is stored as a separate file DAG, and the
//! finished object reuses the parts' leaves.

use bytes::Bytes;
use protocol_base::format::{FormatError, decode, encode};
use protocol_base::limits::{BLOCK_BYTES_MAX, S3_PART_BYTES_MIN};
use protocol_base::{Cid, OwnerId, WallTime};
use serde::{Deserialize, Serialize};

use super::{Algorithm, Checksum, ChecksumType, NewObject, S3Refusal};
use crate::metadata::name::{ObjectKey, UserName};

/// An unfinished multipart upload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Multipart {
    /// The log index that created it.
    pub id: u64,
    /// The key of the future object.
    pub key: ObjectKey,
    /// The user who created it.
    pub initiator: UserName,
    /// When it was created.
    pub initiated: WallTime,
    /// The metadata of the future object.
    pub object: NewObject,
    /// The checksum that every part and the object get.
    pub checksum: Option<(Algorithm, ChecksumType)>,
    /// The total size of its parts.
    pub bytes: u64,
}

/// Totals of a bucket's unfinished uploads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct Pending {
    pub(in crate::metadata) uploads: u32,
    pub(in crate::metadata) bytes: u64,
}

/// An uploaded part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// Its number, from 1.
    pub number: u32,
    /// The root of its DAG.
    pub root: Cid,
    /// Its size in bytes.
    pub size: u64,
    /// The owner of its blocks.
    pub upload: OwnerId,
    /// Its MD5, which is its ETag.
    pub md5: [u8; 16],
    /// Its checksum.
    pub checksum: Option<Checksum>,
    /// When it was committed. The state machine sets this.
    pub modified: WallTime,
}

/// A part as the client names it on completion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedPart {
    /// Its number.
    pub number: u32,
    /// Its unquoted ETag.
    pub etag: String,
    /// Its checksum, if the client gave one.
    pub checksum: Option<Checksum>,
}

/// Selects the `listed` parts from `stored`, which must be sorted by part number.
///
/// # Errors
/// Fails if the list is not ascending, or names a part that is missing, different or too small.
pub fn select_parts(stored: &[Part], listed: &[ListedPart]) -> Result<Vec<Part>, S3Refusal> {
    if !listed.is_sorted_by(|first, second| first.number < second.number) {
        return Err(S3Refusal::InvalidPartOrder);
    }
    let find = |listed: &ListedPart| {
        let index = stored.binary_search_by_key(&listed.number, |part| part.number).ok();
        let part = index.and_then(|index| stored.get(index)).filter(|part| {
            hex::encode(part.md5).eq_ignore_ascii_case(&listed.etag)
                && (listed.checksum.is_none() || listed.checksum == part.checksum)
        });
        part.cloned().ok_or(S3Refusal::InvalidPart(listed.number))
    };
    let parts = listed.iter().map(find).collect::<Result<Vec<Part>, _>>()?;
    match parts.iter().rev().skip(1).rfind(|part| part.size < S3_PART_BYTES_MIN) {
        Some(small) => Err(S3Refusal::PartTooSmall(small.number)),
        None => Ok(parts),
    }
}

/// The details of a part that are kept after the upload completes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartSummary {
    /// Its size in bytes.
    pub size: u64,
    /// Its checksum.
    pub checksum: Option<Checksum>,
}

/// The parts of a finished object, in order. It is too large for a command, so it is a block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest(pub Vec<PartSummary>);

impl Manifest {
    /// Returns the block.
    ///
    /// # Errors
    /// [`FormatError::TooLong`] if it exceeds the largest block.
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        encode("a part list", self, BLOCK_BYTES_MAX as usize)
    }

    /// Parses the block.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        decode("a part list", bytes, BLOCK_BYTES_MAX as usize)
    }
}
