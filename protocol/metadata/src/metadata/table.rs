//! Typed reads of the tables, shared by `apply` and the queries.

use bytes::Bytes;
use protocol_base::OwnerId;
use protocol_base::format::{FormatError, decode, encode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::source::{ApplyError, Source};
use super::{keys, meter};

pub(super) fn get<T: DeserializeOwned>(
    source: &dyn Source,
    key: &[u8],
) -> Result<Option<T>, ApplyError> {
    source.get(key)?.map(|bytes| value(key, &bytes)).transpose()
}

/// Decodes a value. `key` is only for the error message.
pub(super) fn value<T: DeserializeOwned>(key: &[u8], bytes: &[u8]) -> Result<T, ApplyError> {
    meter::add_decoded_bytes(bytes.len());
    decode("a value", bytes, usize::MAX).map_err(|error| corrupt(key, &error))
}

/// Decodes a row field by field, so that a caller can leave out the expensive fields.
pub(super) struct RowReader<'a> {
    /// Only for error messages.
    key: &'a [u8],
    rest: &'a [u8],
}

impl<'a> RowReader<'a> {
    /// Checks the row's version byte.
    pub(super) fn new(key: &'a [u8], row: &'a [u8]) -> Result<Self, ApplyError> {
        let (version, rest) = row.split_at(row.len().min(1));
        value::<()>(key, version)?;
        Ok(Self { key, rest })
    }

    /// Decodes the next field, or several as a tuple.
    pub(super) fn take<T: Deserialize<'a>>(&mut self) -> Result<T, ApplyError> {
        let (field, rest) = postcard::take_from_bytes(self.rest).map_err(|error| {
            corrupt(
                self.key,
                &FormatError::Malformed { what: "a value", detail: error.to_string() },
            )
        })?;
        self.rest = rest;
        Ok(field)
    }

    /// Returns the number of bytes that have not been decoded.
    pub(super) const fn remaining(&self) -> usize {
        self.rest.len()
    }
}

/// Encodes a value. `key` is only for the error message.
pub(super) fn bytes(key: &[u8], value: &impl Serialize) -> Result<Bytes, ApplyError> {
    encode("a value", value, usize::MAX).map_err(|error| corrupt(key, &error))
}

/// Returns up to `limit` rows under `prefix`, starting at `from` if it is given.
pub(super) fn rows(
    source: &dyn Source,
    prefix: &[u8],
    from: Option<&[u8]>,
    limit: usize,
) -> Result<Vec<(Bytes, Bytes)>, ApplyError> {
    Ok(source.scan(from.unwrap_or(prefix), Some(&keys::prefix_end(prefix)), limit)?)
}

/// Like [`rows`], but returns the decoded values.
pub(super) fn values<T: DeserializeOwned>(
    source: &dyn Source,
    prefix: &[u8],
    from: Option<&[u8]>,
    limit: usize,
) -> Result<Vec<T>, ApplyError> {
    let rows = rows(source, prefix, from, limit)?;
    rows.iter().map(|(key, bytes)| value(key, bytes)).collect()
}

/// Returns the number at the end of a key.
pub(super) fn number_in(key: &[u8]) -> Result<u64, ApplyError> {
    key.last_chunk::<8>().map(|bytes| u64::from_be_bytes(*bytes)).ok_or_else(|| {
        let error = FormatError::Malformed { what: "a key", detail: "too short".to_owned() };
        corrupt(key, &error)
    })
}

/// Returns the session in which an upload began. A session's number is the log index that opened
/// it.
#[must_use]
pub fn session_of(upload: OwnerId) -> u64 {
    let [a, b, c, d, e, f, g, h, ..] = *upload.as_bytes();
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}

/// Returns the error for a key that contains an invalid name.
pub(super) fn corrupt_name(key: &[u8]) -> ApplyError {
    let detail = "the key does not end in a name".to_owned();
    corrupt(key, &FormatError::Malformed { what: "a key", detail })
}

/// Returns the error for a missing row that another row refers to.
pub(super) fn missing(key: &[u8]) -> ApplyError {
    corrupt(
        key,
        &FormatError::Malformed { what: "a value", detail: "the record is missing".to_owned() },
    )
}

pub(super) fn corrupt(key: &[u8], error: &FormatError) -> ApplyError {
    // A key can be a kilobyte long. Its start is enough to locate the row.
    let shown = key.get(..key.len().min(64)).unwrap_or_default();
    ApplyError::Corrupt { key: shown.escape_ascii().to_string(), detail: error.to_string() }
}

/// Builds an upload id from a session and a number that is unique within that session.
#[must_use]
pub fn upload_in(session: u64, number: u64) -> OwnerId {
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&session.to_be_bytes());
    bytes[8..].copy_from_slice(&number.to_be_bytes());
    OwnerId::from_bytes(bytes)
}
