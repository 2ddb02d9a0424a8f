//! The rule for one file or folder: which side has changed since the base, and what follows from that.

use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::{Cid, Codec};

use super::base::{Base, LocalFile, NEVER_SYNCED, ObjectKind, RemoteObject};
use crate::direction::{Direction, Presence, Target, Verdict};

impl Target {
    pub const fn other(self) -> Self {
        match self {
            Self::Local => Self::Remote,
            Self::Remote => Self::Local,
        }
    }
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
        /// The version of the object at `from`, in a remote move.
        version: u64,
        /// `None` for a new file that moves with its folder.
        base: Option<Box<Base>>,
    },
    /// Rename the file to a conflict copy. The next round syncs both names.
    SetAside(Target),
}

impl FileAction {
    pub const fn target(&self) -> Option<Target> {
        match self {
            Self::Record => None,
            Self::Copy(target)
            | Self::Relabel(target)
            | Self::Delete(target)
            | Self::SetAside(target)
            | Self::Move { target, .. } => Some(*target),
        }
    }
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

impl FolderAction {
    pub const fn is_removal(&self) -> bool {
        matches!(self, Self::RemoveDirectory | Self::RemoveMarker { .. })
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub struct FileState {
    pub local: Option<LocalFile>,
    pub local_cid: Option<Cid>,
    /// Whether the local file is a symlink.
    pub is_symlink: bool,
    pub remote: Option<RemoteObject>,
    pub base: Option<Base>,
    /// Whether the bytes are equal although the CIDs differ.
    pub is_equal: Option<bool>,
    /// Whether the path must be left for a later round.
    pub is_paused: bool,
    /// Whether a rename to or from this path must be a copy and a deletion.
    pub refuses_move: bool,
    /// Whether the round disregards a local file that has taken this name, or a move's old name.
    pub is_vacated: bool,
    /// Whether a deletion may not wait for a possible new name, because its group or a rename needs it.
    pub is_urgent: bool,
    /// Whether the cluster must refuse the write if this late edit would gain readers.
    pub is_guarded: bool,
    /// Whether no machine of the cluster has the content of a conflicting object, and none is offline.
    pub is_remote_lost: bool,
    /// The side that gets a copy even if it has the content.
    pub forced: Option<Target>,
    /// What an upload stores as [`RemoteObject::seal`]. It is set for the members of a group.
    pub seal: Option<u64>,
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
    /// Whether an attempt to rename a directory to this path has failed.
    pub refuses_move: bool,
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

    /// Returns the content that a copy to `target` reads, and whether it is a symlink's.
    fn source_towards(&self, target: Target) -> Option<(Cid, bool)> {
        Some((self.cid_towards(target)?, self.is_symlink_towards(target)))
    }

    pub(super) fn is_symlink_towards(&self, target: Target) -> bool {
        match target {
            Target::Local => self.remote.is_some_and(|remote| remote.is_symlink()),
            Target::Remote => self.is_symlink,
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

    fn is_edited(&self, side: Target) -> bool {
        self.base.is_none_or(|base| {
            Some((base.cid(side), base.is_symlink)) != self.source_towards(side.other())
        })
    }

    fn has_equal_content(&self) -> bool {
        self.source_towards(Target::Remote) == self.source_towards(Target::Local)
            || self.is_equal == Some(true)
    }

    /// Whether one side lacks the file or may have other content.
    pub fn differs(&self) -> bool {
        self.local.is_some() != self.remote.is_some()
            || (!self.has_equal_content()
                && (self.is_edited(Target::Local) || self.is_edited(Target::Remote)))
    }

    /// Whether this side has created, edited or deleted the file, and the other has not done the same.
    pub fn has_changed(&self, side: Target) -> bool {
        let base = self
            .base
            .filter(|it| !it.was_ignored || (self.local.is_some() && self.remote.is_some()));
        self.differs()
            && base.map(|base| (base.cid(side), base.is_symlink))
                != self.source_towards(side.other())
    }

    /// Returns a base by which `side` is unchanged, so that it follows the other side.
    pub fn base_that_overrules(&self, side: Target) -> Option<Base> {
        let (cid, is_symlink) = self.source_towards(side.other())?;
        let (local, remote_modified, executable) = match side {
            Target::Local => (self.local?, NEVER_SYNCED, self.local?.executable),
            Target::Remote => {
                (LocalFile::default(), self.remote?.modified, self.remote?.executable())
            }
        };
        let executable = executable.unwrap_or(false);
        Some(Base {
            local,
            local_cid: cid,
            remote_cid: cid,
            remote_modified,
            executable,
            was_ignored: false,
            version: self.remote.filter(|_| side == Target::Remote).map_or(0, |it| it.version),
            is_symlink,
        })
    }

    /// Whether two edits may have produced the same bytes in different chunks.
    pub(super) fn needs_comparison(&self) -> bool {
        let (Some(local), Some(cid), Some(remote)) = (self.local, self.local_cid, self.remote)
        else {
            return false;
        };
        self.is_equal.is_none()
            && !self.is_remote_lost
            && self.is_edited(Target::Local)
            && self.is_edited(Target::Remote)
            && !self.is_symlink
            && !remote.is_symlink()
            && local.size == remote.size
            && cid != remote.cid
            && [cid, remote.cid].iter().any(|cid| cid.codec() != Codec::Raw)
    }

    /// Returns what this file needs, without regard to other paths.
    pub fn wanted(&self, bugs: Bugs) -> Option<FileAction> {
        if let Some(target) = self.forced {
            return Some(FileAction::Copy(target));
        }
        // Against a deletion, a new time or executable bit counts as a change too.
        let deletable =
            self.base.filter(|base| !base.was_ignored && base.executable == self.executable());
        let local_changed = self.local.map(|local| {
            let keeps_labels = deletable.is_some_and(|base| local.modified == base.local.modified);
            self.is_edited(Target::Local) || (self.remote.is_none() && !keeps_labels)
        });
        let remote_changed = self.remote.map(|remote| match self.local {
            Some(_) => self.is_edited(Target::Remote),
            None => !deletable.is_some_and(|it| {
                (it.describes(&remote) && !self.is_edited(Target::Remote))
                    || bugs.has(Bug::DeletionBeatsEdit)
            }),
        });
        let [local, remote] = [local_changed, remote_changed].map(|changed| match changed {
            None => Presence::Absent,
            Some(false) => Presence::Unchanged,
            Some(true) => Presence::Changed,
        });
        match Direction::Both.decide(local, remote, self.has_equal_content()) {
            Verdict::Copy(target) => Some(FileAction::Copy(target)),
            Verdict::Delete(target) => Some(FileAction::Delete(target)),
            Verdict::Conflict if self.is_remote_lost => Some(FileAction::Copy(Target::Remote)),
            Verdict::Conflict => Some(FileAction::SetAside(Target::Local)),
            Verdict::Agree => match self.local.zip(self.remote) {
                Some((local, remote)) => self.wanted_for_equal_content(local, remote),
                None => self.base.map(|_| FileAction::Record),
            },
        }
    }

    fn wanted_for_equal_content(
        &self,
        local: LocalFile,
        remote: RemoteObject,
    ) -> Option<FileAction> {
        let executable = self.executable();
        // A symlink has no labels that sync. The file of a confined one must not replace it.
        let has_labels = remote.kind == ObjectKind::File;
        if remote.is_lost && remote.kind != ObjectKind::ConfinedSymlink {
            Some(FileAction::Copy(Target::Remote))
        } else if has_labels
            && (self.time_to_pull().is_some() || local.executable == Some(!executable))
        {
            Some(FileAction::Relabel(Target::Local))
        } else if has_labels
            && (self.time_to_push().is_some() || remote.executable().unwrap_or(false) != executable)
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

    /// Whether the directory is not the one that was synced at this path.
    pub fn is_replaced(&self) -> bool {
        self.id.zip(self.base_id).is_some_and(|(now, then)| now != then)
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
