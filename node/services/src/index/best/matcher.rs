//! Compiles a query into the words and patterns that a search looks for.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

use frostem::Algorithm;
use node_parsers::groupings;
use node_parsers::groupings::pattern::Pattern;
use node_runtime::env::Opaque;
use protocol_federation::search::{BestQuery, Condition, Query};
use unicode_normalization::UnicodeNormalization as _;

use super::language;
use super::split::word_ranges;
use super::word::{Quality, Word};
use crate::index::contents::WordRanges;
use crate::index::{Words, body_terms};

/// The leading words that also match related terms. As many words may have typos.
pub(super) const WIDE_WORDS_MAX: usize = 12;
/// The patterns for other groupings. Each takes up to 820 lookups per field and segment.
const GROUPINGS_MAX: usize = 32;
/// In a query of up to this many words, stop words count, as in `last will` and `vitamin a`.
const KEYWORDS_MAX: usize = 3;
/// The words in `17 de marzo de 2031`.
const DATE_WORDS_MAX: usize = 5;

/// A compiled query. Clones share it.
#[derive(Clone)]
pub struct Matcher(pub(super) Opaque<Compiled>);

impl fmt::Debug for Matcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Matcher").finish_non_exhaustive()
    }
}

/// A pattern that stands for one or more words.
#[derive(PartialEq, Eq)]
pub(super) struct Spelling {
    pub(super) pattern: Pattern,
    pub(super) words: BTreeSet<usize>,
    pub(super) quality: Quality,
}

#[derive(Default)]
pub(super) struct Compiled {
    pub(super) strict: Query,
    /// The input without filters and exclusions, which may be a name or a sentence.
    pub(super) text: String,
    pub(super) name_terms: Vec<String>,
    pub(super) body_terms: Vec<String>,
    /// The distinct words, in the order typed.
    pub(super) words: Vec<Word>,
    pub(super) spellings: Vec<Spelling>,
    /// The numbers of the words that are adjacent characters of an unspaced script.
    pub(super) runs: Vec<Range<usize>>,
    language: Option<Algorithm>,
    groupings: usize,
}

/// The bytes of a word in the query, and its number unless it is a stop word or was split.
type Placed = (Range<usize>, Option<usize>);

impl Matcher {
    /// Compiles a query. Cost: at most quadratic in its words.
    #[must_use]
    pub fn new(query: &BestQuery) -> Self {
        let strict = query.strict();
        let wanted = query.clauses.iter().filter(|clause| !clause.excludes);
        let texts: Vec<&str> = wanted.filter_map(|clause| text_of(&clause.wanted)).collect();
        let text =
            if texts.len() == query.clauses.len() { query.text.clone() } else { texts.join(" ") };
        let mut names = Words::default();
        let terms = body_terms(&text);
        let mut compiled = Compiled {
            language: language::detect(&terms),
            name_terms: names.of(&text),
            body_terms: terms,
            text,
            ..Compiled::default()
        };
        for clause in strict.clauses.iter().filter(|clause| !clause.excludes) {
            compiled.add_required(&clause.wanted, &mut names);
        }
        let optional = query.words().collect::<Vec<_>>().join(" ");
        let placed = compiled.add_optional(&optional, &mut names);
        for run in compiled.runs.clone() {
            compiled.add_grams(run);
        }
        compiled.add_groupings(&optional, &placed);
        Self(Opaque::new(Compiled { strict, ..compiled }))
    }
}

impl Compiled {
    /// Adds the words of a phrase or prefix, which only rank the documents that have it.
    fn add_required(&mut self, condition: &Condition, names: &mut Words) {
        let Some(text) = text_of(condition) else { return };
        let is_prefix = matches!(condition, Condition::Prefix(_));
        let ranges = if is_prefix { WordRanges::of(text).collect() } else { word_ranges(text) };
        for range in &ranges {
            let number = self.add_word(&text[range.clone()], names);
            self.words[number].is_required = true;
            self.words[number].is_prefix |= is_prefix && Some(range) == ranges.last();
        }
    }

    fn add_optional(&mut self, text: &str, names: &mut Words) -> Vec<Placed> {
        let ranges = word_ranges(text);
        let stop_words = language::stop_words(self.language);
        let has_lower_case = text.contains(char::is_lowercase);
        let is_stop_word = |range: &Range<usize>| {
            let word = &text[range.clone()];
            let is_acronym = has_lower_case && word.len() > 1 && !word.contains(char::is_lowercase);
            !is_acronym && stop_words.contains(body_terms(word).concat().as_str())
        };
        let keeps_all = ranges.len() <= KEYWORDS_MAX || ranges.iter().all(is_stop_word);
        let required = self.words.len();
        let mut placed = Vec::new();
        let mut run_end = None;
        for range in ranges {
            let typed = &text[range.clone()];
            let continues = run_end == Some(range.start);
            if self.splits(typed, continues) {
                self.add_characters(typed, continues, names);
                run_end = Some(range.end);
                placed.push((range, None));
                continue;
            }
            let number = (keeps_all || !is_stop_word(&range)).then(|| self.add_word(typed, names));
            if let Some(number) = number.filter(|number| self.words[*number].repeats == 1) {
                let is_wide = number < required + self.characters() + WIDE_WORDS_MAX;
                let word = &mut self.words[number];
                word.is_suffix = text[..range.start].ends_with('*');
                // Completing `49,90` to `49901` would find another number.
                word.is_unfinished =
                    range.end == text.len() && typed.len() > 1 && word.exact.contains(&word.term);
                word.marks_typos = is_wide.into();
                if WordRanges::of(typed).count() == 1 {
                    word.expand(self.language, is_wide);
                }
                let widths = language::widths(typed);
                if widths.concat() != body_terms(typed) {
                    let mut pattern = Pattern::default();
                    pattern.add(&widths);
                    let words = [number].into();
                    self.spellings.push(Spelling { pattern, words, quality: Quality::Form });
                }
            }
            placed.push((range, number));
        }
        placed
    }

