//! Group commit of puts and claims.
//!
//! A group's new records are appended to the active segment with one write and one sync. One batch
//! then updates the index, and only then do the callers get their replies. If the disk fills up,
//! the segment is truncated to its previous length. If that or a failure concerns only one of several
//! volumes, the group is written again on another.
//!
//! A *put* stores a block. A *claim* adds references to blocks that are already stored.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use node_runtime::env::{Disk, DiskError, DiskFile, Durability, Env, Map};
use protocol_base::fault_injection::Bug;
use protocol_base::index::{BlockEntry, BlockLocation, block_key, reference_keys, small_checksum};
use protocol_base::record::StoredHeader;
use protocol_base::wire::BlockOutcome;
use protocol_base::{Cid, OwnerId};
use protocol_blocks::repair::RowKey;

use super::command::{Claim, Put};
use super::error::StoreError;
use super::suspects::Located;
use super::task::Writer;
use super::update::{Changes, IndexUpdate};

/// One write in a group.
#[derive(Debug)]
pub(super) enum GroupWrite {
    Put(Put),
    Claim(Claim),
}

/// The reply to send once the group is durable.
#[derive(Debug)]
enum WriteOutcome {
    Put(BlockOutcome),
    /// The length of each claimed block, or `None` if it is missing.
    Held(Vec<Option<u32>>),
    /// The block does not fit.
    Full,
    /// A repair of a block that has no reference on this peer.
    Unreferenced(Cid),
}

/// The writes and replies of one group.
struct GroupPlan {
    verdicts: Vec<WriteOutcome>,
    /// Headers and blocks for the active segment, in order.
    parts: Vec<Bytes>,
    segment_bytes: u64,
    changes: Option<Changes>,
    /// Whether the index batch must be synced, because replaying the segment could not restore it.
    synced: bool,
    stored_blocks: u64,
    stored_bytes: u64,
    /// The length of the new blocks before compression.
    block_bytes: u64,
}

/// What the index holds for a group's blocks.
#[derive(Default)]
struct KnownBlocks {
    /// An absent block appears as corrupt.
    locations: BTreeMap<Cid, BlockLocation>,
    /// The bytes of the absent and suspect blocks.
    unreadable: BTreeMap<Cid, Located>,
}

impl GroupWrite {
    /// Returns the size of the block being put, or 0 for a claim.
    pub(super) fn block_bytes(&self) -> u64 {
        match self {
            Self::Put(put) => put.bytes.len() as u64,
            Self::Claim(_) => 0,
        }
    }

    /// Returns whether it restores a corrupt replica or lost references, and so adds nothing new.
    fn is_repair(&self) -> bool {
        match self {
            Self::Put(put) => put.owner == OwnerId::REPAIR,
            Self::Claim(claim) => claim.is_restore,
        }
    }

    /// Replies to the caller, and releases the queue permit of a put.
    fn respond(self, verdict: WriteOutcome, full: impl Fn() -> StoreError) {
        match (self, verdict) {
            (Self::Put(put), WriteOutcome::Put(outcome)) => {
                if put.owner == OwnerId::REPAIR && outcome == BlockOutcome::Stored {
                    tracing::debug!(cid = %put.cid, "corrupt replica repaired");
                }
                put.respond(Ok(outcome));
            }
            (Self::Claim(claim), WriteOutcome::Held(held)) => claim.respond(Ok(held)),
            (member, WriteOutcome::Unreferenced(cid)) => {
                member.refuse(StoreError::Unreferenced { cid });
            }
            (member, WriteOutcome::Put(_) | WriteOutcome::Held(_) | WriteOutcome::Full) => {
                member.refuse(full())
            }
        }
    }

    fn refuse(self, error: StoreError) {
        match self {
            Self::Put(put) => put.respond(Err(error)),
            Self::Claim(claim) => claim.respond(Err(error)),
        }
    }
}

impl<E: Env> Writer<E> {
    /// Commits a group and replies to its callers.
    pub(super) async fn perform(&mut self, mut group: Vec<GroupWrite>) {
        if self.is_draining {
            for new in group.extract_if(.., |member| !member.is_repair()) {
                new.refuse(StoreError::Leaving);
            }
            if group.is_empty() {
                return;
            }
        }
        let mut stored = self.store_group(&group).await;
        for _ in 1..self.shared.volumes.list.len() {
            if stored.is_err() {
                stored = self.store_group(&group).await;
            }
        }
        match stored {
            Ok(verdicts) => {
                let refused =
                    verdicts.iter().filter(|verdict| matches!(verdict, WriteOutcome::Full)).count();
                for (member, verdict) in group.into_iter().zip(verdicts) {
                    member.respond(verdict, || self.full());
                }
                if refused > 0 {
                    self.shared.metrics.full.inc_by(refused as u64);
                    // Space may be freed on the device, so check again at the next put.
                    self.room = None;
                }
            }
            Err(error) => self.refuse_group(group, &error).await,
        }
    }

