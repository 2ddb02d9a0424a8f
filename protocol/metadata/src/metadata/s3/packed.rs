//! Reads and rewrites a version's attributes without decoding its user metadata.
//!
//! The metadata can have thousands of entries, and a command can visit thousands of versions.

use bytes::Bytes;

use super::{Attributes, UserMetadata, keys};
use crate::metadata::name::{BucketName, ObjectKey};
use crate::metadata::source::{ApplyError, Source};
use crate::metadata::table::{self, RowReader};

/// [`Attributes`] whose user metadata is still encoded.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::metadata) struct PackedAttributes {
    /// All other fields. Its own `metadata` is empty.
    pub(in crate::metadata) fields: Attributes,
    /// `None` if there are no entries.
    metadata: Option<Bytes>,
}

impl PackedAttributes {
    /// Like [`super::query::attributes`].
    pub(in crate::metadata) fn of(
        source: &dyn Source,
        bucket: &BucketName,
        key: &ObjectKey,
        version: u64,
    ) -> Result<Self, ApplyError> {
        let key = keys::attributes(bucket, key, version);
        source.get(&key)?.map_or_else(|| Ok(Self::default()), |row| Self::decode(&key, &row))
    }

    fn decode(key: &[u8], row: &Bytes) -> Result<Self, ApplyError> {
        let mut reader = RowReader::new(key, row)?;
        let (id, md5, checksum, checksum_type, assembly, headers) = reader.take()?;
        let start = row.len() - reader.remaining();
        let entries: usize = reader.take()?;
        for _ in 0..entries {
            reader.take::<(&[u8], &[u8])>()?;
        }
        let encoded = row.slice(start..row.len() - reader.remaining());
        let (public_read, retention, legal_hold) = reader.take()?;
        let metadata = UserMetadata::default();
        let fields = Attributes {
            id,
            md5,
            checksum,
            checksum_type,
            assembly,
            headers,
            metadata,
            public_read,
            retention,
            legal_hold,
        };
        Ok(Self { fields, metadata: (entries > 0).then_some(encoded) })
    }

    /// Returns the row of the complete attributes. `key` is only for the error message.
    pub(in crate::metadata) fn encode(&self, key: &[u8]) -> Result<Bytes, ApplyError> {
        let Self { fields, metadata } = self;
        let Some(metadata) = metadata else { return table::bytes(key, fields) };
        let Attributes { id, md5, checksum, checksum_type, assembly, headers, .. } = fields;
        let before = table::bytes(key, &(id, md5, checksum, checksum_type, assembly, headers))?;
        let after = table::bytes(key, &(fields.public_read, fields.retention, fields.legal_hold))?;
        // Only the start of a row has a version byte.
        Ok([&before[..], metadata, &after[1..]].concat().into())
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::{Cid, Codec, WallTime};

    use super::{Attributes, PackedAttributes, UserMetadata, table};
    use crate::metadata::s3::{Assembly, Retention, RetentionMode, VersionId};

    #[test]
    fn packed_attributes_have_the_same_fields_and_encoding() {
        let until = WallTime::from_unix_millis(1 << 40);
        let fields = Attributes {
            id: Some(VersionId(300)),
            md5: Some([7; 16]),
            assembly: Some(Assembly { upload_id: 1, parts: 2, manifest: Cid::of(Codec::Raw, b"") }),
            headers: [("expires".to_owned(), "never".to_owned())].into(),
            retention: Some(Retention { mode: RetentionMode::Compliance, until }),
            legal_hold: true,
            ..Attributes::default()
        };
        for (count, length) in [(0, 0), (1, 200), (200, 1)] {
            let entries = (0..count).map(|number| (format!("n{number}"), "é".repeat(length)));
            let metadata = UserMetadata::new(entries.collect()).unwrap();
            let row = table::bytes(b"", &Attributes { metadata, ..fields.clone() }).unwrap();
            let packed = PackedAttributes::decode(b"", &row).unwrap();
            assert_eq!(packed.fields, fields);
            assert_eq!(packed.encode(b"").unwrap(), row);
            for end in 0..row.len() {
                assert!(PackedAttributes::decode(b"", &row.slice(..end)).is_err());
            }
        }
    }
}
