//! HTTP API types for a peer's disks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The state of one blocks directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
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

/// Why a file system can lose acknowledged writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Weakness {
    Memory,
    Fuse,
    Network,
    NoJournal,
    /// A newer version reported a reason that this one lacks.
    #[serde(other)]
    Unknown,
}

impl Weakness {
    /// Returns the reason as a clause.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Memory => "it is in memory, so a reboot erases it",
            Self::Fuse => {
                "FUSE can ignore syncs; instead of pooling disks, list each in blocks-dir"
            }
            Self::Network => "its syncs and locks depend on a server",
            Self::NoJournal => "it has no journal, so a power cut can corrupt it",
            Self::Unknown => "that machine's log says why",
        }
    }
}

/// One of the directories that hold a peer's segment files, or its data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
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
    /// Identifies a blocks directory, whatever its path is. Null for the data directory.
    pub id: Option<String>,
    /// The errors that the peer has counted on it.
    pub errors: Option<DiskErrors>,
    /// The device number of its file system, which the peer's directories on that file system share.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device: Option<u64>,
    /// Why its file system can lose acknowledged writes. Omitted if no reason is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weakness: Option<Weakness>,
}

impl DiskStatus {
    /// Returns whether another directory of the same peer is on this one's file system.
    pub(crate) fn shares_file_system(&self, other: &Self) -> bool {
        self.path == other.path || (self.device.is_some() && self.device == other.device)
    }
}

/// The errors of a disk since it was added or its counts were acknowledged. Each bad block is in one count, once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct DiskErrors {
    /// Blocks whose read failed.
    pub read_errors: u64,
    /// Blocks that were read with the wrong content.
    pub corrupt_blocks: u64,
    /// Times that the running peer had to stop using the disk. Omitted if 0.
    #[serde(skip_serializing_if = "is_zero")]
    pub dropouts: u64,
    /// Synced blocks that were cut from their file. The files that are missing at one start count once. Omitted if 0.
    #[serde(skip_serializing_if = "is_zero")]
    pub lost_writes: u64,
}

impl DiskErrors {
    /// Adds the counts of `other`.
    pub const fn merge(&mut self, other: Self) {
        self.read_errors = self.read_errors.saturating_add(other.read_errors);
        self.corrupt_blocks = self.corrupt_blocks.saturating_add(other.corrupt_blocks);
        self.dropouts = self.dropouts.saturating_add(other.dropouts);
        self.lost_writes = self.lost_writes.saturating_add(other.lost_writes);
    }
}

const fn is_zero(count: &u64) -> bool {
    *count == 0
}
