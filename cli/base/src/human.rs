//! Words times and counts for a person at a terminal.

use chrono::{DateTime, Datelike, Local, TimeZone};

/// Shows an RFC 3339 time in the local zone: `today 07:35`, `3 Jan 07:35` or `3 Jan 2025`.
/// Other text is returned unchanged.
pub fn time(rfc3339: &str) -> String {
    DateTime::parse_from_rfc3339(rfc3339)
        .map_or_else(|_| rfc3339.to_owned(), |time| relative(&time, &Local::now()))
}

/// Like [`time`], for text that is read on another day: `3 Jan 2025 07:35`.
pub fn date_and_time(rfc3339: &str) -> String {
    let local = DateTime::parse_from_rfc3339(rfc3339).map(|time| time.with_timezone(&Local));
    local.map_or_else(|_| rfc3339.to_owned(), |time| time.format("%-d %b %Y %H:%M").to_string())
}

fn relative<A: TimeZone, B: TimeZone>(time: &DateTime<A>, now: &DateTime<B>) -> String {
    let time = time.with_timezone(&now.timezone()).naive_local();
    let days = (time.date() - now.date_naive()).num_days();
    let format = match days {
        -1 => "yesterday %H:%M",
        0 => "today %H:%M",
        1 => "tomorrow %H:%M",
        _ if time.year() == now.year() => "%-d %b %H:%M",
        _ => "%-d %b %Y",
    };
    time.format(format).to_string()
}

/// Counts a noun whose plural ends in `s`: `1 file`, `1,200 files`.
pub fn count(number: u64, noun: &str) -> String {
    format!("{} {noun}{}", indicatif::HumanCount(number), if number == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;

    use super::relative;

    #[test]
    fn a_time_is_shown_by_the_local_day() {
        let parse = |text| DateTime::parse_from_rfc3339(text).unwrap();
        let now = parse("2026-05-17T01:00:00+02:00");
        for (time, expected) in [
            ("2026-05-16T22:30:00.116Z", "today 00:30"),
            ("2026-05-16T21:30:00Z", "yesterday 23:30"),
            ("2026-05-18T07:00:00Z", "tomorrow 09:00"),
            ("2026-01-03T06:35:59Z", "3 Jan 08:35"),
            ("2025-12-30T06:35:59Z", "30 Dec 2025"),
        ] {
            assert_eq!(relative(&parse(time), &now), expected);
        }
    }
}
