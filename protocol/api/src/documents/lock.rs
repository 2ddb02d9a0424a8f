//! Versioning and object lock as documents.

use protocol_metadata::metadata::s3::{
    BucketConfig, DefaultRetention, Period, RetentionMode, Versioning,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Result, malformed, rejection};

const ENABLED: &str = "Enabled";
const SUSPENDED: &str = "Suspended";

/// A bucket's S3 versioning.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct VersioningDocument {
    /// `Enabled` or `Suspended`.
    pub status: String,
    /// Only `Disabled` is accepted.
    #[serde(rename = "MFADelete", skip_serializing_if = "Option::is_none")]
    pub mfa_delete: Option<String>,
}

impl VersioningDocument {
    /// Describes a bucket's mode, if versioning was ever configured.
    #[must_use]
    pub fn of(versioning: Versioning) -> Option<Self> {
        let status = if versioning == Versioning::Enabled { ENABLED } else { SUSPENDED };
        versioning.is_configured().then(|| Self { status: status.to_owned(), mfa_delete: None })
    }

    /// Returns whether it enables versioning.
    pub fn is_enabled(&self) -> Result<bool> {
        if self.mfa_delete.as_ref().is_some_and(|mfa| mfa != "Disabled") {
            return Err(rejection("NotImplemented", "MFA delete is not supported"));
        }
        match self.status.as_str() {
            ENABLED => Ok(true),
            SUSPENDED => Ok(false),
            _ => Err(malformed("Status must be Enabled or Suspended")),
        }
    }
}

/// A bucket's object lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct ObjectLockDocument {
    /// Always `Enabled`, because object lock cannot be turned off.
    pub object_lock_enabled: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<ObjectLockRule>,
}

/// What applies to new versions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct ObjectLockRule {
    pub default_retention: DefaultRetentionDocument,
}

/// The retention of new versions that specify none, in either days or years.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct DefaultRetentionDocument {
    /// `GOVERNANCE` or `COMPLIANCE`.
    pub mode: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub days: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub years: Option<i32>,
}

impl ObjectLockDocument {
    /// Describes a bucket's object lock, if it is enabled.
    #[must_use]
    pub fn of(config: &BucketConfig) -> Option<Self> {
        let rule = config.default_retention.map(|DefaultRetention { mode, period }| {
            let (days, years) = match period {
                Period::Days(days) => (Some(days.into()), None),
                Period::Years(years) => (None, Some(years.into())),
            };
            let mode = mode_name(mode).to_owned();
            ObjectLockRule { default_retention: DefaultRetentionDocument { mode, days, years } }
        });
        config.object_lock.then(|| Self { object_lock_enabled: ENABLED.to_owned(), rule })
    }

    /// Returns the default retention to store.
    pub fn into_retention(self) -> Result<Option<DefaultRetention>> {
        if self.object_lock_enabled != ENABLED {
            return Err(malformed("ObjectLockEnabled must be Enabled"));
        }
        let Some(rule) = self.rule else { return Ok(None) };
        let DefaultRetentionDocument { mode, days, years } = rule.default_retention;
        let within = |number: i32, max: u16| {
            u16::try_from(number).ok().filter(|number| (1..=max).contains(number)).ok_or_else(
                || {
                    let message = "the retention period must be from one day to 100 years";
                    rejection("InvalidRetentionPeriod", message)
                },
            )
        };
        let period = match (days, years) {
            (Some(days), None) => Period::Days(within(days, 36_500)?),
            (None, Some(years)) => Period::Years(within(years, 100)?),
            _ => return Err(malformed("specify either Days or Years")),
        };
        let modes = [RetentionMode::Governance, RetentionMode::Compliance];
        let mode = modes.into_iter().find(|each| mode_name(*each) == mode);
        let mode = mode.ok_or_else(|| malformed("Mode must be GOVERNANCE or COMPLIANCE"))?;
        Ok(Some(DefaultRetention { mode, period }))
    }
}

const fn mode_name(mode: RetentionMode) -> &'static str {
    match mode {
        RetentionMode::Governance => "GOVERNANCE",
        RetentionMode::Compliance => "COMPLIANCE",
    }
}
