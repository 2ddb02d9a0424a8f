//! Parses and formats the dates in S3 requests and events.

use crate::WallTime;

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// Days from 0000-03-01 to 1970-01-01.
const EPOCH_DAYS: i64 = 719_468;

/// 9999-12-31T23:59:59Z, the last time that an HTTP date can express.
const SECONDS_MAX: i64 = 253_402_300_799;

/// Parses an HTTP date (RFC 9110, section 5.6.7) or an ISO 8601 time, with any numeric offset.
/// Fractions of a second are dropped, and the result is clamped to the years 1970 to 9999.
#[must_use]
pub fn parse_date(text: &str) -> Option<WallTime> {
    let seconds = iso_8601(text).or_else(|| http_date(text))?.clamp(0, SECONDS_MAX);
    Some(WallTime::from_unix_millis(seconds.unsigned_abs() * 1000))
}

/// Formats a time as S3's event messages do: `2013-05-24T00:00:00.000Z`.
pub fn extended_format(time: WallTime) -> String {
    let mut text = basic_format(time);
    text.insert_str(15, &format!(".{:03}", time.as_unix_millis() % 1000));
    for (position, separator) in [(13, ':'), (11, ':'), (6, '-'), (4, '-')] {
        text.insert(position, separator);
    }
    text
}

/// Formats a time as Signature Version 4 does: `20130524T000000Z`.
pub fn basic_format(time: WallTime) -> String {
    let seconds = i64::try_from(time.as_unix_millis() / 1000).unwrap_or(0).min(SECONDS_MAX);
    let days = seconds / 86_400;
    let second = seconds % 86_400;
    // A year has at most 366 days, so the search starts at or before the right one.
    let mut year = 1970 + days / 366;
    while month_start(year + 1, 1) <= days {
        year += 1;
    }
    let month = (1..=12).rfind(|month| month_start(year, *month) <= days).unwrap_or(1);
    let day = days - month_start(year, month) + 1;
    let hour = second / 3600;
    let minute = second / 60 % 60;
    format!("{year:04}{month:02}{day:02}T{hour:02}{minute:02}{:02}Z", second % 60)
}

fn iso_8601(text: &str) -> Option<i64> {
    let (date, rest) = text.split_once('T')?;
    let (time, zone) = rest.split_at(rest.find(['Z', '+', '-'])?);
    let (time, fraction) = time.split_once('.').unwrap_or((time, ""));
    let date = date.replace('-', "");
    if date.len() != 8 || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let date = small(&date)?;
    unix_seconds(date / 10_000, date / 100 % 100, date % 100, time, zone)
}

fn http_date(text: &str) -> Option<i64> {
    let words: Vec<&str> = text.split([' ', ',']).filter(|word| !word.is_empty()).collect();
    let (day, month, year, time, zone) = match words[..] {
        [_, day, month, year, time, zone] => (day, month, year, time, zone),
        [_, month, day, time, year] => (day, month, year, time, "GMT"),
        [_, date, time, zone] => {
            let (day, rest) = date.split_once('-')?;
            let (month, year) = rest.split_once('-')?;
            (day, month, year, time, zone)
        }
        _ => return None,
    };
    let (month, _) = (1..).zip(MONTHS).find(|(_, name)| *name == month)?;
    let year = match (year.len(), small(year)?) {
        (2, year @ ..70) => 2000 + year,
        (2, year) => 1900 + year,
        (4, year) => year,
        _ => return None,
    };
    unix_seconds(year, month, small(day)?, time, zone)
}

fn unix_seconds(year: i64, month: i64, day: i64, time: &str, zone: &str) -> Option<i64> {
    let time = small(&Some(time.replace(':', "")).filter(|digits| digits.len() == 6)?)?;
    let hour = time / 10_000;
    let minute = time / 100 % 100;
    let second = time % 100;
    if !(1..=12).contains(&month) || hour > 23 || minute > 59 || second > 60 {
        return None;
    }
    let days = month_start(year, month) + day - 1;
    if day == 0 || days >= month_start(year, month + 1) {
        return None;
    }
    Some(days * 86_400 + hour * 3600 + minute * 60 + second - offset_seconds(zone)?)
}

fn offset_seconds(zone: &str) -> Option<i64> {
    let (sign, digits) = match zone.split_at_checked(1)? {
        _ if ["Z", "GMT", "UTC"].contains(&zone) => return Some(0),
        ("+", digits) => (1, digits),
        ("-", digits) => (-1, digits),
        _ => return None,
    };
    let offset = small(&Some(digits.replace(':', "")).filter(|digits| digits.len() == 4)?)?;
    Some(sign * (offset / 100 * 3600 + offset % 100 * 60))
}

/// Returns the days from 1970-01-01 to the start of a month. Month 13 is the next January.
fn month_start(year: i64, month: i64) -> i64 {
    // Counting years from March puts the leap day last.
    let (year, month) = if month <= 2 { (year - 1, month + 9) } else { (year, month - 3) };
    let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    year * 365 + leap_days + (153 * month + 2) / 5 - EPOCH_DAYS
}

/// Parses a number that is too small to overflow the arithmetic above.
fn small(digits: &str) -> Option<i64> {
    let is_unsigned = digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse::<u32>().ok().filter(|_| is_unsigned).map(i64::from)
}
