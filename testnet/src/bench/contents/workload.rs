//! The documents and queries that both Shoal and SQLite get.

use std::ops::Range;

use protocol_base::Prng;
use protocol_samples::{corpus, words};

pub(super) const BUCKET: &str = "bench";

/// Hits that each query returns, with snippets.
pub(super) const PAGE_HITS: u32 = 20;

const DOCUMENT_BYTES: usize = 20_000;

/// Each of these words is in nearly every document.
const COMMON_RANKS: Range<u32> = 0..100;
const ORDINARY_RANKS: Range<u32> = 100..50_000;
const RARE_RANKS: Range<u32> = 50_000..corpus::VOCABULARY;

pub(super) fn body(number: u32) -> String {
    corpus::text(number, DOCUMENT_BYTES)
}

/// Returns the word in a document's name. Its `q` keeps content queries from matching it.
pub(super) fn name_word(number: u32) -> String {
    format!("q{}", words::word(words::rank(&mut Prng::new(number.into()))))
}

pub(super) fn key(number: u32) -> String {
    format!("{number:07}-{}.txt", name_word(number))
}

/// Returns the value of a document's `year` tag.
pub(super) fn year(number: u32) -> u32 {
    2000 + number % 10
}

/// Whether a hit needs every word of a query, or any.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Plain,
    Best,
}

impl Mode {
    /// Returns the start of the names of this mode's figures.
    pub(super) fn label(self) -> &'static str {
        if self == Self::Best { "best: " } else { "" }
    }

    pub(super) fn kinds(self) -> impl Iterator<Item = QueryKind> {
        QueryKind::IN_BOTH_MODES
            .into_iter()
            .chain((self == Self::Best).then_some(QueryKind::Sentence))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum QueryKind {
    Rare,
    Common,
    TwoWords,
    Phrase,
    Prefix,
    Filtered,
    Sentence,
}

/// One query in the syntax of each engine.
#[derive(Debug)]
pub(super) struct QueryPair {
    pub(super) shoal: String,
    pub(super) sqlite: String,
}

impl QueryKind {
    const IN_BOTH_MODES: [Self; 6] =
        [Self::Rare, Self::Common, Self::TwoWords, Self::Phrase, Self::Prefix, Self::Filtered];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Rare => "rare word",
            Self::Common => "common word",
            Self::TwoWords => "two words",
            Self::Phrase => "phrase",
            Self::Prefix => "prefix",
            Self::Filtered => "filtered",
            Self::Sentence => "sentence",
        }
    }

    /// Returns a numbered query of this kind, for a corpus of `documents`.
    pub(super) fn query(self, mode: Mode, number: u32, documents: u32) -> QueryPair {
        let mut prng = Prng::new(((self as u64 + 1) << 32) + u64::from(number));
        let mut word = |ranks: Range<u32>| corpus::word(corpus::rank(&mut prng, ranks));
        let excerpt = |words| {
            body(number % documents)
                .split(' ')
                .skip(1_000)
                .take(words)
                .collect::<Vec<_>>()
                .join(" ")
        };
        let text = match self {
            Self::Rare => word(RARE_RANKS),
            Self::Common => word(COMMON_RANKS),
            Self::TwoWords => format!("{} {}", word(ORDINARY_RANKS), word(ORDINARY_RANKS)),
            Self::Phrase => format!("\"{}\"", excerpt(3)),
            Self::Sentence => excerpt(10),
            Self::Prefix => format!("{}*", &word(ORDINARY_RANKS)[..4]),
            Self::Filtered => {
                let word = word(ORDINARY_RANKS);
                let year = year(number);
                return QueryPair {
                    shoal: format!("{word} tag:year={year}"),
                    sqlite: format!("{word} AND year:{year}"),
                };
            }
        };
        let joint = if mode == Mode::Best && self != Self::Phrase { " OR " } else { " " };
        QueryPair { sqlite: text.replace(' ', joint), shoal: text }
    }
}
