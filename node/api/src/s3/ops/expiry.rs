//! Tells a client when a lifecycle rule will remove an object or abort an upload.

use percent_encoding::utf8_percent_encode;
use protocol_base::WallTime;
use protocol_metadata::metadata::s3::LifecycleRule;
use protocol_metadata::metadata::{ObjectKey, Tags};
use s3s::dto::Timestamp;

use crate::s3::fields;

/// Returns `x-amz-expiration` for a current version that was written at `modified`.
pub(super) fn of_object(
    rules: &[LifecycleRule],
    key: &ObjectKey,
    tags: &Tags,
    size: u64,
    modified: WallTime,
) -> Option<String> {
    let (time, id) = earliest(rules, |rule| rule.expires_at(key, tags, size, modified))?;
    Some(format!("expiry-date=\"{}\", rule-id=\"{id}\"", fields::http_date(time)))
}

/// Returns `x-amz-abort-date` and `x-amz-abort-rule-id` for an upload that started at `initiated`.
pub(super) fn of_upload(
    rules: &[LifecycleRule],
    key: &ObjectKey,
    initiated: WallTime,
) -> (Option<Timestamp>, Option<String>) {
    let found = earliest(rules, |rule| rule.aborts_at(key, initiated));
    found.map(|(time, id)| (fields::timestamp(time), id)).unzip()
}

/// Returns the earliest deadline among `rules`, and that rule's ID, percent-encoded for use in a
/// header.
fn earliest(
    rules: &[LifecycleRule],
    deadline: impl Fn(&LifecycleRule) -> Option<WallTime>,
) -> Option<(WallTime, String)> {
    let (time, id) = rules.iter().filter_map(|rule| Some((deadline(rule)?, &rule.id))).min()?;
    Some((time, utf8_percent_encode(id, fields::URL_ESCAPED).to_string()))
}
