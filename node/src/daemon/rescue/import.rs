//! Restores small blocks from the rescue copies into a block index that is new, outdated or has lost rows.
//!
//! This must finish before the copies are updated, because a block without a row counts as deleted.
//! Like all blocks of a rebuilt index, the restored ones have the placeholder owner.

use std::fs::{self, File};
use std::path::Path;

use anyhow::Context;
use bytes::Bytes;
use node_drivers::disk::RealDisk;
use node_parsers::disk_list::Record;
use node_parsers::records::RecordScan;
use node_runtime::env::{Batch, Database, Disk, Durability, Map, MapReader};
use node_services::meta::recovery;
use protocol_base::OwnerId;
use protocol_base::index::{self, BlockLocation, COMPLETE_KEY, TOTALS_KEY, Totals};
use protocol_base::record::StoredHeader;
use tracing::{error, info};

use super::{BLOCKS_EXTENSION, RESCUE, files_in, names};
use crate::daemon::{blocks_dir, now, timestamp};

/// The start of the name of a file that was set aside. Imports and exports still read it.
const DAMAGED_PREFIX: &str = "damaged-";

/// Call this before the store starts. It can be repeated, and does nothing if the index is complete and the
/// metadata is as recent as the copies.
pub(crate) async fn run(disk: &RealDisk, data_dir: &Path) -> anyhow::Result<()> {
    let records = blocks_dir::read_records(data_dir)?;
    if records.is_empty() || (is_complete(disk).await? && !is_outdated(disk, &records).await) {
        return Ok(());
    }
    let mut blocks = 0;
    // The store refuses to rebuild its index without a missing disk, so this then runs again.
    for (record, _) in records.iter().zip(disk.volumes()).filter(|(_, it)| it.missing.is_none()) {
        for path in files_in(&record.path.join(RESCUE), BLOCKS_EXTENSION)? {
            blocks += import_file(disk, &path).await.with_context(|| {
                format!(
                    "cannot restore the small blocks in {}; check the disk and start again. If the file stays unreadable, move it out of its directory",
                    path.display()
                )
            })?;
        }
    }
    if blocks > 0 {
        // After a recovery, the next start cannot tell that the index is outdated.
        let mut batch = Batch::default();
        let totals = disk.get(Map::Segments, TOTALS_KEY.into()).await?;
        batch.put(Map::Segments, TOTALS_KEY, totals.unwrap_or_default());
        disk.write(batch, Durability::Synced).await?;
        info!(blocks, "small blocks restored from the rescue copy");
    }
    Ok(())
}

async fn is_complete(disk: &RealDisk) -> anyhow::Result<bool> {
    let (from, until) = index::range_of(&index::owned_by(&OwnerId::REPAIR));
    Ok(disk.get(Map::Segments, COMPLETE_KEY.into()).await?.is_some()
        && disk.scan(Map::References, from, until, 1).await?.is_empty())
}

/// Returns whether a copy is ahead of this peer's log, so that the data directory may have been rolled back.
async fn is_outdated(disk: &RealDisk, records: &[Record]) -> bool {
    let read = |reader: &dyn MapReader| Ok(recovery::read_latest(reader, |_, last| last + 1).ok());
    let position = disk.query(Database::Metadata, read).await.ok().flatten().unwrap_or(0);
    let present = records.iter().zip(disk.volumes()).filter(|(_, it)| it.missing.is_none());
    let listed = present.filter_map(|(record, _)| names::list(&record.path.join(RESCUE)).ok());
    listed.flatten().any(|(other, _)| other > position)
}

/// Returns the number of blocks that the index lacked.
async fn import_file(disk: &RealDisk, path: &Path) -> anyhow::Result<u64> {
    let file = File::open(path)?;
    let (length, cipher) = (file.metadata()?.len(), disk.cipher().cloned());
    let (mut blocks, mut intact_bytes) = (0, 0);
    for record in RecordScan::new(&file, length) {
        let record = record?;
        if disk.get(Map::Blocks, index::block_key(&record.header.record.cid)).await?.is_none() {
            let Some(block) = record.read(&file, cipher.as_slice())? else { continue };
            insert(disk, &record.header, block).await?;
            blocks += 1;
        }
        intact_bytes += record.header.record_bytes();
    }
    // The damage may have been a bad read, so the next update must not rewrite the file.
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if intact_bytes != length && !name.starts_with(DAMAGED_PREFIX) {
        let kept = path.with_file_name(format!("{DAMAGED_PREFIX}{}-{name}", timestamp(now())));
        fs::rename(path, &kept)?;
        error!(path = %kept.display(), "a file of the rescue copy is damaged; delete it once `shoal fsck` is clean");
    }
    Ok(blocks)
}

async fn insert(disk: &RealDisk, header: &StoredHeader, block: Bytes) -> anyhow::Result<()> {
    let cid = &header.record.cid;
    let totals = disk.get(Map::Segments, TOTALS_KEY.into()).await?;
    let mut totals = totals.and_then(|value| Totals::decode(&value)).unwrap_or_default();
    totals.blocks += 1;
    totals.small_bytes += header.record_bytes();
    let checksum = index::small_checksum(&block, disk.cipher().is_some());
    let location = BlockLocation::Small { bytes: block.len().try_into()?, checksum };
    let mut batch = Batch::default();
    for key in index::reference_keys(cid, &OwnerId::REPAIR) {
        batch.put(Map::References, key, Bytes::new());
    }
    batch.put(Map::Small, index::block_key(cid), block);
    batch.put(Map::Blocks, index::block_key(cid), location.encode());
    batch.put(Map::Segments, TOTALS_KEY, totals.encode());
    Ok(disk.write(batch, Durability::Buffered).await?)
}
