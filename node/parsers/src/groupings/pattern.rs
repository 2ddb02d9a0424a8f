//! Matches alternative sequences of terms, such as all groupings of a number, in one pass.
//!
//! A pattern is an acyclic automaton whose edges are terms. Its active states fit in a `u64`.

use std::collections::BTreeMap;

pub const STATES: usize = 64;
pub const START: usize = 0;
pub const END: usize = STATES - 1;

/// A transition from one state to a greater one.
pub type Edge = (usize, usize);

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Pattern {
    pub edges: BTreeMap<String, Vec<Edge>>,
    last_state: usize,
}

impl Pattern {
    /// Accepts every way to split ASCII text of fewer than [`STATES`] bytes into terms.
    pub fn any_grouping(text: &str) -> Self {
        let mut pattern = Self { last_state: text.len(), ..Self::default() };
        for from in 0..text.len() {
            for to in from + 1..=text.len() {
                pattern.add_edge(&text[from..to], (from, if to == text.len() { END } else { to }));
            }
        }
        pattern
    }

    /// Also accepts one term from each of `choices` in turn, if enough states are left.
    pub fn add(&mut self, choices: &[impl AsRef<[String]>]) {
        let Some((last, leading)) = choices.split_last() else { return };
        if self.last_state + leading.len() >= END {
            return;
        }
        let mut from = START;
        for choice in leading {
            self.last_state += 1;
            let to = self.last_state;
            choice.as_ref().iter().for_each(|term| self.add_edge(term, (from, to)));
            from = to;
        }
        last.as_ref().iter().for_each(|term| self.add_edge(term, (from, END)));
    }

    /// Also accepts exactly these terms.
    pub fn add_phrase(&mut self, terms: &[String]) {
        self.add(&terms.chunks(1).collect::<Vec<_>>());
    }

    fn add_edge(&mut self, term: &str, edge: Edge) {
        self.edges.entry(term.to_owned()).or_default().push(edge);
    }
}

/// The progress of a pattern through one text.
#[derive(Debug)]
pub struct Cursor {
    position: usize,
    /// The active states before and after the terms at `position`.
    before: u64,
    after: u64,
    /// The offset at which each active state's match began, for even and odd positions.
    starts: [[usize; STATES]; 2],
}

impl Default for Cursor {
    fn default() -> Self {
        Self { position: 0, before: 0, after: 0, starts: [[0; STATES]; 2] }
    }
}

impl Cursor {
    /// Follows the edges of a term, and returns the offset of a match that the term completes.
    /// Positions must not decrease. Terms without edges may be left out.
    #[inline]
    pub fn step(&mut self, edges: &[Edge], position: usize, offset: usize) -> Option<usize> {
        if position != self.position {
            self.before = if position == self.position + 1 { self.after } else { 0 };
            self.after = 0;
            self.position = position;
        }
        let side = position % 2;
        self.before |= 1 << START;
        self.starts[side][START] = offset;
        let mut found = None;
        for &(from, to) in edges {
            if self.before & (1 << from) != 0 {
                let start = self.starts[side][from];
                self.after |= 1 << to;
                self.starts[1 - side][to] = start;
                found = found.or((to == END).then_some(start));
            }
        }
        found
    }
}
