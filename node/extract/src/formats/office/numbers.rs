//! Formats the numbers of a workbook, which also stores dates and times as numbers.

use std::collections::BTreeMap;

use time::{Date, Duration, PrimitiveDateTime};

use super::format_code::FormatCode;
use crate::formats::Output;

/// The Julian days of 1899-12-30 and 1904-01-01, from which workbooks count.
const EPOCH_1900: i32 = 2_415_019;
const EPOCH_1904: i32 = 2_416_481;

const DAY_SECONDS: f64 = 86_400.0;

/// The precision that spreadsheets show. Further stored digits are rounding errors.
const SIGNIFICANT_DIGITS: usize = 15;

/// The number formats of a workbook.
#[derive(Default)]
pub(in crate::formats) struct CellStyles {
    /// The format of each cell style.
    pub(in crate::formats) format_ids: Vec<u16>,
    pub(in crate::formats) counts_from_1904: bool,
    formats: BTreeMap<u16, (NumberStyle, FormatCode)>,
}

impl CellStyles {
    pub(in crate::formats) fn define(&mut self, id: u16, code: &str) {
        self.formats.insert(id, (NumberStyle::custom(code), FormatCode::parse(code)));
    }

    /// Appends a number as its cell shows it, and also its full value if that differs.
    pub(in crate::formats) fn push(&mut self, style: usize, stored: &str, output: &mut Output) {
        let id = self.format_ids.get(style).copied().unwrap_or_default();
        let built_in = || (NumberStyle::built_in(id), FormatCode::parse(built_in_code(id)));
        let (style, code) = self.formats.entry(id).or_insert_with(built_in);
        let Ok(number) = stored.parse::<f64>() else { return output.push(stored) };
        let epoch = if self.counts_from_1904 { EPOCH_1904 } else { EPOCH_1900 };
        let value = style.format(stored, number, epoch).unwrap_or_else(|| stored.to_owned());
        let shown = code.show(number, date_time(number, epoch)).unwrap_or_default();
        output.push_collapsed(&shown);
        if !shown.split(' ').any(|word| word == value) {
            output.separate('\t');
            output.push(&value);
        }
    }
}

/// The short dates 14 and 22 have no code, because they follow the reader's locale.
fn built_in_code(id: u16) -> &'static str {
    match id {
        1 => "0",
        2 => "0.00",
        3 | 5 | 6 | 37 | 38 | 41 | 42 => "#,##0",
        4 | 7 | 8 | 39 | 40 | 43 | 44 => "#,##0.00",
        9 => "0%",
        10 => "0.00%",
        15 => "d-mmm-yy",
        16 => "d-mmm",
        17 => "mmm-yy",
        18 => "h:mm AM/PM",
        19 => "h:mm:ss AM/PM",
        20 => "h:mm",
        21 => "h:mm:ss",
        46 => "[h]:mm:ss",
        _ => "",
    }
}

/// What a number means, however it is shown.
#[derive(Clone, Copy)]
enum NumberStyle {
    General,
    Percent,
    DateTime,
}

impl NumberStyle {
    fn built_in(id: u16) -> Self {
        match id {
            9 | 10 => Self::Percent,
            14..=22 | 27..=36 | 45 | 47 | 50..=58 => Self::DateTime,
            _ => Self::General,
        }
    }

    /// Classifies a format code such as `dd/mm/yyyy` or `[Red]0.0 "days"`.
    fn custom(code: &str) -> Self {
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

    /// Returns the full value, or `None` if that is the stored text.
    fn format(self, stored: &str, number: f64, epoch: i32) -> Option<String> {
        match self {
            Self::General if stored.len() <= SIGNIFICANT_DIGITS && !stored.contains('E') => None,
            // A long integer may be an identifier, whose digits all matter.
            Self::General if !stored.contains(['.', 'E']) => None,
            Self::General => Some(rounded(number)?.to_string()),
            Self::Percent => Some(format!("{}%", rounded(number * 100.0)?)),
            Self::DateTime => {
                let time = date_time(number, epoch)?;
                let clock = format!("{:02}:{:02}:{:02}", time.hour(), time.minute(), time.second());
                Some(match time.as_hms() {
                    _ if time.to_julian_day() == epoch => clock,
                    (0, 0, 0) => time.date().to_string(),
                    _ => format!("{} {clock}", time.date()),
                })
            }
        }
    }
}

pub(super) fn rounded(number: f64) -> Option<f64> {
    let decimals = SIGNIFICANT_DIGITS - 1;
    format!("{number:.decimals$e}").parse().ok()
}

fn date_time(days: f64, epoch: i32) -> Option<PrimitiveDateTime> {
    let elapsed = Duration::checked_seconds_f64((days * DAY_SECONDS).round())?;
    Date::from_julian_day(epoch).ok()?.midnight().checked_add(elapsed)
}
