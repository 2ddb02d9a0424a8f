//! What is kept of a cluster across a start.
//!
//! Rows of earlier builds are read as well. Never: what its entries are; the index has them.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Standing;
use crate::WallTime;
use crate::format::{FormatError, blob, decode, encode};
use crate::limits::CATALOG_HEAD_BYTES_MAX;

/// Bytes of a row: a head, and what is known of it.
const ROW_BYTES_MAX: usize = CATALOG_HEAD_BYTES_MAX + 96;

/// Name of it in errors.
const WHAT: &str = "a catalog registry record";

/// See the module: the row of a table. Its bytes are fixed (see [`crate::format`]).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kept {
    /// The last head that was heard.
    #[serde(with = "blob")]
    pub head: Bytes,
    /// What its entries here are of.
    pub standing: Option<Standing>,
    /// Entries of it here.
    pub held: u64,
    /// When they were last known to be all.
    pub current_at: Option<WallTime>,
    /// Since when there are some.
    pub since: Option<WallTime>,
    /// When somebody here last made use of them.
    pub used_at: Option<WallTime>,
}

/// As it was before catalogs gave way to others.
#[derive(Serialize, Deserialize)]
struct Before {
    #[serde(with = "blob")]
    head: Bytes,
    standing: Option<Standing>,
    held: u64,
    current_at: Option<WallTime>,
}

impl Kept {
    /// Returns its bytes.
    ///
    /// # Errors
    /// [`FormatError::TooLong`] for a head that is longer than any.
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        encode(WHAT, self, ROW_BYTES_MAX)
    }

    /// Returns the row of bytes.
    ///
    /// # Errors
    /// [`FormatError`] when they are none.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        decode(WHAT, bytes, ROW_BYTES_MAX).or_else(|error| {
            let before: Before = decode(WHAT, bytes, ROW_BYTES_MAX).map_err(|_| error)?;
            let Before { head, standing, held, current_at } = before;
            // It was of use to somebody, or not: as if it had come when it was last looked at.
            Ok(Self { head, standing, held, current_at, since: current_at, used_at: None })
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::{Before, Kept, ROW_BYTES_MAX, WHAT};
    use crate::WallTime;
    use crate::catalog::Standing;
    use crate::format::encode;
    use crate::limits::CATALOG_HEAD_BYTES_MAX;

    #[test]
    fn a_row_reads_back_as_it_was_and_one_of_an_earlier_build_too() {
        let time = |millis| Some(WallTime::from_unix_millis(millis));
        let kept = Kept {
            head: Bytes::from_static(b"head"),
            standing: Some(Standing { epoch: 1, sequence: 2 }),
            held: 3,
            current_at: time(4),
            since: time(5),
            used_at: time(6),
        };
        let bytes = kept.encode().unwrap();
        assert_eq!(bytes[..], [&b"\x01\x04head"[..], &[1, 1, 2, 3, 1, 4, 1, 5, 1, 6]].concat());
        assert_eq!(Kept::decode(&bytes).unwrap(), kept);
        let Kept { head, standing, held, current_at, .. } = kept.clone();
        let before = encode(WHAT, &Before { head, standing, held, current_at }, 99).unwrap();
        let expected = Kept { since: time(4), used_at: None, ..kept };
        assert_eq!(Kept::decode(&before).unwrap(), expected);
        assert!(Kept::decode(&before[..before.len() - 1]).is_err());
    }

    #[test]
    fn the_longest_row_has_room() {
        let most = Some(WallTime::from_unix_millis(u64::MAX));
        let kept = Kept {
            head: vec![1; CATALOG_HEAD_BYTES_MAX].into(),
            standing: Some(Standing { epoch: u64::MAX, sequence: u64::MAX }),
            held: u64::MAX,
            current_at: most,
            since: most,
            used_at: most,
        };
        assert!(kept.encode().unwrap().len() <= ROW_BYTES_MAX);
    }
}
