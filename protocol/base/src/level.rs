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
    /// Shoal 0.1. Metadata without a stored level is at this one.
    pub const RELEASED: Self = Self(1);
    /// Adds restricted users, grants, token expiry, the audit log and disaster recovery.
    pub const ACCESS_CONTROL: Self = Self(2);
    /// Adds cluster time, moves that keep history, immutable locked versions, user quotas,
    /// storage classes, bucket policies, websites and server-side encryption.
    pub const DATA_SAFETY: Self = Self(3);
    /// Adds bounds on the work of a command, and history and links that follow a file.
    pub const FILES: Self = Self(4);
    /// Adds the settings and formats that protect files from failing disks and lost sites.
    pub const RESILIENCE: Self = Self(5);
    /// Adds the records behind findings, such as unconfirmed accounts and adopted copies.
    pub const EVIDENCE: Self = Self(6);
    /// The highest level that this build supports.
    pub const LATEST: Self = Self::EVIDENCE;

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
