//! The inverted index of one summary field: its words and the names that contain each.
//!
//! The encoding lists the words in sorted order, each with its shared prefix omitted and followed
//! by its posting list.

use std::collections::BTreeMap;

use fst::automaton::{Automaton, Str};
use protocol_base::limits::{SUMMARIES_BYTES_MAX, SUMMARY_WORD_BYTES_MAX, SUMMARY_WORDS_MAX};

use super::COUNT_BITS;
use super::bits::{BitReader, BitWriter};
use super::words::SortedWords;

/// Appended to a word to list the names that contain it more than once. No word contains this byte.
const REPEAT_MARKER: u8 = 0;

/// Truncates a word to the stored length. Longer words are mostly hashes, which a prefix
/// identifies.
pub(in crate::search) fn kept(word: &str) -> &str {
    &word[..word.floor_char_boundary(SUMMARY_WORD_BYTES_MAX)]
}

/// The posting lists of a field under construction.
#[derive(Debug, Default)]
pub(super) struct PostingLists(BTreeMap<Vec<u8>, Vec<u32>>);

impl PostingLists {
    pub(super) fn add(&mut self, number: u32, words: impl IntoIterator<Item = String>) {
        for word in words.into_iter().take(SUMMARY_WORDS_MAX) {
            let word = kept(&word).as_bytes();
            if word.is_empty() {
                continue;
            }
            // Names are added in order, so the list's last element shows whether this is a repeat.
            let is_new = self.put(word.to_vec(), number);
            if !is_new {
                self.put([word, &[REPEAT_MARKER]].concat(), number);
            }
        }
    }

    /// Adds a name to a word's list. Returns false if it was already there.
    fn put(&mut self, word: Vec<u8>, number: u32) -> bool {
        let numbers = self.0.entry(word).or_default();
        let is_new = numbers.last() != Some(&number);
        if is_new {
            numbers.push(number);
        }
        is_new
    }

    pub(super) fn write(self, names: u32, writer: &mut BitWriter) {
        writer.put(self.0.len() as u64, COUNT_BITS);
        let mut last: Vec<u8> = Vec::new();
        for (word, numbers) in self.0 {
            let shared = word.iter().zip(&last).take_while(|(a, b)| a == b).count();
            writer.put_number((last.len() - shared) as u64);
            let mut before = word[..shared].last().copied();
            for letter in word[shared..].iter().copied().map(Some).chain([None]) {
                put_letter(writer, before, letter);
                before = letter;
            }
            writer.put_number(numbers.len() as u64 - 1);
            writer.put_set(&numbers, 0, names);
            last = word;
        }
    }
}

/// Returns the first character and size of the alphabet expected next: digits after a digit,
/// otherwise letters. Two further codes mean end of word and a literal byte.
fn alphabet(before: Option<u8>) -> (u8, u8) {
    if before.is_some_and(|before| before.is_ascii_digit()) { (b'0', 10) } else { (b'a', 26) }
}

fn put_letter(writer: &mut BitWriter, before: Option<u8>, letter: Option<u8>) {
    let (first, count) = alphabet(before);
    let range = u64::from(count) + 2;
    match letter {
        None => writer.put_below(count.into(), range),
        Some(letter) if (first..first + count).contains(&letter) => {
            writer.put_below(u64::from(letter - first), range);
        }
        Some(letter) => {
            writer.put_below(u64::from(count) + 1, range);
            writer.put(letter.into(), 8);
        }
    }
}

/// Reads a character. Returns `Some(None)` at the end of a word.
fn take_letter(reader: &mut BitReader<'_>, before: Option<u8>) -> Option<Option<u8>> {
    let (first, count) = alphabet(before);
    let code = u8::try_from(reader.take_below(u64::from(count) + 2)?).ok()?;
    if code == count {
        Some(None)
    } else if code < count {
        Some(Some(first + code))
    } else {
        Some(Some(u8::try_from(reader.take(8)?).ok()?))
    }
}

/// One decoded field of a summary.
#[derive(Clone, Debug)]
pub(super) struct Field {
    words: SortedWords,
    /// The bit offset of each word's posting list.
    starts: Vec<u32>,
    /// Number of words in each name.
    lengths: Vec<u8>,
    /// Total number of words in all names.
    pub(super) length: u64,
}

