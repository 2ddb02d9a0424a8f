//! The S3 settings of a bucket that object requests depend on.

use protocol_base::WallTime;
use serde::{Deserialize, Serialize};

use super::{DAY_MS, Retention, RetentionMode};
use crate::metadata::name::Label;

/// What a write or a delete does to a key's earlier versions, through either API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Versioning {
    /// A write keeps earlier versions. A delete purges them after the grace period.
    #[default]
    Native,
    /// A key has only one version, which a write replaces and a delete removes.
    Unversioned,
    /// Earlier versions are kept. A delete only adds a marker.
    Enabled,
    /// A write or a delete replaces the version with the null id and keeps the others.
    Suspended,
}

impl Versioning {
    /// Returns whether versioning was ever configured, so that S3 responses carry version ids.
    #[must_use]
    pub const fn is_configured(self) -> bool {
        matches!(self, Self::Enabled | Self::Suspended)
    }
}

/// The length of a default retention period.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Period {
    /// Days.
    Days(u16),
    /// Years of 365.25 days, rounded up to a whole day.
    Years(u16),
}

/// The retention of new versions that specify none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DefaultRetention {
    /// Who can lift it.
    pub mode: RetentionMode,
    /// How long it lasts.
    pub period: Period,
}

impl DefaultRetention {
    /// Returns the retention of a version that is written at `now`.
    #[must_use]
    pub fn starting(self, now: WallTime) -> Retention {
        let days = match self.period {
            Period::Days(days) => u64::from(days),
            Period::Years(years) => (u64::from(years) * 1461).div_ceil(4),
        };
        Retention { mode: self.mode, until: now.after_millis(days * DAY_MS) }
    }
}

/// The side record of a bucket. A bucket without one has the defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketConfig {
    /// The bucket's mode.
    pub versioning: Versioning,
    /// Whether versions can be locked. This cannot be undone, and keeps versioning enabled.
    pub object_lock: bool,
    /// The retention of new versions.
    pub default_retention: Option<DefaultRetention>,
    /// Whether anonymous S3 requests may list the bucket.
    pub public_read: bool,
    /// The region that the bucket's creator named, or empty. It does not affect placement.
    pub location: Label,
}
