//! Tests what survives a torn or corrupt WAL, and what is reported at the next start.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use node_runtime::env::{Batch, Disk, DiskError, Durability, Map};
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use protocol_base::index::{BlockLocation, block_key};
use protocol_base::{Cid, Codec};
use rocksdb::{DB, Options};
use tempfile::TempDir;

use crate::disk::{RealDisk, sync_mark};

/// Size of each value. About ten fit in one WAL block.
const VALUE_BYTES: usize = 3_000;

/// A database whose WAL a test fills with values and then damages.
struct Case {
    dir: TempDir,
    map: Map,
    folder: &'static str,
}

impl Case {
    fn new(map: Map, folder: &'static str) -> Self {
        Self { dir: tempfile::tempdir().unwrap(), map, folder }
    }

    fn blocks() -> Self {
        Self::new(Map::Small, "index")
    }

    fn metadata() -> Self {
        Self::new(Map::RaftLog, "metadata")
    }

    fn open(&self) -> Result<RealDisk, DiskError> {
        RealDisk::open(self.dir.path(), &Default::default())
    }

    /// Writes `values` in order, and syncs those in `synced`.
    async fn write(&self, values: Range<u8>, synced: Range<u8>) {
        let disk = self.open().unwrap();
        for value in values {
            let mut batch = Batch::default();
            batch.put(self.map, vec![value], vec![value; VALUE_BYTES]);
            if self.map == Map::Small {
                let location = BlockLocation::Small { bytes: 0, checksum: 0 };
                batch.put(Map::Blocks, vec![value], location.encode());
            }
            let is_synced = synced.contains(&value);
            let durability = if is_synced { Durability::Synced } else { Durability::Buffered };
            disk.write(batch, durability).await.unwrap();
        }
        // Closing does not flush the WAL to tables, so this resembles a process exit.
        disk.close().await;
    }

    /// Applies `damage` to the WAL that holds value `number`, and passes it the value's offset.
    fn damage(&self, number: u8, damage: impl FnOnce(&mut Vec<u8>, usize)) {
        let part = [number; 1_000];
        for path in logs(&self.dir.path().join(self.folder)) {
            let mut log = fs::read(&path).unwrap();
            if let Some(at) = log.windows(part.len()).position(|bytes| bytes == part) {
                damage(&mut log, at);
                fs::write(&path, log).unwrap();
                return;
            }
        }
        panic!("no log has value {number}");
    }

    /// Zeroes one sector inside a value.
    fn zero_sector(&self, number: u8) {
        self.damage(number, |log, at| log[at.next_multiple_of(512)..][..512].fill(0));
    }

    fn database(&self) -> PathBuf {
        self.dir.path().join(self.folder)
    }

    /// Writes values 1 to 80 to several WAL files whose sizes the manifest records, as after a
    /// crash between a WAL switch and the flush that follows it.
    fn write_tracked_wals(&self) {
        let mut options = Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        options.set_track_and_verify_wals_in_manifest(true);
        options.set_write_buffer_size(64 << 10);
        options.set_max_write_buffer_number(64);
        options.set_min_write_buffer_number_to_merge(32);
        let families = [(self.map.name(), options.clone())];
        let db = DB::open_cf_with_opts(&options, self.database(), families).unwrap();
        let mut mark = sync_mark::SyncMark::create(&self.database()).unwrap();
        for value in 1..=80 {
            db.put_cf(db.cf_handle(self.map.name()).unwrap(), [value], [value; VALUE_BYTES])
                .unwrap();
            mark.advance(|| db.flush_wal(true)).unwrap();
        }
        assert!(logs(&self.database()).len() > 1);
    }

    fn flip(&self, number: u8) {
        self.damage(number, |log, at| log[at] ^= 1);
    }

    /// Reopens the disk, and returns the surviving values and the reported number of lost records.
    async fn reopen(&self) -> (Vec<u8>, u64) {
        let disk = self.open().unwrap();
        let entries = disk.scan(self.map, Bytes::new(), None, 100).await.unwrap();
        let is_whole = |(key, value): &(Bytes, Bytes)| **value == [key[0]; VALUE_BYTES];
        assert!(entries.iter().all(is_whole));
        let mut registry = Registry::default();
        disk.register_metrics(&mut registry);
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        let line = text.lines().find_map(|line| line.strip_prefix("disk_cut_records_total "));
        disk.close().await;
        (entries.iter().map(|(key, _)| key[0]).collect(), line.unwrap().parse().unwrap())
    }
}

