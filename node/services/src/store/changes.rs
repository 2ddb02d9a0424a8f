//! Records which partitions and owners the writer has touched, so that background work need not
//! scan the index.
//!
//! The record is derived from each index batch, and is updated after the batch is visible and before
//! it is acknowledged. It is not stored: its consumers begin with a full scan.

use std::collections::BTreeSet;

use node_runtime::env::{Batch, Change, Env, Map};
use parking_lot::{Mutex, MutexGuard};
use protocol_base::limits::{GC_PENDING_MAX, PARTITIONS};
use protocol_base::placement::Partition;
use protocol_base::{OwnerId, index};

use super::Store;

/// The effect of one batch on the inventory.
#[derive(Debug, Default)]
pub(super) struct BatchChanges {
    partitions: Vec<Partition>,
    /// Owners that gain a reference.
    owners: Vec<OwnerId>,
}

impl BatchChanges {
    /// An inventory row depends on a reference and on its block's location, so both maps count.
    pub(super) fn of(batch: &Batch) -> Self {
        let mut changes = Self::default();
        for change in &batch.changes {
            match change {
                Change::Put { map: Map::Blocks, key, .. }
                | Change::Delete { map: Map::Blocks, key } => {
                    changes.partitions.extend(index::block_in(key).map(|cid| Partition::of(&cid)));
                }
                Change::Put { map: Map::References, key, .. }
                | Change::Delete { map: Map::References, key } => {
                    let Some(reference) = index::reference_in(key) else { continue };
                    changes.partitions.push(Partition::of(&reference.cid));
                    if matches!(change, Change::Put { .. }) {
                        changes.owners.push(reference.owner);
                    }
                }
                Change::DeleteRange { map: Map::Blocks | Map::References, .. } => {
                    changes.partitions.extend(Partition::all());
                }
                Change::Put { .. } | Change::Delete { .. } | Change::DeleteRange { .. } => {}
            }
        }
        changes
    }
}

/// The changes since the store started.
#[derive(Debug)]
pub(super) struct ChangeTracker(Mutex<Tracked>);

#[derive(Debug)]
struct Tracked {
    /// Number of batches that touched a partition.
    version: u64,
    /// The version that last touched each partition: 1 MiB.
    touched_at: Vec<u64>,
    /// Owners that gained a reference. `None` after an overflow.
    new_owners: Option<BTreeSet<OwnerId>>,
}

impl ChangeTracker {
    pub(super) fn new() -> Self {
        let touched_at = vec![0; PARTITIONS as usize];
        Self(Mutex::new(Tracked { version: 0, touched_at, new_owners: Some(BTreeSet::new()) }))
    }

    fn lock(&self) -> MutexGuard<'_, Tracked> {
        self.0.lock()
    }

    pub(super) fn record(&self, changes: BatchChanges) {
        if changes.partitions.is_empty() {
            return;
        }
        let tracked = &mut *self.lock();
        tracked.version += 1;
        for partition in changes.partitions {
            tracked.touched_at[partition.index()] = tracked.version;
        }
        if let Some(owners) = &mut tracked.new_owners {
            owners.extend(changes.owners);
        }
        tracked.new_owners.take_if(|owners| owners.len() > GC_PENDING_MAX);
    }

    /// Records a change that may affect every partition.
    pub(super) fn touch_all(&self) {
        self.record(BatchChanges { partitions: Partition::all().collect(), owners: Vec::new() });
    }

    /// Returns the current version and the partitions touched after `version`, in order.
    pub(super) fn partitions_since(&self, version: u64) -> (u64, Vec<Partition>) {
        let tracked = self.lock();
        if tracked.version == version {
            return (version, Vec::new());
        }
        let all = Partition::all().zip(&tracked.touched_at);
        let touched = all.filter(|(_, at)| **at > version).map(|(partition, _)| partition);
        (tracked.version, touched.collect())
    }
}

impl<E: Env> Store<E> {
    /// Returns the current change version and the partitions touched after `version`, in order.
    pub fn partitions_since(&self, version: u64) -> (u64, Vec<Partition>) {
        self.shared.changes.partitions_since(version)
    }

    /// Returns the owners that gained a reference since the last call, or `None` if there were more
    /// than [`GC_PENDING_MAX`]. Garbage collection must be the only caller.
    pub fn take_new_owners(&self) -> Option<BTreeSet<OwnerId>> {
        self.shared.changes.lock().new_owners.replace(BTreeSet::new())
    }
}

#[cfg(test)]
mod tests {
    use node_runtime::env::{Batch, Map};
    use protocol_base::limits::GC_PENDING_MAX;
    use protocol_base::{Cid, Codec, index};
    use protocol_metadata::metadata::upload_in;

    use super::{BatchChanges, ChangeTracker};

    #[test]
    fn too_many_new_owners_are_reported_as_an_overflow() {
        let tracker = ChangeTracker::new();
        let cid = Cid::of(Codec::Raw, b"");
        let add_reference = |number: u64| {
            let mut batch = Batch::default();
            for key in index::reference_keys(&cid, &upload_in(1, number)) {
                batch.put(Map::References, key, Vec::new());
            }
            tracker.record(BatchChanges::of(&batch));
        };
        (1..=GC_PENDING_MAX as u64).for_each(add_reference);
        assert_eq!(tracker.lock().new_owners.as_ref().unwrap().len(), GC_PENDING_MAX);
        add_reference(0);
        add_reference(1);
        assert_eq!(tracker.lock().new_owners, None);
    }
}
