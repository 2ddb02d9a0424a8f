//! Parsers for option values: ranges, tags, preconditions, sizes and durations.

use std::str::FromStr;
use std::time::Duration;

use protocol_base::{Cid, byte_count};

/// The inclusive byte range of `--range`. Without `last`, it extends to the end of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Range {
    pub first: u64,
    pub last: Option<u64>,
}

impl FromStr for Range {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || "expected A-B with A not greater than B, or A-, in bytes".to_owned();
        let (first, last) = text.split_once('-').ok_or_else(invalid)?;
        let first = number(first).ok_or_else(invalid)?;
        let last = match last {
            "" => None,
            digits => Some(number(digits).filter(|last| *last >= first).ok_or_else(invalid)?),
        };
        Ok(Self { first, last })
    }
}

/// A tag: `K=V`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tag {
    pub name: String,
    pub value: String,
}

impl FromStr for Tag {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            Some((name, value)) if !name.is_empty() => {
                Ok(Self { name: name.to_owned(), value: value.to_owned() })
            }
            _ => Err("expected NAME=VALUE, such as place=Oslo".to_owned()),
        }
    }
}

/// What `If-Match` and `If-None-Match` compare with: a version, a CID, or `*` for any.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Match(String);

impl Match {
    /// Matches exactly this version.
    pub fn version(version: &str) -> Self {
        Self(version.to_owned())
    }

    /// Returns whether it is a version or CID rather than `*`, and so applies to a single object.
    pub fn is_specific(&self) -> bool {
        self.0 != "*"
    }

    /// Evaluates it against an object's version and CID, as a peer would.
    pub fn matches(&self, version: &str, cid: Option<&str>) -> bool {
        match self.0.parse::<u64>() {
            Ok(expected) => version.parse() == Ok(expected),
            Err(_) if self.is_specific() => {
                let cid_of = |text: &str| text.parse::<Cid>().ok();
                cid_of(&self.0).is_some_and(|expected| cid.and_then(cid_of) == Some(expected))
            }
            Err(_) => true,
        }
    }

    /// Returns the value of the header.
    pub fn header(&self) -> String {
        if self.is_specific() { format!("\"{}\"", self.0) } else { self.0.clone() }
    }
}

impl FromStr for Match {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // Accept the quotes of an `ETag` that was copied from a header.
        let text = text.strip_prefix('"').and_then(|text| text.strip_suffix('"')).unwrap_or(text);
        let is_name = text.bytes().all(|byte| byte.is_ascii_alphanumeric()) && !text.is_empty();
        if is_name || text == "*" {
            return Ok(Self(text.to_owned()));
        }
        Err("expected a version from `shoal versions`, a CID, or *".to_owned())
    }
}

/// Accepts a name that becomes a URL path segment. The rejected ones would select another route.
pub fn identifier(text: &str) -> Result<String, String> {
    if matches!(text, "" | "." | "..") {
        return Err("a name cannot be empty, `.` or `..`".to_owned());
    }
    Ok(text.to_owned())
}

/// Reads a number of bytes: `1000000`, `500GB` or `2TiB`.
pub fn bytes(text: &str) -> Result<u64, String> {
    size(text)
        .ok_or_else(|| "expected a number of bytes, such as 1000000, 500GB or 2TiB".to_owned())
}

/// A unit of one letter is binary, as in `du` and `df`.
fn size(text: &str) -> Option<u64> {
    byte_count::parse(text).or_else(|| byte_count::parse(&format!("{text}iB")))
}

/// A quota. `None` is unlimited.
#[derive(Clone, Copy, Debug)]
pub struct Limit(pub Option<u64>);

/// Reads a number of bytes, or `none`.
pub fn byte_limit(text: &str) -> Result<Limit, String> {
    limit(text, size(text), "a number of bytes, such as 50GB")
}

/// Reads a count, or `none`.
pub fn count_limit(text: &str) -> Result<Limit, String> {
    limit(text, text.parse().ok(), "a whole number")
}

fn limit(text: &str, parsed: Option<u64>, expected: &str) -> Result<Limit, String> {
    if parsed.is_none() && text != "none" {
        return Err(format!("expected {expected}, or `none` for no limit"));
    }
    Ok(Limit(parsed))
}

/// Parses a duration such as `500ms`, `90s`, `10m`, `24h` or `7d`. A bare number is seconds.
pub fn duration(text: &str) -> Result<Duration, String> {
    let parse = protocol_base::duration::parse;
    parse(text).or_else(|| parse(&format!("{}s", number(text.trim())?))).ok_or_else(|| {
        "expected a duration, such as 30 (seconds), 500ms, 10m, 24h or 7d".to_owned()
    })
}

fn number(digits: &str) -> Option<u64> {
    // `parse` would also take a sign.
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|_| is_number)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use protocol_base::{Cid, Codec};

    use super::{Match, Range, Tag, bytes, duration};

    #[test]
    fn a_unit_of_one_letter_is_binary() {
        assert_eq!(bytes("50G"), Ok(50 << 30));
        assert!(bytes("50i").is_err() && bytes("G").is_err());
    }

    #[test]
    fn parses_http_style_ranges() {
        assert_eq!("0-0".parse(), Ok(Range { first: 0, last: Some(0) }));
        assert_eq!("5-".parse(), Ok(Range { first: 5, last: None }));
        for wrong in
            ["", "-", "-5", "5", "6-5", "a-b", "+1-2", "1-+2", "1-2-3", "99999999999999999999-"]
        {
            assert!(wrong.parse::<Range>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn splits_tags_at_the_first_equals_sign() {
        let tag = |name: &str, value: &str| Tag { name: name.to_owned(), value: value.to_owned() };
        assert_eq!("a=b=c".parse(), Ok(tag("a", "b=c")));
        assert_eq!("a=".parse(), Ok(tag("a", "")));
        assert!("=b".parse::<Tag>().is_err() && "a".parse::<Tag>().is_err());
    }

    #[test]
    fn preconditions_are_quoted_unless_they_are_a_star() {
        let header = |text: &str| text.parse::<Match>().map(|read| read.header());
        assert_eq!(header("17"), Ok("\"17\"".to_owned()));
        assert_eq!(header("\"bafy\""), Ok("\"bafy\"".to_owned()));
        assert_eq!(header("*"), Ok("*".to_owned()));
        for wrong in ["", "\"\"", "a b", "a\"", "W/\"a\"", "**", "1,2", "a\r\nb"] {
            assert!(header(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn preconditions_match_a_version_a_cid_or_any() {
        let cid = |bytes: &[u8]| Cid::of(Codec::Raw, bytes).to_string();
        let (one, other) = (cid(b"1"), cid(b"2"));
        let matches = |text: &str| text.parse::<Match>().unwrap().matches("17", Some(&one));
        assert!(matches("17") && matches("017") && matches(&one) && matches("*"));
        assert!(!matches("7") && !matches(&other) && !matches("bafy"));
    }

    #[test]
    fn numbers_have_units() {
        for (text, expected) in [("0", 0), ("500GB", 500_000_000_000), ("2 TiB", 2 << 40)] {
            assert_eq!(bytes(text), Ok(expected), "{text}");
        }
        for wrong in ["", "GB", "-1", "1XB", "99999999999PiB"] {
            assert!(bytes(wrong).is_err(), "{wrong}");
        }
        for (text, ms) in [("0", 0), ("30", 30_000), ("500ms", 500), ("10m", 600_000)] {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for wrong in ["", "s", "-1s", "1y", "99999999999999999d"] {
            assert!(duration(wrong).is_err(), "{wrong}");
        }
    }
}
