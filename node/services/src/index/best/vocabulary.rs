//! Finds the terms that contain a string, such as the compounds of a word.
//!
//! A term dictionary can only be searched from the start of a term, and is slow to enumerate. Its
//! terms are therefore cached as plain text. A dictionary that does not fit is enumerated each time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use memchr::{memchr, memmem, memrchr};
use tantivy::index::SegmentId;
use tantivy::schema::Field;
use tantivy::{Searcher, SegmentReader};

const CHUNK_BYTES: usize = 64 << 10;

/// Terms that each end with a newline.
type Chunk = Box<[u8]>;
type Cached = BTreeMap<(SegmentId, Field), Arc<[Chunk]>>;

/// The cached terms of one index.
pub(in crate::index) struct Vocabularies {
    bytes_max: usize,
    cached: Mutex<Cached>,
}

impl Vocabularies {
    pub(in crate::index) fn new(bytes_max: u64) -> Self {
        let bytes_max = usize::try_from(bytes_max).unwrap_or(usize::MAX);
        Self { bytes_max, cached: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, Cached> {
        self.cached.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn room(&self, cached: &Cached) -> usize {
        let chunks = cached.values().flat_map(|chunks| chunks.iter());
        self.bytes_max - chunks.map(|chunk| chunk.len()).sum::<usize>()
    }

    /// Drops the segments that have been merged or removed.
    pub(super) fn retain(&self, searcher: &Searcher) {
        let live = searcher.generation().segments();
        self.lock().retain(|(segment, _), _| live.contains_key(segment));
    }

    /// Returns the terms that contain one of `infixes`, one per line.
    pub(super) fn containing(
        &self,
        segment: &SegmentReader,
        field: Field,
        infixes: &BTreeSet<&str>,
    ) -> tantivy::Result<String> {
        let mut found = String::new();
        if infixes.is_empty() {
            return Ok(found);
        }
        let key = (segment.segment_id(), field);
        let cached = self.lock().get(&key).cloned();
        if let Some(chunks) = cached {
            chunks.iter().for_each(|chunk| find_lines(chunk, infixes, &mut found));
            return Ok(found);
        }
        let room = self.room(&self.lock());
        let index = segment.inverted_index(field)?;
        let mut terms = index.terms().stream()?;
        let mut chunks: Vec<Chunk> = Vec::new();
        let mut bytes = 0;
        let mut has_more = terms.advance();
        while has_more {
            let mut chunk = Vec::new();
            while has_more && chunk.len() < CHUNK_BYTES {
                chunk.extend_from_slice(terms.key());
                chunk.push(b'\n');
                has_more = terms.advance();
            }
            find_lines(&chunk, infixes, &mut found);
            bytes += chunk.len();
            chunks.extend((bytes <= room).then(|| chunk.into()));
        }
        let mut cached = self.lock();
        if bytes <= room.min(self.room(&cached)) {
            cached.insert(key, chunks.into());
        }
        Ok(found)
    }
}

fn find_lines(chunk: &[u8], infixes: &BTreeSet<&str>, found: &mut String) {
    let offsets = infixes.iter().flat_map(|infix| memmem::find_iter(chunk, infix));
    let starts = offsets.map(|at| memrchr(b'\n', &chunk[..at]).map_or(0, |end| end + 1));
    for start in starts.collect::<BTreeSet<_>>() {
        let length = memchr(b'\n', &chunk[start..]).map_or(0, |end| end + 1);
        found.push_str(&String::from_utf8_lossy(&chunk[start..start + length]));
    }
}
