//! Parses a point in time as people type it.

use std::fmt;
use std::str::FromStr;

use chrono::{DateTime, Local, NaiveDate, NaiveDateTime, SecondsFormat, TimeDelta, TimeZone, Utc};

/// The value of `--at`. What "10m ago" and "today" mean depends on the cluster's clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Moment(String);

impl Moment {
    /// Returns the time in a cluster whose clock is `offset` ahead of this computer's.
    pub fn resolve(&self, offset: TimeDelta) -> Result<Time, String> {
        parse(&self.0, &(Local::now() + offset)).map(Time)
    }
}

/// A resolved [`Moment`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Time(DateTime<Utc>);

impl Time {
    /// Returns it in RFC 3339, in UTC.
    pub fn utc(self) -> String {
        self.0.to_rfc3339_opts(SecondsFormat::Millis, true)
    }
}

impl FromStr for Moment {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse(text, &Local::now()).map(|_| Self(text.to_owned()))
    }
}

/// Shows it in the local time zone.
impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.with_timezone(&Local).format("%a %Y-%m-%d %H:%M:%S %:z"))
    }
}

/// Text without an offset is in the time zone of `now`.
fn parse<Z: TimeZone>(text: &str, now: &DateTime<Z>) -> Result<DateTime<Utc>, String> {
    let text = text.trim();
    let invalid = || {
        "expected a time such as \"2h ago\", 09:30, \"yesterday 18:00\", \"2026-05-17 09:30\" or \
         2026-05-17T07:30:00Z"
            .to_owned()
    };
    if let Some(age) = text.strip_suffix("ago") {
        let age = protocol_base::duration::parse(age).and_then(|age| TimeDelta::from_std(age).ok());
        return age.and_then(|age| now.to_utc().checked_sub_signed(age)).ok_or_else(invalid);
    }
    if let Ok(time) = DateTime::parse_from_rfc3339(text) {
        return Ok(time.to_utc());
    }
    let local = local_time(text, now.date_naive()).ok_or_else(invalid)?;
    let time = now.timezone().from_local_datetime(&local).single().ok_or_else(|| {
        format!("a change of the clocks skipped or repeated {local}; give it with an offset, as in 2026-05-17T09:30:00+02:00")
    })?;
    Ok(time.to_utc())
}

/// Parses a day, a time of day, or both. A day alone means its start.
fn local_time(text: &str, today: NaiveDate) -> Option<NaiveDateTime> {
    let (day, time) = match text.split_once([' ', 'T']) {
        Some((day, time)) => (day, time.trim()),
        None if text.contains(':') => ("today", text),
        None => (text, "00:00"),
    };
    let day = match day {
        "today" => today,
        "yesterday" => today.pred_opt()?,
        // The parser would also take a year of two digits.
        _ if day.find('-') == Some(4) => day.parse().ok()?,
        _ => return None,
    };
    Some(day.and_time(time.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;

    use super::{Time, parse};

    fn utc(text: &str) -> Result<String, String> {
        let now = DateTime::parse_from_rfc3339("2026-05-17T01:00:00+02:00").unwrap();
        parse(text, &now).map(|time| Time(time).utc())
    }

    #[test]
    fn parses_relative_local_and_absolute_times() {
        for (text, expected) in [
            ("2h ago", "2026-05-16T21:00:00.000Z"),
            (" 3 days ago ", "2026-05-13T23:00:00.000Z"),
            ("00:30", "2026-05-16T22:30:00.000Z"),
            ("today", "2026-05-16T22:00:00.000Z"),
            ("yesterday 18:00", "2026-05-16T16:00:00.000Z"),
            ("2026-01-02", "2026-01-01T22:00:00.000Z"),
            ("2026-01-02 09:30", "2026-01-02T07:30:00.000Z"),
            ("2026-01-02T09:30:15.25", "2026-01-02T07:30:15.250Z"),
            ("2026-01-02T09:30:00.007Z", "2026-01-02T09:30:00.007Z"),
            ("2026-01-02 09:30:00-05:00", "2026-01-02T14:30:00.000Z"),
        ] {
            assert_eq!(utc(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn rejects_ambiguous_and_impossible_times() {
        for text in [
            "",
            "2h",
            "ago",
            "-1h ago",
            "200000000000d ago",
            "1779000000",
            "26-01-02",
            "01/02/2026",
            "2026-02-30",
            "25:00",
            "yesterday 6pm",
        ] {
            assert!(utc(text).is_err(), "{text}");
        }
    }

    #[test]
    fn mutated_input_never_panics() {
        let mut prng = protocol_base::Prng::new(1);
        let seeds = ["90 minutes ago", "yesterday 18:00", "2026-01-02T09:30:00.007+02:00"];
        let alphabet: Vec<char> = "0159:-+. TZä\0".chars().collect();
        for seed in seeds.iter().cycle().take(6000) {
            let mut text: Vec<char> = seed.chars().collect();
            for _ in 0..=prng.below(4) {
                let at = prng.index(text.len()).unwrap();
                text[at] = alphabet[prng.index(alphabet.len()).unwrap()];
            }
            if let Ok(time) = utc(&String::from_iter(text)) {
                assert!(time.ends_with('Z'), "{time}");
            }
        }
    }
}
