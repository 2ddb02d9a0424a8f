//! Salvages blocks from a corrupt block index.
//!
//! Small blocks exist only in the index, so they are copied out of a corrupt one and verified
//! against their CIDs. Blocks with unknown references get the placeholder owner.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use bytes::Bytes;
use node_runtime::env::{Database, Map};
use protocol_base::index::{self, BlockLocation, TOTALS_KEY, Totals, footprint, small_checksum};
use protocol_base::log_end::{LogEnd, log_end};
use protocol_base::{Cid, OwnerId};
use rocksdb::{
    ColumnFamily, ColumnFamilyDescriptor, DB, DBRecoveryMode, Error, IteratorMode, ReadOptions,
    WriteBatch,
};

use super::options::Resources;
use super::rebuild::{is_transient, remove_if_present};
use super::recovery::{self, OpenError};
use super::sync_mark::{wal_numbers, wal_path};
use super::tuning::{index_options, map_options};

/// Added to the number of a WAL taken from the old database, so that a new database considers it
/// recent.
const WAL_NUMBER_OFFSET: u64 = 1 << 20;

/// Copies the intact small blocks of the database in `old` to `new`, durably. Returns whether all of
/// them were readable. It can be repeated.
pub(super) fn copy_small_blocks(
    old: &Path,
    new: &DB,
    resources: &Resources,
) -> Result<bool, OpenError> {
    let mut salvage = Salvage { new, resources, blocks: 0 };
    let has_all_tables = salvage.copy_from(old)?;
    let mut is_complete = has_all_tables;

    // An empty database has the same column family ids, so it can replay the WALs even if the
    // manifest that names them is gone.
    let scratch = old.join("wal-replay");
    remove_if_present(&scratch)?;
    fs::create_dir(&scratch)?;
    drop(recovery::open(Database::Blocks, &scratch, resources)?);
    for number in wal_numbers(old)? {
        let log = fs::read(wal_path(old, number))?;
        is_complete &= !matches!(log_end(&log), LogEnd::Damaged { .. });
        fs::write(wal_path(&scratch, number + WAL_NUMBER_OFFSET), log)?;
    }
    salvage.copy_from(&scratch)?;
    fs::remove_dir_all(&scratch)?;
    new.flush_wal(true)?;

    if !has_all_tables {
        // A repair writes a new manifest for the tables that are readable now, and moves the others away. It gets
        // links, so that another salvage can try all of them again.
        fs::create_dir(&scratch)?;
        for entry in fs::read_dir(old)? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "sst") {
                link_into(&scratch, &path)?;
            }
        }
        unless_transient(DB::repair(&index_options(Database::Blocks, resources), &scratch))?;
        salvage.copy_from(&scratch)?;
        new.flush_wal(true)?;
        fs::remove_dir_all(&scratch)?;
    }
    tracing::info!(blocks = salvage.blocks, "small blocks salvaged from the corrupt index");
    Ok(is_complete)
}

/// Links a file into `dir`, unless an interrupted attempt did. Copies it if the file system has no hard links.
pub(super) fn link_into(dir: &Path, file: &Path) -> io::Result<()> {
    let link = dir.join(file.file_name().unwrap_or_default());
    if !link.try_exists()? && fs::hard_link(file, &link).is_err() {
        fs::copy(file, &link)?;
        File::open(link)?.sync_all()?;
    }
    Ok(())
}

/// Gives every block the placeholder owner, durably.
pub(super) fn protect_all_blocks(db: &DB) -> Result<(), OpenError> {
    for row in db.iterator_cf(family(db, Map::Blocks), IteratorMode::Start) {
        if let Some(cid) = index::block_in(&row?.0) {
            db.write(placeholder(db, &cid))?;
        }
    }
    Ok(db.flush_wal(true)?)
}

struct Salvage<'a> {
    new: &'a DB,
    resources: &'a Resources,
    blocks: u64,
}

impl Salvage<'_> {
    /// Copies what can be read from a database, and returns whether that was everything.
    fn copy_from(&mut self, dir: &Path) -> Result<bool, Error> {
        let mut options = index_options(Database::Blocks, self.resources);
        options.create_if_missing(false);
        options.create_missing_column_families(false);
        options.set_wal_recovery_mode(DBRecoveryMode::SkipAnyCorruptedRecord);
        let small =
            ColumnFamilyDescriptor::new(Map::Small.name(), map_options(Map::Small, self.resources));
        let opened = DB::open_cf_descriptors_read_only(&options, dir, [small], false);
        let Some(old) = unless_transient(opened)? else { return Ok(false) };
        let mut is_complete = true;
        // An error ends an iterator, so each one covers a small part of the keys.
        for prefix in 0..=u8::MAX {
            let mut range = ReadOptions::default();
            range.set_iterate_range(rocksdb::PrefixRange([prefix]));
            range.fill_cache(false);
            for row in old.iterator_cf_opt(family(&old, Map::Small), range, IteratorMode::Start) {
                let Some((key, stored)) = unless_transient(row)? else {
                    is_complete = false;
                    break;
                };
                let stored = Bytes::from(stored);
                let block = self.resources.values.open(Map::Small, &key, stored.clone()).ok();
                match index::block_in(&key).zip(block).filter(|(cid, block)| cid.matches(block)) {
                    Some((cid, block)) => self.insert(&cid, &block, &stored)?,
                    None => is_complete = false,
                }
            }
        }
        Ok(is_complete)
    }

    /// Adds a block to the new database. `stored` is its encrypted form, or else the block itself.
    fn insert(&mut self, cid: &Cid, block: &[u8], stored: &[u8]) -> Result<(), Error> {
        let db = self.new;
        let key = index::block_key(cid);
        let Ok(length) = u32::try_from(block.len()) else { return Ok(()) };
        if db.get_pinned_cf(family(db, Map::Blocks), &key)?.is_some() {
            return Ok(());
        }
        let totals = db.get_pinned_cf(family(db, Map::Segments), TOTALS_KEY)?;
        let mut totals = totals.and_then(|value| Totals::decode(&value)).unwrap_or_default();
        totals.blocks += 1;
        totals.small_bytes += footprint(stored.len() as u64);
        let checksum = small_checksum(block, self.resources.values.cipher().is_some());
        let location = BlockLocation::Small { bytes: length, checksum };
        let mut batch = placeholder(db, cid);
        batch.put_cf(family(db, Map::Small), &key, stored);
        batch.put_cf(family(db, Map::Blocks), &key, location.encode());
        batch.put_cf(family(db, Map::Segments), TOTALS_KEY, totals.encode());
        self.blocks += 1;
        db.write(batch)
    }
}

fn placeholder(db: &DB, cid: &Cid) -> WriteBatch {
    let mut batch = WriteBatch::default();
    for key in index::reference_keys(cid, &OwnerId::REPAIR) {
        batch.put_cf(family(db, Map::References), key, []);
    }
    batch
}

fn family(db: &DB, map: Map) -> &ColumnFamily {
    db.cf_handle(map.name()).expect("the database was opened with this column family")
}

/// Treats an unreadable part of the old database as absent, unless another attempt could read it.
fn unless_transient<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if is_transient(&error) => Err(error),
        result => Ok(result.inspect_err(|err| tracing::debug!(%err, "salvage skipped data")).ok()),
    }
}
