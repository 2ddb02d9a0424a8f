//! Reads the metadata state from disk as a `protocol_metadata::metadata::Source`, without caching.
//!
//! Keys are prefixed with a generation number. Each installed snapshot is written to a new
//! generation, so one small write can make it the current state.
//!
//! A key on disk is the generation as a big-endian `u32`, followed by the state machine's key.

use std::cell::OnceCell;

use bytes::Bytes;
use node_runtime::env::{DiskError, Map, MapReader};
use protocol_metadata::metadata::{Source, SourceError};
use protocol_metadata::raft::{Progress, decode};

use super::log::PROGRESS;

/// Length of the generation prefix.
pub(super) const PREFIX_BYTES: usize = 4;

/// A reader of one generation in a disk snapshot.
pub(super) struct Generation<'a> {
    reader: &'a dyn MapReader,
    number: u32,
    /// The first corruption that a read detected.
    corruption: OnceCell<String>,
}

impl<'a> Generation<'a> {
    pub(super) fn new(reader: &'a dyn MapReader, number: u32) -> Self {
        Self { reader, number, corruption: OnceCell::new() }
    }

    pub(super) const fn number(&self) -> u32 {
        self.number
    }

    /// Returns any corruption that reads detected. [`SourceError`] does not distinguish it from
    /// other failures.
    pub(super) fn corruption(self) -> Option<DiskError> {
        self.corruption.into_inner().map(|detail| DiskError::Corrupt { detail })
    }

    fn failed(&self, error: &DiskError) -> SourceError {
        if let DiskError::Corrupt { detail } = error {
            self.corruption.get_or_init(|| detail.clone());
        }
        SourceError { detail: error.to_string() }
    }

    /// Returns the current generation.
    pub(super) fn current(reader: &'a dyn MapReader) -> Result<Self, DiskError> {
        let progress = read_progress(reader)?;
        Ok(Self::new(reader, progress.generation))
    }
}

/// Reads the applied position, the membership and the current generation.
pub(super) fn read_progress(reader: &dyn MapReader) -> Result<Progress, DiskError> {
    let Some(bytes) = reader.get(Map::RaftState, PROGRESS)? else {
        return Ok(Progress::default());
    };
    decode("progress", &bytes).map_err(|error| DiskError::Corrupt { detail: error.to_string() })
}

/// Returns a key with the prefix of its generation.
pub(super) fn key_in(generation: u32, key: &[u8]) -> Bytes {
    let mut prefixed = Vec::with_capacity(PREFIX_BYTES + key.len());
    prefixed.extend_from_slice(&generation.to_be_bytes());
    prefixed.extend_from_slice(key);
    prefixed.into()
}

/// Returns the exclusive upper bound of a generation's keys.
pub(super) fn end_of(generation: u32) -> Bytes {
    match generation.checked_add(1) {
        Some(next) => key_in(next, &[]),
        // This sorts after every real key of the last generation.
        None => Bytes::from_static(&[0xFF; 4_096]),
    }
}

impl Source for Generation<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, SourceError> {
        let key = key_in(self.number, key);
        self.reader.get(Map::Metadata, &key).map_err(|error| self.failed(&error))
    }

    fn scan(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, SourceError> {
        let from = key_in(self.number, from);
        let until = until.map_or_else(|| end_of(self.number), |until| key_in(self.number, until));
        let page = self.reader.scan(Map::Metadata, &from, Some(&until), limit);
        let page = page.map_err(|error| self.failed(&error))?;
        let stripped = |(key, value): (Bytes, Bytes)| (key.slice(PREFIX_BYTES..), value);
        Ok(page.into_iter().map(stripped).collect())
    }
}
