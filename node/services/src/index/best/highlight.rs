//! Matches a query against one name or text, without reading the index.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

use node_parsers::groupings::pattern::Cursor;
use protocol_api::{Mark, Marked};
use protocol_federation::search::{Clause, Condition, Query, Tier};
use protocol_federation::text::Snippet;

use super::matcher::{Compiled, Matcher};
use super::scoring::{Band, CLOSE_NAME, score_range};
use super::word::Quality;
use crate::index::contents::{BestWindow, Normalizer, WordRanges, excerpt};
use crate::index::marks::{marks_with, merge_ranges};
use crate::index::{Document, Words, snippet};

/// The text after a close match that is searched for a better excerpt.
const LOOK_AHEAD_BYTES: usize = 64 << 10;
/// The comparisons of a term with a word or pattern for one excerpt.
const COMPARISONS_MAX: usize = 4 << 20;

struct Match {
    word: usize,
    quality: Quality,
    bytes: Range<usize>,
}

/// Collects the matches in a stream of terms.
struct Scanner<'a> {
    query: &'a Compiled,
    is_name: bool,
    cursors: BTreeMap<usize, Cursor>,
    matches: Vec<Match>,
}

impl<'a> Scanner<'a> {
    fn new(query: &'a Compiled, is_name: bool) -> Self {
        Self { query, is_name, cursors: BTreeMap::new(), matches: Vec::new() }
    }

    fn accept(&mut self, term: &str, position: usize, bytes: Range<usize>) {
        for (number, word) in self.query.words.iter().enumerate() {
            let has_typos = word.marks_typos.load(Relaxed);
            let quality = match self.is_name {
                true => word.quality_in_name(term, has_typos),
                false => word.quality(term, has_typos),
            };
            if quality > Quality::Absent {
                self.matches.push(Match { word: number, quality, bytes: bytes.clone() });
            }
        }
        for (number, spelling) in self.query.spellings.iter().enumerate() {
            let Some(edges) = spelling.pattern.edges.get(term) else { continue };
            let cursor = self.cursors.entry(number).or_default();
            if let Some(start) = cursor.step(edges, position, bytes.start) {
                let quality = spelling.quality;
                let found = |&word| Match { word, quality, bytes: start..bytes.end };
                self.matches.extend(spelling.words.iter().map(found));
            }
        }
    }

    fn of_name(query: &'a Compiled, name: &str) -> Self {
        let mut scanner = Self::new(query, true);
        let mut words = Words::default();
        for tokens in [words.tokens(name), words.part_tokens(name)] {
            scanner.cursors.clear();
            for token in tokens {
                scanner.accept(&token.text, token.position, token.offset_from..token.offset_to);
            }
        }
        scanner
    }

    /// Scans a body for as long as `proceed` accepts the matches up to an offset.
    fn of_body(
        query: &'a Compiled,
        body: &str,
        mut proceed: impl FnMut(&mut Vec<Match>, usize) -> bool,
    ) -> Self {
        let mut scanner = Self::new(query, false);
        let mut normalizer = Normalizer::new();
        let mut term = String::new();
        let terms_max = COMPARISONS_MAX / (query.words.len() + query.spellings.len()).max(1);
        for (position, bytes) in WordRanges::of(body).take(terms_max).enumerate() {
            normalizer.normalize(&body[bytes.clone()], &mut term);
            scanner.accept(&term, position, bytes.clone());
            if !proceed(&mut scanner.matches, bytes.end) {
                break;
            }
        }
        scanner
    }

    /// Returns the quality of each word's best match.
    fn qualities(&self) -> Vec<Quality> {
        let mut best = vec![Quality::Absent; self.query.words.len()];
        for found in &self.matches {
            best[found.word] = best[found.word].max(found.quality);
        }
        best
    }

