//! Suspect blocks: those that the store failed to read, but whose bytes may be intact.
//!
//! The row of a suspect block says that it is corrupt, so the block leaves the inventory and repair starts. A second
//! row keeps its location, and its bytes stay live. The suspicion ends when a read matches the CID, when a put
//! replaces the block, or when its last reference is removed.

use std::sync::atomic::Ordering;
use std::time::Duration;

use node_runtime::env::{Batch, Database, Disk, DiskError, Durability, Env, Map, MapReader};
use protocol_base::Cid;
use protocol_base::fault_injection::Bug;
use protocol_base::index::{self, BlockEntry, BlockLocation, SUSPECT_KEYS};

use super::command::Command;
use super::error::StoreError;
use super::handle::{Shared, Store};
use super::read::{LoadedBlock, PageCache, ReadResult};
use super::task::Writer;
use super::update::IndexUpdate;

/// Failed retries for other peers take at most one part in this many of the disk's time.
const RETRY_COST_FACTOR: u32 = 100;

/// How far ahead of that budget such retries may run.
const RETRY_DEBT_MAX: Duration = Duration::from_secs(10);

/// Where a block's bytes are, even if they are suspect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Located {
    /// Its location is corrupt only if the store has no bytes of the block.
    pub(super) entry: BlockEntry,
    pub(super) is_suspect: bool,
}

impl From<BlockEntry> for Located {
    fn from(entry: BlockEntry) -> Self {
        Self { entry, is_suspect: false }
    }
}

impl Located {
    pub(super) fn read(reader: &dyn MapReader, cid: &Cid) -> Result<Option<Self>, DiskError> {
        let row = reader.get(Map::Blocks, &index::block_key(cid))?;
        let row = row.and_then(|value| BlockEntry::decode(&value)).map(Self::from);
        if row.is_none_or(|row| row.entry.location().is_held()) {
            return Ok(row);
        }
        let suspect = reader.get(Map::Segments, &index::suspect_key(cid))?;
        let Some(entry) = suspect.and_then(|value| BlockEntry::decode(&value)) else {
            return Ok(row);
        };
        // After a downgrade, an earlier release may have compacted the record away.
        if let BlockLocation::Segment { number, offset, .. } = entry.location() {
            let record = reader.get(Map::Segments, &index::record_key(number, offset))?;
            if record.and_then(|value| index::block_in(&value)) != Some(*cid) {
                return Ok(row);
            }
        }
        Ok(Some(Self { entry, is_suspect: true }))
    }

    /// Returns whether the block is in the record at `offset` of segment `number`.
    pub(super) fn is_at(&self, number: u32, offset: u64) -> bool {
        matches!(self.entry.location(), BlockLocation::Segment { number: own, offset: at, .. }
            if (own, at) == (number, offset))
    }
}

/// Why the writer is to take a block out of the inventory.
#[derive(Clone, Copy, Debug)]
pub(super) enum Evidence {
    /// Some bytes did not match the CID, but they may not be the ones stored here now.
    Mismatch,
    /// Two reads of this location failed.
    Unreadable(BlockLocation),
    /// The fragment at this location differs from one that was computed from the verified block.
    WrongFragment(BlockLocation),
}

impl<E: Env> Shared<E> {
    /// Like [`Self::lookup`], but finds the bytes of a suspect block too.
    pub(super) async fn locate(&self, cid: Cid) -> Result<Option<Located>, StoreError> {
        let row = self.lookup(&cid).await?;
        if row.is_none_or(|entry| entry.location().is_held()) {
            return Ok(row.map(Located::from));
        }
        let read = move |reader: &dyn MapReader| Located::read(reader, &cid);
        let found = self.env.disk().query(Database::Blocks, read).await;
        found.map_err(|error| self.disk_error(error))
    }

    /// Reads a block from the device, and verifies it against its CID.
    pub(super) async fn read_and_hash(
        &self,
        cid: Cid,
        entry: BlockEntry,
    ) -> Result<ReadResult<LoadedBlock>, StoreError> {
        let read = self.read(&cid, entry, PageCache::Bypass).await?;
        let ReadResult::Intact(block) = &read else { return Ok(read) };
        let bytes = block.bytes.clone();
        let is_intact = self.env.compute(move || cid.matches(&bytes)).await;
        Ok(if is_intact { read } else { ReadResult::Corrupt })
    }
}

impl<E: Env> Store<E> {
    /// Returns whether the store keeps bytes of this block that it cannot read at present.
    pub async fn is_suspect(&self, cid: Cid) -> Result<bool, StoreError> {
        Ok(self.shared.locate(cid).await?.is_some_and(|found| found.is_suspect))
    }

    /// Returns the first suspect block after `after`.
    pub async fn next_suspect(&self, after: Option<Cid>) -> Result<Option<Cid>, StoreError> {
        self.shared.check()?;
        let (first, until) = index::range_of(SUSPECT_KEYS);
        let from = after.map_or(first, |cid| index::key_after(&index::suspect_key(&cid)));
        let rows = self.shared.env.disk().scan(Map::Segments, from, until, 1).await;
        let rows = rows.map_err(|error| self.shared.disk_error(error))?;
        Ok(rows.first().and_then(|(key, _)| index::block_in(key)))
    }

