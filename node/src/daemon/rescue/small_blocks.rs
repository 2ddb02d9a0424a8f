//! Keeps the rescue copy's small blocks equal to those in the block index.
//!
//! The blocks are divided by digest into *shards*. A shard is a file of records, to which new blocks are
//! appended, and a cached listing of that file. A record becomes garbage only when the index has no row
//! for its block, so the copy of a block that is corrupt in the index stays.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use bytes::Bytes;
use futures::executor::block_on;
use node_drivers::disk::RealDisk;
use node_parsers::records::RecordScan;
use node_runtime::env::{Disk, Map};
use node_services::store::StoreSettings;
use protocol_base::index::{self, BlockLocation};
use protocol_base::limits::PARTITIONS;
use protocol_base::placement::Partition;
use protocol_base::record::StoredHeader;
use protocol_base::{Cid, OwnerId};
use tracing::warn;

use super::listing::{BlockKey, Listing, ListingFiles, Stamp};
use super::{BLOCKS_EXTENSION, BoundedFile, Headroom, PURGE_DELAY_MS, StagedFile};
use crate::daemon::file_system::{self, is_missing};
use crate::daemon::now;
use crate::daemon::startup_reserve::space_at;

/// Each changed shard costs a sync, and one listing at a time is in memory.
const SHARDS: usize = 64;
const SHARD_PARTITIONS: usize = PARTITIONS as usize / SHARDS;

/// A shard with no more live bytes than this is rewritten as soon as it has any garbage.
const CHEAP_REWRITE_BYTES: u64 = 256 << 10;

/// Index rows read at a time.
const PAGE_ROWS: usize = 1_024;

/// One update of the small blocks in a directory.
pub(super) struct Update<'a> {
    pub(super) disk: &'a RealDisk,
    pub(super) dir: &'a Path,
    /// Whether to read every record of the changed shards, and replace the corrupt ones.
    pub(super) verifies: bool,
    /// Gets a name for each damaged file.
    pub(super) on_damage: &'a dyn Fn(&str),
    /// Called between the steps of a walk.
    pub(super) rest: &'a dyn Fn(),
}

impl Update<'_> {
    /// Updates the copies of the `changed` partitions, which are sorted. Returns the first partition of each
    /// shard in which garbage remains.
    pub(super) fn run(&self, changed: &[Partition]) -> anyhow::Result<Vec<Partition>> {
        let shard_of = |partition: &Partition| partition.index() / SHARD_PARTITIONS;
        let (mut with_garbage, mut outcome) = (Vec::new(), Ok(()));
        // A failed shard does not stop the others, whose deletions may free the space that it needs.
        for changed in changed.chunk_by(|a, b| shard_of(a) == shard_of(b)) {
            let shard = Shard { update: self, number: shard_of(&changed[0]) };
            let updated = shard
                .update(changed)
                .with_context(|| format!("cannot update {}", shard.path().display()));
            if matches!(updated, Ok(true)) {
                with_garbage.extend(partition_at(shard.partitions().start));
            }
            outcome = outcome.and(updated.map(drop));
        }
        outcome.map(|()| with_garbage)
    }
}

struct Shard<'a> {
    update: &'a Update<'a>,
    number: usize,
}

