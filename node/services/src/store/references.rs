//! Looks up the owners that reference a block.

use node_runtime::env::{Database, Disk, DiskError, Env, Map, MapReader};
use protocol_base::{Cid, OwnerId, index};

use super::{Store, StoreError};

impl<E: Env> Store<E> {
    /// Returns, for each block, whether at least one of `owners` references it.
    pub async fn referenced(
        &self,
        cids: Vec<Cid>,
        mut owners: Vec<OwnerId>,
    ) -> Result<Vec<bool>, StoreError> {
        self.shared.check()?;
        owners.sort_unstable();
        let lookup = move |reader: &dyn MapReader| {
            cids.iter().map(|cid| is_referenced(reader, cid, &owners)).collect()
        };
        let found = self.shared.env.disk().query(Database::Blocks, lookup).await;
        found.map_err(|error| self.shared.disk_error(error))
    }

    /// Returns up to `limit` owners that reference a block.
    pub async fn referrers(&self, cid: Cid, limit: usize) -> Result<Vec<OwnerId>, StoreError> {
        self.shared.check()?;
        let (from, until) = index::range_of(&index::references_of(&cid));
        let found = self.shared.env.disk().scan(Map::References, from, until, limit).await;
        let found = found.map_err(|error| self.shared.disk_error(error))?;
        Ok(found.iter().filter_map(|(key, _)| index::owner_in(key)).collect())
    }
}

/// Intersects two sorted lists by seeking, so the cost is bounded by the shorter one.
fn is_referenced(reader: &dyn MapReader, cid: &Cid, owners: &[OwnerId]) -> Result<bool, DiskError> {
    let key = |owner: &OwnerId| {
        let [by_block, _] = index::reference_keys(cid, owner);
        by_block
    };
    let mut left = owners;
    while let (Some(first), Some(last)) = (left.first(), left.last()) {
        let until = index::key_after(&key(last));
        let rows = reader.scan(Map::References, &key(first), Some(&until), 1)?;
        let Some(row) = rows.first().and_then(|(key, _)| index::reference_in(key)) else { break };
        match left.binary_search(&row.owner) {
            Ok(_) => return Ok(true),
            Err(next) => left = &left[next..],
        }
    }
    Ok(false)
}
