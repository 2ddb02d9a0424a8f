//! The placeholder owner of an index rebuild, and the restoration of the real references.
//!
//! A rebuilt index has lost its references. A reference from the placeholder owner keeps each block from being
//! freed until repair has restored them.

use std::sync::atomic::Ordering;

use node_runtime::env::{Disk, Env, Map};
use protocol_base::{Cid, OwnerId, index};

use super::command::{Claim, Command};
use super::error::StoreError;
use super::handle::{Shared, Store};

impl<E: Env> Shared<E> {
    /// Returns whether any block has the placeholder owner that an index rebuild adds.
    pub(super) async fn has_placeholder(&self) -> Result<bool, StoreError> {
        let (from, until) = index::range_of(&index::owned_by(&OwnerId::REPAIR));
        let found = self.env.disk().scan(Map::References, from, until, 1).await;
        Ok(!found.map_err(|error| self.disk_error(error))?.is_empty())
    }
}

impl<E: Env> Store<E> {
    /// Returns whether blocks may lack references because the index was rebuilt.
    pub fn has_unknown_references(&self) -> bool {
        self.shared.has_unknown_references.load(Ordering::Acquire)
            || self.shared.has_late_placeholder.load(Ordering::Acquire)
    }

    /// Records that a walk begins which will restore the references. If a replay adds the placeholder owner to a block
    /// after this call, releasing that owner has no effect until the next one.
    pub fn begin_reference_walk(&self) {
        if self.shared.has_late_placeholder.load(Ordering::Acquire) {
            self.shared.has_unknown_references.store(true, Ordering::Release);
            self.shared.has_late_placeholder.store(false, Ordering::Release);
        }
    }

    /// Records that the references are complete again. This lasts until the next start.
    pub fn mark_references_restored(&self) {
        self.shared.has_unknown_references.store(false, Ordering::Release);
    }

    /// Durably references those of `cids` that are stored. Unlike a claim, this works during a
    /// drain.
    pub async fn restore_references(
        &self,
        cids: Vec<Cid>,
        owner: OwnerId,
    ) -> Result<(), StoreError> {
        let claim = |reply| Claim { cids, owner, root: false, is_restore: true, reply };
        self.call_writer(|reply| Command::Claim(claim(reply))).await.map(drop)
    }
}