    /// Fails a whole group. If the disk is full, its claims are retried alone, because they add no
    /// block data.
    async fn refuse_group(&mut self, group: Vec<GroupWrite>, error: &StoreError) {
        let is_claim = |member: &GroupWrite| matches!(member, GroupWrite::Claim(_));
        let again = matches!(error, StoreError::Full { .. }) && !group.iter().all(is_claim);
        let (claims, rest): (Vec<_>, Vec<_>) =
            group.into_iter().partition(|member| again && is_claim(member));
        for member in rest {
            member.refuse(self.clone_error(error));
        }
        if !claims.is_empty() {
            // This recurses at most once, because a group of only claims is not retried.
            Box::pin(self.perform(claims)).await;
        }
    }

    async fn store_group(&mut self, group: &[GroupWrite]) -> Result<Vec<WriteOutcome>, StoreError> {
        self.shared.check()?;
        self.note_absent().await?;
        let mut blocks = self.locations_of(group).await?;
        let missing_bytes = self.missing_bytes(group, &blocks.locations);
        if missing_bytes > 0 {
            let corrupt_before = self.shared.metrics.corrupt_blocks.get();
            self.make_room(missing_bytes).await?;
            self.shared.volumes.check_any_healthy()?;
            // Compaction may have found that one of the group's blocks is corrupt.
            if self.shared.metrics.corrupt_blocks.get() != corrupt_before {
                blocks = self.locations_of(group).await?;
            }
        }
        if self.needs_segment(group, &blocks.locations) {
            self.ensure_active().await?;
        }
        let known = self.known_references(group).await?;
        let plan = self.plan(group, &mut blocks, &known);
        self.execute(plan).await
    }

    /// Returns the claimed references that already exist. Repair and drain repeat their claims, and
    /// these need no write.
    async fn known_references(&self, group: &[GroupWrite]) -> Result<BTreeSet<RowKey>, StoreError> {
        let claims = group.iter().filter_map(|member| match member {
            GroupWrite::Claim(claim) if !claim.root => Some(claim),
            GroupWrite::Claim(_) | GroupWrite::Put(_) => None,
        });
        let rows = claims.flat_map(|claim| {
            let owner = claim.owner;
            claim.cids.iter().map(move |cid| RowKey { cid: *cid, owner })
        });
        let rows: Vec<RowKey> = rows.collect();
        if rows.is_empty() {
            return Ok(BTreeSet::new());
        }
        let keys = rows.iter().map(|row| {
            let [of_block, _] = reference_keys(&row.cid, &row.owner);
            of_block
        });
        let found = self.shared.env.disk().get_many(Map::References, keys.collect()).await;
        let found = found.map_err(|error| self.shared.disk_error(error))?;
        Ok(rows.into_iter().zip(found).filter_map(|(row, found)| found.map(|_| row)).collect())
    }

    /// Returns the locations of the group's blocks that are in the index.
    async fn locations_of(&self, group: &[GroupWrite]) -> Result<KnownBlocks, StoreError> {
        let mut cids = Vec::new();
        for member in group {
            match member {
                GroupWrite::Put(put) => cids.push(put.cid),
                GroupWrite::Claim(claim) => cids.extend_from_slice(&claim.cids),
            }
        }
        let keys = cids.iter().map(block_key).collect();
        let values = self.shared.env.disk().get_many(Map::Blocks, keys).await;
        let values = values.map_err(|error| self.shared.disk_error(error))?;
        let absent = self.shared.volumes.absent();
        let mut blocks = KnownBlocks::default();
        for (cid, value) in cids.into_iter().zip(values) {
            let Some(entry) = value.and_then(|value| BlockEntry::decode(&value)) else { continue };
            if !entry.location().is_held() {
                let suspect = self.shared.locate(cid).await?.filter(|block| block.is_suspect);
                blocks.unreadable.extend(suspect.map(|block| (cid, block)));
            }
            if absent.covers(entry.location()) {
                blocks.unreadable.insert(cid, entry.into());
                blocks.locations.insert(cid, BlockLocation::Corrupt);
            } else {
                blocks.locations.insert(cid, entry.location());
            }
        }
        Ok(blocks)
    }

    /// Returns the disk space that the group's new blocks need.
    fn missing_bytes(&self, group: &[GroupWrite], locations: &BTreeMap<Cid, BlockLocation>) -> u64 {
        let mut missing = BTreeMap::new();
        for member in group {
            if let GroupWrite::Put(put) = member
                && !locations.get(&put.cid).is_some_and(|location| location.is_held())
            {
                missing.insert(put.cid, self.table.footprint(put.payload.bytes.len() as u64));
            }
        }
        missing.values().sum()
    }

