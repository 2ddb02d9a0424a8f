//! A file's mode and modification time as user metadata, in the format that rclone uses for S3.

use std::collections::BTreeMap;

const MODE: &str = "mode";
const MTIME: &str = "mtime";

/// The file type bits of a regular file.
const REGULAR_FILE: u32 = 0o100_000;
const PERMISSIONS: u32 = 0o777;
const NANOS_PER_SECOND: u32 = 1_000_000_000;

/// The attributes of a file that can be preserved. An object may record either one alone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FileAttributes {
    mode: Option<u32>,
    mtime_ns: Option<i128>,
}

/// User metadata holds a value that is not a mode or a time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("its {name} metadata, {value:?}, is not {expected}")]
pub struct InvalidAttribute {
    name: &'static str,
    value: String,
    expected: &'static str,
}

impl FileAttributes {
    /// Takes the fields of `stat`. Set-ID and sticky bits are dropped.
    #[must_use]
    pub fn of_stat(mode: u32, mtime_s: i64, mtime_ns: i64) -> Self {
        let mtime_ns = i128::from(mtime_s) * i128::from(NANOS_PER_SECOND) + i128::from(mtime_ns);
        Self { mode: Some(mode & PERMISSIONS), mtime_ns: Some(mtime_ns) }
    }

    /// Reads the `mode` and `mtime` entries. Set-ID and sticky bits are dropped.
    ///
    /// # Errors
    /// An entry is present but malformed.
    pub fn parse(metadata: &BTreeMap<String, String>) -> Result<Self, InvalidAttribute> {
        let invalid = |name, value: &str, expected| InvalidAttribute {
            name,
            value: value.to_owned(),
            expected,
        };
        let mode = metadata.get(MODE).map(|text| {
            parse_mode(text).ok_or_else(|| invalid(MODE, text, "the octal mode of a regular file"))
        });
        let mtime_ns = metadata.get(MTIME).map(|text| {
            parse_time(text).ok_or_else(|| invalid(MTIME, text, "a time in Unix seconds"))
        });
        Ok(Self { mode: mode.transpose()?, mtime_ns: mtime_ns.transpose()? })
    }

    /// Returns the entries to store.
    #[must_use]
    pub fn to_metadata(self) -> BTreeMap<String, String> {
        let mode = self.mode.map(|mode| (MODE.to_owned(), format!("{:o}", REGULAR_FILE | mode)));
        let mtime = self.mtime_ns.map(|nanos| (MTIME.to_owned(), format_time(nanos)));
        mode.into_iter().chain(mtime).collect()
    }

    /// Returns the permission bits.
    #[must_use]
    pub const fn mode(self) -> Option<u32> {
        self.mode
    }

    /// Returns the modification time as Unix seconds and non-negative nanoseconds.
    #[must_use]
    pub fn mtime(self) -> Option<(i64, i64)> {
        let nanos = self.mtime_ns?;
        let second = i128::from(NANOS_PER_SECOND);
        Some((nanos.div_euclid(second).try_into().ok()?, nanos.rem_euclid(second).try_into().ok()?))
    }

    /// Returns whether `file` has every attribute that is recorded here.
    #[must_use]
    pub fn matches(self, file: Self) -> bool {
        (self.mode.is_none() || self.mode == file.mode)
            && (self.mtime_ns.is_none() || self.mtime_ns == file.mtime_ns)
    }
}

fn parse_mode(text: &str) -> Option<u32> {
    let mode = u32::from_str_radix(text, 8).ok()?;
    // Some tools write the mode in decimal, which reads as another file type here.
    matches!(mode & !0o7777, 0 | REGULAR_FILE).then_some(mode & PERMISSIONS)
}

/// Parses decimal seconds. Digits beyond nanoseconds are dropped.
fn parse_time(text: &str) -> Option<i128> {
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    if !seconds.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let seconds = i128::from(seconds.parse::<i64>().ok()?);
    let nanos: i128 = format!("{fraction:0<9.9}").parse().ok()?;
    Some(sign * (seconds * i128::from(NANOS_PER_SECOND) + nanos))
}

fn format_time(nanos: i128) -> String {
    let sign = if nanos < 0 { "-" } else { "" };
    let second = u128::from(NANOS_PER_SECOND);
    let seconds = nanos.unsigned_abs() / second;
    let fraction = nanos.unsigned_abs() % second;
    let fraction = format!(".{fraction:09}");
    format!("{sign}{seconds}{}", fraction.trim_end_matches('0').trim_end_matches('.'))
}
