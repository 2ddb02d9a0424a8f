//! Finds the date that a camera, messenger or screenshot tool put in a file's name.

use super::Taken;

/// Returns the first date in the last part of `key` that is written as year, month and day.
/// Without a time, it is midnight. The work is linear in the key's length.
pub fn date_in_name(key: &str) -> Option<Taken> {
    let name = key.rsplit('/').next()?;
    let numbers: Vec<&str> =
        name.split(|c: char| !c.is_ascii_digit()).filter(|it| !it.is_empty()).collect();
    let half_day = name.split(|c: char| !c.is_alphabetic()).find(|it| matches!(*it, "AM" | "PM"));
    (0..numbers.len()).find_map(|start| {
        let ([year, month, day], time) = match numbers[start..] {
            // Milliseconds may follow the time.
            [all, ..] if matches!(all.len(), 14 | 17) => (split(all, 4), Some(split(&all[8..], 2))),
            [date, ref rest @ ..] if date.len() == 8 => (split(date, 4), time_in(rest)),
            [year, month, day, ref rest @ ..] => ([year, month, day], time_in(rest)),
            _ => return None,
        };
        let at = |[hour, minute, second]: [&str; 3]| {
            let hour = match (hour.parse::<u8>().ok()?, half_day) {
                (12, Some("AM")) => 0,
                (hour @ ..12, Some("PM")) => hour + 12,
                (hour, _) => hour,
            };
            let text = format!("{year}-{month}-{day}T{hour:02}:{minute}:{second}");
            Taken::parse(text.as_bytes().try_into().ok()?)
        };
        time.and_then(at).or_else(|| at(["00"; 3])).filter(|_| ("1900".."2100").contains(&year))
    })
}

fn time_in<'a>(numbers: &[&'a str]) -> Option<[&'a str; 3]> {
    match *numbers {
        [time, ..] if matches!(time.len(), 6 | 9) => Some(split(time, 2)),
        [hour, minute, second, ..] => Some([hour, minute, second]),
        _ => None,
    }
}

/// Returns a field of `first` digits, and the two fields of two digits after it.
fn split(digits: &str, first: usize) -> [&str; 3] {
    [&digits[..first], &digits[first..first + 2], &digits[first + 2..first + 4]]
}

#[cfg(test)]
mod tests {
    #[test]
    fn finds_dates_but_not_counters_or_folders() {
        for (key, time) in [
            ("a/IMG-20190521-WA0007.jpg", Some("00:00:00")),
            ("PXL_20190521_140307123.mp4", Some("14:03:07")),
            ("VID20190521140307.mp4", Some("14:03:07")),
            ("signal-2019-05-21-14-03-07-610-1.jpg", Some("14:03:07")),
            ("Screenshot 2019-05-21 at 2.03.07\u{202f}PM.png", Some("14:03:07")),
            ("7 Größe 2019.05.21 999999.png", Some("00:00:00")),
            ("2019-05-21/IMG_2019.jpg", None),
            ("120190521_10190521_20190231.jpg", None),
        ] {
            let found = super::date_in_name(key).map(|taken| taken.to_string());
            assert_eq!(found, time.map(|time| format!("2019-05-21T{time}")), "{key}");
        }
    }
}
