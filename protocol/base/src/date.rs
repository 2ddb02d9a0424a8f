//! Parses and formats the dates in S3 requests and events.

use chrono::{DateTime, Utc};

use crate::WallTime;

/// 9999-12-31T23:59:59Z, the last time that an HTTP date can express.
const SECONDS_MAX: i64 = 253_402_300_799;

/// ISO 8601 in its basic and extended form, and the three forms of an HTTP date without their weekday.
const FORMATS: [&str; 6] = [
    "%Y%m%dT%H%M%S%.f%#z",
    "%Y-%m-%dT%H:%M:%S%.f%#z",
    "%d %b %y %T %z",
    "%d %b %Y %T %z",
    "%d-%b-%y %T %z",
    "%b %d %T %Y %z",
];

/// Parses an HTTP date (RFC 9110, section 5.6.7) or an ISO 8601 time, with any numeric offset.
/// Fractions of a second are dropped, and the result is clamped to the years 1970 to 9999.
#[must_use]
pub fn parse_date(text: &str) -> Option<WallTime> {
    // S3 clients send wrong weekdays, and zones other than GMT.
    let http = text.split_once(' ').map(|(_, date)| {
        let date = date.trim_end_matches("GMT").trim_end_matches("UTC");
        if date.contains(" +") || date.contains(" -") {
            date.to_owned()
        } else {
            format!("{date} +0000")
        }
    });
    let text = http.as_deref().unwrap_or(text);
    let time = FORMATS.iter().find_map(|format| DateTime::parse_from_str(text, format).ok())?;
    Some(WallTime::from_unix_millis(time.timestamp().clamp(0, SECONDS_MAX).unsigned_abs() * 1000))
}

/// Formats a time as S3's event messages do: `2013-05-24T00:00:00.000Z`.
#[must_use]
pub fn extended_format(time: WallTime) -> String {
    utc(time).format("%Y-%m-%dT%H:%M:%S%.3fZ").to_string()
}

/// Formats a time as Signature Version 4 does: `20130524T000000Z`.
#[must_use]
pub fn basic_format(time: WallTime) -> String {
    utc(time).format("%Y%m%dT%H%M%SZ").to_string()
}

fn utc(time: WallTime) -> DateTime<Utc> {
    let millis = i64::try_from(time.as_unix_millis()).unwrap_or(i64::MAX);
    DateTime::from_timestamp_millis(millis.min(SECONDS_MAX * 1000 + 999)).unwrap_or_default()
}
