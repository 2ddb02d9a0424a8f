//! Content identifiers (CIDs), which name a block by its hash.
//!
//! Shoal supports only version 1 with SHA-256 and the raw or dag-pb codec. That keeps a [`Cid`]
//! small and `Copy`, and excludes weak hashes and identity hashes, which embed their data. Only
//! this module uses the `cid` and `multihash` crates.
//!
//! Between members and in the store, a [`Cid`] can also be the key of a block's fragments in one
//! erasure code. No public parser accepts such a key.
//!
//! Source: the CID specification (multiformats/cid) and the multicodec table.

use core::fmt;
use core::str::FromStr;

use multihash_codetable::Code;
use serde::{Deserialize, Deserializer, Serialize};

use crate::erasure::{Coding, Fragment, StorageClass};
use crate::record::{codec_byte, codec_of};
use crate::sha256;

/// Multicodec of SHA-256.
const SHA2_256: u64 = 0x12;
/// Longest accepted text. A base32 CIDv1 has 59 characters, which leaves room for other bases.
const TEXT_CHARS_MAX: usize = 128;

/// The format of a block's bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Codec {
    /// Plain file data (`raw`, 0x55).
    Raw,
    /// A UnixFS node with links (`dag-pb`, 0x70).
    DagPb,
}

impl Codec {
    /// Returns the multicodec number.
    #[must_use]
    pub const fn code(self) -> u64 {
        match self {
            Self::Raw => 0x55,
            Self::DagPb => 0x70,
        }
    }
}

/// The input is not a CID that Shoal supports.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CidError {
    /// The input is not a valid CID.
    #[error("{text:?} is not a CID")]
    Malformed { text: String },
    /// The input is a valid CID with an unsupported codec or hash.
    #[error(
        "CID with version {version}, codec 0x{codec:x} and hash 0x{hash:x} is not supported (only raw or dag-pb with SHA-256)"
    )]
    Unsupported { version: u64, codec: u64, hash: u64 },
}

/// A block's identifier: its codec and the SHA-256 of its bytes.
///
/// The text form is CIDv1 in base32 (`bafk…`, `bafy…`). Version 0 (`Qm…`) is parsed and converted
/// to version 1. Serde encodes the fields, for use in binary formats.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Cid {
    digest: [u8; 32],
    #[serde(rename = "codec", deserialize_with = "Form::of_whole_block")]
    form: Form,
}

/// What is stored under a [`Cid`]. The first variants are encoded like those of [`Codec`], and all
/// sort like their [`Cid::form_byte`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
enum Form {
    Raw,
    DagPb,
    /// A fragment of the raw block with this digest.
    Fragment(Coding),
}

impl Form {
    const fn of(codec: Codec) -> Self {
        match codec {
            Codec::Raw => Self::Raw,
            Codec::DagPb => Self::DagPb,
        }
    }

    fn of_whole_block<'de, D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Codec::deserialize(from).map(Self::of)
    }
}

impl Cid {
    /// Size of the binary form: version, codec, hash code, hash length and digest.
    pub const BYTES: usize = 36;

    /// Hashes a block. Cost: about 0.5 ms per MiB with SHA instructions, and 5 ms without.
    #[must_use]
    pub fn of(codec: Codec, bytes: &[u8]) -> Self {
        Self::from_digest(codec, sha256::digest(bytes))
    }

    /// Returns the CID for an already computed digest.
    #[must_use]
    pub const fn from_digest(codec: Codec, digest: [u8; 32]) -> Self {
        Self { digest, form: Form::of(codec) }
    }

    /// Returns whether `bytes` hash to this CID or, for a fragment key, are an intact fragment of
    /// its block. Cost: as [`Cid::of`].
    #[must_use]
    pub fn matches(&self, bytes: &[u8]) -> bool {
        match self.class().coding() {
            None => Self::of(self.codec(), bytes) == *self,
            Some(coding) => Fragment::is_intact(&self.digest, coding, bytes),
        }
    }

    #[must_use]
    pub const fn codec(&self) -> Codec {
        match self.form {
            Form::Raw | Form::Fragment(_) => Codec::Raw,
            Form::DagPb => Codec::DagPb,
        }
    }

    /// Returns the key under which a class stores this block. Only raw blocks are coded.
    #[must_use]
    pub const fn in_class(self, class: StorageClass) -> Self {
        match (self.codec(), class.coding()) {
            (Codec::Raw, Some(coding)) => Self { form: Form::Fragment(coding), ..self },
            (Codec::DagPb, _) | (_, None) => self.block(),
        }
    }