fn logs(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|end| end == "log")).collect()
}

#[tokio::test]
async fn drops_only_the_torn_tail() {
    for case in [Case::blocks(), Case::metadata()] {
        case.write(0..5, 0..5).await;
        case.damage(4, |log, at| log.truncate(at + VALUE_BYTES / 4));
        assert_eq!(case.reopen().await, (vec![0, 1, 2, 3], 0));
        case.write(5..7, 5..7).await;
        assert_eq!(case.reopen().await, (vec![0, 1, 2, 3, 5, 6], 0));
    }
}

#[tokio::test]
async fn corrupt_block_wal_is_truncated_and_counted() {
    let case = Case::blocks();
    case.write(1..9, 1..9).await;
    case.flip(4);
    let (found, cut) = case.reopen().await;
    assert_eq!(found, [1, 2, 3]);
    assert!(cut >= 5, "{cut}");
    // The loss is reported only once, and later writes survive.
    case.write(20..22, 20..22).await;
    assert_eq!(case.reopen().await, (vec![1, 2, 3, 20, 21], 0));
}

#[tokio::test]
async fn fully_corrupt_block_wal_is_counted() {
    let case = Case::blocks();
    case.write(1..9, 1..9).await;
    (1..9).for_each(|number| case.flip(number));
    let (found, cut) = case.reopen().await;
    assert!(found.is_empty() && cut > 0, "{found:?} {cut}");
}

#[tokio::test]
async fn corrupt_raft_wal_prevents_startup() {
    // This includes the last record, because it was synced and other peers rely on it.
    for damaged in [1, 4, 8] {
        let case = Case::metadata();
        case.write(1..9, 1..9).await;
        case.flip(damaged);
        let error = case.open().unwrap_err().to_string();
        assert!(error.contains("--rejoin TICKET"), "{error}");
        // The failed start changed nothing, so restoring the bit recovers every value.
        case.damage(damaged, |log, at| log[at - 1] ^= 1);
        assert_eq!(case.reopen().await.0, [1, 2, 3, 4, 5, 6, 7, 8]);
    }
}

#[tokio::test]
async fn suggested_truncation_allows_startup() {
    let case = Case::metadata();
    case.write(1..9, 1..9).await;
    case.flip(4);
    let error = case.open().unwrap_err().to_string();
    let command = error.split_once("truncate -s ").expect("the error suggests a command").1;
    let mut words = command.split(' ');
    let length = words.next().unwrap().parse().unwrap();
    let log = fs::OpenOptions::new().write(true).open(words.next().unwrap()).unwrap();
    log.set_len(length).unwrap();
    assert_eq!(case.reopen().await.0, [1, 2, 3]);
}

#[tokio::test]
async fn a_gap_in_the_unsynced_tail_is_a_normal_power_cut() {
    for synced in [0..0, 1..4] {
        for case in [Case::blocks(), Case::metadata()] {
            case.write(1..40, synced.clone()).await;
            case.zero_sector(4);
            assert_eq!(case.reopen().await, (vec![1, 2, 3], 0));
        }
    }
}

#[tokio::test]
async fn no_record_after_a_gap_is_replayed() {
    let case = Case::metadata();
    case.write(1..40, 1..4).await;
    let mark = sync_mark::SyncMark::read(&case.database()).unwrap().unwrap();
    let synced = usize::try_from(mark.length).unwrap();
    case.damage(4, |log, _| log[synced..synced.next_multiple_of(4096)].fill(0));
    assert_eq!(case.reopen().await, (vec![1, 2, 3], 0));
}

#[tokio::test]
async fn zeros_in_raft_records_that_may_have_been_synced_are_refused() {
    let corruptions: [fn(&Case); 3] = [
        |case| case.zero_sector(4),
        |case| case.damage(4, |log, at| log[at..].fill(0)),
        |case| {
            case.zero_sector(6);
            fs::remove_file(case.database().join(sync_mark::FILE)).unwrap();
        },
    ];
    for corrupt in corruptions {
        let case = Case::metadata();
        case.write(1..9, 1..5).await;
        corrupt(&case);
        assert!(case.open().unwrap_err().to_string().contains("is corrupt at byte"));
    }
}

