//! Folder operations: the cluster moves, copies, deletes, restores or purges every file of a folder.
//!
//! [`FolderOp::Begin`] records an operation. The leader then proposes [`FolderOp::Step`] until the
//! record says that it has ended. Each step handles the file at the record's cursor, with the ordinary
//! command for one file and the rights of the user who began it. A step names no file, so a repeated
//! step, or one from a new leader, simply continues.
//!
//! The queries fail only if the state cannot be read, and check no permissions.

pub mod plan;
pub mod record;

use protocol_base::Kind;
use protocol_base::limits::{FOLDER_OPERATIONS_MAX, KEY_BYTES_MAX, USER_FOLDER_OPERATIONS_MAX};
use serde::{Deserialize, Serialize};

use super::command::Op;
pub use super::follows::Folder;
use super::name::{ContentType, Tags, UserName};
use super::refusal::Refusal;

/// A command of feature level 8. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FolderOp {
    /// Records an operation, and gives its id. `files` is the proposer's count, for progress.
    Begin { request: Box<FolderRequest>, files: u64 },
    /// Advances an operation by at most one file or share. For the leader.
    Step { id: u64 },
    /// Ends an operation before its next file. For its user and administrators.
    Stop { id: u64 },
}

impl From<FolderOp> for Op {
    fn from(op: FolderOp) -> Self {
        Self::Folder(op)
    }
}

/// What to do, and with which files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderRequest {
    pub folder: Folder,
    pub action: FolderAction,
    /// Selects only the files whose newest version or delete marker this user wrote.
    pub owner: Option<UserName>,
    /// Selects only the files whose newest version or delete marker this operation wrote.
    pub written_by: Option<u64>,
    /// Whether a file that a drive locks after the operation began is refused.
    pub respects_locks: bool,
}

/// What happens to each file. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FolderAction {
    Move {
        to: Folder,
        merge: Merge,
    },
    /// The copies get these tags and this type, if they are given.
    Copy {
        to: Folder,
        merge: Merge,
        tags: Option<Tags>,
        content_type: Option<ContentType>,
    },
    Delete,
    /// Without `allows_new_readers`, a file stays in the trash if its name was shared since.
    Restore {
        allows_new_readers: bool,
    },
    /// Removes files from the trash for good.
    Purge,
}

/// What a move or copy does if its destination has files. No choice replaces a version that is newer
/// than the operation, and only [`Self::Never`] moves one. Variants are only appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Merge {
    /// The operation is refused.
    Never,
    /// A file whose new name is taken is refused.
    Keep,
    /// A file replaces the one that has its new name.
    Replace,
    /// Like [`Self::Replace`], but a file whose new name is free is refused.
    Update,
    /// Like [`Self::Replace`]. Once every file has arrived, the destination's other files are deleted.
    Overwrite,
}

impl FolderRequest {
    /// Selects all files of a folder.
    #[must_use]
    pub const fn new(folder: Folder, action: FolderAction) -> Self {
        Self { folder, action, owner: None, written_by: None, respects_locks: false }
    }

    /// Returns the destination of a move or copy.
    #[must_use]
    pub const fn destination(&self) -> Option<(&Folder, Merge)> {
        match &self.action {
            FolderAction::Move { to, merge } | FolderAction::Copy { to, merge, .. } => {
                Some((to, *merge))
            }
            FolderAction::Delete | FolderAction::Restore { .. } | FolderAction::Purge => None,
        }
    }

    /// Returns whether the selected files are in the trash.
    #[must_use]
    pub const fn is_in_trash(&self) -> bool {
        matches!(self.action, FolderAction::Restore { .. } | FolderAction::Purge)
    }

    /// Returns the deletion that ends a [`Merge::Overwrite`].
    #[must_use]
    pub fn leftovers(&self) -> Option<Self> {
        let (to, _) = self.destination().filter(|(_, merge)| *merge == Merge::Overwrite)?;
        let deletion = Self::new(to.clone(), FolderAction::Delete);
        Some(Self { respects_locks: self.respects_locks, ..deletion })
    }

    /// Returns whether the operation adds or removes files in a folder.
    #[must_use]
    pub fn changes(&self, folder: &Folder) -> bool {
        self.folders()
            .any(|(it, is_changed)| is_changed && it.overlaps(&folder.bucket, &folder.prefix))
    }

    /// Returns whether one of two operations changes a folder that the other uses.
    fn conflicts_with(&self, other: &Self) -> bool {
        self.folders().any(|(one, changes_one)| {
            other.folders().any(|(two, changes_two)| {
                (changes_one || changes_two) && one.overlaps(&two.bucket, &two.prefix)
            })
        })
    }

    /// Returns the folders that the operation uses, and whether it changes each.
    fn folders(&self) -> impl Iterator<Item = (&Folder, bool)> {
        let source = (&self.folder, !matches!(self.action, FolderAction::Copy { .. }));
        [source].into_iter().chain(self.destination().map(|(to, _)| (to, true)))
    }
}

/// Why an operation, or one of its files, was refused. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum FolderRefusal {
    #[error("a folder's name must be empty or end in a slash, and be shorter than a key can be")]
    InvalidName,
    #[error("the destination is the source or lies inside it")]
    IntoItself,
    #[error("{0} would get a name inside its own folder; use an intermediate name")]
    IntoSource(String),
    #[error("{0} already has files; choose another name, or merge the two folders")]
    WouldMerge(Folder),
    #[error("the new name of {0} would be longer than {KEY_BYTES_MAX} bytes")]
    NameTooLong(String),
    #[error("a file and a folder would have the same name; rename or delete {0:?} first")]
    Clash(String),
    #[error("another operation is using this folder; try again when it has ended")]
    Overlap,
    #[error(
        "too many folder operations are running ({USER_FOLDER_OPERATIONS_MAX} for each user, and \
         {FOLDER_OPERATIONS_MAX} in all); wait until one has ended"
    )]
    TooMany,
    #[error("there is no operation {0}")]
    NoOperation(u64),
    #[error("its bucket was removed and created again")]
    BucketReplaced,
    #[error("it was saved after the operation began")]
    Newer,
    #[error("its new name is taken")]
    Taken,
    #[error("no file has its new name")]
    Free,
    #[error("it is locked")]
    Locked,
    #[error(
        "it stays deleted, because its folder was linked, shared or published since; restore it by \
         name, or add --force"
    )]
    NewReaders,
    #[error("it has no version left")]
    NoVersion,
}

impl FolderRefusal {
    pub(super) const fn kind(&self) -> Kind {
        match self {
            Self::InvalidName | Self::IntoItself | Self::IntoSource(_) | Self::NameTooLong(_) => {
                Kind::Invalid
            }
            Self::Clash(_)
            | Self::Overlap
            | Self::BucketReplaced
            | Self::Locked
            | Self::NewReaders => Kind::Conflict,
            Self::TooMany => Kind::Busy,
            Self::NoOperation(_) | Self::NoVersion => Kind::NotFound,
            Self::WouldMerge(_) | Self::Newer | Self::Taken | Self::Free => Kind::Precondition,
        }
    }
}

impl From<FolderRefusal> for Refusal {
    fn from(refusal: FolderRefusal) -> Self {
        Self::Folder(refusal)
    }
}