    /// Returns the coding of a fragment key. Any other CID names replicas.
    #[must_use]
    pub const fn class(&self) -> StorageClass {
        match self.form {
            Form::Raw | Form::DagPb => StorageClass::Replicated,
            Form::Fragment(coding) => StorageClass::Coded(coding),
        }
    }

    /// Returns whether this is a fragment key.
    #[must_use]
    pub const fn is_fragment(&self) -> bool {
        matches!(self.form, Form::Fragment(_))
    }

    /// Returns the CID of the whole block.
    #[must_use]
    pub const fn block(self) -> Self {
        Self::from_digest(self.codec(), self.digest)
    }

    /// Returns the byte that follows the digest in the store and in inventories.
    pub const fn form_byte(&self) -> u8 {
        match self.class().coding() {
            None => codec_byte(self.codec()),
            Some(coding) => coding.to_byte(),
        }
    }

    /// The inverse of [`Self::form_byte`].
    pub fn from_form_byte(byte: u8, digest: [u8; 32]) -> Option<Self> {
        let form = codec_of(byte).map(Form::of).or(Coding::from_byte(byte).map(Form::Fragment))?;
        Some(Self { digest, form })
    }

    /// Like [`Self::from_bytes`], but also accepts a fragment key.
    pub(crate) fn from_member_bytes(bytes: &[u8]) -> Option<Self> {
        match bytes.split_first_chunk() {
            Some((&[1, form, 0x12, 32], digest)) => {
                Self::from_form_byte(form, digest.try_into().ok()?)
            }
            Some(_) | None => Self::from_bytes(bytes).ok(),
        }
    }

    /// Like [`Deserialize::deserialize`], but also accepts a fragment key.
    pub fn deserialize_any_form<'de, D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Deserialize::deserialize(from).map(|(digest, form)| Self { digest, form })
    }

    /// Returns the block's SHA-256, which placement and the indexes use as its key.
    #[must_use]
    pub const fn digest(&self) -> &[u8; 32] {
        &self.digest
    }

    /// Returns the binary CIDv1.
    #[must_use]
    pub fn to_bytes(&self) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        // Both codec numbers fit in a one-byte varint.
        bytes[0] = 1;
        bytes[1] = self.form_byte();
        bytes[2] = 0x12;
        bytes[3] = 32;
        bytes[4..].copy_from_slice(&self.digest);
        bytes
    }

    /// Parses a binary CID that spans all of `bytes`.
    ///
    /// # Errors
    /// [`CidError::Malformed`] or [`CidError::Unsupported`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, CidError> {
        let malformed = || CidError::Malformed { text: format!("{} bytes", bytes.len()) };
        if bytes.len() > TEXT_CHARS_MAX {
            return Err(malformed());
        }
        let mut rest = bytes;
        let parsed = cid::Cid::read_bytes(&mut rest).map_err(|_| malformed())?;
        if !rest.is_empty() {
            return Err(malformed());
        }
        Self::from_general(&parsed)
    }

    fn from_general(general: &cid::Cid) -> Result<Self, CidError> {
        let unsupported = || CidError::Unsupported {
            version: general.version().into(),
            codec: general.codec(),
            hash: general.hash().code(),
        };
        let codec = match general.codec() {
            0x55 => Codec::Raw,
            0x70 => Codec::DagPb,
            _ => return Err(unsupported()),
        };
        if general.hash().code() != SHA2_256 {
            return Err(unsupported());
        }
        let digest = general.hash().digest().try_into().map_err(|_| unsupported())?;
        Ok(Self::from_digest(codec, digest))
    }
}

impl fmt::Display for Cid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hash = multihash::Multihash::<64>::wrap(Code::Sha2_256.into(), &self.digest)
            .map_err(|_| fmt::Error)?;
        fmt::Display::fmt(&cid::Cid::new_v1(self.codec().code(), hash), f)?;
        self.class().coding().map_or(Ok(()), |coding| write!(f, " ({coding})"))
    }
}

impl fmt::Debug for Cid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Cid {
    type Err = CidError;

    fn from_str(text: &str) -> Result<Self, CidError> {
        let malformed = || CidError::Malformed { text: text.chars().take(80).collect() };
        if text.len() > TEXT_CHARS_MAX {
            return Err(malformed());
        }
        // The library's own text parser ignores bytes after the hash.
        let encoded = text.split_once("/ipfs/").map_or(text, |(_, encoded)| encoded);
        let bytes = if cid::Version::is_v0_str(encoded) {
            cid::multibase::Base::Base58Btc.decode(encoded)
        } else {
            cid::multibase::decode(encoded).map(|(_, bytes)| bytes)
        };
        Self::from_bytes(&bytes.map_err(|_| malformed())?).map_err(|error| match error {
            CidError::Malformed { .. } => malformed(),
            CidError::Unsupported { .. } => error,
        })
    }
}

