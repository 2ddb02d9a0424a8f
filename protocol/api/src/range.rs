//! Parses a `Range` header with a single byte range (RFC 9110, section 14).

/// A requested range, before the size of the content is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RangeHeader {
    /// The whole content. A server ignores a range that it does not understand.
    All,
    /// A range that starts at a given offset.
    From {
        /// The offset of the first byte.
        first: u64,
        /// The offset of the last byte, or `None` for the end of the content.
        last: Option<u64>,
    },
    /// This many bytes at the end.
    Last(u64),
}

/// A satisfiable range, `first..end`. It is empty only if the content is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Part {
    /// The offset of the first byte.
    pub first: u64,
    /// The offset after the last byte.
    pub end: u64,
}

impl RangeHeader {
    /// Parses a header value. An invalid or unsupported one selects the whole content.
    #[must_use]
    pub fn of(header: &str) -> Self {
        Self::parse(header).unwrap_or(Self::All)
    }

    fn parse(header: &str) -> Option<Self> {
        let (first, last) = header.strip_prefix("bytes=")?.trim().split_once('-')?;
        let digits = |text: &str| -> Option<u64> {
            text.bytes().all(|b| b.is_ascii_digit()).then(|| text.parse().ok())?
        };
        match (first, last) {
            ("", last) => Some(Self::Last(digits(last)?)),
            (first, "") => Some(Self::From { first: digits(first)?, last: None }),
            (first, last) => {
                let first = digits(first)?;
                let last = digits(last)?;
                (first <= last).then_some(Self::From { first, last: Some(last) })
            }
        }
    }

    /// Clamps the range to content of `size` bytes. Returns `None` if it is unsatisfiable.
    #[must_use]
    pub fn within(self, size: u64) -> Option<Part> {
        let part = match self {
            // Empty content can still be served whole.
            Self::All => return Some(Part { first: 0, end: size }),
            Self::From { first, last } => {
                Part { first, end: last.map_or(size, |last| last.saturating_add(1).min(size)) }
            }
            Self::Last(count) => Part { first: size.saturating_sub(count), end: size },
        };
        (part.first < part.end).then_some(part)
    }
}

#[cfg(test)]
mod tests {
    use super::{Part, RangeHeader};

    #[test]
    fn ranges_are_cut_to_the_size_or_refused() {
        let part = |text: &str, size| RangeHeader::of(text).within(size);
        assert_eq!(part("bytes=0-0", 10), Some(Part { first: 0, end: 1 }));
        assert_eq!(part("bytes=5-", 10), Some(Part { first: 5, end: 10 }));
        assert_eq!(part("bytes=-3", 10), Some(Part { first: 7, end: 10 }));
        assert_eq!(part("bytes=-30", 10), Some(Part { first: 0, end: 10 }));
        assert_eq!(part("bytes=5-500", 10), Some(Part { first: 5, end: 10 }));
        for unsatisfiable in ["bytes=10-", "bytes=10-11", "bytes=-0"] {
            assert_eq!(part(unsatisfiable, 10), None, "{unsatisfiable}");
        }
        assert_eq!(part("bytes=0-", 0), None);
        for ignored in
            ["", "bytes=", "bytes=-", "bytes=5-2", "lines=1-2", "bytes=1-2,4-5", "bytes=+1-2"]
        {
            assert_eq!(part(ignored, 10), Some(Part { first: 0, end: 10 }), "{ignored}");
        }
    }
}