    /// Returns the bytes to highlight. A word with a close match does not show its distant ones.
    fn ranges(&self, least: Quality) -> Vec<(usize, usize)> {
        let best = self.qualities();
        let is_shown = |it: &&Match| it.quality >= best[it.word].min(Quality::Form).max(least);
        self.matches.iter().filter(is_shown).map(|it| (it.bytes.start, it.bytes.end)).collect()
    }
}

impl Compiled {
    /// If `path` has every word and its own name has one, returns the worst quality of a word, and the
    /// share of that name that matches.
    pub(super) fn match_in_name(&self, path: &str) -> Option<(Quality, f32)> {
        let scanner = Scanner::of_name(self, path);
        let worst = scanner.qualities().into_iter().min().filter(|it| *it >= Quality::Related)?;
        let name = own_name(path);
        let inside =
            |(start, end): (usize, usize)| end.min(name.end).saturating_sub(start.max(name.start));
        let ranges = merge_ranges(scanner.ranges(Quality::Related));
        let matching: usize = ranges.into_iter().map(inside).sum();
        (matching > 0).then(|| (worst, matching as f32 / name.len() as f32))
    }
}

/// Returns the bytes of a path's last part, without its extension.
fn own_name(path: &str) -> Range<usize> {
    let start = path.trim_end_matches('/').rfind('/').map_or(0, |slash| slash + 1);
    let is_extension = |text: &str| {
        text.bytes().all(|it| it.is_ascii_alphanumeric()) && text.contains(char::is_alphabetic)
    };
    match path[start..].rsplit_once('.') {
        Some((stem, last)) if !stem.is_empty() && is_extension(last) => start..start + stem.len(),
        _ => start..path.len(),
    }
}

impl Matcher {
    /// Returns the excerpt that has the whole query, or else the one with most of its words.
    #[must_use]
    pub fn snippet(&self, body: &str) -> Option<Snippet> {
        let query: &Compiled = &self.0;
        let phrase = Clause { excludes: false, wanted: Condition::Phrase(query.text.clone()) };
        let whole = snippet(&Query { clauses: vec![phrase], text: String::new() }, body);
        if whole.is_some() || query.words.is_empty() {
            return whole;
        }
        let mut window = BestWindow::new(query.words.len());
        let mut end = body.len();
        Scanner::of_body(query, body, |matches, offset| {
            for Match { word, quality, bytes } in matches.drain(..) {
                let is_better = window.add(body, word, quality.min(Quality::Form) as usize, bytes);
                if is_better && quality >= Quality::Form {
                    end = offset + LOOK_AHEAD_BYTES;
                }
            }
            offset < end && window.weight < query.words.len() * Quality::Form as usize
        });
        let marks = |text: &str| Scanner::of_body(query, text, |_, _| true).ranges(Quality::Typo);
        Some(excerpt(body, window.bytes?, marks))
    }

    /// Returns the highlights of a hit's name, tags and media type.
    #[must_use]
    pub fn marks(&self, document: &Document) -> Vec<Mark> {
        marks_with(&self.0.strict, document, |part, text| {
            let least = if part == Marked::ContentType { Quality::Exact } else { Quality::Typo };
            Scanner::of_name(&self.0, text).ranges(least)
        })
    }

    /// Returns how well the words match a path, ignoring filters and exclusions.
    #[must_use]
    pub fn tier_of_name(&self, path: &str) -> Option<Tier> {
        if !self.0.text.is_empty() && self.0.name_score(path).is_some() {
            return Some(Tier::Name);
        }
        let scanner = Scanner::of_name(&self.0, path);
        let worst = scanner.qualities().into_iter().min()?;
        (!scanner.matches.is_empty()).then(|| Band::of(worst).tier())
    }

    /// Returns the score of a folder in a tier, which is above that of the files that match as well.
    #[must_use]
    pub fn folder_score(&self, path: &str, tier: Tier) -> f64 {
        let by_name = self.0.match_in_name(path).map_or(0.0, |(worst, _)| {
            Band::Named.score(if worst >= Quality::Form { 1.0 } else { CLOSE_NAME })
        });
        score_range(tier).end.max(by_name).next_down()
    }
}
