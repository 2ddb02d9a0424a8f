//! HTTP API types for the disks that hold a peer's blocks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The state of one blocks directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum DiskState {
    /// It serves reads and accepts new blocks.
    Online,
    /// It serves reads, but has no room for new blocks.
    Full,
    /// Its blocks are moving to the peer's other disks.
    Draining,
    /// It is empty and can be removed.
    Drained,
    /// It returned an error, and is not used until the peer restarts.
    Failed,
    /// It was not available when the peer started.
    Missing,
    /// It serves reads, but could not be written when the peer started.
    ReadOnly = 7,
    /// It did not respond in time, or a newer version reported a state that this one lacks.
    #[default]
    #[serde(other)]
    Unknown = 6,
}

impl DiskState {
    /// Returns whether the peer runs without this disk and its blocks.
    #[must_use]
    pub const fn is_absent(self) -> bool {
        matches!(self, Self::Failed | Self::Missing)
    }

    /// Returns the name that JSON uses.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Online => "online",
            Self::Full => "full",
            Self::Draining => "draining",
            Self::Drained => "drained",
            Self::Failed => "failed",
            Self::Missing => "missing",
            Self::ReadOnly => "read_only",
            Self::Unknown => "unknown",
        }
    }
}

/// One of the directories that hold a peer's segment files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[non_exhaustive]
pub struct DiskStatus {
    /// The directory.
    pub path: String,
    /// Whether the peer can read and write it.
    pub state: DiskState,
    /// Why it is failed, missing or read-only.
    pub error: Option<String>,
    /// Bytes of segment files on it.
    pub used_bytes: u64,
    /// Free bytes on its file system. Directories on one file system each report an equal share.
    pub free_bytes: Option<u64>,
    /// Size of its file system in bytes, shared in the same way.
    pub total_bytes: Option<u64>,
    /// Identifies a blocks directory, whatever its path is. Null for the data directory, and from older peers.
    pub id: Option<String>,
    /// Null from older peers, which do not count errors.
    pub errors: Option<DiskErrors>,
}

/// The bad blocks of a disk since it was added or its counts were acknowledged. Each block is in one count, once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[non_exhaustive]
pub struct DiskErrors {
    /// Blocks whose read failed.
    pub read_errors: u64,
    /// Blocks that were read with the wrong content.
    pub corrupt_blocks: u64,
}