impl Field {
    pub(super) fn read(names: u32, reader: &mut BitReader<'_>) -> Option<Self> {
        let count = reader.take(COUNT_BITS)?;
        let mut words = SortedWords::default();
        let mut starts = Vec::new();
        let mut lengths = vec![0_u8; names as usize];
        let mut length = 0;
        // A run of names costs no bits, so the input size does not bound the total.
        let length_max = u64::from(names) * SUMMARY_WORDS_MAX as u64;
        let mut word: Vec<u8> = Vec::new();
        for _ in 0..count {
            let dropped = usize::try_from(reader.take_number()?).ok()?;
            word.truncate(word.len().checked_sub(dropped)?);
            while let Some(letter) = take_letter(reader, word.last().copied())? {
                word.push(letter);
                // Allow one extra byte for the repeat marker.
                if word.len() > SUMMARY_WORD_BYTES_MAX + 1 {
                    return None;
                }
            }
            words.push(&word)?;
            starts.push(u32::try_from(reader.at).ok()?);
            let count = take_count(reader)?;
            length += u64::from(count);
            // A shared prefix costs no bits either, so stop at what the cache could hold.
            if length > length_max || words.memory() + 4 * starts.len() > SUMMARIES_BYTES_MAX / 2 {
                return None;
            }
            reader.take_set(count, 0, names, &mut |from, to| {
                let all = lengths.get_mut(from as usize..to as usize).unwrap_or_default();
                all.iter_mut().for_each(|length| *length = length.saturating_add(1));
            })?;
        }
        Some(Self { words, starts, lengths, length })
    }

    pub(super) fn memory(&self) -> usize {
        self.words.memory() + 4 * self.starts.len() + self.lengths.len()
    }

    /// Returns the number of words in a name.
    pub(super) fn length_of(&self, name: u32) -> u8 {
        self.lengths.get(name as usize).copied().unwrap_or(0)
    }

    /// Returns how many names contain `word`.
    pub(super) fn count(&self, bytes: &[u8], word: &str) -> u32 {
        let at = self
            .words
            .index_of(kept(word).as_bytes())
            .and_then(|index| self.names_at(bytes, index));
        at.map_or(0, |(count, _)| count)
    }

    fn names_at<'a>(&self, bytes: &'a [u8], index: usize) -> Option<(u32, BitReader<'a>)> {
        let start = self.starts.get(index)?;
        let mut reader = BitReader::new(bytes, *start as usize);
        Some((take_count(&mut reader)?, reader))
    }

    /// Calls `found` with each half-open range of names in a word's posting list.
    fn each(&self, bytes: &[u8], index: Option<usize>, mut found: impl FnMut(u32, u32)) {
        let names = u32::try_from(self.lengths.len()).unwrap_or(u32::MAX);
        if let Some((count, mut reader)) = index.and_then(|index| self.names_at(bytes, index)) {
            // Cannot fail, because the list was validated when the field was read.
            let _is_whole = reader.take_set(count, 0, names, &mut found);
        }
    }

    /// Calls `found` with each name that contains `word`, in order, and whether the word is
    /// repeated.
    pub(super) fn names_of(&self, bytes: &[u8], word: &str, mut found: impl FnMut(u32, bool)) {
        let word = kept(word).as_bytes();
        let mut again = Vec::new();
        let more = self.words.index_of(&[word, &[REPEAT_MARKER]].concat());
        self.each(bytes, more, |from, to| again.extend(from..to));
        let mut again = again.into_iter().peekable();
        self.each(bytes, self.words.index_of(word), |from, to| {
            (from..to).for_each(|name| found(name, again.next_if_eq(&name).is_some()));
        });
    }

    /// Returns for each name whether it has a word with this prefix.
    pub(super) fn names_with_prefix(&self, bytes: &[u8], word: &str) -> Vec<bool> {
        self.names_matching(bytes, Str::new(kept(word)).starts_with())
    }

    /// Returns for each name whether it has a word that the automaton accepts.
    pub(super) fn names_matching(&self, bytes: &[u8], like: impl Automaton) -> Vec<bool> {
        let mut found = vec![false; self.lengths.len()];
        self.words.search(&like, |index| {
            self.each(bytes, Some(index), |from, to| {
                found.get_mut(from as usize..to as usize).unwrap_or_default().fill(true);
            });
        });
        found
    }
}

fn take_count(reader: &mut BitReader<'_>) -> Option<u32> {
    u32::try_from(reader.take_number()? + 1).ok()
}
