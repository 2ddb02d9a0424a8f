//! Generates search queries of one to three words, usually taken from an existing name. Some
//! contain a typo or end in a prefix.

use protocol::Prng;
use protocol::search::relevance::errors_forgiven;

use super::names::{Language, Word};
use crate::words::with_errors;

/// A search query.
pub(super) struct Question {
    /// The query string.
    pub(super) text: String,
    /// The terms of the query.
    pub(super) parts: Vec<Part>,
}

/// One term of a query.
pub(super) enum Part {
    /// Matches this word and similar ones.
    Word(String),
    /// Matches words with this prefix.
    Beginning(String),
}

impl Part {
    pub(super) fn text(&self) -> &str {
        match self {
            Self::Word(text) | Self::Beginning(text) => text,
        }
    }
}

/// Draws a query for a network of `clusters` clusters.
pub(super) fn question(language: &Language, clusters: u64, prng: &mut Prng) -> Question {
    let count = 1 + prng.index(3).unwrap_or_default();
    let mut words: Vec<Word> = if prng.chance(1, 5) {
        (0..count).map(|_| language.any(prng)).collect()
    } else {
        let names = language.names_of(prng.below(clusters));
        let name = names[prng.index(names.len()).unwrap_or_default()].clone();
        let mut words = [name.name, name.rest].concat();
        words.sort_unstable();
        words.dedup();
        prng.shuffle(&mut words);
        words
    };
    words.truncate(count);
    let mut parts = Vec::new();
    for word in &words {
        let text = language.text(*word);
        let letters = text.chars().count() as u64;
        let is_last = parts.len() + 1 == words.len();
        parts.push(if is_last && letters > 3 && prng.chance(1, 6) {
            let kept = 3 + prng.below(letters - 3);
            Part::Beginning(text.chars().take(usize::try_from(kept).unwrap_or(3)).collect())
        } else if errors_forgiven(text) > 0 && prng.chance(1, 6) {
            Part::Word(with_errors(text, 1, prng))
        } else {
            Part::Word(text.to_owned())
        });
    }
    let typed = parts.iter().map(|part| match part {
        Part::Word(text) => text.clone(),
        Part::Beginning(text) => format!("{text}*"),
    });
    Question { text: typed.collect::<Vec<_>>().join(" "), parts }
}
