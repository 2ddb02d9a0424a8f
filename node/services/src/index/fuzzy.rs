//! A fuzzy or prefix query with a limit on the number of terms that it expands to.
//!
//! Another cluster could publish a million variants of one word, and a search would read a posting
//! list for each. Searches of local objects do not use this limit.

use std::sync::atomic::{AtomicU32, Ordering};

use tantivy::query::{AutomatonWeight, DfaWrapper, EnableScoring, FuzzyTermQuery, Query, Weight};
use tantivy::schema::Field;
use tantivy_fst::Automaton;

/// A [`FuzzyTermQuery`] that stops after a number of matching terms.
#[derive(Clone, Debug)]
pub(super) struct BoundedFuzzyQuery {
    field: Field,
    word: FuzzyTermQuery,
    matches_max: u32,
}

impl BoundedFuzzyQuery {
    /// `matches_max` counts every automaton match, including those on prefixes of terms.
    pub(super) const fn new(field: Field, word: FuzzyTermQuery, matches_max: u32) -> Self {
        Self { field, word, matches_max }
    }
}

impl Query for BoundedFuzzyQuery {
    fn weight(&self, _: EnableScoring<'_>) -> tantivy::Result<Box<dyn Weight>> {
        let words = BoundedAutomaton {
            words: self.word.automaton()?,
            left: AtomicU32::new(self.matches_max),
        };
        Ok(Box::new(AutomatonWeight::new(self.field, words)))
    }
}

/// An automaton that rejects everything after a fixed number of matches.
struct BoundedAutomaton {
    words: DfaWrapper,
    left: AtomicU32,
}

impl Automaton for BoundedAutomaton {
    type State = <DfaWrapper as Automaton>::State;

    fn start(&self) -> Self::State {
        self.words.start()
    }

    fn is_match(&self, state: &Self::State) -> bool {
        let take = |left: u32| left.checked_sub(1);
        self.words.is_match(state)
            && self.left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok()
    }

    fn can_match(&self, state: &Self::State) -> bool {
        self.left.load(Ordering::Relaxed) > 0 && self.words.can_match(state)
    }

    fn accept(&self, state: &Self::State, byte: u8) -> Self::State {
        self.words.accept(state, byte)
    }
}
