//! Counts the occurrences of a word, prefix or phrase in the bodies of one segment.
//!
//! A phrase is matched one term at a time, rarest first. tantivy's phrase query would load the
//! positions of all its terms at once, which for a Thai sentence is most of the segment. A prefix
//! expands without a limit, because the terms of hidden documents could use a limit up.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use tantivy::postings::{Postings, SegmentPostings, TermInfo};
use tantivy::schema::IndexRecordOption::{WithFreqs, WithFreqsAndPositions};
use tantivy::{DocId, DocSet, InvertedIndexReader, TERMINATED};

use super::tokenizer::BodyPattern;

/// A batch ends with the document that brings it to this many phrase starts, of four bytes each.
const BATCH_STARTS: usize = if cfg!(test) { 16 } else { 1 << 20 };

/// Adds the occurrences in each of the ascending `docs` to `counts`, which is indexed by document.
/// It may count other documents too. A phrase that ends in a prefix counts once per document.
pub(in crate::index) fn count_occurrences(
    index: &InvertedIndexReader,
    pattern: &BodyPattern,
    docs: impl Iterator<Item = DocId>,
    counts: &mut [u32],
) -> io::Result<()> {
    if !pattern.leading.is_empty() {
        count_phrase(index, pattern, docs, counts)
    } else if pattern.is_prefix {
        for_each_expansion(index, &pattern.last, |term| count_term(index, term, counts))
    } else {
        index.terms().get(&pattern.last)?.map_or(Ok(()), |term| count_term(index, &term, counts))
    }
}

fn for_each_expansion(
    index: &InvertedIndexReader,
    prefix: &str,
    mut visit: impl FnMut(&TermInfo) -> io::Result<()>,
) -> io::Result<()> {
    let mut terms = index.terms().range().ge(prefix).into_stream()?;
    while terms.advance() && terms.key().starts_with(prefix.as_bytes()) {
        visit(terms.value())?;
    }
    Ok(())
}

fn count_term(index: &InvertedIndexReader, term: &TermInfo, counts: &mut [u32]) -> io::Result<()> {
    let mut block = index.read_block_postings_from_terminfo(term, WithFreqs)?;
    while !block.docs().is_empty() {
        for (doc, count) in block.docs().iter().zip(block.freqs()) {
            counts[*doc as usize] += count;
        }
        block.advance();
    }
    Ok(())
}

fn count_phrase(
    index: &InvertedIndexReader,
    pattern: &BodyPattern,
    mut docs: impl Iterator<Item = DocId>,
    counts: &mut [u32],
) -> io::Result<()> {
    let read = |term: &TermInfo| index.read_postings_from_terminfo(term, WithFreqsAndPositions);
    let mut offsets: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
    let exact = pattern.leading.iter().chain((!pattern.is_prefix).then_some(&pattern.last));
    for (offset, text) in (0..).zip(exact) {
        offsets.entry(text).or_default().push(offset);
    }
    let mut terms = Vec::new();
    for (text, offsets) in offsets {
        let Some(term) = index.terms().get(text)? else { return Ok(()) };
        terms.push((offsets, term));
    }
    let prefix_offset = u32::try_from(pattern.leading.len()).map_err(io::Error::other)?;
    terms.sort_by_key(|(_, term)| term.positions_range.len());
    let Some((offsets, rarest)) = terms.first_mut() else { return Ok(()) };
    let rarest_offset = offsets.remove(0);
    let mut rarest = read(rarest)?;
    let mut batch = PhraseBatch::default();
    while batch.refill(&mut rarest, rarest_offset, &mut docs) {
        for (offsets, term) in &terms {
            if !batch.docs.is_empty() && !offsets.is_empty() {
                batch.require(&mut read(term)?, offsets);
            }
        }
        if !pattern.is_prefix {
            for (doc, starts) in &batch.docs {
                counts[*doc as usize] += u32::try_from(starts.len()).map_err(io::Error::other)?;
            }
        } else if !batch.docs.is_empty() {
            for_each_expansion(index, &pattern.last, |term| {
                batch.complete(&mut read(term)?, prefix_offset, counts);
                Ok(())
            })?;
        }
    }
    Ok(())
}

