//! The storage interface of the state machine, and a write buffer over it.
//!
//! A [`Source`] is an ordered byte map, normally on disk. A [`Draft`] buffers changes to a source
//! and their [`Effect`]s until its owner writes them in one batch. Reads see the buffered changes.
//! Each command runs in a nested draft, so one that is rejected halfway leaves no trace.

use core::fmt;
use core::ops::Bound;
use std::collections::BTreeMap;

use bytes::Bytes;
use protocol_base::level::UnsupportedLevel;

use super::effect::Effect;
use super::keys::table::AUDIT;

/// The disk failed or holds corrupt data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{detail}")]
pub struct SourceError {
    /// A description of the failure.
    pub detail: String,
}

/// A fatal error. The peer must stop, and must never skip the command.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// The disk failed.
    #[error("cannot read the metadata: {0}")]
    Source(#[from] SourceError),
    /// A stored row is missing or cannot be decoded.
    #[error("the metadata at {key} is corrupt: {detail}")]
    Corrupt {
        /// The start of the row's key.
        key: String,
        /// What is wrong.
        detail: String,
    },
    /// The cluster moved to a feature level that this build does not know.
    #[error(transparent)]
    Unsupported(UnsupportedLevel),
}

/// Queries report a corrupt row like a disk failure, because a reader can fix neither.
impl From<ApplyError> for SourceError {
    fn from(error: ApplyError) -> Self {
        match error {
            ApplyError::Source(error) => error,
            ApplyError::Corrupt { .. } | ApplyError::Unsupported(_) => {
                Self { detail: error.to_string() }
            }
        }
    }
}

/// The ordered byte map that holds the state. Reads block.
pub trait Source {
    /// Returns the value of a key.
    ///
    /// # Errors
    /// [`SourceError`] when the disk failed.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, SourceError>;

    /// Returns the first `limit` entries with `from <= key < until`, in order. Without `until`, the
    /// range has no upper bound.
    ///
    /// # Errors
    /// [`SourceError`] when the disk failed.
    fn scan(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, SourceError>;
}

/// A map in memory, for tests and simulations.
impl Source for BTreeMap<Bytes, Bytes> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, SourceError> {
        Ok(Self::get(self, key).cloned())
    }

    fn scan(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, SourceError> {
        Ok(rows(self, from, until)
            .take(limit)
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect())
    }
}

/// Like [`BTreeMap::range`], but an inverted range is empty and does not panic.
fn rows<'a, V>(
    map: &'a BTreeMap<Bytes, V>,
    from: &[u8],
    until: Option<&[u8]>,
) -> impl Iterator<Item = (&'a Bytes, &'a V)> {
    let is_empty = until.is_some_and(|until| until <= from);
    let end = until.map_or(Bound::Unbounded, Bound::Excluded);
    let range = (!is_empty).then(|| map.range::<[u8], _>((Bound::Included(from), end)));
    range.into_iter().flatten()
}

/// Buffered changes to a [`Source`], and their effects.
pub struct Draft<'a, S: Source + ?Sized> {
    base: &'a S,
    /// `None` marks a deletion.
    changes: BTreeMap<Bytes, Option<Bytes>>,
    effects: Vec<Effect>,
}

impl<'a, S: Source + ?Sized> Draft<'a, S> {
    /// Returns a draft without changes.
    pub const fn new(base: &'a S) -> Self {
        Self { base, changes: BTreeMap::new(), effects: Vec::new() }
    }

    /// Sets the value of a key.
    pub fn put(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.changes.insert(key.into(), Some(value.into()));
    }

    /// Removes a key.
    pub fn delete(&mut self, key: impl Into<Bytes>) {
        self.changes.insert(key.into(), None);
    }

    /// Returns the changes in order of their keys; `None` deletes.
    #[must_use]
    pub fn into_changes(self) -> Vec<(Bytes, Option<Bytes>)> {
        self.changes.into_iter().collect()
    }

    /// Returns the effects since the last call, oldest first.
    pub fn take_effects(&mut self) -> Vec<Effect> {
        core::mem::take(&mut self.effects)
    }

    /// Returns the state without this draft's changes.
    pub(super) const fn base(&self) -> &'a S {
        self.base
    }

    /// Returns what follows `prefix` in each changed key that starts with it.
    pub(super) fn changed_under(&self, prefix: &[u8]) -> impl Iterator<Item = &[u8]> {
        rows(&self.changes, prefix, None).map_while(move |(key, _)| key.strip_prefix(prefix))
    }

    /// Like [`Self::changed_under`], for the rows that were deleted.
    pub(super) fn deleted_under(&self, prefix: &[u8]) -> impl Iterator<Item = &[u8]> {
        rows(&self.changes, prefix, None)
            .map_while(move |(key, value)| Some((key.strip_prefix(prefix)?, value)))
            .filter_map(|(key, value)| value.is_none().then_some(key))
    }

    /// Returns whether a command has added to the audit log.
    #[must_use]
    pub fn has_audit_entry(&self) -> bool {
        self.changed_under(&[AUDIT]).next().is_some()
    }

    pub(super) fn effect(&mut self, effect: Effect) {
        // Effects are hints, so a repetition adds nothing.
        if self.effects.last() != Some(&effect) {
            self.effects.push(effect);
        }
    }

    /// Returns the changes and effects, for the parent draft to [`Self::absorb`].
    pub(super) fn into_parts(self) -> (BTreeMap<Bytes, Option<Bytes>>, Vec<Effect>) {
        (self.changes, self.effects)
    }

    pub(super) fn absorb(&mut self, parts: (BTreeMap<Bytes, Option<Bytes>>, Vec<Effect>)) {
        self.changes.extend(parts.0);
        self.effects.extend(parts.1);
    }
}

