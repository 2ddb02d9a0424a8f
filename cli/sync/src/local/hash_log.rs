//! A map of hashes, stored as a log of fixed-size records that several processes may append to.
//!
//! The last record of a key counts, and a value of zeros removes the key. A corrupt record matches
//! nothing, so the log needs no checksum or fsync.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};

use super::cache_file::{CacheFile, warning};
use super::log::{self, Durability, Log};

type Entries<const KEY: usize, const VALUE: usize> = BTreeMap<[u8; KEY], [u8; VALUE]>;

#[derive(Debug)]
pub(crate) struct HashLog<const KEY: usize, const VALUE: usize> {
    /// `None` if the user has no cache directory.
    log: Option<Log<([u8; KEY], [u8; VALUE])>>,
    is_read_only: bool,
    /// `None` until the first lookup.
    entries: RefCell<Option<Entries<KEY, VALUE>>>,
    unsaved: RefCell<Entries<KEY, VALUE>>,
}

impl<const KEY: usize, const VALUE: usize> HashLog<KEY, VALUE> {
    pub(crate) fn new(file: CacheFile, is_read_only: bool) -> Self {
        let log = file.0.ok().map(|path| Log {
            path,
            durability: Durability::Cached { record_bytes: KEY + VALUE },
            frame: Self::frame,
            records: Cell::new(0),
        });
        Self { log, is_read_only, entries: RefCell::default(), unsaved: RefCell::default() }
    }

    pub(crate) fn get(&self, key: [u8; KEY]) -> Option<[u8; VALUE]> {
        self.entries().get(&key).copied().filter(|value| *value != [0; VALUE])
    }

    pub(crate) fn set(&self, key: [u8; KEY], value: [u8; VALUE]) {
        self.unsaved.borrow_mut().insert(key, value);
        if let Some(entries) = &mut *self.entries.borrow_mut() {
            entries.insert(key, value);
        }
    }

    /// Removes all other keys and compacts the log. The error is a warning for the user.
    pub(crate) fn retain(&self, keys: &BTreeSet<[u8; KEY]>) -> Result<(), String> {
        let mut entries = self.entries();
        entries.retain(|key, _| keys.contains(key));
        // The flush also creates the directory.
        let saved = self.flush().and_then(|()| match &self.log {
            Some(log) if log.records.get() != entries.len() => log.rewrite(Self::records(&entries)),
            Some(_) | None => Ok(()),
        });
        saved.map_err(|error| warning("the next start reads all files again", &error))
    }

    pub(crate) fn flush(&self) -> io::Result<()> {
        let records = self.unsaved.take();
        let log = self.log.as_ref().filter(|_| !records.is_empty() && !self.is_read_only);
        log.map_or(Ok(()), |log| log.append(records))
    }

    fn entries(&self) -> RefMut<'_, Entries<KEY, VALUE>> {
        RefMut::map(self.entries.borrow_mut(), |entries| entries.get_or_insert_with(|| self.load()))
    }

    /// Reads the log, and compacts it if most of its records are outdated.
    fn load(&self) -> Entries<KEY, VALUE> {
        let mut entries = Entries::<KEY, VALUE>::new();
        if let Some(log) = &self.log {
            let count = log::read(&log.path, |mut file| {
                let (mut key, mut value, mut count) = ([0; KEY], [0; VALUE], 0_usize);
                while file.read_exact(&mut key).is_ok() && file.read_exact(&mut value).is_ok() {
                    entries.insert(key, value);
                    count += 1;
                }
                Ok(count)
            });
            log.records.set(count.unwrap_or(0));
            entries.retain(|_, value| *value != [0; VALUE]);
            if !self.is_read_only {
                drop(log.compact(entries.len(), Self::records(&entries)));
            }
        }
        entries.extend(self.unsaved.borrow().iter());
        entries
    }

    fn records(entries: &Entries<KEY, VALUE>) -> impl Iterator<Item = ([u8; KEY], [u8; VALUE])> {
        entries.iter().map(|(key, value)| (*key, *value))
    }

    fn frame(records: &[([u8; KEY], [u8; VALUE])]) -> io::Result<Vec<u8>> {
        Ok(records.iter().flat_map(|(key, value)| key.iter().chain(value)).copied().collect())
    }
}
