//! Generates search queries of one to three words, usually taken from an existing name. Some
//! contain a typo or end in a prefix.

use protocol_base::Prng;
use protocol_federation::search::relevance::errors_forgiven;

use super::names::{Vocabulary, Word};
use protocol_samples::words::with_errors;

/// A search query.
pub(super) struct TestQuery {
    /// The query string.
    pub(super) text: String,
    /// The terms of the query.
    pub(super) terms: Vec<Term>,
}

/// One term of a query.
pub(super) enum Term {
    /// Matches this word and similar ones.
    Word(String),
    /// Matches words with this prefix.
    Prefix(String),
}

impl Term {
    pub(super) fn text(&self) -> &str {
        match self {
            Self::Word(text) | Self::Prefix(text) => text,
        }
    }
}

/// Draws a query for a network of `clusters` clusters.
pub(super) fn draw_query(vocabulary: &Vocabulary, clusters: u64, prng: &mut Prng) -> TestQuery {
    let count = 1 + prng.index(3).unwrap_or_default();
    let mut words: Vec<Word> = if prng.chance(1, 5) {
        (0..count).map(|_| vocabulary.draw_word(prng)).collect()
    } else {
        let names = vocabulary.names_of(prng.below(clusters));
        let name = names[prng.index(names.len()).unwrap_or_default()].clone();
        let mut words = [name.name, name.rest].concat();
        words.sort_unstable();
        words.dedup();
        prng.shuffle(&mut words);
        words
    };
    words.truncate(count);
    let mut terms = Vec::new();
    for word in &words {
        let text = vocabulary.text(*word);
        let letters = text.chars().count() as u64;
        let is_last = terms.len() + 1 == words.len();
        terms.push(if is_last && letters > 3 && prng.chance(1, 6) {
            let kept = 3 + prng.below(letters - 3);
            Term::Prefix(text.chars().take(usize::try_from(kept).unwrap_or(3)).collect())
        } else if errors_forgiven(text) > 0 && prng.chance(1, 6) {
            Term::Word(with_errors(text, 1, prng))
        } else {
            Term::Word(text.to_owned())
        });
    }
    let typed = terms.iter().map(|term| match term {
        Term::Word(text) => text.clone(),
        Term::Prefix(text) => format!("{text}*"),
    });
    TestQuery { text: typed.collect::<Vec<_>>().join(" "), terms }
}
