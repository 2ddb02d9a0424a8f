//! Converts single values between their S3 form and Shoal's.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC};
use protocol_api::s3::parse_date;
use protocol_base::WallTime;
use protocol_metadata::metadata::s3::{Condition, EtagMatch, S3Refusal, VersionId, VersionInfo};
use protocol_metadata::metadata::{BucketName, UserName};
use s3s::dto::{Owner, Timestamp};
use time::OffsetDateTime;

use super::error::{Result, error};

/// The characters that are escaped in a URL-encoded key.
pub(super) const URL_ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~').remove(b'/');

/// The last millisecond of the year 9999 in Unix time. S3's date formats have four digits for the year.
const TIME_MS_MAX: u64 = 253_402_300_799_999;

/// The decoded parameters of a query string.
#[derive(Clone, Debug, Default)]
pub(super) struct Params(pub(super) Vec<(String, String)>);

impl Params {
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(each, _)| each == name).map(|(_, value)| value.as_str())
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

/// Returns the value of a Boolean header, which is false by default.
pub(super) fn flag(headers: &HeaderMap, name: &str) -> Result<bool> {
    let text = header(headers, name)?.unwrap_or("false").to_ascii_lowercase();
    text.parse().map_err(|_| error!(InvalidArgument, "{name} must be true or false"))
}

/// Returns the value of a header that holds a size.
pub(super) fn size(headers: &HeaderMap, name: &str) -> Result<Option<u64>> {
    let size = header(headers, name)?.map(str::parse).transpose();
    size.map_err(|_| error!(InvalidArgument, "{name} must be a number of bytes"))
}

/// Returns the value of a header that holds an HTTP date, in Unix seconds.
pub(super) fn date_s(headers: &HeaderMap, name: &str) -> Result<Option<u64>> {
    let parse = |text| {
        parse_date(text).ok_or_else(|| error!(InvalidArgument, "{name} must be an HTTP date"))
    };
    let time = header(headers, name)?.map(parse).transpose()?;
    Ok(time.map(|time| time.as_unix_millis() / 1000))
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

/// Parses an upload id from [`upload_id_text`]. The client of an upload from below level 7 has only digits.
pub(super) fn upload_id(text: &str) -> Result<u64> {
    text.strip_prefix('u').unwrap_or(text).parse().map_err(|_| S3Refusal::NoUpload.into())
}

/// Formats an upload id. It starts with a letter, because the XML parser of MinIO's JavaScript
/// client turns digits into a number, which the client then rejects.
pub(super) fn upload_id_text(id: u64) -> String {
    format!("u{id}")
}

/// Parses `If-Match` or `If-None-Match`, or one of their `x-amz-copy-source-` forms.
pub(super) fn etags(headers: &HeaderMap, name: &str) -> Result<Option<EtagMatch>> {
    Ok(header(headers, name)?.map(|text| EtagMatch::parse(text, name.ends_with("none-match"))))
}

/// Returns the precondition of a write.
pub(super) fn condition(headers: &HeaderMap) -> Result<Condition> {
    let if_match = etags(headers, "if-match")?;
    let if_none_match = etags(headers, "if-none-match")?;
    Ok(Condition { if_match, if_none_match, ..Condition::default() })
}

/// Converts a stored time, clamping it to the end of the year 9999. Earlier releases stored later
/// dates, which S3's date formats cannot represent.
fn system_time(time: WallTime) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(time.as_unix_millis().min(TIME_MS_MAX))
}

pub(super) fn timestamp(time: WallTime) -> Timestamp {
    system_time(time).into()
}

pub(super) fn http_date(time: WallTime) -> String {
    httpdate::fmt_http_date(system_time(time))
}

/// Converts a date that will be stored.
///
/// Rejects dates after the year 9999, and dates at or before the Unix epoch. Some languages send
/// the latter for an unset date.
pub(super) fn wall_time(time: Timestamp, name: &str) -> Result<WallTime> {
    let millis = u64::try_from(OffsetDateTime::from(time).unix_timestamp_nanos() / 1_000_000);
    match millis {
        Ok(millis @ 1..=TIME_MS_MAX) => Ok(WallTime::from_unix_millis(millis)),
        _ => Err(error!(
            InvalidArgument,
            "{name} must be after 1970-01-01 and before the year 10000, in UTC"
        )),
    }
}

/// Converts a date in a precondition to Unix seconds. Times before 1970 become zero.
pub(super) fn seconds(time: Timestamp) -> u64 {
    OffsetDateTime::from(time).unix_timestamp().try_into().unwrap_or(0)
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

#[cfg(test)]
mod tests {
    use protocol_base::WallTime;
    use time::OffsetDateTime;

    use super::{TIME_MS_MAX, http_date, timestamp, upload_id, upload_id_text};

    #[test]
    fn an_upload_id_has_a_letter_and_parses_without_it() {
        assert_eq!(upload_id_text(42), "u42");
        assert_eq!(["u42", "42"].map(|text| upload_id(text).unwrap()), [42; 2]);
        for text in ["", "u", "uu42", "v42", "42u"] {
            assert!(upload_id(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_stored_date_after_the_year_9999_can_be_shown() {
        for time in [TIME_MS_MAX + 1, u64::MAX].map(WallTime::from_unix_millis) {
            assert_eq!(OffsetDateTime::from(timestamp(time)).year(), 9999);
            assert_eq!(http_date(time), "Fri, 31 Dec 9999 23:59:59 GMT");
        }
    }
}
