//! The ordered maps of one simulated database, with the crash semantics of a write-ahead log.
//!
//! A batch becomes visible when its write completes. A power cut keeps a prefix of the unsynced
//! batches.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;

use bytes::Bytes;
use node_runtime::env::{Batch, Change, DiskError, Map, MapReader};

use crate::rng::SharedRng;

/// The values that a batch replaced, for rolling it back.
type Undo = Vec<(Map, Bytes, Option<Bytes>)>;

/// All maps of one database.
#[derive(Debug, Default)]
pub struct Maps {
    maps: BTreeMap<Map, BTreeMap<Bytes, Bytes>>,
    bytes: u64,
    /// Keys whose values fail the database's checksum.
    corrupt_keys: BTreeSet<(Map, Bytes)>,
    /// Visible and not yet synced, oldest first.
    unsynced: VecDeque<Undo>,
    /// Submitted but not yet visible, oldest first. These can still survive a power cut.
    in_flight: Vec<Batch>,
}

impl Maps {
    /// Returns the bytes of all keys and values.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the value of a key.
    ///
    /// # Errors
    /// [`DiskError::Corrupt`] when the value is corrupt.
    pub fn get(&self, map: Map, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        if self.corrupt_keys.contains(&(map, Bytes::copy_from_slice(key))) {
            let detail = format!("a value of map {} is rotten", map.name());
            return Err(DiskError::Corrupt { detail });
        }
        Ok(self.maps.get(&map).and_then(|entries| entries.get(key)).cloned())
    }

    /// Returns the value that a key has after a power cut that loses all unsynced batches.
    pub fn durable(&self, map: Map, key: &[u8]) -> Option<Bytes> {
        match self.unsynced.iter().flatten().find(|undo| undo.0 == map && undo.1 == key) {
            Some((_, _, old)) => old.clone(),
            None => self.maps.get(&map)?.get(key).cloned(),
        }
    }

    /// Corrupts a random small block. Returns whether an intact block was hit.
    pub fn corrupt(&mut self, rng: &SharedRng) -> bool {
        let entries = self.maps.entry(Map::Small).or_default();
        let at = usize::try_from(rng.below(entries.len() as u64)).unwrap_or(0);
        let key = entries.keys().nth(at).cloned();
        key.is_some_and(|key| self.corrupt_keys.insert((Map::Small, key)))
    }