    /// Adds a word as it was typed, and returns its number.
    fn add_word(&mut self, text: &str, names: &mut Words) -> usize {
        let is_same = |at: &usize| self.words[*at].text.eq_ignore_ascii_case(text);
        let known = (0..self.words.len()).filter(is_same).find(|at| !self.is_character(*at));
        let number = known.unwrap_or(self.words.len());
        if known.is_none() {
            let terms = body_terms(text);
            let mut word = Word::new(text, terms.concat());
            let mut pattern = Pattern::default();
            let others = BTreeSet::from([names.of(text), names.parts(text)]);
            for phrase in [&terms].into_iter().chain(others.iter().filter(|it| **it != terms)) {
                match phrase.len() {
                    1 => word.exact.extend(phrase.iter().cloned()),
                    _ => pattern.add_phrase(phrase),
                }
            }
            if !pattern.edges.is_empty() {
                let words = [number].into();
                self.spellings.push(Spelling { pattern, words, quality: Quality::Exact });
            }
            self.words.push(word);
        }
        self.words[number].repeats += 1;
        number
    }

    /// Adds the other spellings of dates, numbers and hyphenated words.
    fn add_groupings(&mut self, text: &str, placed: &[Placed]) {
        let text_of = |run: &[Placed]| &text[run[0].0.start..run[run.len() - 1].0.end];
        let has_digit = |(range, _): &Placed| text[range.clone()].contains(char::is_numeric);
        for run in (1..=DATE_WORDS_MAX).flat_map(|length| placed.windows(length)) {
            if run.iter().any(has_digit) {
                self.add_grouping(run, || groupings::date(text_of(run), body_terms));
            }
        }
        for run in placed.chunk_by(|a, b| has_digit(a) && has_digit(b)) {
            // A neighbour, such as a year, may not belong to the number.
            let parts = [run, &run[1..], &run[..run.len() - 1]].into_iter().chain(run.chunks(1));
            for part in parts.filter(|part| part.first().is_some_and(has_digit)) {
                let has_plus = text[..part[0].0.start].ends_with('+');
                self.add_grouping(part, || groupings::number(text_of(part), has_plus, body_terms));
            }
        }
        // An IBAN may have groups without a digit.
        let is_group = |word: &Placed| has_digit(word) || word.0.len() == 4;
        for run in placed.chunk_by(|a, b| is_group(a) && is_group(b)) {
            let run = &run[run.iter().position(has_digit).unwrap_or(run.len())..];
            if run.len() >= 4 {
                self.add_grouping(run, || groupings::number(text_of(run), false, body_terms));
            }
        }
        for run in placed.chunk_by(|a, b| matches!(&text[a.0.end..b.0.start], "-" | "'" | "’")) {
            let mut joined = Pattern::default();
            joined.add_phrase(&[body_terms(text_of(run)).concat()]);
            self.add_grouping(run, || (run.len() > 1).then_some(joined));
        }
        for word in placed.chunks(1).filter(|_| placed.len() <= KEYWORDS_MAX) {
            self.add_grouping(word, || groupings::halves(text_of(word), body_terms));
        }
        for word in placed.chunks(1).filter(|word| has_digit(&word[0])) {
            self.add_grouping(word, || groupings::padded(text_of(word), body_terms));
        }
    }

    fn add_grouping<P>(&mut self, run: &[Placed], patterns: impl FnOnce() -> P)
    where
        P: IntoIterator<Item = Pattern>,
    {
        let room = GROUPINGS_MAX - self.groupings;
        for pattern in (room > 0).then(patterns).into_iter().flatten().take(room) {
            let words = run.iter().filter_map(|(_, number)| *number).collect();
            let spelling = Spelling { pattern, words, quality: Quality::Form };
            if !self.spellings.contains(&spelling) {
                self.spellings.push(spelling);
                self.groupings += 1;
            }
        }
    }

    /// If the query is the end of `path`, returns how closely it is spelt, between 0 and 1.
    pub(super) fn name_score(&self, path: &str) -> Option<f32> {
        let fold = |text: &str| {
            let text: String =
                text.to_lowercase().replace(['"', '“', '”', '„'], "").nfkc().collect();
            text.split_whitespace().collect::<Vec<_>>().join(" ")
        };
        let ends_with = |path: &str, name: &str| {
            let folder = path.strip_suffix(name).map(str::trim_end);
            folder.is_some_and(|folder| folder.is_empty() || folder.ends_with('/'))
        };
        let stem = path.rsplit_once('.').filter(|(_, extension)| !extension.contains('/'));
        let (path, name) = (path.trim_end_matches('/'), self.text.trim_matches('/'));
        if ends_with(path, name) {
            Some(0.75)
        } else if ends_with(&fold(path), &fold(name)) {
            Some(0.5)
        } else {
            stem.filter(|(stem, _)| ends_with(&fold(stem), &fold(name))).map(|_| 0.25)
        }
    }
}

fn text_of(condition: &Condition) -> Option<&str> {
    let (Condition::Word(text) | Condition::Phrase(text) | Condition::Prefix(text)) = condition
    else {
        return None;
    };
    Some(text)
}
