//! The persistent record of a remote cluster in the registry.
//!
//! The decoder also reads the older format. The catalog's entries are stored in the search index.

use bytes::Bytes;
use protocol_base::WallTime;
use protocol_base::format::{FormatError, blob, decode, encode};
use protocol_base::limits::CATALOG_HEAD_BYTES_MAX;
use serde::{Deserialize, Serialize};

use super::CatalogVersion;

/// Size limit of a record: a head and a few numbers.
const ROW_BYTES_MAX: usize = CATALOG_HEAD_BYTES_MAX + 96;

/// The name of this format in error messages.
const FORMAT_NAME: &str = "a catalog registry record";

/// The stored state of a remote cluster. Its encoding is frozen (see [`protocol_base::format`]).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterRecord {
    /// The latest signed head.
    #[serde(with = "blob")]
    pub head: Bytes,
    /// The version of the stored entries.
    pub version: Option<CatalogVersion>,
    /// Number of stored entries.
    pub held: u64,
    /// When the stored entries were last known to be complete and current.
    pub current_at: Option<WallTime>,
    /// When entries were first stored.
    pub since: Option<WallTime>,
    /// When a local user last used the stored entries.
    pub used_at: Option<WallTime>,
}

/// The record format from before catalogs could be evicted.
#[derive(Serialize, Deserialize)]
struct LegacyRecord {
    #[serde(with = "blob")]
    head: Bytes,
    version: Option<CatalogVersion>,
    held: u64,
    current_at: Option<WallTime>,
}

impl ClusterRecord {
    /// Encodes the record.
    ///
    /// # Errors
    /// [`FormatError::TooLong`] if the head exceeds its size limit.
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        encode(FORMAT_NAME, self, ROW_BYTES_MAX)
    }

    /// Decodes a record in either format.
    ///
    /// # Errors
    /// [`FormatError`] if the bytes match neither.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        decode(FORMAT_NAME, bytes, ROW_BYTES_MAX).or_else(|error| {
            let before: LegacyRecord =
                decode(FORMAT_NAME, bytes, ROW_BYTES_MAX).map_err(|_| error)?;
            let LegacyRecord { head, version, held, current_at } = before;
            // Past use is unknown, so treat the catalog as first stored when it was last current.
            Ok(Self { head, version, held, current_at, since: current_at, used_at: None })
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol_base::WallTime;
    use protocol_base::format::encode;
    use protocol_base::limits::CATALOG_HEAD_BYTES_MAX;

    use super::{ClusterRecord, FORMAT_NAME, LegacyRecord, ROW_BYTES_MAX};
    use crate::catalog::CatalogVersion;

    #[test]
    fn decodes_current_and_legacy_records() {
        let time = |millis| Some(WallTime::from_unix_millis(millis));
        let kept = ClusterRecord {
            head: Bytes::from_static(b"head"),
            version: Some(CatalogVersion { epoch: 1, sequence: 2 }),
            held: 3,
            current_at: time(4),
            since: time(5),
            used_at: time(6),
        };
        let bytes = kept.encode().unwrap();
        assert_eq!(bytes[..], [&b"\x01\x04head"[..], &[1, 1, 2, 3, 1, 4, 1, 5, 1, 6]].concat());
        assert_eq!(ClusterRecord::decode(&bytes).unwrap(), kept);
        let ClusterRecord { head, version, held, current_at, .. } = kept.clone();
        let before =
            encode(FORMAT_NAME, &LegacyRecord { head, version, held, current_at }, 99).unwrap();
        let expected = ClusterRecord { since: time(4), used_at: None, ..kept };
        assert_eq!(ClusterRecord::decode(&before).unwrap(), expected);
        assert!(ClusterRecord::decode(&before[..before.len() - 1]).is_err());
    }

    #[test]
    fn largest_record_fits() {
        let most = Some(WallTime::from_unix_millis(u64::MAX));
        let kept = ClusterRecord {
            head: vec![1; CATALOG_HEAD_BYTES_MAX].into(),
            version: Some(CatalogVersion { epoch: u64::MAX, sequence: u64::MAX }),
            held: u64::MAX,
            current_at: most,
            since: most,
            used_at: most,
        };
        assert!(kept.encode().unwrap().len() <= ROW_BYTES_MAX);
    }
}
