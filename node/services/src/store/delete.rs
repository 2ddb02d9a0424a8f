//! Deletes this peer's surplus replicas of a partition, after the assigned peers confirm that they
//! store them.
//!
//! The unit of deletion is a range of references with a digest. The writer rereads the range and
//! deletes it in one synced batch, only if the digest still matches. A range is normally a whole
//! partition. A partition too large for one batch is first split into ranges whose digests add up
//! to the confirmed one, so each range contains only confirmed references.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use node_runtime::env::{Disk, Durability, Env, Map};
use protocol_base::erasure::StorageClass;
use protocol_base::index::{self, BlockEntry, BlockLocation};
use protocol_base::invariant;
use protocol_base::limits::{STORE_DROP_ROWS_MAX, STORE_DROP_STEP};
use protocol_base::placement::Partition;
use protocol_base::{Cid, OwnerId};
use protocol_blocks::repair::{Bucket, Row, RowKey, Summary};

use super::command::Command;
use super::error::StoreError;
use super::handle::{Shared, Store};
use super::task::Writer;
use super::update::IndexUpdate;

/// Ranges per command to the writer.
const RANGES_MAX: usize = 256;

/// A condition that the writer checks again just before it deletes.
#[derive(Clone)]
pub struct DeletionGuard(Arc<dyn Fn() -> bool + Send + Sync>);

impl DeletionGuard {
    /// `holds` must not block.
    pub fn new(holds: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self(Arc::new(holds))
    }

    fn holds(&self) -> bool {
        self.0()
    }
}

impl fmt::Debug for DeletionGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DeletionGuard").finish_non_exhaustive()
    }
}

/// Counts of what [`Store::delete_partitions`] deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeletedPartitions {
    /// Partitions that were deleted completely.
    pub partitions: u64,
    /// Blocks that lost their last reference.
    pub blocks: u64,
    /// The total size of those blocks.
    pub bytes: u64,
    /// Always 0: no partition is too large to delete.
    pub too_large: u64,
}

/// A key range of references within one partition, and the digest of its confirmed rows.
#[derive(Clone, Debug)]
pub(super) struct ConfirmedRange {
    /// References in any other class are neither compared nor deleted.
    class: StorageClass,
    partition: Partition,
    from: Bytes,
    until: Option<Bytes>,
    bucket: Bucket,
}

/// The result of one or more commands.
#[derive(Debug, Default)]
pub(super) struct DeletionStep {
    /// Here `partitions` counts ranges.
    deleted: DeletedPartitions,
    /// How many ranges, from the first, were examined.
    examined: usize,
    /// Ranges that were kept because they exceed [`STORE_DROP_ROWS_MAX`].
    oversized: Vec<ConfirmedRange>,
}

/// One page of references.
struct ReferencePage {
    /// The references in the range's storage class. Those of other classes were not confirmed, so they must not be
    /// deleted.
    references: Vec<RowKey>,
    /// The number of references in all classes.
    scanned: usize,
    /// The digest of the references that belong in an inventory.
    bucket: Bucket,
    /// The key that follows the page, if the range continues.
    next: Option<Bytes>,
}

impl DeletedPartitions {
    const fn include(&mut self, other: Self) {
        self.partitions += other.partitions;
        self.blocks += other.blocks;
        self.bytes += other.bytes;
    }
}

