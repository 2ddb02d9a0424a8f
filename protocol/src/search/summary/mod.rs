//! A summary of many names: which words stand in which of them, and nothing else of them.
//!
//! Who has it knows how well another's names fit a query, without having the names. `field` has the words of a part of all names,
//! `bits` how they stand in bytes, `estimate` what they say of a query. The bytes are fixed; none is believed.
//! Never: divides text into words; learns of what is private.

mod bits;
mod estimate;
mod field;

use bytes::Bytes;

use self::bits::{Reader, Writer};
use self::field::{Field, Lists};
use crate::format::FormatError;
use crate::limits::{SUMMARY_BYTES_MAX, SUMMARY_NAMES_MAX};

pub use self::estimate::{Estimate, Statistics};
pub(super) use self::field::kept;

/// Version of the bytes.
const VERSION: u8 = 1;

/// Bits of a count of names or words.
const COUNT_BITS: u32 = 32;

/// Returns the term under which a summary lists part of a compound word.
///
/// The prefix is more edits away from any word than a typo may be. Peers that search only whole
/// words therefore never match these terms, and expect no hits that they would discard.
#[must_use]
pub fn part_term(part: &str) -> String {
    format!("+++{part}")
}

/// What a summary is made of: names are added one by one, those that are alike behind each other where that is possible, since
/// they take less then.
#[derive(Debug, Default)]
pub struct Outline {
    names: u32,
    fields: [Lists; 2],
}

impl Outline {
    /// Adds a name: the words of it, and those of what else it is found by.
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

    /// Returns the bytes of the summary. Cost: O(words).
    ///
    /// # Errors
    /// [`FormatError`] when there are more names or bytes than others take.
    pub fn encode(self) -> Result<Bytes, FormatError> {
        if self.names > SUMMARY_NAMES_MAX {
            return Err(malformed("too many names"));
        }
        let mut writer = Writer::default();
        writer.put(VERSION.into(), 8);
        writer.put(self.names.into(), COUNT_BITS);
        for lists in self.fields {
            lists.write(self.names, &mut writer);
        }
        let bytes = writer.into_bytes();
        if bytes.len() > SUMMARY_BYTES_MAX {
            let (bytes, bytes_max) = (bytes.len(), SUMMARY_BYTES_MAX);
            return Err(FormatError::TooLong { what: WHAT, bytes, bytes_max });
        }
        Ok(bytes.into())
    }
}

/// What errors call it.
const WHAT: &str = "a catalog summary";

/// Bytes of memory that a search takes for each name while it lasts.
const SEARCHED_BYTES: usize = 8;

/// Bytes that a name counts as at least: what ordinary names take. Searches look at each, so that names that are all alike and take next
/// to nothing would have them take longer than all that there is room for otherwise.
const NAME_BYTES_MIN: usize = 24;

/// And each word of each name: searches look at all names of every word that is like one of theirs. Names of eight words count as
/// much by these as by themselves.
const WORD_BYTES_MIN: u64 = 3;

/// See the module. Memory: its bytes, and about as much to find words in them.
#[derive(Clone, Debug)]
pub struct Summary {
    bytes: Bytes,
    names: u32,
    /// Words of names, and of what else they are found by.
    fields: [Field; 2],
}

impl Summary {
    /// Returns the summary of bytes. Memory and time are in proportion to their length.
    ///
    /// # Errors
    /// [`FormatError`] when they are none.
    pub fn decode(bytes: Bytes) -> Result<Self, FormatError> {
        if bytes.len() > SUMMARY_BYTES_MAX {
            let (bytes, bytes_max) = (bytes.len(), SUMMARY_BYTES_MAX);
            return Err(FormatError::TooLong { what: WHAT, bytes, bytes_max });
        }
        match bytes.first() {
            Some(&VERSION) => {}
            Some(&found) => return Err(FormatError::Version { what: WHAT, found }),
            None => return Err(malformed("the input is empty")),
        }
        Self::read(&bytes).ok_or_else(|| malformed("invalid term dictionary or posting lists"))
    }

    fn read(bytes: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(bytes, 8);
        let names = u32::try_from(reader.take(COUNT_BITS)?).ok()?;
        // Names that nothing is said of cost memory here, and nothing there.
        if names > SUMMARY_NAMES_MAX || names as usize > bytes.len() * 8 {
            return None;
        }
        let fields = [Field::read(names, &mut reader)?, Field::read(names, &mut reader)?];
        let is_whole = reader.at.div_ceil(8) == bytes.len();
        is_whole.then(|| Self { bytes: bytes.clone(), names, fields })
    }

    /// Returns how many names it is of.
    #[must_use]
    pub const fn names(&self) -> u32 {
        self.names
    }

    /// Returns bytes of memory that it takes, and that searches take for it, or counts as taking.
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
    FormatError::Malformed { what: WHAT, detail: detail.to_owned() }
}

#[cfg(test)]
mod summary_test;
