//! Checksums of request bodies: `Content-Digest` and `Repr-Digest` (RFC 9530), and the older
//! `Digest` and `Content-MD5`.

use cid::multibase::Base;

/// A supported checksum algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DigestAlgorithm {
    /// `md5`
    Md5,
    /// `sha-256`
    Sha256,
    /// `sha-512`
    Sha512,
}

impl DigestAlgorithm {
    /// Returns the name used in headers.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Md5 => "md5",
            Self::Sha256 => "sha-256",
            Self::Sha512 => "sha-512",
        }
    }

    /// Returns the length of a checksum in bytes.
    #[must_use]
    pub const fn bytes(self) -> usize {
        match self {
            Self::Md5 => 16,
            Self::Sha256 => 32,
            Self::Sha512 => 64,
        }
    }
}

/// Why a digest header cannot be verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DigestError {
    /// The header lists no supported algorithm.
    #[error("no supported algorithm; send sha-256=:BASE64:, sha-512 or md5")]
    Unsupported,
    /// A checksum is not base64 or has the wrong length.
    #[error("the {} checksum must be {} bytes in base64", .0.name(), .0.bytes())]
    Malformed(DigestAlgorithm),
}

/// Parses a list of `ALGORITHM=BASE64` or `ALGORITHM=:BASE64:`, skipping unknown algorithms.
///
/// # Errors
/// [`DigestError`] if a checksum is malformed or none is supported.
pub fn parse_digests(list: &str) -> Result<Vec<(DigestAlgorithm, Vec<u8>)>, DigestError> {
    let supported = [DigestAlgorithm::Md5, DigestAlgorithm::Sha256, DigestAlgorithm::Sha512];
    let mut digests = Vec::new();
    for item in list.split(',').map(str::trim) {
        let (name, value) = item.split_once('=').unwrap_or((item, ""));
        let algorithm = supported.into_iter().find(|known| known.name().eq_ignore_ascii_case(name));
        let Some(algorithm) = algorithm else { continue };
        let value =
            value.strip_prefix(':').and_then(|rest| rest.strip_suffix(':')).unwrap_or(value);
        match Base::Base64.decode(value.trim_end_matches('=')) {
            Ok(checksum) if checksum.len() == algorithm.bytes() => {
                digests.push((algorithm, checksum))
            }
            Ok(_) | Err(_) => return Err(DigestError::Malformed(algorithm)),
        }
    }
    if digests.is_empty() { Err(DigestError::Unsupported) } else { Ok(digests) }
}
