//! A Bloom filter of the terms in a cluster's published text.
//!
//! A catalog's [`crate::search::Summary`] keeps a limited number of terms per object. This filter
//! keeps every term, so a large vocabulary causes needless queries but never hides a document.
//!
//! The format is frozen. Each of the first four big-endian 32-bit words of a term's SHA-256, modulo
//! the number of bits, selects one bit. Bit 0 is the least significant bit of the first byte.

use core::fmt;

use bytes::Bytes;
use protocol_base::format::Blob;
use protocol_base::{Cid, Codec};
use serde::{Deserialize, Serialize};

use crate::search::{Condition, Query};

/// The largest filter, which fits in one response.
pub(super) const FILTER_BYTES_MAX: usize = 512 << 10;
/// The smallest filter.
const FILTER_BYTES_MIN: usize = 8;

/// Minimum filter bytes per term, up to [`FILTER_BYTES_MAX`]. This gives a false positive rate of
/// about 0.24%.
const BYTES_PER_TERM: usize = 2;

/// Identifies the contents of a [`ContentSummary`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SummaryDigest(pub [u8; 32]);

/// The bit numbers of one term, before they are reduced to the size of a filter.
#[derive(Clone, Copy, Debug)]
struct TermHash([u32; 4]);

impl TermHash {
    fn of(term: &str) -> Self {
        let cid = Cid::of(Codec::Raw, term.as_bytes());
        let (words, _) = cid.digest().as_chunks::<4>();
        Self(core::array::from_fn(|at| u32::from_be_bytes(words[at])))
    }

    /// Returns the byte offset and the mask of each bit, in a filter of `bytes` bytes.
    fn bits(self, bytes: usize) -> [(usize, u8); 4] {
        self.0.map(|bit| ((bit / 8) as usize % bytes, 1_u8 << (bit % 8)))
    }
}

/// Builds a [`ContentSummary`] in one pass and in constant memory.
#[derive(Debug)]
pub struct ContentSummaryBuilder {
    filter: Vec<u8>,
    terms: usize,
}

impl Default for ContentSummaryBuilder {
    fn default() -> Self {
        Self { filter: vec![0; FILTER_BYTES_MAX], terms: 0 }
    }
}

impl ContentSummaryBuilder {
    /// Adds a term of a published document. Repeating a term only makes the summary larger.
    pub fn add(&mut self, term: &str) {
        self.terms += 1;
        for (at, mask) in TermHash::of(term).bits(FILTER_BYTES_MAX) {
            self.filter[at] |= mask;
        }
    }

    /// Folds the filter to the smallest size that suits its number of terms.
    #[must_use]
    pub fn finish(self) -> ContentSummary {
        let bytes = self.terms.saturating_mul(BYTES_PER_TERM);
        let bytes = bytes.clamp(FILTER_BYTES_MIN, FILTER_BYTES_MAX).next_power_of_two();
        let mut folded = vec![0_u8; bytes];
        for part in self.filter.chunks(bytes) {
            folded.iter_mut().zip(part).for_each(|(byte, other)| *byte |= other);
        }
        ContentSummary::new(folded.into())
    }
}

/// The terms of a cluster's published text. Clones share the filter.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Blob", into = "Blob")]
pub struct ContentSummary {
    /// The length is a power of two within the filter limits.
    filter: Bytes,
    digest: SummaryDigest,
}

impl ContentSummary {
    fn new(filter: Bytes) -> Self {
        let digest = SummaryDigest(*Cid::of(Codec::Raw, &filter).digest());
        Self { filter, digest }
    }

    #[must_use]
    pub const fn digest(&self) -> SummaryDigest {
        self.digest
    }

    /// Returns whether the summary has no terms.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.filter.iter().all(|byte| *byte == 0)
    }

    pub(super) fn bytes(&self) -> usize {
        self.filter.len()
    }

    /// Estimates whether the cluster has a document that matches a query.
    #[must_use]
    pub fn prospect(&self, terms: &ContentTerms) -> Prospect {
        let has = |term: &TermHash| {
            term.bits(self.bytes()).iter().all(|(at, mask)| self.filter[*at] & mask != 0)
        };
        match terms.clauses.iter().filter(|clause| clause.iter().all(has)).count() {
            0 => Prospect::NoMatch,
            clauses if clauses < terms.clauses.len() => Prospect::SomeClauses(clauses),
            _ => Prospect::AllClauses,
        }
    }
}

impl fmt::Debug for ContentSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ContentSummary").field("bytes", &self.bytes()).finish_non_exhaustive()
    }
}

impl TryFrom<Blob> for ContentSummary {
    type Error = &'static str;

    fn try_from(Blob(filter): Blob) -> Result<Self, Self::Error> {
        let bytes = filter.len();
        if bytes.is_power_of_two() && (FILTER_BYTES_MIN..=FILTER_BYTES_MAX).contains(&bytes) {
            Ok(Self::new(filter))
        } else {
            Err("a content summary has an invalid length")
        }
    }
}

impl From<ContentSummary> for Blob {
    fn from(summary: ContentSummary) -> Self {
        Self(summary.filter)
    }
}

/// How likely a cluster is to have a hit, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Prospect {
    /// No published text matches any clause.
    NoMatch,
    /// The text may match this many clauses. A document's name could match the others.
    SomeClauses(usize),
    /// The cluster's current summary is not available.
    Unknown,
    /// The text may match every clause.
    AllClauses,
}

/// A query in the form that content summaries evaluate.
#[derive(Clone, Debug)]
pub struct ContentTerms {
    /// The terms of each word, phrase or prefix that is not negated.
    clauses: Vec<Vec<TermHash>>,
}

impl ContentTerms {
    /// Compiles a query, or returns `None` if it does not look for any text. `terms` returns the
    /// terms that a body must have to match a word or a phrase, in order.
    #[must_use]
    pub fn of(query: &Query, terms: impl Fn(&str) -> Vec<String>) -> Option<Self> {
        let mut clauses = Vec::new();
        for clause in query.clauses.iter().filter(|clause| !clause.excludes) {
            let (Condition::Word(text) | Condition::Phrase(text) | Condition::Prefix(text)) =
                &clause.wanted
            else {
                continue;
            };
            let mut hashes: Vec<TermHash> =
                terms(text).iter().map(|term| TermHash::of(term)).collect();
            if matches!(clause.wanted, Condition::Prefix(_)) {
                // A Bloom filter cannot rule out the incomplete last term.
                hashes.pop();
            }
            clauses.push(hashes);
        }
        (!clauses.is_empty()).then_some(Self { clauses })
    }
}
