//! The rule for one file or folder: which side has changed since the base, and what follows from that.

use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::{Cid, Codec};

use super::base::{Base, LocalFile, RemoteObject};

/// The side that an action changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    Local,
    Remote,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileAction {
    /// Both sides agree, so only the base changes.
    Record,
    Copy(Target),
    /// Set the modification time and the executable bit.
    Relabel(Target),
    Delete(Target),
    /// Give this path to a file that has another name.
    Move {
        target: Target,
        from: String,
        base: Box<Base>,
    },
    /// Rename the file to a conflict copy. The next round syncs both names.
    SetAside(Target),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FolderAction {
    /// Record whether both sides have the folder, or neither.
    Record(bool),
    Create(Target),
    /// Remove the local directory if it is empty.
    RemoveDirectory,
    RemoveMarker {
        version: u64,
    },
    /// Rename a local directory whose name the file system treats as the same.
    Respell {
        from: String,
    },
}

#[derive(Clone, Copy, Debug, Default)]
pub struct FileState {
    pub local: Option<LocalFile>,
    pub local_cid: Option<Cid>,
    pub remote: Option<RemoteObject>,
    pub base: Option<Base>,
    /// Whether the bytes are equal although the CIDs differ.
    pub is_equal: Option<bool>,
    /// Whether the path must be left for a later round.
    pub is_paused: bool,
    /// Whether an attempt to move a file to this path has failed.
    pub refuses_move: bool,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct FolderState {
    pub is_local: bool,
    /// Whether the local directory has nothing that syncs.
    pub is_empty: bool,
    /// Whether the bucket has the folder's marker or an object below it.
    pub is_remote: bool,
    /// The version of the marker, an empty object whose key ends in a slash.
    pub marker: Option<u64>,
    pub has_base: bool,
    /// Identifies the local directory across renames, if the file system can.
    pub id: Option<u64>,
    /// The identity of the directory that was last synced at this path.
    pub base_id: Option<u64>,
    /// Whether the folder holds something that the sync may not remove.
    pub is_pinned: bool,
    pub is_paused: bool,
}

impl FileState {
    pub const fn exists(&self, side: Target) -> bool {
        match side {
            Target::Local => self.local.is_some(),
            Target::Remote => self.remote.is_some(),
        }
    }

    /// Returns the size of the file that a copy to `target` reads.
    pub(crate) fn size_towards(&self, target: Target) -> u64 {
        match target {
            Target::Local => self.remote.map_or(0, |remote| remote.size),
            Target::Remote => self.local.map_or(0, |local| local.size),
        }
    }

    /// Returns the content that a copy to `target` reads.
    pub fn cid_towards(&self, target: Target) -> Option<Cid> {
        match target {
            Target::Local => self.remote.map(|remote| remote.cid),
            Target::Remote => self.local_cid,
        }
    }

    /// Returns the executable bit that both sides should have.
    pub fn executable(&self) -> bool {
        let old = self.base.is_some_and(|base| base.executable);
        let local = self.local.and_then(|local| local.executable);
        let remote = self.remote.and_then(|remote| remote.executable());
        let either_side_changed = local == Some(!old) || remote == Some(!old);
        if either_side_changed { !old } else { old }
    }

    /// Returns the remote modification time, if the local file should take it.
    pub fn time_to_pull(&self) -> Option<i64> {
        let time = self.remote?.modified?;
        let is_new = self.base.is_none_or(|base| base.remote_modified != Some(time));
        (is_new && time != self.local?.modified).then_some(time)
    }

    /// Returns the local modification time, if the object should take it.
    pub fn time_to_push(&self) -> Option<i64> {
        let time = self.local?.modified;
        (time != self.base?.local.modified && Some(time) != self.remote?.modified).then_some(time)
    }

    /// Returns the base to record if both sides agree.
    pub fn agreement(&self) -> Option<Base> {
        Some(Base::new(self.local?, self.local_cid?, &self.remote?, self.executable()))
    }

    fn is_edited_locally(&self) -> bool {
        self.base.is_none_or(|base| Some(base.local_cid) != self.local_cid)
    }

    fn is_edited_remotely(&self) -> bool {
        self.base.is_none_or(|base| Some(base.remote_cid) != self.cid_towards(Target::Local))
    }

    /// Whether two edits may have produced the same bytes in different chunks.
    pub(super) fn needs_comparison(&self) -> bool {
        let (Some(local), Some(cid), Some(remote)) = (self.local, self.local_cid, self.remote)
        else {
            return false;
        };
        self.is_equal.is_none()
            && self.is_edited_locally()
            && self.is_edited_remotely()
            && local.size == remote.size
            && cid != remote.cid
            && [cid, remote.cid].iter().any(|cid| cid.codec() != Codec::Raw)
    }

    /// Returns what this file needs, without regard to other paths.
    pub fn wanted(&self, bugs: Bugs) -> Option<FileAction> {
        let deletable =
            self.base.filter(|base| !base.was_ignored && base.executable == self.executable());
        Some(match (self.local, self.remote) {
            (None, None) => self.base.map(|_| FileAction::Record)?,
            (Some(local), None) => match deletable {
                Some(base)
                    if !self.is_edited_locally() && local.modified == base.local.modified =>
                {
                    FileAction::Delete(Target::Local)
                }
                _ => FileAction::Copy(Target::Remote),
            },
            (None, Some(remote)) => match deletable {
                Some(base) if base.describes(&remote) || bugs.has(Bug::DeletionBeatsEdit) => {
                    FileAction::Delete(Target::Remote)
                }
                _ => FileAction::Copy(Target::Local),
            },
            (Some(local), Some(remote)) => {
                let is_equal = self.local_cid == Some(remote.cid) || self.is_equal == Some(true);
                match (self.is_edited_locally(), self.is_edited_remotely()) {
                    (true, false) if !is_equal => FileAction::Copy(Target::Remote),
                    (false, true) if !is_equal => FileAction::Copy(Target::Local),
                    (true, true) if !is_equal => FileAction::SetAside(Target::Local),
                    _ => self.wanted_for_equal_content(local, remote)?,
                }
            }
        })
    }

    fn wanted_for_equal_content(
        &self,
        local: LocalFile,
        remote: RemoteObject,
    ) -> Option<FileAction> {
        let executable = self.executable();
        if remote.is_lost {
            Some(FileAction::Copy(Target::Remote))
        } else if self.time_to_pull().is_some() || local.executable == Some(!executable) {
            Some(FileAction::Relabel(Target::Local))
        } else if self.time_to_push().is_some()
            || remote.executable().unwrap_or(false) != executable
        {
            Some(FileAction::Relabel(Target::Remote))
        } else {
            (self.base != self.agreement()).then_some(FileAction::Record)
        }
    }
}

impl FolderState {
    pub const fn exists(&self, side: Target) -> bool {
        match side {
            Target::Local => self.is_local,
            Target::Remote => self.is_remote,
        }
    }

    /// Whether the folder remains after the sync. `has_content` says that something in it does.
    pub(super) const fn remains(&self, has_content: bool) -> bool {
        match (self.is_local, self.is_remote) {
            (true, true) => true,
            (false, false) => false,
            _ => has_content || !self.has_base,
        }
    }

    pub fn wanted(&self, has_content: bool) -> Option<FolderAction> {
        if !self.remains(has_content) {
            return match self.marker {
                _ if self.is_local => Some(FolderAction::RemoveDirectory),
                Some(version) => Some(FolderAction::RemoveMarker { version }),
                None => (self.has_base && !self.is_remote).then_some(FolderAction::Record(false)),
            };
        }
        if !self.is_local {
            Some(FolderAction::Create(Target::Local))
        } else if self.is_empty && !has_content && self.marker.is_none() {
            Some(FolderAction::Create(Target::Remote))
        } else {
            (self.is_remote && !self.has_base).then_some(FolderAction::Record(true))
        }
    }
}
