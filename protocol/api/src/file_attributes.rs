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

impl FileAttributes {
    /// Takes the fields of `stat`. Set-ID and sticky bits are dropped.
    #[must_use]
    pub fn of_stat(mode: u32, mtime_s: i64, mtime_ns: i64) -> Self {
        let mtime_ns = i128::from(mtime_s) * i128::from(NANOS_PER_SECOND) + i128::from(mtime_ns);
        Self { mode: Some(mode & PERMISSIONS), mtime_ns: Some(mtime_ns) }
    }

    /// Reads the `mode` and `mtime` entries. Set-ID and sticky bits are dropped.
    ///
    /// Other programs give these names other formats. Such an entry counts as absent.
    #[must_use]
    pub fn parse(metadata: &BTreeMap<String, String>) -> Self {
        Self {
            mode: metadata.get(MODE).and_then(|text| parse_mode(text)),
            mtime_ns: metadata.get(MTIME).and_then(|text| parse_time(text)),
        }
    }

    /// Reads a modification time in Unix seconds.
    #[must_use]
    pub fn of_time(seconds: &str) -> Option<Self> {
        Some(Self { mode: None, mtime_ns: Some(parse_time(seconds)?) })
    }

    /// Replaces the permission bits.
    #[must_use]
    pub fn with_mode(self, mode: Option<u32>) -> Self {
        Self { mode: mode.map(|mode| mode & PERMISSIONS), ..self }
    }

    /// Keeps only the permission bits.
    #[must_use]
    pub const fn without_time(self) -> Self {
        Self { mtime_ns: None, ..self }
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

/// rclone writes a mode in octal, and s3fs in decimal. The file type bits tell them apart.
fn parse_mode(text: &str) -> Option<u32> {
    let octal =
        u32::from_str_radix(text, 8).ok().filter(|it| matches!(it & !0o7777, 0 | REGULAR_FILE));
    let decimal = text.parse::<u32>().ok().filter(|it| it & !0o7777 == REGULAR_FILE);
    Some(octal.or(decimal)? & PERMISSIONS)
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