    fn needs_segment(
        &self,
        group: &[GroupWrite],
        locations: &BTreeMap<Cid, BlockLocation>,
    ) -> bool {
        group.iter().any(|member| match member {
            GroupWrite::Put(put) => {
                !self.is_small(put.bytes.len() as u64)
                    && !locations.get(&put.cid).is_some_and(|location| location.is_held())
            }
            GroupWrite::Claim(_) => false,
        })
    }

    fn is_small(&self, block_bytes: u64) -> bool {
        block_bytes < self.settings.small_block_bytes.into()
    }

    /// Computes the group's writes and replies, without disk I/O.
    fn plan(
        &self,
        group: &[GroupWrite],
        blocks: &mut KnownBlocks,
        known: &BTreeSet<RowKey>,
    ) -> GroupPlan {
        let mut update = IndexUpdate::new(&self.table);
        let mut plan = GroupPlan {
            verdicts: Vec::with_capacity(group.len()),
            parts: Vec::new(),
            segment_bytes: 0,
            changes: None,
            synced: false,
            stored_blocks: 0,
            stored_bytes: 0,
            block_bytes: 0,
        };
        for member in group {
            let verdict = match member {
                GroupWrite::Put(put) => self.plan_put(put, blocks, &mut update, &mut plan),
                GroupWrite::Claim(claim) => {
                    let mut held = Vec::with_capacity(claim.cids.len());
                    for cid in &claim.cids {
                        let location =
                            blocks.locations.get(cid).filter(|location| location.is_held());
                        let bytes = location
                            .and_then(|location| u32::try_from(location.block_bytes()).ok());
                        // A claim never adds the placeholder owner, because no upload would release
                        // it.
                        let row = RowKey { cid: *cid, owner: claim.owner };
                        let is_known = !claim.root && known.contains(&row);
                        // An unreadable block needs its references for when it returns.
                        let is_restored = claim.is_restore && blocks.unreadable.contains_key(cid);
                        if (bytes.is_some() || is_restored)
                            && claim.owner != OwnerId::REPAIR
                            && !is_known
                        {
                            update.add_reference(cid, &claim.owner, claim.root);
                            plan.synced = true;
                        }
                        held.push(bytes);
                    }
                    WriteOutcome::Held(held)
                }
            };
            plan.verdicts.push(verdict);
        }
        if let (Some(active), true) = (&self.active, plan.segment_bytes > 0) {
            let end = self.table.segment(active.number).indexed + plan.segment_bytes;
            update.indexed(active.number, end);
        }
        if !update.is_empty() {
            plan.changes = Some(update.finish());
        }
        plan
    }

    fn plan_put(
        &self,
        put: &Put,
        blocks: &mut KnownBlocks,
        update: &mut IndexUpdate<'_>,
        plan: &mut GroupPlan,
    ) -> WriteOutcome {
        let is_repair = put.owner == OwnerId::REPAIR;
        match blocks.locations.get(&put.cid) {
            Some(location) if location.is_held() => {
                if !is_repair {
                    update.add_reference(&put.cid, &put.owner, put.root);
                    plan.synced = true;
                }
                return WriteOutcome::Put(BlockOutcome::AlreadyHeld);
            }
            None if is_repair => return WriteOutcome::Unreferenced(put.cid),
            Some(_) | None => {}
        }
        let taken = self.table.footprint(put.payload.bytes.len() as u64);
        if !self.fits(plan.stored_bytes + taken) {
            return WriteOutcome::Full;
        }
        let payload = &put.payload;
        let original_bytes = put.payload.original_bytes();
        // Unreachable in practice: `Store::put` rejects oversized blocks.
        let (Ok(mut header), Ok(bytes)) = (
            StoredHeader::of(
                put.cid,
                put.owner,
                put.root,
                &payload.bytes,
                original_bytes,
                payload.seal,
            ),
            u32::try_from(put.bytes.len()),
        ) else {
            return WriteOutcome::Full;
        };
        // Like a record moved by compaction, a repaired one adds no reference when it is replayed.
        header.record.moved = is_repair;
        if let Some(replaced) = blocks.unreadable.remove(&put.cid) {
            update.vacate(&put.cid, replaced);
        }
        let entry = match &self.active {
            Some(active) if !self.is_small(bytes.into()) => {
                let offset = self.table.segment(active.number).indexed + plan.segment_bytes;
                plan.parts.push(header.encode().into());
                plan.parts.push(payload.bytes.clone());
                plan.segment_bytes += taken;
                BlockEntry::of_record(active.number, offset, &header)
            }
            Some(_) | None => {
                update.put_small(&put.cid, put.bytes.clone());
                plan.synced = true;
                let checksum = small_checksum(&put.bytes, self.shared.env.is_encrypted());
                BlockLocation::Small { bytes, checksum }.into()
            }
        };
        update.set_location(&put.cid, entry);
        if put.is_verified {
            let sum = payload.original.map_or(header.record.payload_checksum, |(_, sum)| sum);
            update.set_verified(&put.cid, entry.location(), sum);
        }
        if !is_repair {
            update.add_reference(&put.cid, &put.owner, put.root);
        }
        blocks.locations.insert(put.cid, entry.location());
        plan.block_bytes += u64::from(bytes);
        plan.stored_blocks += 1;
        plan.stored_bytes += taken;
        WriteOutcome::Put(BlockOutcome::Stored)
    }

