//! A map of hashes, stored as a log of fixed-size records that several processes may append to.
//!
//! The last record of a key counts, and a value of zeros removes the key. A corrupt record matches
//! nothing, so the log needs no checksum or fsync.

use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write};

use cli_base::platform;

use super::CacheFile;

/// A longer log is discarded. This fits the largest listing more than twice.
const LOG_BYTES_MAX: u64 = 1 << 30;
/// A log with fewer records is not worth compacting.
const COMPACTION_RECORDS_MIN: usize = 1024;

type Entries<const KEY: usize, const VALUE: usize> = BTreeMap<[u8; KEY], [u8; VALUE]>;

#[derive(Debug)]
pub(crate) struct HashLog<const KEY: usize, const VALUE: usize> {
    file: CacheFile,
    is_read_only: bool,
    /// `None` until the first lookup.
    entries: RefCell<Option<Entries<KEY, VALUE>>>,
    unsaved: RefCell<Vec<u8>>,
}

impl<const KEY: usize, const VALUE: usize> HashLog<KEY, VALUE> {
    pub(crate) fn new(file: CacheFile, is_read_only: bool) -> Self {
        Self { file, is_read_only, entries: RefCell::default(), unsaved: RefCell::default() }
    }

    pub(crate) fn get(&self, key: [u8; KEY]) -> Option<[u8; VALUE]> {
        self.entries().get(&key).copied().filter(|value| *value != [0; VALUE])
    }

    pub(crate) fn set(&self, key: [u8; KEY], value: [u8; VALUE]) {
        self.unsaved.borrow_mut().extend(key.into_iter().chain(value));
        if let Some(entries) = &mut *self.entries.borrow_mut() {
            entries.insert(key, value);
        }
    }

    /// Removes all other keys and compacts the log. The error is a warning for the user.
    pub(crate) fn retain(&self, keys: &BTreeSet<[u8; KEY]>) -> Result<(), String> {
        let mut entries = self.entries();
        entries.retain(|key, _| keys.contains(key));
        self.unsaved.take();
        self.rewrite(&entries)
    }

    pub(crate) fn flush(&self) -> io::Result<()> {
        let records = self.unsaved.take();
        let log = self.file.0.as_ref().ok().filter(|_| !records.is_empty() && !self.is_read_only);
        let Some(log) = log else { return Ok(()) };
        match log.metadata() {
            Ok(found) if found.len() > LOG_BYTES_MAX => fs::remove_file(log)?,
            Ok(_) => {}
            Err(_) => platform::create_private(log.parent().unwrap_or(log))?,
        }
        let mut file = File::options().append(true).create(true).open(log)?;
        let length = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
        // Padding completes a torn record, which would misalign all later ones.
        let padding = vec![0; length.next_multiple_of(KEY + VALUE) - length];
        file.write_all(&[padding, records].concat())
    }

    fn entries(&self) -> RefMut<'_, Entries<KEY, VALUE>> {
        RefMut::map(self.entries.borrow_mut(), |entries| entries.get_or_insert_with(|| self.load()))
    }

    /// Reads the log, and compacts it if most of its records are outdated.
    fn load(&self) -> Entries<KEY, VALUE> {
        let (saved, unsaved) = (self.file.read().unwrap_or_default(), self.unsaved.borrow());
        let records = saved.chunks_exact(KEY + VALUE).chain(unsaved.chunks_exact(KEY + VALUE));
        let mut entries = Entries::<KEY, VALUE>::new();
        entries.extend(records.filter_map(|it| it.first_chunk().zip(it.last_chunk())));
        entries.retain(|_, value| *value != [0; VALUE]);
        let count = saved.len() / (KEY + VALUE);
        if !self.is_read_only && count > COMPACTION_RECORDS_MIN.max(2 * entries.len()) {
            drop(self.rewrite(&entries));
        }
        entries
    }

    fn rewrite(&self, entries: &Entries<KEY, VALUE>) -> Result<(), String> {
        let bytes = entries.iter().flat_map(|(key, value)| key.iter().chain(value)).copied();
        self.file.write(&bytes.collect::<Vec<u8>>(), "the next start reads all files again")
    }
}
