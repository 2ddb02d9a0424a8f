//! The time on a camera's clock, and the periods that select photos by it.

use core::fmt;
use core::str::FromStr;

use protocol_base::date::{basic_format, parse_date};
use protocol_base::{Fault, Kind, WallTime};

/// The place values of the day, month and year in a [`Taken`].
const DAY: u64 = 1_000_000;
const MONTH: u64 = 100 * DAY;
const YEAR: u64 = 100 * MONTH;

/// A date and time without a time zone, as the decimal digits `YYYYMMDDhhmmss`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Taken(pub u64);

impl Taken {
    /// Returns a time's date in UTC.
    #[must_use]
    pub fn from_utc(time: WallTime) -> Self {
        Self(decimal(basic_format(time).as_bytes()))
    }

    /// Parses `2024:07:14 18:03:22` with any separators. Returns `None` for an impossible date, such
    /// as the zeros of a camera whose clock was never set.
    #[must_use]
    pub fn parse(text: &[u8; 19]) -> Option<Self> {
        has_digits_like(text, b"0000-00-00T00:00:00").then(|| Self(decimal(text)))?.validated()
    }

    fn validated(self) -> Option<Self> {
        self.as_utc().map(|_| self)
    }

    fn as_utc(self) -> Option<WallTime> {
        parse_date(&format!("{self}Z"))
    }

    /// Returns what a clock shows at this UTC date, if it is this many minutes ahead of UTC.
    #[must_use]
    pub fn in_zone(self, offset_minutes: i16) -> Self {
        let shift = |time: WallTime| {
            time.as_unix_millis().checked_add_signed(i64::from(offset_minutes) * 60_000)
        };
        self.as_utc()
            .and_then(shift)
            .map_or(self, |millis| Self::from_utc(WallTime::from_unix_millis(millis)))
    }

    /// Returns the midnight at which this day starts.
    #[must_use]
    pub const fn day(self) -> Self {
        Self(self.0 / DAY * DAY)
    }

    /// Returns whether two dates are less than a day apart, as one moment is in two time zones.
    #[must_use]
    pub fn is_near(self, other: Self) -> bool {
        let millis = |taken: Self| taken.as_utc().map(|time| time.as_unix_millis());
        self.day() == other.day()
            || millis(self).zip(millis(other)).is_some_and(|(a, b)| a.abs_diff(b) < 86_400_000)
    }

    #[must_use]
    pub const fn month(self) -> Month {
        Month(self.0 / MONTH)
    }
}

impl fmt::Display for Taken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [day, hour, minute, second] = [DAY, 10_000, 100, 1].map(|place| self.0 / place % 100);
        write!(f, "{}-{day:02}T{hour:02}:{minute:02}:{second:02}", self.month())
    }
}

/// A calendar month, written as `2024-07`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Month(u64);

impl Month {
    #[must_use]
    pub const fn range(self) -> TakenRange {
        TakenRange { first: Taken(self.0 * MONTH), last: Taken((self.0 + 1) * MONTH - 1) }
    }
}

impl fmt::Display for Month {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04}-{:02}", self.0 / 100, self.0 % 100)
    }
}

impl FromStr for Month {
    type Err = Fault;

    fn from_str(text: &str) -> Result<Self, Fault> {
        let range = period(text).filter(|range| *range == range.first.month().range());
        let invalid = || Fault::new(Kind::Invalid, "expected a month such as 2024-07");
        range.map(|range| range.first.month()).ok_or_else(invalid)
    }
}

/// An inclusive range of dates. Its bounds need not be valid dates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TakenRange {
    pub first: Taken,
    pub last: Taken,
}

impl TakenRange {
    pub const ALL: Self = Self { first: Taken(0), last: Taken(10_000 * YEAR - 1) };

    /// Parses a year, month or day, a comparison with one, or `FIRST..LAST`. Returns `None` if the
    /// text is malformed or the range is empty.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let range = if let Some((first, last)) = text.split_once("..") {
            Self { first: period(first)?.first, last: period(last)?.last }
        } else if let Some(bound) = text.strip_prefix(">=") {
            Self { first: period(bound)?.first, ..Self::ALL }
        } else if let Some(bound) = text.strip_prefix('>') {
            Self { first: Taken(period(bound)?.last.0 + 1), ..Self::ALL }
        } else if let Some(bound) = text.strip_prefix("<=") {
            Self { last: period(bound)?.last, ..Self::ALL }
        } else if let Some(bound) = text.strip_prefix('<') {
            Self { last: Taken(period(bound)?.first.0.checked_sub(1)?), ..Self::ALL }
        } else {
            period(text)?
        };
        (range.first <= range.last).then_some(range)
    }

    #[must_use]
    pub fn contains(self, taken: Taken) -> bool {
        (self.first..=self.last).contains(&taken)
    }
}

/// Parses `2024`, `2024-07` or `2024-07-14`.
fn period(text: &str) -> Option<TakenRange> {
    let (length, first_day) = match text.as_bytes() {
        [_, _, _, _] => (YEAR, MONTH + DAY),
        [_, _, _, _, b'-', _, _] => (MONTH, DAY),
        [_, _, _, _, b'-', _, _, b'-', _, _] => (DAY, 0),
        _ => return None,
    };
    let text = text.as_bytes();
    let start = has_digits_like(text, b"0000-00-00").then(|| decimal(text) * length)?;
    Taken(start + first_day).validated()?;
    Some(TakenRange { first: Taken(start), last: Taken(start + length - 1) })
}

/// Returns whether `text` has digits exactly where `pattern` has them.
fn has_digits_like(text: &[u8], pattern: &[u8]) -> bool {
    text.iter().zip(pattern).all(|(byte, model)| byte.is_ascii_digit() == model.is_ascii_digit())
}

/// Returns the number that the digits in `text` form. There must be fewer than 20.
fn decimal(text: &[u8]) -> u64 {
    let digits = text.iter().filter(|byte| byte.is_ascii_digit());
    digits.fold(0, |number, digit| number * 10 + u64::from(digit - b'0'))
}

#[cfg(test)]
mod tests {
    use super::{Month, Taken, TakenRange, WallTime};

    #[test]
    fn a_range_covers_whole_periods() {
        let taken = Taken::parse(b"2024:02:29 23:59:59").unwrap();
        assert_eq!(taken, Taken::from_utc(WallTime::from_unix_millis(1_709_251_199_999)));
        for text in "2024 2024-02 2024-02-29 >2023 >=2024 <2024-03 <=2024 1950..2024-02".split(' ')
        {
            assert!(TakenRange::parse(text).unwrap().contains(taken), "{text}");
        }
        for text in "2023 2024-03 2024-02-28 >2024 >=2024-03 <2024-02-29 <=2024-01".split(' ') {
            assert!(!TakenRange::parse(text).unwrap().contains(taken), "{text}");
        }
    }

    #[test]
    fn malformed_and_impossible_dates_are_refused() {
        for text in "24 +024 2024-7 2024/07 2024-13 2023-02-29 2024.. 2024..2023 <0000".split(' ') {
            assert_eq!(TakenRange::parse(text), None, "{text}");
        }
        for text in [b"0000:00:00 00:00:00", b"    :  :     :  :  ", b"2024:07:14 25:00:00"] {
            assert_eq!(Taken::parse(text), None);
        }
        assert_eq!("1950-07".parse::<Month>().unwrap().to_string(), "1950-07");
        assert!("2024".parse::<Month>().is_err() && "2024-07-01".parse::<Month>().is_err());
    }
}
