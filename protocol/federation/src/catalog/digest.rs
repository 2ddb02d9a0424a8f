//! A catalog's digest: the origin's signed statement of exactly which entries a version has.
//!
//! Signatures on single entries cannot show that a set is complete. A digest splits the sequence
//! numbers into ranges and lists a hash of each range's entry ids. One signature therefore covers
//! every entry, and a reader can take each range from any peer.
//!
//! Ranges end at multiples of powers of two. A change thus alters one range and leaves the bounds
//! of the others alone, so a reader fetches only that range.

use bytes::Bytes;
use protocol_base::cluster_key::{ClusterKey, Signed};
use protocol_base::format::{blob, decode, encode};
use protocol_base::limits::{
    CATALOG_ENTRY_BYTES_MAX, DIGEST_BYTES_MAX, DIGEST_ENTRY_BYTES_MAX, DIGEST_RANGES_MAX,
    OVERLAY_ENTRIES_BYTES_MAX, OVERLAY_IDS_MAX,
};
use protocol_base::{Cid, Codec};
use protocol_metadata::metadata::friends::Audience;
use serde::{Deserialize, Serialize};

use super::message::malformed;
use super::{CatalogError, CatalogVersion, EntryId, Head};

const NAME: &str = "a catalog digest";

/// A digest may have this many ranges, and one more for every [`RANGE_ENTRIES_MIN`] entries. This
/// keeps the memory for digests within the quota of entries.
const SPARSE_RANGES_MAX: u64 = 64;
const RANGE_ENTRIES_MIN: u64 = 16;

/// What a digest needs to know of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryStub {
    pub sequence: u64,
    pub id: EntryId,
    /// The length of the entry's encoding.
    pub bytes: usize,
}

impl EntryStub {
    #[must_use]
    pub fn of(sequence: u64, encoded: &[u8]) -> Self {
        Self { sequence, id: EntryId(*Cid::of(Codec::Raw, encoded).digest()), bytes: encoded.len() }
    }
}

/// The entries whose sequence numbers are from `first` to `last`. They fit in one response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Range {
    pub first: u64,
    pub last: u64,
    pub entries: usize,
    bytes: usize,
    /// The SHA-256 of the entry ids, in sequence order.
    hash: [u8; 32],
}

impl Range {
    fn of(first: u64, last: u64, stubs: &[EntryStub]) -> Self {
        let ids: Vec<u8> = stubs.iter().flat_map(|stub| stub.id.0).collect();
        let hash = *Cid::of(Codec::Raw, &ids).digest();
        Self { first, last, entries: stubs.len(), bytes: total_bytes(stubs), hash }
    }

    /// Returns whether `stubs` are exactly this range's entries, in order.
    #[must_use]
    pub fn is_matched_by(&self, stubs: &[EntryStub]) -> bool {
        stubs.is_sorted_by(|one, next| one.sequence < next.sequence)
            && stubs.iter().all(|stub| (self.first..=self.last).contains(&stub.sequence))
            && *self == Self::of(self.first, self.last, stubs)
    }
}

fn total_bytes(stubs: &[EntryStub]) -> usize {
    stubs.iter().map(|stub| stub.bytes).sum()
}

const fn fits_a_response(entries: usize, bytes: usize) -> bool {
    entries <= OVERLAY_IDS_MAX && bytes <= OVERLAY_ENTRIES_BYTES_MAX
}

/// Divides `first..=last` at the highest bit in which its entries differ, until every part fits.
fn split(first: u64, last: u64, stubs: &[EntryStub], ranges: &mut Vec<Range>) {
    let ends = stubs.first().zip(stubs.last());
    let bit = ends.and_then(|(low, high)| (low.sequence ^ high.sequence).checked_ilog2());
    match ends.zip(bit).filter(|_| !fits_a_response(stubs.len(), total_bytes(stubs))) {
        Some(((_, high), bit)) => {
            let middle = high.sequence >> bit << bit;
            let (below, above) = stubs.split_at(stubs.partition_point(|it| it.sequence < middle));
            split(first, middle - 1, below, ranges);
            split(middle, last, above, ranges);
        }
        None => ranges.push(Range::of(first, last, stubs)),
    }
}

