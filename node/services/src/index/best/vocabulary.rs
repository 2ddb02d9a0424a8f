//! Finds the terms that contain a string, such as the compounds of a word.
//!
//! A term dictionary can only be searched from the start of a term, and is slow to enumerate. The
//! terms of each field are therefore cached as one text, which all segments share. A segment whose
//! further terms do not fit is enumerated for each search.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use memchr::{memchr, memmem, memrchr};
use parking_lot::{Mutex, MutexGuard};
use tantivy::index::SegmentId;
use tantivy::schema::Field;
use tantivy::{Searcher, SegmentReader};

/// The terms that are searched at a time when the cache is full.
const CHUNK_BYTES: usize = 64 << 10;

#[derive(Default)]
struct Vocabulary {
    /// Sorted terms. Each ends with a newline, which sorts before any byte of a term.
    lines: Vec<u8>,
    /// The segments whose terms are all in `lines`, and the bytes that each added.
    segments: BTreeMap<SegmentId, usize>,
    is_full: bool,
}

/// The cached terms of one index.
pub(in crate::index) struct Vocabularies {
    bytes_max: usize,
    fields: Mutex<BTreeMap<Field, Vocabulary>>,
}

/// The strings that one search looks for in one index.
pub(super) struct Infixes<'a> {
    pub(super) wanted: BTreeSet<&'a str>,
    /// The latest result for each field, and the segments that it covers.
    pub(super) found: BTreeMap<Field, (Rc<str>, BTreeSet<SegmentId>)>,
}

impl Vocabularies {
    pub(in crate::index) fn new(bytes_max: u64) -> Self {
        let bytes_max = usize::try_from(bytes_max).unwrap_or(usize::MAX);
        Self { bytes_max, fields: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Field, Vocabulary>> {
        self.fields.lock()
    }

    /// Forgets removed segments. A full vocabulary starts again if they added most of its terms.
    pub(super) fn retain(&self, searcher: &Searcher) {
        let live = searcher.generation().segments();
        self.lock().retain(|_, Vocabulary { lines, segments, is_full }| {
            segments.retain(|segment, _| live.contains_key(segment));
            !*is_full || segments.values().sum::<usize>() >= lines.len() / 2
        });
    }

    /// Returns the terms of a segment that contain an infix, one per line, and maybe those of others.
    pub(super) fn containing(
        &self,
        segment: &SegmentReader,
        field: Field,
        infixes: &mut Infixes<'_>,
    ) -> tantivy::Result<Rc<str>> {
        let id = segment.segment_id();
        let known = infixes.found.get(&field).filter(|(_, segments)| segments.contains(&id));
        if known.is_some() || infixes.wanted.is_empty() {
            return Ok(known.map(|(found, _)| Rc::clone(found)).unwrap_or_default());
        }
        let mut fields = self.lock();
        let room = self.bytes_max - fields.values().map(|it| it.lines.len()).sum::<usize>();
        let vocabulary = fields.entry(field).or_default();
        let mut found = String::new();
        let mut search = |lines: &[u8]| find_lines(lines, &infixes.wanted, &mut found);
        if !vocabulary.segments.contains_key(&id) {
            vocabulary.add(segment, field, room, &mut search)?;
        }
        search(&vocabulary.lines);
        let found = Rc::from(found);
        let covered = vocabulary.segments.keys().copied().collect();
        infixes.found.insert(field, (Rc::clone(&found), covered));
        Ok(found)
    }
}

impl Vocabulary {
    /// Adds the new terms of a segment if they fit in `room` bytes, or else gives them to `overflow`.
    fn add(
        &mut self,
        segment: &SegmentReader,
        field: Field,
        room: usize,
        mut overflow: impl FnMut(&[u8]),
    ) -> tantivy::Result<()> {
        let index = segment.inverted_index(field)?;
        let mut terms = index.terms().stream()?;
        let mut known = self.lines.split(|byte| *byte == b'\n').peekable();
        let mut new = Vec::new();
        let mut fits = true;
        while let Some((term, _)) = terms.next() {
            while known.next_if(|known| *known < term).is_some() {}
            if known.next_if_eq(&term).is_none() {
                new.extend(term.iter().chain(b"\n"));
            }
            fits &= new.len() <= room;
            if !fits && new.len() >= CHUNK_BYTES {
                overflow(&std::mem::take(&mut new));
            }
        }
        if fits {
            self.insert(&new);
            self.segments.insert(segment.segment_id(), new.len());
        } else {
            overflow(&new);
            self.is_full = true;
        }
        Ok(())
    }

    /// Merges sorted lines in place, from the last one backwards.
    fn insert(&mut self, new: &[u8]) {
        let mut unmoved = self.lines.len();
        let mut gap = new.len();
        self.lines.reserve_exact(gap);
        self.lines.resize(unmoved + gap, 0);
        for line in new.split_inclusive(|byte| *byte == b'\n').rev() {
            let old = self.lines[..unmoved].split_inclusive(|byte| *byte == b'\n').rev();
            let greater: usize = old.take_while(|old| *old > line).map(<[u8]>::len).sum();
            unmoved -= greater;
            self.lines.copy_within(unmoved..unmoved + greater, unmoved + gap);
            gap -= line.len();
            self.lines[unmoved + gap..][..line.len()].copy_from_slice(line);
        }
    }
}

fn find_lines(lines: &[u8], infixes: &BTreeSet<&str>, found: &mut String) {
    let offsets = infixes.iter().flat_map(|infix| memmem::find_iter(lines, infix));
    let starts = offsets.map(|at| memrchr(b'\n', &lines[..at]).map_or(0, |end| end + 1));
    for start in starts.collect::<BTreeSet<_>>() {
        let length = memchr(b'\n', &lines[start..]).map_or(0, |end| end + 1);
        found.push_str(&String::from_utf8_lossy(&lines[start..start + length]));
    }
}
