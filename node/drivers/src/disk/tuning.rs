//! The RocksDB settings of the two databases and their column families.

use std::path::Path;

use node_runtime::env::{Database, Map, SideTable};
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, ChecksumType, ColumnFamilyDescriptor,
    DBCompressionType, DEFAULT_COLUMN_FAMILY_NAME, LogLevel, Options,
};

use super::options::Resources;

/// A table of small blocks or texts is compacted when half of this many consecutive entries are
/// deletions.
const DELETIONS_WINDOW: usize = 128;
/// WAL size that triggers a flush of the oldest write buffers, which bounds replay after a restart.
const WAL_BYTES_MAX: u64 = 128 << 20;
/// Size of one partition of a table's index or filter.
const INDEX_PARTITION_BYTES: usize = 4 << 10;
/// Index entries per full key. The others are delta-encoded, so more of an index fits in the cache,
/// but a lookup decodes them one by one.
const INDEX_RESTART_INTERVAL: i32 = 4;
/// Open tables are limited per shard. With the default of 64 shards, some would overflow long before
/// the total limit is reached, and reads would keep reopening their tables.
const TABLE_CACHE_SHARD_BITS: i32 = 2;

/// `BTRFS_SUPER_MAGIC`, the file system type that `statfs` reports.
const BTRFS_TYPE: u32 = 0x9123_683E;

/// Turns off preallocation if `dir` is on btrfs. That file system keeps a whole extent while any
/// part of it is in use, so every small file would hold on to megabytes.
pub(super) fn for_file_system(mut options: Options, dir: &Path) -> Result<Options, rocksdb::Error> {
    // The width and sign of `f_type` depend on the platform.
    let file_system = rustix::fs::statfs(dir).map(|it| i128::from(it.f_type) & 0xFFFF_FFFF);
    if file_system == Ok(BTRFS_TYPE.into()) {
        // The binding has no setter for this option.
        return options.get_options_from_string("allow_fallocate=false");
    }
    Ok(options)
}

/// Returns the database options, except for the WAL recovery mode.
pub(super) fn index_options(database: Database, resources: &Resources) -> Options {
    let table_files = resources.table_files;
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_paranoid_checks(true);
    // Flush all column families together, so that the tables hold a prefix of the writes and the
    // remaining WAL is short.
    options.set_atomic_flush(true);
    options.set_db_write_buffer_size(resources.write_buffer_bytes(database));
    options.set_max_total_wal_size(WAL_BYTES_MAX);
    options.set_max_open_files(i32::try_from(table_files).unwrap_or(i32::MAX));
    options.set_table_cache_num_shard_bits(TABLE_CACHE_SHARD_BITS);
    // Callers already batch their writes. On a machine with few cores, a writer that spins or wakes
    // the others to insert in parallel only takes time from them.
    options.set_allow_concurrent_memtable_write(false);
    options.set_enable_write_thread_adaptive_yield(false);
    options.set_max_background_jobs(2);
    options.set_bytes_per_sync(1 << 20);
    options.set_log_level(LogLevel::Warn);
    options.set_max_log_file_size(4 << 20);
    options.set_keep_log_file_num(2);
    options
}

/// Returns the size limit of a table or write buffer on a small device. A compaction writes about a
/// dozen tables before it frees any, and they must fit in the store's reserve, which is 1% of the
/// device and at least 32 MiB.
fn table_bytes_max(device_bytes: u64) -> usize {
    usize::try_from(device_bytes / 100 / 24).unwrap_or(usize::MAX).max(1 << 20)
}

/// Returns the number of level-0 tables at which writes of small blocks wait for compaction.
///
/// RocksDB merges level 0 into the whole base level, and lets that level grow while level 0 has the
/// higher score. A backlog of `n` tables thus leads to a compaction of about `n + n * (n + 4) / 4`
/// tables, which must fit in the store's reserve of at most 1 GiB. The default is 36.
fn level_zero_tables_max(device_bytes: u64, table_bytes: usize) -> u8 {
    let reserve_tables = (device_bytes / 100).min(1 << 30) / (table_bytes as u64).max(1);
    let fits = |n: u64| n + n * (n + 4) / 4 <= reserve_tables;
    (6..=36).rev().find(|&n| fits(n.into())).unwrap_or(6)
}