impl<S: Source + ?Sized> Source for Draft<'_, S> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, SourceError> {
        match self.changes.get(key) {
            Some(change) => Ok(change.clone()),
            None => self.base.get(key),
        }
    }

    fn scan(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, SourceError> {
        let mut found = Vec::new();
        let mut from = Bytes::copy_from_slice(from);
        while found.len() < limit {
            let page_rows = limit - found.len();
            let page = self.base.scan(&from, until, page_rows)?;
            // Changes after the last row of a full page are merged with the next page.
            let last = if page.len() < page_rows { None } else { page.last().map(|row| &row.0) };
            let next = last.map(|last| after(last));
            let end = next.as_deref().or(until);
            merge(page.iter(), rows(&self.changes, &from, end), &mut found);
            let Some(next) = next else { break };
            from = next;
        }
        found.truncate(limit);
        Ok(found)
    }
}

/// Appends the rows of `page` to `found`, with `changes` applied.
fn merge<'a>(
    page: impl Iterator<Item = &'a (Bytes, Bytes)>,
    changes: impl Iterator<Item = (&'a Bytes, &'a Option<Bytes>)>,
    found: &mut Vec<(Bytes, Bytes)>,
) {
    let mut page = page.peekable();
    for (key, change) in changes {
        while let Some(row) = page.next_if(|row| row.0 < *key) {
            found.push(row.clone());
        }
        // The change replaces a row with the same key.
        page.next_if(|row| row.0 == *key);
        if let Some(value) = change {
            found.push((key.clone(), value.clone()));
        }
    }
    found.extend(page.cloned());
}

/// Returns the smallest key greater than `key`.
fn after(key: &[u8]) -> Bytes {
    let mut next = Vec::with_capacity(key.len() + 1);
    next.extend_from_slice(key);
    next.push(0);
    next.into()
}

impl<S: Source + ?Sized> fmt::Debug for Draft<'_, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Draft")
            .field("changes", &self.changes)
            .field("effects", &self.effects)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use proptest::prelude::*;

    use super::{Draft, Source};

    type Map = BTreeMap<Bytes, Bytes>;

    fn key() -> impl Strategy<Value = Bytes> {
        prop::collection::vec(0..3u8, 0..4).prop_map(Bytes::from)
    }

    proptest! {
        #[test]
        fn nested_drafts_behave_like_a_modified_map(
            base in prop::collection::btree_map(key(), key(), 0..20),
            below in prop::collection::vec((key(), prop::option::of(key())), 0..20),
            above in prop::collection::vec((key(), prop::option::of(key())), 0..20),
            scans in prop::collection::vec((key(), prop::option::of(key()), 0..12usize), 1..20),
        ) {
            // Apply the same changes to two nested drafts and to a plain map.
            let mut plain: Map = base.clone();
            for (key, value) in below.iter().chain(&above) {
                match value {
                    Some(value) => drop(plain.insert(key.clone(), value.clone())),
                    None => drop(plain.remove(key)),
                }
            }
            let change = |draft: &mut Draft<'_, dyn Source>, changes: &[(Bytes, Option<Bytes>)]| {
                for (key, value) in changes {
                    match value {
                        Some(value) => draft.put(key.clone(), value.clone()),
                        None => draft.delete(key.clone()),
                    }
                }
            };
            let mut lower: Draft<'_, dyn Source> = Draft::new(&base);
            change(&mut lower, &below);
            let mut upper: Draft<'_, dyn Source> = Draft::new(&lower);
            change(&mut upper, &above);
            // Then both read alike.
            for (from, until, limit) in &scans {
                prop_assert_eq!(Source::get(&upper, from), Source::get(&plain, from));
                let until = until.as_deref();
                prop_assert_eq!(upper.scan(from, until, *limit), plain.scan(from, until, *limit));
            }
            // And writing the changes produces the same map.
            let parts = upper.into_parts();
            lower.absorb(parts);
            let changes = lower.into_changes();
            prop_assert!(changes.is_sorted_by(|one, next| one.0 < next.0));
            let mut written = base.clone();
            for (key, value) in changes {
                match value {
                    Some(value) => drop(written.insert(key, value)),
                    None => drop(written.remove(&key)),
                }
            }
            prop_assert_eq!(written, plain);
        }
    }
}
