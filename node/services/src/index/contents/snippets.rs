//! Cuts the excerpt that a hit shows out of its text, without reading the index.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range};

use protocol_base::limits::SNIPPET_CHARS_MAX;
use protocol_federation::search::Query;
use protocol_federation::text::{PAGE_BREAK, Snippet};

use super::tokenizer::{BodyPattern, Normalizer, WordRanges};
use crate::index::marks::merge_ranges;

/// The context before the chosen matches, in code points.
const LEAD_CHARS: usize = 60;
/// Matches fit in one snippet if they span at most this many code points.
const WINDOW_CHARS: usize = SNIPPET_CHARS_MAX - LEAD_CHARS;

/// Returns the first excerpt that matches the most words and phrases of a query, or `None` if the
/// body matches none of them. Cost: linear in the body, up to the first excerpt that matches all.
#[must_use]
pub fn snippet(query: &Query, body: &str) -> Option<Snippet> {
    let required = query.clauses.iter().filter(|clause| !clause.excludes);
    let patterns: BTreeSet<BodyPattern> =
        required.filter_map(|clause| BodyPattern::of(&clause.wanted)).collect();
    let mut window = BestWindow::new(patterns.len());
    for_each_match(&patterns, body, |pattern, bytes| {
        window.add(body, pattern, 1, bytes);
        let has_all = window.weight == patterns.len();
        if has_all { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    Some(excerpt(body, window.bytes?, |text| {
        let mut marks = Vec::new();
        for_each_match(&patterns, text, |_, bytes| {
            marks.push((bytes.start, bytes.end));
            ControlFlow::Continue(())
        });
        marks
    }))
}

/// Returns the excerpt around `window`. `marks_in` returns the bytes to highlight in a text.
pub(in crate::index) fn excerpt(
    body: &str,
    window: Range<usize>,
    marks_in: impl FnOnce(&str) -> Vec<(usize, usize)>,
) -> Snippet {
    let start = lead_start(&body[..window.start]);
    let rest = &body[start..];
    let window_end = window.end - start;
    let end = excerpt_end(rest, window_end);
    // A long phrase may continue past the end of the excerpt.
    let marks = marks_in(&rest[..end.max(window_end)]);
    let page = body.contains(PAGE_BREAK).then(|| body[..start].matches(PAGE_BREAK).count() + 1);
    let page = page.and_then(|page| u32::try_from(page).ok());
    Snippet { page, ..render(&rest[..end], &merge_ranges(marks)) }
}

/// An offset into a text, in both units.
#[derive(Clone, Copy, Default)]
struct TextOffset {
    bytes: usize,
    chars: usize,
}

/// The first run of nearby matches whose distinct patterns weigh the most.
pub(in crate::index) struct BestWindow {
    pub(in crate::index) bytes: Option<Range<usize>>,
    pub(in crate::index) weight: usize,
    /// The start and weight of each pattern's latest match.
    latest: Vec<Option<(TextOffset, usize)>>,
    end: TextOffset,
}

impl BestWindow {
    pub(in crate::index) fn new(patterns: usize) -> Self {
        Self { bytes: None, weight: 0, latest: vec![None; patterns], end: TextOffset::default() }
    }

    /// Takes the match that ends next, and returns whether it gives a better window.
    pub(in crate::index) fn add(
        &mut self,
        body: &str,
        pattern: usize,
        weight: usize,
        bytes: Range<usize>,
    ) -> bool {
        let end = self.end.chars + body[self.end.bytes..bytes.end].chars().count();
        self.end = TextOffset { bytes: bytes.end, chars: end };
        let chars = end - body[bytes.clone()].chars().count();
        self.latest[pattern] = Some((TextOffset { bytes: bytes.start, chars }, weight));
        let near = self.latest.iter().flatten().filter(|(at, _)| end - at.chars <= WINDOW_CHARS);
        // A phrase that is longer than the window still counts.
        let weight = weight.max(near.clone().map(|(_, weight)| weight).sum());
        let is_better = weight > self.weight;
        if is_better {
            self.weight = weight;
            self.bytes = Some(near.map(|(at, _)| at.bytes).min().unwrap_or(bytes.start)..bytes.end);
        }
        is_better
    }
}

/// Returns where the context at the end of `before` starts: on the same page, and not in a word.
fn lead_start(before: &str) -> usize {
    let cut = before.char_indices().nth_back(LEAD_CHARS - 1).map_or(0, |(at, _)| at);
    let lead = &before[cut..];
    match lead.rfind(PAGE_BREAK) {
        Some(at) => cut + at + PAGE_BREAK.len_utf8(),
        None if cut == 0 => 0,
        None => cut + WordRanges::of(lead).nth(1).map_or(lead.len(), |word| word.start),
    }
}

/// Returns the length in bytes of the excerpt at the start of `text`. It ends inside a word only if
/// the matches up to `window_end` do not fit.
fn excerpt_end(text: &str, window_end: usize) -> usize {
    let Some((cut, _)) = text.char_indices().nth(SNIPPET_CHARS_MAX) else { return text.len() };
    if window_end > cut {
        return cut;
    }
    WordRanges::of(text).find(|word| word.end > cut).map_or(cut, |word| word.start.min(cut))
}

/// Makes one line of an excerpt, and converts its sorted, disjoint marks from bytes to code points.
fn render(excerpt: &str, marks: &[(usize, usize)]) -> Snippet {
    let mut text = String::with_capacity(excerpt.len());
    // The offset in `excerpt` of each character of `text`.
    let mut sources: Vec<usize> = Vec::new();
    let mut space = None;
    for (at, c) in excerpt.char_indices() {
        if c.is_whitespace() {
            space = Some(at);
        } else if !c.is_control() && !is_bidi_control(c) {
            if let Some(source) = space.take().filter(|_| !text.is_empty()) {
                text.push(' ');
                sources.push(source);
            }
            text.push(c);
            sources.push(at);
        }
    }
    let chars = |bytes: usize| sources.partition_point(|source| *source < bytes);
    let marks = marks.iter().map(|(start, end)| chars(*start)..chars(*end));
    Snippet { text, marks: marks.filter(|mark| mark.start < mark.end).collect(), page: None }
}

/// Whether `c` is invisible and can reorder the text around it.
fn is_bidi_control(c: char) -> bool {
    matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Visits the pattern number and the bytes of each match, in the order in which the matches end.
fn for_each_match(
    patterns: &BTreeSet<BodyPattern>,
    text: &str,
    mut visit: impl FnMut(usize, Range<usize>) -> ControlFlow<()>,
) {
    let Some(longest) = patterns.iter().map(|pattern| pattern.leading.len() + 1).max() else {
        return;
    };
    let mut matchers: Vec<_> = patterns.iter().map(PhraseMatcher::new).collect();
    // Most ASCII words are ruled out by their first byte.
    let mut may_start: [bool; 256] = std::array::from_fn(|byte| byte >= 0x80);
    for pattern in patterns {
        if let Some(byte) = pattern.leading.first().unwrap_or(&pattern.last).bytes().next() {
            may_start[usize::from(byte)] = true;
            may_start[usize::from(byte.to_ascii_uppercase())] = true;
        }
    }
    let mut recent_starts = vec![0; longest];
    let mut normalizer = Normalizer::new();
    let mut term = String::new();
    let mut is_in_phrase = false;
    for (position, word) in WordRanges::of(text).enumerate() {
        if !is_in_phrase && !may_start[usize::from(text.as_bytes()[word.start])] {
            continue;
        }
        recent_starts[position % longest] = word.start;
        normalizer.normalize(&text[word.clone()], &mut term);
        is_in_phrase = false;
        for (number, matcher) in matchers.iter_mut().enumerate() {
            if matcher.accept(&term) {
                let start = recent_starts[(position - matcher.pattern.leading.len()) % longest];
                if visit(number, start..word.end).is_break() {
                    return;
                }
            }
            is_in_phrase |= matcher.matched > 0;
        }
    }
}

/// Finds a pattern in a stream of terms with the Knuth-Morris-Pratt algorithm.
struct PhraseMatcher<'a> {
    pattern: &'a BodyPattern,
    /// How many of the leading terms still match after a mismatch that follows each of them.
    fallbacks: Vec<usize>,
    /// How many of the leading terms the end of the stream matches.
    matched: usize,
}

impl<'a> PhraseMatcher<'a> {
    fn new(pattern: &'a BodyPattern) -> Self {
        let mut matcher = Self { pattern, fallbacks: vec![0], matched: 0 };
        for term in pattern.leading.iter().skip(1) {
            matcher.accept(term);
            matcher.fallbacks.push(matcher.matched);
        }
        matcher.matched = 0;
        matcher
    }

    /// Consumes a term, and returns whether it completes the pattern.
    fn accept(&mut self, term: &str) -> bool {
        let BodyPattern { leading, last, is_prefix } = self.pattern;
        let is_last = if *is_prefix { term.starts_with(last.as_str()) } else { term == last };
        let is_complete = is_last && self.matched == leading.len();
        let follows = |matched: usize| leading.get(matched).is_some_and(|next| next == term);
        while self.matched > 0 && !follows(self.matched) {
            self.matched = self.fallbacks[self.matched - 1];
        }
        self.matched += usize::from(follows(self.matched));
        is_complete
    }
}