impl<E: Env> Store<E> {
    /// Deletes the references of a class in these partitions, and the blocks left without any, for
    /// as long as `guard` holds. A partition is kept if its inventory differs from its bucket.
    /// Blocks that are corrupt or absent are in no inventory, so they keep their references.
    ///
    /// A partition of up to [`STORE_DROP_ROWS_MAX`] references is deleted atomically. A larger one
    /// takes several writes, and part of it can remain. After an error, some may be deleted.
    pub async fn delete_partitions(
        &self,
        class: StorageClass,
        partitions: Vec<(Partition, Bucket)>,
        guard: DeletionGuard,
    ) -> Result<DeletedPartitions, StoreError> {
        let whole = partitions.into_iter().map(|(partition, bucket)| {
            let (from, until) = index::references_within(partition);
            ConfirmedRange { class, partition, from, until, bucket }
        });
        let whole: Vec<ConfirmedRange> = whole.collect();
        let DeletionStep { mut deleted, oversized, .. } =
            self.delete_ranges(&whole, &guard).await?;
        for partition in oversized {
            if !guard.holds() {
                break;
            }
            let Some(ranges) = self.split(&partition).await? else { continue };
            let part = self.delete_ranges(&ranges, &guard).await?.deleted;
            let is_whole = part.partitions == ranges.len() as u64;
            deleted.include(DeletedPartitions { partitions: is_whole.into(), ..part });
        }
        Ok(deleted)
    }

    async fn delete_ranges(
        &self,
        ranges: &[ConfirmedRange],
        guard: &DeletionGuard,
    ) -> Result<DeletionStep, StoreError> {
        let mut total = DeletionStep::default();
        while total.examined < ranges.len() {
            let wanted = ranges[total.examined..].iter().take(RANGES_MAX).cloned().collect();
            let guard = guard.clone();
            let step =
                self.call_writer(|reply| Command::DeleteRanges { wanted, guard, reply }).await?;
            total.deleted.include(step.deleted);
            total.examined += step.examined.max(1);
            total.oversized.extend(step.oversized);
        }
        Ok(total)
    }

    /// Splits a range into pieces of [`STORE_DROP_STEP`] references, without blocking the writer.
    /// Returns `None` unless their rows are exactly the confirmed ones.
    async fn split(
        &self,
        whole: &ConfirmedRange,
    ) -> Result<Option<Vec<ConfirmedRange>>, StoreError> {
        let mut pieces = Vec::new();
        let mut total = Bucket::default();
        let mut next = Some(whole.from.clone());
        while let Some(from) = next {
            let rest = ConfirmedRange { from, ..whole.clone() };
            let page = self.shared.reference_page(&rest, STORE_DROP_STEP).await?;
            total = total.and(page.bucket);
            if total.rows > whole.bucket.rows {
                return Ok(None);
            }
            let until = page.next.clone().or_else(|| whole.until.clone());
            pieces.push(ConfirmedRange { until, bucket: page.bucket, ..rest });
            next = page.next;
        }
        Ok((total == whole.bucket).then_some(pieces))
    }
}

impl<E: Env> Shared<E> {
    /// Reads the first `limit` references of a range, and returns those whose blocks are held.
    async fn reference_page(
        &self,
        range: &ConfirmedRange,
        limit: usize,
    ) -> Result<ReferencePage, StoreError> {
        let from = range.from.clone();
        let until = range.until.clone();
        let found = self.env.disk().scan(Map::References, from, until, limit + 1).await;
        let found = found.map_err(|error| self.disk_error(error))?;
        let class = range.class;
        let partition = range.partition;
        let keys = found.iter().take(limit);
        let scanned = keys.len();
        let rows = keys.filter_map(|(key, _)| index::reference_in(key));
        let mut references: Vec<RowKey> = rows.filter(|row| row.cid.class() == class).collect();
        // Otherwise a peer that lost a disk could free nothing until it had refilled all of it.
        let held = self.held_entries(references.iter().map(|it| it.cid).collect()).await?;
        references.retain(|reference| held.contains_key(&reference.cid));
        let page = self.env.compute(move || {
            let mut summary = Summary::new();
            for RowKey { cid, owner } in &references {
                if *owner != OwnerId::REPAIR {
                    // The length is not part of the digest.
                    summary.insert(&Row { cid: *cid, owner: *owner, root: false, bytes: 0 });
                }
            }
            let next = found.get(limit).map(|(key, _)| key.clone());
            ReferencePage { references, scanned, bucket: summary.bucket(partition), next }
        });
        Ok(page.await)
    }
}

