//! The feature level, which lets peers of different builds share one Raft log.
//!
//! A peer stops on a command that it cannot decode, and diverges if it applies one differently. New
//! commands, semantics and encodings therefore wait for a level that every member supports.

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::error::{Fault, Kind};

/// The set of commands and formats that a cluster uses. It only ever increases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// The level to which every cluster raises itself. No peer proposes other commands below it, so
    /// only the state machine, which replays old logs, knows the lower levels.
    pub const FLOOR: Self = Self(7);
    /// The highest level that this build supports. Above the floor, only an operator raises it.
    pub const LATEST: Self = Self(8);
    /// New buckets are private, credentials can have a scope and end with their source, and the
    /// first publication needs an audience.
    pub const PRIVATE_DEFAULTS: Self = Self(8);
    /// A restore to an earlier time follows the order of the log.
    pub const REWIND: Self = Self(8);
    /// The cluster records a folder operation and finishes it.
    pub const FOLDER_OPERATIONS: Self = Self(8);
    /// Adds lasting publications of files, and follows that delete or are waited for.
    pub const MIRRORS: Self = Self(8);

    /// Checks that a cluster at this level can use a feature of level `required`.
    ///
    /// # Errors
    /// [`Kind::Conflict`], with the steps to upgrade.
    pub fn require(self, required: Self) -> Result<(), Fault> {
        if self >= required {
            return Ok(());
        }
        let detail = format!(
            "this needs feature level {required}, but the cluster is at level {self}; install the \
             current version on every peer, then run `shoal cluster upgrade`"
        );
        Err(Fault::new(Kind::Conflict, detail))
    }

    /// Checks that this build can work with data at this level.
    ///
    /// # Errors
    /// [`UnsupportedLevel`] if the level is newer than the build.
    pub fn check_supported(self) -> Result<(), UnsupportedLevel> {
        if self <= Self::LATEST { Ok(()) } else { Err(UnsupportedLevel(self)) }
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Data was written at a level that this build does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "feature level {0} is newer than this build, which supports up to level {latest}; install a newer version of Shoal",
    latest = FeatureLevel::LATEST
)]
pub struct UnsupportedLevel(pub FeatureLevel);
