//! Streams the XML parts of a ZIP package within the limits on expansion.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};

use flate2::bufread::DeflateDecoder;
use protocol_federation::text::SkipReason;
use rawzip::{CompressionMethod, ZipArchive, ZipArchiveEntryWayfinder, ZipSliceArchive};

use super::xml::{self, Flow, Item};
use crate::formats::{Budget, charset};

/// The most entries in a package, and in each list of relationships, sheets, slides or styles.
const ENTRIES_MAX: usize = 100_000;

struct Part {
    location: ZipArchiveEntryWayfinder,
    method: CompressionMethod,
    is_encrypted: bool,
}

pub(super) struct Package<'a> {
    archive: ZipSliceArchive<&'a [u8]>,
    /// Keyed by path in lower case, because part names are case-insensitive.
    parts: BTreeMap<String, Part>,
    budget: &'a Budget,
}

impl<'a> Package<'a> {
    pub(super) fn open(file: &'a [u8], budget: &'a Budget) -> Result<Self, SkipReason> {
        let archive = ZipArchive::from_slice(file).map_err(|_| SkipReason::Damaged)?;
        let mut parts = BTreeMap::new();
        for (index, entry) in archive.entries().enumerate() {
            if index == ENTRIES_MAX {
                return Err(SkipReason::TooLarge);
            }
            let entry = entry.map_err(|_| SkipReason::Damaged)?;
            let path = String::from_utf8_lossy(entry.file_path().as_bytes()).replace('\\', "/");
            let part = Part {
                location: entry.wayfinder(),
                method: entry.compression_method(),
                is_encrypted: entry.flags().is_encrypted(),
            };
            parts.insert(path.to_ascii_lowercase(), part);
        }
        Ok(Self { archive, parts, budget })
    }

    pub(super) fn has(&self, path: &str) -> bool {
        self.parts.contains_key(path)
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &str> {
        self.parts.keys().map(String::as_str)
    }

    /// Visits the XML of a part. Most parts are optional, so a missing one counts as empty.
    pub(super) fn walk(
        &self,
        path: &str,
        mut visit: impl FnMut(Item<'_>) -> Flow,
    ) -> Result<(), SkipReason> {
        self.expand(path, |source| walk_decoded(source, &mut visit))
    }

    pub(super) fn bytes(&self, path: &str) -> Result<Vec<u8>, SkipReason> {
        let mut bytes = Vec::new();
        self.expand(path, |source| {
            source.read_to_end(&mut bytes).map(drop).map_err(|_| SkipReason::Damaged)
        })?;
        Ok(bytes)
    }

    fn expand(
        &self,
        path: &str,
        read: impl FnOnce(&mut dyn BufRead) -> Result<(), SkipReason>,
    ) -> Result<(), SkipReason> {
        let Some(part) = self.parts.get(path) else { return Ok(()) };
        if part.is_encrypted {
            return Err(SkipReason::Password);
        }
        let size = part.location.uncompressed_size_hint();
        self.budget.spend(size)?;
        let data = self.archive.get_entry(part.location).map_err(|_| SkipReason::Damaged)?.data();
        let expanded: Box<dyn Read + '_> = match part.method {
            CompressionMethod::STORE => Box::new(data),
            CompressionMethod::DEFLATE => Box::new(DeflateDecoder::new(data)),
            _ => return Err(SkipReason::Unsupported),
        };
        // The extra byte exposes a part that understates its size.
        let mut source = BufReader::new(expanded.take(size + 1));
        let result = read(&mut source);
        if source.get_ref().limit() == 0 { Err(SkipReason::TooLarge) } else { result }
    }

    /// Returns the values that `select` finds in a part.
    pub(super) fn list<T>(
        &self,
        path: &str,
        mut select: impl FnMut(Item<'_>) -> Option<T>,
    ) -> Result<Vec<T>, SkipReason> {
        let mut values: Vec<T> = Vec::new();
        self.walk(path, |item| {
            values.extend(select(item));
            if values.len() > ENTRIES_MAX { Flow::Stop } else { Flow::Continue }
        })?;
        if values.len() > ENTRIES_MAX { Err(SkipReason::TooLarge) } else { Ok(values) }
    }
}

/// Streams UTF-8. The rare part in UTF-16 is converted in memory first.
fn walk_decoded(
    source: &mut dyn BufRead,
    visit: &mut dyn FnMut(Item<'_>) -> Flow,
) -> Result<(), SkipReason> {
    if !matches!(source.fill_buf().map_err(|_| SkipReason::Damaged)?, [0xfe | 0xff, ..]) {
        return xml::walk(source, visit);
    }
    let mut bytes = Vec::new();
    source.read_to_end(&mut bytes).map_err(|_| SkipReason::Damaged)?;
    xml::walk(&mut charset::decode(&bytes).as_bytes(), visit)
}
