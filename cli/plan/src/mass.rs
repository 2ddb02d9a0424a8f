//! How many changes make a mass change, as an accident or ransomware causes.

/// Changing more files than this is a mass change in any folder.
pub(crate) const CHANGES_MAX: usize = 500;
/// From this many files, changing over half of the folder is a mass change.
pub(crate) const MAJORITY_FILES_MIN: usize = 10;
/// From this many files, emptying the folder is a mass deletion.
pub(crate) const EMPTIED_FILES_MIN: usize = 3;

/// Returns how many of `total` files may be rewritten or deleted without that being a mass change.
pub(crate) fn changes_allowed(is_deletion: bool, total: usize) -> usize {
    let allowed = (total / 2).clamp(MAJORITY_FILES_MIN - 1, CHANGES_MAX);
    if is_deletion { allowed.min(total.max(EMPTIED_FILES_MIN) - 1) } else { allowed }
}
