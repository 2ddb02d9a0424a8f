//! What must hold after each change to the destination, and after a successful run.

use super::world::{ModelFile, ModelSide, World};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Violation {
    UnreadableAfterSuccess,
    UnequalAfterSuccess,
    /// Content that the user still wants can no longer be read from either side.
    DestroyedLastCopy,
    DestroyedUncopyable,
    /// The old name of a file was deleted before a new one was stored.
    DeletedOnlyName,
    StoredUnfinished,
    NeverConverged,
}

pub(super) fn require(holds: bool, otherwise: Violation) -> Result<(), Violation> {
    holds.then_some(()).ok_or(otherwise)
}

impl World {
    pub(super) fn check_equal(&self) -> Result<(), Violation> {
        let ModelSide { files, unreadable, .. } = &self.destination;
        let copies = files.iter().filter(|(_, file)| !file.has_customer_key);
        let describe = |(path, file): (&&'static str, &ModelFile)| (*path, file.cid, file.labels);
        let is_equal = copies.clone().map(describe).eq(self.source.files.iter().map(describe));
        require(is_equal, Violation::UnequalAfterSuccess)?;
        let is_readable = copies.clone().all(|(_, file)| !unreadable.contains(&file.cid));
        require(is_readable, Violation::UnreadableAfterSuccess)
    }

    /// Judges a file that was just overwritten or deleted in the destination.
    pub(super) fn check_destroyed(&self, old: &ModelFile) -> Result<(), Violation> {
        require(!old.has_customer_key, Violation::DestroyedUncopyable)?;
        let is_same = |file: &ModelFile| file.cid == old.cid;
        // A local file that this user cannot read still exists.
        let has_copy = |side: &ModelSide| {
            side.files.values().any(is_same)
                && !(side.is_remote && side.unreadable.contains(&old.cid))
        };
        let is_harmless = !self.intended.values().any(is_same)
            || self.destination.unreadable.contains(&old.cid)
            || has_copy(&self.source)
            || has_copy(&self.destination);
        require(is_harmless, Violation::DestroyedLastCopy)
    }

    pub(super) fn check_deleted(&self, old: &ModelFile) -> Result<(), Violation> {
        let is_same = |file: &ModelFile| file.id == old.id;
        let is_harmless = !self.intended.values().any(is_same)
            || self.destination.files.values().any(is_same)
            || self.stored_renames.get(&old.id) != Some(&old.renames);
        require(is_harmless, Violation::DeletedOnlyName)
    }
}