/// A [`Cid`] that remembers whether it was written as version 0 (`Qm…`). Other IPFS tools treat the
/// two versions as different CIDs, so CAR files must preserve them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VersionedCid {
    cid: Cid,
    is_v0: bool,
}

impl VersionedCid {
    /// Bytes of a binary CIDv0, which is a bare multihash.
    pub(crate) const V0_BYTES: usize = 34;

    /// Only dag-pb CIDs have a version 0.
    pub(crate) fn new(cid: Cid, is_v0: bool) -> Self {
        Self { cid, is_v0: is_v0 && cid.codec() == Codec::DagPb }
    }

    /// Returns the block's CID as Shoal stores it.
    #[must_use]
    pub const fn cid(&self) -> Cid {
        self.cid
    }

    pub(crate) const fn is_v0(&self) -> bool {
        self.is_v0
    }

    /// Returns the binary form in its original version.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        self.cid.to_bytes()[if self.is_v0 { Cid::BYTES - Self::V0_BYTES } else { 0 }..].to_vec()
    }

    /// Parses the binary CID at the start of `bytes`, and returns the rest.
    pub(crate) fn split_prefix(bytes: &[u8]) -> Result<(Self, &[u8]), CidError> {
        let mut rest = bytes;
        let parsed = cid::Cid::read_bytes(&mut rest)
            .map_err(|_| CidError::Malformed { text: format!("{} bytes", bytes.len()) })?;
        Ok((Self::new(Cid::from_general(&parsed)?, parsed.version() == cid::Version::V0), rest))
    }
}

impl From<Cid> for VersionedCid {
    fn from(cid: Cid) -> Self {
        Self { cid, is_v0: false }
    }
}

impl fmt::Display for VersionedCid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_v0 {
            return f.write_str(&bs58::encode(self.to_bytes()).into_string());
        }
        fmt::Display::fmt(&self.cid, f)
    }
}

impl FromStr for VersionedCid {
    type Err = CidError;

    fn from_str(text: &str) -> Result<Self, CidError> {
        let encoded = text.split_once("/ipfs/").map_or(text, |(_, encoded)| encoded);
        Ok(Self::new(text.parse()?, cid::Version::is_v0_str(encoded)))
    }
}

#[cfg(test)]
mod tests {
    use super::{Cid, CidError, Codec};

    const EMPTY: &str = "bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku";

    #[test]
    fn empty_block_has_the_well_known_cid() {
        let cid = Cid::of(Codec::Raw, b"");
        assert_eq!(cid.to_string(), EMPTY);
        assert_eq!(EMPTY.parse(), Ok(cid));
        assert_eq!(Cid::from_bytes(&cid.to_bytes()), Ok(cid));
        assert!(cid.matches(b"") && !cid.matches(b"x"));
    }

    #[test]
    fn text_with_trailing_bytes_is_rejected_in_every_base() {
        use cid::multibase::{Base, encode};
        let cid = Cid::of(Codec::Raw, b"");
        for base in [Base::Base32Lower, Base::Base58Btc, Base::Base16Lower, Base::Base64Url] {
            assert_eq!(encode(base, cid.to_bytes()).parse(), Ok(cid));
            let text = encode(base, [&cid.to_bytes()[..], &[0]].concat());
            assert_eq!(text.parse::<Cid>(), Err(CidError::Malformed { text: text.clone() }));
        }
        assert_eq!(format!("/ipfs/{EMPTY}").parse(), Ok(cid));
    }

    #[test]
    fn version_0_is_read_as_version_1() {
        let v0: Cid = "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn".parse().unwrap();
        assert_eq!(v0.codec(), Codec::DagPb);
        assert!(v0.to_string().starts_with("bafybei"));
    }

    #[test]
    fn rejects_identity_hashes_and_malformed_input() {
        // An identity hash embeds the data itself.
        let identity = [1, 0x55, 0x00, 2, b'h', b'i'];
        assert!(matches!(Cid::from_bytes(&identity), Err(CidError::Unsupported { hash: 0, .. })));
        let mut trailing = Cid::of(Codec::Raw, b"").to_bytes().to_vec();
        trailing.push(0);
        assert!(Cid::from_bytes(&trailing).is_err());
        for text in ["", "x", "bafk", &"b".repeat(100_000)] {
            assert!(text.parse::<Cid>().is_err(), "{text:.20}");
        }
    }
}
