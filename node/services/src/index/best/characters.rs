//! Compiles a run of characters that may be several words, such as `红烧肉食谱`.
//!
//! Each character counts as a word of the query, and a document has it if it has a gram with that
//! character. A text with `红烧肉` and `食谱` therefore lacks nothing, although `肉食` is a gram too.

use std::collections::BTreeSet;
use std::ops::Range;

use node_parsers::groupings::pattern::Pattern;

use super::language;
use super::matcher::{Compiled, Spelling};
use super::split::{SYLLABLE_WEIGHT, grams, weight};
use super::word::{Quality, Word};
use crate::index::contents::WordRanges;
use crate::index::parts::is_unspaced;
use crate::index::{Words, body_terms};

/// After this many characters, a query's words only match whole. Each character adds up to two
/// patterns, whose terms are frequent.
const CHARACTERS_MAX: usize = 32;

impl Compiled {
    /// Returns how many of the words are characters.
    pub(super) fn characters(&self) -> usize {
        self.runs.iter().map(Range::len).sum()
    }

    pub(super) fn is_character(&self, number: usize) -> bool {
        self.runs.iter().any(|run| run.contains(&number))
    }

    /// Whether to search for `typed` by its characters. `continues` says that it extends a run.
    pub(super) fn splits(&self, typed: &str, continues: bool) -> bool {
        typed.starts_with(is_unspaced)
            && self.characters() < CHARACTERS_MAX
            && (continues || weight(typed) > 2 * SYLLABLE_WEIGHT)
    }

    /// Adds the characters of `typed`, which match exactly where all of it occurs.
    pub(super) fn add_characters(&mut self, typed: &str, continues: bool, names: &mut Words) {
        let first = self.words.len();
        for character in WordRanges::of(typed).map(|range| &typed[range]) {
            let mut word = Word::new(character, body_terms(character).concat());
            word.repeats = 1;
            self.words.push(word);
        }
        let numbers = first..self.words.len();
        match self.runs.last_mut() {
            Some(run) if continues => run.end = numbers.end,
            _ => self.runs.push(numbers.clone()),
        }
        let mut pattern = Pattern::default();
        for phrase in BTreeSet::from([body_terms(typed), names.parts(typed)]) {
            pattern.add_phrase(&phrase);
        }
        let words = numbers.collect();
        self.spellings.push(Spelling { pattern, words, quality: Quality::Exact });
    }

    /// Adds the grams of a finished run.
    pub(super) fn add_grams(&mut self, run: Range<usize>) {
        let characters: Vec<_> = self.words[run.clone()].iter().map(|it| it.text.clone()).collect();
        let grams = grams(&characters);
        let first_spelling = self.spellings.len();
        for gram in &grams {
            let text = characters[gram.clone()].concat();
            let (terms, widths) = (body_terms(&text), language::widths(&text));
            let mut pattern = Pattern::default();
            pattern.add_phrase(&terms);
            if widths.concat() != terms {
                pattern.add(&widths);
            }
            let words = gram.clone().map(|at| run.start + at).collect();
            self.spellings.push(Spelling { pattern, words, quality: Quality::Form });
        }
        for (at, word) in self.words[run].iter_mut().enumerate() {
            let before = grams.iter().position(|gram| gram.end == at);
            let after = grams.iter().position(|gram| gram.start == at + 1);
            let is_enclosed =
                (before.is_some() || at == 0) && (after.is_some() || at + 1 == characters.len());
            if is_enclosed && weight(&word.text) == SYLLABLE_WEIGHT {
                let neighbours = before.into_iter().chain(after);
                word.neighbours = neighbours.map(|gram| first_spelling + gram).collect();
            }
        }
    }

    /// Returns some ascending words as they were typed, with adjacent characters joined.
    pub(super) fn texts_of(&self, numbers: &[usize]) -> Vec<String> {
        let is_adjacent = |a: &usize, b: &usize| {
            a + 1 == *b && self.runs.iter().any(|run| run.contains(a) && run.contains(b))
        };
        let text = |number: &usize| self.words[*number].text.as_str();
        numbers.chunk_by(is_adjacent).map(|word| word.iter().map(text).collect()).collect()
    }
}
