//! Reads the occurrences of terms and patterns in the visible documents of one field.

use std::collections::BTreeMap;
use std::io;

use node_parsers::groupings::pattern::{Cursor, END, Pattern, START, STATES};
use tantivy::postings::{Postings, TermInfo};
use tantivy::schema::IndexRecordOption::{Basic, WithFreqs, WithFreqsAndPositions};
use tantivy::{BitSet, DocId, InvertedIndexReader};

use super::word::Word;
use crate::index::contents::reaches;

/// The documents in a full block of postings.
const BLOCK_DOCS: usize = 128;

/// Ascending documents, each with a number of occurrences.
pub(super) type Counts = Vec<(DocId, u32)>;

/// Takes some occurrences away from `counts`, and drops the documents that have no others.
pub(super) fn subtract(counts: &mut Counts, some: &Counts) {
    counts.retain_mut(|(doc, count)| {
        let at = some.binary_search_by_key(doc, |(doc, _)| *doc);
        *count = count.saturating_sub(at.map_or(0, |at| some[at].1));
        *count > 0
    });
}

/// Counts a term. Blocks of hidden documents are skipped, so they add almost no time.
pub(super) fn count_term(
    index: &InvertedIndexReader,
    term: &TermInfo,
    visible: &BitSet,
) -> io::Result<Counts> {
    let mut counts = Vec::new();
    let mut block = index.read_block_postings_from_terminfo(term, WithFreqs)?;
    loop {
        for (at, doc) in block.docs().iter().enumerate() {
            if visible.contains(*doc) {
                counts.push((*doc, block.freq(at)));
            }
        }
        let Some(next) = block.docs().get(BLOCK_DOCS - 1).map(|last| last + 1) else { break };
        let Some(bucket) = visible.first_non_empty_bucket(next / u64::BITS) else { break };
        block.seek(next.max(bucket * u64::BITS));
    }
    Ok(counts)
}

/// Returns the documents that have a term, either of the ascending `among` or of all `visible` ones.
pub(super) fn with_term(
    index: &InvertedIndexReader,
    term: &str,
    among: Option<&[DocId]>,
    visible: &BitSet,
) -> io::Result<Vec<DocId>> {
    let is_needed = among.is_none_or(|docs| !docs.is_empty());
    let term = if is_needed { index.terms().get(term)? } else { None };
    let Some(term) = term else { return Ok(Vec::new()) };
    let mut postings = index.read_postings_from_terminfo(&term, Basic)?;
    Ok(match among {
        Some(docs) => docs.iter().copied().filter(|doc| reaches(&mut postings, *doc)).collect(),
        None => count_term(index, &term, visible)?.into_iter().map(|(doc, _)| doc).collect(),
    })
}

/// Counts a pattern. Positions are read only for documents that have all terms of some path.
pub(super) fn count_pattern(
    index: &InvertedIndexReader,
    pattern: &Pattern,
    visible: &BitSet,
) -> io::Result<Counts> {
    let mut steps = Vec::new();
    for (term, edges) in &pattern.edges {
        steps.extend(edges.iter().map(|edge| (*edge, term, edges)));
    }
    steps.sort_by_key(|(edge, ..)| *edge);
    let mut reached: Vec<Vec<DocId>> = vec![Vec::new(); STATES];
    let mut used = BTreeMap::new();
    for ((from, to), term, edges) in steps {
        let docs = with_term(index, term, (from != START).then(|| &reached[from][..]), visible)?;
        if !docs.is_empty() {
            used.insert(term, edges);
            reached[to].extend(docs);
            reached[to].sort();
            reached[to].dedup();
        }
    }
    let candidates = reached.swap_remove(END);
    let mut terms = Vec::new();
    for (term, edges) in used.into_iter().filter(|_| !candidates.is_empty()) {
        if let Some(term) = index.terms().get(term)? {
            terms.push((index.read_postings_from_terminfo(&term, WithFreqsAndPositions)?, edges));
        }
    }
    let mut counts = Vec::new();
    let mut positions = Vec::new();
    for doc in candidates {
        let mut found = Vec::new();
        for (postings, edges) in &mut terms {
            if reaches(postings, doc) {
                postings.positions(&mut positions);
                found.extend(positions.iter().map(|position| (*position as usize, *edges)));
            }
        }
        found.sort_by_key(|(position, _)| *position);
        let mut cursor = Cursor::default();
        let ends = found.iter().map(|(at, edges)| u32::from(cursor.step(edges, *at, 0).is_some()));
        counts.push((doc, ends.sum()));
    }
    counts.retain(|(_, count)| *count > 0);
    Ok(counts)
}

/// Visits once each term that may match a word, taking at most `limit` from each kind of lookup.
/// `compounds` lists the terms that contain the word, one per line.
pub(super) fn for_each_candidate(
    index: &InvertedIndexReader,
    word: &Word,
    has_typos: bool,
    compounds: &str,
    limit: usize,
    mut visit: impl FnMut(&str, &TermInfo) -> tantivy::Result<()>,
) -> tantivy::Result<()> {
    let starts = word.starts(has_typos);
    for start in &starts {
        // UTF-8 never contains 0xff.
        let end = [start.as_bytes(), &[0xff]].concat();
        let mut terms = index.terms().range().ge(start).lt(end).into_stream()?;
        for _ in 0..limit {
            let Some((term, info)) = terms.next() else { break };
            visit(&String::from_utf8_lossy(term), info)?;
        }
    }
    let is_in_range = |term: &str| starts.iter().any(|start| term.starts_with(start));
    if let Some(typos) = has_typos.then(|| word.typos()).flatten() {
        let mut terms = index.terms().search(typos).into_stream()?;
        for _ in 0..limit {
            let Some((term, info)) = terms.next() else { break };
            let term = String::from_utf8_lossy(term);
            if !is_in_range(&term) {
                visit(&term, info)?;
            }
        }
    }
    let compounds = compounds.lines().take(if word.infixes.is_empty() { 0 } else { limit });
    let compounds = compounds.filter(|term| {
        word.infixes.iter().any(|infix| term.contains(infix)) && !word.exact.contains(*term)
    });
    for term in word.exact.iter().map(String::as_str).chain(compounds) {
        let is_visited = is_in_range(term) || (has_typos && word.is_typo(term));
        if !is_visited && let Some(info) = index.terms().get(term)? {
            visit(term, &info)?;
        }
    }
    Ok(())
}
