//! Parses and formats durations such as `90s` and `10 minutes`.

use std::time::Duration;

/// Units in milliseconds, ascending, each with its canonical name first.
const UNITS: [(&[&str], u64); 5] = [
    (&["ms"], 1),
    (&["s", "sec", "secs", "second", "seconds"], 1000),
    (&["m", "min", "mins", "minute", "minutes"], 60_000),
    (&["h", "hr", "hrs", "hour", "hours"], 3_600_000),
    (&["d", "day", "days"], 86_400_000),
];

/// Parses a whole number and one unit. Returns `None` for anything else and on overflow.
#[must_use]
pub fn parse(text: &str) -> Option<Duration> {
    let (amount, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let (_, millis) = UNITS.iter().find(|(names, _)| names.contains(&unit.trim_end()))?;
    amount.trim().parse::<u64>().ok()?.checked_mul(*millis).map(Duration::from_millis)
}

/// Formats whole milliseconds for [`parse`], in the largest exact unit.
#[must_use]
pub fn format(duration: Duration) -> String {
    let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let exact = UNITS.iter().rev().find(|(_, unit)| millis.is_multiple_of(*unit));
    let (names, unit) = exact.unwrap_or(&UNITS[0]);
    format!("{}{}", millis / unit, names[0])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_one_unit() {
        for (text, ms) in [("500ms", 500), (" 90 s ", 90_000), ("10 minutes", 600_000), ("0d", 0)] {
            assert_eq!(parse(text), Some(Duration::from_millis(ms)), "{text}");
        }
        for wrong in ["", "30", "s", "-1s", "1.5h", "1h30m", "1M", "1y", "99999999999999999d"] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn formats_in_the_largest_exact_unit() {
        for text in ["1500ms", "90s", "61m", "25h", "7d"] {
            assert_eq!(parse(text).map(format).as_deref(), Some(text));
        }
    }
}