/// The signed part of a digest. Its encoding is frozen (see [`protocol_base::format`]).
#[derive(Serialize, Deserialize)]
struct Statement {
    /// The signed head of the version, which also gives the key and the time.
    #[serde(with = "blob")]
    head: Bytes,
    audience: Audience,
    ranges: Vec<Range>,
}

#[derive(Serialize, Deserialize)]
struct SignedStatement {
    #[serde(with = "blob")]
    statement: Bytes,
    #[serde(with = "blob")]
    signature: Bytes,
}

/// A verified digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Digest {
    pub head: Head,
    pub signed_head: Bytes,
    /// Who could read this version when the origin signed it.
    pub audience: Audience,
    /// In order. Together they cover every sequence number.
    pub ranges: Vec<Range>,
    /// The form in which the digest is stored and sent.
    pub signed: Bytes,
}

impl Digest {
    /// Signs the version that `head` announces. `stubs` are its entries in sequence order.
    ///
    /// # Errors
    /// [`CatalogError`] if the head counts other entries, or the catalog exceeds a digest's limits.
    pub fn sign(
        key: &ClusterKey,
        head: Bytes,
        audience: Audience,
        stubs: &[EntryStub],
    ) -> Result<Self, CatalogError> {
        let mut ranges = Vec::new();
        split(0, u64::MAX, stubs, &mut ranges);
        let statement = encode(NAME, &Statement { head, audience, ranges }, DIGEST_BYTES_MAX)?;
        let signature = Bytes::copy_from_slice(&key.sign(Signed::Digest, &statement));
        Self::checked(encode(NAME, &SignedStatement { statement, signature }, DIGEST_BYTES_MAX)?)
    }

    /// Decodes and verifies a digest from any source. Cost: two signature checks.
    ///
    /// # Errors
    /// [`CatalogError`] if it is malformed, exceeds a limit, or is not signed by its cluster.
    pub fn checked(signed: Bytes) -> Result<Self, CatalogError> {
        let SignedStatement { statement, signature } = decode(NAME, &signed, DIGEST_BYTES_MAX)?;
        let Statement { head: signed_head, audience, ranges } =
            decode(NAME, &statement, DIGEST_BYTES_MAX)?;
        let head = Head::checked(&signed_head)?;
        if !head.key.verify(Signed::Digest, &statement, &signature) {
            return Err(CatalogError::Signature { what: NAME });
        }
        if !are_valid(&ranges, head.entries) {
            return Err(malformed(NAME, "its ranges are inconsistent or exceed a limit"));
        }
        Ok(Self { head, signed_head, audience, ranges, signed })
    }

    #[must_use]
    pub const fn version(&self) -> CatalogVersion {
        self.head.version
    }

    /// Returns the range that covers a sequence number.
    #[must_use]
    pub fn range_at(&self, sequence: u64) -> Range {
        // `checked` has made sure that the last range ends at `u64::MAX`.
        self.ranges[self.ranges.partition_point(|range| range.last < sequence)]
    }
}

fn are_valid(ranges: &[Range], entries: u64) -> bool {
    let are_adjacent = |one: &Range, next: &Range| one.last.checked_add(1) == Some(next.first);
    let total = |of: fn(&Range) -> usize| ranges.iter().map(|it| of(it) as u64).sum::<u64>();
    ranges.first().zip(ranges.last()).is_some_and(|(a, z)| (a.first, z.last) == (0, u64::MAX))
        && ranges.is_sorted_by(are_adjacent)
        && ranges.iter().all(|it| it.first <= it.last && fits_a_response(it.entries, it.bytes))
        && ranges.len() <= DIGEST_RANGES_MAX
        && total(|range| range.entries) == entries
        && ranges.len() as u64 <= SPARSE_RANGES_MAX + entries / RANGE_ENTRIES_MIN
        && total(|range| range.bytes)
            <= entries * DIGEST_ENTRY_BYTES_MAX + CATALOG_ENTRY_BYTES_MAX as u64
}
