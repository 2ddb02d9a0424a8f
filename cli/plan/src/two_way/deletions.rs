//! Checks each planned deletion against the ledger and the listings.
//!
//! The stages of the planner overwrite observations in the [`View`] to steer later stages. This check
//! therefore reads the view before the first of them.

use std::collections::BTreeMap;

use protocol_base::invariant::{BrokenInvariant, guard};

use super::ledger::Ledger;
use super::{FileAction, RoundPlan, Target, View};

/// The synced files that one side no longer has, each with the side that still has its synced content.
pub(super) struct Leftovers(BTreeMap<String, Target>);

impl Leftovers {
    pub(super) fn of(view: &View, ledger: &Ledger) -> Self {
        let leftovers = view.files.iter().filter_map(|(path, file)| {
            let side = if file.local.is_some() { Target::Local } else { Target::Remote };
            let is_left = !file.exists(side.other())
                && file.cid_towards(side.other())? == ledger.base(path)?.cid(side);
            is_left.then(|| (path.clone(), side))
        });
        Self(leftovers.collect())
    }

    /// Removes each deletion that is not of a leftover from the plan, and returns its path.
    ///
    /// There are two exceptions. A group follows one side as a whole, and keeps the other as a conflict
    /// copy. A name that is cleared for a rename exists on both sides, and the target still has the synced content.
    pub(super) fn refuse_others(
        &self,
        view: &View,
        ledger: &Ledger,
        plan: &mut RoundPlan,
    ) -> Vec<(String, BrokenInvariant)> {
        let mut refused = Vec::new();
        plan.files.retain(|task| {
            let (FileAction::Delete(target), path) = (&task.action, &task.path) else {
                return true;
            };
            let is_cleared = (task.state.is_vacated || task.state.is_urgent)
                && ledger.base(path).map(|base| base.cid(*target))
                    == task.state.cid_towards(target.other());
            let checked = guard(
                self.0.get(path) == Some(target)
                    || is_cleared
                    || view.groups.contains_key(view.root_of(path)),
                "a two-way sync deletes only synced content that the other side has deleted",
            );
            refused.extend(checked.err().map(|broken| (path.clone(), broken)));
            checked.is_ok()
        });
        refused
    }
}
