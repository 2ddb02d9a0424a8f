//! Finds the ranges to highlight in search hits.
//!
//! It uses the index's tokenizers and fuzzy automata, so highlights agree with what matched. It
//! does not read the index, and assumes that each document matches the query.

use protocol_api::{Mark, Marked};
use protocol_base::limits::SEARCH_HIGHLIGHTS_MAX;
use protocol_federation::search::relevance::{errors_forgiven, part_errors_forgiven};
use protocol_federation::search::{Clause, Condition, Query};
use tantivy::Term;
use tantivy::query::{DfaWrapper, FuzzyTermQuery};
use tantivy::schema::Field;
use tantivy::tokenizer::Token;
use tantivy_fst::Automaton;

use super::document::Document;
use super::words::Words;

/// A pattern for one token.
enum Pattern {
    Exact(String),
    Prefix(String),
    Fuzzy(DfaWrapper),
}

impl Pattern {
    /// Returns a pattern that matches `word` with up to `errors` typos.
    fn fuzzy(word: &str, errors: u8) -> Self {
        // The automaton ignores the field.
        let term = Term::from_field_text(Field::from_field_id(0), word);
        match FuzzyTermQuery::new(term, errors, true).automaton() {
            Ok(automaton) => Self::Fuzzy(automaton),
            Err(_) => Self::Exact(word.to_owned()),
        }
    }

    fn fits(&self, word: &str) -> bool {
        match self {
            Self::Exact(wanted) => word == wanted,
            Self::Prefix(wanted) => word.starts_with(wanted.as_str()),
            Self::Fuzzy(automaton) => {
                let next = |state, byte: &u8| automaton.accept(&state, *byte);
                automaton.is_match(&word.as_bytes().iter().fold(automaton.start(), next))
            }
        }
    }
}

/// Returns a document's highlights, in order. `find` returns the bytes that words match in a text.
pub(super) fn marks_with(
    query: &Query,
    document: &Document,
    mut find: impl FnMut(Marked, &str) -> Vec<(usize, usize)>,
) -> Vec<Mark> {
    let mut texts =
        vec![(Marked::Bucket, None, &document.bucket[..]), (Marked::Key, None, &document.key[..])];
    for (name, value) in &document.tags {
        texts.push((Marked::TagName, Some(name), name));
        texts.push((Marked::TagValue, Some(name), value));
    }
    // Content type parameters are not indexed.
    let content_type = document.content_type.split(';').next().unwrap_or_default();
    texts.push((Marked::ContentType, None, content_type));
    let mut marks = Vec::new();
    for (part, tag, text) in texts {
        if marks.len() == SEARCH_HIGHLIGHTS_MAX {
            break;
        }
        let mut found = find(part, text);
        if matches_filter(query, part, tag, text) {
            found.push((0, text.len()));
        }
        let chars = |bytes: usize| text.get(..bytes).map_or(0, |before| before.chars().count());
        let marked = merge_ranges(found).into_iter().take(SEARCH_HIGHLIGHTS_MAX - marks.len());
        marks.extend(marked.map(|(start, end)| Mark {
            part,
            tag: tag.cloned(),
            start: chars(start),
            end: chars(end),
        }));
    }
    marks
}

/// Returns whether a filter such as `bucket:` or `tag:` matches this whole text.
fn matches_filter(query: &Query, part: Marked, tag: Option<&String>, text: &str) -> bool {
    let mut wanted = query.clauses.iter().filter(|clause| !clause.excludes);
    wanted.any(|Clause { wanted, .. }| match (part, wanted) {
        (Marked::Bucket, Condition::Bucket(bucket)) => bucket == text,
        (Marked::TagName, Condition::Tag { name, .. }) => name == text,
        (Marked::TagValue, Condition::Tag { name, value }) => {
            Some(name) == tag && value.as_deref() == Some(text)
        }
        (Marked::ContentType, Condition::Type(_)) => true,
        _ => false,
    })
}

/// Returns up to [`SEARCH_HIGHLIGHTS_MAX`] highlights for each document. The documents must be hits
/// of `query`.
#[must_use]
pub fn marks<'a>(
    query: &Query,
    documents: impl IntoIterator<Item = &'a Document>,
) -> Vec<Vec<Mark>> {
    let mut words = Words::default();
    let phrases = patterns(query, |text| words.of(text), errors_forgiven);
    let part_phrases = patterns(query, |text| words.parts(text), part_errors_forgiven);
    let mut find = |_, text: &str| {
        let mut found = Vec::new();
        let tokens = [words.tokens(text), words.part_tokens(text)];
        for (phrases, tokens) in [&phrases, &part_phrases].into_iter().zip(tokens) {
            let positions: Vec<&[Token]> =
                tokens.chunk_by(|a, b| a.position == b.position).collect();
            for begin in 0..positions.len() {
                found.extend(phrases.iter().filter_map(|phrase| span(phrase, &positions[begin..])));
            }
        }
        found
    };
    documents.into_iter().map(|document| marks_with(query, document, &mut find)).collect()
}

