//! A query compiled once for evaluation against many catalog summaries.
//!
//! A summary lacks sizes, word order and the case of tags. Conditions on these are assumed to hold,
//! so an estimate may be too high but never too low. The caller supplies the index's tokeniser.

use core::fmt;
use std::sync::{Arc, LazyLock};

use fst::Automaton;
use levenshtein_automata::{DFA, Distance, LevenshteinAutomatonBuilder, SINK_STATE};

use super::relevance::{errors_forgiven, part_errors_forgiven};
use super::summary::{kept, part_term};
use super::{Clause, Condition, Query};

/// The Levenshtein automaton builder for one typo. It takes milliseconds to create.
static ONE_ERROR: LazyLock<LevenshteinAutomatonBuilder> =
    LazyLock::new(|| LevenshteinAutomatonBuilder::new(1, true));
/// The Levenshtein automaton builder for two typos.
static TWO_ERRORS: LazyLock<LevenshteinAutomatonBuilder> =
    LazyLock::new(|| LevenshteinAutomatonBuilder::new(2, true));

/// A query in the form that summaries evaluate.
#[derive(Clone, Debug, Default)]
pub struct SummaryQuery {
    pub(super) parts: Vec<QueryTerm>,
    /// Whether no remote object can match.
    pub(super) matches_nothing: bool,
    /// Whether the query has conditions that a summary cannot evaluate.
    is_approximate: bool,
}

/// Parts of one query word that are looked up. Each costs a pass over all names, and ignoring the
/// rest only overestimates.
const SUBWORDS_MAX: usize = 6;

/// A normalized query word and its parts, such as `invoice2031` with `invoice` and `2031`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SplitWord {
    /// The whole word.
    pub whole: String,
    /// The word's parts, in order. A simple word is its own only part. With an empty list, only whole words match.
    pub parts: Vec<String>,
}

/// The summary terms that match one part of a query word. Any of them is enough.
pub(super) type Subword = Vec<(String, MatchMode)>;

/// One word of the query.
#[derive(Clone, Debug)]
pub(super) struct QueryTerm {
    pub(super) excludes: bool,
    pub(super) place: FieldScope,
    pub(super) word: String,
    pub(super) mode: MatchMode,
    /// A name that contains all of these subwords matches the term too.
    pub(super) subwords: Vec<Subword>,
    /// Whether the term contributes to the score.
    pub(super) ranks: bool,
}

/// The fields in which a term may match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FieldScope {
    Anywhere,
    /// Only the object name.
    Name,
    /// Only the other searchable fields.
    Rest,
}

/// How a term is matched against a summary's words.
#[derive(Clone, Debug)]
pub(super) enum MatchMode {
    Exact,
    Prefix,
    Fuzzy(Fuzzy),
}

/// An automaton that accepts the words within a few typos of one word.
#[derive(Clone)]
pub(super) struct Fuzzy(Arc<DFA>);

impl fmt::Debug for Fuzzy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Fuzzy").finish_non_exhaustive()
    }
}

impl Automaton for Fuzzy {
    type State = u32;

    fn start(&self) -> u32 {
        self.0.initial_state()
    }

    fn is_match(&self, state: &u32) -> bool {
        matches!(self.0.distance(*state), Distance::Exact(_))
    }

    fn can_match(&self, state: &u32) -> bool {
        *state != SINK_STATE
    }

    fn accept(&self, state: &u32, byte: u8) -> u32 {
        self.0.transition(*state, byte)
    }
}

impl SummaryQuery {
    /// Returns whether a summary can evaluate the whole query, so that its predicted hits must
    /// exist.
    #[must_use]
    pub const fn is_known(&self) -> bool {
        !self.is_approximate
    }

    /// Compiles a query. `words` must tokenise text as the summarised indexes do.
    #[must_use]
    pub fn of(query: &Query, mut words: impl FnMut(&str) -> Vec<String>) -> Self {
        let unsplit = |whole| SplitWord { whole, parts: Vec::new() };
        Self::with_parts(query, |text| words(text).into_iter().map(unsplit).collect())
    }

