//! Decides whether an exact follow deletes the copies that its origin no longer lists.
//!
//! They are deleted together, or wait together for the user. For example, an origin renames 9 of
//! its 12 files and deletes one. The follow first writes the 9 new names. Each of them excuses the old
//! copy with the same content, so one deletion counts, and the 10 old copies go to the trash. Had the
//! origin encrypted all 12 under new names, none would be excused, and 12 of 24 copies would wait.

use std::collections::BTreeMap;

use protocol_base::{Cid, WallTime};
use protocol_metadata::metadata::ObjectName;
use protocol_metadata::metadata::follows::{Exactness, Removal};

use super::plan::{MASS_CHANGE_MIN, STEPS_MAX, Step, UNCONFIRMED_MAX};

/// The copies that the origin no longer lists.
#[derive(Debug, Default)]
pub(super) struct Unlisted {
    /// The name, version and content of the first ones.
    first: Vec<(ObjectName, u64, Cid)>,
    /// The number of all with each content.
    roots: BTreeMap<Cid, u64>,
    /// Whether a deletion needs a confirmation however few they are.
    pub(super) is_doubtful: bool,
}

impl Unlisted {
    pub(super) fn add(&mut self, name: ObjectName, version: u64, root: Cid) {
        *self.roots.entry(root).or_default() += 1;
        if self.first.len() < STEPS_MAX {
            self.first.push((name, version, root));
        }
    }

    /// Returns the deletions, or `None` if they must wait for a confirmation. `copies` has the content of
    /// every copy, including the unlisted ones.
    pub(super) fn steps(
        self,
        copies: impl Iterator<Item = Cid>,
        listed_copies: u64,
        exactness: Exactness,
        now: WallTime,
    ) -> Option<Vec<Step>> {
        let mut renamed = BTreeMap::<Cid, u64>::new();
        for root in copies.filter(|root| self.roots.contains_key(root)) {
            *renamed.entry(root).or_default() += 1;
        }
        for (root, count) in &mut renamed {
            *count = count.saturating_sub(self.roots[root]).min(self.roots[root]);
        }
        let files: u64 = self.roots.values().sum();
        let lost = files - renamed.values().sum::<u64>();
        // Earlier deletions count until the next one, so that waiting never replaces a confirmation.
        let deleted = if lost > 0 { lost + exactness.deleted } else { 0 };
        let is_mass = deleted > UNCONFIRMED_MAX
            || (deleted >= MASS_CHANGE_MIN && 3 * deleted > listed_copies + deleted);
        let is_confirmed = files <= exactness.confirmed && exactness.is_running(now);
        let step = |(name, version, root)| {
            let reason = match renamed.get_mut(&root).filter(|count| **count > 0) {
                _ if is_confirmed => Removal::Confirmed,
                Some(count) => {
                    *count -= 1;
                    Removal::Renamed
                }
                None => Removal::Deleted,
            };
            Step::Trash { name, version, reason }
        };
        (is_confirmed || !(is_mass || self.is_doubtful))
            .then(|| self.first.into_iter().map(step).collect())
    }
}
