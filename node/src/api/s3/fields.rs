//! Converts single values between their S3 form and Shoal's.

use std::time::{Duration, UNIX_EPOCH};

use axum::extract::Query;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Uri};
use protocol::WallTime;
use protocol::metadata::s3::{Condition, EtagMatch, S3Refusal, VersionId, VersionInfo};
use protocol::metadata::{BucketName, UserName};
use s3s::dto::{Owner, Timestamp};
use time::OffsetDateTime;

use super::error::{Result, error};

/// Prefixes of the headers that SDKs move into the query of a presigned URL, and that have an effect.
const HOISTED: [&str; 5] =
    ["x-amz-acl", "x-amz-meta-", "x-amz-object-lock-", "x-amz-tagging", "x-amz-bypass-"];

/// The decoded parameters of a query string.
#[derive(Clone, Debug, Default)]
pub(super) struct Params(pub(super) Vec<(String, String)>);

impl Params {
    /// `s3s` rejects a query that cannot be parsed.
    pub(super) fn of(uri: &Uri) -> Self {
        Query::try_from_uri(uri).map(|Query(pairs)| Self(pairs)).unwrap_or_default()
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(each, _)| each == name).map(|(_, value)| value.as_str())
    }

    /// Copies parameters that stand for headers into `headers`.
    pub(super) fn hoist_into(&self, headers: &mut HeaderMap) -> Result<()> {
        for (name, value) in &self.0 {
            let name = name.to_ascii_lowercase();
            if HOISTED.iter().any(|prefix| name.starts_with(prefix)) {
                insert_header(headers, &name, value)?;
            }
        }
        Ok(())
    }
}

pub(super) fn insert_header(headers: &mut HeaderMap, name: &str, value: &str) -> Result<()> {
    let (Ok(name), Ok(value)) = (HeaderName::try_from(name), HeaderValue::from_str(value)) else {
        return Err(error!(InvalidArgument, "{name:?} has an invalid name or value"));
    };
    headers.insert(name, value);
    Ok(())
}

/// Returns the value of a header, or `None` if it is absent or empty.
pub(super) fn header<'a>(headers: &'a HeaderMap, name: &str) -> Result<Option<&'a str>> {
    let Some(value) = headers.get(name).filter(|value| !value.is_empty()) else { return Ok(None) };
    let text = std::str::from_utf8(value.as_bytes());
    text.map(Some).map_err(|_| error!(InvalidArgument, "header {name} is not UTF-8"))
}

pub(super) fn bucket_name(text: &str) -> Result<BucketName> {
    BucketName::new(text).map_err(|reason| error!(InvalidBucketName, "{reason}"))
}

pub(super) fn version_id(text: Option<&str>) -> Result<Option<VersionId>> {
    let parse = |text: &str| {
        text.parse().map_err(|_| error!(InvalidArgument, "{text:?} is not a version id"))
    };
    text.map(parse).transpose()
}

/// Returns the id to report for a write. S3 reports the null id only for a delete marker.
pub(super) fn reported_id(info: Option<VersionInfo>) -> Option<String> {
    let info = info.filter(|info| info.versioning.is_configured())?;
    (info.id != VersionId::NULL || info.is_marker).then(|| info.id.to_string())
}

pub(super) fn upload_id(text: &str) -> Result<u64> {
    text.parse().map_err(|_| S3Refusal::NoUpload.into())
}

/// Parses `If-Match` or `If-None-Match`, or one of their `x-amz-copy-source-` forms.
pub(super) fn etags(headers: &HeaderMap, name: &str) -> Result<Option<EtagMatch>> {
    Ok(header(headers, name)?.map(|text| EtagMatch::parse(text, name.ends_with("none-match"))))
}

/// Returns the precondition of a write.
pub(super) fn condition(headers: &HeaderMap) -> Result<Condition> {
    let (if_match, if_none_match) = (etags(headers, "if-match")?, etags(headers, "if-none-match")?);
    Ok(Condition { if_match, if_none_match, ..Condition::default() })
}

pub(super) fn timestamp(time: WallTime) -> Timestamp {
    (UNIX_EPOCH + Duration::from_millis(time.as_unix_millis())).into()
}

/// Times before 1970 become zero.
pub(super) fn wall_time(time: Timestamp) -> WallTime {
    let millis = OffsetDateTime::from(time).unix_timestamp_nanos() / 1_000_000;
    WallTime::from_unix_millis(u64::try_from(millis).unwrap_or(0))
}

pub(super) fn seconds(time: Timestamp) -> u64 {
    wall_time(time).as_unix_millis() / 1000
}

pub(super) fn owner(user: &UserName) -> Owner {
    Owner { id: Some(user.to_string()), display_name: Some(user.to_string()) }
}

/// Converts a size for a response.
pub(super) fn long(size: u64) -> i64 {
    size.try_into().unwrap_or(i64::MAX)
}

/// Converts a count for a response.
pub(super) fn int(count: impl TryInto<i32>) -> i32 {
    count.try_into().unwrap_or(i32::MAX)
}

/// Converts an optional number from a request, which must not be negative.
pub(super) fn unsigned<S, U: TryFrom<S>>(number: Option<S>, name: &str) -> Result<Option<U>> {
    let converted = number.map(U::try_from).transpose();
    converted.map_err(|_| error!(InvalidArgument, "{name} must not be negative"))
}
