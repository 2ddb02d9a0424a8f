//! Removes an owner's references in bounded steps.
//!
//! Each step removes some references and frees the blocks that have no others. It is one synced
//! batch, so a crash cannot undo it.

use std::sync::atomic::Ordering;

use node_runtime::env::{Disk, Durability, Env, Map};
use protocol_base::OwnerId;
use protocol_base::index::{self, BlockLocation, block_in, owner_in};
use protocol_base::limits::STORE_RELEASE_STEP;

use super::command::Released;
use super::error::StoreError;
use super::task::Writer;
use super::update::IndexUpdate;

impl<E: Env> Writer<E> {
    /// Removes at most [`STORE_RELEASE_STEP`] references of an owner.
    pub(super) async fn release_step(&mut self, owner: &OwnerId) -> Result<Released, StoreError> {
        self.shared.check()?;
        if *owner == OwnerId::REPAIR && self.shared.has_late_placeholder.load(Ordering::Acquire) {
            // The walk that restored the references may have missed those blocks.
            return Ok(Released::default());
        }
        let roots = self.keys_of(index::rooted_by(owner), STORE_RELEASE_STEP).await?;
        let references = self.keys_of(index::owned_by(owner), STORE_RELEASE_STEP).await?;
        let mut step = Released {
            more: roots.len() == STORE_RELEASE_STEP || references.len() == STORE_RELEASE_STEP,
            ..Released::default()
        };
        let mut update = IndexUpdate::new(&self.table);
        let mut freed_small_bytes = 0;
        for cid in roots.iter().filter_map(|key| block_in(key)) {
            update.drop_references(index::root_keys(&cid, owner));
        }
        for cid in references.iter().filter_map(|key| block_in(key)) {
            update.drop_references(index::reference_keys(&cid, owner));
            let referrers = self.keys_of(index::references_of(&cid), 2).await?;
            if referrers.iter().any(|key| owner_in(key) != Some(*owner)) {
                continue;
            }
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
            let changes = update.finish();
            self.commit(changes, Durability::Synced).await?;
            self.freed_small_bytes += freed_small_bytes;
        }
        Ok(step)
    }

    /// Returns up to `limit` reference keys that start with `prefix`.
    async fn keys_of(
        &self,
        prefix: bytes::Bytes,
        limit: usize,
    ) -> Result<Vec<bytes::Bytes>, StoreError> {
        let (from, until) = index::range_of(&prefix);
        let found = self.shared.env.disk().scan(Map::References, from, until, limit).await;
        let found = found.map_err(|error| self.shared.disk_error(error))?;
        Ok(found.into_iter().map(|(key, _)| key).collect())
    }
}
