//! Storage classes, which say whether a bucket's large blocks are replicated or coded.

use core::fmt;
use core::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::limits::{FRAGMENT_BYTES_MIN, REPLICAS_MAX};

/// Marks the byte form of a coding. No codec byte has this bit.
const CODING_FLAG: u8 = 0x80;

/// An erasure code `k+m`: any `k` of `k + m` fragments restore a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "u8", into = "u8")]
pub struct Coding {
    needed: u8,
    spare: u8,
}

impl Coding {
    /// Returns `None` unless `k` is at least 2, `m` at least 1 and their sum at most
    /// [`REPLICAS_MAX`].
    #[must_use]
    pub const fn new(k: u8, m: u8) -> Option<Self> {
        if k >= 2 && m >= 1 && k.saturating_add(m) <= REPLICAS_MAX {
            Some(Self { needed: k, spare: m })
        } else {
            None
        }
    }

    /// Returns every coding, by `k` and then `m`.
    pub fn all() -> impl Iterator<Item = Self> {
        (CODING_FLAG..=u8::MAX).filter_map(Self::from_byte)
    }

    /// Returns `k`, the number of fragments that a read needs.
    #[must_use]
    pub const fn needed(self) -> usize {
        self.needed as usize
    }

    /// Returns `m`, the number of fragments that may be lost.
    #[must_use]
    pub const fn spare(self) -> usize {
        self.spare as usize
    }

    /// Returns `k + m`, the number of peers that hold a fragment of each block.
    #[must_use]
    pub const fn holders(self) -> usize {
        self.needed() + self.spare()
    }

    /// Returns whether a leaf of this size is coded. Smaller ones stay replicated.
    #[must_use]
    pub const fn applies_to(self, bytes: u64) -> bool {
        bytes >= self.needed as u64 * FRAGMENT_BYTES_MIN
    }

    /// Returns the byte that takes the place of the codec in a fragment's key: `0b10kkkmmm`.
    #[must_use]
    pub const fn to_byte(self) -> u8 {
        CODING_FLAG | (self.needed << 3) | self.spare
    }

    /// The inverse of [`Self::to_byte`].
    #[must_use]
    pub const fn from_byte(byte: u8) -> Option<Self> {
        if byte & CODING_FLAG == 0 { None } else { Self::new((byte ^ CODING_FLAG) >> 3, byte & 7) }
    }
}

impl From<Coding> for u8 {
    fn from(coding: Coding) -> Self {
        coding.to_byte()
    }
}

impl TryFrom<u8> for Coding {
    type Error = InvalidClass;

    fn try_from(byte: u8) -> Result<Self, InvalidClass> {
        Self::from_byte(byte).ok_or(InvalidClass)
    }
}

impl fmt::Display for Coding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}+{}", self.needed, self.spare)
    }
}

/// How blocks are stored. The text form is `replicated` or `K+M`.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum StorageClass {
    /// Every holder has the whole block.
    #[default]
    Replicated,
    /// Every holder has one fragment.
    Coded(Coding),
}

impl StorageClass {
    /// Returns the erasure code, or `None` for the replicated class.
    #[must_use]
    pub const fn coding(self) -> Option<Coding> {
        match self {
            Self::Replicated => None,
            Self::Coded(coding) => Some(coding),
        }
    }

    /// Returns the class in which a bucket of this class stores a leaf or an object of this size.
    #[must_use]
    pub const fn for_size(self, bytes: u64) -> Self {
        match self {
            Self::Coded(coding) if coding.applies_to(bytes) => self,
            Self::Coded(_) | Self::Replicated => Self::Replicated,
        }
    }

    /// Returns the number of replicas that survive as many losses as `holders` peers of this class.
    #[must_use]
    pub const fn equivalent_copies(self, holders: u8) -> u8 {
        match self {
            Self::Replicated => holders,
            Self::Coded(coding) => holders.saturating_sub(coding.needed - 1),
        }
    }
}

/// The input names no storage class.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a class is `replicated` or K+M, such as 2+1 or 4+2, where K is at least 2, M at least 1 and their sum at most {REPLICAS_MAX}"
)]
pub struct InvalidClass;

impl FromStr for StorageClass {
    type Err = InvalidClass;

    fn from_str(text: &str) -> Result<Self, InvalidClass> {
        match *text.as_bytes() {
            [k @ b'0'..=b'9', b'+', m @ b'0'..=b'9'] => {
                Coding::new(k - b'0', m - b'0').map(Self::Coded).ok_or(InvalidClass)
            }
            _ if text == "replicated" => Ok(Self::Replicated),
            _ => Err(InvalidClass),
        }
    }
}

impl fmt::Display for StorageClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Replicated => f.write_str("replicated"),
            Self::Coded(coding) => coding.fmt(f),
        }
    }
}
