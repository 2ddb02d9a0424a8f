//! A catalog summary: a compact inverted index of which words occur in which object names.
//!
//! It lets a peer estimate how well a remote catalog matches a query without having its names.
//! `field` holds the words, `bits` the encoding and `estimate` the scoring. The format is frozen,
//! and the decoder treats its input as untrusted. The caller tokenises the text and supplies only
//! public names.

mod bits;
mod estimate;
mod field;
mod words;

use bytes::Bytes;
use protocol_base::format::FormatError;
use protocol_base::limits::{SUMMARY_BYTES_MAX, SUMMARY_NAMES_MAX};

use self::bits::{BitReader, BitWriter};
use self::field::{Field, PostingLists};

pub use self::estimate::{Estimate, Statistics};
pub(super) use self::field::kept;

/// Format version.
const VERSION: u8 = 1;

/// Width of a count of names or words.
const COUNT_BITS: u32 = 32;

/// Returns the term under which a summary lists part of a compound word.
///
/// The `+++` prefix exceeds the edit distance allowed for typos. Peers that search only whole words
/// therefore never match these terms, and do not count hits that they would later discard.
#[must_use]
pub fn part_term(part: &str) -> String {
    format!("+++{part}")
}

/// Builds a summary. Add similar names consecutively where possible, because they compress better.
#[derive(Debug, Default)]
pub struct SummaryBuilder {
    names: u32,
    fields: [PostingLists; 2],
}

impl SummaryBuilder {
    /// Adds an object, given the words of its name and of its other searchable fields.
    pub fn add(
        &mut self,
        name: impl IntoIterator<Item = String>,
        rest: impl IntoIterator<Item = String>,
    ) {
        let [names, rests] = &mut self.fields;
        names.add(self.names, name);
        rests.add(self.names, rest);
        self.names += 1;
    }

    /// Encodes the summary. Cost: O(words).
    ///
    /// # Errors
    /// [`FormatError`] if it has more names or bytes than other peers accept.
    pub fn encode(self) -> Result<Bytes, FormatError> {
        if self.names > SUMMARY_NAMES_MAX {
            return Err(malformed("too many names"));
        }
        let mut writer = BitWriter::default();
        writer.put(VERSION.into(), 8);
        writer.put(self.names.into(), COUNT_BITS);
        for lists in self.fields {
            lists.write(self.names, &mut writer);
        }
        let bytes = writer.into_bytes();
        if bytes.len() > SUMMARY_BYTES_MAX {
            let bytes = bytes.len();
            let bytes_max = SUMMARY_BYTES_MAX;
            return Err(FormatError::TooLong { what: FORMAT_NAME, bytes, bytes_max });
        }
        Ok(bytes.into())
    }
}

/// The name of this format in error messages.
const FORMAT_NAME: &str = "a catalog summary";

/// Temporary memory that a search needs per name.
const SEARCHED_BYTES: usize = 8;

/// Minimum memory charged per name, about what a typical name takes. Searches visit every name, so
/// highly compressible names could otherwise make them arbitrarily slow within the memory limit.
const NAME_BYTES_MIN: usize = 24;

/// Minimum memory charged per word of each name, because searches walk the posting list of every
/// similar word. At eight words per name, both minimums are equal.
const WORD_BYTES_MIN: u64 = 3;

/// A decoded catalog summary. It uses two to three times its encoded size.
#[derive(Clone, Debug)]
pub struct Summary {
    bytes: Bytes,
    names: u32,
    /// The name field, and one for all other searchable text.
    fields: [Field; 2],
}

impl Summary {
    /// Decodes a summary, in time and memory proportional to its length.
    pub fn decode(bytes: Bytes) -> Result<Self, FormatError> {
        if bytes.len() > SUMMARY_BYTES_MAX {
            let bytes = bytes.len();
            let bytes_max = SUMMARY_BYTES_MAX;
            return Err(FormatError::TooLong { what: FORMAT_NAME, bytes, bytes_max });
        }
        match bytes.first() {
            Some(&VERSION) => {}
            Some(&found) => return Err(FormatError::Version { what: FORMAT_NAME, found }),
            None => return Err(malformed("the input is empty")),
        }
        Self::read(&bytes).ok_or_else(|| malformed("invalid term dictionary or posting lists"))
    }

    fn read(bytes: &Bytes) -> Option<Self> {
        let mut reader = BitReader::new(bytes, 8);
        let names = u32::try_from(reader.take(COUNT_BITS)?).ok()?;
        // Names without words are free to encode but cost memory here, so bound them by the input
        // size.
        if names > SUMMARY_NAMES_MAX || names as usize > bytes.len() * 8 {
            return None;
        }
        let fields = [Field::read(names, &mut reader)?, Field::read(names, &mut reader)?];
        let is_whole = reader.at.div_ceil(8) == bytes.len();
        is_whole.then(|| Self { bytes: bytes.clone(), names, fields })
    }

    /// Returns the number of names.
    #[must_use]
    pub const fn names(&self) -> u32 {
        self.names
    }

    /// Returns the memory to charge for this summary, including what searching it needs.
    #[must_use]
    pub fn memory(&self) -> usize {
        let fields: usize = self.fields.iter().map(Field::memory).sum();
        let names = self.names as usize;
        let words: u64 = self.fields.iter().map(|field| field.length).sum();
        let words = usize::try_from(words * WORD_BYTES_MIN).unwrap_or(usize::MAX);
        (self.bytes.len() + fields + names * SEARCHED_BYTES).max(names * NAME_BYTES_MIN).max(words)
    }
}

fn malformed(detail: &str) -> FormatError {
    FormatError::Malformed { what: FORMAT_NAME, detail: detail.to_owned() }
}

#[cfg(test)]
mod summary_test;
