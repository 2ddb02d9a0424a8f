//! The measurements behind the status's safety sentence, and the holders of one file.

use std::collections::BTreeMap;

use node_runtime::env::Env;
use protocol_api::{CopyCount, CopyReport, FileHolders};
use protocol_base::{Cid, Fault, PeerId};

use super::Node;
use crate::repair;

impl<E: Env> Node<E> {
    /// Returns the stamp of the current view, if repair has found under that view that the
    /// partitions which this peer coordinates lack nothing.
    #[must_use]
    pub fn verified_stamp(&self) -> Option<u64> {
        let view = self.peers().view();
        let epoch = view.placement().topology().epoch();
        let repair = &self.subsystems.repair;
        let stamp = view.stamp().filter(|_| !repair.store.has_unknown_references())?;
        repair.verification.covers(epoch, stamp).then_some(stamp)
    }

    /// Returns this peer's input to [`Self::count_copies`] on any member.
    #[must_use]
    pub fn copy_report(&self) -> CopyReport {
        repair::copy_report(&self.subsystems.repair)
    }

    /// Returns the copies that the members hold, or `None` while they are being counted. `reports`
    /// must be fresh.
    pub async fn count_copies(&self, reports: &BTreeMap<PeerId, CopyReport>) -> Option<CopyCount> {
        repair::count_copies(&self.subsystems.repair, reports).await
    }

    /// Returns the members that hold the blocks of the file `root`.
    pub async fn holders_of(&self, root: Cid) -> Result<FileHolders, Fault> {
        Box::pin(repair::holders_of(self.objects(), root)).await
    }
}
