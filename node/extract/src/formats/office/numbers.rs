//! Formats the numbers of an xlsx workbook, which also stores dates and times as numbers.

use time::Date;

/// The Julian days of 1899-12-30 and 1904-01-01, from which workbooks count.
const EPOCH_1900: i64 = 2_415_019;
const EPOCH_1904: i64 = 2_416_481;

const DAY_SECONDS: i64 = 86_400;

/// The precision that spreadsheets show. Further stored digits are rounding errors.
const SIGNIFICANT_DIGITS: usize = 15;

#[derive(Clone, Copy)]
pub(super) enum NumberStyle {
    General,
    Percent,
    DateTime,
}

impl NumberStyle {
    pub(super) fn built_in(id: u16) -> Self {
        match id {
            9 | 10 => Self::Percent,
            14..=22 | 27..=36 | 45 | 47 | 50..=58 => Self::DateTime,
            _ => Self::General,
        }
    }

    /// Classifies a format code such as `dd/mm/yyyy` or `[Red]0.0 "days"`.
    pub(super) fn custom(code: &str) -> Self {
        let mut rest = code.chars();
        while let Some(symbol) = rest.next() {
            match symbol.to_ascii_lowercase() {
                '"' => rest.find(|next| *next == '"'),
                '[' => rest.find(|next| *next == ']'),
                '\\' | '_' | '*' => rest.next(),
                '%' => return Self::Percent,
                'y' | 'd' | 'h' => return Self::DateTime,
                _ => None,
            };
        }
        Self::General
    }

    /// Returns the text to show, or `None` to show the stored value.
    pub(super) fn format(self, stored: &str, counts_from_1904: bool) -> Option<String> {
        let number = || stored.parse::<f64>().ok();
        match self {
            Self::General if stored.len() <= SIGNIFICANT_DIGITS && !stored.contains('E') => None,
            // A long integer may be an identifier, whose digits all matter.
            Self::General if !stored.contains(['.', 'E']) => None,
            Self::General => Some(rounded(number()?)?.to_string()),
            Self::Percent => Some(format!("{}%", rounded(number()? * 100.0)?)),
            Self::DateTime => {
                date_time(number()?, if counts_from_1904 { EPOCH_1904 } else { EPOCH_1900 })
            }
        }
    }
}

fn rounded(number: f64) -> Option<f64> {
    let decimals = SIGNIFICANT_DIGITS - 1;
    format!("{number:.decimals$e}").parse().ok()
}

fn date_time(days: f64, epoch: i64) -> Option<String> {
    #[expect(clippy::cast_possible_truncation, reason = "a saturated value is not a valid date")]
    let seconds = (days * DAY_SECONDS as f64).round() as i64;
    let day = seconds.div_euclid(DAY_SECONDS);
    let second = seconds.rem_euclid(DAY_SECONDS);
    let date = Date::from_julian_day(i32::try_from(epoch + day).ok()?).ok()?;
    let clock = format!("{:02}:{:02}:{:02}", second / 3600, second / 60 % 60, second % 60);
    Some(match (day, second) {
        (0, _) => clock,
        (_, 0) => date.to_string(),
        _ => format!("{date} {clock}"),
    })
}
