//! Removes the references of owners in bounded steps.
//!
//! Each step removes some references and frees the blocks that have no others, in one atomic batch. A crash can undo
//! a step that was not synced. That restores the references together with their blocks, because compaction syncs the
//! index before it gives up any part of a segment. Garbage collection then finds the owners again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use bytes::Bytes;
use node_runtime::env::{Database, Disk, DiskError, Durability, Env, Map, MapReader};
use protocol_base::index::{self, BlockLocation, block_in, owner_in};
use protocol_base::invariant::guard;
use protocol_base::limits::{OWNERS_MAX, STORE_RELEASE_STEP};
use protocol_base::{Cid, OwnerId};

use super::command::{Command, Released};
use super::error::StoreError;
use super::handle::Store;
use super::task::Writer;
use super::update::IndexUpdate;

/// What one step removes.
#[derive(Default)]
struct StepPlan {
    /// The owners whose references to each block go.
    references: BTreeMap<Cid, BTreeSet<OwnerId>>,
    roots: Vec<(Cid, OwnerId)>,
    /// The blocks that are left without a reference, each with the number of references that it had.
    unreferenced: Vec<(Cid, usize)>,
    finished_owners: usize,
}

impl<E: Env> Store<E> {
    /// Like [`Self::release`] for each of `owners`, but it waits while the store is held, and syncs only once per
    /// [`STORE_RELEASE_STEP`] references. A crash can therefore undo the last steps.
    pub async fn release_dead(&self, mut owners: &[OwnerId]) -> Result<(u64, u64), StoreError> {
        guard(
            !owners.contains(&OwnerId::REPAIR),
            "collection spares the blocks of a rebuilt index",
        )?;
        let (mut blocks, mut bytes) = (0, 0);
        while !owners.is_empty() {
            self.until_unheld().await;
            let page = owners.iter().copied().take(OWNERS_MAX).collect();
            let step = self.release_step(page, Durability::Buffered).await?;
            blocks += step.blocks;
            bytes += step.bytes;
            owners = &owners[step.finished_owners..];
        }
        Ok((blocks, bytes))
    }

    pub(super) async fn release_step(
        &self,
        owners: Vec<OwnerId>,
        durability: Durability,
    ) -> Result<Released, StoreError> {
        self.call_writer(|reply| Command::Release { owners, durability, reply }).await
    }
}

impl<E: Env> Writer<E> {
    /// Removes at most [`STORE_RELEASE_STEP`] references, of the first few of `owners`.
    pub(super) async fn release_step(
        &mut self,
        owners: Vec<OwnerId>,
        durability: Durability,
    ) -> Result<Released, StoreError> {
        self.shared.check()?;
        if owners == [OwnerId::REPAIR] && self.shared.has_late_placeholder.load(Ordering::Acquire) {
            // The walk that restored the references may have missed those blocks.
            return Ok(Released { finished_owners: 1, ..Released::default() });
        }
        let read = move |reader: &dyn MapReader| StepPlan::read(reader, &owners);
        let plan = self.shared.env.disk().query(Database::Blocks, read).await;
        let plan = plan.map_err(|error| self.shared.disk_error(error))?;
        let mut step = Released { finished_owners: plan.finished_owners, ..Released::default() };
        let mut update = IndexUpdate::new(&self.table);
        let mut unsynced = self.unsynced_releases;
        let mut freed_small_bytes = 0;
        for (cid, owner) in &plan.roots {
            update.drop_references(index::root_keys(cid, owner));
        }
        for (cid, owners) in &plan.references {
            unsynced += owners.len();
            update.drop_references(owners.iter().flat_map(|it| index::reference_keys(cid, it)));
        }
        for (cid, references) in plan.unreferenced {
            let released = plan.references.get(&cid).map_or(0, BTreeSet::len);
            guard(references <= released, "a collected block has no live reference")?;
            let Some(block) = self.shared.locate(cid).await? else { continue };
            let location = block.entry.location();
            update.vacate(&cid, block);
            update.delete_block(&cid);
            step.blocks += u64::from(location.is_held());
            step.bytes += location.block_bytes();
            if let BlockLocation::Small { bytes, .. } = location {
                freed_small_bytes += u64::from(bytes);
            }
        }
        if !update.is_empty() {
            // Otherwise the sync of a client's next write would have to write out all earlier steps.
            let is_synced = durability == Durability::Synced || unsynced >= STORE_RELEASE_STEP;
            let durability = if is_synced { Durability::Synced } else { Durability::Buffered };
            let changes = update.finish();
            self.commit(changes, durability).await?;
            self.unsynced_releases = if is_synced { 0 } else { unsynced };
            self.freed_small_bytes += freed_small_bytes;
        }
        Ok(step)
    }
}

impl StepPlan {
    fn read(reader: &dyn MapReader, owners: &[OwnerId]) -> Result<Self, DiskError> {
        let mut plan = Self::default();
        let mut room = STORE_RELEASE_STEP;
        for &owner in owners {
            let roots = keys_of(reader, &index::rooted_by(&owner), room)?;
            let references = keys_of(reader, &index::owned_by(&owner), room)?;
            plan.roots.extend(roots.iter().filter_map(|key| Some((block_in(key)?, owner))));
            for cid in references.iter().filter_map(|key| block_in(key)) {
                plan.references.entry(cid).or_default().insert(owner);
            }
            room -= roots.len().max(references.len());
            if room == 0 {
                break;
            }
            plan.finished_owners += 1;
        }
        // The reader still sees the references that this step removes, so they must not keep a block.
        for (cid, released) in &plan.references {
            let referrers = keys_of(reader, &index::references_of(cid), released.len() + 1)?;
            if referrers.iter().all(|key| owner_in(key).is_some_and(|it| released.contains(&it))) {
                plan.unreferenced.push((*cid, referrers.len()));
            }
        }
        Ok(plan)
    }
}

/// Returns up to `limit` reference keys that start with `prefix`.
fn keys_of(reader: &dyn MapReader, prefix: &[u8], limit: usize) -> Result<Vec<Bytes>, DiskError> {
    let (from, until) = index::range_of(prefix);
    let found = reader.scan(Map::References, &from, until.as_deref(), limit)?;
    Ok(found.into_iter().map(|(key, _)| key).collect())
}