/// Describes the default column family, which stays empty.
///
/// After a write has found the disk full, RocksDB resumes only when the largest write buffer of any family would fit.
/// The default of 64 MiB is more than the deletion reserve frees.
pub(super) fn unused_family() -> ColumnFamilyDescriptor {
    let mut options = Options::default();
    options.set_write_buffer_size(1 << 20);
    ColumnFamilyDescriptor::new(DEFAULT_COLUMN_FAMILY_NAME, options)
}

/// Returns the options of one column family.
pub(super) fn map_options(map: Map, resources: &Resources) -> Options {
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(&resources.cache);
    table.set_bloom_filter(10.0, false);
    table.set_cache_index_and_filter_blocks(true);
    table.set_pin_l0_filter_and_index_blocks_in_cache(true);
    // Partition indexes and filters into a few KiB each. A whole one can fill a cache shard: with a
    // million keys, every lookup read, verified and decompressed hundreds of KiB.
    table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    table.set_partition_filters(true);
    table.set_metadata_block_size(INDEX_PARTITION_BYTES);
    table.set_pin_top_level_index_and_filter(true);
    table.set_index_block_restart_interval(INDEX_RESTART_INTERVAL);
    table.set_format_version(5);
    // The store checksums small blocks itself. If a compaction found a flipped bit first, RocksDB
    // would refuse all further writes, and one small block would take down the peer.
    let is_small = map == Map::Small;
    table.set_checksum_type(if is_small { ChecksumType::NoChecksum } else { ChecksumType::XXH3 });
    let mut options = Options::default();
    options.set_block_based_table_factory(&table);
    options.set_max_write_buffer_number(2);
    let table_bytes_max = table_bytes_max(resources.device_bytes);
    let table_bytes = table_bytes_max.min(16 << 20) as u64;
    options.set_target_file_size_base(table_bytes);
    // One table of deletions can overlap a whole level. RocksDB splits it so that no compaction exceeds this size,
    // which by default is 25 tables.
    options.set_max_compaction_bytes((25 * table_bytes).min(12 * table_bytes_max as u64));
    let buffer_bytes =
        resources.write_buffer_bytes(Database::Blocks) / if is_small { 2 } else { 4 };
    let buffer_bytes = buffer_bytes.min(table_bytes_max);
    options.set_write_buffer_size(buffer_bytes);
    // Every four flushes are merged into the whole base level, so it should be about their size
    // instead of the default 256 MiB. The other maps are compressed, and often flush early.
    options.set_max_bytes_for_level_base(buffer_bytes as u64 * if is_small { 4 } else { 2 });
    if is_small || map == SideTable::MAP {
        // Deleted blocks and texts take space until their table is compacted, which otherwise only
        // new writes would trigger.
        options.add_compact_on_deletion_collector_factory(
            DELETIONS_WINDOW,
            DELETIONS_WINDOW / 2,
            0.25,
        );
    }
    options.set_memtable_whole_key_filtering(true);
    match map {
        Map::Small => {
            let tables_max = i32::from(level_zero_tables_max(resources.device_bytes, buffer_bytes));
            options.set_level_zero_stop_writes_trigger(tables_max);
            options.set_level_zero_slowdown_writes_trigger((tables_max - 1).min(20));
            // Every verified read searches the write buffers, and rarely finds its block there. This
            // ratio gives the filter 16 bits per KiB of blocks.
            options.set_memtable_prefix_bloom_ratio(0.002);
            // Blocks are either already compressed or not worth compressing.
            options.set_compression_type(DBCompressionType::None);
        }
        Map::Blocks
        | Map::References
        | Map::Segments
        | Map::Peers
        | Map::Catalogs
        | Map::Jobs
        | Map::RaftLog
        | Map::RaftState
        | Map::Metadata => {
            // Every new key, block or request id is looked up before it is written, and that lookup
            // misses.
            options.set_memtable_prefix_bloom_ratio(0.05);
            options.set_compression_type(DBCompressionType::Lz4);
        }
    }
    options
}

#[cfg(test)]
mod tests;