#[tokio::test]
async fn the_sync_mark_follows_a_wal_switch() {
    for value in [4, 79] {
        let case = Case::metadata();
        case.write_tracked_wals();
        case.zero_sector(value);
        assert!(case.open().unwrap_err().to_string().contains("is corrupt at byte"));
    }
}

#[tokio::test]
async fn a_corrupt_wal_that_the_manifest_tracks_can_be_truncated() {
    let [blocks, metadata] = [Case::blocks(), Case::metadata()];
    for case in [&blocks, &metadata] {
        case.write_tracked_wals();
        case.flip(4);
    }
    let error = metadata.open().unwrap_err().to_string();
    let remedy = &error[error.find("truncate -s").unwrap()..];
    assert!(std::process::Command::new("sh").args(["-c", remedy]).status().unwrap().success());
    for case in [blocks, metadata] {
        assert_eq!(case.reopen().await.0, [1, 2, 3]);
        assert!(!case.database().join(super::TRUNCATED_MARKER).exists());
    }
}

#[tokio::test]
async fn unsynced_records_replayed_after_a_kill_no_longer_depend_on_the_wal() {
    for case in [Case::blocks(), Case::metadata()] {
        case.write(1..4, 0..0).await;
        assert_eq!(case.reopen().await.0, [1, 2, 3]);
        // No WAL was ever synced, so a power cut may empty all of them.
        logs(&case.database()).iter().for_each(|log| fs::write(log, []).unwrap());
        assert_eq!(case.reopen().await.0, [1, 2, 3]);
    }
}

#[tokio::test]
async fn an_opened_database_no_longer_needs_the_logs_that_it_recovered_from() {
    for case in [Case::blocks(), Case::metadata()] {
        case.write(0..5, 0..2).await;
        let dir = case.dir.path().join(case.folder);
        let mut recovered = logs(&dir);
        recovered.push(dir.join(fs::read_to_string(dir.join("CURRENT")).unwrap().trim()));
        case.open().unwrap().close().await;
        // After a failed sync, a reboot can lose what that start read from the page cache.
        for path in recovered.iter().filter(|path| path.exists()) {
            fs::write(path, []).unwrap();
        }
        let disk = case.open().unwrap();
        assert_eq!(disk.scan(case.map, Bytes::new(), None, 10).await.unwrap().len(), 5);
        disk.close().await;
    }
}

#[tokio::test]
async fn a_wal_that_read_wrongly_keeps_its_small_blocks() {
    let case = Case::blocks();
    let key = |value| block_key(&Cid::of(Codec::Raw, &[value; VALUE_BYTES]));
    for values in [1..5, 5..9] {
        let disk = case.open().unwrap();
        for value in values.clone() {
            let mut batch = Batch::default();
            batch.put(Map::Small, key(value), vec![value; VALUE_BYTES]);
            disk.write(batch, Durability::Synced).await.unwrap();
        }
        disk.close().await;
        case.flip(values.start + 1);
        case.open().unwrap().close().await;
    }
    // The first WAL has outlasted a second incident. It now reads correctly.
    let retained = Case { folder: "index.corrupt", ..case };
    retained.damage(2, |log, at| log[at - 1] ^= 1);
    fs::rename(retained.database(), retained.dir.path().join("index.salvaging")).unwrap();
    let disk = retained.open().unwrap();
    let found = disk.get_many(Map::Small, (1..5).map(key).collect()).await.unwrap();
    assert!(found.iter().all(Option::is_some));
    disk.close().await;
}

#[tokio::test]
async fn only_two_equal_reads_make_a_wal_invalid() {
    let case = Case::metadata();
    case.write(1..3, 1..3).await;
    let logs = logs(&case.database()).into_iter().map(|path| fs::read(path).unwrap());
    let log = logs.max_by_key(Vec::len).unwrap();
    let read_with = |flips: &[u8]| {
        let mut flips = flips.iter();
        super::read_until_stable(|_| {
            let mut read = log.clone();
            read[100] ^= flips.next().unwrap();
            Ok(read)
        })
    };
    assert_eq!(read_with(&[1, 2, 0]).unwrap(), log);
    assert_ne!(read_with(&[1, 1]).unwrap(), log);
    assert!(read_with(&[1, 2, 1, 2]).is_err());
}