    /// Returns how often unreadable blocks have returned to the inventory since startup.
    pub fn returns(&self) -> u64 {
        self.shared.returns.load(Ordering::Relaxed)
    }

    /// Reads the first suspect block after `after` again. Returns it and whether it is still suspect, or `None` after
    /// the last one.
    pub async fn retry_suspect(
        &self,
        after: Option<Cid>,
    ) -> Result<Option<(Cid, bool)>, StoreError> {
        let Some(cid) = self.next_suspect(after).await? else { return Ok(None) };
        if let Some(Located { entry, is_suspect: true }) = self.shared.locate(cid).await? {
            self.load_suspect(cid, entry).await?;
        } else {
            self.call_writer(|reply| Command::Reinstate { cid, verified: None, reply }).await?;
        }
        Ok(Some((cid, self.is_suspect(cid).await?)))
    }

    /// Reads those of `cids` again that are suspect, within a budget for failed reads. Returns whether any is intact.
    pub(super) async fn retry_wanted(&self, cids: &[Cid]) -> Result<bool, StoreError> {
        if self.next_suspect(None).await?.is_none() {
            return Ok(false);
        }
        let env = &self.shared.env;
        let paid_at = || self.shared.retries_paid_at.lock();
        let mut is_any_intact = false;
        for &cid in cids {
            let started = env.now();
            if paid_at().since(started) > RETRY_DEBT_MAX {
                break;
            }
            let Some(Located { entry, is_suspect: true }) = self.shared.locate(cid).await? else {
                continue;
            };
            if self.load_suspect(cid, entry).await?.is_some() {
                is_any_intact = true;
            } else {
                let mut paid_at = paid_at();
                *paid_at =
                    started.max(*paid_at).after(env.now().since(started) * RETRY_COST_FACTOR);
            }
        }
        Ok(is_any_intact)
    }

    /// Returns a suspect block if it now matches its CID, and puts it back in the inventory.
    pub(super) async fn load_suspect(
        &self,
        cid: Cid,
        entry: BlockEntry,
    ) -> Result<Option<LoadedBlock>, StoreError> {
        let ReadResult::Intact(block) = self.shared.read_and_hash(cid, entry).await? else {
            return Ok(None);
        };
        if let Err(err) =
            self.call_writer(|reply| Command::Reinstate { cid, verified: Some(entry), reply }).await
        {
            tracing::debug!(%cid, %err, "cannot record that a block is readable again");
        }
        Ok(Some(block))
    }
}

impl<E: Env> Writer<E> {
    /// Takes a block out of the inventory, if the evidence concerns its current location.
    pub(super) async fn mark_corrupt(
        &mut self,
        cid: Cid,
        evidence: Evidence,
    ) -> Result<(), StoreError> {
        let Some(entry) = self.shared.lookup(&cid).await? else { return Ok(()) };
        if !self.shared.volumes.absent().is_held(entry.location()) {
            return Ok(());
        }
        let applies = match evidence {
            Evidence::Mismatch => {
                matches!(self.shared.read_and_hash(cid, entry).await?, ReadResult::Corrupt)
            }
            Evidence::Unreadable(seen) | Evidence::WrongFragment(seen) => seen == entry.location(),
        };
        if !applies {
            return Ok(());
        }
        let mut update = IndexUpdate::new(&self.table);
        if matches!(evidence, Evidence::WrongFragment(_)) {
            // Its checksum is valid, so the next read would reinstate it.
            update.forget(&cid, entry.into());
        } else {
            self.suspect(&mut update, &cid, entry);
        }
        let changes = update.finish();
        // No sync is needed: if a crash loses the mark, the next read finds the corruption again.
        self.commit(changes, Durability::Buffered).await?;
        self.shared.found_corrupt(cid);
        Ok(())
    }

    /// Adds to `update` that a held block cannot be read.
    pub(super) fn suspect(&self, update: &mut IndexUpdate<'_>, cid: &Cid, entry: BlockEntry) {
        if self.bugs.has(Bug::ForgetUnreadable) {
            update.forget(cid, entry.into());
        } else {
            update.suspect(cid, entry);
        }
    }

    /// Puts a block back in the inventory, if it is still suspect at the location that was verified.
    pub(super) async fn reinstate(
        &mut self,
        cid: Cid,
        verified: Option<BlockEntry>,
    ) -> Result<(), StoreError> {
        let Some(Located { entry, is_suspect: true }) = self.shared.locate(cid).await? else {
            // An earlier release leaves this row behind when it repairs or frees the block.
            let mut batch = Batch::default();
            batch.delete(Map::Segments, index::suspect_key(&cid));
            return self.write(batch, Durability::Buffered).await;
        };
        if verified != Some(entry) {
            return Ok(());
        }
        let mut update = IndexUpdate::new(&self.table);
        update.reinstate(&cid, entry);
        let changes = update.finish();
        self.commit(changes, Durability::Buffered).await?;
        if let BlockLocation::Segment { number, .. } = entry.location() {
            self.reconsider(number);
        }
        self.shared.returns.fetch_add(1, Ordering::Relaxed);
        tracing::info!(%cid, "a suspect block is readable again");
        Ok(())
    }
}