    async fn execute(&mut self, plan: GroupPlan) -> Result<Vec<WriteOutcome>, StoreError> {
        let skip_sync = self.bugs.has(Bug::AckBeforeSync);
        self.append(plan.parts, !skip_sync).await?;
        if let Some(changes) = plan.changes {
            // Recovery rebuilds index rows from segment records. All other changes need a synced
            // batch.
            let durability =
                if plan.synced && !skip_sync { Durability::Synced } else { Durability::Buffered };
            if let Err(error) = self.commit(changes, durability).await {
                self.truncate_active().await?;
                return Err(error);
            }
        }
        self.count_written(plan.stored_bytes);
        self.shared.metrics.puts.inc_by(plan.stored_blocks);
        self.shared.metrics.block_bytes.inc_by(plan.block_bytes);
        Ok(plan.verdicts)
    }

    /// Appends records at the indexed end of the active segment, and syncs them if `synced` is set.
    /// If the disk is full, the segment is restored to its previous length.
    pub(super) async fn append(
        &mut self,
        parts: Vec<Bytes>,
        synced: bool,
    ) -> Result<(), StoreError> {
        let Some(active) = self.active.as_ref().filter(|_| !parts.is_empty()) else {
            return Ok(());
        };
        let end = self.table.segment(active.number).indexed;
        let volume = active.volume;
        match active.file.write_at(end, parts).await {
            Ok(()) => {}
            Err(DiskError::Full) => {
                self.truncate_active().await?;
                return Err(self.note_full(volume));
            }
            Err(error) => return Err(self.file_error(volume, error)),
        }
        if synced {
            self.shared.metrics.syncs.inc();
            // Any sync failure is fatal, even on a full disk, because the state of the data is
            // unknown.
            active.file.sync().await.map_err(|error| match error {
                DiskError::Full => {
                    self.file_error(volume, DiskError::Failed { detail: "sync: disk full".into() })
                }
                DiskError::Closed
                | DiskError::Corrupt { .. }
                | DiskError::Failed { .. }
                | DiskError::Missing { .. } => self.file_error(volume, error),
            })?;
        }
        Ok(())
    }

    /// Truncates the active segment to its indexed length. Data beyond that was never acknowledged.
    pub(super) async fn truncate_active(&self) -> Result<(), StoreError> {
        let Some(active) = &self.active else { return Ok(()) };
        if self.shared.check().is_err() {
            return Ok(());
        }
        let end = self.table.segment(active.number).indexed;
        match active.file.truncate(end).await {
            Ok(()) => Ok(()),
            Err(error) => {
                let detail = format!("cannot truncate a segment: {error}");
                Err(self.file_error(active.volume, DiskError::Failed { detail }))
            }
        }
    }

    /// Copies a group's error for one of its callers.
    fn clone_error(&self, error: &StoreError) -> StoreError {
        match error {
            StoreError::Full { .. } => {
                self.shared.metrics.full.inc();
                self.full()
            }
            StoreError::Corrupt { cid } => StoreError::Corrupt { cid: *cid },
            StoreError::Unsafe(broken) => StoreError::Unsafe(*broken),
            StoreError::Disk(DiskError::Corrupt { detail }) => {
                DiskError::Corrupt { detail: detail.clone() }.into()
            }
            StoreError::Disk(DiskError::Failed { detail }) => {
                DiskError::Failed { detail: detail.clone() }.into()
            }
            StoreError::Disk(DiskError::Missing { name }) => {
                DiskError::Missing { name: name.clone() }.into()
            }
            StoreError::Disk(DiskError::Full) => DiskError::Full.into(),
            StoreError::Disk(DiskError::Closed) => DiskError::Closed.into(),
            StoreError::TooLarge { bytes } => StoreError::TooLarge { bytes: *bytes },
            StoreError::Unreferenced { cid } => StoreError::Unreferenced { cid: *cid },
            StoreError::Leaving => StoreError::Leaving,
            StoreError::Stopped => StoreError::Stopped,
        }
    }
}