    /// Like [`Self::of`], but also matches the word parts that summaries list under [`part_term`].
    #[must_use]
    pub fn with_parts(query: &Query, mut words: impl FnMut(&str) -> Vec<SplitWord>) -> Self {
        let mut summary_query = Self::default();
        for Clause { excludes, wanted } in &query.clauses {
            let (text, place, ranks) = match wanted {
                Condition::Word(text) | Condition::Prefix(text) | Condition::Phrase(text) => {
                    (text.clone(), FieldScope::Anywhere, true)
                }
                Condition::Tag { name, value } => {
                    let value = value.as_deref().unwrap_or_default();
                    (format!("{name} {value}"), FieldScope::Rest, false)
                }
                Condition::Type(text) => (text.clone(), FieldScope::Rest, false),
                Condition::Bucket(text) => (text.clone(), FieldScope::Name, false),
                // Catalogs reveal neither owners nor the dates of photos.
                Condition::Owner(_) | Condition::Taken(_) => {
                    summary_query.matches_nothing |= !excludes;
                    continue;
                }
                Condition::Size { .. } | Condition::Name(_) => {
                    summary_query.is_approximate = true;
                    continue;
                }
                Condition::Cluster(_) => continue,
            };
            let words = words(&text);
            // A summary records neither word order nor which value belongs to which tag.
            summary_query.is_approximate |= words.len() != 1 || !ranks;
            // A name may contain some of the words without matching the whole negated clause.
            if *excludes && (words.len() != 1 || !ranks) {
                continue;
            }
            let last = words.len().saturating_sub(1);
            for (at, SplitWord { whole: word, parts }) in words.into_iter().enumerate() {
                let mode = if matches!(wanted, Condition::Prefix(_)) && at == last {
                    MatchMode::Prefix
                } else if matches!(wanted, Condition::Word(_)) && last == 0 && !excludes {
                    fuzzy(&word, errors_forgiven(&word))
                } else {
                    MatchMode::Exact
                };
                // A summary does not record whether parts are adjacent.
                let is_compound = parts.len() > 1;
                summary_query.is_approximate |= is_compound;
                let is_whole_only = !ranks || (*excludes && is_compound);
                let subwords = if is_whole_only { Vec::new() } else { subwords(&parts, &mode) };
                summary_query.parts.push(QueryTerm {
                    excludes: *excludes,
                    place,
                    word,
                    mode,
                    subwords,
                    ranks,
                });
            }
        }
        summary_query
    }
}

/// Returns the terms for the parts of a word. `whole` is how the word itself is matched.
fn subwords(parts: &[String], whole: &MatchMode) -> Vec<Subword> {
    let subword = |(at, part): (usize, &String)| {
        let term = part_term(part);
        let mode = match whole {
            MatchMode::Prefix if at + 1 == parts.len() => MatchMode::Prefix,
            MatchMode::Fuzzy(_) if parts.len() == 1 => fuzzy(&term, part_errors_forgiven(part)),
            MatchMode::Prefix | MatchMode::Fuzzy(_) | MatchMode::Exact => MatchMode::Exact,
        };
        let as_word = (parts.len() > 1).then(|| (part.clone(), mode.clone()));
        as_word.into_iter().chain([(term, mode)]).collect()
    };
    parts.iter().enumerate().take(SUBWORDS_MAX).map(subword).collect()
}

fn fuzzy(word: &str, errors: u8) -> MatchMode {
    let kept = kept(word);
    match errors {
        0 => MatchMode::Exact,
        1 => MatchMode::Fuzzy(Fuzzy(Arc::new(ONE_ERROR.build_dfa(kept)))),
        2.. => MatchMode::Fuzzy(Fuzzy(Arc::new(TWO_ERRORS.build_dfa(kept)))),
    }
}
