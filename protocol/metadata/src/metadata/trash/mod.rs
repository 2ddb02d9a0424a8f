//! Deleted objects, and the record of changes from which an object returns to an earlier time.
//!
//! Every function here fails only if the state cannot be read. None checks permissions.

pub mod activity;
mod deleted;
mod history;
pub mod late_edit;
pub mod lineage;
mod obstacle;
mod point;
pub mod renamed_folder;
pub(super) mod rows;
mod scan;
mod trail;

use protocol_base::limits::HISTORY_QUOTA_FACTOR;
use protocol_base::{Kind, WallTime};
use serde::{Deserialize, Serialize};

use super::name::{BucketName, ObjectKey, ObjectName};
use super::precondition::Precondition;
use super::source::{Source, SourceError};

pub use deleted::{Deleted, lacks_period, list, own_period, period, reused, short_periods};
pub use history::{
    RevertAction, RevertStep, came_from_outside, check_revertible, has_expired_history, plan,
    step_to,
};
pub use point::Point;
pub use scan::{Page, Scope};
pub use trail::version_with;

pub(super) use deleted::{deadline, has_only_grace, markers_and_content};
pub(super) use history::{Difference, Earlier, difference};
pub(super) use obstacle::{obstacle_to_time, obstacle_to_version};
pub(super) use scan::seek;

/// A command of feature level 3 or later. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TrashOp {
    /// Makes `version` current again, if only delete markers are newer.
    Undelete { name: ObjectName, version: u64 },
    /// Removes the versions of a deleted object, if `marker` is still the newest. Repeat it while
    /// [`super::Outcome::Purged`] reports more.
    Discard { name: ObjectName, marker: u64 },
    /// Gives an object the state that it had at a time, by adding a version or a delete marker.
    Revert { name: ObjectName, to: WallTime, precondition: Precondition },
    /// Removes the oldest records of changes. For the leader.
    ExpireHistory,
    /// Claims that a folder was renamed, after its last file has moved. From feature level 7.
    ReportRename { bucket: BucketName, from: ObjectKey, to: ObjectKey },
    /// Like [`Self::Revert`], to the [`Point`] that [`Point::resolve`] returns. From feature level 8.
    Rewind { name: ObjectName, to: WallTime, index: Option<u64>, precondition: Precondition },
}

impl TrashOp {
    /// Returns the object that the command returns to an earlier point, and that point.
    pub(super) fn destination(
        &self,
        source: &dyn Source,
    ) -> Result<Option<(&ObjectName, Point)>, SourceError> {
        Ok(match self {
            Self::Revert { name, to, .. } => Some((name, Point::from(*to))),
            Self::Rewind { name, to, index, .. } => {
                Some((name, Point::resolve(source, *to, *index)?))
            }
            Self::Undelete { .. }
            | Self::Discard { .. }
            | Self::ExpireHistory
            | Self::ReportRename { .. } => None,
        })
    }
}

/// Why a command for the trash was rejected. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum TrashRefusal {
    #[error(
        "bucket {0} is unversioned, so it removes deleted and replaced objects at once; enable S3 \
         versioning to keep them"
    )]
    Unversioned(BucketName),
    #[error(
        "bucket {0} has S3 versioning, so deleted objects stay until a lifecycle rule removes them; \
         set the period with `shoal bucket lifecycle`"
    )]
    Versioned(BucketName),
    #[error(
        "a restore to an earlier time could not be undone, because bucket {0} does not keep the \
         versions that it would replace; enable versioning or raise --keep-versions first"
    )]
    Irreversible(BucketName),
    #[error("the history of bucket {bucket} does not reach back to that time")]
    BeforeHistory { bucket: BucketName, start: WallTime },
    #[error("the version of that time is no longer retained")]
    NotRetained,
    #[error("the version of that time was moved to a name that you may not read")]
    MovedOutOfReach,
    #[error("the object has changed since the trash was listed")]
    Changed,
    /// The key of a file, or of a folder with its final slash. From feature level 4.
    #[error("a file and a folder would have the same name; rename or delete {0:?} first")]
    Obstructed(String),
    /// From feature level 5.
    #[error(
        "files, old versions and the trash together would exceed {HISTORY_QUOTA_FACTOR} times the \
         quota; the owner can empty the trash or remove old versions, and `shoal user quota` shows \
         them how"
    )]
    HistoryFull,
    /// From feature level 6.
    #[error("the edited file was moved or deleted, and the edit could reach new readers here")]
    NewReaders,
}

impl TrashRefusal {
    pub(super) const fn kind(&self) -> Kind {
        match self {
            Self::Unversioned(_) | Self::Versioned(_) | Self::Irreversible(_) => Kind::Conflict,
            Self::BeforeHistory { .. } | Self::NotRetained => Kind::NotFound,
            Self::MovedOutOfReach => Kind::Denied,
            Self::Obstructed(_) => Kind::Conflict,
            Self::HistoryFull => Kind::Full,
            Self::Changed | Self::NewReaders => Kind::Precondition,
        }
    }
}