impl Shard<'_> {
    fn name(&self) -> String {
        format!("{:02}.{BLOCKS_EXTENSION}", self.number)
    }

    fn path(&self) -> PathBuf {
        self.update.dir.join(self.name())
    }

    fn stamp(&self) -> io::Result<Stamp> {
        match self.path().metadata() {
            Ok(file) => {
                Ok(Stamp { length: file.len(), modified: (file.mtime(), file.mtime_nsec()) })
            }
            Err(error) if is_missing(&error) => Ok(Stamp::default()),
            Err(error) => Err(error),
        }
    }

    fn partitions(&self) -> Range<usize> {
        self.number * SHARD_PARTITIONS..(self.number + 1) * SHARD_PARTITIONS
    }

    /// Returns whether garbage remains.
    fn update(&self, changed: &[Partition]) -> anyhow::Result<bool> {
        let (stamp, now_ms) = (self.stamp()?, now().as_unix_millis());
        let mut files = ListingFiles::read(&self.path());
        let saved = files.listing();
        let listed_length = saved.as_ref().map(|listing| listing.stamp.length);
        let cached = saved.filter(|listing| {
            let is_recent = now_ms.abs_diff(listing.clean_ms) < PURGE_DELAY_MS;
            listing.stamp == stamp && (is_recent || listing.garbage_bytes() == 0)
        });
        let was_clean = cached.as_ref().is_some_and(|listing| listing.garbage_bytes() == 0);
        // A scrub that finds nothing must not write to the disk, so the listing keeps its time.
        let clean_ms = cached.as_ref().map_or(now_ms, |listing| listing.clean_ms);
        let cached = cached.filter(|_| !self.update.verifies);
        let is_cached = cached.is_some();
        let mut listing = cached.unwrap_or(Listing { stamp, clean_ms, ..Listing::default() });
        let mut missing = Vec::new();
        if is_cached {
            for run in changed.chunk_by(|a, b| a.index() + 1 == b.index()) {
                let first = run[0].index();
                missing.extend(self.compare(&mut listing, first..first + run.len())?);
            }
        } else {
            let is_whole = self.for_each_intact(|header, _| {
                listing.records.insert(key_of(&header.record.cid), header.record_bytes());
                Ok(())
            })?;
            if !is_whole {
                warn!(path = %self.path().display(), "repairing a damaged file of the rescue copy");
                // A power cut during an append leaves another length, and is not the disk's fault.
                if listed_length == Some(stamp.length) {
                    (self.update.on_damage)(&format!("{} {:?}", self.name(), stamp.modified));
                }
            }
            missing = self.compare(&mut listing, self.partitions())?;
        }

        let garbage_bytes = listing.garbage_bytes();
        let live_bytes = stamp.length - garbage_bytes;
        if was_clean && garbage_bytes > 0 {
            listing.clean_ms = now_ms;
        }
        let is_due = !is_cached || live_bytes <= CHEAP_REWRITE_BYTES.max(3 * garbage_bytes);
        if garbage_bytes > 0 && (is_due || self.is_short_of_space()?) {
            self.remove_garbage(&mut listing, &mut files)?;
            missing = self.compare(&mut listing, self.partitions())?;
        }
        self.append(&mut listing, missing)?;
        listing.stamp = self.stamp()?;
        if listing.stamp.length > 0 {
            files.save(&listing)?;
        }
        Ok(listing.garbage_bytes() > 0)
    }

    /// The store counts garbage as room for new blocks, so a nearly full disk must have none.
    fn is_short_of_space(&self) -> io::Result<bool> {
        let space = space_at(self.update.dir)?;
        Ok(space.free_bytes < 2 * StoreSettings::with_capacity(0).reserve_on(space))
    }

    /// Takes the deleted blocks of these partitions off the listing, and returns the small blocks that
    /// it lacks.
    fn compare(&self, listing: &mut Listing, partitions: Range<usize>) -> anyhow::Result<Vec<Cid>> {
        let listed = listing.records.range(key_range(&partitions));
        let mut deleted: BTreeSet<BlockKey> = listed.map(|(key, _)| key.clone()).collect();
        let mut missing = Vec::new();
        self.for_each_row(&partitions, |key, location| {
            if !deleted.remove(key) && matches!(location, Some(BlockLocation::Small { .. })) {
                missing.extend(index::block_in(key));
            }
            Ok(())
        })?;
        for key in deleted {
            listing.records.remove(&key);
        }
        Ok(missing)
    }

    /// Replaces the file with one that has only the listed records. Those that it cannot carry over leave
    /// the listing, provided that the index can supply them again.
    fn remove_garbage(
        &self,
        listing: &mut Listing,
        files: &mut ListingFiles,
    ) -> anyhow::Result<()> {
        let mut staged =
            StagedFile::create(&self.update.dir.join("blocks.new"), Headroom::Shrinking)?;
        let mut kept = BTreeMap::new();
        let is_whole = self.for_each_intact(|header, block| {
            let key = key_of(&header.record.cid);
            if listing.records.contains_key(&key) && !kept.contains_key(&key) {
                kept.insert(key, self.write_record(&mut staged.0, header.record.cid, block)?);
            }
            Ok(())
        })?;
        if !is_whole && !self.is_index_intact()? {
            return Ok(());
        }
        files.remove()?;
        if kept.is_empty() {
            fs::remove_file(self.path())?;
        } else {
            staged.rename(&self.name())?;
        }
        listing.records = kept;
        Ok(())
    }

    /// Returns whether no record in this shard can be the peer's last copy of a block.
    fn is_index_intact(&self) -> anyhow::Result<bool> {
        let mut is_intact = true;
        self.for_each_row(&self.partitions(), |key, location| {
            is_intact &= match index::block_in(key).zip(location) {
                Some((cid, BlockLocation::Small { .. })) => self.original(&cid)?.is_some(),
                Some((_, location)) => location.is_held(),
                None => false,
            };
            Ok(())
        })?;
        Ok(is_intact)
    }

    fn append(&self, listing: &mut Listing, missing: Vec<Cid>) -> anyhow::Result<()> {
        if missing.is_empty() {
            return Ok(());
        }
        let is_new = self.stamp()?.length == 0;
        let mut file = BoundedFile::open(&self.path(), Headroom::Growing)?;
        for cid in missing {
            // Otherwise the block was just freed, or its repair will change the partition again.
            if let Some(block) = self.original(&cid)? {
                listing.records.insert(key_of(&cid), self.write_record(&mut file, cid, &block)?);
            }
        }
        file.flush()?;
        if is_new {
            File::open(self.update.dir)?.sync_all()?;
        }
        Ok(())
    }

    /// Returns a small block from the index, if it matches its CID.
    fn original(&self, cid: &Cid) -> anyhow::Result<Option<Bytes>> {
        let block = block_on(self.update.disk.get(Map::Small, index::block_key(cid)))?;
        Ok(block.filter(|block| cid.matches(block)))
    }

    /// Returns the length of the record.
    fn write_record(&self, file: &mut impl Write, cid: Cid, block: &[u8]) -> io::Result<u64> {
        let (sealed, seal) =
            self.update.disk.cipher().map(|it| it.seal_record(&cid, None, block)).unzip();
        let payload = sealed.as_deref().unwrap_or(block);
        let header = StoredHeader::of(cid, OwnerId::REPAIR, false, payload, None, seal)
            .map_err(io::Error::other)?;
        file.write_all(&[&header.encode()[..], payload].concat())?;
        Ok(header.record_bytes())
    }

    /// Reads the file from the device, and returns whether it consists only of intact records.
    fn for_each_intact(
        &self,
        mut visit: impl FnMut(&StoredHeader, &[u8]) -> io::Result<()>,
    ) -> io::Result<bool> {
        let file = match File::open(self.path()) {
            Err(error) if is_missing(&error) => return Ok(true),
            opened => opened?,
        };
        file.sync_all()?;
        file_system::evict(&file)?;
        let (length, cipher) = (file.metadata()?.len(), self.update.disk.cipher().cloned());
        let mut intact_bytes = 0;
        for record in RecordScan::new(&file, length).flatten() {
            if let Ok(Some(block)) = record.read(&file, cipher.as_slice()) {
                intact_bytes += record.header.record_bytes();
                visit(&record.header, &block)?;
            }
            (self.update.rest)();
        }
        Ok(intact_bytes == length)
    }

    fn for_each_row(
        &self,
        partitions: &Range<usize>,
        mut visit: impl FnMut(&[u8], Option<BlockLocation>) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let keys = key_range(partitions);
        let (mut from, until) = (Bytes::from(keys.start), Some(Bytes::from(keys.end)));
        loop {
            let page =
                block_on(self.update.disk.scan(Map::Blocks, from, until.clone(), PAGE_ROWS))?;
            page.iter().try_for_each(|(key, value)| visit(key, BlockLocation::decode(value)))?;
            (self.update.rest)();
            let Some((last, _)) = page.get(PAGE_ROWS - 1) else { return Ok(()) };
            from = index::key_after(last);
        }
    }
}

fn key_of(cid: &Cid) -> BlockKey {
    index::block_key(cid).to_vec()
}

fn partition_at(index: usize) -> Option<Partition> {
    Partition::new(index.try_into().ok()?)
}

fn key_range(partitions: &Range<usize>) -> Range<BlockKey> {
    let first_key = |index: usize| match partition_at(index) {
        Some(partition) => partition.first_digest().to_vec(),
        None => vec![u8::MAX; Cid::BYTES],
    };
    first_key(partitions.start)..first_key(partitions.end)
}
