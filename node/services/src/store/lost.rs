//! Persists the record of lost content: a map from a root to one of its lost blocks.

use std::collections::BTreeMap;

use node_runtime::env::{Batch, Disk, Durability, Env, Map};
use protocol_base::Cid;
use protocol_base::index::{self, LOST_KEYS, block_in, block_key};

use super::error::StoreError;
use super::handle::Store;

impl<E: Env> Store<E> {
    /// Returns up to `limit` saved entries.
    pub async fn lost_content(&self, limit: usize) -> Result<BTreeMap<Cid, Cid>, StoreError> {
        self.shared.check()?;
        let (from, until) = index::range_of(LOST_KEYS);
        let rows = self.shared.env.disk().scan(Map::Segments, from, until, limit).await;
        let rows = rows.map_err(|error| self.shared.disk_error(error))?;
        Ok(rows.iter().filter_map(|(key, value)| block_in(key).zip(block_in(value))).collect())
    }

    /// Replaces the saved entries. The writer never uses these keys, so this bypasses it.
    pub async fn save_lost_content(&self, entries: &BTreeMap<Cid, Cid>) -> Result<(), StoreError> {
        self.shared.check()?;
        let mut batch = Batch::default();
        if let (from, Some(until)) = index::range_of(LOST_KEYS) {
            batch.delete_range(Map::Segments, from, until);
        }
        for (root, block) in entries {
            batch.put(Map::Segments, [LOST_KEYS, &block_key(root)].concat(), block_key(block));
        }
        let written = self.shared.env.disk().write(batch, Durability::Synced).await;
        written.map_err(|error| self.shared.disk_error(error))
    }
}
