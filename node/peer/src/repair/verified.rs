//! Records whether this peer's repair tasks have found full redundancy.
//!
//! An empty repair plan does not show that, because it is also empty until a change is noticed.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use protocol_base::erasure::StorageClass;
use protocol_base::topology::Epoch;

/// The latest results of anti-entropy and of the search for losses. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Verification(Arc<Mutex<VerificationResults>>);

#[derive(Debug, Default)]
struct VerificationResults {
    /// For each class in use, the stamp of the view under which its last round found nothing missing.
    rounds: BTreeMap<StorageClass, Option<u64>>,
    /// The last topology that left no search for losses unfinished.
    searched: Option<Epoch>,
}

impl Verification {
    fn results(&self) -> MutexGuard<'_, VerificationResults> {
        self.0.lock()
    }

    pub(super) fn set_class(&self, class: StorageClass, stamp: Option<u64>) {
        self.results().rounds.insert(class, stamp);
    }

    pub(super) fn remove_class(&self, class: StorageClass) {
        self.results().rounds.remove(&class);
    }

    pub(super) fn set_searched(&self, epoch: Epoch) {
        self.results().searched = Some(epoch);
    }

    /// Returns whether every task has finished under this topology and view stamp.
    pub(crate) fn covers(&self, epoch: Epoch, stamp: u64) -> bool {
        let results = self.results();
        results.searched == Some(epoch)
            && !results.rounds.is_empty()
            && results.rounds.values().all(|round| *round == Some(stamp))
    }
}