/// Moves forward to `doc`, and returns whether it has the term.
pub(in crate::index) fn reaches(term: &mut SegmentPostings, doc: DocId) -> bool {
    term.doc() == doc || (term.doc() < doc && term.seek(doc) == doc)
}

/// The places where a phrase may start, given the terms that were checked so far. An `offset` is
/// the position of a term in the phrase.
#[derive(Default)]
struct PhraseBatch {
    /// Ascending documents, each with its range of `starts`.
    docs: Vec<(DocId, Range<usize>)>,
    starts: Vec<u32>,
    /// A buffer for the positions of one term in one document.
    positions: Vec<u32>,
    /// A bit set for `positions`, which is empty between uses.
    bits: Vec<u64>,
}

impl PhraseBatch {
    /// Takes the next of `docs` that have a term. Returns false if there are none.
    fn refill(
        &mut self,
        term: &mut SegmentPostings,
        offset: u32,
        docs: &mut impl Iterator<Item = DocId>,
    ) -> bool {
        self.docs.clear();
        self.starts.clear();
        while self.starts.len() < BATCH_STARTS
            && let Some(doc) = docs.next()
        {
            if reaches(term, doc) {
                term.positions(&mut self.positions);
                let too_early = self.positions.iter().take_while(|at| **at < offset).count();
                let first = self.starts.len();
                self.starts.extend(self.positions[too_early..].iter().map(|at| at - offset));
                self.docs.push((doc, first..self.starts.len()));
            }
        }
        !self.docs.is_empty()
    }

    /// Keeps the starts that have a term at all `offsets`.
    fn require(&mut self, term: &mut SegmentPostings, offsets: &[u32]) {
        let Self { docs, starts, positions, bits } = self;
        docs.retain_mut(|(doc, range)| {
            if !reaches(term, *doc) {
                return false;
            }
            term.positions(positions);
            let kept = intersect(&mut starts[range.clone()], positions, offsets, bits);
            range.end = range.start + kept;
            kept > 0
        });
    }

    /// Sets the count of each document in which a term at `offset` completes the phrase.
    fn complete(&mut self, term: &mut SegmentPostings, offset: u32, counts: &mut [u32]) {
        while term.doc() != TERMINATED {
            let doc = term.doc();
            if counts[doc as usize] == 0
                && let Ok(found) = self.docs.binary_search_by_key(&doc, |(doc, _)| *doc)
            {
                let starts = &self.starts[self.docs[found].1.clone()];
                term.positions(&mut self.positions);
                let completes = |at: &u32| starts.binary_search(&at.wrapping_sub(offset)).is_ok();
                counts[doc as usize] = u32::from(self.positions.iter().any(completes));
            }
            term.advance();
        }
    }
}

/// Moves the starts that have one of `positions` at all `offsets` to the front, and returns their
/// number. It tests 64 adjacent starts at once, which keeps a repetitive phrase and text cheap.
fn intersect(starts: &mut [u32], positions: &[u32], offsets: &[u32], bits: &mut Vec<u64>) -> usize {
    let slot = |position: u32| (position / 64) as usize;
    bits.resize(bits.len().max(positions.last().map_or(0, |last| slot(*last) + 2)), 0);
    positions.iter().for_each(|at| bits[slot(*at)] |= 1 << (at % 64));
    let bits_from = |at: u32| match bits.get(slot(at)..slot(at) + 2) {
        Some([low, high]) => (low >> (at % 64)) | high.unbounded_shl(64 - at % 64),
        _ => 0,
    };
    let mut kept = 0;
    let mut tested = 0..0;
    let mut matches = 0;
    for at in 0..starts.len() {
        let start = starts[at];
        if !tested.contains(&start) {
            tested = start..start + 64;
            let narrow =
                |all: u64, by: &u32| Some(all & bits_from(start + by)).filter(|it| *it != 0);
            matches = offsets.iter().try_fold(u64::MAX, narrow).unwrap_or(0);
        }
        starts[kept] = start;
        kept += usize::from(matches & (1 << (start - tested.start)) != 0);
    }
    positions.iter().for_each(|at| bits[slot(*at)] = 0);
    kept
}
