//! Gathers what can explain a burst, and describes the bursts that wait.

use std::collections::{BTreeMap, BTreeSet};

use cli_plan::two_way::{Reason, Target, View};
use protocol_base::{Cid, Fault};

use super::Engine;
use crate::two_way::sides::{LocalSide, RemoteSide};

/// The files of the repositories that have had a checkout during the current burst.
#[derive(Debug, Default)]
pub(super) struct Checkouts {
    pub(super) tracked: BTreeSet<String>,
    /// The path, side and synced content of each index that has been read.
    indexes: BTreeSet<(String, Target, Cid)>,
}

/// A burst that waits for the user.
#[derive(Debug)]
pub(crate) struct HeldBurst {
    /// The prefix that an answer covers. It is empty for the whole folder.
    pub(crate) folder: String,
    /// The changes that were synced before the hold. An undo includes them.
    pub(crate) synced: Vec<String>,
}

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    /// Reads which files Git had before each checkout, from the side that has not seen it yet.
    pub(super) async fn read_checkouts(&self, view: &View) -> Result<(), Fault> {
        let checkouts = view.checkouts(&self.ledger.borrow());
        for (work_tree, side) in checkouts {
            let path = format!("{work_tree}.git/index");
            let Some(base) = self.ledger.borrow().base(&path) else { continue };
            let index = (path.clone(), side, base.remote_cid);
            if self.checkouts.borrow().indexes.contains(&index) {
                continue;
            }
            let files = self.remote.read_git_index(side, &path).await;
            // Without the index, the changes count like any others.
            let files = self.unless_outage(files).await?.unwrap_or_default();
            let mut checkouts = self.checkouts.borrow_mut();
            checkouts.tracked.extend(files.iter().map(|file| format!("{work_tree}{file}")));
            checkouts.indexes.insert(index);
        }
        Ok(())
    }

    /// Returns when the bucket's files were deleted, if that can spare the user a question.
    pub(super) async fn deletion_times(&self, view: &View) -> Result<BTreeMap<String, i64>, Fault> {
        let is_held = self.agenda.borrow().bursts.contains_key(&Reason::Deletions(Target::Local));
        if is_held || !view.needs_deletion_times() {
            return Ok(BTreeMap::new());
        }
        self.remote.deletion_times().await
    }

    pub(crate) fn held_burst(&self, reason: Reason) -> Option<HeldBurst> {
        let agenda = self.agenda.borrow();
        let ledger = self.ledger.borrow();
        let folder = agenda.bursts.get(&reason)?.clone();
        let synced = ledger.burst.iter().filter(|(path, file)| {
            file.belongs_to(reason) && path.starts_with(&folder) && !agenda.held.contains_key(*path)
        });
        let synced = synced.map(|(path, _)| path.clone()).collect();
        Some(HeldBurst { folder, synced })
    }
}