/// Returns a sequence of patterns for each text clause that a hit must match.
fn patterns(
    query: &Query,
    mut tokenize: impl FnMut(&str) -> Vec<String>,
    typos: fn(&str) -> u8,
) -> Vec<Vec<Pattern>> {
    let required = query.clauses.iter().filter(|clause| !clause.excludes);
    let phrases = required.filter_map(|Clause { wanted, .. }| {
        let (Condition::Word(text) | Condition::Phrase(text) | Condition::Prefix(text)) = wanted
        else {
            return None;
        };
        let mut words = tokenize(text);
        let last = words.pop()?;
        let last = if matches!(wanted, Condition::Prefix(_)) {
            Pattern::Prefix(last)
        } else if matches!(wanted, Condition::Word(_)) && words.is_empty() {
            Pattern::fuzzy(&last, typos(&last))
        } else {
            Pattern::Exact(last)
        };
        Some(words.into_iter().map(Pattern::Exact).chain([last]).collect())
    });
    phrases.collect()
}

/// Returns the byte range of a phrase that matches at the first position. Each position lists its
/// tokens, shortest first.
fn span(phrase: &[Pattern], positions: &[&[Token]]) -> Option<(usize, usize)> {
    let first = positions.first()?.first()?;
    let mut end = first.offset_to;
    for (at, pattern) in phrase.iter().enumerate() {
        // A word that is too long to be indexed leaves a gap in the positions.
        let fits =
            |token: &&Token| token.position == first.position + at && pattern.fits(&token.text);
        end = positions.get(at)?.iter().find(fits)?.offset_to;
    }
    Some((first.offset_from, end))
}

/// Sorts the ranges, merges those that overlap and drops empty ones.
pub(super) fn merge_ranges(mut ranges: Vec<(usize, usize)>) -> Vec<(usize, usize)> {
    ranges.retain(|(start, end)| start < end);
    ranges.sort_unstable();
    let mut all: Vec<(usize, usize)> = Vec::new();
    for (start, end) in ranges {
        match all.last_mut() {
            Some((_, last)) if start < *last => *last = end.max(*last),
            _ => all.push((start, end)),
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use protocol_api::{Mark, Marked};
    use protocol_base::limits::SEARCH_HIGHLIGHTS_MAX;
    use protocol_federation::search::Query;

    use super::super::{Document, marks};

    fn document(key: &str) -> Document {
        let tags = [("place", "Ålesund, Norway"), ("year", "2024")];
        Document {
            listed: None,
            bucket: "photos".to_owned(),
            key: key.to_owned(),
            owner: "ann".to_owned(),
            cid: "bafy".to_owned(),
            size: 1,
            content_type: "image/jpeg; q=image".to_owned(),
            tags: tags.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            modified_ms: 0,
            version: 1,
            public: false,
        }
    }

    /// Returns the highlighted texts.
    fn marked(key: &str, query: &str) -> Vec<(Marked, String)> {
        let document = document(key);
        let query = Query::parse(query).expect("valid query");
        let all = marks(&query, [&document]).pop().expect("one result per document");
        let text = |Mark { part, tag, start, end }: Mark| {
            let text = match part {
                Marked::Bucket => &document.bucket,
                Marked::Key => &document.key,
                Marked::TagName => tag.as_ref().expect("a tag has a name"),
                Marked::TagValue => &document.tags[&tag.expect("a tag has a name")],
                Marked::ContentType => &document.content_type,
            };
            (part, text.chars().skip(start).take(end - start).collect())
        };
        all.into_iter().map(text).collect()
    }

    #[test]
    fn highlights_the_matched_text() {
        let key = "2024/Høliday Øslo_final oslo.jpg";
        for (query, expected) in [
            ("oslo", vec![(Marked::Key, "Øslo"), (Marked::Key, "oslo")]),
            ("hoilday", vec![(Marked::Key, "Høliday")]),
            ("\"holiday\"", vec![(Marked::Key, "Høliday")]),
            ("fin*", vec![(Marked::Key, "final")]),
            ("oslo-final", vec![(Marked::Key, "Øslo_final")]),
            ("\"holiday oslo\" holiday*", vec![(Marked::Key, "Høliday Øslo")]),
            ("\"final os*\"", vec![]),
            ("final-os*", vec![(Marked::Key, "final oslo")]),
            ("2024 -oslo", vec![(Marked::Key, "2024"), (Marked::TagValue, "2024")]),
            ("alesund", vec![(Marked::TagValue, "Ålesund")]),
            ("tag:place", vec![(Marked::TagName, "place")]),
            ("tag:year=2024", vec![(Marked::TagName, "year"), (Marked::TagValue, "2024")]),
            ("bucket:photos photo*", vec![(Marked::Bucket, "photos")]),
            ("image", vec![(Marked::ContentType, "image")]),
            ("type:image", vec![(Marked::ContentType, "image/jpeg")]),
            ("size:>0 owner:ann", vec![]),
            ("", vec![]),
        ] {
            let expected: Vec<_> =
                expected.into_iter().map(|(part, text)| (part, text.to_owned())).collect();
            assert_eq!(marked(key, query), expected, "{query}");
        }
    }

    #[test]
    fn limits_and_merges_highlights() {
        assert_eq!(marked(&"a ".repeat(500), "a").len(), SEARCH_HIGHLIGHTS_MAX);
        // Overlapping matches merge into one highlight.
        assert_eq!(marked("a b a b a", "\"a b a\""), [(Marked::Key, "a b a b a".to_owned())]);
    }
}
