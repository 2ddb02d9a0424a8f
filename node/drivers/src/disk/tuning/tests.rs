//! Tests what tables cost in the shared cache and on the device.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use node_runtime::env::{Batch, Database, Map};
use protocol_base::{Cid, Codec, index};
use rocksdb::perf::set_perf_stats;
use rocksdb::{DB, Options, PerfContext, PerfMetric, PerfStatsLevel};

use crate::disk::index::{Index, memory};
use crate::disk::options::{DiskOptions, Resources};
use crate::disk::thread_pool::Health;

const BLOCKS: u32 = 8_000;

fn key(number: u32) -> Bytes {
    index::block_key(&Cid::of(Codec::Raw, &number.to_be_bytes()))
}

/// Returns a block index with one table of 1 KiB blocks.
fn filled(dir: &std::path::Path, resources: &Resources) -> Index {
    let index = Index::open(Database::Blocks, dir, resources, Health::default()).unwrap();
    let mut batch = Batch::default();
    (0..BLOCKS).for_each(|number| batch.put(Map::Small, key(number), vec![7; 1024]));
    index.write([&batch].into_iter()).unwrap();
    index.settle().unwrap();
    index
}

#[test]
fn a_table_index_takes_under_three_bytes_per_small_block() {
    let dir = tempfile::tempdir().unwrap();
    drop(filled(dir.path(), &Resources::new(&DiskOptions::default())));
    let name = Map::Small.name();
    let db = DB::open_cf_for_read_only(&Options::default(), dir.path(), [name], false).unwrap();
    let family = db.cf_handle(name).unwrap();
    let all = db.property_value_cf(family, "rocksdb.aggregated-table-properties").unwrap().unwrap();
    let size = all.split("; ").find(|property| property.starts_with("index block size")).unwrap();
    let bytes: u32 = size.rsplit('=').next().unwrap().parse().unwrap();
    assert!((1..3 * BLOCKS).contains(&bytes), "{all}");
}

#[test]
fn paging_through_a_snapshot_caches_nothing_and_a_lookup_does() {
    let dir = tempfile::tempdir().unwrap();
    let resources = Resources::new(&DiskOptions::default());
    let index = filled(dir.path(), &resources);
    let cached_bytes = || memory(&[&index], &resources.cache).unwrap().1;
    let before = cached_bytes();
    let page = index.freeze().page(Map::Small, &[], None, usize::MAX, usize::MAX).unwrap();
    assert_eq!(page.len(), BLOCKS as usize);
    assert!(cached_bytes() < before + (64 << 10));

    assert_eq!(index.get_cached(Map::Small, &[key(1)]).unwrap(), None);
    let value = index.get(Map::Small, &key(1)).unwrap();
    assert!(value.is_some());
    assert_eq!(index.get_cached(Map::Small, &[key(1)]).unwrap(), Some(vec![value]));
}

#[test]
fn reading_a_flushed_small_block_skips_the_write_buffer() {
    let dir = tempfile::tempdir().unwrap();
    let resources = Resources::new(&DiskOptions::default());
    let index = filled(dir.path(), &resources);
    let mut batch = Batch::default();
    batch.put(Map::Small, key(BLOCKS), vec![7; 1024]);
    index.write([&batch].into_iter()).unwrap();

    set_perf_stats(PerfStatsLevel::EnableCount);
    let mut counters = PerfContext::default();
    counters.reset();
    for number in (0..100).chain([BLOCKS]) {
        assert!(index.get(Map::Small, &key(number)).unwrap().is_some());
    }
    assert_eq!(counters.metric(PerfMetric::BloomMemtableMissCount), 100);
}

/// RocksDB needs this much free space to resume after a full disk.
#[test]
fn no_write_buffer_exceeds_the_deletion_reserve() {
    for (device_bytes, reserve_bytes) in [(320 << 20, 20 << 20), (1 << 40, 64 << 20)] {
        let dir = tempfile::tempdir().unwrap();
        let mut resources = Resources::new(&DiskOptions::default());
        resources.device_bytes = device_bytes;
        drop(Index::open(Database::Blocks, dir.path(), &resources, Health::default()).unwrap());
        let files = std::fs::read_dir(dir.path()).unwrap().map(Result::unwrap);
        let files = files.filter(|file| file.file_name().to_string_lossy().starts_with("OPTIONS"));
        let text: String = files.map(|it| std::fs::read_to_string(it.path()).unwrap()).collect();
        let sizes = text.lines().filter_map(|it| it.trim().strip_prefix("write_buffer_size="));
        let largest = sizes.map(|size| size.parse::<u64>().unwrap()).max().unwrap();
        assert!(largest < reserve_bytes, "{largest} bytes on a device of {device_bytes}");
    }
}

/// Returns the size of the files in `dir`. RocksDB may delete one at any moment.
fn used_bytes(dir: &std::path::Path) -> u64 {
    let files = std::fs::read_dir(dir).unwrap().filter_map(|it| it.ok()?.metadata().ok());
    files.map(|it| it.len()).sum()
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test samples a real database")]
#[ignore = "long"]
fn compactions_fit_in_the_reserve_when_writes_outpace_them() {
    const BLOCK_BYTES: u32 = 60_000;
    let dir = tempfile::tempdir().unwrap();
    let mut resources = Resources::new(&DiskOptions::default());
    resources.device_bytes = 320 << 20;
    let index = Index::open(Database::Blocks, dir.path(), &resources, Health::default()).unwrap();
    let written = AtomicU64::new(0);
    let mut overhead = 0;
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for number in 0..2_500 {
                let mut batch = Batch::default();
                batch.put(Map::Small, key(number), vec![7; BLOCK_BYTES as usize]);
                written.fetch_add(BLOCK_BYTES.into(), Ordering::Relaxed);
                index.write([&batch].into_iter()).unwrap();
            }
        });
        while !writer.is_finished() {
            let used = used_bytes(dir.path());
            overhead = overhead.max(used.saturating_sub(written.load(Ordering::Relaxed)));
            std::thread::sleep(std::time::Duration::from_millis(2));
        }
    });
    assert!((1..32 << 20).contains(&overhead), "{} MiB", overhead >> 20);
}
