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
use super::{Clause, Query, Wanted};

/// The Levenshtein automaton builder for one typo. It takes milliseconds to create.
static ONE_ERROR: LazyLock<LevenshteinAutomatonBuilder> =
    LazyLock::new(|| LevenshteinAutomatonBuilder::new(1, true));
/// The same for two typos.
static TWO_ERRORS: LazyLock<LevenshteinAutomatonBuilder> =
    LazyLock::new(|| LevenshteinAutomatonBuilder::new(2, true));

/// A query in the form that summaries evaluate.
#[derive(Clone, Debug, Default)]
pub struct Wish {
    pub(super) parts: Vec<Part>,
    /// Whether no remote object can match.
    pub(super) is_vain: bool,
    /// Whether it has conditions that a summary cannot evaluate.
    is_vague: bool,
}

/// Parts of one query word that are looked up. Each costs a pass over all names, and ignoring the
/// rest only overestimates.
const SUBWORDS_MAX: usize = 6;

/// A normalized query word and its parts, such as `invoice2031` with `invoice` and `2031`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SplitWord {
    /// The whole word.
    pub whole: String,
    /// Its parts in order. A simple word is its own only part. Empty matches whole words only.
    pub parts: Vec<String>,
}

/// The summary terms that match one part of a query word. Any of them is enough.
pub(super) type Subword = Vec<(String, How)>;

/// One word of the query.
#[derive(Clone, Debug)]
pub(super) struct Part {
    pub(super) excludes: bool,
    pub(super) place: Place,
    pub(super) word: String,
    pub(super) how: How,
    /// A name that contains all of these matches too.
    pub(super) subwords: Vec<Subword>,
    /// Whether it contributes to the score.
    pub(super) ranks: bool,
}

/// The fields in which a term may match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    Anywhere,
    /// Only the object name.
    Name,
    /// Only the other searchable fields.
    Rest,
}

/// How a term is matched against a summary's words.
#[derive(Clone, Debug)]
pub(super) enum How {
    Exactly,
    Begins,
    Alike(Alike),
}

/// An automaton that accepts the words within a few typos of one word.
#[derive(Clone)]
pub(super) struct Alike(Arc<DFA>);

impl fmt::Debug for Alike {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Alike").finish_non_exhaustive()
    }
}

impl Automaton for Alike {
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

impl Wish {
    /// Returns whether a summary can evaluate the whole query, so that its predicted hits must
    /// exist.
    #[must_use]
    pub const fn is_known(&self) -> bool {
        !self.is_vague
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
        let mut wish = Self::default();
        for Clause { excludes, wanted } in &query.clauses {
            let (text, place, ranks) = match wanted {
                Wanted::Word(text) | Wanted::Prefix(text) | Wanted::Phrase(text) => {
                    (text.clone(), Place::Anywhere, true)
                }
                Wanted::Tag { name, value } => {
                    let value = value.as_deref().unwrap_or_default();
                    (format!("{name} {value}"), Place::Rest, false)
                }
                Wanted::Type(text) => (text.clone(), Place::Rest, false),
                Wanted::Bucket(text) => (text.clone(), Place::Name, false),
                // Catalogs do not reveal owners.
                Wanted::Owner(_) => {
                    wish.is_vain |= !excludes;
                    continue;
                }
                Wanted::Size { .. } => {
                    wish.is_vague = true;
                    continue;
                }
                Wanted::Cluster(_) => continue,
            };
            let words = words(&text);
            // A summary records neither word order nor which value belongs to which tag.
            wish.is_vague |= words.len() != 1 || !ranks;
            // A name may contain some of the words without matching the whole negated clause.
            if *excludes && (words.len() != 1 || !ranks) {
                continue;
            }
            let last = words.len().saturating_sub(1);
            for (at, SplitWord { whole: word, parts }) in words.into_iter().enumerate() {
                let how = if matches!(wanted, Wanted::Prefix(_)) && at == last {
                    How::Begins
                } else if matches!(wanted, Wanted::Word(_)) && last == 0 && !excludes {
                    alike(&word, errors_forgiven(&word))
                } else {
                    How::Exactly
                };
                // A summary does not record whether parts are adjacent.
                let is_compound = parts.len() > 1;
                wish.is_vague |= is_compound;
                let is_whole_only = !ranks || (*excludes && is_compound);
                let subwords = if is_whole_only { Vec::new() } else { subwords(&parts, &how) };
                wish.parts.push(Part { excludes: *excludes, place, word, how, subwords, ranks });
            }
        }
        wish
    }
}

/// Returns the terms for the parts of a word. `whole` is how the word itself is matched.
fn subwords(parts: &[String], whole: &How) -> Vec<Subword> {
    let subword = |(at, part): (usize, &String)| {
        let term = part_term(part);
        let how = match whole {
            How::Begins if at + 1 == parts.len() => How::Begins,
            How::Alike(_) if parts.len() == 1 => alike(&term, part_errors_forgiven(part)),
            How::Begins | How::Alike(_) | How::Exactly => How::Exactly,
        };
        let as_word = (parts.len() > 1).then(|| (part.clone(), how.clone()));
        as_word.into_iter().chain([(term, how)]).collect()
    };
    parts.iter().enumerate().take(SUBWORDS_MAX).map(subword).collect()
}

fn alike(word: &str, errors: u8) -> How {
    let kept = kept(word);
    match errors {
        0 => How::Exactly,
        1 => How::Alike(Alike(Arc::new(ONE_ERROR.build_dfa(kept)))),
        2.. => How::Alike(Alike(Arc::new(TWO_ERRORS.build_dfa(kept)))),
    }
}