    /// Returns at most `limit` entries with `from <= key < until`.
    pub fn entries(
        &self,
        map: Map,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Vec<(Bytes, Bytes)> {
        let Some(entries) = self.maps.get(&map) else { return Vec::new() };
        entries
            .range::<[u8], _>((Bound::Included(from), Bound::Unbounded))
            .take_while(|(key, _)| until.is_none_or(|until| &key[..] < until))
            .take(limit)
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    }

    /// Returns a copy of what is visible now.
    pub fn snapshot(&self) -> Self {
        let corrupt_keys = self.corrupt_keys.clone();
        Self { maps: self.maps.clone(), bytes: self.bytes, corrupt_keys, ..Self::default() }
    }

    /// Starts writing `batches` to the log.
    pub fn submit(&mut self, batches: Vec<Batch>) {
        self.in_flight.extend(batches);
    }

    /// Makes all submitted batches visible. With `synced`, all visible batches also become durable.
    pub fn finish(&mut self, synced: bool) {
        for batch in std::mem::take(&mut self.in_flight) {
            let undo = self.apply(batch);
            self.unsynced.push_back(undo);
        }
        if synced {
            self.unsynced.clear();
        }
    }

    /// Makes all submitted batches durable, as log recovery does after a process crash.
    pub fn recover(&mut self) {
        self.finish(true);
    }

    /// Simulates a power cut, which keeps a random prefix of the unsynced batches.
    pub fn cut_power(&mut self, rng: &SharedRng) {
        self.cut_power_keeping(|at_risk| match rng.below(4) {
            0 => 0,
            1 => at_risk,
            _ => usize::try_from(rng.below(at_risk as u64 + 1)).unwrap_or(0),
        });
    }

    /// Simulates a power cut. `choose` gets the number of unsynced batches, and says how many survive.
    pub fn cut_power_keeping(&mut self, choose: impl FnOnce(usize) -> usize) {
        let kept = choose(self.unsynced.len() + self.in_flight.len());
        let survivors = kept.saturating_sub(self.unsynced.len());
        while self.unsynced.len() > kept {
            let undo = self.unsynced.pop_back();
            self.roll_back(undo.unwrap_or_default());
        }
        self.in_flight.truncate(survivors);
        self.finish(true);
    }

    /// Removes everything except `keys` in `map`.
    pub fn keep_only(&mut self, map: Map, keys: &[&'static [u8]]) {
        let entry = |key: &&'static [u8]| Some((*key, self.maps.get(&map)?.get(*key)?.clone()));
        let kept: Vec<_> = keys.iter().filter_map(entry).collect();
        *self = Self::default();
        for (key, value) in kept {
            self.set(map, Bytes::from_static(key), Some(value));
        }
    }

    fn apply(&mut self, batch: Batch) -> Undo {
        let mut undo = Vec::with_capacity(batch.changes.len());
        for change in batch.changes {
            match change {
                Change::Put { map, key, value } => {
                    let old = self.set(map, key.clone(), Some(value));
                    undo.push((map, key, old));
                }
                Change::Delete { map, key } => {
                    let old = self.set(map, key.clone(), None);
                    undo.push((map, key, old));
                }
                Change::DeleteRange { map, from, until } => {
                    for (key, _) in self.entries(map, &from, Some(&until), usize::MAX) {
                        let old = self.set(map, key.clone(), None);
                        undo.push((map, key, old));
                    }
                }
            }
        }
        undo
    }

    fn roll_back(&mut self, undo: Undo) {
        for (map, key, old) in undo.into_iter().rev() {
            self.set(map, key, old);
        }
    }

    /// Sets or removes a key and returns its old value.
    fn set(&mut self, map: Map, key: Bytes, value: Option<Bytes>) -> Option<Bytes> {
        self.corrupt_keys.remove(&(map, key.clone()));
        let entries = self.maps.entry(map).or_default();
        let key_bytes = key.len() as u64;
        self.bytes += value.as_ref().map_or(0, |value| key_bytes + value.len() as u64);
        let old = match value {
            Some(value) => entries.insert(key, value),
            None => entries.remove(&key),
        };
        self.bytes -= old.as_ref().map_or(0, |old| key_bytes + old.len() as u64);
        old
    }
}

/// Returns an upper bound on the bytes that a batch adds.
pub fn batch_bytes(batch: &Batch) -> u64 {
    let added_bytes = |change: &Change| match change {
        Change::Put { key, value, .. } => key.len() + value.len(),
        Change::Delete { .. } | Change::DeleteRange { .. } => 0,
    };
    batch.changes.iter().map(|change| added_bytes(change) as u64).sum()
}

impl MapReader for Maps {
    fn get(&self, map: Map, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        Self::get(self, map, key)
    }

    fn scan(
        &self,
        map: Map,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        Ok(self.entries(map, from, until, limit))
    }
}

/// Ends a page of entries with the one that brings its size to `bytes`.
pub fn limit_page(mut page: Vec<(Bytes, Bytes)>, bytes: usize) -> Vec<(Bytes, Bytes)> {
    let mut size = 0;
    let fits = page.iter().take_while(|(key, value)| {
        let has_room = size < bytes;
        size += key.len() + value.len();
        has_room
    });
    page.truncate(fits.count());
    page
}

#[cfg(test)]
mod tests {
    use super::Maps;
    use crate::rng::SharedRng;
    use bytes::Bytes;
    use node_runtime::env::{Batch, Map};
    use protocol_base::Prng;

    fn put(key: u8, value: &'static str) -> Batch {
        let mut batch = Batch::default();
        batch.put(Map::Blocks, vec![key], value);
        batch
    }

    fn write(maps: &mut Maps, batch: Batch, synced: bool) {
        maps.submit(vec![batch]);
        maps.finish(synced);
    }

    fn keys(maps: &Maps) -> Vec<u8> {
        let all = maps.entries(Map::Blocks, &[], None, 100);
        all.iter().map(|(key, _)| key[0]).collect()
    }

    #[test]
    fn power_cut_keeps_a_prefix_of_unsynced_batches() {
        let mut lengths = [0; 7];
        for seed in 0..400 {
            // Two synced batches, three buffered ones and one in flight.
            let mut maps = Maps::default();
            write(&mut maps, put(0, "a"), false);
            write(&mut maps, put(1, "b"), true);
            for key in 2..5 {
                write(&mut maps, put(key, "c"), false);
            }
            maps.submit(vec![put(5, "d")]);
            assert_eq!(keys(&maps), [0, 1, 2, 3, 4], "an in-flight batch must not be visible");

            maps.cut_power(&SharedRng::new(Prng::new(seed)));

            let left = keys(&maps);
            assert!(
                left.len() >= 2 && left.iter().enumerate().all(|(i, key)| i == usize::from(*key))
            );
            lengths[left.len()] += 1;
        }
        assert!(
            lengths[2..].iter().all(|count| *count > 20),
            "some prefix lengths are too rare: {lengths:?}"
        );
    }

    #[test]
    fn lost_batch_restores_old_value_and_size() {
        for seed in 0..50 {
            let mut maps = Maps::default();
            write(&mut maps, put(1, "old"), true);
            write(&mut maps, put(1, "newer"), false);
            maps.cut_power(&SharedRng::new(Prng::new(seed)));
            let value = maps.get(Map::Blocks, &Bytes::from_static(&[1])).unwrap().unwrap();
            assert!(value == "old" || value == "newer");
            assert_eq!(maps.bytes(), 1 + value.len() as u64);
        }
    }

    #[test]
    fn corrupt_value_is_unreadable_until_rewritten() {
        let mut maps = Maps::default();
        let rng = SharedRng::new(Prng::new(1));
        assert!(!maps.corrupt(&rng));
        let mut batch = Batch::default();
        batch.put(Map::Small, vec![1], "value");
        write(&mut maps, batch.clone(), true);
        assert!(maps.corrupt(&rng));
        assert!(maps.get(Map::Small, &Bytes::from_static(&[1])).is_err());
        write(&mut maps, batch, true);
        assert_eq!(maps.get(Map::Small, &Bytes::from_static(&[1])).unwrap().unwrap(), "value");
    }
}
