//! Object lock: a bucket's configuration, retention periods and legal holds.

use protocol_api::documents::{self, DefaultRetentionDocument, ObjectLockDocument};
use protocol_metadata::metadata::s3::{
    Attributes, BucketChange, Retention, RetentionMode, S3Refusal, VersionChange,
};
use s3s::dto::*;

use crate::s3::call::Call;
use crate::s3::error::{Result, error};
use crate::s3::{describe, fields};

fn parse_mode(mode: Option<ObjectLockRetentionMode>) -> Result<RetentionMode> {
    let mode = mode.and_then(|mode| describe::retention_mode(mode.as_str()));
    mode.ok_or_else(|| error!(MalformedXML, "Mode must be GOVERNANCE or COMPLIANCE"))
}

fn mode_of(mode: RetentionMode) -> ObjectLockRetentionMode {
    ObjectLockRetentionMode::from_static(describe::mode_name(mode))
}

pub(in crate::s3) async fn configuration(
    call: &Call,
    _: GetObjectLockConfigurationInput,
) -> Result<GetObjectLockConfigurationOutput> {
    let document = ObjectLockDocument::of(&call.open().await?.config).ok_or_else(|| {
        error!(ObjectLockConfigurationNotFoundError, "{}", S3Refusal::LockNotEnabled)
    })?;
    let rule = document.rule.map(|rule| {
        let DefaultRetentionDocument { mode, days, years } = rule.default_retention;
        let mode = Some(mode.into());
        ObjectLockRule { default_retention: Some(DefaultRetention { days, years, mode }) }
    });
    let object_lock_enabled = Some(ObjectLockEnabled::from_static(ObjectLockEnabled::ENABLED));
    let configuration = ObjectLockConfiguration { object_lock_enabled, rule };
    Ok(GetObjectLockConfigurationOutput { object_lock_configuration: Some(configuration) })
}

pub(in crate::s3) async fn configure(
    call: &Call,
    input: PutObjectLockConfigurationInput,
) -> Result<PutObjectLockConfigurationOutput> {
    let ObjectLockConfiguration { object_lock_enabled, rule } =
        input.object_lock_configuration.unwrap_or_default();
    let rule = rule.and_then(|rule| rule.default_retention).map(|retention| {
        let DefaultRetention { mode, days, years } = retention;
        let mode = mode.map(|mode| mode.as_str().to_owned()).unwrap_or_default();
        documents::ObjectLockRule {
            default_retention: DefaultRetentionDocument { mode, days, years },
        }
    });
    let object_lock_enabled =
        object_lock_enabled.map(|it| it.as_str().to_owned()).unwrap_or_default();
    let retention = ObjectLockDocument { object_lock_enabled, rule }.into_retention()?;
    call.configure(BucketChange::ObjectLock(retention)).await?;
    Ok(PutObjectLockConfigurationOutput::default())
}

/// Returns the attributes of an object version. Fails unless the bucket has object lock enabled.
async fn lockable(call: &mut Call, key: &str, id: Option<&str>) -> Result<Attributes> {
    let (version, opened) = call.version(key, id, false).await?;
    match opened.config.object_lock {
        true => Ok(version.attributes),
        false => Err(S3Refusal::LockNotEnabled.into()),
    }
}

pub(in crate::s3) async fn retention(
    call: &mut Call,
    input: GetObjectRetentionInput,
) -> Result<GetObjectRetentionOutput> {
    let retention = lockable(call, &input.key, input.version_id.as_deref()).await?.retention;
    let Retention { mode, until } = retention
        .ok_or_else(|| error!(NoSuchObjectLockConfiguration, "the version has no retention"))?;
    let mode = Some(mode_of(mode));
    let retain_until_date = Some(fields::timestamp(until));
    Ok(GetObjectRetentionOutput {
        retention: Some(ObjectLockRetention { mode, retain_until_date }),
    })
}

pub(in crate::s3) async fn set_retention(
    call: &Call,
    input: PutObjectRetentionInput,
) -> Result<PutObjectRetentionOutput> {
    let ObjectLockRetention { mode, retain_until_date } = input.retention.unwrap_or_default();
    let until = retain_until_date.map(|date| fields::wall_time(date, "RetainUntilDate"));
    let retention = match (mode, until.transpose()?) {
        (None, None) => None,
        (mode, Some(until)) => Some(Retention { mode: parse_mode(mode)?, until }),
        (Some(_), None) => return Err(error!(MalformedXML, "RetainUntilDate is missing")),
    };
    let bypass = fields::flag(&call.headers, "x-amz-bypass-governance-retention")?;
    let change = VersionChange::Retention { retention, bypass };
    call.change_version(&input.key, input.version_id.as_deref(), change).await?;
    Ok(PutObjectRetentionOutput::default())
}

pub(in crate::s3) async fn legal_hold(
    call: &mut Call,
    input: GetObjectLegalHoldInput,
) -> Result<GetObjectLegalHoldOutput> {
    let is_held = lockable(call, &input.key, input.version_id.as_deref()).await?.legal_hold;
    let status = Some(ObjectLockLegalHoldStatus::from_static(if is_held { "ON" } else { "OFF" }));
    Ok(GetObjectLegalHoldOutput { legal_hold: Some(ObjectLockLegalHold { status }) })
}

pub(in crate::s3) async fn set_legal_hold(
    call: &Call,
    input: PutObjectLegalHoldInput,
) -> Result<PutObjectLegalHoldOutput> {
    let status = input.legal_hold.and_then(|hold| hold.status);
    let change = match status.as_ref().map(ObjectLockLegalHoldStatus::as_str) {
        Some("ON") => VersionChange::LegalHold(true),
        Some("OFF") => VersionChange::LegalHold(false),
        _ => return Err(error!(MalformedXML, "Status must be ON or OFF")),
    };
    call.change_version(&input.key, input.version_id.as_deref(), change).await?;
    Ok(PutObjectLegalHoldOutput::default())
}
