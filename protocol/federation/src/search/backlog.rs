//! The object names that changed and must be reindexed.
//!
//! Each name is kept once. Beyond [`SEARCH_BACKLOG_MAX`] names, the backlog becomes a full rescan.

use std::collections::BTreeSet;

use protocol_base::limits::SEARCH_BACKLOG_MAX;
use protocol_metadata::metadata::ObjectName;

/// The objects to reindex.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Backlog {
    /// Every object: the initial state, and the result of missed changes.
    All,
    /// Only these objects.
    Some(BTreeSet<ObjectName>),
}

impl Backlog {
    #[must_use]
    pub const fn empty() -> Self {
        Self::Some(BTreeSet::new())
    }

    /// Records that an object changed.
    pub fn note(&mut self, name: ObjectName) {
        if let Self::Some(names) = self {
            names.insert(name);
            if names.len() > SEARCH_BACKLOG_MAX {
                *self = Self::All;
            }
        }
    }

    /// Returns whether there is nothing to reindex.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::Some(names) if names.is_empty())
    }

    /// Returns the backlog and leaves it empty.
    pub fn take(&mut self) -> Self {
        core::mem::replace(self, Self::empty())
    }

    /// Restores a taken backlog that could not be indexed.
    pub fn put_back(&mut self, taken: Self) {
        match taken {
            Self::All => *self = Self::All,
            Self::Some(names) => names.into_iter().for_each(|name| self.note(name)),
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::limits::SEARCH_BACKLOG_MAX;
    use protocol_metadata::metadata::{BucketName, ObjectKey, ObjectName};

    use super::Backlog;

    fn name(number: usize) -> ObjectName {
        let bucket = BucketName::new("photos").expect("a valid bucket name");
        ObjectName { bucket, key: ObjectKey::new(&number.to_string()).expect("a valid key") }
    }

    #[test]
    fn deduplicates_names_and_overflows_to_a_full_rescan() {
        let mut backlog = Backlog::empty();
        assert!(backlog.is_empty());
        (0..SEARCH_BACKLOG_MAX).chain(0..5).for_each(|number| backlog.note(name(number)));
        assert!(matches!(&backlog, Backlog::Some(names) if names.len() == SEARCH_BACKLOG_MAX));
        backlog.note(name(SEARCH_BACKLOG_MAX));
        assert_eq!(backlog, Backlog::All);
        backlog.note(name(1));
        assert_eq!(backlog.take(), Backlog::All);
        assert!(backlog.is_empty());
    }

    #[test]
    fn put_back_merges_with_later_changes() {
        let mut backlog = Backlog::empty();
        backlog.note(name(1));
        let taken = backlog.take();
        backlog.note(name(2));
        backlog.put_back(taken);
        assert_eq!(backlog, Backlog::Some([name(1), name(2)].into()));
        backlog.put_back(Backlog::All);
        assert_eq!(backlog, Backlog::All);
    }
}
