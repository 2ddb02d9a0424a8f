//! The versioned binary encoding for values on disk and between peers: one version byte, then
//! postcard.
//!
//! Postcard is not self-describing. Within a version, never add, remove or reorder fields, and add
//! enum variants only at the end. Each module's golden vectors enforce this.
//!
//! Source: the postcard wire format specification, 1.0.

use bytes::Bytes;
use postcard::ser_flavors::Flavor;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The version byte of every value encoded here.
pub const FORMAT_VERSION: u8 = 1;

/// Room for most rows and messages, so that encoding them allocates once.
const TYPICAL_VALUE_BYTES: usize = 128;

/// A value could not be encoded or decoded. `what` names the type of value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// The format version is not supported, usually because it is newer.
    #[error("{what} has version {found}, expected {FORMAT_VERSION}; this peer may need an upgrade")]
    Version { what: &'static str, found: u8 },
    /// The encoding exceeds its size limit.
    #[error("{what} is {bytes} bytes long; the limit is {bytes_max}")]
    TooLong { what: &'static str, bytes: usize, bytes_max: usize },
    /// The bytes are not a valid encoding.
    #[error("cannot decode {what}: {detail}")]
    Malformed { what: &'static str, detail: String },
}

impl FormatError {
    #[must_use]
    pub fn malformed(what: &'static str, detail: impl ToString) -> Self {
        Self::Malformed { what, detail: detail.to_string() }
    }
}

/// Encodes a value. `what` names it in errors.
///
/// # Errors
/// [`FormatError::TooLong`] beyond `bytes_max`. [`FormatError::Malformed`] if postcard cannot
/// represent the value, which does not happen for plain data.
pub fn encode(
    what: &'static str,
    value: &impl Serialize,
    bytes_max: usize,
) -> Result<Bytes, FormatError> {
    let mut bytes = Vec::with_capacity(TYPICAL_VALUE_BYTES);
    append(&mut bytes, FORMAT_VERSION, what, value, bytes_max)?;
    Ok(bytes.into())
}

/// Like [`encode`], but appends to `output` and starts with the byte `version`. The limit applies
/// to the appended bytes.
pub fn append(
    output: &mut Vec<u8>,
    version: u8,
    what: &'static str,
    value: &impl Serialize,
    bytes_max: usize,
) -> Result<(), FormatError> {
    let start = output.len();
    output.push(version);
    postcard::serialize_with_flavor(value, BulkWriter(output))
        .map_err(|error| FormatError::Malformed { what, detail: error.to_string() })?;
    let bytes = output.len() - start;
    if bytes > bytes_max { Err(FormatError::TooLong { what, bytes, bytes_max }) } else { Ok(()) }
}

/// A postcard output that appends slices in bulk. The library's own `Vec` output copies them byte
/// by byte.
struct BulkWriter<'a>(&'a mut Vec<u8>);

impl Flavor for BulkWriter<'_> {
    type Output = ();

    #[inline]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}

/// Decodes a value that spans all of `bytes`, using memory proportional to their length.
pub fn decode<T: DeserializeOwned>(
    what: &'static str,
    bytes: &[u8],
    bytes_max: usize,
) -> Result<T, FormatError> {
    if bytes.len() > bytes_max {
        return Err(FormatError::TooLong { what, bytes: bytes.len(), bytes_max });
    }
    let malformed = |detail: String| FormatError::Malformed { what, detail };
    let (version, rest) =
        bytes.split_first().ok_or_else(|| malformed("the input is empty".to_owned()))?;
    if *version != FORMAT_VERSION {
        return Err(FormatError::Version { what, found: *version });
    }
    let (value, rest) = postcard::take_from_bytes(rest).map_err(|e| malformed(e.to_string()))?;
    if !rest.is_empty() {
        return Err(malformed(format!("{} trailing bytes", rest.len())));
    }
    Ok(value)
}
/// A serde adapter that encodes a `Bytes` field in bulk instead of byte by byte.
pub mod blob {
    use core::fmt;

    use bytes::Bytes;
    use serde::de::{Error, Visitor};
    use serde::{Deserializer, Serializer};

    /// # Errors
    /// The serializer fails.
    pub fn serialize<S: Serializer>(bytes: &Bytes, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(bytes)
    }

    /// # Errors
    /// The input is not a byte string.
    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Bytes, D::Error> {
        from.deserialize_bytes(Blob)
    }

    struct Blob;

    impl Visitor<'_> for Blob {
        type Value = Bytes;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("bytes")
        }

        fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Bytes, E> {
            Ok(Bytes::copy_from_slice(bytes))
        }
    }
}

/// A byte string that is encoded in bulk, for use inside lists and maps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blob(#[serde(with = "blob")] pub Bytes);
