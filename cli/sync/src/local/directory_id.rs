//! Tells a directory from another one that has taken its path.

use std::fs::Metadata;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use cli_base::platform::{FileFacts, file_number, file_system_id};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct DirectoryId {
    file_system: u64,
    inode: u64,
    /// The creation time. It is needed because file systems reuse the inode numbers of deleted
    /// directories.
    pub(crate) created: Option<Duration>,
}

impl DirectoryId {
    pub(crate) fn of(path: &Path, metadata: &Metadata, file_system: u64) -> Self {
        let created = metadata.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        Self { file_system, inode: file_number(path, metadata), created }
    }

    /// Whether this directory was created after `old` on the same file system. A mount or a
    /// renumbered inode does not count.
    pub(crate) fn is_successor_of(self, old: Self) -> bool {
        self.file_system == old.file_system && old.created.is_some() && self.created > old.created
    }

    /// Returns an identity that also survives a renumbering of devices, if possible. A creation
    /// time with nanoseconds is unique without the file system's ID.
    pub(crate) fn persistent(path: &Path) -> Option<Self> {
        let metadata = path.metadata().ok()?;
        let id = Self::of(path, &metadata, 0);
        if id.created.is_some_and(|created| created.subsec_nanos() != 0) {
            return Some(id);
        }
        Some(Self {
            file_system: file_system_id(path).unwrap_or(FileFacts::of(&metadata).device),
            ..id
        })
    }
}
