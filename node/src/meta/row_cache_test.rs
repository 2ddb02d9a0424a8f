//! Tests that the row cache matches the disk and stays within its limit.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::Prng;
use protocol::metadata::Source;

use super::{CACHE_BYTES_MAX, RowCache};
use crate::env::{DiskError, Map, MapReader};
use crate::meta::source::{Generation, key_in};

/// An in-memory disk that counts its reads.
#[derive(Default)]
struct Counted {
    rows: BTreeMap<Bytes, Bytes>,
    reads: std::cell::Cell<usize>,
}

impl MapReader for Counted {
    fn get(&self, _: Map, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        self.reads.set(self.reads.get() + 1);
        Ok(self.rows.get(key).cloned())
    }

    fn scan(
        &self,
        _: Map,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        Ok(self.rows.scan(from, until, limit).unwrap_or_default())
    }
}

impl Counted {
    fn set(&mut self, generation: u32, key: &[u8], value: Option<Bytes>) {
        let key = key_in(generation, key);
        match value {
            Some(value) => self.rows.insert(key, value),
            None => self.rows.remove(&key),
        };
    }
}

#[test]
fn cached_reads_match_the_disk() {
    for seed in 0..200 {
        let (mut prng, rows, mut disk) = (Prng::new(seed), RowCache::new(), Counted::default());
        let mut generation = 0;
        for step in 0..400 {
            let key = Bytes::from(vec![b'k', u8::try_from(prng.below(12)).unwrap_or(0)]);
            match prng.below(20) {
                // A snapshot install switches to a new generation with different rows.
                0 => {
                    generation += 1;
                    disk.set(generation, &key, Some(Bytes::from(format!("snapshot {step}"))));
                }
                1..=8 => {
                    let put = Bytes::from(format!("value {step}"));
                    let value = prng.chance(1, 2).then_some(put);
                    // The state machine always reads before it writes.
                    rows.over(&Generation::new(&disk, generation)).get(b"settings").unwrap_or(None);
                    disk.set(generation, &key, value.clone());
                    rows.changed(vec![(key, value)]);
                }
                _ => {
                    let at = Generation::new(&disk, generation);
                    assert_eq!(rows.over(&at).get(&key), at.get(&key), "seed {seed}, step {step}");
                }
            }
        }
    }
}

#[test]
fn a_row_is_read_from_the_disk_once() {
    let (rows, mut disk) = (RowCache::new(), Counted::default());
    disk.set(0, b"there", Some(Bytes::from_static(b"value")));
    for _ in 0..5 {
        let disk = Generation::new(&disk, 0);
        let state = rows.over(&disk);
        assert_eq!(state.get(b"there"), Ok(Some(Bytes::from_static(b"value"))));
        assert_eq!(state.get(b"nowhere"), Ok(None));
    }
    assert_eq!(disk.reads.get(), 2);
}

#[test]
fn cache_size_is_bounded() {
    let (rows, mut disk) = (RowCache::new(), Counted::default());
    let value = Bytes::from(vec![7; 1 << 10]);
    for number in 0..20_000_u32 {
        disk.set(0, &number.to_be_bytes(), Some(value.clone()));
    }
    for number in 0..20_000_u32 {
        rows.over(&Generation::new(&disk, 0)).get(&number.to_be_bytes()).unwrap_or(None);
        rows.changed(vec![(Bytes::copy_from_slice(&number.to_be_bytes()), Some(value.clone()))]);
        let cache = rows.lock();
        let bytes: usize = cache.values.iter().map(|(k, v)| super::weight(k, v.as_ref())).sum();
        assert!(cache.bytes == bytes && bytes <= CACHE_BYTES_MAX, "{bytes} bytes, {}", cache.bytes);
    }
}
