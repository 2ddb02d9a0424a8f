//! What a two-way sync knows about a file: on each side, and when both sides last agreed.
//!
//! Times are Unix nanoseconds. They are compared only for equality, so no clock orders two changes.

use protocol_base::Cid;
use serde::{Deserialize, Serialize};

use super::Target;

/// The remote time of a base whose local content was never uploaded.
pub(super) const NEVER_SYNCED: Option<i64> = Some(i64::MIN);

/// The metadata of a local file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalFile {
    pub size: u64,
    pub modified: i64,
    /// `None` if the file system has no executable bit.
    pub executable: Option<bool>,
    /// Identifies the file across renames, if the file system can.
    pub id: Option<u64>,
    /// A hash of the attributes that a write changes.
    pub stamp: u64,
    /// Whether every later write changes the stamp. A write in the same timestamp tick does not.
    pub is_conclusive: bool,
}

/// What an object becomes on this computer. The content of a symlink is its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    File,
    Symlink,
    /// A symlink that must not be followed here, and so becomes a regular file. Listings have none:
    /// the engine decides it for the planner's view.
    ConfinedSymlink,
}

/// The current version of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemoteObject {
    pub kind: ObjectKind,
    pub cid: Cid,
    pub size: u64,
    pub version: u64,
    /// The file's modification time, if the writer stored one.
    pub modified: Option<i64>,
    /// When the cluster stored this version.
    pub written: i64,
    pub mode: Option<u32>,
    /// Whether the cluster cannot read the content.
    pub is_lost: bool,
    /// Why the object cannot become a file.
    pub obstacle: Option<&'static str>,
    /// What the writer stored to tell whether the object's [group](super::groups) is complete.
    pub seal: Option<u64>,
}

/// A file when both sides last agreed. Each side is compared with its own values, because other
/// clients chunk content differently and some file systems round times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Base {
    pub local: LocalFile,
    pub local_cid: Cid,
    pub remote_cid: Cid,
    pub remote_modified: Option<i64>,
    pub executable: bool,
    /// Whether the path has been ignored or skipped since. Its absence is then not a deletion.
    pub was_ignored: bool,
    /// The object's version, by which the cluster finds the file after a move. Zero if it is unknown,
    /// as in the state of an older client. The ledger stores it in a record of its own.
    #[serde(skip)]
    pub version: u64,
    /// Whether the local file is a symlink. The ledger stores this in a record of its own too.
    #[serde(skip)]
    pub is_symlink: bool,
}

/// How version 0.4 counted the deletions of a burst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletionCount {
    /// Files deleted since the folder was last quiet.
    pub recent: usize,
    /// Deletions that the user has confirmed and that have not happened yet.
    pub confirmed: usize,
}

impl LocalFile {
    /// Whether a file that now has the metadata `now` must still have the same content.
    pub const fn vouches_for(&self, now: &Self) -> bool {
        self.is_conclusive && self.stamp == now.stamp
    }
}

impl RemoteObject {
    pub const fn is_symlink(&self) -> bool {
        matches!(self.kind, ObjectKind::Symlink)
    }

    pub fn executable(&self) -> Option<bool> {
        self.mode.map(|mode| mode & 0o100 != 0)
    }
}

impl Base {
    pub const fn new(
        local: LocalFile,
        local_cid: Cid,
        remote: &RemoteObject,
        executable: bool,
    ) -> Self {
        Self {
            local,
            local_cid,
            remote_cid: remote.cid,
            remote_modified: remote.modified,
            executable,
            was_ignored: false,
            version: remote.version,
            is_symlink: remote.is_symlink(),
        }
    }

    pub const fn cid(&self, side: Target) -> Cid {
        match side {
            Target::Local => self.local_cid,
            Target::Remote => self.remote_cid,
        }
    }

    /// Whether the bucket has had the local content.
    pub fn is_synced(&self) -> bool {
        self.remote_modified != NEVER_SYNCED
    }

    /// Makes the next round read the file again.
    pub const fn unverified(mut self) -> Self {
        self.local.is_conclusive = false;
        self
    }

    /// Whether the object is still this version. Another file can have equal content.
    pub fn is_current(&self, remote: &RemoteObject) -> bool {
        remote.cid == self.remote_cid && [0, remote.version].contains(&self.version)
    }

    /// Whether the object has this content and modification time.
    pub fn describes(&self, remote: &RemoteObject) -> bool {
        remote.cid == self.remote_cid && remote.modified == self.remote_modified
    }
}
