//! Matches the part of a pattern between two `*` at all positions of a text at once.
//!
//! A set of positions has one bit for each byte offset, including the end of the text. Each byte of
//! a pattern maps the positions before it to those after it, so matching never backtracks.

use std::cell::RefCell;

use super::pattern::Piece;
use crate::metadata::meter;

const WORD_BITS: usize = u64::BITS as usize;

thread_local! {
    /// The text that was searched last. A permission check tests many patterns against one text.
    static RECENT: RefCell<Option<TextIndex>> = const { RefCell::new(None) };
}

/// Returns the words in a set of positions of a text.
pub(super) const fn words_for(text_bytes: usize) -> usize {
    text_bytes / WORD_BITS + 1
}

/// Returns the lowest offset at which a match of `pieces` ends, if it starts at or after `start`.
pub(super) fn earliest_end(
    pieces: &[Piece],
    text: &str,
    start: usize,
    user: Option<&str>,
) -> Option<usize> {
    RECENT.with_borrow_mut(|recent| {
        recent.take_if(|index| index.text != text);
        recent.get_or_insert_with(|| TextIndex::new(text)).earliest_end(pieces, start, user)
    })
}

struct TextIndex {
    text: String,
    /// The positions that are not inside a character.
    boundaries: Vec<u64>,
    /// For each byte value in turn, the positions that follow it.
    after_byte: Vec<u64>,
    /// A user's name and the positions that follow it. A pattern can repeat the name many times.
    after_user: Option<(String, Vec<u64>)>,
}

impl TextIndex {
    fn new(text: &str) -> Self {
        meter::add_pattern_steps(text.len());
        let words = words_for(text.len());
        let mut boundaries = vec![0; words];
        let mut after_byte = vec![0; 256 * words];
        boundaries[0] = 1;
        for (byte, end) in text.bytes().zip(1..) {
            let word = end / WORD_BITS;
            after_byte[usize::from(byte) * words + word] |= 1 << (end % WORD_BITS);
            boundaries[word] |= u64::from(text.is_char_boundary(end)) << (end % WORD_BITS);
        }
        Self { text: text.to_owned(), boundaries, after_byte, after_user: None }
    }

    fn earliest_end(
        &mut self,
        pieces: &[Piece],
        start: usize,
        user: Option<&str>,
    ) -> Option<usize> {
        let mut positions = vec![0; self.boundaries.len()];
        self.fill_from(&mut positions, start);
        let mut earliest = start;
        for piece in pieces {
            match piece {
                Piece::Any => self.fill_from(&mut positions, earliest),
                Piece::One => self.skip_character(&mut positions),
                Piece::Text(literal) => self.skip_literal(&mut positions, literal),
                Piece::User => self.skip_user(&mut positions, user?),
            }
            let word = positions.iter().position(|word| *word != 0)?;
            earliest = word * WORD_BITS + positions[word].trailing_zeros() as usize;
        }
        Some(earliest)
    }

    fn fill_from(&self, positions: &mut [u64], start: usize) {
        meter::add_pattern_steps(positions.len());
        positions.copy_from_slice(&self.boundaries);
        positions[..start / WORD_BITS].fill(0);
        positions[start / WORD_BITS] &= u64::MAX << (start % WORD_BITS);
    }

    /// Doubling moves each position by one byte. Adding the positions inside characters then
    /// carries it to the next boundary.
    fn skip_character(&self, positions: &mut [u64]) {
        meter::add_pattern_steps(positions.len());
        let mut carry = 0;
        for (word, boundaries) in positions.iter_mut().zip(&self.boundaries) {
            let sum = 2 * u128::from(*word) + u128::from(!boundaries) + carry;
            *word = low_word(sum) & boundaries;
            carry = sum >> WORD_BITS;
        }
    }

    fn skip_literal(&self, positions: &mut [u64], literal: &str) {
        let words = positions.len();
        for byte in literal.bytes() {
            advance(positions, 1, &self.after_byte[usize::from(byte) * words..][..words]);
        }
    }

    fn skip_user(&mut self, positions: &mut [u64], user: &str) {
        if user.len() > WORD_BITS {
            return self.skip_literal(positions, user);
        }
        let known = self.after_user.take().filter(|(name, _)| name == user);
        let (name, ends) = known.unwrap_or_else(|| {
            let mut ends = self.boundaries.clone();
            self.skip_literal(&mut ends, user);
            (user.to_owned(), ends)
        });
        advance(positions, user.len(), &ends);
        self.after_user = Some((name, ends));
    }
}

/// Moves all positions forward by at most [`WORD_BITS`] bytes, and keeps those in `allowed`.
fn advance(positions: &mut [u64], bytes: usize, allowed: &[u64]) {
    meter::add_pattern_steps(positions.len());
    let mut carry = 0;
    for (word, allowed) in positions.iter_mut().zip(allowed) {
        let moved = (u128::from(*word) << bytes) | carry;
        *word = low_word(moved) & allowed;
        carry = moved >> WORD_BITS;
    }
}

#[expect(clippy::cast_possible_truncation, reason = "the caller carries the high word")]
const fn low_word(value: u128) -> u64 {
    value as u64
}
