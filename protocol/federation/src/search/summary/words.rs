//! The sorted words of one summary field, searched as a trie.
//!
//! Any cluster can send a summary, so adding a word must be cheap. A finite-state transducer would
//! be smaller, but takes seconds to build.

use core::ops::Range;

use fst::Automaton;

#[derive(Clone, Debug, Default)]
pub(super) struct SortedWords {
    letters: Vec<u8>,
    /// The end of each word in `letters`.
    ends: Vec<u32>,
}

impl SortedWords {
    /// Appends a word. Returns `None` unless it sorts after all others.
    pub(super) fn push(&mut self, word: &[u8]) -> Option<()> {
        if self.ends.len().checked_sub(1).is_some_and(|last| self.word(last) >= word) {
            return None;
        }
        self.letters.extend_from_slice(word);
        self.ends.push(u32::try_from(self.letters.len()).ok()?);
        Some(())
    }

    pub(super) const fn memory(&self) -> usize {
        self.letters.len() + 4 * self.ends.len()
    }

    fn word(&self, index: usize) -> &[u8] {
        let start = index.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.letters[start as usize..self.ends[index] as usize]
    }

    fn partition_point(&self, mut range: Range<usize>, is_before: impl Fn(&[u8]) -> bool) -> usize {
        while !range.is_empty() {
            let middle = range.start.midpoint(range.end);
            if is_before(self.word(middle)) {
                range.start = middle + 1;
            } else {
                range.end = middle;
            }
        }
        range.start
    }

    pub(super) fn index_of(&self, word: &[u8]) -> Option<usize> {
        let index = self.partition_point(0..self.ends.len(), |other| other < word);
        (index < self.ends.len() && self.word(index) == word).then_some(index)
    }

    /// Calls `found` with the index of each word that the automaton accepts.
    pub(super) fn search(&self, automaton: &impl Automaton, mut found: impl FnMut(usize)) {
        // The words in each range share their first `depth` bytes, which lead to `state`.
        let mut pending = vec![(0..self.ends.len(), 0_usize, automaton.start())];
        while let Some((mut range, depth, state)) = pending.pop() {
            while !range.is_empty() && automaton.can_match(&state) {
                let letter = self.word(range.start).get(depth);
                let end = self.partition_point(range.clone(), |word| word.get(depth) == letter);
                if let Some(letter) = letter {
                    pending.push((range.start..end, depth + 1, automaton.accept(&state, *letter)));
                } else if automaton.is_match(&state) {
                    found(range.start);
                }
                range.start = end;
            }
        }
    }
}
