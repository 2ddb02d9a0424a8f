//! Tests that the row cache matches the disk and stays within its limit.

use std::collections::BTreeMap;

use bytes::Bytes;
use node_runtime::env::{DiskError, Map, MapReader};
use protocol_base::Prng;
use protocol_metadata::metadata::Source;
use protocol_metadata::raft::{Progress, encode};

use super::{BATCH_ROWS_MAX, CACHE_BYTES_MAX, Epoch, INSERTS_MAX, RowCache};
use crate::meta::log::PROGRESS;
use crate::meta::source::{Generation, key_in};

/// An in-memory disk that counts its reads.
#[derive(Clone, Default)]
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

/// A reader that has noted its epoch, and may have taken its snapshot.
type Reader = (Epoch, Option<(Counted, u32)>);

#[test]
fn every_reader_sees_its_own_snapshot_however_the_steps_interleave() {
    for seed in 0..200 {
        let mut prng = Prng::new(seed);
        let rows = RowCache::new();
        let mut disk = Counted::default();
        let mut readers: [Reader; 3] = std::array::from_fn(|_| (rows.epoch(), None));
        // The write that has begun, and whether it is on disk.
        let mut generation = 0;
        let mut write = None;
        for step in 0..1_000 {
            let key = Bytes::from(vec![b'k', u8::try_from(prng.below(4)).unwrap()]);
            let reader = &mut readers[usize::try_from(prng.below(3)).unwrap()];
            match (prng.below(40), write.take()) {
                // A snapshot install switches to a new generation with different rows.
                (0, None) => {
                    generation += 1;
                    disk.set(generation, &key, Some(Bytes::from(format!("snapshot {step}"))));
                }
                (1..=8, None) => {
                    let value = prng.chance(3, 4).then(|| Bytes::from(format!("value {step}")));
                    // The state machine always reads before it writes.
                    let at = Generation::new(&disk, generation);
                    assert_eq!(rows.for_batch(&at).get(&key), at.get(&key), "seed {seed}");
                    let changes = vec![(key, value)];
                    rows.begin_write(&changes);
                    write = Some((changes, false));
                }
                (1..=8, Some((changes, false))) => {
                    disk.set(generation, &changes[0].0, changes[0].1.clone());
                    write = Some((changes, true));
                }
                (1..=8, Some((changes, true))) => rows.end_write(changes),
                (choice, unfinished) => {
                    write = unfinished;
                    if choice < 16 {
                        *reader = (rows.epoch(), None);
                        continue;
                    }
                    let snapshot = reader.1.get_or_insert_with(|| (disk.clone(), generation));
                    let at = Generation::new(&snapshot.0, snapshot.1);
                    let cached = rows.over(&at, reader.0).get(&key);
                    assert_eq!(cached, at.get(&key), "seed {seed}, step {step}");
                }
            }
        }
    }
}

#[test]
fn one_reader_inserts_few_rows() {
    let rows = RowCache::new();
    let disk = Counted::default();
    let disk = Generation::new(&disk, 0);
    let state = rows.over(&disk, rows.epoch());
    (0..1_000_u32).for_each(|number| assert_eq!(state.get(&number.to_be_bytes()), Ok(None)));
    assert_eq!(rows.lock().rows.len(), INSERTS_MAX);
}

#[test]
fn a_row_is_read_from_the_disk_once() {
    let rows = RowCache::new();
    let mut disk = Counted::default();
    disk.set(0, b"there", Some(Bytes::from_static(b"value")));
    for _ in 0..5 {
        let disk = Generation::new(&disk, 0);
        let state = rows.over(&disk, rows.epoch());
        assert_eq!(state.get(b"there"), Ok(Some(Bytes::from_static(b"value"))));
        assert_eq!(state.get(b"nowhere"), Ok(None));
    }
    assert_eq!(disk.reads.get(), 2);
}

#[test]
fn a_long_batch_reads_each_row_once_and_inserts_few() {
    let rows = RowCache::new();
    let disk = Counted::default();
    let at = Generation::new(&disk, 0);
    let batch = rows.for_batch(&at);
    for number in (0..1_000_u32).flat_map(|number| [number; 3]) {
        assert_eq!(batch.get(&number.to_be_bytes()), Ok(None));
    }
    assert_eq!((disk.reads.get(), rows.lock().rows.len()), (1_000, INSERTS_MAX));
    assert!(batch.batch_rows.unwrap().borrow().len() <= BATCH_ROWS_MAX);
}

#[test]
fn cache_size_is_bounded() {
    let rows = RowCache::new();
    let mut disk = Counted::default();
    let value = Bytes::from(vec![7; 1 << 10]);
    for number in 0..20_000_u32 {
        disk.set(0, &number.to_be_bytes(), Some(value.clone()));
    }
    for number in 0..20_000_u32 {
        rows.over(&Generation::new(&disk, 0), rows.epoch()).get(&number.to_be_bytes()).unwrap();
        let changes = vec![(Bytes::copy_from_slice(&number.to_be_bytes()), Some(value.clone()))];
        rows.begin_write(&changes);
        rows.end_write(changes);
        let cache = rows.lock();
        let bytes: usize = cache.rows.iter().map(|(key, row)| super::weight(key, row)).sum();
        assert!(cache.bytes == bytes && bytes <= CACHE_BYTES_MAX, "{bytes} bytes, {}", cache.bytes);
    }
}

#[test]
fn only_a_read_that_overlaps_an_install_looks_up_the_generation() {
    let rows = RowCache::new();
    let lookups = |generation: u32, began: Epoch| {
        let mut disk = Counted::default();
        let progress = encode("progress", &Progress { generation, ..Progress::default() }).unwrap();
        disk.rows.insert(Bytes::from_static(PROGRESS), progress);
        assert_eq!(rows.current_generation(&disk, began).unwrap().number(), generation);
        disk.reads.get()
    };
    rows.set_current_generation(Some(1));
    let before = rows.epoch();
    rows.begin_write(&Vec::new());
    assert_eq!(lookups(1, before), 0);
    rows.end_write(Vec::new());

    rows.set_current_generation(None);
    let during = rows.epoch();
    for current in [None, Some(2)] {
        rows.set_current_generation(current);
        for began in [before, during] {
            assert_eq!(lookups(1, began), 1);
            assert_eq!(lookups(2, began), 1);
        }
    }
    assert_eq!(lookups(2, rows.epoch()), 0);
}