impl<E: Env> Writer<E> {
    /// Deletes the first few of these ranges in one batch.
    pub(super) async fn delete_step(
        &mut self,
        wanted: &[ConfirmedRange],
        guard: &DeletionGuard,
    ) -> Result<DeletionStep, StoreError> {
        self.shared.check()?;
        let mut update = IndexUpdate::new(&self.table);
        let mut step = DeletionStep::default();
        let mut references = 0;
        let mut freed_small_bytes = 0;
        let mut partitions = BTreeSet::new();
        for range in wanted {
            // Reads do not see the pending `update`, so two ranges that may share a block need
            // separate batches.
            if references >= STORE_DROP_STEP || !partitions.insert(range.partition) {
                break;
            }
            step.examined += 1;
            let page = self.shared.reference_page(range, STORE_DROP_ROWS_MAX).await?;
            references += page.scanned;
            if page.next.is_some() {
                step.oversized.push(range.clone());
                continue;
            }
            if page.references.is_empty() || page.bucket != range.bucket {
                continue;
            }
            let Some(blocks) = self.intact_blocks(&page.references).await? else { continue };
            let mut still_referenced = BTreeSet::new();
            for (cid, _) in blocks.first().into_iter().chain(blocks.last()) {
                if self.is_referenced_outside(cid, range).await? {
                    still_referenced.insert(*cid);
                }
            }
            for RowKey { cid, owner } in &page.references {
                if *owner == OwnerId::REPAIR {
                    // Inventories omit references of `OwnerId::REPAIR`, so no peer has confirmed
                    // this one.
                    still_referenced.insert(*cid);
                    continue;
                }
                let is_confirmed =
                    Partition::of(cid) == range.partition && cid.class() == range.class;
                invariant::guard(is_confirmed, "a dropped replica is in a confirmed partition")?;
                update.drop_references(index::reference_keys(cid, owner));
                update.drop_references(index::root_keys(cid, owner));
            }
            for (cid, entry) in blocks.iter().filter(|(cid, _)| !still_referenced.contains(cid)) {
                let location = &entry.location();
                update.vacate(cid, (*entry).into());
                update.delete_block(cid);
                step.deleted.blocks += 1;
                step.deleted.bytes += location.block_bytes();
                if let BlockLocation::Small { bytes, .. } = location {
                    freed_small_bytes += u64::from(*bytes);
                }
            }
            step.deleted.partitions += 1;
        }
        // Check the guard last, with no await between it and the write.
        if update.is_empty() || !guard.holds() {
            return Ok(DeletionStep { deleted: DeletedPartitions::default(), ..step });
        }
        let changes = update.finish();
        self.commit(changes, Durability::Synced).await?;
        self.freed_small_bytes += freed_small_bytes;
        Ok(step)
    }

    /// Returns the referenced blocks in order, or `None` if one is corrupt. A corrupt block is in no
    /// inventory, so no peer has confirmed its references.
    async fn intact_blocks(
        &self,
        references: &[RowKey],
    ) -> Result<Option<Vec<(Cid, BlockEntry)>>, StoreError> {
        let mut cids: Vec<Cid> = references.iter().map(|reference| reference.cid).collect();
        cids.dedup();
        let held = self.shared.held_entries(cids.iter().copied().collect()).await?;
        Ok(cids.into_iter().map(|cid| Some((cid, *held.get(&cid)?))).collect())
    }

    /// Returns whether a block has references after or before a range. Only the range's first and
    /// last blocks can.
    async fn is_referenced_outside(
        &self,
        cid: &Cid,
        range: &ConfirmedRange,
    ) -> Result<bool, StoreError> {
        let (first, end) = index::range_of(&index::references_of(cid));
        let after = range.until.clone().zip(end);
        // Look before the range last, because that scan passes the tombstones of earlier ranges.
        let sides = [after, Some((first, range.from.clone()))];
        for (from, until) in sides.into_iter().flatten() {
            if from >= until {
                continue;
            }
            let found = self.shared.env.disk().scan(Map::References, from, Some(until), 1).await;
            if !found.map_err(|error| self.shared.disk_error(error))?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
