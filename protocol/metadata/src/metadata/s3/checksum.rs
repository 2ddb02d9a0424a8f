//! S3 checksums, and the arithmetic that gives the CRC of an object from the CRCs of its parts.

use serde::{Deserialize, Serialize};

/// A checksum algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Algorithm {
    /// CRC-32 (ISO-HDLC).
    Crc32,
    /// CRC-32C (Castagnoli).
    Crc32c,
    /// CRC-64/NVME.
    Crc64Nvme,
    /// SHA-1.
    Sha1,
    /// SHA-256.
    Sha256,
}

impl Algorithm {
    /// Every algorithm.
    pub const ALL: [Self; 5] =
        [Self::Crc32, Self::Crc32c, Self::Crc64Nvme, Self::Sha1, Self::Sha256];

    /// Returns the name that S3 uses.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Crc32 => "CRC32",
            Self::Crc32c => "CRC32C",
            Self::Crc64Nvme => "CRC64NVME",
            Self::Sha1 => "SHA1",
            Self::Sha256 => "SHA256",
        }
    }

    /// Returns whether a multipart upload can use the algorithm for this type of checksum.
    #[must_use]
    pub fn supports(self, kind: ChecksumType) -> bool {
        match kind {
            ChecksumType::FullObject => self.crc().is_some(),
            ChecksumType::Composite => self != Self::Crc64Nvme,
        }
    }

    const fn crc(self) -> Option<Crc> {
        match self {
            Self::Crc32 => Some(Crc { polynomial: 0xEDB8_8320, bytes: 4 }),
            Self::Crc32c => Some(Crc { polynomial: 0x82F6_3B78, bytes: 4 }),
            Self::Crc64Nvme => Some(Crc { polynomial: 0x9A6C_9329_AC4B_C9B5, bytes: 8 }),
            Self::Sha1 | Self::Sha256 => None,
        }
    }
}

/// What an object's checksum covers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChecksumType {
    /// The content.
    #[default]
    FullObject,
    /// The concatenated checksums of its parts.
    Composite,
}

/// The checksum of an object or a part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checksum {
    /// The algorithm.
    pub algorithm: Algorithm,
    /// The digest. A CRC is big-endian.
    pub digest: Vec<u8>,
}

impl Checksum {
    /// Returns the CRC of this data followed by `next_len` bytes with the CRC `next`. Returns `None`
    /// unless both are the same kind of CRC.
    #[must_use]
    pub fn concat(&self, next: &Self, next_len: u64) -> Option<Self> {
        let crc = self.algorithm.crc().filter(|_| self.algorithm == next.algorithm)?;
        let value = |digest: &[u8]| digest.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
        let joined = crc.shift(value(&self.digest), next_len) ^ value(&next.digest);
        let digest = joined.to_be_bytes()[8 - crc.bytes..].to_vec();
        Some(Self { algorithm: self.algorithm, digest })
    }
}

/// A reflected CRC: the highest bit of a value is the coefficient of x^0.
#[derive(Clone, Copy)]
struct Crc {
    polynomial: u64,
    bytes: usize,
}

impl Crc {
    /// Multiplies `value` by x^(8 * `len`), by repeated squaring.
    fn shift(self, mut value: u64, mut len: u64) -> u64 {
        let mut power = 1 << (8 * self.bytes - 9);
        while len > 0 {
            if len & 1 == 1 {
                value = self.multiply(value, power);
            }
            power = self.multiply(power, power);
            len >>= 1;
        }
        value
    }

    fn multiply(self, left: u64, mut right: u64) -> u64 {
        let mut product = 0;
        for bit in (0..8 * self.bytes).rev() {
            if (left >> bit) & 1 == 1 {
                product ^= right;
            }
            right = (right >> 1) ^ ((right & 1) * self.polynomial);
        }
        product
    }
}

#[cfg(test)]
mod tests {
    use super::{Algorithm, Checksum};

    /// Computes a CRC one bit at a time.
    fn crc_of(algorithm: Algorithm, data: &[u8]) -> Checksum {
        let crc = algorithm.crc().unwrap();
        let ones = u64::MAX >> (64 - 8 * crc.bytes);
        let state = data.iter().fold(ones, |state, byte| {
            (0..8).fold(state ^ u64::from(*byte), |s, _| (s >> 1) ^ ((s & 1) * crc.polynomial))
        });
        Checksum { algorithm, digest: (state ^ ones).to_be_bytes()[8 - crc.bytes..].to_vec() }
    }

    #[test]
    fn concatenated_crcs_give_the_standard_check_values() {
        let checks = [
            (Algorithm::Crc32, "cbf43926"),
            (Algorithm::Crc32c, "e3069283"),
            (Algorithm::Crc64Nvme, "ae8b14860a799888"),
        ];
        for (algorithm, check) in checks {
            for split in 0..=9 {
                let (head, tail) = b"123456789".split_at(split);
                let first = crc_of(algorithm, head);
                let second = crc_of(algorithm, tail);
                let joined = first.concat(&second, tail.len() as u64).unwrap();
                assert_eq!(hex::encode(&joined.digest), check);
            }
        }
    }
}
